package unitruntime_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/unitruntime"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// limited returns the entry of a tag with an alarm above 80.
func limited(key, more string) string {
	return TagEntry(key, "io", `"unit":"bar","alarm":{"high":80,"delay":"10s","priority":"Low","instruction":"close V7"`+more+`}`)
}

func resumeAlarms(s *Site, previous ...runtimeapi.Alarm) *wire.Error {
	return s.PutAlarms(runtimeapi.StoredAlarms{Previous: previous})
}

func wantAlarms(s *Site, want string) {
	s.T.Helper()
	assert.Equal(s.T, want, AlarmsOf(s.ReportedState()))
}

// Req: U-02
func TestAlarmsOfReportedState(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		set := func(value any) { d.With(func(d *FakeDevice) { d.Values["p"] = value }) }
		set(int16(81))
		apply := func(more string) {
			s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, limited("m/p", more)))
		}
		apply("")
		After(9 * time.Second)
		wantAlarms(s, "")
		After(3 * time.Second)
		wantAlarms(s, "m/p is above 80 bar for 12s")

		// A value of Bad quality does not end an alarm.
		d.With(func(d *FakeDevice) {
			d.Refused["p"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
			d.Values["p"] = int16(50)
		})
		After(time.Minute)
		both := s.ReportedState().Alarms
		require.Len(t, both, 2)
		assert.Contains(t, AlarmsOf(s.ReportedState()), "m/p is above 80 bar for 1m12s, m/p has no valid value")
		d.Cut()
		After(time.Minute)
		assert.Equal(t, both, s.ReportedState().Alarms)
		d.With(func(d *FakeDevice) {
			d.Link = nil
			d.Refused = map[string]*driver.Error{}
		})
		After(time.Minute)
		wantAlarms(s, "")

		// New limits decide at once if the value is inside them.
		set(int16(85))
		After(20 * time.Second)
		apply(`,"low":2`)
		After(2 * time.Second)
		wantAlarms(s, "m/p is above 80 bar for 22s")
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/p", "io", `"alarm":{"high":90}`)))
		After(2 * time.Second)
		wantAlarms(s, "")
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/p", "io", `"alarm":{"high":84,"delay":"0s"}`)))
		After(2 * time.Second)
		wantAlarms(s, "m/p is above 84 for 2s")
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/p", "io", "")))
		After(2 * time.Second)
		wantAlarms(s, "")
	})
}

// Req: U-02
func TestAlarmWhileRunning(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Device("uid-io").Values["p"] = int16(81)
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, limited("m/p", `,"when":"Running"`)))
		s.PutState(1, isa88.Idle, "")
		After(time.Minute)
		wantAlarms(s, "")
		s.PutState(2, isa88.Running, "")
		After(9 * time.Second)
		wantAlarms(s, "")
		After(3 * time.Second)
		wantAlarms(s, "m/p is above 80 bar for 12s")
		s.PutState(3, isa88.Holding, "1")
		After(unitruntime.WatchPeriod)
		wantAlarms(s, "")
		After(time.Minute)
		wantAlarms(s, "")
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
			Bubble(t, func(t *testing.T, s *Site) {
				s.Device("uid-io").Values["p"] = tc.value
				when := ""
				if tc.state == isa88.Held {
					when = `,"when":"Running"`
				}
				s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, limited("m/p", when)))
				After(tc.measured)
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
				assert.NotNil(t, resumeAlarms(s, previous...), "a standby runtime")
				assert.False(t, s.PutState(1, tc.state, "").AlarmsKnown, "before it has the stored alarms")
				require.Nil(t, resumeAlarms(s, previous...))
				assert.True(t, s.ReportedState().AlarmsKnown)
				After(time.Second)
				wantAlarms(s, tc.first)
				After(14 * time.Second)
				// The stored alarms may be older than the decision of the runtime.
				require.Nil(t, resumeAlarms(s, previous...))
				wantAlarms(s, tc.later)
			})
		})
	}
}

// Req: U-02
func TestReportedAlarmsAreLimited(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		var tags []string
		for i := range 100 {
			name := fmt.Sprintf("t%02d", i)
			d.Values[name] = int16(81)
			tags = append(tags, TagEntry("m/"+name, "io", fmt.Sprintf(`"alarm":{"high":80,"delay":"0s","priority":%q}`,
				[]v1alpha1.AlarmPriority{v1alpha1.AlarmLow, v1alpha1.AlarmMedium, v1alpha1.AlarmHigh}[i%3])))
		}
		d.Values["t50"] = int16(0)
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, tags...))
		After(5 * time.Second)
		d.With(func(d *FakeDevice) { d.Values["t50"] = int16(81) })
		After(5 * time.Second)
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
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		d.Values["p"] = true
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)},
			TagEntry("m/p", "io", `"period":"100ms","alarm":{"in":["true"],"instruction":"r"}`)))
		s.PutState(1, isa88.Idle, "")
		changes := 0
		last := ""
		for i := range 1000 {
			d.With(func(d *FakeDevice) { d.Values["p"] = i%3 == 0 })
			After(100 * time.Millisecond)
			if now := InJSON(s.ReportedState().Alarms); now != last {
				changes = changes + 1
				last = now
			}
		}
		assert.GreaterOrEqual(t, changes, 10, "want at most once a second")
		assert.LessOrEqual(t, changes, 101)
		d.With(func(d *FakeDevice) { d.Values["p"] = true })
		After(2 * time.Second)
		wantAlarms(s, "m/p is true for 2s")
	})
}

// Req: R-05
func TestEachLimitIsAnAlarm(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		apply := func(high int, todo string) {
			s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/p", "io", fmt.Sprintf(
				`"alarm":{"lowLow":5,"low":10,"high":%d,"highHigh":90,"delay":"0s","priority":"Medium","instruction":%q,"perLimit":[`+
					`{"limit":"HighHigh","priority":"High","instruction":"stop"},{"limit":"LowLow","instruction":"fill"}]}`, high, todo))))
		}
		measure := func(value int16) (texts []string) {
			s.Device("uid-io").With(func(d *FakeDevice) { d.Values["p"] = value })
			After(3 * time.Second)
			for _, a := range ActiveAlarms(s.ReportedState()) {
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
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.RunWith(ModuleEntry("io", 1), OutputEntry("pump", `,"onDifference":"Report"`), OutputEntry("fan", ""))
		previous := func(name string) runtimeapi.Alarm {
			return runtimeapi.Alarm{
				TagKey: runtimeapi.TagKey{ControlModule: "m", Name: name}, Reason: v1alpha1.ReasonValueLost,
				Summary: "m/" + name + " previous", Since: time.Now().Add(-time.Hour),
			}
		}
		require.Nil(t, resumeAlarms(s, previous("fan"), previous("pump")))
		wantAlarms(s, "m/fan previous for 1h0m0s, m/pump previous for 1h0m0s")
		since := s.ReportedState().Alarms[1].Since
		_, refusal := s.WriteTag("m/pump", "40")
		require.Nil(t, refusal)
		d.With(func(d *FakeDevice) { d.Values["pump"] = int16(100) })
		After(time.Minute)
		alarms := ActiveAlarms(s.ReportedState())
		require.Len(t, alarms, 1, "the cause of the other one is gone")
		assert.Contains(t, alarms[0].Summary, "has lost its value")
		assert.Equal(t, since, alarms[0].Since)
	})
}

// Req: R-07
func TestLateHandoverLosesNoAlarm(t *testing.T) {
	for _, previousKnew := range []bool{false, true} {
		Bubble(t, func(t *testing.T, s *Site) {
			io := s.Device("uid-io")
			io.Values["p"] = int16(81)
			s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, limited("m/p", "")))
			After(5 * time.Second)
			s.PutState(1, isa88.Running, "")
			var previous []runtimeapi.Alarm
			if previousKnew {
				previous = []runtimeapi.Alarm{{
					TagKey: runtimeapi.ParseTagKey("m/p"), Reason: "OutsideLimits", Limit: v1alpha1.LimitHigh,
					Occurrence: "old-1.1", Since: time.Now().Add(-time.Hour),
				}}
			}
			After(20 * time.Second)
			io.With(func(d *FakeDevice) { d.Values["p"] = int16(50) })
			After(20 * time.Second)
			require.Nil(t, resumeAlarms(s, previous...))
			After(20 * time.Second)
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
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		d.Set("p", int16(81))
		d.Set("pump", int16(5))
		s.SwitchedOn("pump", "5")
		apply := func(text string) {
			alarm := fmt.Sprintf(`"description":%[1]q,"alarm":{"high":80,"delay":"10s","summary":%[1]q,"instruction":%[1]q}`, text)
			s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, OutputEntry("pump", ""), TagEntry("m/p", "io", alarm)))
		}
		// readsDuring applies a text in each of 15 seconds.
		readsDuring := func(text func(second int) string) (reads int) {
			d.With(func(d *FakeDevice) { d.Reads = 0 })
			for second := range 15 {
				apply(text(second))
				After(time.Second)
			}
			d.With(func(d *FakeDevice) { reads = d.Reads })
			return reads
		}
		apply("first")
		s.PutState(1, isa88.Running, "")
		defer s.KeepAlive()()
		After(2300 * time.Millisecond)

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
		assert.Empty(t, d.Writes())
	})
}
