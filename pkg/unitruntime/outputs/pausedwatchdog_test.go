package outputs_test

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
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

const pumpOutput = `"dataType":"bool","access":"ReadWrite","safeValue":"false"`

// pumpStation is a drive whose flow ends 3 s after its stop, and a PLC whose watchdog also serves another Unit.
type pumpStation struct {
	drive, plc, meter *FakeDevice
	// expiries counts how often that watchdog has stood still for 2 s. The lock of plc guards it.
	expiries int
}

func (p *pumpStation) expectNeighbourRuns(t *testing.T) {
	t.Helper()
	p.plc.With(func(*FakeDevice) { assert.Zero(t, p.expiries, "the watchdog of the PLC has expired") })
}

// withPumpStation runs a test with a running pump, for each way to stop it and each place of its flow meter.
func withPumpStation(t *testing.T, test func(t *testing.T, s *Site, p *pumpStation)) {
	const safeWhen = `"safeWhen":[{"tag":"m/flow","below":1}]`
	for name, tc := range map[string]struct{ logic, tag string }{
		"safe value": {safeWhen, TagEntry("m/pump", "drive", pumpOutput)},
		"command":    {safeWhen + "," + stopsWith(WriteStep("command", "4")), TagEntry("m/command", "drive", CommandWord)},
	} {
		for _, meter := range []string{"drive", "plc"} {
			t.Run(name+", meter at the "+meter, func(t *testing.T) {
				Bubble(t, func(t *testing.T, s *Site) {
					p := &pumpStation{drive: s.Device("uid-drive"), plc: s.Device("uid-plc"), meter: s.Device("uid-" + meter)}
					p.drive.Set("pump", true)
					s.SwitchedOn("pump", "true")
					p.meter.Set("flow", uint16(8))
					p.drive.OnWrite = func(address string, _ any) {
						if address != "alive" {
							time.AfterFunc(3*time.Second, func() { p.meter.Set("flow", uint16(0)) })
						}
					}
					timeout := time.AfterFunc(time.Hour, func() { p.plc.With(func(*FakeDevice) { p.expiries++ }) })
					p.plc.OnWrite = func(string, any) { timeout.Reset(2 * time.Second) }
					s.RunDevices([]string{ModuleEntry("drive", 1), ModuleEntry("plc", 1)}, tc.logic, tc.tag, TagEntry("m/flow", meter, ""),
						TagEntry("a/alive", "drive", WatchdogBit), TagEntry("b/alive", "plc", WatchdogBit))
					test(t, s, p)
				})
			})
		}
	}
}

// Req: S-23
func TestStopAfterLostLinkDoesNotLatch(t *testing.T) {
	for _, gap := range []time.Duration{11500 * time.Millisecond, 15 * time.Second, 47 * time.Second} {
		withPumpStation(t, func(t *testing.T, s *Site, p *pumpStation) {
			p.drive.Cut()
			s.Next(isa88.Holding)
			assert.Equal(t, notSafeAfter(0), s.ObserveFor(gap+time.Second, p.plc), "the clock pauses the watchdogs")
			p.drive.Restore()
			assert.Equal(t, safeAfter(0), s.ObserveFor(20*time.Second, p.plc))
			s.Next(isa88.Restarting)
			assert.True(t, s.ObserveFor(5*time.Second, p.drive).Fed)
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
		Bubble(t, func(t *testing.T, s *Site) {
			plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
			// Let the gaps begin at different times between two readings.
			After(7 * gap % time.Second)
			react := sync.OnceFunc(func() {
				time.AfterFunc(200*time.Millisecond, func() { plc.Set("state", uint16(7)) })
				time.AfterFunc(3*time.Second, func() { plc.Set("state", Stopped) })
			})
			plc.Cut()
			s.Next(isa88.Stopping)
			After(gap)
			plc.With(func(f *FakeDevice) {
				f.Values["state"] = Stopped
				f.OnWrite = func(address string, _ any) {
					if address == "command" {
						react()
					}
				}
			})
			plc.Restore()
			assert.Equal(t, "True", s.ObserveFor(time.Minute, plc).SafeState, "gap of %s", gap)
		})
	}
}

// Req: S-23
func TestNoiseAtRestStopsNoWatchdog(t *testing.T) {
	withPumpStation(t, func(t *testing.T, s *Site, p *pumpStation) {
		s.Next(isa88.Stopping)
		After(12 * time.Second)
		for range 12 {
			p.meter.Set("flow", uint16(1))
			After(1300 * time.Millisecond)
			require.Equal(t, "False", s.Outputs().UnitStatus().SafeState)
			p.meter.Set("flow", uint16(0))
			require.Equal(t, safeAfter(0), s.ObserveFor(65*time.Second, p.plc))
		}
		p.expectNeighbourRuns(t)
	})
}

// Req: S-23
func TestCyclingEquipmentLatches(t *testing.T) {
	withPumpStation(t, func(t *testing.T, s *Site, p *pumpStation) {
		s.Next(isa88.Stopping)
		for range 5 {
			After(20 * time.Second)
			p.meter.Set("flow", uint16(8))
			After(3 * time.Second)
			p.meter.Set("flow", uint16(0))
		}
		assert.Equal(t, notSafeAfter(0), s.ObserveFor(2*time.Minute, p.plc))
	})
}

// Req: S-23
func TestConfirmedStopOutlivesMainSwitchAndRuntime(t *testing.T) {
	withPumpStation(t, func(t *testing.T, s *Site, p *pumpStation) {
		s.Next(isa88.Stopping)
		After(6 * time.Second)
		require.Equal(t, v1alpha1.StopConfirmed, s.ReportedState().Stop.State)
		stored := func(d *runtimeapi.DesiredState) { d.Stop = v1alpha1.StopConfirmed }
		s.Next(isa88.Stopped)
		for step, do := range []func(){p.drive.Cut, s.RestartProgram, s.ReplacePod, p.drive.Restore} {
			do()
			s.Next(isa88.Stopped, stored)
			for range 200 {
				After(200 * time.Millisecond)
				require.NotEqual(t, "False", s.Outputs().UnitStatus().SafeState, "step %d", step)
				require.False(t, s.ReportedState().Stop.Paused, "step %d: CLEAR would only cancel the confirmation", step)
			}
			if step < 3 && p.meter == p.drive {
				assert.Equal(t, "Unknown", s.Outputs().UnitStatus().SafeState, "step %d", step)
			}
		}
		assert.Equal(t, "True", s.Outputs().UnitStatus().SafeState)
		p.expectNeighbourRuns(t)
	})
}

// Req: S-23
func TestHaltedDeviceCancelsConfirmedStop(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		s.Configure(strings.Replace(string(s.Config().File), `"protocol":"modbus","modbus"`, `"protocol":"ethernetip","ethernetip"`, 1))
		s.Next(isa88.Holding)
		require.Equal(t, safeAfter(1), s.ObserveFor(time.Minute, plc))
		plc.With(func(f *FakeDevice) { f.CheckResult = driver.CheckResult{Mode: driver.ModeStop} })
		assert.Equal(t, notSafeAfter(1), s.ObserveFor(7*time.Second, plc))
		assert.Empty(t, s.ReportedState().Stop.State, "safeWithin begins again")
		After(time.Minute)
		assert.Equal(t, v1alpha1.StopOverdue, s.ReportedState().Stop.State)
		assert.Nil(t, s.ReportedState().FailedStop)
	})
}

// The motor never responds to its safe value, so only its start by the watchdog can latch.
//
// Req: S-23
func TestStartAfterPauseLatchesAtOnce(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		motor := s.RunAway(safeWhenStopped, TagEntry("m/state", "plc", ""), TagEntry("m/pump", "plc", pumpOutput))
		motor.With(func(f *FakeDevice) { f.Ignored = map[string]bool{"pump": true} })
		s.Next(isa88.Holding)
		After(2 * time.Minute)
		motor.Expect(t, 1, "HOLD")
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
			Bubble(t, func(t *testing.T, s *Site) {
				coupler := s.Device("uid-rio")
				coupler.Set("pump", true)
				s.SwitchedOn("pump", "true")
				s.RunDevices([]string{ModuleEntry("rio", 1)}, `"safeWithin":"8s"`,
					TagEntry("m/pump", "rio", output), TagEntry("m/alive", "rio", WatchdogBit))
				coupler.Cut()
				s.Next(isa88.Holding)
				After(30 * time.Second)
				assert.False(t, s.ReportedState().Stop.Paused, "CLEAR cannot help a lost device")
				coupler.With(func(f *FakeDevice) {
					f.Refused["pump"] = deviceRefusal
					f.OnWrite = func(string, any) { clear(f.Refused) }
				})
				coupler.Restore()
				require.Equal(t, notSafeAfter(0), s.ObserveFor(time.Minute, coupler))
				reported := s.ReportedState()
				assert.True(t, reported.Stop.Paused)
				assert.Empty(t, reported.Stop.Contradiction, "CLEAR needs no override")
				s.Next(isa88.Holding, Cleared(reported.FailedStop))
				assert.Equal(t, safeAfter(0), s.ObserveFor(time.Minute, coupler))
				coupler.With(func(f *FakeDevice) { assert.Equal(t, false, f.Values["pump"]) })
			})
		})
	}
}

// Req: S-23
func TestClearEndsPauseOnlyForSafeWithin(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		plc.With(func(f *FakeDevice) { f.Refused["state"] = deviceRefusal })
		s.Next(isa88.Holding)
		require.Equal(t, notSafeAfter(4), s.ObserveFor(time.Minute, plc))
		s.Next(isa88.Held, Cleared(nil))
		assert.Equal(t, Observed{Commands: 1, SafeState: "False", Fed: true}, s.ObserveFor(7900*time.Millisecond, plc))
		assert.False(t, s.ObserveFor(2*time.Second, plc).Fed)
		state := s.ReportedState().Stop.State
		s.ReplacePod()
		s.Next(isa88.Held, Cleared(nil), func(d *runtimeapi.DesiredState) { d.Stop = state })
		After(time.Minute)
		assert.NotContains(t, plc.Writes(), "alive", "a new runtime")
	})
}

// Req: S-23
func TestReactionToStopOfClearDoesNotLatch(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		obey(plc, false)
		s.Next(isa88.Holding)
		After(time.Minute)
		assert.Equal(t, "m/state is not 11", s.ReportedState().Stop.Contradiction, "CLEAR needs override")
		plc.Set("state", Stopped)
		s.ObserveFor(3*time.Second, plc)
		assert.Empty(t, s.ReportedState().Stop.Contradiction)
		s.Next(isa88.Held, Cleared(s.ReportedState().FailedStop))
		time.AfterFunc(600*time.Millisecond, func() { plc.Set("state", uint16(7)) })
		time.AfterFunc(4*time.Second, func() { plc.Set("state", Stopped) })
		assert.Equal(t, safeAfter(1), s.ObserveFor(time.Minute, plc))
	})
}

// Req: S-23
func TestOnlyReadHeartbeatCancelsConfirmedStop(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		var beat uint16
		plc.Set("holding:9", beat)
		const heartbeat = `"heartbeat":{"address":"holding:9","dataType":"uint16","timeout":"3s"},`
		s.Configure(strings.Replace(string(s.Config().File), `"protocol":`, heartbeat+`"protocol":`, 1))
		runUntil := func(want string) {
			for range 200 {
				beat++
				plc.Set("holding:9", beat)
				After(200 * time.Millisecond)
				require.NotEqual(t, "False", s.Outputs().UnitStatus().SafeState)
			}
			require.Equal(t, want, s.Outputs().UnitStatus().SafeState)
		}
		s.Next(isa88.Stopping)
		runUntil("True")
		plc.Cut()
		runUntil("Unknown")
		plc.Restore()
		runUntil("True")
		assert.Equal(t, "False", s.ObserveFor(10*time.Second, plc).SafeState, "the heartbeat stands still")
	})
}

// The machine has stopped by itself during the gap. Its state is read before the stop command that it has missed arrives.
//
// Req: S-13, S-23
func TestConfirmationWaitsForMissedStopCommand(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Device("uid-plc")
		plc.Set("state", Executes)
		s.RunDevices([]string{ModuleEntry("plc", 1)}, safeWhenStopped+","+stopsWith(WriteStep("command", "4")),
			TagEntry("m/command", "plc", CommandWord), TagEntry("m/state", "plc", ""))
		plc.Cut()
		s.Next(isa88.Holding)
		After(time.Minute)
		plc.Set("state", Stopped)
		arrives := make(chan struct{})
		plc.With(func(f *FakeDevice) { f.WriteHangs = arrives })
		plc.Restore()
		time.AfterFunc(3*time.Second, func() { close(arrives) })
		var wasSafe bool
		for range 2000 {
			After(10 * time.Millisecond)
			safe := s.Outputs().UnitStatus().SafeState == "True"
			require.False(t, wasSafe && !safe, "the confirmation was withdrawn")
			wasSafe = safe
		}
		assert.True(t, wasSafe)
	})
}
