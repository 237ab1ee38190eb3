package unitruntime

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// limited returns the entry of a tag with an alarm above 80.
func limited(key, more string) string {
	return tagEntry(key, "io", `"unit":"bar","alarm":{"high":80,"delay":"10s","priority":"Low","instruction":"close V7"`+more+`}`)
}

func activeAlarms(r runtimeapi.ReportedState) []runtimeapi.Alarm {
	return slices.DeleteFunc(slices.Clone(r.Alarms), func(a runtimeapi.Alarm) bool { return !a.Active() })
}

// alarmsOf returns the summaries and ages of the active alarms.
func alarmsOf(r runtimeapi.ReportedState) string {
	var all []string
	for _, a := range activeAlarms(r) {
		all = append(all, fmt.Sprintf("%s for %s", a.Summary, r.Runtime.Time.Sub(a.Since).Round(time.Second)))
	}
	return strings.Join(all, ", ")
}

func (s *site) resumeAlarms(previous ...runtimeapi.Alarm) *wire.Error {
	return s.PutAlarms(runtimeapi.StoredAlarms{Previous: previous})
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
		s.wantAlarms("m/p is above 80 bar for 12s")

		// A value of Bad quality does not end an alarm.
		d.with(func(d *fakeDevice) {
			d.refused["p"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
			d.values["p"] = int16(50)
		})
		after(time.Minute)
		both := s.ReportedState().Alarms
		require.Len(t, both, 2)
		assert.Contains(t, alarmsOf(s.ReportedState()), "m/p is above 80 bar for 1m12s, m/p has no valid value")
		d.cut()
		after(time.Minute)
		assert.Equal(t, both, s.ReportedState().Alarms)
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
		s.wantAlarms("m/p is above 80 bar for 22s")
		s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/p", "io", `"alarm":{"high":90}`)))
		after(2 * time.Second)
		s.wantAlarms("")
		s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/p", "io", `"alarm":{"high":84,"delay":"0s"}`)))
		after(2 * time.Second)
		s.wantAlarms("m/p is above 84 for 2s")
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
		s.wantAlarms("m/p is above 80 bar for 12s")
		s.putState(3, isa88.Holding, "1")
		after(watchPeriod)
		s.wantAlarms("")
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
		{"still outside", 81, 0, isa88.Running, "m/p is above 80 bar for 1h0m1s", "m/p is above 80 bar for 1h0m15s"},
		{"inside now", 50, 0, isa88.Running, "m/p is above 79 bar for 1h0m1s", ""},
		{"inside before the desired state", 50, time.Minute, isa88.Running, "", ""},
		{"outside before it", 81, time.Minute, isa88.Running, "m/p is above 80 bar for 1h0m1s", "m/p is above 80 bar for 1h0m15s"},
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
				previous := []runtimeapi.Alarm{
					{
						TagKey:      runtimeapi.TagKey{ControlModule: "m", Name: "p"},
						Reason:      "OutsideLimits",
						Limit:       v1alpha1.LimitHigh,
						Summary:     "m/p is above 79 bar",
						Instruction: "an earlier instruction",
						Since:       time.Now().Add(-time.Hour),
					},
					{TagKey: runtimeapi.TagKey{ControlModule: "m", Name: "removed"}, Reason: "OutsideLimits", Summary: "above 1"},
				}
				assert.NotNil(t, s.resumeAlarms(previous...), "a standby runtime")
				assert.False(t, s.putState(1, tc.state, "").AlarmsKnown, "before it has the stored alarms")
				require.Nil(t, s.resumeAlarms(previous...))
				assert.True(t, s.ReportedState().AlarmsKnown)
				after(time.Second)
				s.wantAlarms(tc.first)
				after(14 * time.Second)
				// The stored alarms may be older than the decision of the runtime.
				require.Nil(t, s.resumeAlarms(previous...))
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
			tags = append(tags, tagEntry("m/"+name, "io", fmt.Sprintf(`"alarm":{"high":80,"delay":"0s","priority":%q}`,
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
		all := s.Alarms()
		require.Len(t, all.Alarms, 100)
		assert.Equal(t, reported.Alarms, all.Alarms[:runtimeapi.MaxAlarms])
		assert.Equal(t, reported.AlarmsRevision, all.Revision)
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
			tagEntry("m/p", "io", `"period":"100ms","alarm":{"in":["true"],"instruction":"r"}`)))
		s.putState(1, isa88.Idle, "")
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
		s.wantAlarms("m/p is true for 2s")
	})
}

// Req: R-05
func TestEachLimitIsAnAlarm(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		apply := func(high int, todo string) {
			s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/p", "io", fmt.Sprintf(
				`"alarm":{"lowLow":5,"low":10,"high":%d,"highHigh":90,"delay":"0s","priority":"Medium","instruction":%q,"perLimit":[`+
					`{"limit":"HighHigh","priority":"High","instruction":"stop"},{"limit":"LowLow","instruction":"fill"}]}`, high, todo))))
		}
		measure := func(value int16) (texts []string) {
			s.device("uid-io").with(func(d *fakeDevice) { d.values["p"] = value })
			after(3 * time.Second)
			for _, a := range activeAlarms(s.ReportedState()) {
				texts = append(texts, fmt.Sprintf("%s %s, %s: %s", a.Limit, a.Summary, a.Priority, a.Instruction))
			}
			return texts
		}
		measure(50)
		apply(80, "look")
		assert.Empty(t, measure(50))
		assert.Equal(t, []string{"High m/p is above 80, Medium: look"}, measure(85))
		since := s.ReportedState().Alarms[0].Since
		assert.Equal(t, []string{"HighHigh m/p is above 90, High: stop", "High m/p is above 80, Medium: look"}, measure(95))
		apply(82, "look again")
		assert.Equal(t, []string{"High m/p is above 82, Medium: look again"}, measure(85))
		assert.Equal(t, since, s.ReportedState().Alarms[0].Since, "it is still the first occurrence")
		assert.Equal(t, []string{"LowLow m/p is below 5, Medium: fill", "Low m/p is below 10, Medium: look again"}, measure(0))
		measure(85)
		assert.NotEqual(t, since, s.ReportedState().Alarms[0].Since, "it is a new occurrence")
	})
}

// Req: R-05
func TestNewRuntimeResumesAlarmsOfOutputs(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.runWith(moduleEntry("io", 1), output("pump", `,"onDifference":"Report"`), output("fan", ""))
		previous := func(name string) runtimeapi.Alarm {
			return runtimeapi.Alarm{
				TagKey: runtimeapi.TagKey{ControlModule: "m", Name: name}, Reason: v1alpha1.ReasonValueLost,
				Summary: "m/" + name + " previous", Since: time.Now().Add(-time.Hour),
			}
		}
		require.Nil(t, s.resumeAlarms(previous("fan"), previous("pump")))
		s.wantAlarms("m/fan previous for 1h0m0s, m/pump previous for 1h0m0s")
		since := s.ReportedState().Alarms[1].Since
		_, refusal := s.write("m/pump", "40")
		require.Nil(t, refusal)
		d.with(func(d *fakeDevice) { d.values["pump"] = int16(100) })
		after(time.Minute)
		alarms := activeAlarms(s.ReportedState())
		require.Len(t, alarms, 1, "the cause of the other one is gone")
		assert.Contains(t, alarms[0].Summary, "has lost its value")
		assert.Equal(t, since, alarms[0].Since)
	})
}

// Req: R-07
func TestLateHandoverLosesNoAlarm(t *testing.T) {
	for _, previousKnew := range []bool{false, true} {
		bubble(t, func(t *testing.T, s *site) {
			io := s.device("uid-io")
			io.values["p"] = int16(81)
			s.apply(configFile([]string{moduleEntry("io", 1)}, limited("m/p", "")))
			after(5 * time.Second)
			s.putState(1, isa88.Running, "")
			var previous []runtimeapi.Alarm
			if previousKnew {
				previous = []runtimeapi.Alarm{{
					TagKey: runtimeapi.ParseTagKey("m/p"), Reason: "OutsideLimits", Limit: v1alpha1.LimitHigh,
					Occurrence: "old-1.1", Since: time.Now().Add(-time.Hour),
				}}
			}
			after(20 * time.Second)
			io.with(func(d *fakeDevice) { d.values["p"] = int16(50) })
			after(20 * time.Second)
			require.Nil(t, s.resumeAlarms(previous...))
			after(20 * time.Second)
			var actions []string
			for _, e := range s.Events(runtimeapi.EventCursor{}).Events {
				if e.Type == v1alpha1.RecordAlarm {
					actions = append(actions, e.Action)
				}
			}
			assert.Equal(t, []string{v1alpha1.ActionBegan, v1alpha1.ActionEnded}, actions)
		})
	}
}

// Req: S-16
func TestEditedHelpTextsDisturbNoRun(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		d.set("p", int16(81))
		d.set("pump", int16(5))
		s.switchedOn("pump", "5")
		apply := func(text string) {
			alarm := fmt.Sprintf(`"description":%[1]q,"alarm":{"high":80,"delay":"10s","summary":%[1]q,"instruction":%[1]q}`, text)
			s.apply(configFile([]string{moduleEntry("io", 1)}, output("pump", ""), tagEntry("m/p", "io", alarm)))
		}
		// readsDuring applies a text in each of 15 seconds.
		readsDuring := func(text func(second int) string) (reads int) {
			d.with(func(d *fakeDevice) { d.reads = 0 })
			for second := range 15 {
				apply(text(second))
				after(time.Second)
			}
			d.with(func(d *fakeDevice) { reads = d.reads })
			return reads
		}
		apply("first")
		s.putState(1, isa88.Running, "")
		defer s.keepAlive()()
		after(2300 * time.Millisecond)

		reads := readsDuring(func(second int) string { return fmt.Sprint("draft ", second) })
		before := s.ReportedState()
		require.Len(t, before.Alarms, 1, "edits restart the delay")
		assert.Equal(t, reads, readsDuring(func(int) string { return "last" }), "edits restart the schedule")
		edited := s.ReportedState()
		require.Len(t, edited.Alarms, 1)
		assert.Equal(t, before.Alarms[0].Occurrence, edited.Alarms[0].Occurrence)
		assert.Equal(t, "last", edited.Alarms[0].Summary)
		assert.Equal(t, "last", edited.Alarms[0].Instruction)
		assert.Equal(t, before.HoldPlan, edited.HoldPlan)
		assert.Nil(t, edited.LocalDecision)
		assert.Empty(t, d.writes())
	})
}
