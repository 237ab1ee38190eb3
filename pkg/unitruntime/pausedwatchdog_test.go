package unitruntime

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

const pumpOutput = `"dataType":"bool","access":"ReadWrite","safeValue":"false"`

// pumpStation is a drive whose flow ends 3 s after its stop, and a PLC whose watchdog also serves another Unit.
type pumpStation struct {
	drive, plc, meter *fakeDevice
	// expiries counts how often that watchdog has stood still for 2 s. The lock of plc guards it.
	expiries int
}

func (p *pumpStation) expectNeighbourRuns(t *testing.T) {
	t.Helper()
	p.plc.with(func(*fakeDevice) { assert.Zero(t, p.expiries, "the watchdog of the PLC has expired") })
}

// withPumpStation runs a test with a running pump, for each way to stop it and each place of its flow meter.
func withPumpStation(t *testing.T, test func(t *testing.T, s *site, p *pumpStation)) {
	const safeWhen = `"safeWhen":[{"tag":"m/flow","below":1}]`
	for name, tc := range map[string]struct{ logic, tag string }{
		"safe value": {safeWhen, tagEntry("m/pump", "drive", pumpOutput)},
		"command":    {safeWhen + "," + stopsWith(write("command", "4")), tagEntry("m/command", "drive", commandWord)},
	} {
		for _, meter := range []string{"drive", "plc"} {
			t.Run(name+", meter at the "+meter, func(t *testing.T) {
				bubble(t, func(t *testing.T, s *site) {
					p := &pumpStation{drive: s.device("uid-drive"), plc: s.device("uid-plc"), meter: s.device("uid-" + meter)}
					p.drive.set("pump", true)
					s.switchedOn("pump", "true")
					p.meter.set("flow", uint16(8))
					p.drive.onWrite = func(address string, _ any) {
						if address != "alive" {
							time.AfterFunc(3*time.Second, func() { p.meter.set("flow", uint16(0)) })
						}
					}
					timeout := time.AfterFunc(time.Hour, func() { p.plc.with(func(*fakeDevice) { p.expiries++ }) })
					p.plc.onWrite = func(string, any) { timeout.Reset(2 * time.Second) }
					s.runDevices([]string{moduleEntry("drive", 1), moduleEntry("plc", 1)}, tc.logic, tc.tag, tagEntry("m/flow", meter, ""),
						tagEntry("a/alive", "drive", watchdogBit), tagEntry("b/alive", "plc", watchdogBit))
					test(t, s, p)
				})
			})
		}
	}
}

// Req: S-23
func TestStopAfterLostLinkDoesNotLatch(t *testing.T) {
	for _, gap := range []time.Duration{11500 * time.Millisecond, 15 * time.Second, 47 * time.Second} {
		withPumpStation(t, func(t *testing.T, s *site, p *pumpStation) {
			p.drive.cut()
			s.next(isa88.Holding)
			assert.Equal(t, notSafeAfter(0), s.observeFor(gap+time.Second, p.plc), "the clock pauses the watchdogs")
			p.drive.restore()
			assert.Equal(t, safeAfter(0), s.observeFor(20*time.Second, p.plc))
			s.next(isa88.Restarting)
			assert.True(t, s.observeFor(5*time.Second, p.drive).fed)
			assert.Nil(t, s.ReportedState().LocalDecision)
		})
	}
}

// The machine has stopped by itself during the gap. It passes through Stopping when it gets the command that it has missed.
//
// Req: S-23
//
//test:extended
func TestReactionToLateStopDoesNotLatch(t *testing.T) {
	for gap := time.Second; gap < 30*time.Second; gap += gap / 25 {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.commandMachine(stopsWith(write("command", "4")))
			// Let the gaps begin at different times between two readings.
			after(7 * gap % time.Second)
			react := sync.OnceFunc(func() {
				time.AfterFunc(200*time.Millisecond, func() { plc.set("state", uint16(7)) })
				time.AfterFunc(3*time.Second, func() { plc.set("state", stopped) })
			})
			plc.cut()
			s.next(isa88.Stopping)
			after(gap)
			plc.with(func(f *fakeDevice) {
				f.values["state"] = stopped
				f.onWrite = func(address string, _ any) {
					if address == "command" {
						react()
					}
				}
			})
			plc.restore()
			assert.Equal(t, "True", s.observeFor(time.Minute, plc).safeState, "gap of %s", gap)
		})
	}
}

// Req: S-23
func TestNoiseAtRestStopsNoWatchdog(t *testing.T) {
	withPumpStation(t, func(t *testing.T, s *site, p *pumpStation) {
		s.next(isa88.Stopping)
		after(12 * time.Second)
		for range 12 {
			p.meter.set("flow", uint16(1))
			after(1300 * time.Millisecond)
			require.Equal(t, "False", s.outputs.UnitStatus().SafeState)
			p.meter.set("flow", uint16(0))
			require.Equal(t, safeAfter(0), s.observeFor(65*time.Second, p.plc))
		}
		p.expectNeighbourRuns(t)
	})
}

// Req: S-23
func TestCyclingEquipmentLatches(t *testing.T) {
	withPumpStation(t, func(t *testing.T, s *site, p *pumpStation) {
		s.next(isa88.Stopping)
		for range 5 {
			after(20 * time.Second)
			p.meter.set("flow", uint16(8))
			after(3 * time.Second)
			p.meter.set("flow", uint16(0))
		}
		assert.Equal(t, notSafeAfter(0), s.observeFor(2*time.Minute, p.plc))
	})
}

// Req: S-23
func TestConfirmedStopOutlivesMainSwitchAndRuntime(t *testing.T) {
	withPumpStation(t, func(t *testing.T, s *site, p *pumpStation) {
		s.next(isa88.Stopping)
		after(6 * time.Second)
		require.Equal(t, v1alpha1.StopConfirmed, s.ReportedState().Stop.State)
		stored := func(d *runtimeapi.DesiredState) { d.Stop = v1alpha1.StopConfirmed }
		s.next(isa88.Stopped)
		for step, do := range []func(){p.drive.cut, s.restartProgram, s.replacePod, p.drive.restore} {
			do()
			s.next(isa88.Stopped, stored)
			for range 200 {
				after(200 * time.Millisecond)
				require.NotEqual(t, "False", s.outputs.UnitStatus().SafeState, "step %d", step)
				require.False(t, s.ReportedState().Stop.Paused, "step %d: CLEAR would only cancel the confirmation", step)
			}
			if step < 3 && p.meter == p.drive {
				assert.Equal(t, "Unknown", s.outputs.UnitStatus().SafeState, "step %d", step)
			}
		}
		assert.Equal(t, "True", s.outputs.UnitStatus().SafeState)
		p.expectNeighbourRuns(t)
	})
}

// Req: S-23
func TestHaltedDeviceCancelsConfirmedStop(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		s.apply(strings.Replace(string(s.Config().File), `"protocol":"modbus","modbus"`, `"protocol":"ethernetip","ethernetip"`, 1))
		s.next(isa88.Holding)
		require.Equal(t, safeAfter(1), s.observeFor(time.Minute, plc))
		plc.with(func(f *fakeDevice) { f.checkResult = driver.CheckResult{Mode: driver.ModeStop} })
		assert.Equal(t, notSafeAfter(1), s.observeFor(7*time.Second, plc))
		assert.Empty(t, s.ReportedState().Stop.State, "safeWithin begins again")
		after(time.Minute)
		assert.Equal(t, v1alpha1.StopOverdue, s.ReportedState().Stop.State)
		assert.Nil(t, s.ReportedState().FailedStop)
	})
}

// The motor never responds to its safe value, so only its start by the watchdog can latch.
//
// Req: S-23
func TestStartAfterPauseLatchesAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		motor := s.runAway(safeWhenStopped, tagEntry("m/state", "plc", ""), tagEntry("m/pump", "plc", pumpOutput))
		motor.with(func(f *fakeDevice) { f.ignored = map[string]bool{"pump": true} })
		s.next(isa88.Holding)
		after(2 * time.Minute)
		motor.expect(t, 1, "HOLD")
		assert.NotNil(t, s.ReportedState().FailedStop)
	})
}

// Req: S-23
func TestClearRecoversCouplerThatNeedsItsWatchdog(t *testing.T) {
	for name, output := range map[string]string{
		"readable":     pumpOutput,
		"written once": pumpOutput + `,"onDifference":"Report"`,
		"write-only":   `"dataType":"bool","access":"Write","safeValue":"false"`,
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				coupler := s.device("uid-rio")
				coupler.set("pump", true)
				s.switchedOn("pump", "true")
				s.runDevices([]string{moduleEntry("rio", 1)}, `"safeWithin":"8s"`,
					tagEntry("m/pump", "rio", output), tagEntry("m/alive", "rio", watchdogBit))
				coupler.cut()
				s.next(isa88.Holding)
				after(30 * time.Second)
				assert.False(t, s.ReportedState().Stop.Paused, "CLEAR cannot help a lost device")
				coupler.with(func(f *fakeDevice) {
					f.refused["pump"] = deviceRefusal
					f.onWrite = func(string, any) { clear(f.refused) }
				})
				coupler.restore()
				require.Equal(t, notSafeAfter(0), s.observeFor(time.Minute, coupler))
				reported := s.ReportedState()
				assert.True(t, reported.Stop.Paused)
				assert.Empty(t, reported.Stop.Contradiction, "CLEAR needs no override")
				s.next(isa88.Holding, cleared(reported.FailedStop))
				assert.Equal(t, safeAfter(0), s.observeFor(time.Minute, coupler))
				coupler.with(func(f *fakeDevice) { assert.Equal(t, false, f.values["pump"]) })
			})
		})
	}
}

// Req: S-23
func TestClearEndsPauseOnlyForSafeWithin(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		plc.with(func(f *fakeDevice) { f.refused["state"] = deviceRefusal })
		s.next(isa88.Holding)
		require.Equal(t, notSafeAfter(4), s.observeFor(time.Minute, plc))
		s.next(isa88.Held, cleared(nil))
		assert.Equal(t, observed{commands: 1, safeState: "False", fed: true}, s.observeFor(7900*time.Millisecond, plc))
		assert.False(t, s.observeFor(2*time.Second, plc).fed)
		state := s.ReportedState().Stop.State
		s.replacePod()
		s.next(isa88.Held, cleared(nil), func(d *runtimeapi.DesiredState) { d.Stop = state })
		after(time.Minute)
		assert.NotContains(t, plc.writes(), "alive", "a new runtime")
	})
}

// Req: S-23
func TestReactionToStopOfClearDoesNotLatch(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		obey(plc, false)
		s.next(isa88.Holding)
		after(time.Minute)
		assert.Equal(t, "m/state is not 11", s.ReportedState().Stop.Contradiction, "CLEAR needs override")
		plc.set("state", stopped)
		s.observeFor(3*time.Second, plc)
		assert.Empty(t, s.ReportedState().Stop.Contradiction)
		s.next(isa88.Held, cleared(s.ReportedState().FailedStop))
		time.AfterFunc(600*time.Millisecond, func() { plc.set("state", uint16(7)) })
		time.AfterFunc(4*time.Second, func() { plc.set("state", stopped) })
		assert.Equal(t, safeAfter(1), s.observeFor(time.Minute, plc))
	})
}

// Req: S-23
func TestOnlyReadHeartbeatCancelsConfirmedStop(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		var beat uint16
		plc.set("holding:9", beat)
		const heartbeat = `"heartbeat":{"address":"holding:9","dataType":"uint16","timeout":"3s"},`
		s.apply(strings.Replace(string(s.Config().File), `"protocol":`, heartbeat+`"protocol":`, 1))
		runUntil := func(want string) {
			for range 200 {
				beat++
				plc.set("holding:9", beat)
				after(200 * time.Millisecond)
				require.NotEqual(t, "False", s.outputs.UnitStatus().SafeState)
			}
			require.Equal(t, want, s.outputs.UnitStatus().SafeState)
		}
		s.next(isa88.Stopping)
		runUntil("True")
		plc.cut()
		runUntil("Unknown")
		plc.restore()
		runUntil("True")
		assert.Equal(t, "False", s.observeFor(10*time.Second, plc).safeState, "the heartbeat stands still")
	})
}

// The machine has stopped by itself during the gap. Its state is read before the stop command that it has missed arrives.
//
// Req: S-13, S-23
func TestConfirmationWaitsForMissedStopCommand(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.device("uid-plc")
		plc.set("state", executes)
		s.runDevices([]string{moduleEntry("plc", 1)}, safeWhenStopped+","+stopsWith(write("command", "4")),
			tagEntry("m/command", "plc", commandWord), tagEntry("m/state", "plc", ""))
		plc.cut()
		s.next(isa88.Holding)
		after(time.Minute)
		plc.set("state", stopped)
		arrives := make(chan struct{})
		plc.with(func(f *fakeDevice) { f.writeHangs = arrives })
		plc.restore()
		time.AfterFunc(3*time.Second, func() { close(arrives) })
		var wasSafe bool
		for range 2000 {
			after(10 * time.Millisecond)
			safe := s.outputs.UnitStatus().SafeState == "True"
			require.False(t, wasSafe && !safe, "the confirmation was withdrawn")
			wasSafe = safe
		}
		assert.True(t, wasSafe)
	})
}
