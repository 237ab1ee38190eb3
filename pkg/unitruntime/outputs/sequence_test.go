package outputs_test

import (
	"fmt"
	"os"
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
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// inPhase returns the change of a desired state to a phase.
func inPhase(phase runtimeapi.Phase) func(*runtimeapi.DesiredState) {
	return func(d *runtimeapi.DesiredState) { d.Phase = phase }
}

// heldFor returns the first cause of the runtime's own hold and its object, or "".
func heldFor(s *Site) string {
	if decision := s.ReportedState().LocalDecision; decision.Holds() {
		return string(decision.Causes[0].Cause) + " " + decision.Causes[0].Object
	}
	return ""
}

func sequenceOf(s *Site) string {
	if sequence := s.ReportedState().Sequence; sequence != nil {
		return sequence.Describe()
	}
	return "none"
}

// Req: E-02
func TestSafeValuesFollowTheSteps(t *testing.T) {
	for _, state := range []isa88.State{isa88.Holding, isa88.Stopping, isa88.Aborting} {
		t.Run(string(state), func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				name := v1alpha1.UnitState(state).Sequence()
				plc := s.Equip(fmt.Sprintf(`"sequences":{%q:%s}`, name, CloseGently), time.Hour)
				s.Next(isa88.Running)
				// The last reading shows no flow, but it is older than the step.
				plc.Set("flow", uint16(8))
				s.Next(state)
				After(3 * time.Second)
				assert.Equal(t, "pump=false", plc.Writes())
				assert.Equal(t, string(name)+" sequence, step 2 of 3: wait until m/flow is below 1, at most 5s", sequenceOf(s))
				assert.False(t, s.ReportedState().Applied)

				plc.Set("flow", uint16(0))
				After(time.Second)
				assert.Equal(t, "command=4 "+SafeValues, plc.Writes())
				After(time.Second)
				assert.True(t, s.ReportedState().Applied)

				s.Next(isa88.HoldOf(state), func(d *runtimeapi.DesiredState) { d.Command = "again" })
				After(time.Minute)
				assert.Equal(t, "command=4 "+SafeValues, sortedWrites(plc), "a repeated command")
				assert.Equal(t, string(name)+" sequence done", sequenceOf(s))
			})
		})
	}
}

// Req: E-02
func TestSafeValuesComeWhenStepFails(t *testing.T) {
	refusal := &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
	for name, tc := range map[string]struct {
		spoil         func(*FakeDevice)
		writes, cause string
	}{
		"timeout":     {func(f *FakeDevice) { f.Values["flow"] = uint16(8) }, "command=4 pump=false " + SafeValues, "step 2 of 3"},
		"bad value":   {func(f *FakeDevice) { f.Refused["flow"] = refusal }, "command=4 pump=false " + SafeValues, "no good value"},
		"refused":     {func(f *FakeDevice) { f.Refused["command"] = refusal }, "pump=false " + SafeValues, "step 3 of 3"},
		"no response": {func(f *FakeDevice) { f.Ignored = map[string]bool{"command": true} }, "pump=false " + SafeValues, "may or may not"},
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(`"sequences":{"hold":`+CloseGently+`}`, time.Second)
				s.Next(isa88.Running)
				plc.With(tc.spoil)
				s.Next(isa88.Holding)
				After(5100 * time.Millisecond)
				assert.Equal(t, tc.writes, sortedWrites(plc))
				assert.Contains(t, sequenceOf(s), "failed")
				assert.Contains(t, sequenceOf(s), tc.cause)
				After(2 * time.Second)
				assert.True(t, s.ReportedState().Applied)
			})
		})
	}
}

// sortedWrites returns the writes since the last call, for a test in which stop commands and safe values have no order.
func sortedWrites(plc *FakeDevice) string {
	return strings.Join(slices.Sorted(strings.FieldsSeq(plc.Writes())), " ")
}

// threeSteps returns sequences that each write their number and 1, wait, and write their number and 2.
func threeSteps() string {
	var members []string
	for i, name := range v1alpha1.SequenceNames() {
		number := fmt.Sprint(i + 1)
		members = append(members, fmt.Sprintf(`%q:[%s,{"wait":"2s"},%s]`, name,
			WriteStep("command", number+"1"), WriteStep("command", number+"2")))
	}
	return `"sequences":{` + strings.Join(members, ",") + `}`
}

// outline returns the values of the command register since the last call. It ends with H if the safe values came last, and otherwise
// with R: they did not wait for the commands, so these were a repetition.
func outline(plc *FakeDevice) string {
	var values []string
	end := ""
	for w := range strings.FieldsSeq(plc.Writes()) {
		value, isCommand := strings.CutPrefix(w, "command=")
		switch {
		case w == "valve=0":
			end = "H"
		case isCommand && end != "":
			end = "R"
		}
		if isCommand {
			values = append(values, value)
		}
	}
	return strings.Join(append(values, end), " ")
}

// Req: E-02
func TestWhichCommandEndsWhichSequence(t *testing.T) {
	for _, tc := range []struct {
		from, first, second isa88.State
		want                string
	}{
		{isa88.Idle, isa88.Starting, isa88.Holding, "11 21 22 H"},
		{isa88.Idle, isa88.Starting, isa88.Stopping, "11 41 42 H"},
		{isa88.Held, isa88.Restarting, isa88.Holding, "31 21 22 H"},
		{isa88.Stopped, isa88.Resetting, isa88.Aborting, "71 51 52 H"},
		{isa88.Running, isa88.Holding, isa88.Stopping, "21 22 H 41 42 H"},
		{isa88.Running, isa88.Holding, isa88.Aborting, "21 51 52 H"},
		{isa88.Running, isa88.Stopping, isa88.Aborting, "41 51 52 H"},
		{isa88.Held, isa88.Stopping, isa88.Stopping, "41 42 H"},
	} {
		t.Run(fmt.Sprintf("%s during %s", tc.second, tc.first), func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(threeSteps(), time.Second)
				s.Next(tc.from)
				After(5 * time.Second)
				plc.Writes()
				s.Next(tc.first)
				After(time.Second)
				s.Next(tc.second)
				After(time.Minute)
				assert.Equal(t, tc.want, Commands(plc))
				assert.True(t, s.ReportedState().Applied)
			})
		})
	}
}

// Req: E-02
func TestNewRuntimeRepeatsOnlyStopCommands(t *testing.T) {
	for _, tc := range []struct {
		from, state isa88.State
		want        string
	}{
		{isa88.Idle, isa88.Starting, "11 21 22 R"},
		{isa88.Held, isa88.Restarting, "31 21 22 R"},
		{isa88.Stopped, isa88.Resetting, "71 21 22 R"},
		{isa88.Running, isa88.Holding, "21 21 22 R"},
		{isa88.Running, isa88.Stopping, "41 41 42 R"},
		{isa88.Running, isa88.Aborting, "51 51 52 R"},
	} {
		for _, kill := range []func(*Site){(*Site).RestartProgram, (*Site).ReplacePod} {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(threeSteps(), time.Second)
				s.Next(tc.from)
				After(5 * time.Second)
				plc.Writes()
				s.Next(tc.state)
				After(time.Second)
				kill(s)
				s.Next(tc.state)
				After(time.Minute)
				assert.Equal(t, tc.want, outline(plc), "%s in %s", s.Pod, tc.state)
				assert.Contains(t, InJSON(s.ReportedState()), "a previous runtime may have begun it")
			})
		}
	}
}

// Req: E-02
func TestWhoExecutesStepsOfInterlock(t *testing.T) {
	failover := inPhase(runtimeapi.PhaseFailover)
	for name, tc := range map[string]struct {
		play func(s *Site, trip func())
		want string
	}{
		"the runtime, without the server": {func(_ *Site, trip func()) { After(time.Hour); trip() }, "21 22 H"},
		"its next program":                {func(s *Site, trip func()) { s.RestartProgram(); After(2 * time.Second); trip() }, "21 22 H"},
		"not twice as a whole":            {func(s *Site, trip func()) { trip(); s.RestartProgram() }, "21 21 22 R"},
		"not a new runtime for the same trip": {
			func(s *Site, trip func()) { trip(); s.ReplacePod(); s.Next(isa88.Running) }, "21 21 22 R",
		},
		"a new runtime for a later trip": {
			func(s *Site, trip func()) { s.ReplacePod(); s.Next(isa88.Running); After(2 * time.Second); trip() }, "21 22 H",
		},
		"beside a previous runtime": {func(s *Site, trip func()) { s.Next(isa88.Running, failover); trip() }, "21 22 H"},
		"a command beside a previous runtime": {
			func(s *Site, _ func()) { s.Next(isa88.Running, failover); s.Next(isa88.Holding, failover) }, "21 22 H",
		},
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(Overfill+","+threeSteps(), time.Second)
				s.Next(isa88.Running)
				tc.play(s, func() {
					plc.Set("level", uint16(93))
					After(1100 * time.Millisecond)
				})
				After(time.Minute)
				assert.Equal(t, tc.want, outline(plc))
			})
		})
	}
}

// Req: E-01, E-02
func TestInterlockWhileCompletingExecutesHoldSteps(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"interlocks":[{"name":"overfill","tag":"m/level","above":90,"armed":"Always"}],`+
			`"completeWhen":{"tag":"m/flow","above":1},`+threeSteps(), 100*time.Millisecond)
		s.Next(isa88.Running)
		defer s.KeepAlive()()
		After(time.Second)
		plc.Set("flow", uint16(8))
		After(500 * time.Millisecond)
		s.Next(isa88.Completing)
		plc.Set("level", uint16(93))
		After(time.Minute)
		assert.Equal(t, "61 21 22 H", Commands(plc))
	})
}

// Req: E-02
func TestOthersWaitForStepsOfActiveRuntime(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(threeSteps(), time.Second)
		s.ReplacePod()
		other := func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "other" }
		s.Next(isa88.Running, other)
		s.Next(isa88.Holding, other)
		After(5 * time.Second)
		assert.Empty(t, plc.Writes())
		s.Next(isa88.Holding)
		After(5 * time.Second)
		assert.Equal(t, "21 22 R", outline(plc))
	})
}

// Req: E-02
func TestSwitchoverLosesAndRepeatsNoStep(t *testing.T) {
	const completeWhen = `"completeWhen":{"tag":"m/flow","above":1,"for":"5s"}`
	switchover := inPhase(runtimeapi.PhaseSwitchover)
	other := func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "other" }
	set := func(s *Site, address string, value uint16) {
		s.Device("uid-plc").Set(address, value)
		After(1100 * time.Millisecond)
	}
	for name, tc := range map[string]struct {
		play func(s *Site)
		want string
	}{
		"HOLD in the same message":     {func(s *Site) { s.Next(isa88.Holding, switchover) }, "21 22 H"},
		"the previous runtime is lost": {func(s *Site) { s.Next(isa88.Holding) }, "21 22 R"},
		"an interlock before it":       {func(s *Site) { set(s, "level", 93); s.Next(isa88.Running, switchover) }, "21 22 R"},
		"a restart in the sequence": {func(s *Site) {
			s.Next(isa88.Holding, switchover)
			After(time.Second)
			require.NoError(s.T, os.Remove(s.StatePath))
			s.RestartProgram()
			s.Next(isa88.Holding, switchover)
		}, "21 21 22 R"},
		"a switchover to a third runtime": {func(s *Site) { s.Next(isa88.Holding, switchover, other); s.Next(isa88.Holding) }, "21 22 R"},
		"completeWhen is true, but not for long enough": {func(s *Site) {
			set(s, "flow", 8)
			s.RestartProgram()
			s.Next(isa88.Running, other)
			After(time.Second)
			s.Next(isa88.Running, switchover)
			s.Next(isa88.Running)
		}, "61 62 H"},
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(Overfill+","+completeWhen+","+threeSteps(), time.Second)
				s.ReplacePod()
				s.Next(isa88.Running, other)
				After(2 * time.Second)
				tc.play(s)
				defer s.KeepAlive()()
				After(time.Minute)
				assert.Equal(t, tc.want, outline(plc))
			})
		})
	}
}

// Req: E-02
func TestStartStepsNeedFreshDesiredState(t *testing.T) {
	slow := `"sequences":{"start":[` + WriteStep("command", "1") + `,{"wait":"20s"},` + WriteStep("command", "2") + `]}`
	for name, tc := range map[string]struct {
		change  func(*runtimeapi.DesiredState)
		contact bool
		want    string
	}{
		"in contact":  {func(*runtimeapi.DesiredState) {}, true, "1 2"},
		"server lost": {func(*runtimeapi.DesiredState) {}, false, "1 H"},
		"fencing":     {inPhase(runtimeapi.PhaseFencing), true, "H"},
		"expired":     {func(d *runtimeapi.DesiredState) { d.Steps = runtimeapi.StepsExpired }, true, "H"},
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(slow, time.Second)
				s.Next(isa88.Starting, tc.change)
				if tc.contact {
					defer s.KeepAlive()()
				}
				After(time.Minute)
				assert.Equal(t, tc.want, Commands(plc))
				assert.Equal(t, tc.want == "1 2", s.ReportedState().Applied)
			})
		})
	}
}

// Req: E-02
func TestStepObeysRangeOfTag(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"sequences":{"start":[`+WriteStep("speed", "101")+`]}`, time.Second,
			TagEntry("m/speed", "plc", `"dataType":"uint16","access":"Write","role":"Setpoint","range":{"high":100}`))
		s.Next(isa88.Starting)
		After(time.Second)
		assert.Equal(t, "H", Commands(plc))
		assert.Contains(t, s.ReportedState().LocalDecision.Causes[0].Message, "outside the range")
	})
}

// Req: E-02
func TestSetpointsInEachState(t *testing.T) {
	for _, state := range isa88.States() {
		Bubble(t, func(t *testing.T, s *Site) {
			s.Equip(Overfill, time.Second)
			s.Next(state)
			After(time.Second)
			result, _ := s.WriteTag("m/size", "20")
			assert.Equal(t, state == isa88.Idle || state == isa88.Held || state == isa88.Running, result.Done, state)
			result, _ = s.WriteTag("m/command", "1")
			assert.Equal(t, state == isa88.Running, result.Done, state)
		})
	}
}

// Req: E-08
func TestUsersCannotWriteTagsOfAnySequence(t *testing.T) {
	for _, name := range v1alpha1.SequenceNames() {
		Bubble(t, func(t *testing.T, s *Site) {
			until := `{"until":{"tag":"m/valve","above":1,"timeout":"1s"}}`
			plc := s.Equip(fmt.Sprintf(`"sequences":{%q:[%s,%s]}`, name, WriteStep("pump", "false"), until), time.Second)
			s.Next(isa88.Running)
			_, refusal := s.WriteTag("m/pump", "true")
			require.NotNil(t, refusal, name)
			assert.Contains(t, refusal.Message, "m/pump belongs to the Unit's sequences")
			_, _ = s.WriteTag("m/valve", "5")
			assert.Equal(t, "valve=5", plc.Writes(), "%s: a step only reads the valve", name)
		})
	}
}

// Req: E-02, S-11
func TestSwitchoverComparesOnlyLaterReadings(t *testing.T) {
	for _, kept := range []bool{true, false} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(`"sequences":{"start":[`+WriteStep("pump", "true")+`]}`, time.Second)
			plc.Set("pump", false)
			s.ReplacePod()
			s.Next(isa88.Starting, func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "other" })
			After(1500 * time.Millisecond)
			plc.Set("pump", kept)
			s.Next(isa88.Running, func(d *runtimeapi.DesiredState) {
				hasWritten("pump", "true")(d)
				d.Phase = runtimeapi.PhaseSwitchover
			})
			After(5 * time.Second)
			assert.Equal(t, kept, heldFor(s) == "", "the device keeps the value of the step: %t", kept)
		})
	}
}

// Req: E-02
func TestTwoSlowReadingsDecideStepWithDelay(t *testing.T) {
	for readTime := 50 * time.Millisecond; readTime < time.Second; readTime += 150 * time.Millisecond {
		for laterFlow, wantHold := range map[uint16]string{0: "", 5: "Sequence reset"} {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(`"sequences":{"reset":[{"until":{"tag":"m/flow","below":1,"for":"500ms","timeout":"2s"}}]}`, time.Minute)
				plc.With(func(d *FakeDevice) { d.Delay = readTime })
				s.Next(isa88.Resetting)
				After(max(readTime, 450*time.Millisecond))
				plc.Set("flow", laterFlow)
				After(2 * time.Second)
				assert.Equal(t, wantHold, heldFor(s), "a read takes %s", readTime)
				assert.Equal(t, wantHold == "", sequenceOf(s) == "reset sequence done", "a read takes %s", readTime)
			})
		}
	}
}

// Req: E-02
func TestTimeWithoutDeviceDoesNotCompleteStep(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"sequences":{"start":[{"until":{"tag":"m/flow","below":1,"for":"3s","timeout":"1m"}}]}`, time.Second)
		s.Next(isa88.Starting)
		After(500 * time.Millisecond)
		plc.Cut()
		After(2 * time.Second)
		plc.Restore()
		After(2900 * time.Millisecond)
		assert.Contains(t, sequenceOf(s), "step 1 of 1")
		After(time.Second)
		assert.Equal(t, "start sequence done", sequenceOf(s))
	})
}

// Req: E-02
func TestDelayedDesiredStateBeginsNoStartSteps(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"sequences":{"start":[`+WriteStep("command", "1")+`]}`, time.Second)
		heard := s.ReportedState().Runtime.Uptime
		After(40 * time.Second)
		s.Next(isa88.Starting, func(d *runtimeapi.DesiredState) { d.LeaseStart = heard })
		After(time.Second)
		s.Next(isa88.Starting, func(d *runtimeapi.DesiredState) { d.Steps = runtimeapi.StepsExpired })
		After(time.Minute)
		assert.Equal(t, "H", Commands(plc))
	})
}

// Req: E-02
func TestFailedDiskRepeatsOnlyStopCommands(t *testing.T) {
	for name, hold := range map[string]func(*Site, *FakeDevice) (resume func()){
		"interlock": func(_ *Site, plc *FakeDevice) func() {
			plc.Set("level", uint16(93))
			return func() {}
		},
		"command": func(s *Site, _ *FakeDevice) func() {
			s.Next(isa88.Holding)
			return func() { s.Next(isa88.Holding) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(Overfill+","+threeSteps(), time.Second)
				s.Next(isa88.Running)
				require.NoError(t, os.Mkdir(s.StatePath+".next", 0o700))
				resume := hold(s, plc)
				After(1100 * time.Millisecond)
				s.RestartProgram()
				resume()
				After(time.Minute)
				assert.Equal(t, "21 21 22 R", outline(plc))
			})
		})
	}
}

// Req: A-12, E-02
func TestStepShowsTextOfItsValue(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		steps := `"sequences":{"start":[{"until":{"tag":"m/state","in":["6","7"],"timeout":"1m"}}]}`
		plc := s.Equip(steps, time.Second, TagEntry("m/state", "plc", `"dataType":"uint16","texts":{"6":"Execute"}`))
		plc.Set("state", uint16(4))
		s.Next(isa88.Starting)
		After(time.Second)
		assert.Equal(t, "wait until m/state is 6 (Execute) or 7, at most 1m0s", s.ReportedState().Sequence.Message)
	})
}

// Req: E-02
func TestEarlyStepAsksForRangeOfDevice(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Device("uid-plc")
		plc.Ranges = map[string]*driver.Range{"speed": {Low: 0, High: 1000}}
		plc.Delay = 100 * time.Millisecond
		module := ModuleEntry("plc", 1, `{"protocol":"opcua","opcua":{"endpoint":"opc.tcp://127.0.0.1:4840"}}`)
		file := ConfigFile([]string{module}, Speed(""))
		s.Configure(strings.TrimSuffix(file, "}") + `,"logic":{"sequences":{"start":[` + WriteStep("speed", "2000") + `]}}}`)
		s.PutState(1, isa88.Idle, "")
		s.PutState(2, isa88.Starting, "")
		After(2 * time.Second)
		assert.Empty(t, plc.Writes())
		require.NotNil(t, s.ReportedState().LocalDecision)
		assert.Contains(t, s.ReportedState().LocalDecision.Causes[0].Message, "outside the range")
	})
}
