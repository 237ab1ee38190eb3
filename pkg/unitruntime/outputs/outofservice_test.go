package outputs_test

import (
	"fmt"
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

// outOfService takes the first IOModule of a config file, or the entry of one, out of service.
func outOfService(config string, duration time.Duration) string {
	until := time.Now().Add(duration).UTC().Format(time.RFC3339)
	return strings.Replace(config, `"spec"`, fmt.Sprintf(`"outOfServiceUntil":%q,"spec"`, until), 1)
}

// Req: S-12, A-13
func TestDeviceOutOfServiceCausesNoLocalDecision(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		stop := s.KeepAlive()
		io, drive := Plant(s)
		s.SwitchedOn("set", "500")
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1), outOfService(ModuleEntry("drive", 2), 5*time.Minute)},
			TagEntry("m/set", "io", `"dataType":"int16","access":"ReadWrite","safeValue":"25"`),
			TagEntry("m/speed", "drive", `"dataType":"uint16","access":"ReadWrite","safeValue":"0"`)))
		assert.Equal(t, 1, s.Opened["uid-drive"])
		s.PutState(1, isa88.Idle, "")
		s.PutState(2, isa88.Running, "")
		drive.Cut()
		stop()
		After(4 * time.Minute)
		r := s.ReportedState()
		require.Nil(t, r.LocalDecision)
		require.Empty(t, io.Writes())
		After(2 * time.Minute)
		r = s.ReportedState()
		require.NotNil(t, r.LocalDecision)
		assert.Equal(t, "set=25", io.Writes())
	})
}

// Req: S-12
func TestFeedbackOutOfServiceRefusesNoStart(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Device("uid-pump").Cut()
		s.RunDevices([]string{outOfService(ModuleEntry("pump", 1), time.Hour)}, `"safeWhen":[{"tag":"m/speed","below":1}]`,
			TagEntry("m/speed", "pump", ""))
		s.Next(isa88.Held, Checks(v1alpha1.CommandRestart))
		After(time.Second)
		result := s.ReportedState().Permissive
		require.NotNil(t, result)
		assert.Empty(t, result.Blockers)
	})
}

// Req: S-12
func TestHoldIsAppliedWithoutDeviceOutOfService(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		drive := s.Device("uid-drive")
		drive.Ignored = map[string]bool{"speed": true}
		config := ConfigFile([]string{ModuleEntry("drive", 1)},
			TagEntry("m/speed", "drive", `"dataType":"uint16","access":"Write","safeValue":"0"`))
		s.Configure(config)
		s.PutState(1, isa88.Holding, "e")
		After(30 * time.Second)
		require.False(t, s.ReportedState().Applied, "have an applied desired state without its safe value, want it not applied")
		s.Configure(outOfService(config, time.Hour))
		r := s.ReportedState()
		assert.True(t, r.Applied, "want an applied desired state")
		assert.Len(t, r.Outstanding, 1)
		drive.With(func(f *FakeDevice) { delete(f.Ignored, "speed") })
		After(time.Minute)
		assert.Equal(t, "speed=0", drive.Writes(), "the pending stop")
	})
}

// storedService returns the change of a server that has stored what the runtime reports now about devices out of service.
func storedService(s *Site) func(*runtimeapi.DesiredState) {
	stored := s.ReportedState().OutOfService
	return func(d *runtimeapi.DesiredState) { d.OutOfService = stored }
}

func wantPendingStop(s *Site, want v1alpha1.PendingStopState) {
	s.T.Helper()
	require.Equal(s.T, []v1alpha1.DeviceOutOfService{{Name: "plc", PendingStop: want}}, s.ReportedState().OutOfService)
}

// missStop stops a Unit whose running machine is cut off, and takes that out of service.
func missStop(s *Site, duration time.Duration) *FakeDevice {
	plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
	operate(s, "pump", "true")
	plc.Cut()
	s.Next(isa88.Stopping)
	After(30 * time.Second)
	s.Configure(outOfService(string(s.Config().File), duration))
	After(2 * time.Second)
	wantPendingStop(s, v1alpha1.PendingStopPending)
	reported := s.ReportedState()
	require.True(s.T, reported.AtGoal(), "a dead device must not block RESET")
	require.EqualValues(s.T, "Unknown", reported.SafeState())
	return plc
}

// Req: E-13
func TestPendingStopPrecedesWatchdogInEachState(t *testing.T) {
	for _, state := range []isa88.State{isa88.Stopped, isa88.Idle, isa88.Running} {
		for _, loss := range []string{"none", "program", "pod"} {
			for _, duration := range []time.Duration{time.Minute, time.Hour} {
				if state == isa88.Running && duration == time.Minute {
					continue // the failed device would hold the Unit
				}
				t.Run(fmt.Sprint(state, " ", loss, " ", duration), func(t *testing.T) {
					Bubble(t, func(t *testing.T, s *Site) {
						plc := missStop(s, duration)
						stored := storedService(s)
						s.Next(state, stored)
						switch loss {
						case "program":
							s.RestartProgram()
						case "pod":
							s.ReplacePod()
						}
						s.Next(state, stored)
						After(2 * time.Minute)
						plc.Writes()
						plc.Restore()
						After(30 * time.Second)
						first, later, fed := strings.Cut(plc.Writes(), "alive")
						assert.True(t, fed)
						assert.Contains(t, first, "command=4")
						assert.Contains(t, first, "pump=false")
						assert.NotRegexp(t, "command|pump", later)
						assert.Nil(t, s.ReportedState().LocalDecision)
						events, _ := s.TakeEvents()
						// In Stopped, a device that is back in service takes the Unit's own stop instead.
						if state != isa88.Stopped || duration == time.Hour {
							assert.Equal(t, 1, strings.Count(strings.Join(events, ","), "Stop/Ended plc"), events)
						}
					})
				})
			}
		}
	}
}

// Neither the override nor a sensor reminds the new runtime of the stop.
//
// Req: E-13
func TestNewRuntimeInheritsPendingStop(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := missStop(s, 10*time.Second)
		stored := storedService(s)
		s.Next(isa88.Idle, stored)
		After(10 * time.Second)
		s.ReplacePod()
		s.Next(isa88.Idle, stored)
		plc.Set("state", Stopped)
		plc.Writes()
		plc.Restore()
		After(30 * time.Second)
		assert.Contains(t, plc.Writes(), "command=4")
	})
}

// Req: E-13
func TestRestartedRuntimeSendsPendingStopWithoutServer(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := missStop(s, time.Hour)
		s.Next(isa88.Idle, storedService(s))
		s.RestartProgram()
		plc.Restore()
		After(30 * time.Second)
		assert.Contains(t, plc.Writes(), "command=4")
		wantPendingStop(s, v1alpha1.PendingStopPending)
		s.Next(isa88.Idle, storedService(s))
		After(30 * time.Second)
		wantPendingStop(s, "")
	})
}

// Req: E-13, E-08
func TestStartByWatchdogLatchesOutOfService(t *testing.T) {
	for _, state := range []isa88.State{isa88.Stopped, isa88.Idle, isa88.Running} {
		for address, value := range map[string]any{"state": Executes, "pump": true} {
			t.Run(fmt.Sprint(state, " ", address), func(t *testing.T) {
				Bubble(t, func(t *testing.T, s *Site) {
					plc := missStop(s, time.Hour)
					s.Next(state, storedService(s))
					plc.Set("state", Stopped)
					plc.With(func(f *FakeDevice) {
						f.OnWrite = func(written string, _ any) {
							if written == "alive" {
								f.Values[address] = value
							}
						}
					})
					plc.Writes()
					plc.Restore()
					After(2 * time.Minute)
					assert.LessOrEqual(t, strings.Count(plc.Writes(), "alive"), 2)
					failed := s.ReportedState().FailedStop
					require.NotNil(t, failed)

					obey(plc, true)
					s.Next(isa88.Stopped)
					After(time.Minute)
					assert.NotContains(t, plc.Writes(), "alive")
					s.Next(isa88.Stopped, Cleared(failed))
					assert.Equal(t, safeAfter(1), s.ObserveFor(time.Minute, plc))
					wantPendingStop(s, "")
				})
			})
		}
	}
}

// Req: E-13, E-08
func TestLatchedDeviceLeavesServiceOnProbation(t *testing.T) {
	withRunaway(t, func(t *testing.T, s *Site, motor *Runaway, failed *v1alpha1.FailedStop) {
		s.Configure(outOfService(string(s.Config().File), time.Hour))
		After(time.Minute)
		s.Next(isa88.Held, Cleared(failed))
		After(2 * time.Minute)
		if motor.Refused["command"] != nil {
			motor.Expect(t, 0, "a device that refuses its stop gets no watchdog")
			wantPendingStop(s, v1alpha1.PendingStopOverdue)
			return
		}
		motor.Expect(t, 1, "CLEAR")
		assert.NotNil(t, s.ReportedState().FailedStop)
	})
}

// Req: E-13
func TestIgnoredPendingStopGetsNoWatchdog(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := missStop(s, time.Hour)
		s.Next(isa88.Idle)
		obey(plc, false)
		plc.Restore()
		assert.Equal(t, Observed{Commands: 4}, s.ObserveFor(5*time.Minute, plc))
		wantPendingStop(s, v1alpha1.PendingStopOverdue)

		s.Next(isa88.Idle, bypassOf("m/state", time.Hour))
		assert.Equal(t, Observed{Fed: true}, s.ObserveFor(time.Minute, plc), "only the sensor was wrong")
		wantPendingStop(s, "")
	})
}

// Req: E-13, S-12
func TestStoppedDeviceIsLeftToPeople(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		s.Next(isa88.Holding)
		require.Equal(t, safeAfter(1), s.ObserveFor(3*time.Second, plc))
		inService := string(s.Config().File)
		s.Configure(outOfService(inService, time.Hour))
		require.Equal(t, safeAfter(0), s.ObserveFor(3*time.Second, plc))
		wantPendingStop(s, "")
		stored := storedService(s)

		plc.Set("state", Executes)
		plc.Set("pump", true)
		assert.Equal(t, Observed{SafeState: "Unknown", Fed: true}, s.ObserveFor(time.Minute, plc))
		s.ReplacePod()
		for _, state := range []isa88.State{isa88.Held, isa88.Held, isa88.Running, isa88.Stopping, isa88.Aborting} {
			s.Next(state, stored, RepeatedCommand)
			for _, tag := range []string{"m/valve", "m/size", "m/command"} {
				result, _ := s.WriteTag(tag, "5")
				assert.False(t, result.Done, tag)
			}
			After(time.Minute)
			assert.Regexp(t, `^(alive=\w+ ?)+$`, plc.Writes(), state)
			assert.True(t, s.ReportedState().Applied, state)
		}

		s.Configure(inService)
		assert.Equal(t, safeAfter(1), s.ObserveFor(5*time.Second, plc), "back in service, and still running")
	})
}

// Req: E-13
func TestLeavingServiceStopsStartedEquipmentInOrder(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4"), `{"wait":"3s"}`))
		operate(s, "pump", "true")
		s.Configure(outOfService(string(s.Config().File), time.Hour))
		After(2 * time.Second)
		assert.True(t, s.ReportedState().LocalDecision.Holds())
		writes := plc.Writes()
		assert.Contains(t, writes, "command=4")
		assert.NotContains(t, writes, "pump")
		After(5 * time.Second)
		assert.Contains(t, plc.Writes(), "pump=false")
		After(10 * time.Second)
		wantPendingStop(s, "")
	})
}

// Req: E-13
func TestSwitchedOffDeviceLeavesServiceInRun(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		commandMachine(s, stopsWith(WriteStep("command", "4")))
		operate(s, "pump", "true")
		operate(s, "pump", "false")
		s.Configure(outOfService(string(s.Config().File), time.Hour))
		After(5 * time.Second)
		assert.Nil(t, s.ReportedState().LocalDecision)
		wantPendingStop(s, "")
	})
}
