package outputs_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// driveWithWatchdog returns a drive with a safe value and a watchdog that changes every second.
func driveWithWatchdog(s *Site) *FakeDevice {
	drive := s.Device("uid-drive")
	s.Configure(ConfigFile([]string{ModuleEntry("drive", 1)},
		TagEntry("m/alive", "drive", `"dataType":"uint16","access":"Write","role":"Watchdog"`),
		TagEntry("m/speed", "drive", `"dataType":"uint16","access":"Write","safeValue":"0"`)))
	return drive
}

// Req: S-12
func TestWatchdogAlwaysNeedsFirstDesiredState(t *testing.T) {
	for _, state := range isa88.States() {
		t.Run(string(state), func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				drive := driveWithWatchdog(s)
				After(10 * time.Second)
				require.Empty(t, drive.Writes(), "written before the first desired state")
				s.PutState(1, state, "e")
				// From here on, there is no desired state.
				After(2500 * time.Millisecond)
				want := "alive=1 alive=2 alive=3"
				if isa88.Holds(state) {
					want = "speed=0 " + want
				}
				assert.Equal(t, want, drive.Writes())
			})
		})
	}
}

// Users' values need a recent desired state. Watchdogs do not.
//
// Req: S-12
func TestWatchdogContinuesWithoutServer(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		drive := driveWithWatchdog(s)
		s.PutState(1, isa88.Running, "")
		After(time.Minute)
		assert.GreaterOrEqual(t, len(strings.Fields(drive.Writes())), 60, "want at least 60")
	})
}

// Req: S-11, S-12
func TestOnlyActiveRuntimeWritesWatchdogs(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		drive := driveWithWatchdog(s)
		s.PutDesired(runtimeapi.DesiredState{Revision: 1, State: isa88.Running, ActiveRuntime: "another-pod"})
		After(5 * time.Second)
		assert.Empty(t, drive.Writes())
	})
}

// Req: S-12
func TestWatchdogStopsIfSafeValueIsRefused(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		drive := driveWithWatchdog(s)
		s.PutState(1, isa88.Running, "")
		After(2500 * time.Millisecond)
		drive.With(func(f *FakeDevice) {
			f.Refused["speed"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
		})
		_ = drive.Writes()
		s.PutState(2, isa88.Holding, "e")
		After(14 * time.Second)
		assert.Empty(t, drive.Writes())
		drive.With(func(f *FakeDevice) { delete(f.Refused, "speed") })
		After(2500 * time.Millisecond)
		got := drive.Writes()
		assert.True(t, strings.HasPrefix(got, "speed=0 alive=4 alive=5"), "have writes %q, want speed=0 alive=4 alive=5 first", got)
	})
}

// A returning device may resume its last outputs together with its watchdog.
//
// Req: S-12
func TestReturningDeviceGetsSafeValuesBeforeWatchdog(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		drive := driveWithWatchdog(s)
		s.PutState(1, isa88.Holding, "e")
		After(10 * time.Second)
		drive.Cut()
		After(time.Minute)
		_ = drive.Writes()
		drive.Restore()
		After(10 * time.Second)
		got := drive.Writes()
		assert.True(t, strings.HasPrefix(got, "speed=0 alive="), "have writes %q, want speed=0 first, then alive", got)
	})
}

// Req: S-12
func TestRefusedWatchdogIsReported(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		drive := driveWithWatchdog(s)
		drive.Refused["alive"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
		s.PutState(1, isa88.Running, "")
		After(3 * time.Second)
		want := runtimeapi.HoldWrite{ControlModule: "m", Name: "alive", IOModule: "drive", Reason: "DeviceFailure"}
		got := s.ReportedState().Watchdogs
		require.Len(t, got, 1)
		assert.Equal(t, want.Name, got[0].Name)
		assert.Equal(t, want.IOModule, got[0].IOModule)
		assert.Equal(t, want.Reason, got[0].Reason)
		drive.With(func(f *FakeDevice) { delete(f.Refused, "alive") })
		After(2 * time.Second)
		got = s.ReportedState().Watchdogs
		assert.Empty(t, got)
	})
}

// Req: S-12
func TestUsersCannotWriteWatchdogs(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		driveWithWatchdog(s)
		s.PutState(1, isa88.Running, "")
		result, refused := s.WriteTag("m/alive", "7")
		require.Nil(t, refused)
		assert.False(t, result.Done)
		assert.Equal(t, "NotWritable", result.Reason)
	})
}
