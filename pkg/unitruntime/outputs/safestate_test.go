package outputs_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

const safeWhenStopped = `"safeWhen":[{"tag":"m/state","in":["11"]}],"safeWithin":"8s"`

// stopsWith returns sequences that all stop with the same steps.
func stopsWith(steps ...string) string {
	list := "[" + strings.Join(steps, ",") + "]"
	return `"sequences":{"hold":` + list + `,"stop":` + list + `,"abort":` + list + `}`
}

// commandMachine runs a Unit whose machine executes until it gets the command 4. Its state is read only once an hour by schedule.
func commandMachine(s *Site, logic string, moreTags ...string) *FakeDevice {
	s.Device("uid-plc").Set("state", Executes)
	plc := s.Equip(safeWhenStopped+","+logic, time.Second, append(moreTags,
		TagEntry("m/state", "plc", `"period":"1h"`), TagEntry("m/alive", "plc", `"dataType":"bool","access":"Write","role":"Watchdog"`))...)
	obey(plc, true)
	s.Next(isa88.Running)
	After(time.Second)
	plc.Writes()
	return plc
}

// obey sets whether the machine reacts to the command 4.
func obey(plc *FakeDevice, obeys bool) {
	plc.With(func(f *FakeDevice) {
		f.OnWrite = func(address string, value any) {
			if obeys && address == "command" && value == uint16(4) {
				f.Values["state"] = Stopped
			}
		}
	})
}

func safeAfter(commands int) Observed {
	return Observed{Commands: commands, SafeState: "True", Fed: true}
}
func notSafeAfter(commands int) Observed {
	return Observed{Commands: commands, SafeState: "False"}
}

func TestStopSensorLeavesSharedSettingsUnchanged(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		commandMachine(s, stopsWith(WriteStep("command", "4")))
		for _, tag := range s.Config().Tags {
			assert.Nil(t, tag.Alarm, tag.Path())
		}
	})
}

// Req: E-05
func TestStopCommandArrivesAfterAnyOutage(t *testing.T) {
	busy := &driver.Error{Reason: driver.ReasonDeviceBusy, Responded: true}
	outages := map[string]func(*FakeDevice){
		"lost packets": func(f *FakeDevice) { f.Ignored = map[string]bool{"command": true} },
		"busy":         func(f *FakeDevice) { f.Refused["command"] = busy },
		"cable":        func(f *FakeDevice) { f.Link = LinkDown },
	}
	random := rand.New(rand.NewPCG(36, 1))
	for name, spoil := range outages {
		for _, state := range []isa88.State{isa88.Holding, isa88.Stopping, isa88.Aborting} {
			duration := 2*time.Second + time.Duration(random.Int64N(int64(2*time.Minute)))
			t.Run(fmt.Sprintf("%s for %s in %s", name, duration, state), func(t *testing.T) {
				Bubble(t, func(t *testing.T, s *Site) {
					plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
					plc.With(spoil)
					s.Next(state)
					got := s.ObserveFor(duration+2*time.Second, plc)
					assert.Equal(t, notSafeAfter(0), got, "during the outage")
					plc.With(func(f *FakeDevice) {
						f.Ignored = nil
						f.Link = nil
						clear(f.Refused)
					})
					assert.Equal(t, 1, s.ObserveFor(8*time.Second, plc).Commands)
					assert.Equal(t, safeAfter(0), s.ObserveFor(time.Minute, plc))
				})
			})
		}
	}
}

// Req: E-05
func TestDeliveredCommandIsRepeatedThreeTimes(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		obey(plc, false)
		s.Next(isa88.Holding)
		assert.Equal(t, Observed{Commands: 1, SafeState: "Unknown", Fed: true}, s.ObserveFor(7900*time.Millisecond, plc))
		assert.False(t, s.ReportedState().Applied, "the machine still has time")
		assert.Equal(t, notSafeAfter(1), s.ObserveFor(3*time.Second, plc))
		assert.True(t, s.ReportedState().Applied, "the state ends")
		assert.Equal(t, "m/state was not 11", s.ReportedState().Equipment.Message)
		assert.Equal(t, notSafeAfter(2), s.ObserveFor(LongTime(), plc))

		s.Next(isa88.Held, RepeatedCommand)
		assert.Equal(t, notSafeAfter(1), s.ObserveFor(5*time.Second, plc), "a repeated HOLD")
		assert.Equal(t, notSafeAfter(3), s.ObserveFor(LongTime(), plc))

		plc.Cut()
		After(time.Minute)
		obey(plc, true)
		plc.Restore()
		assert.Equal(t, notSafeAfter(1), s.ObserveFor(15*time.Second, plc), "a reconnect")
	})
}

// Req: E-05
func TestRefusedCommandIsReportedAtOnce(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("code", "4"), WriteStep("command", "4")),
			TagEntry("m/code", "plc", CommandWord))
		plc.With(func(f *FakeDevice) {
			f.Refused["code"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
		})
		s.Next(isa88.Holding)
		want := Observed{SafeState: "False", Fed: true}
		assert.Equal(t, want, s.ObserveFor(2*time.Second, plc), "the strobe waits for its code")
		assert.Contains(t, s.ReportedState().Equipment.Message, "plc does not take its stop command")
		plc.With(func(f *FakeDevice) { clear(f.Refused) })
		assert.Equal(t, safeAfter(1), s.ObserveFor(7*time.Second, plc))
	})
}

// Req: E-05
func TestUnreachableDeviceIsNotBlamedForRefusal(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		plc.Cut()
		s.Next(isa88.Holding)
		After(15 * time.Second)
		assert.Contains(t, s.ReportedState().Equipment.Message, "plc does not respond, so its stop command may not have arrived")
	})
}

// Req: E-05
func TestMovingEquipmentIsStoppedAgainAtOnce(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		s.Next(isa88.Holding)
		require.Equal(t, safeAfter(1), s.ObserveFor(time.Minute, plc))
		for range 5 {
			plc.Set("state", Executes)
			assert.Equal(t, safeAfter(1), s.ObserveFor(5*time.Second, plc), "a local Unhold now and then")
			After(time.Minute)
		}
		for range 3 {
			plc.Set("state", Executes)
			assert.Equal(t, safeAfter(1), s.ObserveFor(5*time.Second, plc))
		}
		plc.Set("state", Executes)
		assert.Equal(t, notSafeAfter(0), s.ObserveFor(11*time.Second, plc), "the runtime does not fight a person")
	})
}

// Req: E-05
func TestBadQualityFeedbackClaimsNothing(t *testing.T) {
	for name, spoil := range map[string]func(*FakeDevice){
		"bad": func(f *FakeDevice) {
			f.Refused["state"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
		},
		"wrong type": func(f *FakeDevice) { f.Values["state"] = true },
		"slow":       func(f *FakeDevice) { f.Delay = time.Hour },
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
				s.Next(isa88.Holding)
				require.Equal(t, safeAfter(1), s.ObserveFor(2*time.Second, plc))
				obey(plc, false)
				plc.With(spoil)
				After(7100 * time.Millisecond)
				assert.Equal(t, runtimeapi.EquipmentUnobserved, s.ReportedState().Equipment.State)
				assert.Contains(t, s.ReportedState().Equipment.Message, "m/state has no good value")
			})
		})
	}
}

// Req: E-05
func TestEarlierReadingDoesNotShowSafeState(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		plc.Set("state", Stopped)
		plc.With(func(f *FakeDevice) {
			f.Delay = 300 * time.Millisecond
			// A start that was on its way takes effect.
			f.OnWrite = func(address string, _ any) {
				if address == "command" {
					f.Values["state"] = Executes
				}
			}
		})
		s.ReplacePod()
		s.Next(isa88.Holding)
		for range 100 {
			After(50 * time.Millisecond)
			require.NotEqual(t, runtimeapi.EquipmentSafe, s.ReportedState().Equipment.State)
		}
	})
}

// The server refuses such a sequence.
//
// Req: E-05, E-08
func TestStopSequenceSwitchesNoOutputOn(t *testing.T) {
	until := `{"until":{"tag":"m/level","above":99,"timeout":"2s"}}`
	flush := `"sequences":{"stop":[` + WriteStep("valve", "50") + "," + WriteStep("size", "50") + "," + until + "," +
		WriteStep("command", "4") + `]}`
	for name, stop := range map[string]func(*Site){
		"HOLD":          func(s *Site) { s.Next(isa88.Holding) },
		"STOP":          func(s *Site) { s.Next(isa88.Stopping) },
		"ABORT":         func(s *Site) { s.Next(isa88.Aborting) },
		"a new runtime": func(s *Site) { s.ReplacePod(); s.Next(isa88.Holding) },
		"completeWhen":  func(s *Site) { s.Device("uid-plc").Set("level", uint16(61)) },
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := commandMachine(s, `"completeWhen":{"tag":"m/level","above":60},`+flush)
				obey(plc, false)
				stop(s)
				defer s.KeepAlive()()
				After(2 * time.Minute)
				writes := plc.Writes()
				assert.NotContains(t, writes, "=50")
				assert.Contains(t, writes, SafeValues)
				assert.Equal(t, 4, strings.Count(writes, "command=4"), "although the until times out")
			})
		})
	}
}

// Req: E-08
func TestMissingSequenceUsesStop(t *testing.T) {
	logic := `"completeWhen":{"tag":"m/level","above":60},` +
		`"sequences":{"stop":[` + WriteStep("command", "3") + `,{"wait":"2s"},` + WriteStep("command", "4") + `]}`
	for name, tc := range map[string]struct {
		stop func(*Site)
		want string
	}{
		"hold":     {func(s *Site) { s.Next(isa88.Holding) }, "3 4 H"},
		"complete": {func(s *Site) { s.Device("uid-plc").Set("level", uint16(61)) }, "3 4 H"},
		"abort":    {func(s *Site) { s.Next(isa88.Aborting) }, "H 3 4"},
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(logic, time.Second)
				s.Next(isa88.Running)
				After(time.Minute)
				tc.stop(s)
				After(time.Minute)
				assert.Equal(t, tc.want, Commands(plc))
			})
		})
	}
}

// Req: E-05
func TestHoldKeepsItsOrderWithoutServer(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(Overfill+","+stopsWith(WriteStep("pump", "0"), `{"wait":"3s"}`, WriteStep("valve", "0.0")), time.Second)
		s.Next(isa88.Running)
		After(time.Minute)
		plc.Set("level", uint16(93))
		After(2 * time.Second)
		assert.Equal(t, "pump=false", plc.Writes())
		After(3 * time.Second)
		assert.Equal(t, "hold sequence done", sequenceOf(s))
	})
}

// Req: E-05
func TestLateFailoverGivesNoNewTime(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		obey(plc, false)
		s.ReplacePod()
		s.Next(isa88.Held)
		assert.Equal(t, notSafeAfter(1), s.ObserveFor(3*time.Second, plc))
	})
}

// Req: E-05
func TestOwnCommandRaisesNoAlarm(t *testing.T) {
	for name, send := range map[string]func(*Site){
		"a new runtime":      func(s *Site) { s.ReplacePod(); s.Next(isa88.Held) },
		"a repeated command": func(s *Site) { s.Next(isa88.Held, RepeatedCommand) },
		"STOP after HOLD":    func(s *Site) { s.Next(isa88.Stopping) },
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
				s.Next(isa88.Holding)
				s.Next(isa88.Held)
				require.Equal(t, safeAfter(1), s.ObserveFor(5*time.Second, plc))
				obey(plc, false)
				send(s)
				// The machine passes through Stopping after its next scan.
				time.AfterFunc(600*time.Millisecond, func() { plc.Set("state", uint16(7)) })
				time.AfterFunc(4*time.Second, func() { plc.Set("state", Stopped) })
				for range 60 {
					After(100 * time.Millisecond)
					require.NotEqual(t, runtimeapi.EquipmentNotSafe, s.ReportedState().Equipment.State)
				}
				assert.Equal(t, safeAfter(1), s.ObserveFor(5*time.Second, plc))
			})
		})
	}
}

// Req: E-05, E-08
func TestStopFollowsCompleteUnlessSafe(t *testing.T) {
	for name, tc := range map[string]struct {
		completes, replaced bool
		want                string
	}{
		"the machine completes":  {true, false, "10"},
		"it ignores the command": {false, false, "10 4"},
		"a new runtime":          {true, true, "4"},
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := commandMachine(s, `"completeWhen":{"tag":"m/level","above":60},`+
					`"sequences":{"stop":[`+WriteStep("command", "4")+`],"complete":[`+WriteStep("command", "10")+`]}`)
				plc.With(func(f *FakeDevice) {
					f.Values["level"] = uint16(61)
					f.OnWrite = func(address string, value any) {
						if address == "command" && (tc.completes || value == uint16(4)) {
							time.AfterFunc(300*time.Millisecond, func() { plc.Set("state", Stopped) })
						}
					}
				})
				if tc.replaced {
					s.ReplacePod()
					s.Next(isa88.Running)
				}
				defer s.KeepAlive()()
				After(time.Minute)
				assert.Equal(t, tc.want, strings.TrimRight(outline(plc), " HR"))
				assert.Equal(t, "True", s.Outputs().UnitStatus().SafeState)
			})
		})
	}
}

// Req: E-05
func TestStopFromIdleSendsOwnCommands(t *testing.T) {
	for skipped, want := range map[string]Observed{"m/size": safeAfter(1), "m/command": {SafeState: "Unknown", Fed: true}} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := commandMachine(s, stopsWith(WriteStep("valve", "50"), WriteStep("command", "4")))
			s.Next(isa88.Idle)
			s.Next(isa88.Stopping, func(d *runtimeapi.DesiredState) {
				d.Steps = runtimeapi.StepsNone
				d.Skipped = []runtimeapi.TagKey{runtimeapi.ParseTagKey(skipped)}
			})
			assert.Equal(t, want, s.ObserveFor(2*time.Second, plc))
			assert.True(t, s.ReportedState().Applied)
		})
	}
}

// Req: E-05, S-11
func TestStopOfPreviousRuntimeIsNoticed(t *testing.T) {
	failover := inPhase(runtimeapi.PhaseFailover)
	for name, tc := range map[string]struct {
		play    func(s *Site, stop func())
		noticed bool
	}{
		"while it may live":   {func(s *Site, stop func()) { s.Next(isa88.Running, failover); After(time.Minute); stop() }, true},
		"before the failover": {func(s *Site, stop func()) { stop(); s.ReplacePod(); s.Next(isa88.Running, failover) }, true},
		"no previous runtime": {func(_ *Site, stop func()) { stop() }, false},
		"a slow restart": {func(s *Site, stop func()) {
			stop()
			s.Next(isa88.Held, failover)
			s.Next(isa88.Running, failover)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
				s.Configure(strings.Replace(string(s.Config().File), `"period":"1h"`, `"period":"1s"`, 1))
				tc.play(s, func() { plc.Set("state", Stopped) })
				After(5 * time.Second)
				assert.Equal(t, tc.noticed, heldFor(s) == "System outputs")
			})
		})
	}
}

// Req: E-05
func TestProgramEndsOnlyWhenEquipmentIsSafe(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		obey(plc, false)
		s.Next(isa88.Aborting, func(d *runtimeapi.DesiredState) { d.Deleted = true })
		time.AfterFunc(5*time.Second, func() { obey(plc, true) })
		began := time.Now()
		s.AwaitEnd(context.Background())
		assert.InDelta(t, 9+unitruntime.ReportDelay.Seconds(), time.Since(began).Seconds(), 1.1, "after the first repetition")
	})
}

// Req: S-19
func TestHaltedDeviceConfirmsNothing(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		s.Configure(strings.Replace(string(s.Config().File), `"protocol":"modbus","modbus"`, `"protocol":"ethernetip","ethernetip"`, 1))
		plc.With(func(f *FakeDevice) { f.CheckResult = driver.CheckResult{Mode: driver.ModeStop} })
		After(5 * time.Second)
		s.Next(isa88.Holding)
		After(12 * time.Second)
		assert.Regexp(t, "command=4.*"+SafeValues, plc.Writes())
		reported := s.ReportedState()
		assert.Zero(t, reported.Confirmed)
		assert.True(t, reported.Applied)
		assert.Equal(t, runtimeapi.EquipmentNotSafe, reported.Equipment.State)

		plc.With(func(f *FakeDevice) { f.CheckResult = driver.CheckResult{Mode: driver.ModeRun} })
		After(8 * time.Second)
		assert.Regexp(t, "pump=false.*valve=0", plc.Writes(), "the program may have loaded initial values")
		assert.Equal(t, "True", s.Outputs().UnitStatus().SafeState)
	})
}

// Req: E-05, S-19
func TestResumedProgramGetsItsStopAtOnce(t *testing.T) {
	// The first halt ends during the sequence.
	for _, halt := range []time.Duration{2 * time.Second, 25 * time.Second} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := commandMachine(s, stopsWith(WriteStep("command", "4"), `{"wait":"4s"}`))
			edit := strings.NewReplacer(`"protocol":"modbus","modbus"`, `"protocol":"ethernetip","ethernetip"`, `"8s"`, `"10m"`)
			s.Configure(edit.Replace(string(s.Config().File)))
			obey(plc, false)
			plc.With(func(f *FakeDevice) { f.CheckResult = driver.CheckResult{Mode: driver.ModeStop} })
			After(5 * time.Second)
			s.Next(isa88.Holding)
			require.Equal(t, 1, s.ObserveFor(halt, plc).Commands)

			obey(plc, true)
			plc.With(func(f *FakeDevice) { f.CheckResult = driver.CheckResult{Mode: driver.ModeRun} })
			assert.Equal(t, 1, s.ObserveFor(5*time.Second, plc).Commands, halt)
			assert.Equal(t, safeAfter(0), s.ObserveFor(30*time.Second, plc), halt)
		})
	}
}

// Req: R-07
func TestOffDelayOfNotSafeBridgesSwings(t *testing.T) {
	for _, calm := range []time.Duration{2 * time.Second, 3 * time.Second, 4 * time.Second} {
		Bubble(t, func(t *testing.T, s *Site) {
			_, _, history := s.StartBroker()
			s.Configure(strings.TrimSuffix(PublishingConfig(PublishAll), "}") +
				`,"logic":{"safeWhen":[{"tag":"tank/level","below":1}],"safeWithin":"30s"}}`)
			swing := func(level float64, duration time.Duration, safeState string) {
				s.Device("uid-sensor").Set("level", level)
				After(duration)
				require.Equal(t, safeState, s.Outputs().UnitStatus().SafeState)
			}
			s.PutState(1, isa88.Holding, "e")
			swing(2, 2300*time.Millisecond, "Unknown")
			swing(0, calm, "True")
			assert.False(t, s.ReportedState().Stop.RecentlyMoved, "an ordinary stop")

			messages := len(history.Of("Alarm"))
			for range 3 {
				swing(2, 5*time.Second, "False")
				swing(0, calm, "True")
				assert.True(t, s.ReportedState().Stop.RecentlyMoved, calm)
			}
			assert.Len(t, history.Of("Alarm"), messages+1, "without the server, the runtime publishes one alarm")
			After(6*time.Second - calm)
			assert.False(t, s.ReportedState().Stop.RecentlyMoved, calm)
			assert.Empty(t, PublishedAlarms(t, history))
		})
	}
}
