package outputs_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// operate writes a user's value that the device must accept.
func operate(s *Site, name, value string) {
	s.T.Helper()
	result, refusal := s.WriteTag("m/"+name, value)
	require.Nil(s.T, refusal)
	require.True(s.T, result.Done, result.Message)
	s.Device("uid-plc").Writes()
}

// hasWritten adds a value that the server knows.
func hasWritten(name, value string) func(*runtimeapi.DesiredState) {
	return func(d *runtimeapi.DesiredState) {
		write := runtimeapi.TagWrite{TagKey: runtimeapi.TagKey{ControlModule: "m", Name: name}, Value: value}
		d.Written = append(d.Written, runtimeapi.WrittenValue{TagWrite: write})
	}
}

// Req: E-09
func TestLostOutputHoldsInEachStateThatRuns(t *testing.T) {
	steps := `[` + WriteStep("valve", "80") + `,{"wait":"20s"}]`
	logic := `"sequences":{"start":` + steps + `,"restart":` + steps + `,"reset":` + steps + `}`
	for _, state := range []isa88.State{isa88.Starting, isa88.Restarting, isa88.Resetting} {
		for _, closesAfter := range []time.Duration{100 * time.Millisecond, 5 * time.Second, time.Minute} {
			if state == isa88.Resetting && closesAfter == time.Minute {
				continue
			}
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(logic, time.Second)
				// The server sends nothing more.
				s.Next(state)
				After(closesAfter)
				require.Equal(t, "valve=80", plc.Writes())
				plc.Set("valve", uint16(0))
				After(3100 * time.Millisecond)
				assert.Equal(t, SafeValues, plc.Writes(), "%s, after %s", state, closesAfter)
				assert.Equal(t, "Output m/valve: m/valve has lost its value: wrote 80, but the device reported 0", s.Causes())
			})
		}
	}
}

// Req: E-09
func TestHealthyOutputsHoldNothing(t *testing.T) {
	for name, event := range map[string]func(*Site, *FakeDevice){
		"one other reading": func(s *Site, plc *FakeDevice) {
			for range 5 {
				plc.Set("valve", uint16(0))
				for s.Show("m/valve") != "0 Good" {
					After(50 * time.Millisecond)
				}
				plc.Set("valve", uint16(80))
				After(1500 * time.Millisecond)
			}
		},
		"a slow scan": func(s *Site, plc *FakeDevice) {
			s.Configure(strings.Replace(string(s.Config().File), `"address":"valve"`, `"address":"valve","period":"50ms"`, 1))
			operate(s, "valve", "20")
			plc.Set("valve", uint16(80))
			After(950 * time.Millisecond)
			plc.Set("valve", uint16(20))
		},
		"bad readings": func(_ *Site, plc *FakeDevice) { plc.With(func(f *FakeDevice) { f.Refused["valve"] = DeviceFailure }) },
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip("", time.Second)
				s.Next(isa88.Running)
				defer s.KeepAlive()()
				operate(s, "valve", "80")
				After(2 * time.Second)
				event(s, plc)
				After(time.Minute)
				assert.Empty(t, s.Causes())
				assert.Empty(t, AlarmsOf(s.ReportedState()))
			})
		})
	}
}

// Req: E-09
func TestOnDifferenceDecidesAboutLostValues(t *testing.T) {
	const output, setpoint = `"safeValue":"0"`, `"role":"Setpoint"`
	for _, tc := range []struct {
		role, policy          string
		holds, alarms, blocks bool
	}{
		{role: output, policy: "Rewrite", holds: true},
		{role: output, policy: "Report", alarms: true},
		{role: output, policy: "Accept"},
		{role: setpoint, policy: "Rewrite", alarms: true, blocks: true},
		{role: setpoint, policy: "Report", alarms: true},
		{role: setpoint, policy: "Accept"},
	} {
		for _, inherited := range []bool{false, true} {
			t.Run(fmt.Sprint(tc.role, tc.policy, inherited), func(t *testing.T) {
				Bubble(t, func(t *testing.T, s *Site) {
					members := fmt.Sprintf(`"dataType":"uint16","access":"ReadWrite",%s,"onDifference":%q`, tc.role, tc.policy)
					plc := s.Equip("", time.Second, TagEntry("m/speed", "plc", members))
					s.Next(isa88.Running)
					operate(s, "speed", "40")
					written := hasWritten("speed", "40")
					if inherited {
						s.TakeOver(isa88.Running, runtimeapi.PhaseFailover, written)
					}
					After(5 * time.Second)
					require.Empty(t, s.Causes())
					plc.Set("speed", uint16(7))
					After(5 * time.Second)
					assert.Equal(t, tc.holds, s.Causes() != "", s.Causes())
					assert.Equal(t, tc.alarms, strings.Contains(AlarmsOf(s.ReportedState()), "m/speed has lost its value"))
					s.Next(isa88.Held, written)
					After(5 * time.Second)
					assert.Equal(t, tc.blocks, Reasons(s.ReportedState().Blockers) == "ValueLost m/speed")
					assert.Equal(t, tc.blocks, len(s.Permissive(isa88.Held, written, Checks(v1alpha1.CommandRestart)).Blockers) > 0)
					assert.NotContains(t, plc.Writes(), "speed=40")
				})
			})
		}
	}
}

// Req: E-09
func TestLostSetpointBlocksUntilItIsBack(t *testing.T) {
	for name, mend := range map[string]func(*Site, *FakeDevice){
		"a user writes it":    func(s *Site, _ *FakeDevice) { operate(s, "speed", "45") },
		"the device shows it": func(_ *Site, plc *FakeDevice) { plc.Set("speed", uint16(40)) },
	} {
		for state, command := range map[isa88.State]v1alpha1.UnitCommandName{
			isa88.Idle: v1alpha1.CommandStart, isa88.Held: v1alpha1.CommandRestart,
		} {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip("", time.Second, Speed(""))
				s.Next(state)
				defer s.KeepAlive()()
				operate(s, "speed", "40")
				plc.Set("speed", uint16(0))
				After(5 * time.Second)
				blockers := s.Permissive(state, Checks(command)).Blockers
				require.Equal(t, "ValueLost m/speed", Reasons(blockers))
				assert.False(t, blockers[0].Overridable)
				assert.Empty(t, s.Permissive(state, ChecksManual(command)).Blockers, "a manual run")

				mend(s, plc)
				assert.Empty(t, s.Permissive(state, Checks(command)).Blockers, name)
				After(time.Second)
				assert.Empty(t, AlarmsOf(s.ReportedState()), name)
			})
		}
	}
}

// Req: E-09
func TestSequenceThatWritesLostSetpointMayBegin(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"sequences":{"start":[`+WriteStep("speed", "40")+`],"restart":[{"wait":"1s"}]}`, time.Second, Speed(""))
		s.Next(isa88.Starting)
		After(time.Second)
		plc.Set("speed", uint16(0))
		assert.Equal(t, "ValueLost m/speed", Reasons(s.Permissive(isa88.Held, Checks(v1alpha1.CommandRestart)).Blockers))
		assert.Empty(t, s.Permissive(isa88.Idle, Checks(v1alpha1.CommandStart)).Blockers)
	})
}

// The Setpoint is read only once an hour, so only the permissive can notice the restart of the PLC.
//
// Req: E-09
func TestRestartRightAfterThatOfThePLCIsRefused(t *testing.T) {
	written := hasWritten("speed", "40")
	for name, event := range map[string]func(*Site){
		"long after the write":   func(*Site) { After(time.Minute) },
		"right after the write":  func(*Site) { After(time.Millisecond) },
		"right after a failover": func(s *Site) { s.TakeOver(isa88.Held, runtimeapi.PhaseFailover, written); After(time.Millisecond) },
	} {
		for _, checked := range []bool{true, false} {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(StartsWith, time.Second, Speed(`,"period":"1h"`))
				s.Next(isa88.Held)
				After(time.Second)
				operate(s, "speed", "40")
				event(s)
				plc.Set("speed", uint16(0))
				if checked {
					result := s.Permissive(isa88.Held, written, Checks(v1alpha1.CommandRestart))
					assert.Equal(t, "ValueLost m/speed", Reasons(result.Blockers), name)
					return
				}
				s.Next(isa88.Restarting, written)
				After(6 * time.Second)
				assert.NotContains(t, plc.Writes(), "command=2", name)
				assert.Contains(t, s.Causes(), "m/speed has lost its value", name)
			})
		}
	}
}

// A command arrives at each moment of a request for two Setpoints of a slow device.
//
// Req: E-09
func TestOnlyAStopCancelsSetpoints(t *testing.T) {
	const delay = 900 * time.Millisecond
	for _, c := range []struct {
		from, to isa88.State
		logic    string
		writes   string
	}{
		{isa88.Idle, isa88.Starting, StartsWith, "speed=40 size=7 command=1"},
		{isa88.Held, isa88.Restarting, StartsWith, "speed=40 size=7 command=2"},
		{isa88.Idle, isa88.Running, "", "speed=40 size=7"},
		{isa88.Held, isa88.Running, "", "speed=40 size=7"},
		{isa88.Idle, isa88.Stopping, "", ""},
		{isa88.Held, isa88.Aborting, "", ""},
	} {
		for lead := time.Millisecond; lead < 2*delay; lead += delay / 3 {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(c.logic, time.Second, Speed(""))
				s.Next(c.from)
				After(time.Second)
				operate(s, "speed", "30")
				plc.With(func(f *FakeDevice) { f.Delay = delay })
				done := make(chan bool)
				go func() {
					response, _ := s.Write(t.Context(), runtimeapi.WriteRequest{UID: "unit-1", Writes: []runtimeapi.TagWrite{
						{TagKey: runtimeapi.ParseTagKey("m/speed"), Value: "40"}, {TagKey: runtimeapi.ParseTagKey("m/size"), Value: "7"},
					}})
					done <- response.Results[1].Done
				}()
				After(lead)
				s.Next(c.to)
				defer s.KeepAlive()()
				assert.Equal(t, c.writes != "", <-done, "%s after %s", c.to, lead)
				After(4 * time.Second)
				if c.writes != "" {
					assert.Equal(t, c.writes, plc.Writes(), "%s after %s", c.to, lead)
					assert.Empty(t, s.Causes())
				}
			})
		}
	}
}

// Req: E-09
func TestNothingOvertakesSetpointsOfARun(t *testing.T) {
	const safeValues = "pump=false valve=0"
	for name, c := range map[string]struct {
		logic     string
		setpoints int
		then      func(*Site)
		writes    string
	}{
		"a user's write follows them": {"", 3, func(s *Site) {
			s.Next(isa88.Running)
			_, _ = s.WriteTag("m/size", "9")
		}, "size=1 size=1 size=1 size=9"},
		"it is refused if they take long": {"", 6, func(s *Site) {
			s.Next(isa88.Running)
			_, refusal := s.WriteTag("m/pump", "true")
			assert.NotNil(s.T, refusal)
		}, "size=1 size=1 size=1 size=1 size=1 size=1"},
		"a start fails if they take long": {StartsWith, 20, func(*Site) {}, "size=1 size=1 size=1 size=1 size=1 " + safeValues},
		"HOLD cancels them":               {StartsWith, 3, func(s *Site) { s.Next(isa88.Holding) }, safeValues},
		"a new runtime cancels them": {"", 3, func(s *Site) {
			s.Next(isa88.Starting, func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "other" })
		}, ""},
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(c.logic, time.Second)
			operate(s, "size", "0")
			plc.With(func(f *FakeDevice) { f.Delay = 600 * time.Millisecond })
			write := runtimeapi.TagWrite{TagKey: runtimeapi.ParseTagKey("m/size"), Value: "1"}
			request := runtimeapi.WriteRequest{UID: "unit-1", Writes: slices.Repeat([]runtimeapi.TagWrite{write}, c.setpoints)}
			go func() { _, _ = s.Write(t.Context(), request) }()
			After(100 * time.Millisecond)
			s.Next(isa88.Starting)
			defer s.KeepAlive()()
			After(100 * time.Millisecond)
			c.then(s)
			After(5 * time.Second)
			assert.Equal(t, c.writes, plc.Writes(), name)
		})
	}
}

// Req: E-09
func TestUncertainWriteAllowsBothValues(t *testing.T) {
	for _, attempts := range []int{1, 3} {
		for shown, holds := range map[uint16]bool{80: false, 20: false, 0: true} {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip("", time.Second)
				s.Next(isa88.Running)
				operate(s, "valve", "80")
				plc.With(func(f *FakeDevice) { f.Ignored = map[string]bool{"valve": true} })
				for range attempts {
					result, _ := s.WriteTag("m/valve", "20")
					require.True(t, result.Uncertain)
				}
				plc.With(func(f *FakeDevice) { f.Ignored = nil })
				plc.Set("valve", shown)
				After(10 * time.Second)
				assert.Equal(t, holds, s.Causes() != "", "%d attempts, the device shows %d", attempts, shown)
				plc.Set("valve", uint16(1))
				After(3 * time.Second)
				assert.NotEmpty(t, s.Causes(), "it is still compared")
			})
		}
	}
}

// Req: E-09
func TestNewRuntimeKeepsUncertainValueThatHasArrived(t *testing.T) {
	for _, shown := range []uint16{20, 80} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip("", time.Second)
			plc.Set("valve", shown)
			s.TakeOver(isa88.Running, runtimeapi.PhaseSwitchover, hasWritten("valve", "20"), func(d *runtimeapi.DesiredState) {
				d.Written[0].Uncertain = true
			})
			defer s.KeepAlive()()
			After(6 * time.Second)
			assert.Empty(t, s.Causes(), shown)
			plc.Set("valve", uint16(1))
			After(6 * time.Second)
			assert.Equal(t, shown == 20, s.Causes() != "", shown)
		})
	}
}

// Req: E-09
func TestUncertainWriteLeavesSetpointLost(t *testing.T) {
	WithInverter(t, WriteOnlySetpoint, "", func(t *testing.T, i Inverter) {
		defer i.IgnoreWrites()()
		i.Next(isa88.Held)
		After(15 * time.Second)
		result, _ := i.WriteTag("m/limit", "40")
		require.True(t, result.Uncertain)
		assert.Equal(t, "ValueLost m/limit", Reasons(i.Permissive(isa88.Held, Checks(v1alpha1.CommandRestart)).Blockers))
	})
}

// Req: E-09
func TestCompleteSequenceRefreshesNoLostOutput(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"completeWhen":{"tag":"m/level","above":80},"sequences":{"complete":[{"wait":"2m"}]}`, time.Second,
			TagEntry("m/fan", "plc", `"dataType":"bool","access":"Write","safeValue":"false","refreshPeriod":"10s"`))
		s.Next(isa88.Running)
		defer s.KeepAlive()()
		operate(s, "fan", "true")
		plc.Set("level", uint16(90))
		After(11 * time.Second)
		require.Equal(t, "fan=true", plc.Writes())
		plc.Cut()
		After(6500 * time.Millisecond)
		plc.Restore()
		After(time.Minute)
		require.Contains(t, sequenceOf(s), "step 1 of 1")
		assert.Empty(t, plc.Writes())
	})
}
