//go:build extended

package units

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// report is the records of one run, without the refused requests that the test repeats.
type report []v1alpha1.JournalRecord

// lines returns the records of some types, or else all, as strings such as "Command HOLD".
func (r report) lines(types ...v1alpha1.RecordType) []string {
	var lines []string
	for _, record := range r {
		if len(types) == 0 || slices.Contains(types, record.Type) {
			lines = append(lines, lineOf(record))
		}
	}
	return lines
}

func lineOf(record v1alpha1.JournalRecord) string {
	return strings.TrimSpace(fmt.Sprint(record.Type, " ", record.Action, " ", record.Subject))
}

// waitForRecord returns the report of a run as soon as it has a line, and the first record with that line.
func (s site) waitForRecord(t *testing.T, run, line string) (all report, found v1alpha1.JournalRecord) {
	t.Helper()
	harness.Within(settleLimit).Until(t, func() string {
		options := metav1.ListOptions{FieldSelector: v1alpha1.RecordRunField + "=" + run}
		list, err := s.client.PhysicalV1alpha1().JournalRecords(s.name).List(t.Context(), options)
		if err != nil {
			return err.Error()
		}
		all = slices.DeleteFunc(list.Items, func(r v1alpha1.JournalRecord) bool { return r.Outcome == "Refused" })
		i := slices.Index(all.lines(), line)
		if i < 0 {
			return fmt.Sprintf("have %q, want %q", all.lines(), line)
		}
		found = all[i]
		return ""
	})
	return all, found
}

// At night an alarm comes and goes, a setpoint and a limit change, an interlock holds the Unit, and an operator restarts it. In the morning
// the report of the run has all of it, although the Unit no longer exists.
//
// Req
func TestJournalReportsTheNightOfARun(t *testing.T) {
	t.Parallel()
	const batch = "2026/B-7"
	s := newSite(t)
	d := newDevice(t, 1)
	d.Unit(1).SetHolding(0, 50)
	s.addModule(t, "tank", d, 1)
	level := readOnlyTag("level", "tank", temperature)
	level.Alarm = &v1alpha1.TagAlarm{High: new(60.), Delay: &scalar.Duration{Duration: time.Second}, Instruction: "Close valve V7."}
	size := tagWithRole("size", "tank", valve, v1alpha1.TagRoleSetpoint)
	overfill := v1alpha1.Interlock{Name: "overfill", TagCondition: v1alpha1.TagCondition{Tag: "mixing/level", Above: new(90.)}}
	spec := v1alpha1.UnitSpec{Interlocks: []v1alpha1.Interlock{overfill}}
	s.addUnit(t, "mixing", spec, level, size, outputTag("speed", "tank", speed, "0"))
	s.ready(t, "mixing")
	s.set(t, "mixing", "size", "500")

	start := v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandStart, Reason: "order 12", BatchID: batch}
	attempts := 0
	harness.Within(2*settleLimit).Until(t, func() string {
		attempts++
		start.ID = fmt.Sprint("start-", attempts)
		if _, err := harness.Command(t.Context(), s.units(), "mixing", start); err != nil {
			return err.Error()
		}
		return ""
	})
	run := s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitRunning).Status.Run.ID
	repeated, err := s.units().Command(t.Context(), "mixing", &v1alpha1.UnitCommand{Spec: start}, metav1.CreateOptions{})
	require.NoError(t, err)
	assert.Equal(t, run, repeated.Status.RunID)
	_, rules := s.waitForRecord(t, run, "Run Rules")
	assert.Subset(t, rules.Changes, []v1alpha1.RecordChange{
		{Field: "interlock overfill", To: "mixing/level is above 90"}, {Field: "safe value of mixing/speed", To: "0"},
	})
	_, parameters := s.waitForRecord(t, run, "Run Parameters")
	assert.Equal(t, []v1alpha1.RecordChange{{Field: "mixing/size", To: "500"}}, parameters.Changes)

	d.Unit(1).SetHolding(0, 70)
	s.waitForRecord(t, run, "Alarm Began mixing/level High")
	d.Unit(1).SetHolding(0, 50)
	s.waitForRecord(t, run, "Alarm Ended mixing/level High")

	s.set(t, "mixing", "speed", "1200")
	_, write := s.waitForRecord(t, run, "Write Write mixing/speed")
	assert.Equal(t, []v1alpha1.RecordChange{{Field: "mixing/speed", From: "0", To: "1200"}}, write.Changes)
	assert.Equal(t, "a test", write.Reason)
	assert.NotEmpty(t, write.Actor)

	env.Unlock(t, s.name, "mixing", "")
	raise := `{"metadata":{"annotations":{"kubernetes.io/change-cause":"noise"}},"spec":{"tags":[{"name":"level","alarm":{"high":99}}]}}`
	for _, dryRun := range [][]string{{metav1.DryRunAll}, nil, nil} {
		_, err = s.client.PhysicalV1alpha1().ControlModules(s.name).Patch(t.Context(), "mixing", types.StrategicMergePatchType,
			[]byte(raise), metav1.PatchOptions{DryRun: dryRun})
		require.NoError(t, err)
	}
	_, edit := s.waitForRecord(t, run, "Edit Updated")
	assert.Equal(t, []v1alpha1.RecordChange{{Field: "spec.tags[level].alarm.high", From: "60", To: "99"}}, edit.Changes)
	assert.Equal(t, []string{write.Actor, "noise", "mixing"}, []string{edit.Actor, edit.Reason, edit.Unit})

	d.Unit(1).SetHolding(0, 95)
	s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)
	d.Unit(1).SetHolding(0, 50)
	s.run(t, "mixing", v1alpha1.CommandRestart)
	require.NoError(t, s.command(t, "mixing", v1alpha1.CommandStop))
	s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitStopped)
	// The run is finished, so the records from here on are not in its report.
	require.NoError(t, s.override(t, "mixing", v1alpha1.CommandReset))
	assert.Nil(t, s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitIdle).Status.Run)
	require.NoError(t, s.units().Delete(t.Context(), "mixing", metav1.DeleteOptions{}))

	all, _ := s.waitForRecord(t, run, "Run Ended Stopped")
	assert.Equal(t, []string{
		"Command START", "State Running", "Write Write mixing/speed", "Edit Updated",
		"Hold Began Interlock(overfill)", "State Holding", "State Held",
		"Command RESTART", "State Restarting", "State Running",
		"Command STOP", "State Stopping", "State Stopped",
	}, all.lines(v1alpha1.RecordCommand, v1alpha1.RecordState, v1alpha1.RecordWrite, v1alpha1.RecordEdit, v1alpha1.RecordHold))
	ofServer := slices.DeleteFunc(all.lines(v1alpha1.RecordRun), func(line string) bool { return line == "Run Result" })
	assert.Equal(t, []string{"Run Began " + batch, "Run Rules", "Run Parameters", "Run Parameters", "Run Ended Stopped"}, ofServer)
}
