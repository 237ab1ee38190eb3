package unitruntime

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

const watchdogBit = `"dataType":"bool","access":"Write","role":"Watchdog"`

// cleared returns the change of a desired state after CLEAR. The failed stop may be nil.
func cleared(failed *v1alpha1.FailedStop) func(*runtimeapi.DesiredState) {
	return func(d *runtimeapi.DesiredState) {
		repeatedCommand(d)
		d.Clear = true
		if failed != nil {
			d.FailedStop = failed.DeepCopy()
			d.FailedStop.ClearedAt = new(metav1.Now())
		}
	}
}

// runaway is a motor that ignores all writes. Its PLC cuts it only while its watchdog has expired. The lock of the device guards it.
type runaway struct {
	*fakeDevice
	// repaired is true if the motor no longer starts.
	repaired, running bool
	starts            int
}

// runAway runs a Unit with a runaway motor, which the tags m/state and m/pump show.
func (s *site) runAway(logic string, tags ...string) *runaway {
	motor := &runaway{fakeDevice: s.device("uid-plc")}
	show := func(running bool) {
		motor.running = running
		motor.values["pump"] = running
		motor.values["state"] = map[bool]uint16{true: executes, false: stopped}[running]
	}
	show(true)
	s.switchedOn("pump", "true")
	timeout := time.AfterFunc(time.Hour, func() { motor.with(func(*fakeDevice) { show(false) }) })
	motor.onWrite = func(address string, _ any) {
		if address == "alive" {
			timeout.Reset(3 * time.Second)
			if !motor.running && !motor.repaired {
				motor.starts++
				motor.running = true
			}
		}
		show(motor.running)
	}
	s.runDevices([]string{moduleEntry("plc", 1)}, logic, append(tags, tagEntry("m/alive", "plc", watchdogBit))...)
	return motor
}

// expect checks that the motor stands still, and how often it has started.
func (m *runaway) expect(t *testing.T, starts int, step string) {
	t.Helper()
	m.with(func(*fakeDevice) {
		assert.False(t, m.running, "%s: the motor runs", step)
		assert.Equal(t, starts, m.starts, "%s: starts of the motor", step)
	})
}

// withRunaway runs a test for each way in which the stop of a runaway motor fails. It begins a minute after HOLD.
func withRunaway(t *testing.T, test func(t *testing.T, s *site, motor *runaway, failed *v1alpha1.FailedStop)) {
	byCommand := safeWhenStopped + `,"sequences":{"stop":[` + write("command", "4") + `]}`
	commanded := []string{tagEntry("m/command", "plc", commandWord), tagEntry("m/state", "plc", "")}
	owned := []string{tagEntry("m/pump", "plc", pumpOutput)}
	for name, tc := range map[string]struct {
		logic        string
		tags         []string
		refused, tag string
	}{
		"ignored command":    {byCommand, commanded, "", "m/state"},
		"refused command":    {byCommand, commanded, "command", "m/state"},
		"ignored safe value": {`"safeWithin":"8s"`, owned, "", "m/pump"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				motor := s.runAway(tc.logic, tc.tags...)
				motor.with(func(f *fakeDevice) { f.refused[tc.refused] = deviceRefusal })
				s.next(isa88.Holding)
				after(7900 * time.Millisecond)
				require.Nil(t, s.ReportedState().FailedStop, "the motor still has time")
				after(1500 * time.Millisecond)
				failed := s.ReportedState().FailedStop
				require.NotNil(t, failed)
				assert.Equal(t, tc.tag, failed.Tag)
				after(time.Minute)
				motor.expect(t, 0, "HOLD")
				test(t, s, motor, failed)
			})
		})
	}
}

// Req: E-08
func TestFailedStopStaysLatchedUntilClear(t *testing.T) {
	withRunaway(t, func(t *testing.T, s *site, motor *runaway, failed *v1alpha1.FailedStop) {
		stored := func(d *runtimeapi.DesiredState) { d.FailedStop = failed }
		for _, step := range []struct {
			name string
			do   func()
		}{
			{"a repeated HOLD", func() { s.next(isa88.Held, repeatedCommand) }},
			{"STOP", func() { s.next(isa88.Stopping) }},
			{"ABORT", func() { s.next(isa88.Aborting) }},
			{"the CLEAR of an earlier stop", func() { s.next(isa88.Aborted, cleared(&v1alpha1.FailedStop{ID: "earlier"})) }},
			{"a restart before the server has stored it", func() { s.restartProgram(); s.next(isa88.Aborted) }},
			{"a new runtime", func() { s.replacePod(); s.next(isa88.Aborted, stored) }},
		} {
			step.do()
			after(2 * time.Second)
			after(time.Minute)
			motor.expect(t, 0, step.name)
			assert.Equal(t, failed, s.ReportedState().FailedStop, step.name)
			assert.Equal(t, "False", s.outputs.UnitStatus().SafeState, step.name)
		}
	})
}

// Req: S-13, S-23
func TestStopByWatchdogIsNeverCalledSafe(t *testing.T) {
	withRunaway(t, func(t *testing.T, s *site, motor *runaway, failed *v1alpha1.FailedStop) {
		s.next(isa88.Held, cleared(failed))
		for range 1000 {
			after(10 * time.Millisecond)
			reported := s.ReportedState()
			require.False(t, reported.AtGoal(), "the plugin would end with code 0")
			if reported.FailedStop == nil {
				require.False(t, reported.Stop.Safe, "the server would confirm the CLEAR")
			}
		}
		motor.expect(t, 1, "CLEAR")
	})
}

// Req: E-08
func TestStopFailsAgainAtOnceAfterClear(t *testing.T) {
	withRunaway(t, func(t *testing.T, s *site, motor *runaway, failed *v1alpha1.FailedStop) {
		s.next(isa88.Held, cleared(failed))
		after(3 * time.Second)
		again := s.ReportedState().FailedStop
		require.NotNil(t, again)
		assert.NotEqual(t, failed.ID, again.ID)
		s.next(isa88.Held, cleared(failed))
		after(time.Minute)
		motor.expect(t, 1, "CLEAR")
		assert.Empty(t, s.ReportedState().ProvenStop)
	})
}

// Req: E-08
func TestRestoredFailedStopCanBeClearedAgain(t *testing.T) {
	withRunaway(t, func(t *testing.T, s *site, motor *runaway, failed *v1alpha1.FailedStop) {
		motor.with(func(*fakeDevice) { motor.repaired = true })
		s.next(isa88.Held, cleared(failed))
		require.NotNil(t, s.next(isa88.Held, func(d *runtimeapi.DesiredState) { d.FailedStop = failed }).FailedStop)
		assert.Nil(t, s.next(isa88.Held, cleared(failed)).FailedStop)
	})
}

// Req: E-08
func TestClearedStopIsProvenAfterSafeWithin(t *testing.T) {
	withRunaway(t, func(t *testing.T, s *site, motor *runaway, failed *v1alpha1.FailedStop) {
		motor.with(func(*fakeDevice) { motor.repaired = true })
		motor.writes()
		s.next(isa88.Held, cleared(failed))
		got := s.observeFor(7900*time.Millisecond, motor.fakeDevice)
		assert.Equal(t, "True", got.safeState)
		assert.True(t, got.fed)
		assert.Empty(t, s.ReportedState().ProvenStop)
		after(2 * time.Second)
		assert.Equal(t, failed.ID, s.ReportedState().ProvenStop)
		s.restartProgram()
		assert.Nil(t, s.ReportedState().FailedStop, "after a restart")
	})
}

// Req: E-08
func TestMovingEquipmentGetsTimeAfterClear(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		obey(plc, false)
		s.next(isa88.Holding)
		after(time.Minute)
		plc.writes()
		s.next(isa88.Held, cleared(s.ReportedState().FailedStop))
		assert.Equal(t, observed{commands: 1, safeState: "False", fed: true}, s.observeFor(7900*time.Millisecond, plc))
		assert.Nil(t, s.ReportedState().FailedStop)
		assert.False(t, s.outputs.UnitStatus().StopFailed)
		assert.Equal(t, notSafeAfter(1), s.observeFor(3*time.Second, plc))
		assert.NotNil(t, s.ReportedState().FailedStop)
	})
}

// Req: E-08
func TestMissingValuesStopWatchdogsWithoutLatch(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		plc.with(func(f *fakeDevice) { f.refused["state"] = deviceRefusal })
		s.next(isa88.Holding)
		assert.Equal(t, notSafeAfter(4), s.observeFor(time.Minute, plc))
		s.next(isa88.Stopping)
		after(time.Minute)
		assert.NotContains(t, plc.writes(), "alive", "STOP")
		assert.Nil(t, s.ReportedState().FailedStop)
		plc.with(func(f *fakeDevice) { clear(f.refused) })
		assert.Equal(t, safeAfter(0), s.observeFor(4*time.Second, plc))
	})
}

// Req: E-08
func TestNewRuntimeContinuesTimeToStop(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"safeWhen":[{"tag":"m/level","below":1}]`, time.Second, tagEntry("m/alive", "plc", watchdogBit))
		s.next(isa88.Holding)
		after(4 * time.Second)
		previous := &runtimeapi.PreviousProgress{Progress: s.ReportedState().Progress}
		s.replacePod()
		s.next(isa88.Held, func(d *runtimeapi.DesiredState) { d.Previous = previous })
		assert.True(t, s.observeFor(6*time.Second, plc).fed)
		assert.False(t, s.observeFor(2*time.Second, plc).fed)
	})
}

// Req: E-08
func TestOnlyEnforcedSafeValueFailsStop(t *testing.T) {
	for policy, fails := range map[string]bool{"Rewrite": true, "Report": false, "Accept": false} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(overfill, time.Second,
				tagEntry("m/lamp", "plc", `"dataType":"bool","access":"ReadWrite","safeValue":"false","onDifference":"`+policy+`"`))
			s.next(isa88.Holding)
			after(time.Minute)
			plc.with(func(f *fakeDevice) { f.onWrite = func(string, any) { f.values["lamp"] = true } })
			plc.set("lamp", true)
			after(13 * time.Second)
			assert.Equal(t, fails, s.ReportedState().FailedStop != nil, policy)
		})
	}
}

// A heater is out of service, and a healthy meter shows that the pump of another device still delivers.
//
// Req: E-08, S-12
func TestFailedStopStopsWatchdogsOfAllDevices(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.device("uid-meter").set("flow", uint16(8))
		s.device("uid-heater").set("heat", uint16(80))
		s.runDevices([]string{outOfService(moduleEntry("heater", 1), time.Hour), moduleEntry("meter", 1), moduleEntry("pump", 1)},
			`"safeWhen":[{"tag":"m/heat","below":1},{"tag":"m/flow","below":1}],`+stopsWith(write("off", "4"), write("command", "4")),
			tagEntry("m/off", "heater", commandWord), tagEntry("m/heat", "heater", ""),
			tagEntry("m/command", "pump", commandWord), tagEntry("m/flow", "meter", ""),
			tagEntry("a/alive", "heater", watchdogBit), tagEntry("b/alive", "meter", watchdogBit), tagEntry("c/alive", "pump", watchdogBit))
		s.next(isa88.Stopping)
		after(11500 * time.Millisecond)
		failed := s.ReportedState().FailedStop
		require.NotNil(t, failed)
		assert.Equal(t, "m/flow", failed.Tag)
		expectFed := func(want bool) {
			for _, module := range []string{"heater", "meter", "pump"} {
				s.device("uid-" + module).writes()
				after(3 * time.Second)
				assert.Equal(t, want, strings.Contains(s.device("uid-"+module).writes(), "alive"), module)
			}
		}
		expectFed(false)
		s.device("uid-meter").set("flow", uint16(0))
		after(3 * time.Second)
		s.next(isa88.Stopped, cleared(failed))
		expectFed(true)
		after(2 * time.Second)
		assert.Equal(t, failed.ID, s.ReportedState().ProvenStop, "the heater is excused")
	})
}

// Req: E-08
func TestFailedStopHoldsCommandThatCrossedIt(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(`"sequences":{"restart":[` + write("command", "1") + `],"stop":[` + write("command", "4") + `]}`)
		obey(plc, false)
		s.next(isa88.Holding)
		after(time.Minute)
		s.next(isa88.Restarting)
		after(time.Minute)
		assert.NotContains(t, plc.writes(), "command=1")
		assert.Equal(t, "System outputs", s.heldFor())
	})
}

// Req: E-08
func TestOutputOfOtherUnitFailsNoStop(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(overfill, time.Second)
		s.next(isa88.Stopped)
		after(time.Minute)
		s.next(isa88.Stopped, func(d *runtimeapi.DesiredState) { d.Skipped = []runtimeapi.TagKey{runtimeapi.ParseTagKey("m/pump")} })
		plc.set("pump", true)
		after(time.Minute)
		assert.Nil(t, s.ReportedState().FailedStop)
	})
}

// Each write takes longer than the period of the watchdog, so its next value is always due.
//
// Req: E-08, S-13
func TestBusyWatchdogDelaysNoRewrite(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(overfill, time.Second, tagEntry("m/alive", "plc", watchdogBit+`,"period":"100ms"`))
		s.next(isa88.Running)
		plc.with(func(f *fakeDevice) { f.delay = 150 * time.Millisecond })
		s.next(isa88.Holding)
		after(3 * time.Second)
		plc.set("pump", true)
		after(time.Minute)
		assert.Nil(t, s.ReportedState().FailedStop)
	})
}
