package unitruntime

import (
	"context"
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
)

// safeValues are the writes of a hold at the device of equip.
const safeValues = "pump=false valve=0"

// closeGently stops the pump, waits for the flow to end, and closes the valve.
var closeGently = `[` + write("pump", "false") + `,{"until":{"tag":"m/flow","below":1,"timeout":"5s"}},` + write("command", "4") + `]`

func write(tag, value string) string {
	return fmt.Sprintf(`{"write":{"tag":"m/%s","value":%q}}`, tag, value)
}

// equip gives an Idle Unit one device and a logic, as JSON members. period is that of the level and the flow.
func (s *site) equip(logic string, period time.Duration, moreTags ...string) *fakeDevice {
	s.stop()
	s.pod = "pod"
	s.boot()
	plc := s.device("uid-plc")
	for address, value := range map[string]any{"level": uint16(50), "flow": uint16(0), "pump": false, "valve": uint16(0)} {
		plc.set(address, value)
	}
	tags := append([]string{
		tagEntry("m/level", "plc", fmt.Sprintf(`"unit":"%%","period":%q`, period)),
		tagEntry("m/flow", "plc", fmt.Sprintf(`"period":%q`, period)),
		tagEntry("m/pump", "plc", `"dataType":"bool","access":"ReadWrite","safeValue":"false"`),
		tagEntry("m/valve", "plc", `"dataType":"uint16","access":"ReadWrite","safeValue":"0"`),
		tagEntry("m/command", "plc", commandWord),
		tagEntry("m/size", "plc", `"dataType":"uint16","access":"Write","role":"Setpoint"`),
	}, moreTags...)
	s.apply(strings.TrimSuffix(configFile([]string{moduleEntry("plc", 1)}, tags...), "}") + `,"logic":{` + logic + `}}`)
	s.next(isa88.Idle)
	after(time.Second)
	return plc
}

// next sends another desired state, as a server that has stored the local decision.
func (s *site) next(state isa88.State, changes ...func(*runtimeapi.DesiredState)) runtimeapi.ReportedState {
	s.t.Helper()
	s.revision++
	desired := runtimeapi.DesiredState{Revision: s.revision, State: state, ActiveRuntime: s.pod}
	if decision := s.ReportedState().LocalDecision; decision != nil {
		desired.AcknowledgedDecision = decision.ID
	}
	for _, change := range changes {
		change(&desired)
	}
	return s.putDesired(desired)
}

// inPhase returns the change of a desired state to a phase.
func inPhase(phase runtimeapi.Phase) func(*runtimeapi.DesiredState) {
	return func(d *runtimeapi.DesiredState) { d.Phase = phase }
}

// heldFor returns the first cause of the runtime's own hold and its object, or "".
func (s *site) heldFor() string {
	if decision := s.ReportedState().LocalDecision; decision.Holds() {
		return string(decision.Causes[0].Cause) + " " + decision.Causes[0].Object
	}
	return ""
}

// restartProgram ends the program without warning, and starts it again.
func (s *site) restartProgram() {
	file := string(s.Config().File)
	s.stop()
	s.boot()
	s.apply(file)
}

// replacePod is restartProgram in a new pod, which has no state file.
func (s *site) replacePod() {
	require.NoError(s.t, os.Remove(s.state))
	s.pod += "+"
	s.restartProgram()
}

func (s *site) sequence() string {
	if sequence := s.ReportedState().Sequence; sequence != nil {
		return sequence.Describe()
	}
	return "none"
}

// Req: E-02
func TestSafeValuesFollowTheSteps(t *testing.T) {
	for _, state := range []isa88.State{isa88.Holding, isa88.Stopping, isa88.Aborting} {
		t.Run(string(state), func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				name := v1alpha1.UnitState(state).Sequence()
				plc := s.equip(fmt.Sprintf(`"sequences":{%q:%s}`, name, closeGently), time.Hour)
				s.next(isa88.Running)
				// The last reading shows no flow, but it is older than the step.
				plc.set("flow", uint16(8))
				s.next(state)
				after(3 * time.Second)
				assert.Equal(t, "pump=false", plc.writes())
				assert.Equal(t, string(name)+" sequence, step 2 of 3: wait until m/flow is below 1, at most 5s", s.sequence())
				assert.False(t, s.ReportedState().Applied)

				plc.set("flow", uint16(0))
				after(time.Second)
				assert.Equal(t, "command=4 "+safeValues, plc.writes())
				after(time.Second)
				assert.True(t, s.ReportedState().Applied)

				s.next(isa88.HoldOf(state), func(d *runtimeapi.DesiredState) { d.Command = "again" })
				after(time.Minute)
				assert.Equal(t, "command=4 "+safeValues, sortedWrites(plc), "a repeated command")
				assert.Equal(t, string(name)+" sequence done", s.sequence())
			})
		})
	}
}

// Req: E-02
func TestSafeValuesComeWhenStepFails(t *testing.T) {
	refusal := &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
	for name, tc := range map[string]struct {
		spoil         func(*fakeDevice)
		writes, cause string
	}{
		"timeout":     {func(f *fakeDevice) { f.values["flow"] = uint16(8) }, "command=4 pump=false " + safeValues, "step 2 of 3"},
		"bad value":   {func(f *fakeDevice) { f.refused["flow"] = refusal }, "command=4 pump=false " + safeValues, "no good value"},
		"refused":     {func(f *fakeDevice) { f.refused["command"] = refusal }, "pump=false " + safeValues, "step 3 of 3"},
		"no response": {func(f *fakeDevice) { f.ignored = map[string]bool{"command": true} }, "pump=false " + safeValues, "may or may not"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(`"sequences":{"hold":`+closeGently+`}`, time.Second)
				s.next(isa88.Running)
				plc.with(tc.spoil)
				s.next(isa88.Holding)
				after(5100 * time.Millisecond)
				assert.Equal(t, tc.writes, sortedWrites(plc))
				assert.Contains(t, s.sequence(), "failed")
				assert.Contains(t, s.sequence(), tc.cause)
				after(2 * time.Second)
				assert.True(t, s.ReportedState().Applied)
			})
		})
	}
}

// sortedWrites returns the writes since the last call, for a test in which stop commands and safe values have no order.
func sortedWrites(plc *fakeDevice) string {
	return strings.Join(slices.Sorted(strings.FieldsSeq(plc.writes())), " ")
}

// threeSteps returns sequences that each write their number and 1, wait, and write their number and 2.
func threeSteps() string {
	var members []string
	for i, name := range v1alpha1.SequenceNames() {
		number := fmt.Sprint(i + 1)
		members = append(members, fmt.Sprintf(`%q:[%s,{"wait":"2s"},%s]`, name, write("command", number+"1"), write("command", number+"2")))
	}
	return `"sequences":{` + strings.Join(members, ",") + `}`
}

// commands returns the values of the command register since the last call, and H for the safe values.
func commands(plc *fakeDevice) string {
	return strings.NewReplacer("command=", "", safeValues, "H").Replace(plc.writes())
}

// outline returns the values of the command register since the last call. It ends with H if the safe values came last, and otherwise
// with R: they did not wait for the commands, so these were a repetition.
func outline(plc *fakeDevice) string {
	var values []string
	end := ""
	for _, w := range strings.Fields(plc.writes()) {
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
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(threeSteps(), time.Second)
				s.next(tc.from)
				after(5 * time.Second)
				plc.writes()
				s.next(tc.first)
				after(time.Second)
				s.next(tc.second)
				after(time.Minute)
				assert.Equal(t, tc.want, commands(plc))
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
		for _, kill := range []func(*site){(*site).restartProgram, (*site).replacePod} {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(threeSteps(), time.Second)
				s.next(tc.from)
				after(5 * time.Second)
				plc.writes()
				s.next(tc.state)
				after(time.Second)
				kill(s)
				s.next(tc.state)
				after(time.Minute)
				assert.Equal(t, tc.want, outline(plc), "%s in %s", s.pod, tc.state)
				assert.Contains(t, inJSON(s.ReportedState()), "a previous runtime may have begun it")
			})
		}
	}
}

// Req: E-02
func TestWhoExecutesStepsOfInterlock(t *testing.T) {
	failover := inPhase(runtimeapi.PhaseFailover)
	for name, tc := range map[string]struct {
		play func(s *site, trip func())
		want string
	}{
		"the runtime, without the server": {func(_ *site, trip func()) { after(time.Hour); trip() }, "21 22 H"},
		"its next program":                {func(s *site, trip func()) { s.restartProgram(); after(2 * time.Second); trip() }, "21 22 H"},
		"not twice as a whole":            {func(s *site, trip func()) { trip(); s.restartProgram() }, "21 21 22 R"},
		"not a new runtime for the same trip": {
			func(s *site, trip func()) { trip(); s.replacePod(); s.next(isa88.Running) }, "21 21 22 R",
		},
		"a new runtime for a later trip": {
			func(s *site, trip func()) { s.replacePod(); s.next(isa88.Running); after(2 * time.Second); trip() }, "21 22 H",
		},
		"beside a previous runtime": {func(s *site, trip func()) { s.next(isa88.Running, failover); trip() }, "21 22 H"},
		"a command beside a previous runtime": {
			func(s *site, _ func()) { s.next(isa88.Running, failover); s.next(isa88.Holding, failover) }, "21 22 H",
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(overfill+","+threeSteps(), time.Second)
				s.next(isa88.Running)
				tc.play(s, func() {
					plc.set("level", uint16(93))
					after(1100 * time.Millisecond)
				})
				after(time.Minute)
				assert.Equal(t, tc.want, outline(plc))
			})
		})
	}
}

// Req: E-01, E-02
func TestInterlockWhileCompletingExecutesHoldSteps(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"interlocks":[{"name":"overfill","tag":"m/level","above":90,"armed":"Always"}],`+
			`"completeWhen":{"tag":"m/flow","above":1},`+threeSteps(), 100*time.Millisecond)
		s.next(isa88.Running)
		defer s.keepAlive()()
		after(time.Second)
		plc.set("flow", uint16(8))
		after(500 * time.Millisecond)
		s.next(isa88.Completing)
		plc.set("level", uint16(93))
		after(time.Minute)
		assert.Equal(t, "61 21 22 H", commands(plc))
	})
}

// Req: E-02
func TestOthersWaitForStepsOfActiveRuntime(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(threeSteps(), time.Second)
		s.replacePod()
		other := func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "other" }
		s.next(isa88.Running, other)
		s.next(isa88.Holding, other)
		after(5 * time.Second)
		assert.Empty(t, plc.writes())
		s.next(isa88.Holding)
		after(5 * time.Second)
		assert.Equal(t, "21 22 R", outline(plc))
	})
}

// Req: E-02
func TestSwitchoverLosesAndRepeatsNoStep(t *testing.T) {
	const completeWhen = `"completeWhen":{"tag":"m/flow","above":1,"for":"5s"}`
	switchover := inPhase(runtimeapi.PhaseSwitchover)
	other := func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "other" }
	set := func(s *site, address string, value uint16) {
		s.device("uid-plc").set(address, value)
		after(1100 * time.Millisecond)
	}
	for name, tc := range map[string]struct {
		play func(s *site)
		want string
	}{
		"HOLD in the same message":     {func(s *site) { s.next(isa88.Holding, switchover) }, "21 22 H"},
		"the previous runtime is lost": {func(s *site) { s.next(isa88.Holding) }, "21 22 R"},
		"an interlock before it":       {func(s *site) { set(s, "level", 93); s.next(isa88.Running, switchover) }, "21 22 R"},
		"a restart in the sequence": {func(s *site) {
			s.next(isa88.Holding, switchover)
			after(time.Second)
			require.NoError(s.t, os.Remove(s.state))
			s.restartProgram()
			s.next(isa88.Holding, switchover)
		}, "21 21 22 R"},
		"a switchover to a third runtime": {func(s *site) { s.next(isa88.Holding, switchover, other); s.next(isa88.Holding) }, "21 22 R"},
		"completeWhen is true, but not for long enough": {func(s *site) {
			set(s, "flow", 8)
			s.restartProgram()
			s.next(isa88.Running, other)
			after(time.Second)
			s.next(isa88.Running, switchover)
			s.next(isa88.Running)
		}, "61 62 H"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(overfill+","+completeWhen+","+threeSteps(), time.Second)
				s.replacePod()
				s.next(isa88.Running, other)
				after(2 * time.Second)
				tc.play(s)
				defer s.keepAlive()()
				after(time.Minute)
				assert.Equal(t, tc.want, outline(plc))
			})
		})
	}
}

// Req: E-02
func TestStartStepsNeedFreshDesiredState(t *testing.T) {
	slow := `"sequences":{"start":[` + write("command", "1") + `,{"wait":"20s"},` + write("command", "2") + `]}`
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
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(slow, time.Second)
				s.next(isa88.Starting, tc.change)
				if tc.contact {
					defer s.keepAlive()()
				}
				after(time.Minute)
				assert.Equal(t, tc.want, commands(plc))
				assert.Equal(t, tc.want == "1 2", s.ReportedState().Applied)
			})
		})
	}
}

// Req: E-02
func TestStepObeysRangeOfTag(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"sequences":{"start":[`+write("speed", "101")+`]}`, time.Second,
			tagEntry("m/speed", "plc", `"dataType":"uint16","access":"Write","role":"Setpoint","range":{"high":100}`))
		s.next(isa88.Starting)
		after(time.Second)
		assert.Equal(t, "H", commands(plc))
		assert.Contains(t, s.ReportedState().LocalDecision.Causes[0].Message, "outside the range")
	})
}

// Req: E-02
func TestHoldSequenceFitsAfterSIGTERM(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"sequences":{"hold":[{"wait":"10s"},`+write("command", "4")+`]}`, time.Second)
		s.next(isa88.Running)
		defer s.keepAlive()()
		began := time.Now()
		s.AwaitEnd(context.Background())
		assert.Less(t, time.Since(began), runtimeapi.EndLimit)
		assert.Equal(t, "4 H", commands(plc))
	})
}

// Req: E-02
func TestSetpointsInEachState(t *testing.T) {
	for _, state := range isa88.States() {
		bubble(t, func(t *testing.T, s *site) {
			s.equip(overfill, time.Second)
			s.next(state)
			after(time.Second)
			result, _ := s.write("m/size", "20")
			assert.Equal(t, state == isa88.Idle || state == isa88.Held || state == isa88.Running, result.Done, state)
			result, _ = s.write("m/command", "1")
			assert.Equal(t, state == isa88.Running, result.Done, state)
		})
	}
}

// Req: E-08
func TestUsersCannotWriteTagsOfAnySequence(t *testing.T) {
	for _, name := range v1alpha1.SequenceNames() {
		bubble(t, func(t *testing.T, s *site) {
			until := `{"until":{"tag":"m/valve","above":1,"timeout":"1s"}}`
			plc := s.equip(fmt.Sprintf(`"sequences":{%q:[%s,%s]}`, name, write("pump", "false"), until), time.Second)
			s.next(isa88.Running)
			_, refusal := s.write("m/pump", "true")
			require.NotNil(t, refusal, name)
			assert.Contains(t, refusal.Message, "m/pump belongs to the Unit's sequences")
			_, _ = s.write("m/valve", "5")
			assert.Equal(t, "valve=5", plc.writes(), "%s: a step only reads the valve", name)
		})
	}
}

// Req: E-02, S-11
func TestSwitchoverComparesOnlyLaterReadings(t *testing.T) {
	for _, kept := range []bool{true, false} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(`"sequences":{"start":[`+write("pump", "true")+`]}`, time.Second)
			plc.set("pump", false)
			s.replacePod()
			s.next(isa88.Starting, func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "other" })
			after(1500 * time.Millisecond)
			plc.set("pump", kept)
			s.next(isa88.Running, func(d *runtimeapi.DesiredState) {
				hasWritten("pump", "true")(d)
				d.Phase = runtimeapi.PhaseSwitchover
			})
			after(5 * time.Second)
			assert.Equal(t, kept, s.heldFor() == "", "the device keeps the value of the step: %t", kept)
		})
	}
}

// Req: E-02
func TestTwoSlowReadingsDecideStepWithDelay(t *testing.T) {
	for readTime := 50 * time.Millisecond; readTime < time.Second; readTime += 150 * time.Millisecond {
		for laterFlow, wantHold := range map[uint16]string{0: "", 5: "Sequence reset"} {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(`"sequences":{"reset":[{"until":{"tag":"m/flow","below":1,"for":"500ms","timeout":"2s"}}]}`, time.Minute)
				plc.with(func(d *fakeDevice) { d.delay = readTime })
				s.next(isa88.Resetting)
				after(max(readTime, 450*time.Millisecond))
				plc.set("flow", laterFlow)
				after(2 * time.Second)
				assert.Equal(t, wantHold, s.heldFor(), "a read takes %s", readTime)
				assert.Equal(t, wantHold == "", s.sequence() == "reset sequence done", "a read takes %s", readTime)
			})
		}
	}
}

// Req: E-02
func TestTimeWithoutDeviceDoesNotCompleteStep(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"sequences":{"start":[{"until":{"tag":"m/flow","below":1,"for":"3s","timeout":"1m"}}]}`, time.Second)
		s.next(isa88.Starting)
		after(500 * time.Millisecond)
		plc.cut()
		after(2 * time.Second)
		plc.restore()
		after(2900 * time.Millisecond)
		assert.Contains(t, s.sequence(), "step 1 of 1")
		after(time.Second)
		assert.Equal(t, "start sequence done", s.sequence())
	})
}

// Req: E-02
func TestDelayedDesiredStateBeginsNoStartSteps(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"sequences":{"start":[`+write("command", "1")+`]}`, time.Second)
		heard := s.ReportedState().Runtime.Uptime
		after(40 * time.Second)
		s.next(isa88.Starting, func(d *runtimeapi.DesiredState) { d.LeaseStart = heard })
		after(time.Second)
		s.next(isa88.Starting, func(d *runtimeapi.DesiredState) { d.Steps = runtimeapi.StepsExpired })
		after(time.Minute)
		assert.Equal(t, "H", commands(plc))
	})
}

// Req: E-02
func TestFailedDiskRepeatsOnlyStopCommands(t *testing.T) {
	for name, hold := range map[string]func(*site, *fakeDevice) (resume func()){
		"interlock": func(_ *site, plc *fakeDevice) func() {
			plc.set("level", uint16(93))
			return func() {}
		},
		"command": func(s *site, _ *fakeDevice) func() {
			s.next(isa88.Holding)
			return func() { s.next(isa88.Holding) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(overfill+","+threeSteps(), time.Second)
				s.next(isa88.Running)
				require.NoError(t, os.Mkdir(s.state+".next", 0o700))
				resume := hold(s, plc)
				after(1100 * time.Millisecond)
				s.restartProgram()
				resume()
				after(time.Minute)
				assert.Equal(t, "21 21 22 R", outline(plc))
			})
		})
	}
}

// Req: A-12, E-02
func TestStepShowsTextOfItsValue(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		steps := `"sequences":{"start":[{"until":{"tag":"m/state","in":["6","7"],"timeout":"1m"}}]}`
		plc := s.equip(steps, time.Second, tagEntry("m/state", "plc", `"dataType":"uint16","texts":{"6":"Execute"}`))
		plc.set("state", uint16(4))
		s.next(isa88.Starting)
		after(time.Second)
		assert.Equal(t, "wait until m/state is 6 (Execute) or 7, at most 1m0s", s.ReportedState().Sequence.Message)
	})
}
