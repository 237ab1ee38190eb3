package physical

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/validation/refusal"
)

// Req: R-04. The store records the commands that it has.
func TestOnlyUnstoredCommandsAreRecordedHere(t *testing.T) {
	store := &memory{unit: in(physical.UnitIdle)}
	for _, step := range []struct {
		spec   physical.UnitCommandSpec
		dryRun []string
		want   string
	}{
		{spec: physical.UnitCommandSpec{Command: physical.CommandHold}, want: "HOLD Refused "},
		{spec: physical.UnitCommandSpec{Command: physical.CommandHold}, dryRun: []string{metav1.DryRunAll}},
		{spec: physical.UnitCommandSpec{Command: "JUMP"}, want: "JUMP Refused "},
		{spec: physical.UnitCommandSpec{Command: physical.CommandStart, BatchID: "batch 7"}, want: "START Refused "},
		{spec: physical.UnitCommandSpec{Command: physical.CommandStart, BatchID: strings.Repeat("7", 65)}, want: "START Refused "},
		{spec: physical.UnitCommandSpec{Command: physical.CommandStop, BatchID: "B-7"}, want: "STOP Refused "},
		{spec: physical.UnitCommandSpec{ID: "1", Command: physical.CommandStart, BatchID: "2026/B-7"}},
		{spec: physical.UnitCommandSpec{ID: "1", Command: physical.CommandStart, BatchID: "2026/B-7"}},
		{spec: physical.UnitCommandSpec{ID: "1", Command: physical.CommandStart, BatchID: "B-8"}, want: "START Refused "},
	} {
		store.records = nil
		step.spec.Reason = "leak"
		_, _, err := post(as("ada"), t, store, step.spec, step.dryRun...)
		if step.want == "" {
			assert.Empty(t, store.records, "%+v", step.spec)
			continue
		}
		require.Len(t, store.records, 1, "%+v", step.spec)
		r := store.records[0]
		assert.Equal(t, step.want, fmt.Sprint(r.Action, " ", r.Outcome, " ", r.RunID))
		assert.Equal(t, []string{"site-a", "mixer", "ada", "leak"}, []string{r.Namespace, r.Unit, r.Actor, r.Reason})
		assert.Contains(t, r.Message, refusal.Describe(err, nil))
		assert.NotContains(t, r.Message, physical.GroupName, "the record has the reason, without the frame of an API error")
	}

	missing := &memory{}
	_, _, err := post(as("ada"), t, missing, physical.UnitCommandSpec{Command: physical.CommandHold})
	require.Error(t, err)
	assert.Empty(t, missing.records)
}

// Req
func TestEachWrittenValueIsRecorded(t *testing.T) {
	running := in(physical.UnitRunning, func(u *physical.Unit) { u.Status.Run = &physical.UnitRun{ID: "B-7"} })
	tags, store := serve(running, &runtimes{respond: func(writes []runtimeapi.TagWrite) []runtimeapi.WriteResult {
		return []runtimeapi.WriteResult{{TagKey: writes[0].TagKey, Done: true, Previous: "40"}}
	}})
	require.NoError(t, put(t, tags, "ada", writing("drive/speed", "55")))
	require.NoError(t, put(t, tags, "ada", writing("drive/speed", "56"), metav1.DryRunAll))
	require.Error(t, put(t, tags, "ada", writing("drive/speed", "1", "drive/level", "2")))

	var have []string
	for _, r := range store.records {
		have = append(have, fmt.Sprintf("%s %s %q→%s %s", r.Subject, r.Changes[0].Field, r.Changes[0].From, r.Changes[0].To, r.Outcome))
		assert.Equal(t, []string{"mixer", "B-7", "ada", "trial"}, []string{r.Unit, r.RunID, r.Actor, r.Reason})
	}
	assert.Equal(t, []string{
		`drive/speed drive/speed "40"→55 Done`, `drive/speed drive/speed ""→1 Refused`, `drive/level drive/level ""→2 Refused`,
	}, have)
	assert.Equal(t, `drive/level: "drive/level" is read-only: set its access to ReadWrite to write it`, store.records[2].Message)
}

// Req: R-07
func TestRefusedRequestsAreNotInAFinishedRun(t *testing.T) {
	for _, state := range []physical.UnitState{physical.UnitComplete, physical.UnitAborting, physical.UnitResetting} {
		finished := in(state, func(u *physical.Unit) {
			u.Status.Run = &physical.UnitRun{ID: "R-1", BatchID: "B-7"}
			u.Status.Conditions = []metav1.Condition{{Type: physical.ConditionRunFinished, Status: metav1.ConditionTrue}}
		})
		tags, store := serve(finished, &runtimes{})
		require.Error(t, put(t, tags, "ada", writing("drive/speed", "55")))
		_, _, err := post(as("ada"), t, store, physical.UnitCommandSpec{Command: physical.CommandStart, BatchID: "R-1"})
		require.Error(t, err)
		require.Len(t, store.records, 2)
		for _, r := range store.records {
			assert.Empty(t, r.RunID, state)
		}
	}
}
