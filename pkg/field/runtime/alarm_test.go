package runtime

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// limited returns the entry of a tag with an alarm above 80.
func limited(key, more string) string {
	return tagEntry(key, "io", `"unit":"bar","alarm":{"high":80,"delay":"10s","priority":"Low","response":"close V7"`+more+`}`)
}

// alarmsOf returns the messages and ages of the reported alarms.
func alarmsOf(r runtimeapi.ReportedState) string {
	var all []string
	for _, a := range r.Alarms {
		all = append(all,
			fmt.Sprintf("%s/%s %s for %s", a.ControlModule, a.Name, a.Message, r.Runtime.Time.Sub(a.Since).Round(time.Second)))
	}
	return strings.Join(all, ", ")
}

func (s *site) wantAlarms(want string) {
	s.t.Helper()
	assert.Equal(s.t, want, alarmsOf(s.ReportedState()))
}

// Req: U-02
func TestAlarmsOfReportedState(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		set := func(value any) { d.with(func(d *fakeDevice) { d.values["p"] = value }) }
		set(int16(81))
		apply := func(more string) {
			s.apply(configFile([]string{moduleEntry("io", 1)}, limited("m/p", more)))
		}
		apply("")
		after(9 * time.Second)
		s.wantAlarms("")
		after(3 * time.Second)
		s.wantAlarms("m/p above 80 bar for 12s")

		// A value of Bad quality does not end an alarm.
		d.with(func(d *fakeDevice) {
			d.refused["p"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Answered: true}
			d.values["p"] = int16(50)
		})
		after(time.Minute)
		s.wantAlarms("m/p above 80 bar for 1m12s")
		d.cut()
		after(time.Minute)
		s.wantAlarms("m/p above 80 bar for 2m12s")
		d.with(func(d *fakeDevice) {
			d.link = nil
			d.refused = map[string]*driver.Error{}
		})
		after(time.Minute)
		s.wantAlarms("")

		// New limits decide at once if the value is inside them.
		set(int16(85))
		after(20 * time.Second)
		apply(`,"low":2`)
		after(2 * time.Second)
		s.wantAlarms("m/p above 80 bar for 22s")
		s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/p", "io", `"alarm":{"high":90,"delay":"10s","response":"r"}`)))
		after(2 * time.Second)
		s.wantAlarms("")
		s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/p", "io", `"alarm":{"high":84,"delay":"0s","response":"r"}`)))
		after(2 * time.Second)
		s.wantAlarms("m/p above 84 for 2s")
		s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/p", "io", "")))
		after(2 * time.Second)
		s.wantAlarms("")
	})
}

// Req: U-02
func TestAlarmWhileRunning(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.device("uid-io").values["p"] = int16(81)
		s.apply(configFile([]string{moduleEntry("io", 1)}, limited("m/p", `,"when":"Running"`)))
		s.putState(1, isa88.Idle, "")
		after(time.Minute)
		s.wantAlarms("")
		s.putState(2, isa88.Running, "")
		after(9 * time.Second)
		s.wantAlarms("")
		after(3 * time.Second)
		s.wantAlarms("m/p above 80 bar for 12s")
		held := s.putState(3, isa88.Holding, "1")
		assert.Empty(t, alarmsOf(held), "the response to HOLD has alarms")
		assert.Zero(t, held.AlarmCount, "the response to HOLD has alarms")
		after(time.Minute)
		s.wantAlarms("")
	})
}

// Req: U-02
func TestNewRuntimeResumesAlarms(t *testing.T) {
	for _, tc := range []struct {
		name  string
		value int16
		// measured is how long the runtime reads the tag before its first desired state.
		measured time.Duration
		state    isa88.State
		// first and later are the alarms 1 s and 15 s after the desired state.
		first, later string
	}{
		{"still outside", 81, 0, isa88.Running, "m/p above 80 bar for 1h0m1s", "m/p above 80 bar for 1h0m15s"},
		{"inside now", 50, 0, isa88.Running, "m/p above 79 bar for 1h0m1s", ""},
		{"inside before the desired state", 50, time.Minute, isa88.Running, "", ""},
		{"outside before the desired state", 81, time.Minute, isa88.Running, "m/p above 80 bar for 1h0m1s", "m/p above 80 bar for 1h0m15s"},
		{"the Unit is held", 81, 0, isa88.Held, "", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				s.device("uid-io").values["p"] = tc.value
				when := ""
				if tc.state == isa88.Held {
					when = `,"when":"Running"`
				}
				s.apply(configFile([]string{moduleEntry("io", 1)}, limited("m/p", when)))
				after(tc.measured)
				assert.False(t, s.ReportedState().AlarmsKnown, "the runtime claims to know the alarms before its first desired state")
				former := inJSON([]runtimeapi.Alarm{
					{
						TagKey:   runtimeapi.TagKey{ControlModule: "m", Name: "p"},
						Reason:   "OutsideLimits",
						Message:  "above 79 bar",
						Response: "an earlier response",
						Since:    time.Now().Add(-time.Hour),
					},
					{TagKey: runtimeapi.TagKey{ControlModule: "m", Name: "removed"}, Message: "above 1"},
				})
				desired := runtimeapi.DesiredState{Revision: 1, State: tc.state, Alarms: former}
				reported := s.putDesired(desired)
				assert.True(t, reported.AlarmsKnown, "unexpected reported state after the first desired state")
				assert.Equal(t, runtimeapi.DesiredState{UID: "unit-1", Revision: 1, State: tc.state}, *reported.Desired,
					"unexpected reported state after the first desired state")
				after(time.Second)
				s.wantAlarms(tc.first)
				after(14 * time.Second)
				// The status of the Unit may be older than the decision of the runtime.
				s.putDesired(desired)
				s.wantAlarms(tc.later)
			})
		})
	}
}

// Req: U-02
func TestReportedAlarmsAreLimited(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		var tags []string
		for i := range 100 {
			name := fmt.Sprintf("t%02d", i)
			d.values[name] = int16(81)
			tags = append(tags, tagEntry("m/"+name, "io", fmt.Sprintf(`"alarm":{"high":80,"delay":"0s","priority":%q,"response":"r"}`,
				[]v1alpha1.AlarmPriority{v1alpha1.AlarmLow, v1alpha1.AlarmMedium, v1alpha1.AlarmHigh}[i%3])))
		}
		d.values["t50"] = int16(0)
		s.apply(configFile([]string{moduleEntry("io", 1)}, tags...))
		after(5 * time.Second)
		d.with(func(d *fakeDevice) { d.values["t50"] = int16(81) })
		after(5 * time.Second)
		reported := s.ReportedState()
		require.Len(t, reported.Alarms, runtimeapi.MaxAlarms, "want 32 of 100")
		require.Equal(t, 100, reported.AlarmCount)
		// 33 alarms are High. The latest of them is not listed.
		for i, a := range reported.Alarms {
			n := 3*i + 2
			if n >= 50 {
				n += 3
			}
			assert.Equal(t, fmt.Sprintf("t%02d", n), a.Name, "alarm %d", i)
			assert.Equal(t, "High", a.Priority, "alarm %d", i)
		}
	})
}

// Req: U-02
func TestChatteringValueIsReportedOncePerSecond(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		d.values["p"] = true
		s.apply(configFile([]string{moduleEntry("io", 1)},
			tagEntry("m/p", "io", `"period":"100ms","alarm":{"high":0,"delay":"0s","response":"r"}`)))
		changes := 0
		last := ""
		for i := range 1000 {
			d.with(func(d *fakeDevice) { d.values["p"] = i%3 == 0 })
			after(100 * time.Millisecond)
			if now := inJSON(s.ReportedState().Alarms); now != last {
				changes = changes + 1
				last = now
			}
		}
		assert.GreaterOrEqual(t, changes, 10, "want at most once a second")
		assert.LessOrEqual(t, changes, 101)
		d.with(func(d *fakeDevice) { d.values["p"] = true })
		after(2 * time.Second)
		s.wantAlarms("m/p true for 2s")
	})
}
