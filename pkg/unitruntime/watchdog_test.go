package unitruntime

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// driveWithWatchdog returns a drive with a safe value and a watchdog that changes every second.
func driveWithWatchdog(s *site) *fakeDevice {
	drive := s.device("uid-drive")
	s.apply(configFile([]string{moduleEntry("drive", 1)},
		tagEntry("m/alive", "drive", `"dataType":"uint16","access":"Write","role":"Watchdog"`),
		tagEntry("m/speed", "drive", `"dataType":"uint16","access":"Write","safeValue":"0"`)))
	return drive
}

// Req: S-12
func TestWatchdogAlwaysNeedsFirstDesiredState(t *testing.T) {
	for _, state := range isa88.States() {
		t.Run(string(state), func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				drive := driveWithWatchdog(s)
				after(10 * time.Second)
				require.Empty(t, drive.writes(), "written before the first desired state")
				s.putState(1, state, "e")
				// From here on, there is no desired state.
				after(2500 * time.Millisecond)
				want := "alive=1 alive=2 alive=3"
				if isa88.Holds(state) {
					want = "speed=0 " + want
				}
				assert.Equal(t, want, drive.writes())
			})
		})
	}
}

// Users' values need a recent desired state. Watchdogs do not.
//
// Req: S-12
func TestWatchdogContinuesWithoutServer(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		drive := driveWithWatchdog(s)
		s.putState(1, isa88.Running, "")
		after(time.Minute)
		assert.GreaterOrEqual(t, len(strings.Fields(drive.writes())), 60, "want at least 60")
	})
}

// Req: S-11, S-12
func TestOnlyActiveRuntimeWritesWatchdogs(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		drive := driveWithWatchdog(s)
		s.putDesired(runtimeapi.DesiredState{Revision: 1, State: isa88.Running, ActiveRuntime: "another-pod"})
		after(5 * time.Second)
		assert.Empty(t, drive.writes())
	})
}

// Req: S-12
func TestWatchdogStopsIfSafeValueIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		drive := driveWithWatchdog(s)
		s.putState(1, isa88.Running, "")
		after(2500 * time.Millisecond)
		drive.with(func(f *fakeDevice) {
			f.refused["speed"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
		})
		_ = drive.writes()
		s.putState(2, isa88.Holding, "e")
		after(14 * time.Second)
		assert.Empty(t, drive.writes())
		drive.with(func(f *fakeDevice) { delete(f.refused, "speed") })
		after(2500 * time.Millisecond)
		got := drive.writes()
		assert.True(t, strings.HasPrefix(got, "speed=0 alive=4 alive=5"), "have writes %q, want speed=0 alive=4 alive=5 first", got)
	})
}

// A returning device may resume its last outputs together with its watchdog.
//
// Req: S-12
func TestReturningDeviceGetsSafeValuesBeforeWatchdog(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		drive := driveWithWatchdog(s)
		s.putState(1, isa88.Holding, "e")
		after(10 * time.Second)
		drive.cut()
		after(time.Minute)
		_ = drive.writes()
		drive.restore()
		after(10 * time.Second)
		got := drive.writes()
		assert.True(t, strings.HasPrefix(got, "speed=0 alive="), "have writes %q, want speed=0 first, then alive", got)
	})
}

// Req: S-12
func TestRefusedWatchdogIsReported(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		drive := driveWithWatchdog(s)
		drive.refused["alive"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
		s.putState(1, isa88.Running, "")
		after(3 * time.Second)
		want := runtimeapi.HoldWrite{ControlModule: "m", Name: "alive", IOModule: "drive", Reason: "DeviceFailure"}
		got := s.ReportedState().Watchdogs
		require.Len(t, got, 1)
		assert.Equal(t, want.Name, got[0].Name)
		assert.Equal(t, want.IOModule, got[0].IOModule)
		assert.Equal(t, want.Reason, got[0].Reason)
		drive.with(func(f *fakeDevice) { delete(f.refused, "alive") })
		after(2 * time.Second)
		got = s.ReportedState().Watchdogs
		assert.Empty(t, got)
	})
}

// Req: S-12
func TestUsersCannotWriteWatchdogs(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		driveWithWatchdog(s)
		s.putState(1, isa88.Running, "")
		result, refused := s.write("m/alive", "7")
		require.Nil(t, refused)
		assert.False(t, result.Done)
		assert.Equal(t, "NotWritable", result.Reason)
	})
}
