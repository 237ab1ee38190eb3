package outputs_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

const pushButton = `"dataType":"bool","access":"Write","role":"Command","pulse":"2s"`

// sealIn gives an Idle Unit a motor with a seal-in circuit, and with the buttons on and off.
func sealIn(s *Site) *FakeDevice {
	plc := commandMachine(s, `"sequences":{"start":[`+WriteStep("on", "true")+`],"stop":[`+WriteStep("off", "true")+`]}`,
		TagEntry("m/on", "plc", pushButton), TagEntry("m/off", "plc", pushButton))
	plc.With(func(f *FakeDevice) {
		f.Values["state"] = Stopped
		f.OnWrite = func(string, any) {
			if f.Values["off"] == true {
				f.Values["state"] = Stopped
			} else if f.Values["on"] == true {
				f.Values["state"] = Executes
			}
		}
	})
	s.Next(isa88.Idle)
	return plc
}

// buttons returns the writes to the buttons of sealIn since the last call.
func buttons(plc *FakeDevice) string {
	var writes []string
	for w := range strings.FieldsSeq(plc.Writes()) {
		if strings.HasPrefix(w, "on=") || strings.HasPrefix(w, "off=") {
			writes = append(writes, w)
		}
	}
	return strings.Join(writes, " ")
}

// Req: E-08
func TestStepLastsUntilItsPulseHasEnded(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := sealIn(s)
		s.Next(isa88.Starting)
		After(1999 * time.Millisecond)
		assert.Equal(t, "on=true", buttons(plc))
		assert.Contains(t, sequenceOf(s), "step 1 of 1")
		After(time.Millisecond)
		assert.Equal(t, "on=false", buttons(plc))
		assert.Equal(t, "start sequence done", sequenceOf(s))
	})
}

// Req: E-08
func TestPulseOfUserEndsWithoutLease(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(Overfill, time.Second, TagEntry("m/on", "plc", pushButton))
		s.Next(isa88.Running)
		After(2 * time.Second)
		result, _ := s.WriteTag("m/on", "true")
		require.True(t, result.Done)
		After(time.Minute)
		assert.Equal(t, "on=true on=false", plc.Writes())
	})
}

// Req: E-05, E-08
func TestInterruptedPulseEndsBeforeStopCommand(t *testing.T) {
	lateConfig := func(s *Site, _ *FakeDevice) {
		file := string(s.Config().File)
		s.Shutdown()
		s.Boot()
		After(300 * time.Millisecond)
		s.Configure(file)
	}
	for name, interrupt := range map[string]func(*Site, *FakeDevice){
		"HOLD":                     func(s *Site, _ *FakeDevice) { s.Next(isa88.Holding) },
		"ABORT":                    func(s *Site, _ *FakeDevice) { s.Next(isa88.Aborting) },
		"crash":                    func(s *Site, _ *FakeDevice) { s.RestartProgram(); s.Next(isa88.Starting) },
		"crash, and no server":     lateConfig,
		"new pod":                  func(s *Site, _ *FakeDevice) { s.ReplacePod(); s.Next(isa88.Holding) },
		"its first end is ignored": func(s *Site, plc *FakeDevice) { plc.With(ignoreOnce("on")); s.Next(isa88.Holding) },
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := sealIn(s)
				s.Next(isa88.Starting)
				After(500 * time.Millisecond)
				require.Equal(t, "on=true", buttons(plc))
				interrupt(s, plc)
				After(500 * time.Millisecond)
				assert.Regexp(t, "^(off=false )?on=false off=true$", buttons(plc))
				After(time.Minute)
				// If the stop began before the start button was released, the runtime cannot rely on it, and presses stop once more.
				assert.Regexp(t, "^off=false( off=true off=false)?$", buttons(plc))
				assert.Equal(t, "True", s.Outputs().UnitStatus().SafeState)
			})
		})
	}
}

// ignoreOnce lets the next write to an address get no response.
func ignoreOnce(address string) func(*FakeDevice) {
	return func(f *FakeDevice) {
		f.Ignored = map[string]bool{address: true}
		f.OnIgnored = func() { f.Ignored = nil }
	}
}

// Req: E-08
func TestNewRuntimeEndsPulsesUnlessIdle(t *testing.T) {
	for state, want := range map[isa88.State]string{isa88.Idle: "", isa88.Running: "off=false on=false"} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := sealIn(s)
			s.ReplacePod()
			s.Next(state)
			After(time.Minute)
			assert.Equal(t, want, buttons(plc), state)
		})
	}
}

// Req: E-05, E-08
func TestPulseWithoutResponseIsEnded(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := sealIn(s)
		plc.With(ignoreOnce("on"))
		s.Next(isa88.Starting)
		After(5 * time.Second)
		assert.Equal(t, "on=false off=true off=false", buttons(plc))
	})
}

// The start button is still pressed, so the motor starts again when the stop button is released.
//
// Req: E-05, E-08
func TestLateEndOfPulseRepeatsStop(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := sealIn(s)
		s.Next(isa88.Starting)
		After(500 * time.Millisecond)
		plc.With(func(f *FakeDevice) { f.Ignored = map[string]bool{"on": true} })
		s.Next(isa88.Holding)
		After(3 * time.Second)
		assert.Equal(t, "on=true off=true off=false", buttons(plc))
		assert.Contains(t, s.ReportedState().Equipment.Message, "the pulse of m/on has not ended")
		assert.Equal(t, "False", s.Outputs().UnitStatus().SafeState)
		plc.With(func(f *FakeDevice) { f.Ignored = nil })
		After(7 * time.Second)
		assert.Equal(t, "on=false off=true off=false", buttons(plc))
		assert.Equal(t, "True", s.Outputs().UnitStatus().SafeState)
	})
}

// Req: E-05, E-08
func TestPulseEndsWhenDeviceIsBack(t *testing.T) {
	for _, refuses := range []bool{false, true} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := sealIn(s)
			s.Next(isa88.Starting)
			After(time.Second)
			if refuses {
				plc.With(func(f *FakeDevice) { f.Refused["on"] = deviceRefusal })
				After(time.Minute)
			}
			plc.Cut()
			After(time.Minute)
			assert.Equal(t, "Sequence start", heldFor(s))
			plc.Writes()
			plc.With(func(f *FakeDevice) { clear(f.Refused) })
			plc.Restore()
			After(15 * time.Second)
			assert.Regexp(t, "on=false.* off=true off=false$", buttons(plc), "refused before: %t", refuses)
		})
	}
}

// Req: E-05, E-08
func TestSafeValueReplacesOpenPulse(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"sequences":{"start":[`+WriteStep("on", "true")+`]}`, time.Second, TagEntry("m/on", "plc", pushButton))
		s.Next(isa88.Starting)
		After(time.Second)
		plc.Cut()
		s.Next(isa88.Holding)
		After(time.Minute)
		s.Configure(strings.Replace(string(s.Config().File), `"role":"Command","pulse":"2s"`, `"safeValue":"false"`, 1))
		plc.Restore()
		After(time.Minute)
		assert.Equal(t, "on=true on=false", buttons(plc))
		assert.Equal(t, "True", s.Outputs().UnitStatus().SafeState)
	})
}

// Req: E-05, E-08
func TestStopPulseIsWholeDespiteOtherDevice(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		a, b := s.Device("uid-a"), s.Device("uid-b")
		a.Set("state", Executes)
		s.RunDevices([]string{ModuleEntry("a", 1), ModuleEntry("b", 1)},
			safeWhenStopped+","+stopsWith(WriteStep("stopB", "true"), WriteStep("off", "true")),
			TagEntry("m/off", "a", pushButton), TagEntry("m/stopB", "b", pushButton), TagEntry("m/state", "a", ""))
		b.Cut()
		s.Next(isa88.Holding)
		After(1999 * time.Millisecond)
		assert.Equal(t, "off=true", a.Writes())
		After(time.Millisecond)
		assert.Equal(t, "off=false", a.Writes())
	})
}

// Req: E-08
func TestEditLeavesNoButtonPressed(t *testing.T) {
	for name, entry := range map[string]string{
		"another name":    TagEntry("m/jog", "plc", pushButton),
		"another address": strings.Replace(TagEntry("m/on", "plc", pushButton), `"address":"on"`, `"address":"jog"`, 1),
		"another role":    TagEntry("m/on", "plc", `"dataType":"bool","access":"Write","role":"Setpoint"`),
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(Overfill, time.Second, TagEntry("m/on", "plc", pushButton))
			s.Next(isa88.Running)
			operate(s, "on", "true")
			s.Configure(strings.Replace(string(s.Config().File), TagEntry("m/on", "plc", pushButton), entry, 1))
			After(time.Minute)
			assert.Equal(t, "on=false", plc.Writes(), name)
		})
	}
}

// In a planned move, the next runtime may have ended all pulses before this one begins.
//
// Req: E-08
func TestRuntimeThatStepsDownEndsItsPulse(t *testing.T) {
	for state, want := range map[isa88.State]string{isa88.Starting: "on=true on=false", isa88.Stopping: "off=true off=false"} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := sealIn(s)
			s.Next(state)
			After(500 * time.Millisecond)
			plc.With(func(f *FakeDevice) { f.Delay = 400 * time.Millisecond })
			s.Outputs().StepDown()
			s.Stop()
			assert.Equal(t, want, buttons(plc))
		})
	}
}

// The end of a pulse can wait longer than a lease, for example behind a write that a probe has not responded to.
//
// Req: E-08
func TestProcessEndsOnlyAfterItsPulse(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := sealIn(s)
		s.Next(isa88.Stopping)
		After(500 * time.Millisecond)
		plc.With(func(f *FakeDevice) { f.Delay = runtimeapi.Lease + time.Second })
		s.Outputs().StepDown()
		// Events that wait for the journal would also keep the process alive.
		time.AfterFunc(runtimeapi.Lease, func() { s.TakeEvents() })
		s.AwaitEnd(t.Context())
		assert.Equal(t, "off=true off=false", buttons(plc))
	})
}

// Req: E-08
func TestPressedButtonIsNotASafeState(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(Overfill, time.Second, TagEntry("m/on", "plc", pushButton))
		s.Next(isa88.Running)
		result, _ := s.WriteTag("m/on", "true")
		require.True(t, result.Done)
		plc.With(func(f *FakeDevice) { f.Refused["on"] = deviceRefusal })
		s.Next(isa88.Holding)
		After(5 * time.Second)
		assert.NotEqual(t, "True", s.Outputs().UnitStatus().SafeState)
	})
}
