package outputs_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

var deviceRefusal = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}

// Req: E-05
func TestOutOfServiceHidesNoOtherDevice(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		a := s.Device("uid-a")
		s.Device("uid-io").Set("speed", uint16(100))
		s.RunDevices([]string{ModuleEntry("a", 1), outOfService(ModuleEntry("b", 1), time.Hour), ModuleEntry("io", 1)},
			`"safeWhen":[{"tag":"m/speed","below":1}],`+stopsWith(WriteStep("stopA", "4"), WriteStep("stopB", "4")),
			TagEntry("m/stopA", "a", CommandWord), TagEntry("m/stopB", "b", CommandWord), TagEntry("m/speed", "io", ""))
		a.With(func(f *FakeDevice) { f.Refused["stopA"] = deviceRefusal })
		s.Next(isa88.Stopping)
		After(500 * time.Millisecond)
		a.With(func(f *FakeDevice) { clear(f.Refused) })
		After(time.Minute)
		r := s.ReportedState()
		assert.Contains(t, a.Writes(), "stopA=4", "%+v, AtGoal %v", r.Equipment, r.AtGoal())
	})
}

// Req: E-05
func TestUnobservedDeviceNeedsItsCommand(t *testing.T) {
	for name, spoil := range map[string]func(*FakeDevice){
		"refused": func(f *FakeDevice) { f.Refused["stopB"] = deviceRefusal },
		"cable":   func(f *FakeDevice) { f.Link = LinkDown },
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				a, b := s.Device("uid-a"), s.Device("uid-b")
				a.Set("state", Executes)
				obey(a, true)
				s.RunDevices([]string{ModuleEntry("a", 1), ModuleEntry("b", 1)},
					safeWhenStopped+","+stopsWith(WriteStep("command", "4"), WriteStep("stopB", "4")),
					TagEntry("m/command", "a", CommandWord), TagEntry("m/stopB", "b", CommandWord), TagEntry("m/state", "a", ""))
				b.With(spoil)
				s.Next(isa88.Stopping)
				After(time.Minute)
				assert.NotEqual(t, "True", s.Outputs().UnitStatus().SafeState)
			})
		})
	}
}

// Req: E-05
func TestDeadDeviceDelaysNoFeedback(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		a, b := s.Device("uid-a"), s.Device("uid-b")
		a.Set("state", Executes)
		b.Set("speed", uint16(0))
		obey(a, true)
		twoPaths := strings.Replace(outOfService(ModuleEntry("b", 1), time.Hour), `"spec"`, `"probe":"127.0.0.1:1","spec"`, 1)
		s.RunDevices([]string{ModuleEntry("a", 1), twoPaths},
			`"safeWhen":[{"tag":"m/state","in":["11"]},{"tag":"m/speed","below":1}],`+stopsWith(WriteStep("command", "4")),
			TagEntry("m/command", "a", CommandWord), TagEntry("m/state", "a", `"period":"10s"`), TagEntry("m/speed", "b", ""))
		s.Next(isa88.Holding)
		After(time.Minute)
		a.Writes()
		b.With(func(f *FakeDevice) { f.Delay = time.Hour })
		for range 600 {
			After(100 * time.Millisecond)
			require.NotEqual(t, runtimeapi.EquipmentNotSafe, s.ReportedState().Equipment.State)
		}
		assert.Empty(t, a.Writes())
	})
}

// Req: E-05
func TestPlannedMoveIgnoresTrueSafeWhen(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		plc.Set("state", Stopped)
		s.Configure(strings.Replace(string(s.Config().File), `"period":"1h"`, `"period":"1s"`, 1))
		s.ReplacePod()
		s.Next(isa88.Running, func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "pod" })
		After(3 * time.Second)
		s.Next(isa88.Running, inPhase(runtimeapi.PhaseSwitchover))
		After(100 * time.Millisecond)
		s.Next(isa88.Running)
		After(3 * time.Second)
		assert.Empty(t, heldFor(s))
	})
}

// Req: E-05
func TestPreviousStopIsNoticedAfterDelay(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		edit := strings.NewReplacer(`"period":"1h"`, `"period":"1s"`, `"in":["11"]`, `"in":["11"],"for":"3s"`)
		s.Configure(edit.Replace(string(s.Config().File)))
		plc.Set("state", Stopped)
		s.ReplacePod()
		s.Next(isa88.Running, inPhase(runtimeapi.PhaseFailover))
		After(9 * time.Second)
		assert.Equal(t, "System outputs", heldFor(s))
	})
}

// Req: E-05
func TestOutageDoesNotCountForSafeWhen(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"safeWhen":[{"tag":"m/flow","below":1,"for":"20s"}],"safeWithin":"2m"`, 10*time.Second)
		s.Next(isa88.Running)
		s.Next(isa88.Holding)
		After(1500 * time.Millisecond)
		plc.Cut()
		After(18 * time.Second)
		plc.Restore()
		After(12 * time.Second)
		assert.NotEqual(t, runtimeapi.EquipmentSafe, s.ReportedState().Equipment.State)
	})
}

// Req: E-05
func TestEndedProgramClaimsNothing(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Device("uid-a").Set("state", Executes)
		s.RunDevices([]string{ModuleEntry("a", 1)}, safeWhenStopped, TagEntry("m/state", "a", ""))
		s.Next(isa88.Holding)
		After(time.Minute)
		require.Equal(t, "False", s.Outputs().UnitStatus().SafeState)
		s.Stop()
		assert.NotEqual(t, "True", s.Outputs().UnitStatus().SafeState)
	})
}

// Req: E-05
func TestLostDeviceIsNotSafeAtOnce(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Device("uid-a").Set("state", Executes)
		s.RunDevices([]string{ModuleEntry("a", 1)},
			`"safeWhen":[{"tag":"m/state","in":["11"]}],"safeWithin":"2s",`+stopsWith(WriteStep("command", "4")),
			TagEntry("m/command", "a", CommandWord), TagEntry("m/state", "a", ""))
		s.Device("uid-a").Cut()
		After(10 * time.Second)
		s.Next(isa88.Holding)
		After(9 * time.Second)
		assert.Equal(t, "False", s.Outputs().UnitStatus().SafeState)
	})
}

// Req: E-05
func TestResumedDeviceGetsItsCommandsAgain(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		s.Configure(strings.Replace(string(s.Config().File), `"protocol":"modbus","modbus"`, `"protocol":"ethernetip","ethernetip"`, 1))
		obey(plc, false)
		plc.With(func(f *FakeDevice) { f.CheckResult = driver.CheckResult{Mode: driver.ModeStop} })
		After(5 * time.Second)
		s.Next(isa88.Holding)
		After(time.Minute)
		plc.Writes()
		obey(plc, true)
		plc.With(func(f *FakeDevice) { f.CheckResult = driver.CheckResult{Mode: driver.ModeRun} })
		assert.Equal(t, 1, s.ObserveFor(8*time.Second, plc).Commands)
	})
}

// Req: E-05
func TestCorrectedAddressGetsItsCommand(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		right := string(s.Config().File)
		s.Configure(strings.Replace(right, `"address":"command"`, `"address":"wrong"`, 1))
		s.Next(isa88.Holding)
		After(time.Minute)
		s.Configure(right)
		assert.Equal(t, 1, s.ObserveFor(time.Minute, plc).Commands)
	})
}

// Req: E-05
func TestLostSafeStateIsNotSafeAtOnce(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		s.Next(isa88.Holding)
		require.Equal(t, safeAfter(1), s.ObserveFor(2*time.Second, plc))
		obey(plc, false)
		plc.Set("state", Executes)
		want := Observed{Commands: 1, SafeState: "False", Fed: true}
		assert.Equal(t, want, s.ObserveFor(4*time.Second, plc), "before safeWithin has passed")
	})
}

// Req: E-05
func TestRepeatedHoldPostponesNoAlarm(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		obey(plc, false)
		for range 3 {
			s.Next(isa88.Holding, RepeatedCommand)
			After(3 * time.Second)
		}
		assert.Equal(t, "False", s.Outputs().UnitStatus().SafeState)
	})
}

// Others go on while the disk stores the local decision, so the reading that shows the safe state can come first.
//
// Req: E-05
func TestOwnHoldOfSafeEquipmentRaisesNoAlarm(t *testing.T) {
	for range 10 {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(Overfill+`,"safeWhen":[{"tag":"m/flow","below":1}]`, time.Second)
			s.Next(isa88.Running)
			plc.Set("level", uint16(99))
			for range 30 {
				After(100 * time.Millisecond)
				require.NotEqual(t, "False", s.Outputs().UnitStatus().SafeState)
			}
			require.NotEmpty(t, heldFor(s))
		})
	}
}

// The hold goes on until the disk has stored Running.
//
// Req: E-05
func TestRestartSendsNoStopCommand(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		for range 10 {
			s.Next(isa88.Holding)
			After(time.Minute)
			plc.Writes()
			notSafe := false
			var observer sync.WaitGroup
			observer.Go(func() {
				for s.Outputs().State() != isa88.Running && !notSafe {
					equipment := s.Outputs().ReportedState().Equipment
					notSafe = equipment != nil && equipment.State == runtimeapi.EquipmentNotSafe
				}
			})
			s.Next(isa88.Running)
			observer.Wait()
			require.False(t, notSafe)
			require.NotContains(t, plc.Writes(), "command=4")
		}
	})
}
