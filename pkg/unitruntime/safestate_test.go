package unitruntime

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
)

// States of the machine of commandMachine.
const (
	executes = uint16(6)
	stopped  = uint16(11)
)

const safeWhenStopped = `"safeWhen":[{"tag":"m/state","in":["11"]}],"safeWithin":"8s"`

// stopsWith returns sequences that all stop with the same steps.
func stopsWith(steps ...string) string {
	list := "[" + strings.Join(steps, ",") + "]"
	return `"sequences":{"hold":` + list + `,"stop":` + list + `,"abort":` + list + `}`
}

// commandMachine runs a Unit whose machine executes until it gets the command 4. Its state is read only once an hour by schedule.
func (s *site) commandMachine(logic string, moreTags ...string) *fakeDevice {
	s.device("uid-plc").set("state", executes)
	plc := s.equip(safeWhenStopped+","+logic, time.Second, append(moreTags,
		tagEntry("m/state", "plc", `"period":"1h"`), tagEntry("m/alive", "plc", `"dataType":"bool","access":"Write","role":"Watchdog"`))...)
	obey(plc, true)
	s.next(isa88.Running)
	after(time.Second)
	plc.writes()
	return plc
}

// obey sets whether the machine reacts to the command 4.
func obey(plc *fakeDevice, obeys bool) {
	plc.with(func(f *fakeDevice) {
		f.onWrite = func(address string, value any) {
			if obeys && address == "command" && value == uint16(4) {
				f.values["state"] = stopped
			}
		}
	})
}

// observed is what a plant engineer sees of a Unit that holds.
type observed struct {
	commands  int
	safeState string
	fed       bool
}

// observeFor waits, and returns the commands of that time and the state at its end.
func (s *site) observeFor(d time.Duration, plc *fakeDevice) observed {
	const last = 1500 * time.Millisecond
	after(d - last)
	before := plc.writes()
	after(last)
	writes := plc.writes()
	return observed{
		commands: strings.Count(before+writes, "command=4"), safeState: s.outputs.UnitStatus().SafeState,
		fed: strings.Contains(writes, "alive"),
	}
}

func safeAfter(commands int) observed {
	return observed{commands: commands, safeState: "True", fed: true}
}
func notSafeAfter(commands int) observed {
	return observed{commands: commands, safeState: "False"}
}

func repeatedCommand(d *runtimeapi.DesiredState) { d.Command = fmt.Sprint("command-", d.Revision) }

func TestStopSensorLeavesSharedSettingsUnchanged(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.commandMachine(stopsWith(write("command", "4")))
		for _, tag := range s.Config().Tags {
			assert.Nil(t, tag.Alarm, tag.Path())
		}
	})
}

// Req: E-05
func TestStopCommandArrivesAfterAnyOutage(t *testing.T) {
	busy := &driver.Error{Reason: driver.ReasonDeviceBusy, Responded: true}
	outages := map[string]func(*fakeDevice){
		"lost packets": func(f *fakeDevice) { f.ignored = map[string]bool{"command": true} },
		"busy":         func(f *fakeDevice) { f.refused["command"] = busy },
		"cable":        func(f *fakeDevice) { f.link = linkDown },
	}
	random := rand.New(rand.NewPCG(36, 1))
	for name, spoil := range outages {
		for _, state := range []isa88.State{isa88.Holding, isa88.Stopping, isa88.Aborting} {
			duration := 2*time.Second + time.Duration(random.Int64N(int64(2*time.Minute)))
			t.Run(fmt.Sprintf("%s for %s in %s", name, duration, state), func(t *testing.T) {
				bubble(t, func(t *testing.T, s *site) {
					plc := s.commandMachine(stopsWith(write("command", "4")))
					plc.with(spoil)
					s.next(state)
					got := s.observeFor(duration+2*time.Second, plc)
					assert.Equal(t, notSafeAfter(0), got, "during the outage")
					plc.with(func(f *fakeDevice) {
						f.ignored = nil
						f.link = nil
						clear(f.refused)
					})
					assert.Equal(t, 1, s.observeFor(8*time.Second, plc).commands)
					assert.Equal(t, safeAfter(0), s.observeFor(time.Minute, plc))
				})
			})
		}
	}
}

// Req: E-05
func TestDeliveredCommandIsRepeatedThreeTimes(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		obey(plc, false)
		s.next(isa88.Holding)
		assert.Equal(t, observed{commands: 1, safeState: "Unknown", fed: true}, s.observeFor(7900*time.Millisecond, plc))
		assert.False(t, s.ReportedState().Applied, "the machine still has time")
		assert.Equal(t, notSafeAfter(1), s.observeFor(3*time.Second, plc))
		assert.True(t, s.ReportedState().Applied, "the state ends")
		assert.Equal(t, "m/state was not 11", s.ReportedState().Equipment.Message)
		assert.Equal(t, notSafeAfter(2), s.observeFor(longTime(), plc))

		s.next(isa88.Held, repeatedCommand)
		assert.Equal(t, notSafeAfter(1), s.observeFor(5*time.Second, plc), "a repeated HOLD")
		assert.Equal(t, notSafeAfter(3), s.observeFor(longTime(), plc))

		plc.cut()
		after(time.Minute)
		obey(plc, true)
		plc.restore()
		assert.Equal(t, notSafeAfter(1), s.observeFor(15*time.Second, plc), "a reconnect")
	})
}

// Req: E-05
func TestRefusedCommandIsReportedAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("code", "4"), write("command", "4")),
			tagEntry("m/code", "plc", commandWord))
		plc.with(func(f *fakeDevice) {
			f.refused["code"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
		})
		s.next(isa88.Holding)
		want := observed{safeState: "False", fed: true}
		assert.Equal(t, want, s.observeFor(2*time.Second, plc), "the strobe waits for its code")
		assert.Contains(t, s.ReportedState().Equipment.Message, "plc does not take its stop command")
		plc.with(func(f *fakeDevice) { clear(f.refused) })
		assert.Equal(t, safeAfter(1), s.observeFor(7*time.Second, plc))
	})
}

// Req: E-05
func TestMovingEquipmentIsStoppedAgainAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		s.next(isa88.Holding)
		require.Equal(t, safeAfter(1), s.observeFor(time.Minute, plc))
		for range 5 {
			plc.set("state", executes)
			assert.Equal(t, safeAfter(1), s.observeFor(5*time.Second, plc), "a local Unhold now and then")
			after(time.Minute)
		}
		for range 3 {
			plc.set("state", executes)
			assert.Equal(t, safeAfter(1), s.observeFor(5*time.Second, plc))
		}
		plc.set("state", executes)
		assert.Equal(t, notSafeAfter(0), s.observeFor(11*time.Second, plc), "the runtime does not fight a person")
	})
}

// Req: E-05
func TestBadQualityFeedbackClaimsNothing(t *testing.T) {
	for name, spoil := range map[string]func(*fakeDevice){
		"bad": func(f *fakeDevice) {
			f.refused["state"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
		},
		"wrong type": func(f *fakeDevice) { f.values["state"] = true },
		"slow":       func(f *fakeDevice) { f.delay = time.Hour },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.commandMachine(stopsWith(write("command", "4")))
				s.next(isa88.Holding)
				require.Equal(t, safeAfter(1), s.observeFor(2*time.Second, plc))
				obey(plc, false)
				plc.with(spoil)
				after(7100 * time.Millisecond)
				assert.Equal(t, runtimeapi.EquipmentUnobserved, s.ReportedState().Equipment.State)
				assert.Contains(t, s.ReportedState().Equipment.Message, "m/state has no good value")
			})
		})
	}
}

// Req: E-05
func TestEarlierReadingDoesNotShowSafeState(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		plc.set("state", stopped)
		plc.with(func(f *fakeDevice) {
			f.delay = 300 * time.Millisecond
			// A start that was on its way takes effect.
			f.onWrite = func(address string, _ any) {
				if address == "command" {
					f.values["state"] = executes
				}
			}
		})
		s.replacePod()
		s.next(isa88.Holding)
		for range 100 {
			after(50 * time.Millisecond)
			require.NotEqual(t, runtimeapi.EquipmentSafe, s.ReportedState().Equipment.State)
		}
	})
}

// The server refuses such a sequence.
//
// Req: E-05, E-08
func TestStopSequenceSwitchesNoOutputOn(t *testing.T) {
	until := `{"until":{"tag":"m/level","above":99,"timeout":"2s"}}`
	flush := `"sequences":{"stop":[` + write("valve", "50") + "," + write("size", "50") + "," + until + "," + write("command", "4") + `]}`
	for name, stop := range map[string]func(*site){
		"HOLD":          func(s *site) { s.next(isa88.Holding) },
		"STOP":          func(s *site) { s.next(isa88.Stopping) },
		"ABORT":         func(s *site) { s.next(isa88.Aborting) },
		"a new runtime": func(s *site) { s.replacePod(); s.next(isa88.Holding) },
		"completeWhen":  func(s *site) { s.device("uid-plc").set("level", uint16(61)) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.commandMachine(`"completeWhen":{"tag":"m/level","above":60},` + flush)
				obey(plc, false)
				stop(s)
				defer s.keepAlive()()
				after(2 * time.Minute)
				writes := plc.writes()
				assert.NotContains(t, writes, "=50")
				assert.Contains(t, writes, safeValues)
				assert.Equal(t, 4, strings.Count(writes, "command=4"), "although the until times out")
			})
		})
	}
}

// Req: E-08
func TestMissingSequenceUsesStop(t *testing.T) {
	logic := `"completeWhen":{"tag":"m/level","above":60},` +
		`"sequences":{"stop":[` + write("command", "3") + `,{"wait":"2s"},` + write("command", "4") + `]}`
	for name, tc := range map[string]struct {
		stop func(*site)
		want string
	}{
		"hold":     {func(s *site) { s.next(isa88.Holding) }, "3 4 H"},
		"complete": {func(s *site) { s.device("uid-plc").set("level", uint16(61)) }, "3 4 H"},
		"abort":    {func(s *site) { s.next(isa88.Aborting) }, "H 3 4"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(logic, time.Second)
				s.next(isa88.Running)
				after(time.Minute)
				tc.stop(s)
				after(time.Minute)
				assert.Equal(t, tc.want, commands(plc))
			})
		})
	}
}

// Req: E-05
func TestHoldKeepsItsOrderWithoutServer(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(overfill+","+stopsWith(write("pump", "0"), `{"wait":"3s"}`, write("valve", "0.0")), time.Second)
		s.next(isa88.Running)
		after(time.Minute)
		plc.set("level", uint16(93))
		after(2 * time.Second)
		assert.Equal(t, "pump=false", plc.writes())
		after(3 * time.Second)
		assert.Equal(t, "hold sequence done", s.sequence())
	})
}

// Req: E-05
func TestLateFailoverGivesNoNewTime(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		obey(plc, false)
		s.replacePod()
		s.next(isa88.Held)
		assert.Equal(t, notSafeAfter(1), s.observeFor(3*time.Second, plc))
	})
}

// Req: E-05
func TestOwnCommandRaisesNoAlarm(t *testing.T) {
	for name, send := range map[string]func(*site){
		"a new runtime":      func(s *site) { s.replacePod(); s.next(isa88.Held) },
		"a repeated command": func(s *site) { s.next(isa88.Held, repeatedCommand) },
		"STOP after HOLD":    func(s *site) { s.next(isa88.Stopping) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.commandMachine(stopsWith(write("command", "4")))
				s.next(isa88.Holding)
				s.next(isa88.Held)
				require.Equal(t, safeAfter(1), s.observeFor(5*time.Second, plc))
				obey(plc, false)
				send(s)
				// The machine passes through Stopping after its next scan.
				time.AfterFunc(600*time.Millisecond, func() { plc.set("state", uint16(7)) })
				time.AfterFunc(4*time.Second, func() { plc.set("state", stopped) })
				for range 60 {
					after(100 * time.Millisecond)
					require.NotEqual(t, runtimeapi.EquipmentNotSafe, s.ReportedState().Equipment.State)
				}
				assert.Equal(t, safeAfter(1), s.observeFor(5*time.Second, plc))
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
			bubble(t, func(t *testing.T, s *site) {
				plc := s.commandMachine(`"completeWhen":{"tag":"m/level","above":60},` +
					`"sequences":{"stop":[` + write("command", "4") + `],"complete":[` + write("command", "10") + `]}`)
				plc.with(func(f *fakeDevice) {
					f.values["level"] = uint16(61)
					f.onWrite = func(address string, value any) {
						if address == "command" && (tc.completes || value == uint16(4)) {
							time.AfterFunc(300*time.Millisecond, func() { plc.set("state", stopped) })
						}
					}
				})
				if tc.replaced {
					s.replacePod()
					s.next(isa88.Running)
				}
				defer s.keepAlive()()
				after(time.Minute)
				assert.Equal(t, tc.want, strings.TrimRight(outline(plc), " HR"))
				assert.Equal(t, "True", s.outputs.UnitStatus().SafeState)
			})
		})
	}
}

// Req: E-05
func TestStopFromIdleSendsOwnCommands(t *testing.T) {
	for skipped, want := range map[string]observed{"m/size": safeAfter(1), "m/command": {safeState: "Unknown", fed: true}} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.commandMachine(stopsWith(write("valve", "50"), write("command", "4")))
			s.next(isa88.Idle)
			s.next(isa88.Stopping, func(d *runtimeapi.DesiredState) {
				d.Steps = runtimeapi.StepsNone
				d.Skipped = []runtimeapi.TagKey{runtimeapi.ParseTagKey(skipped)}
			})
			assert.Equal(t, want, s.observeFor(2*time.Second, plc))
			assert.True(t, s.ReportedState().Applied)
		})
	}
}

// Req: E-05, S-11
func TestStopOfPreviousRuntimeIsNoticed(t *testing.T) {
	failover := inPhase(runtimeapi.PhaseFailover)
	for name, tc := range map[string]struct {
		play    func(s *site, stop func())
		noticed bool
	}{
		"while it may live":   {func(s *site, stop func()) { s.next(isa88.Running, failover); after(time.Minute); stop() }, true},
		"before the failover": {func(s *site, stop func()) { stop(); s.replacePod(); s.next(isa88.Running, failover) }, true},
		"no previous runtime": {func(_ *site, stop func()) { stop() }, false},
		"a slow restart": {func(s *site, stop func()) {
			stop()
			s.next(isa88.Held, failover)
			s.next(isa88.Running, failover)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.commandMachine(stopsWith(write("command", "4")))
				s.apply(strings.Replace(string(s.Config().File), `"period":"1h"`, `"period":"1s"`, 1))
				tc.play(s, func() { plc.set("state", stopped) })
				after(5 * time.Second)
				assert.Equal(t, tc.noticed, s.heldFor() == "System outputs")
			})
		})
	}
}

// Req: E-05
func TestProgramEndsOnlyWhenEquipmentIsSafe(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		obey(plc, false)
		s.next(isa88.Holding)
		time.AfterFunc(5*time.Second, func() { obey(plc, true) })
		began := time.Now()
		s.AwaitEnd(context.Background())
		assert.InDelta(t, 9+reportDelay.Seconds(), time.Since(began).Seconds(), 1.1, "after the first repetition")
	})
}

// Req: S-19
func TestHaltedDeviceConfirmsNothing(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		s.apply(strings.Replace(string(s.Config().File), `"protocol":"modbus","modbus"`, `"protocol":"ethernetip","ethernetip"`, 1))
		plc.with(func(f *fakeDevice) { f.checkResult = driver.CheckResult{Mode: driver.ModeStop} })
		after(5 * time.Second)
		s.next(isa88.Holding)
		after(12 * time.Second)
		assert.Regexp(t, "command=4.*"+safeValues, plc.writes())
		reported := s.ReportedState()
		assert.Zero(t, reported.Confirmed)
		assert.True(t, reported.Applied)
		assert.Equal(t, runtimeapi.EquipmentNotSafe, reported.Equipment.State)

		plc.with(func(f *fakeDevice) { f.checkResult = driver.CheckResult{Mode: driver.ModeRun} })
		after(8 * time.Second)
		assert.Regexp(t, "pump=false.*valve=0", plc.writes(), "the program may have loaded initial values")
		assert.Equal(t, "True", s.outputs.UnitStatus().SafeState)
	})
}

// Req: R-07
func TestOffDelayOfNotSafeBridgesSwings(t *testing.T) {
	for _, calm := range []time.Duration{2 * time.Second, 3 * time.Second, 4 * time.Second} {
		bubble(t, func(t *testing.T, s *site) {
			_, _, history := s.startBroker()
			s.apply(strings.TrimSuffix(publishingConfig(publishAll), "}") +
				`,"logic":{"safeWhen":[{"tag":"tank/level","below":1}],"safeWithin":"30s"}}`)
			swing := func(level float64, duration time.Duration, safeState string) {
				s.device("uid-sensor").set("level", level)
				after(duration)
				require.Equal(t, safeState, s.outputs.UnitStatus().SafeState)
			}
			s.putState(1, isa88.Holding, "e")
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
			after(6*time.Second - calm)
			assert.False(t, s.ReportedState().Stop.RecentlyMoved, calm)
			assert.Empty(t, publishedAlarms(t, history))
		})
	}
}
