package outputs_test

import (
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

// withRunaway runs a test for each way in which the stop of a runaway motor fails. It begins a minute after HOLD.
func withRunaway(t *testing.T, test func(t *testing.T, s *Site, motor *Runaway, failed *v1alpha1.FailedStop)) {
	byCommand := safeWhenStopped + `,"sequences":{"stop":[` + WriteStep("command", "4") + `]}`
	commanded := []string{TagEntry("m/command", "plc", CommandWord), TagEntry("m/state", "plc", "")}
	owned := []string{TagEntry("m/pump", "plc", pumpOutput)}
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
			Bubble(t, func(t *testing.T, s *Site) {
				motor := s.RunAway(tc.logic, tc.tags...)
				motor.With(func(f *FakeDevice) { f.Refused[tc.refused] = deviceRefusal })
				s.Next(isa88.Holding)
				After(7900 * time.Millisecond)
				require.Nil(t, s.ReportedState().FailedStop, "the motor still has time")
				After(1500 * time.Millisecond)
				failed := s.ReportedState().FailedStop
				require.NotNil(t, failed)
				assert.Equal(t, tc.tag, failed.Tag)
				After(time.Minute)
				motor.Expect(t, 0, "HOLD")
				test(t, s, motor, failed)
			})
		})
	}
}

// Req: E-08
func TestFailedStopStaysLatchedUntilClear(t *testing.T) {
	withRunaway(t, func(t *testing.T, s *Site, motor *Runaway, failed *v1alpha1.FailedStop) {
		stored := func(d *runtimeapi.DesiredState) { d.FailedStop = failed }
		for _, step := range []struct {
			name string
			do   func()
		}{
			{"a repeated HOLD", func() { s.Next(isa88.Held, RepeatedCommand) }},
			{"STOP", func() { s.Next(isa88.Stopping) }},
			{"ABORT", func() { s.Next(isa88.Aborting) }},
			{"the CLEAR of an earlier stop", func() { s.Next(isa88.Aborted, Cleared(&v1alpha1.FailedStop{ID: "earlier"})) }},
			{"a restart before the server has stored it", func() { s.RestartProgram(); s.Next(isa88.Aborted) }},
			{"a new runtime", func() { s.ReplacePod(); s.Next(isa88.Aborted, stored) }},
		} {
			step.do()
			After(2 * time.Second)
			After(time.Minute)
			motor.Expect(t, 0, step.name)
			assert.Equal(t, failed, s.ReportedState().FailedStop, step.name)
			assert.Equal(t, "False", s.Outputs().UnitStatus().SafeState, step.name)
		}
	})
}

// Req: S-13, S-23
func TestStopByWatchdogIsNeverCalledSafe(t *testing.T) {
	withRunaway(t, func(t *testing.T, s *Site, motor *Runaway, failed *v1alpha1.FailedStop) {
		s.Next(isa88.Held, Cleared(failed))
		for range 1000 {
			After(10 * time.Millisecond)
			reported := s.ReportedState()
			require.False(t, reported.AtGoal(), "the plugin would end with code 0")
			if reported.FailedStop == nil {
				require.False(t, reported.Stop.Safe, "the server would confirm the CLEAR")
			}
		}
		motor.Expect(t, 1, "CLEAR")
	})
}

// Req: E-08
func TestStopFailsAgainAtOnceAfterClear(t *testing.T) {
	withRunaway(t, func(t *testing.T, s *Site, motor *Runaway, failed *v1alpha1.FailedStop) {
		s.Next(isa88.Held, Cleared(failed))
		After(3 * time.Second)
		again := s.ReportedState().FailedStop
		require.NotNil(t, again)
		assert.NotEqual(t, failed.ID, again.ID)
		s.Next(isa88.Held, Cleared(failed))
		After(time.Minute)
		motor.Expect(t, 1, "CLEAR")
		assert.Empty(t, s.ReportedState().ProvenStop)
	})
}

// Req: E-08
func TestRestoredFailedStopCanBeClearedAgain(t *testing.T) {
	withRunaway(t, func(t *testing.T, s *Site, motor *Runaway, failed *v1alpha1.FailedStop) {
		motor.With(func(*FakeDevice) { motor.Repaired = true })
		s.Next(isa88.Held, Cleared(failed))
		require.NotNil(t, s.Next(isa88.Held, func(d *runtimeapi.DesiredState) { d.FailedStop = failed }).FailedStop)
		assert.Nil(t, s.Next(isa88.Held, Cleared(failed)).FailedStop)
	})
}

// Req: E-08
func TestClearedStopIsProvenAfterSafeWithin(t *testing.T) {
	withRunaway(t, func(t *testing.T, s *Site, motor *Runaway, failed *v1alpha1.FailedStop) {
		motor.With(func(*FakeDevice) { motor.Repaired = true })
		motor.Writes()
		s.Next(isa88.Held, Cleared(failed))
		got := s.ObserveFor(7900*time.Millisecond, motor.FakeDevice)
		assert.Equal(t, "True", got.SafeState)
		assert.True(t, got.Fed)
		assert.Empty(t, s.ReportedState().ProvenStop)
		After(2 * time.Second)
		assert.Equal(t, failed.ID, s.ReportedState().ProvenStop)
		s.RestartProgram()
		assert.Nil(t, s.ReportedState().FailedStop, "after a restart")
	})
}

// Req: E-08
func TestMovingEquipmentGetsTimeAfterClear(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		obey(plc, false)
		s.Next(isa88.Holding)
		After(time.Minute)
		plc.Writes()
		s.Next(isa88.Held, Cleared(s.ReportedState().FailedStop))
		assert.Equal(t, Observed{Commands: 1, SafeState: "False", Fed: true}, s.ObserveFor(7900*time.Millisecond, plc))
		assert.Nil(t, s.ReportedState().FailedStop)
		assert.False(t, s.Outputs().UnitStatus().StopFailed)
		assert.Equal(t, notSafeAfter(1), s.ObserveFor(3*time.Second, plc))
		assert.NotNil(t, s.ReportedState().FailedStop)
	})
}

// Req: E-08
func TestMissingValuesStopWatchdogsWithoutLatch(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		plc.With(func(f *FakeDevice) { f.Refused["state"] = deviceRefusal })
		s.Next(isa88.Holding)
		assert.Equal(t, notSafeAfter(4), s.ObserveFor(time.Minute, plc))
		s.Next(isa88.Stopping)
		After(time.Minute)
		assert.NotContains(t, plc.Writes(), "alive", "STOP")
		assert.Nil(t, s.ReportedState().FailedStop)
		plc.With(func(f *FakeDevice) { clear(f.Refused) })
		assert.Equal(t, safeAfter(0), s.ObserveFor(4*time.Second, plc))
	})
}

// Req: E-08
func TestNewRuntimeContinuesTimeToStop(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"safeWhen":[{"tag":"m/level","below":1}]`, time.Second, TagEntry("m/alive", "plc", WatchdogBit))
		s.Next(isa88.Holding)
		After(4 * time.Second)
		previous := &runtimeapi.PreviousProgress{Progress: s.ReportedState().Progress}
		s.ReplacePod()
		s.Next(isa88.Held, func(d *runtimeapi.DesiredState) { d.Previous = previous })
		assert.True(t, s.ObserveFor(6*time.Second, plc).Fed)
		assert.False(t, s.ObserveFor(2*time.Second, plc).Fed)
	})
}

// Req: E-08. A planned move waits for the end of the sequence, so the standby's last reading can be from before the standstill.
func TestTakeoverJudgesStopByNewReading(t *testing.T) {
	for _, stopped := range []bool{true, false} {
		for phase := time.Duration(0); phase < time.Second; phase += 130 * time.Millisecond {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
				obey(plc, false)
				previous := s.Pod
				s.ReplacePod()
				s.Next(isa88.Holding, func(d *runtimeapi.DesiredState) { d.ActiveRuntime = previous })
				After(time.Second + phase)
				if stopped {
					plc.Set("state", Stopped)
				}
				s.Next(isa88.Held)
				After(300 * time.Millisecond)
				assert.Contains(t, plc.Writes(), "command=4", "stopped %t, phase %s", stopped, phase)
				assert.Equal(t, !stopped, s.Outputs().UnitStatus().SafeState == "False", "stopped %t, phase %s", stopped, phase)
			})
		}
	}
}

// Req: E-08
func TestOnlyEnforcedSafeValueFailsStop(t *testing.T) {
	for policy, fails := range map[string]bool{"Rewrite": true, "Report": false, "Accept": false} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(Overfill, time.Second,
				TagEntry("m/lamp", "plc", `"dataType":"bool","access":"ReadWrite","safeValue":"false","onDifference":"`+policy+`"`))
			s.Next(isa88.Holding)
			After(time.Minute)
			plc.With(func(f *FakeDevice) { f.OnWrite = func(string, any) { f.Values["lamp"] = true } })
			plc.Set("lamp", true)
			After(13 * time.Second)
			assert.Equal(t, fails, s.ReportedState().FailedStop != nil, policy)
		})
	}
}

// A heater is out of service, and a healthy meter shows that the pump of another device still delivers.
//
// Req: E-08, S-12
func TestFailedStopStopsWatchdogsOfAllDevices(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Device("uid-meter").Set("flow", uint16(8))
		s.Device("uid-heater").Set("heat", uint16(80))
		s.RunDevices([]string{outOfService(ModuleEntry("heater", 1), time.Hour), ModuleEntry("meter", 1), ModuleEntry("pump", 1)},
			`"safeWhen":[{"tag":"m/heat","below":1},{"tag":"m/flow","below":1}],`+
				stopsWith(WriteStep("off", "4"), WriteStep("command", "4")),
			TagEntry("m/off", "heater", CommandWord), TagEntry("m/heat", "heater", ""),
			TagEntry("m/command", "pump", CommandWord), TagEntry("m/flow", "meter", ""),
			TagEntry("a/alive", "heater", WatchdogBit), TagEntry("b/alive", "meter", WatchdogBit), TagEntry("c/alive", "pump", WatchdogBit))
		s.Next(isa88.Stopping)
		After(11500 * time.Millisecond)
		failed := s.ReportedState().FailedStop
		require.NotNil(t, failed)
		assert.Equal(t, "m/flow", failed.Tag)
		expectFed := func(want bool) {
			for _, module := range []string{"heater", "meter", "pump"} {
				s.Device("uid-" + module).Writes()
				After(3 * time.Second)
				assert.Equal(t, want, strings.Contains(s.Device("uid-"+module).Writes(), "alive"), module)
			}
		}
		expectFed(false)
		s.Device("uid-meter").Set("flow", uint16(0))
		After(3 * time.Second)
		s.Next(isa88.Stopped, Cleared(failed))
		expectFed(true)
		After(2 * time.Second)
		assert.Equal(t, failed.ID, s.ReportedState().ProvenStop, "the heater is excused")
	})
}

// Req: E-08
func TestFailedStopHoldsCommandThatCrossedIt(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, `"sequences":{"restart":[`+WriteStep("command", "1")+`],"stop":[`+WriteStep("command", "4")+`]}`)
		obey(plc, false)
		s.Next(isa88.Holding)
		After(time.Minute)
		s.Next(isa88.Restarting)
		After(time.Minute)
		assert.NotContains(t, plc.Writes(), "command=1")
		assert.Equal(t, "System outputs", heldFor(s))
	})
}

// Req: E-08
func TestOutputOfOtherUnitFailsNoStop(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(Overfill, time.Second)
		s.Next(isa88.Stopped)
		After(time.Minute)
		s.Next(isa88.Stopped, func(d *runtimeapi.DesiredState) { d.Skipped = []runtimeapi.TagKey{runtimeapi.ParseTagKey("m/pump")} })
		plc.Set("pump", true)
		After(time.Minute)
		assert.Nil(t, s.ReportedState().FailedStop)
	})
}

// Each write takes longer than the period of the watchdog, so its next value is always due.
//
// Req: E-08, S-13
func TestBusyWatchdogDelaysNoRewrite(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(Overfill, time.Second, TagEntry("m/alive", "plc", WatchdogBit+`,"period":"100ms"`))
		s.Next(isa88.Running)
		plc.With(func(f *FakeDevice) { f.Delay = 150 * time.Millisecond })
		s.Next(isa88.Holding)
		After(3 * time.Second)
		plc.Set("pump", true)
		After(time.Minute)
		assert.Nil(t, s.ReportedState().FailedStop)
	})
}
