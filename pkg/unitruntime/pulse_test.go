package unitruntime

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/isa88"
)

const pushButton = `"dataType":"bool","access":"Write","role":"Command","pulse":"2s"`

// sealIn gives an Idle Unit a motor with a seal-in circuit, and with the buttons on and off.
func (s *site) sealIn() *fakeDevice {
	plc := s.commandMachine(`"sequences":{"start":[`+write("on", "true")+`],"stop":[`+write("off", "true")+`]}`,
		tagEntry("m/on", "plc", pushButton), tagEntry("m/off", "plc", pushButton))
	plc.with(func(f *fakeDevice) {
		f.values["state"] = stopped
		f.onWrite = func(string, any) {
			if f.values["off"] == true {
				f.values["state"] = stopped
			} else if f.values["on"] == true {
				f.values["state"] = executes
			}
		}
	})
	s.next(isa88.Idle)
	return plc
}

// buttons returns the writes to the buttons of sealIn since the last call.
func buttons(plc *fakeDevice) string {
	var writes []string
	for w := range strings.FieldsSeq(plc.writes()) {
		if strings.HasPrefix(w, "on=") || strings.HasPrefix(w, "off=") {
			writes = append(writes, w)
		}
	}
	return strings.Join(writes, " ")
}

// Req: E-08
func TestStepLastsUntilItsPulseHasEnded(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.sealIn()
		s.next(isa88.Starting)
		after(1999 * time.Millisecond)
		assert.Equal(t, "on=true", buttons(plc))
		assert.Contains(t, s.sequence(), "step 1 of 1")
		after(time.Millisecond)
		assert.Equal(t, "on=false", buttons(plc))
		assert.Equal(t, "start sequence done", s.sequence())
	})
}

// Req: E-08
func TestPulseOfUserEndsWithoutLease(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(overfill, time.Second, tagEntry("m/on", "plc", pushButton))
		s.next(isa88.Running)
		after(2 * time.Second)
		result, _ := s.write("m/on", "true")
		require.True(t, result.Done)
		after(time.Minute)
		assert.Equal(t, "on=true on=false", plc.writes())
	})
}

// Req: E-05, E-08
func TestInterruptedPulseEndsBeforeStopCommand(t *testing.T) {
	lateConfig := func(s *site, _ *fakeDevice) {
		file := string(s.Config().File)
		s.stop()
		s.boot()
		after(300 * time.Millisecond)
		s.apply(file)
	}
	for name, interrupt := range map[string]func(*site, *fakeDevice){
		"HOLD":                     func(s *site, _ *fakeDevice) { s.next(isa88.Holding) },
		"ABORT":                    func(s *site, _ *fakeDevice) { s.next(isa88.Aborting) },
		"crash":                    func(s *site, _ *fakeDevice) { s.restartProgram(); s.next(isa88.Starting) },
		"crash, and no server":     lateConfig,
		"new pod":                  func(s *site, _ *fakeDevice) { s.replacePod(); s.next(isa88.Holding) },
		"its first end is ignored": func(s *site, plc *fakeDevice) { plc.with(ignoreOnce("on")); s.next(isa88.Holding) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.sealIn()
				s.next(isa88.Starting)
				after(500 * time.Millisecond)
				require.Equal(t, "on=true", buttons(plc))
				interrupt(s, plc)
				after(500 * time.Millisecond)
				assert.Regexp(t, "^(off=false )?on=false off=true$", buttons(plc))
				after(time.Minute)
				assert.Equal(t, "off=false", buttons(plc))
				assert.Equal(t, "True", s.outputs.UnitStatus().SafeState)
			})
		})
	}
}

// ignoreOnce lets the next write to an address get no response.
func ignoreOnce(address string) func(*fakeDevice) {
	return func(f *fakeDevice) {
		f.ignored = map[string]bool{address: true}
		f.onIgnored = func() { f.ignored = nil }
	}
}

// Req: E-08
func TestNewRuntimeEndsPulsesUnlessIdle(t *testing.T) {
	for state, want := range map[isa88.State]string{isa88.Idle: "", isa88.Running: "off=false on=false"} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.sealIn()
			s.replacePod()
			s.next(state)
			after(time.Minute)
			assert.Equal(t, want, buttons(plc), state)
		})
	}
}

// Req: E-05, E-08
func TestPulseWithoutResponseIsEnded(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.sealIn()
		plc.with(ignoreOnce("on"))
		s.next(isa88.Starting)
		after(5 * time.Second)
		assert.Equal(t, "on=false off=true off=false", buttons(plc))
	})
}

// The start button is still pressed, so the motor starts again when the stop button is released.
//
// Req: E-05, E-08
func TestLateEndOfPulseRepeatsStop(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.sealIn()
		s.next(isa88.Starting)
		after(500 * time.Millisecond)
		plc.with(func(f *fakeDevice) { f.ignored = map[string]bool{"on": true} })
		s.next(isa88.Holding)
		after(3 * time.Second)
		assert.Equal(t, "on=true off=true off=false", buttons(plc))
		assert.Contains(t, s.ReportedState().Equipment.Message, "the pulse of m/on has not ended")
		assert.Equal(t, "False", s.outputs.UnitStatus().SafeState)
		plc.with(func(f *fakeDevice) { f.ignored = nil })
		after(7 * time.Second)
		assert.Equal(t, "on=false off=true off=false", buttons(plc))
		assert.Equal(t, "True", s.outputs.UnitStatus().SafeState)
	})
}

// Req: E-05, E-08
func TestPulseEndsWhenDeviceIsBack(t *testing.T) {
	for _, refuses := range []bool{false, true} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.sealIn()
			s.next(isa88.Starting)
			after(time.Second)
			if refuses {
				plc.with(func(f *fakeDevice) { f.refused["on"] = deviceRefusal })
				after(time.Minute)
			}
			plc.cut()
			after(time.Minute)
			assert.Equal(t, "Sequence start", s.heldFor())
			plc.writes()
			plc.with(func(f *fakeDevice) { clear(f.refused) })
			plc.restore()
			after(15 * time.Second)
			assert.Regexp(t, "on=false.* off=true off=false$", buttons(plc), "refused before: %t", refuses)
		})
	}
}

// Req: E-05, E-08
func TestSafeValueReplacesOpenPulse(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"sequences":{"start":[`+write("on", "true")+`]}`, time.Second, tagEntry("m/on", "plc", pushButton))
		s.next(isa88.Starting)
		after(time.Second)
		plc.cut()
		s.next(isa88.Holding)
		after(time.Minute)
		s.apply(strings.Replace(string(s.Config().File), `"role":"Command","pulse":"2s"`, `"safeValue":"false"`, 1))
		plc.restore()
		after(time.Minute)
		assert.Equal(t, "on=true on=false", buttons(plc))
		assert.Equal(t, "True", s.outputs.UnitStatus().SafeState)
	})
}

// Req: E-05, E-08
func TestStopPulseIsWholeDespiteOtherDevice(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		a, b := s.device("uid-a"), s.device("uid-b")
		a.set("state", executes)
		s.runDevices([]string{moduleEntry("a", 1), moduleEntry("b", 1)},
			safeWhenStopped+","+stopsWith(write("stopB", "true"), write("off", "true")),
			tagEntry("m/off", "a", pushButton), tagEntry("m/stopB", "b", pushButton), tagEntry("m/state", "a", ""))
		b.cut()
		s.next(isa88.Holding)
		after(1999 * time.Millisecond)
		assert.Equal(t, "off=true", a.writes())
		after(time.Millisecond)
		assert.Equal(t, "off=false", a.writes())
	})
}

// Req: E-08
func TestEditLeavesNoButtonPressed(t *testing.T) {
	for name, entry := range map[string]string{
		"another name":    tagEntry("m/jog", "plc", pushButton),
		"another address": strings.Replace(tagEntry("m/on", "plc", pushButton), `"address":"on"`, `"address":"jog"`, 1),
		"another role":    tagEntry("m/on", "plc", `"dataType":"bool","access":"Write","role":"Setpoint"`),
	} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(overfill, time.Second, tagEntry("m/on", "plc", pushButton))
			s.next(isa88.Running)
			s.operate("on", "true")
			s.apply(strings.Replace(string(s.Config().File), tagEntry("m/on", "plc", pushButton), entry, 1))
			after(time.Minute)
			assert.Equal(t, "on=false", plc.writes(), name)
		})
	}
}

// In a planned move, the next runtime may have ended all pulses before this one begins.
//
// Req: E-08
func TestRuntimeThatStepsDownEndsItsPulse(t *testing.T) {
	for state, want := range map[isa88.State]string{isa88.Starting: "on=true on=false", isa88.Stopping: "off=true off=false"} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.sealIn()
			s.next(state)
			after(500 * time.Millisecond)
			plc.with(func(f *fakeDevice) { f.delay = 400 * time.Millisecond })
			s.outputs.StepDown()
			s.Stop()
			assert.Equal(t, want, buttons(plc))
		})
	}
}
