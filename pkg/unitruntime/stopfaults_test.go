package unitruntime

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
)

var deviceRefusal = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}

const commandWord = `"dataType":"uint16","access":"Write","role":"Command"`

// runDevices runs a Unit with the given IOModules, logic and tags.
func (s *site) runDevices(modules []string, logic string, tags ...string) {
	s.stop()
	s.pod = "pod"
	s.boot()
	s.apply(strings.TrimSuffix(configFile(modules, tags...), "}") + `,"logic":{` + logic + `}}`)
	s.next(isa88.Idle)
	after(time.Second)
	s.next(isa88.Running)
	after(time.Second)
}

// Req: E-05
func TestOutOfServiceHidesNoOtherDevice(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		a := s.device("uid-a")
		s.device("uid-io").set("speed", uint16(100))
		s.runDevices([]string{moduleEntry("a", 1), outOfService(moduleEntry("b", 1), time.Hour), moduleEntry("io", 1)},
			`"safeWhen":[{"tag":"m/speed","below":1}],`+stopsWith(write("stopA", "4"), write("stopB", "4")),
			tagEntry("m/stopA", "a", commandWord), tagEntry("m/stopB", "b", commandWord), tagEntry("m/speed", "io", ""))
		a.with(func(f *fakeDevice) { f.refused["stopA"] = deviceRefusal })
		s.next(isa88.Stopping)
		after(500 * time.Millisecond)
		a.with(func(f *fakeDevice) { clear(f.refused) })
		after(time.Minute)
		r := s.ReportedState()
		assert.Contains(t, a.writes(), "stopA=4", "%+v, AtGoal %v", r.Equipment, r.AtGoal())
	})
}

// Req: E-05
func TestUnobservedDeviceNeedsItsCommand(t *testing.T) {
	for name, spoil := range map[string]func(*fakeDevice){
		"refused": func(f *fakeDevice) { f.refused["stopB"] = deviceRefusal },
		"cable":   func(f *fakeDevice) { f.link = linkDown },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				a, b := s.device("uid-a"), s.device("uid-b")
				a.set("state", executes)
				obey(a, true)
				s.runDevices([]string{moduleEntry("a", 1), moduleEntry("b", 1)},
					safeWhenStopped+","+stopsWith(write("command", "4"), write("stopB", "4")),
					tagEntry("m/command", "a", commandWord), tagEntry("m/stopB", "b", commandWord), tagEntry("m/state", "a", ""))
				b.with(spoil)
				s.next(isa88.Stopping)
				after(time.Minute)
				assert.NotEqual(t, "True", s.outputs.UnitStatus().SafeState)
			})
		})
	}
}

// Req: E-05
func TestDeadDeviceDelaysNoFeedback(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		a, b := s.device("uid-a"), s.device("uid-b")
		a.set("state", executes)
		b.set("speed", uint16(0))
		obey(a, true)
		twoPaths := strings.Replace(outOfService(moduleEntry("b", 1), time.Hour), `"spec"`, `"probe":"127.0.0.1:1","spec"`, 1)
		s.runDevices([]string{moduleEntry("a", 1), twoPaths},
			`"safeWhen":[{"tag":"m/state","in":["11"]},{"tag":"m/speed","below":1}],`+stopsWith(write("command", "4")),
			tagEntry("m/command", "a", commandWord), tagEntry("m/state", "a", `"period":"10s"`), tagEntry("m/speed", "b", ""))
		s.next(isa88.Holding)
		after(time.Minute)
		a.writes()
		b.with(func(f *fakeDevice) { f.delay = time.Hour })
		for range 600 {
			after(100 * time.Millisecond)
			require.NotEqual(t, runtimeapi.EquipmentNotSafe, s.ReportedState().Equipment.State)
		}
		assert.Empty(t, a.writes())
	})
}

// Req: E-05
func TestPlannedMoveIgnoresTrueSafeWhen(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		plc.set("state", stopped)
		s.apply(strings.Replace(string(s.Config().File), `"period":"1h"`, `"period":"1s"`, 1))
		s.replacePod()
		s.next(isa88.Running, func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "pod" })
		after(3 * time.Second)
		s.next(isa88.Running, inPhase(runtimeapi.PhaseSwitchover))
		after(100 * time.Millisecond)
		s.next(isa88.Running)
		after(3 * time.Second)
		assert.Empty(t, s.heldFor())
	})
}

// Req: E-05
func TestPreviousStopIsNoticedAfterDelay(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		edit := strings.NewReplacer(`"period":"1h"`, `"period":"1s"`, `"in":["11"]`, `"in":["11"],"for":"3s"`)
		s.apply(edit.Replace(string(s.Config().File)))
		plc.set("state", stopped)
		s.replacePod()
		s.next(isa88.Running, inPhase(runtimeapi.PhaseFailover))
		after(9 * time.Second)
		assert.Equal(t, "System outputs", s.heldFor())
	})
}

// Req: E-05
func TestOutageDoesNotCountForSafeWhen(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"safeWhen":[{"tag":"m/flow","below":1,"for":"20s"}],"safeWithin":"2m"`, 10*time.Second)
		s.next(isa88.Running)
		s.next(isa88.Holding)
		after(1500 * time.Millisecond)
		plc.cut()
		after(18 * time.Second)
		plc.restore()
		after(12 * time.Second)
		assert.NotEqual(t, runtimeapi.EquipmentSafe, s.ReportedState().Equipment.State)
	})
}

// Req: E-05
func TestEndedProgramClaimsNothing(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.device("uid-a").set("state", executes)
		s.runDevices([]string{moduleEntry("a", 1)}, safeWhenStopped, tagEntry("m/state", "a", ""))
		s.next(isa88.Holding)
		after(time.Minute)
		require.Equal(t, "False", s.outputs.UnitStatus().SafeState)
		s.Stop()
		assert.NotEqual(t, "True", s.outputs.UnitStatus().SafeState)
	})
}

// Req: E-05
func TestLostDeviceIsNotSafeAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.device("uid-a").set("state", executes)
		s.runDevices([]string{moduleEntry("a", 1)},
			`"safeWhen":[{"tag":"m/state","in":["11"]}],"safeWithin":"2s",`+stopsWith(write("command", "4")),
			tagEntry("m/command", "a", commandWord), tagEntry("m/state", "a", ""))
		s.device("uid-a").cut()
		after(10 * time.Second)
		s.next(isa88.Holding)
		after(9 * time.Second)
		assert.Equal(t, "False", s.outputs.UnitStatus().SafeState)
	})
}

// Req: E-05
func TestResumedDeviceGetsItsCommandsAgain(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		s.apply(strings.Replace(string(s.Config().File), `"protocol":"modbus","modbus"`, `"protocol":"ethernetip","ethernetip"`, 1))
		obey(plc, false)
		plc.with(func(f *fakeDevice) { f.checkResult = driver.CheckResult{Mode: driver.ModeStop} })
		after(5 * time.Second)
		s.next(isa88.Holding)
		after(time.Minute)
		plc.writes()
		obey(plc, true)
		plc.with(func(f *fakeDevice) { f.checkResult = driver.CheckResult{Mode: driver.ModeRun} })
		assert.Equal(t, 1, s.observeFor(8*time.Second, plc).commands)
	})
}

// Req: E-05
func TestCorrectedAddressGetsItsCommand(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		right := string(s.Config().File)
		s.apply(strings.Replace(right, `"address":"command"`, `"address":"wrong"`, 1))
		s.next(isa88.Holding)
		after(time.Minute)
		s.apply(right)
		assert.Equal(t, 1, s.observeFor(time.Minute, plc).commands)
	})
}

// Req: E-05
func TestLostSafeStateIsNotSafeAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		s.next(isa88.Holding)
		require.Equal(t, safeAfter(1), s.observeFor(2*time.Second, plc))
		obey(plc, false)
		plc.set("state", executes)
		want := observed{commands: 1, safeState: "False", fed: true}
		assert.Equal(t, want, s.observeFor(4*time.Second, plc), "before safeWithin has passed")
	})
}

// Req: E-05
func TestRepeatedHoldPostponesNoAlarm(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		obey(plc, false)
		for range 3 {
			s.next(isa88.Holding, repeatedCommand)
			after(3 * time.Second)
		}
		assert.Equal(t, "False", s.outputs.UnitStatus().SafeState)
	})
}

// Others go on while the disk stores the local decision, so the reading that shows the safe state can come first.
//
// Req: E-05
func TestOwnHoldOfSafeEquipmentRaisesNoAlarm(t *testing.T) {
	for range 10 {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(overfill+`,"safeWhen":[{"tag":"m/flow","below":1}]`, time.Second)
			s.next(isa88.Running)
			plc.set("level", uint16(99))
			for range 30 {
				after(100 * time.Millisecond)
				require.NotEqual(t, "False", s.outputs.UnitStatus().SafeState)
			}
			require.NotEmpty(t, s.heldFor())
		})
	}
}

// The hold goes on until the disk has stored Running.
//
// Req: E-05
func TestRestartSendsNoStopCommand(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		for range 10 {
			s.next(isa88.Holding)
			after(time.Minute)
			plc.writes()
			notSafe := false
			var observer sync.WaitGroup
			observer.Go(func() {
				for s.outputs.State() != isa88.Running && !notSafe {
					equipment := s.outputs.ReportedState().Equipment
					notSafe = equipment != nil && equipment.State == runtimeapi.EquipmentNotSafe
				}
			})
			s.next(isa88.Running)
			observer.Wait()
			require.False(t, notSafe)
			require.NotContains(t, plc.writes(), "command=4")
		}
	})
}
