package unitruntime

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
)

// outOfService takes the first IOModule of a config file, or the entry of one, out of service.
func outOfService(config string, duration time.Duration) string {
	until := time.Now().Add(duration).UTC().Format(time.RFC3339)
	return strings.Replace(config, `"spec"`, fmt.Sprintf(`"outOfServiceUntil":%q,"spec"`, until), 1)
}

// Req: S-12, A-13
func TestDeviceOutOfServiceCausesNoLocalDecision(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		stop := s.keepAlive()
		io, drive := plant(s)
		s.switchedOn("set", "500")
		s.apply(configFile([]string{moduleEntry("io", 1), outOfService(moduleEntry("drive", 2), 5*time.Minute)},
			tagEntry("m/set", "io", `"dataType":"int16","access":"ReadWrite","safeValue":"25"`),
			tagEntry("m/speed", "drive", `"dataType":"uint16","access":"ReadWrite","safeValue":"0"`)))
		assert.Equal(t, 1, s.opened["uid-drive"])
		s.putState(1, isa88.Idle, "")
		s.putState(2, isa88.Running, "")
		drive.cut()
		stop()
		after(4 * time.Minute)
		r := s.ReportedState()
		require.Nil(t, r.LocalDecision)
		require.Empty(t, io.writes())
		after(2 * time.Minute)
		r = s.ReportedState()
		require.NotNil(t, r.LocalDecision)
		assert.Equal(t, "set=25", io.writes())
	})
}

// Req: S-12
func TestFeedbackOutOfServiceRefusesNoStart(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.device("uid-pump").cut()
		s.runDevices([]string{outOfService(moduleEntry("pump", 1), time.Hour)}, `"safeWhen":[{"tag":"m/speed","below":1}]`,
			tagEntry("m/speed", "pump", ""))
		s.next(isa88.Held, checks(v1alpha1.CommandRestart))
		after(time.Second)
		result := s.ReportedState().Permissive
		require.NotNil(t, result)
		assert.Empty(t, result.Blockers)
	})
}

// Req: S-12
func TestHoldIsAppliedWithoutDeviceOutOfService(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		drive := s.device("uid-drive")
		drive.ignored = map[string]bool{"speed": true}
		config := configFile([]string{moduleEntry("drive", 1)},
			tagEntry("m/speed", "drive", `"dataType":"uint16","access":"Write","safeValue":"0"`))
		s.apply(config)
		s.putState(1, isa88.Holding, "e")
		after(30 * time.Second)
		require.False(t, s.ReportedState().Applied, "have an applied desired state without its safe value, want it not applied")
		s.apply(outOfService(config, time.Hour))
		r := s.ReportedState()
		assert.True(t, r.Applied, "want an applied desired state")
		assert.Len(t, r.Outstanding, 1)
		drive.with(func(f *fakeDevice) { delete(f.ignored, "speed") })
		after(time.Minute)
		assert.Equal(t, "speed=0", drive.writes(), "the pending stop")
	})
}

// storedService returns the change of a server that has stored what the runtime reports now about devices out of service.
func (s *site) storedService() func(*runtimeapi.DesiredState) {
	stored := s.ReportedState().OutOfService
	return func(d *runtimeapi.DesiredState) { d.OutOfService = stored }
}

func (s *site) wantPendingStop(want v1alpha1.OwedStopState) {
	s.t.Helper()
	require.Equal(s.t, []v1alpha1.DeviceOutOfService{{Name: "plc", OwedStop: want}}, s.ReportedState().OutOfService)
}

// missStop stops a Unit whose running machine is cut off, and takes that out of service.
func (s *site) missStop(duration time.Duration) *fakeDevice {
	plc := s.commandMachine(stopsWith(write("command", "4")))
	s.operate("pump", "true")
	plc.cut()
	s.next(isa88.Stopping)
	after(30 * time.Second)
	s.apply(outOfService(string(s.Config().File), duration))
	after(2 * time.Second)
	s.wantPendingStop(v1alpha1.OwedStopPending)
	reported := s.ReportedState()
	require.True(s.t, reported.AtGoal(), "a dead device must not block RESET")
	require.EqualValues(s.t, "Unknown", reported.SafeState())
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
					bubble(t, func(t *testing.T, s *site) {
						plc := s.missStop(duration)
						stored := s.storedService()
						s.next(state, stored)
						switch loss {
						case "program":
							s.restartProgram()
						case "pod":
							s.replacePod()
						}
						s.next(state, stored)
						after(2 * time.Minute)
						plc.writes()
						plc.restore()
						after(30 * time.Second)
						first, later, fed := strings.Cut(plc.writes(), "alive")
						assert.True(t, fed)
						assert.Contains(t, first, "command=4")
						assert.Contains(t, first, "pump=false")
						assert.NotRegexp(t, "command|pump", later)
						assert.Nil(t, s.ReportedState().LocalDecision)
					})
				})
			}
		}
	}
}

// Req: E-13
func TestRestartedRuntimeSendsPendingStopWithoutServer(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.missStop(time.Hour)
		s.next(isa88.Idle, s.storedService())
		s.restartProgram()
		plc.restore()
		after(30 * time.Second)
		assert.Contains(t, plc.writes(), "command=4")
		s.wantPendingStop(v1alpha1.OwedStopPending)
		s.next(isa88.Idle, s.storedService())
		after(30 * time.Second)
		s.wantPendingStop("")
	})
}

// Req: E-13, E-08
func TestStartByWatchdogLatchesOutOfService(t *testing.T) {
	for _, state := range []isa88.State{isa88.Stopped, isa88.Idle, isa88.Running} {
		for address, value := range map[string]any{"state": executes, "pump": true} {
			t.Run(fmt.Sprint(state, " ", address), func(t *testing.T) {
				bubble(t, func(t *testing.T, s *site) {
					plc := s.missStop(time.Hour)
					s.next(state, s.storedService())
					plc.set("state", stopped)
					plc.with(func(f *fakeDevice) {
						f.onWrite = func(written string, _ any) {
							if written == "alive" {
								f.values[address] = value
							}
						}
					})
					plc.writes()
					plc.restore()
					after(2 * time.Minute)
					assert.LessOrEqual(t, strings.Count(plc.writes(), "alive"), 2)
					failed := s.ReportedState().FailedStop
					require.NotNil(t, failed)

					obey(plc, true)
					s.next(isa88.Stopped)
					after(time.Minute)
					assert.NotContains(t, plc.writes(), "alive")
					s.next(isa88.Stopped, cleared(failed))
					assert.Equal(t, safeAfter(1), s.observeFor(time.Minute, plc))
					s.wantPendingStop("")
				})
			})
		}
	}
}

// Req: E-13, E-08
func TestLatchedDeviceLeavesServiceOnProbation(t *testing.T) {
	withRunaway(t, func(t *testing.T, s *site, motor *runaway, failed *v1alpha1.FailedStop) {
		s.apply(outOfService(string(s.Config().File), time.Hour))
		after(time.Minute)
		s.next(isa88.Held, cleared(failed))
		after(2 * time.Minute)
		if motor.refused["command"] != nil {
			motor.expect(t, 0, "a device that refuses its stop gets no watchdog")
			s.wantPendingStop(v1alpha1.OwedStopOverdue)
			return
		}
		motor.expect(t, 1, "CLEAR")
		assert.NotNil(t, s.ReportedState().FailedStop)
	})
}

// Req: E-13
func TestIgnoredPendingStopGetsNoWatchdog(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.missStop(time.Hour)
		s.next(isa88.Idle)
		obey(plc, false)
		plc.restore()
		assert.Equal(t, observed{commands: 4}, s.observeFor(5*time.Minute, plc))
		s.wantPendingStop(v1alpha1.OwedStopOverdue)

		s.next(isa88.Idle, bypassOf("m/state", time.Hour))
		assert.Equal(t, observed{fed: true}, s.observeFor(time.Minute, plc), "only the sensor was wrong")
		s.wantPendingStop("")
	})
}

// Req: E-13, S-12
func TestStoppedDeviceIsLeftToPeople(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4")))
		s.next(isa88.Holding)
		require.Equal(t, safeAfter(1), s.observeFor(3*time.Second, plc))
		inService := string(s.Config().File)
		s.apply(outOfService(inService, time.Hour))
		require.Equal(t, safeAfter(0), s.observeFor(3*time.Second, plc))
		s.wantPendingStop("")
		stored := s.storedService()

		plc.set("state", executes)
		plc.set("pump", true)
		assert.Equal(t, observed{safeState: "Unknown", fed: true}, s.observeFor(time.Minute, plc))
		s.replacePod()
		for _, state := range []isa88.State{isa88.Held, isa88.Held, isa88.Running, isa88.Stopping, isa88.Aborting} {
			s.next(state, stored, repeatedCommand)
			for _, tag := range []string{"m/valve", "m/size", "m/command"} {
				result, _ := s.write(tag, "5")
				assert.False(t, result.Done, tag)
			}
			after(time.Minute)
			assert.Regexp(t, `^(alive=\w+ ?)+$`, plc.writes(), state)
			assert.True(t, s.ReportedState().Applied, state)
		}

		s.apply(inService)
		assert.Equal(t, safeAfter(1), s.observeFor(5*time.Second, plc), "back in service, and still running")
	})
}

// Req: E-13
func TestLeavingServiceStopsStartedEquipmentInOrder(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.commandMachine(stopsWith(write("command", "4"), `{"wait":"3s"}`))
		s.operate("pump", "true")
		s.apply(outOfService(string(s.Config().File), time.Hour))
		after(2 * time.Second)
		assert.True(t, s.ReportedState().LocalDecision.Holds())
		writes := plc.writes()
		assert.Contains(t, writes, "command=4")
		assert.NotContains(t, writes, "pump")
		after(5 * time.Second)
		assert.Contains(t, plc.writes(), "pump=false")
		after(10 * time.Second)
		s.wantPendingStop("")
	})
}

// Req: E-13
func TestSwitchedOffDeviceLeavesServiceInRun(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.commandMachine(stopsWith(write("command", "4")))
		s.operate("pump", "true")
		s.operate("pump", "false")
		s.apply(outOfService(string(s.Config().File), time.Hour))
		after(5 * time.Second)
		assert.Nil(t, s.ReportedState().LocalDecision)
		s.wantPendingStop("")
	})
}
