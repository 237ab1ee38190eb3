package units

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/harness"
)

// An alarm begins and ends with the value, and does not hold the Unit.
//
// Req: U-01
func TestAlarmsOfTagsReachStatus(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	d.Unit(1).SetHolding(0, 60)
	s.addModule(t, "pump", d, 1)
	level := readOnlyTag("level", "pump", temperature)
	level.EngineeringUnit = "%"
	level.Alarm = &v1alpha1.TagAlarm{
		High: ptr.To(80.), Delay: &metav1.Duration{Duration: time.Second}, Priority: v1alpha1.AlarmHigh, Response: "Close valve V7.",
	}
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, level)
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	alarms := func(count int) *v1alpha1.Unit {
		t.Helper()
		var unit *v1alpha1.Unit
		harness.Within(settleLimit).Until(t, func() string {
			if unit = s.unit(t, "mixing"); int(unit.Status.AlarmCount) != count || len(unit.Status.Alarms) != count {
				return fmt.Sprintf("have %d alarms, want %d: %+v", unit.Status.AlarmCount, count, unit.Status.Alarms)
			}
			return ""
		})
		return unit
	}
	assert.Equal(t, v1alpha1.UnitRunning, alarms(0).Status.State)

	d.Unit(1).SetHolding(0, 90)
	began := alarms(1).Status.Alarms[0]
	assert.Equal(t, "mixing/level", began.Tag)
	assert.Equal(t, "above 80 %", began.Message)
	assert.Equal(t, v1alpha1.AlarmHigh, began.Priority)
	assert.NotNil(t, began.RaisedAt)
	waitForEvents(t, s.name, "mixing", "Warning", "AlarmBegan")
	s.runPlugin(t, 0, []string{"status", "mixing"}, "1 tag alarm", "mixing/level", "above 80 %", "Close valve V7.")

	d.Unit(1).SetHolding(0, 60)
	assert.Equal(t, v1alpha1.UnitRunning, alarms(0).Status.State)
}

// A value leaves its limits. The alarm is in the status of the Unit, the trend shows the value, and a restart of the runtime does not begin
// the alarm again.
//
// Req: P-15, U-02
func TestAlarmOutlivesRestartOfRuntime(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "tank", d, 1)
	tag := readOnlyTag("temperature", "tank", temperature)
	tag.EngineeringUnit = "°C"
	tag.Alarm = &v1alpha1.TagAlarm{
		High: ptr.To(300.), Delay: &metav1.Duration{Duration: 3 * time.Second}, Priority: v1alpha1.AlarmHigh, Response: "Close valve V7.",
	}
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{KeyValues: []string{"mixing/temperature"}}, tag)
	s.ready(t, "mixing")
	units := harness.RecordObject[*v1alpha1.Unit](t, "mixing", s.units().Watch)

	left := time.Now()
	d.Unit(1).SetHolding(0, 321)
	began := units.FirstSince(t, left, settleLimit, "an alarm", func(u *v1alpha1.Unit) bool { return u.Status.AlarmCount == 1 })
	alarm := began.Object.Status.Alarms[0]
	assert.Equal(t, "mixing/temperature", alarm.Tag)
	assert.Equal(t, "above 300 °C", alarm.Message)
	assert.Equal(t, v1alpha1.AlarmHigh, alarm.Priority)
	assert.Equal(t, "Close valve V7.", alarm.Response)
	require.NotNil(t, alarm.RaisedAt)
	assert.False(t, alarm.RaisedAt.Time.Before(left.Truncate(time.Second)), alarm)
	assert.False(t, alarm.RaisedAt.After(began.At), alarm)
	harness.Within(settleLimit).Until(t, func() string {
		tags, err := s.units().ListTags(t.Context(), "mixing", v1alpha1.TagListOptions{Since: "10m", Tags: []string{"mixing/temp*"}})
		require.NoError(t, err)
		lowest := 1e9
		highest := 0.
		for _, interval := range tags.Items[0].Trend {
			lowest = min(lowest, interval.Min)
			highest = max(highest, interval.Max)
		}
		if lowest != 215 || highest != 321 {
			return fmt.Sprintf("the trend is %+v", tags.Items[0].Trend)
		}
		return ""
	})
	s.runPlugin(t, 0, []string{"tags", "mixing", "--since", "1m"}, "MIN", "215", "321", "█")

	pod := s.pod(t, s.unit(t, "mixing").Status.RuntimePodName)
	killed := time.Now()
	require.NoError(t, syscall.Kill(pidOf(t, pod), syscall.SIGKILL))
	harness.Within(contactLimit).Until(t, func() string {
		if restarts := s.pod(t, pod.Name).Status.ContainerStatuses[0].RestartCount; restarts == 0 {
			return "the runtime has not restarted"
		}
		return ""
	})
	s.ready(t, "mixing")
	d.Unit(1).SetHolding(0, 215)
	ended := units.FirstSince(t, killed, settleLimit, "the end of the alarm", func(u *v1alpha1.Unit) bool {
		return u.Status.AlarmCount == 0
	})
	for _, seen := range units.All() {
		if seen.At.Before(began.At) || !seen.At.Before(ended.At) {
			continue
		}
		alarms := seen.Object.Status.Alarms
		require.Len(t, alarms, 1)
		assert.True(t, alarms[0].RaisedAt.Equal(alarm.RaisedAt))
	}
	// The new program has measured the value inside the limits for the delay. Before, it could not end the alarm.
	assert.GreaterOrEqual(t, ended.At.Sub(killed), tag.Alarm.Delay.Duration)
}
