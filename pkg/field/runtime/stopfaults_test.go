package runtime

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

var deviceRefusal = &driver.Error{Reason: driver.ReasonDeviceFailure, Answered: true}

const (
	outOfServiceSpec = `{"outOfService":{"reason":"seal","until":"2100-01-01T00:00:00Z"},"protocol":"modbus",` +
		`"modbus":{"endpoint":"tcp://127.0.0.1:502"}}`
	commandWord = `"dataType":"uint16","access":"Write","role":"Command"`
	pushButton  = `"dataType":"bool","access":"Write","role":"Command","pulse":"4s"`
)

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
func TestRemovingHoldValueOpensNoValve(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4"), write("valve", "50"), `{"wait":"2s"}`))
		s.next(isa88.Stopping)
		after(5 * time.Second)
		s.next(isa88.Stopped)
		after(longTime())
		plc.writes()
		s.apply(strings.Replace(string(s.Config().File), `,"holdValue":"0"`, "", 1))
		after(5 * time.Second)
		assert.NotContains(t, plc.writes(), "valve=50", "SafeState %s", s.outputs.Standing().SafeState)
	})
}

// Req: E-05
func TestPulseEndsAfterCrashWithLateConfig(t *testing.T) {
	for _, state := range []isa88.State{isa88.Starting, isa88.Resetting} {
		t.Run(string(state), func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				pulse := `[` + write("button", "true") + `,{"wait":"4s"},` + write("button", "false") + `]`
				plc := s.commandMachine(`"sequences":{"start":`+pulse+`,"reset":`+pulse+`,"hold":[`+write("command", "4")+`]}`,
					tagEntry("m/button", "plc", `"dataType":"bool","access":"Write"`))
				s.next(isa88.Idle)
				s.next(state)
				after(time.Second)
				require.Contains(t, plc.writes(), "button=true")
				file := string(s.Config().File)
				s.stop()
				s.boot()
				after(300 * time.Millisecond)
				s.apply(file)
				after(time.Second)
				s.next(isa88.Holding)
				after(5 * time.Second)
				assert.Contains(t, plc.writes(), "button=false", "SafeState %s", s.outputs.Standing().SafeState)
			})
		})
	}
}

// Req: E-05
func TestOutOfServiceHidesNoOtherDevice(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		a := s.device("uid-a")
		s.device("uid-io").set("speed", uint16(100))
		s.runDevices([]string{moduleEntry("a", 1), moduleEntry("b", 1, outOfServiceSpec), moduleEntry("io", 1)},
			`"safeWhen":[{"tag":"m/speed","below":1}],`+stopsWith(write("stopA", "4"), write("stopB", "4")),
			tagEntry("m/stopA", "a", commandWord), tagEntry("m/stopB", "b", commandWord), tagEntry("m/speed", "io", ""))
		a.with(func(f *fakeDevice) { f.refused["stopA"] = deviceRefusal })
		s.next(isa88.Stopping)
		after(500 * time.Millisecond)
		a.with(func(f *fakeDevice) { clear(f.refused) })
		after(time.Minute)
		r := s.ReportedState()
		assert.Contains(t, a.writes(), "stopA=4", "%+v, alarms %d, AtGoal %v", r.Equipment, len(r.Alarms), r.AtGoal())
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
				assert.NotEqual(t, "True", s.outputs.Standing().SafeState, "alarms %d", len(s.ReportedState().Alarms))
			})
		})
	}
}

// Req: E-05
func TestLateEndOfPulseRepeatsStop(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		pulse := func(tag string) string { return write(tag, "true") + `,{"wait":"1s"},` + write(tag, "false") }
		const coil = `"dataType":"bool","access":"Write"`
		plc := s.commandMachine(`"sequences":{"start":[`+pulse("on")+`],"hold":[`+pulse("off")+`]}`,
			tagEntry("m/on", "plc", coil), tagEntry("m/off", "plc", coil))
		plc.with(func(f *fakeDevice) {
			// A seal-in circuit.
			f.onWrite = func(string, any) {
				if f.values["off"] == true {
					f.values["state"] = stopped
				} else if f.values["on"] == true {
					f.values["state"] = executes
				}
			}
		})
		s.next(isa88.Idle)
		s.next(isa88.Starting)
		after(500 * time.Millisecond)
		plc.with(func(f *fakeDevice) {
			f.ignored = map[string]bool{"on": true}
			f.onIgnored = func() { f.ignored = nil }
		})
		s.next(isa88.Holding)
		after(7 * time.Second)
		assert.Equal(t, "True", s.outputs.Standing().SafeState, plc.writes())
	})
}

// Req: E-05
func TestReconnectRepeatsRefusedEndOfPulse(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"sequences":{"start":[`+write("command", "1")+`,{"wait":"4s"},`+write("command", "0")+`]}`, time.Second)
		s.next(isa88.Starting)
		after(time.Second)
		plc.with(func(f *fakeDevice) { f.refused["command"] = deviceRefusal })
		s.next(isa88.Holding)
		after(time.Minute)
		plc.cut()
		after(time.Minute)
		plc.with(func(f *fakeDevice) { clear(f.refused) })
		plc.restore()
		after(time.Minute)
		assert.Contains(t, plc.writes(), "command=0")
	})
}

// Req: E-05
func TestHoldValueReplacesOpenPulse(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"sequences":{"start":[`+write("command", "1")+`,{"wait":"4s"},`+write("command", "0")+`]}`, time.Second)
		s.next(isa88.Starting)
		after(time.Second)
		plc.cut()
		s.next(isa88.Holding)
		after(time.Minute)
		s.apply(strings.Replace(string(s.Config().File), `"address":"command"`, `"address":"command","holdValue":"0"`, 1))
		plc.restore()
		after(time.Minute)
		s.next(isa88.Aborting)
		after(time.Hour)
		assert.True(t, s.ReportedState().Applied, "%+v", s.ReportedState().Equipment)
	})
}

// Req: E-05
func TestDeadDeviceDelaysNoFeedback(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		a, b := s.device("uid-a"), s.device("uid-b")
		a.set("state", executes)
		b.set("speed", uint16(0))
		obey(a, true)
		twoPaths := strings.Replace(moduleEntry("b", 1, outOfServiceSpec), `"spec"`, `"probe":"127.0.0.1:1","spec"`, 1)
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
		require.Equal(t, "False", s.outputs.Standing().SafeState)
		s.Stop()
		assert.NotEqual(t, "True", s.outputs.Standing().SafeState)
	})
}

// Req: E-05
func TestStopPulseIsWholeDespiteOtherDevice(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		a, b := s.device("uid-a"), s.device("uid-b")
		a.set("state", executes)
		var rose time.Time
		var widths []time.Duration
		a.onWrite = func(_ string, value any) {
			if value == uint16(1) {
				rose = time.Now()
			} else if !rose.IsZero() {
				widths = append(widths, time.Since(rose))
				rose = time.Time{}
			}
		}
		s.runDevices([]string{moduleEntry("a", 1), moduleEntry("b", 1)},
			safeWhenStopped+","+
				stopsWith(write("stopA", "1"), write("stopB", "1"), `{"wait":"1s"}`, write("stopA", "0"), write("stopB", "0")),
			tagEntry("m/stopA", "a", commandWord), tagEntry("m/stopB", "b", commandWord), tagEntry("m/state", "a", ""))
		b.cut()
		s.next(isa88.Holding)
		after(8 * time.Second)
		a.with(func(*fakeDevice) { assert.Contains(t, widths, time.Second) })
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
		assert.Equal(t, "False", s.outputs.Standing().SafeState)
	})
}

// Req: E-05
func TestResumedDeviceGetsItsCommandsAgain(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		s.apply(strings.Replace(string(s.Config().File), `"protocol":"modbus","modbus"`, `"protocol":"ethernetip","ethernetip"`, 1))
		obey(plc, false)
		plc.with(func(f *fakeDevice) { f.answer = driver.Answer{Mode: driver.ModeStop} })
		after(5 * time.Second)
		s.next(isa88.Holding)
		after(time.Minute)
		obey(plc, true)
		plc.with(func(f *fakeDevice) { f.answer = driver.Answer{Mode: driver.ModeRun} })
		after(8 * time.Second)
		assert.Equal(t, "True", s.outputs.Standing().SafeState)
	})
}

// Req: E-05
func TestCorrectedAddressGetsItsCommand(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.commandMachine(stopsWith(write("command", "4")))
		right := string(s.Config().File)
		s.apply(strings.Replace(right, `"address":"command"`, `"address":"wrong"`, 1))
		s.next(isa88.Holding)
		after(time.Minute)
		s.apply(right)
		after(time.Minute)
		assert.Equal(t, "True", s.outputs.Standing().SafeState)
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
		assert.Equal(t, notSafeAfter(1), s.observeFor(4*time.Second, plc), "before safeWithin has passed")
	})
}

// Req: E-05
func TestPulseWithoutAnswerIsEnded(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"sequences":{"start":[`+write("command", "1")+`,{"wait":"4s"},`+write("command", "0")+`]}`, time.Second)
		plc.with(func(f *fakeDevice) {
			f.ignored = map[string]bool{"command": true}
			f.onIgnored = func() { f.ignored = nil }
		})
		s.next(isa88.Starting)
		after(5 * time.Second)
		assert.Contains(t, plc.writes(), "command=0")
	})
}

// Req: E-05
func TestOnlyDevicesThatStopLoseTheirWatchdog(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		const watchdog = `"dataType":"bool","access":"Write","role":"Watchdog"`
		s.device("uid-sensor").set("state", executes)
		s.runDevices([]string{moduleEntry("plc", 1), moduleEntry("valve", 1), moduleEntry("sensor", 1)},
			safeWhenStopped+","+stopsWith(write("command", "4")),
			tagEntry("m/command", "plc", commandWord), tagEntry("m/valve", "valve", commandWord+`,"holdValue":"0"`),
			tagEntry("m/state", "sensor", ""),
			tagEntry("a/alive", "plc", watchdog), tagEntry("b/alive", "valve", watchdog), tagEntry("c/alive", "sensor", watchdog))
		s.next(isa88.Holding)
		after(time.Minute)
		for module, fed := range map[string]bool{"plc": false, "valve": false, "sensor": true} {
			s.device("uid-" + module).writes()
			after(3 * time.Second)
			assert.Equal(t, fed, s.device("uid-"+module).writes() != "", module)
		}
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
		assert.Equal(t, "False", s.outputs.Standing().SafeState)
	})
}
