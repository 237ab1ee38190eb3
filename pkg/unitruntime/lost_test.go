package unitruntime

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// speed returns the entry of a Setpoint. more has further JSON members.
func speed(more string) string {
	return tagEntry("m/speed", "plc", `"dataType":"uint16","access":"ReadWrite","role":"Setpoint"`+more)
}

// operate writes a user's value that the device must accept.
func (s *site) operate(name, value string) {
	s.t.Helper()
	result, refusal := s.write("m/"+name, value)
	require.Nil(s.t, refusal)
	require.True(s.t, result.Done, result.Message)
	s.device("uid-plc").writes()
}

// permissive sends a desired state with a check, and waits for the result.
func (s *site) permissive(state isa88.State, changes ...func(*runtimeapi.DesiredState)) runtimeapi.Permissive {
	s.t.Helper()
	s.next(state, changes...)
	after(time.Millisecond)
	for began := time.Now(); s.ReportedState().Permissive == nil; after(10 * time.Millisecond) {
		require.Less(s.t, time.Since(began), 6*time.Second, "no permissive")
	}
	return *s.ReportedState().Permissive
}

// reasons returns the reasons and objects of blockers.
func reasons(blockers []v1alpha1.UnitBlocker) string {
	var texts []string
	for _, b := range blockers {
		texts = append(texts, b.Reason+" "+b.Object)
	}
	return strings.Join(texts, ", ")
}

// causes describes why the runtime holds the Unit.
func (s *site) causes() string {
	var texts []string
	if decision := s.ReportedState().LocalDecision; decision != nil {
		for _, c := range decision.Causes {
			texts = append(texts, string(c.Cause)+" "+c.Object+": "+c.Message)
		}
	}
	return strings.Join(texts, "; ")
}

// hasWritten adds a value that the server knows.
func hasWritten(name, value string) func(*runtimeapi.DesiredState) {
	return func(d *runtimeapi.DesiredState) {
		write := runtimeapi.TagWrite{TagKey: runtimeapi.TagKey{ControlModule: "m", Name: name}, Value: value}
		d.Written = append(d.Written, runtimeapi.WrittenValue{TagWrite: write})
	}
}

// takeOver replaces the pod by one that is a standby runtime for a second, and then the active runtime.
func (s *site) takeOver(state isa88.State, phase runtimeapi.Phase, changes ...func(*runtimeapi.DesiredState)) {
	previous := s.pod
	file := string(s.Config().File)
	progress := runtimeapi.PreviousProgress{Age: time.Second, Progress: s.ReportedState().Progress}
	s.stop()
	require.NoError(s.t, os.Remove(s.state))
	require.NoError(s.t, os.RemoveAll(s.state+".progress"))
	s.pod += "+"
	s.boot()
	s.apply(file)
	s.next(state, append(changes, func(d *runtimeapi.DesiredState) { d.ActiveRuntime = previous })...)
	after(time.Second)
	s.next(state, append(changes, func(d *runtimeapi.DesiredState) {
		d.Phase = phase
		d.Previous = cmp.Or(d.Previous, &progress)
	})...)
	s.next(state, changes...)
}

// Req: E-09
func TestLostOutputHoldsInEachStateThatRuns(t *testing.T) {
	steps := `[` + write("valve", "80") + `,{"wait":"20s"}]`
	logic := `"sequences":{"start":` + steps + `,"restart":` + steps + `,"reset":` + steps + `}`
	for _, state := range []isa88.State{isa88.Starting, isa88.Restarting, isa88.Resetting} {
		for _, closesAfter := range []time.Duration{100 * time.Millisecond, 5 * time.Second, time.Minute} {
			if state == isa88.Resetting && closesAfter == time.Minute {
				continue
			}
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(logic, time.Second)
				// The server sends nothing more.
				s.next(state)
				after(closesAfter)
				require.Equal(t, "valve=80", plc.writes())
				plc.set("valve", uint16(0))
				after(3100 * time.Millisecond)
				assert.Equal(t, safeValues, plc.writes(), "%s, after %s", state, closesAfter)
				assert.Equal(t, "Output m/valve: m/valve has lost its value: wrote 80, but the device reported 0", s.causes())
			})
		}
	}
}

// Req: E-09
func TestHealthyOutputsHoldNothing(t *testing.T) {
	for name, event := range map[string]func(*site, *fakeDevice){
		"one other reading": func(s *site, plc *fakeDevice) {
			for range 5 {
				plc.set("valve", uint16(0))
				for s.show("m/valve") != "0 Good" {
					after(50 * time.Millisecond)
				}
				plc.set("valve", uint16(80))
				after(1500 * time.Millisecond)
			}
		},
		"a slow scan": func(s *site, plc *fakeDevice) {
			s.apply(strings.Replace(string(s.Config().File), `"address":"valve"`, `"address":"valve","period":"50ms"`, 1))
			s.operate("valve", "20")
			plc.set("valve", uint16(80))
			after(950 * time.Millisecond)
			plc.set("valve", uint16(20))
		},
		"bad readings": func(_ *site, plc *fakeDevice) { plc.with(func(f *fakeDevice) { f.refused["valve"] = deviceFailure }) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip("", time.Second)
				s.next(isa88.Running)
				defer s.keepAlive()()
				s.operate("valve", "80")
				after(2 * time.Second)
				event(s, plc)
				after(time.Minute)
				assert.Empty(t, s.causes())
				assert.Empty(t, alarmsOf(s.ReportedState()))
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
				bubble(t, func(t *testing.T, s *site) {
					members := fmt.Sprintf(`"dataType":"uint16","access":"ReadWrite",%s,"onDifference":%q`, tc.role, tc.policy)
					plc := s.equip("", time.Second, tagEntry("m/speed", "plc", members))
					s.next(isa88.Running)
					s.operate("speed", "40")
					written := hasWritten("speed", "40")
					if inherited {
						s.takeOver(isa88.Running, runtimeapi.PhaseFailover, written)
					}
					after(5 * time.Second)
					require.Empty(t, s.causes())
					plc.set("speed", uint16(7))
					after(5 * time.Second)
					assert.Equal(t, tc.holds, s.causes() != "", s.causes())
					assert.Equal(t, tc.alarms, strings.Contains(alarmsOf(s.ReportedState()), "m/speed has lost its value"))
					s.next(isa88.Held, written)
					after(5 * time.Second)
					assert.Equal(t, tc.blocks, reasons(s.ReportedState().Blockers) == "ValueLost m/speed")
					assert.Equal(t, tc.blocks, len(s.permissive(isa88.Held, written, checks(v1alpha1.CommandRestart)).Blockers) > 0)
					assert.NotContains(t, plc.writes(), "speed=40")
				})
			})
		}
	}
}

// Req: E-09
func TestLostSetpointBlocksUntilItIsBack(t *testing.T) {
	for name, mend := range map[string]func(*site, *fakeDevice){
		"a user writes it":    func(s *site, _ *fakeDevice) { s.operate("speed", "45") },
		"the device shows it": func(_ *site, plc *fakeDevice) { plc.set("speed", uint16(40)) },
	} {
		for state, command := range map[isa88.State]v1alpha1.UnitCommandName{
			isa88.Idle: v1alpha1.CommandStart, isa88.Held: v1alpha1.CommandRestart,
		} {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip("", time.Second, speed(""))
				s.next(state)
				defer s.keepAlive()()
				s.operate("speed", "40")
				plc.set("speed", uint16(0))
				after(5 * time.Second)
				blockers := s.permissive(state, checks(command)).Blockers
				require.Equal(t, "ValueLost m/speed", reasons(blockers))
				assert.False(t, blockers[0].Overridable)
				assert.Empty(t, s.permissive(state, checksManual(command)).Blockers, "a manual run")

				mend(s, plc)
				assert.Empty(t, s.permissive(state, checks(command)).Blockers, name)
				after(time.Second)
				assert.Empty(t, alarmsOf(s.ReportedState()), name)
			})
		}
	}
}

// Req: E-09
func TestSequenceThatWritesLostSetpointMayBegin(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"sequences":{"start":[`+write("speed", "40")+`],"restart":[{"wait":"1s"}]}`, time.Second, speed(""))
		s.next(isa88.Starting)
		after(time.Second)
		plc.set("speed", uint16(0))
		assert.Equal(t, "ValueLost m/speed", reasons(s.permissive(isa88.Held, checks(v1alpha1.CommandRestart)).Blockers))
		assert.Empty(t, s.permissive(isa88.Idle, checks(v1alpha1.CommandStart)).Blockers)
	})
}

// The Setpoint is read only once an hour, so only the permissive can notice the restart of the PLC.
//
// Req: E-09
func TestRestartRightAfterThatOfThePLCIsRefused(t *testing.T) {
	written := hasWritten("speed", "40")
	for name, event := range map[string]func(*site){
		"long after the write":   func(*site) { after(time.Minute) },
		"right after the write":  func(*site) { after(time.Millisecond) },
		"right after a failover": func(s *site) { s.takeOver(isa88.Held, runtimeapi.PhaseFailover, written); after(time.Millisecond) },
	} {
		for _, checked := range []bool{true, false} {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(startsWith, time.Second, speed(`,"period":"1h"`))
				s.next(isa88.Held)
				after(time.Second)
				s.operate("speed", "40")
				event(s)
				plc.set("speed", uint16(0))
				if checked {
					result := s.permissive(isa88.Held, written, checks(v1alpha1.CommandRestart))
					assert.Equal(t, "ValueLost m/speed", reasons(result.Blockers), name)
					return
				}
				s.next(isa88.Restarting, written)
				after(6 * time.Second)
				assert.NotContains(t, plc.writes(), "command=2", name)
				assert.Contains(t, s.causes(), "m/speed has lost its value", name)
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
		{isa88.Idle, isa88.Starting, startsWith, "speed=40 size=7 command=1"},
		{isa88.Held, isa88.Restarting, startsWith, "speed=40 size=7 command=2"},
		{isa88.Idle, isa88.Running, "", "speed=40 size=7"},
		{isa88.Held, isa88.Running, "", "speed=40 size=7"},
		{isa88.Idle, isa88.Stopping, "", ""},
		{isa88.Held, isa88.Aborting, "", ""},
	} {
		for lead := time.Millisecond; lead < 2*delay; lead += delay / 3 {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(c.logic, time.Second, speed(""))
				s.next(c.from)
				after(time.Second)
				s.operate("speed", "30")
				plc.with(func(f *fakeDevice) { f.delay = delay })
				done := make(chan bool)
				go func() {
					response, _ := s.Write(t.Context(), runtimeapi.WriteRequest{UID: "unit-1", Writes: []runtimeapi.TagWrite{
						{TagKey: runtimeapi.ParseTagKey("m/speed"), Value: "40"}, {TagKey: runtimeapi.ParseTagKey("m/size"), Value: "7"},
					}})
					done <- response.Results[1].Done
				}()
				after(lead)
				s.next(c.to)
				defer s.keepAlive()()
				assert.Equal(t, c.writes != "", <-done, "%s after %s", c.to, lead)
				after(4 * time.Second)
				if c.writes != "" {
					assert.Equal(t, c.writes, plc.writes(), "%s after %s", c.to, lead)
					assert.Empty(t, s.causes())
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
		then      func(*site)
		writes    string
	}{
		"a user's write follows them": {"", 3, func(s *site) {
			s.next(isa88.Running)
			_, _ = s.write("m/size", "9")
		}, "size=1 size=1 size=1 size=9"},
		"it is refused if they take long": {"", 6, func(s *site) {
			s.next(isa88.Running)
			_, refusal := s.write("m/pump", "true")
			assert.NotNil(s.t, refusal)
		}, "size=1 size=1 size=1 size=1 size=1 size=1"},
		"a start fails if they take long": {startsWith, 20, func(*site) {}, "size=1 size=1 size=1 size=1 size=1 " + safeValues},
		"HOLD cancels them":               {startsWith, 3, func(s *site) { s.next(isa88.Holding) }, safeValues},
		"a new runtime cancels them": {"", 3, func(s *site) {
			s.next(isa88.Starting, func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "other" })
		}, ""},
	} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(c.logic, time.Second)
			s.operate("size", "0")
			plc.with(func(f *fakeDevice) { f.delay = 600 * time.Millisecond })
			write := runtimeapi.TagWrite{TagKey: runtimeapi.ParseTagKey("m/size"), Value: "1"}
			request := runtimeapi.WriteRequest{UID: "unit-1", Writes: slices.Repeat([]runtimeapi.TagWrite{write}, c.setpoints)}
			go func() { _, _ = s.Write(t.Context(), request) }()
			after(100 * time.Millisecond)
			s.next(isa88.Starting)
			defer s.keepAlive()()
			after(100 * time.Millisecond)
			c.then(s)
			after(5 * time.Second)
			assert.Equal(t, c.writes, plc.writes(), name)
		})
	}
}

// Req: E-09
func TestUncertainWriteAllowsBothValues(t *testing.T) {
	for _, attempts := range []int{1, 3} {
		for shown, holds := range map[uint16]bool{80: false, 20: false, 0: true} {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip("", time.Second)
				s.next(isa88.Running)
				s.operate("valve", "80")
				plc.with(func(f *fakeDevice) { f.ignored = map[string]bool{"valve": true} })
				for range attempts {
					result, _ := s.write("m/valve", "20")
					require.True(t, result.Uncertain)
				}
				plc.with(func(f *fakeDevice) { f.ignored = nil })
				plc.set("valve", shown)
				after(10 * time.Second)
				assert.Equal(t, holds, s.causes() != "", "%d attempts, the device shows %d", attempts, shown)
				plc.set("valve", uint16(1))
				after(3 * time.Second)
				assert.NotEmpty(t, s.causes(), "it is still compared")
			})
		}
	}
}

// Req: E-09
func TestNewRuntimeKeepsUncertainValueThatHasArrived(t *testing.T) {
	for _, shown := range []uint16{20, 80} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip("", time.Second)
			plc.set("valve", shown)
			s.takeOver(isa88.Running, runtimeapi.PhaseSwitchover, hasWritten("valve", "20"), func(d *runtimeapi.DesiredState) {
				d.Written[0].Uncertain = true
			})
			defer s.keepAlive()()
			after(6 * time.Second)
			assert.Empty(t, s.causes(), shown)
			plc.set("valve", uint16(1))
			after(6 * time.Second)
			assert.Equal(t, shown == 20, s.causes() != "", shown)
		})
	}
}

// Req: E-09
func TestUncertainWriteLeavesSetpointLost(t *testing.T) {
	withInverter(t, writeOnlySetpoint, "", func(t *testing.T, i inverter) {
		defer i.failWrites(false)()
		i.next(isa88.Held)
		after(15 * time.Second)
		result, _ := i.write("m/limit", "40")
		require.True(t, result.Uncertain)
		assert.Equal(t, "ValueLost m/limit", reasons(i.permissive(isa88.Held, checks(v1alpha1.CommandRestart)).Blockers))
	})
}

// Req: E-09
func TestCompleteSequenceRefreshesNoLostOutput(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"completeWhen":{"tag":"m/level","above":80},"sequences":{"complete":[{"wait":"2m"}]}`, time.Second,
			tagEntry("m/fan", "plc", `"dataType":"bool","access":"Write","safeValue":"false","refreshPeriod":"10s"`))
		s.next(isa88.Running)
		defer s.keepAlive()()
		s.operate("fan", "true")
		plc.set("level", uint16(90))
		after(11 * time.Second)
		require.Equal(t, "fan=true", plc.writes())
		plc.cut()
		after(6500 * time.Millisecond)
		plc.restore()
		after(time.Minute)
		require.Contains(t, s.sequence(), "step 1 of 1")
		assert.Empty(t, plc.writes())
	})
}
