package outputs_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/statefile"
)

// Until a device is known to be lost, its safe values must not be reported as refused.
//
// Req: P-16b
func TestDeviceLossIsNotReportedAsRefusal(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		_, drive := Plant(s)
		After(10 * time.Second)
		s.PutState(1, isa88.Running, "")
		drive.Cut()
		s.PutState(2, isa88.Holding, "e")
		reason := ""
		for range 100 {
			After(100 * time.Millisecond)
			for _, w := range s.ReportedState().Outstanding {
				if w.Reason != "" && !w.Unreachable {
					t.Fatalf("have a refused safe value %+v, want none", w)
				}
				reason = w.Reason
			}
		}
		reported := s.ReportedState()
		assert.Equal(t, "Refused", reason)
		assert.True(t, reported.Applied)
	})
}

// Req: P-16b (in each state, with the device connected, lost and returning)
func TestSafeValuesInEachState(t *testing.T) {
	holds := map[isa88.State]bool{
		isa88.Holding: true, isa88.Held: true, isa88.Stopping: true, isa88.Stopped: true, isa88.Aborting: true, isa88.Aborted: true,
		isa88.Completing: true, isa88.Complete: true,
	}
	for _, state := range isa88.States() {
		t.Run(string(state), func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				defer s.KeepAlive()()
				io, drive := Plant(s)
				After(10 * time.Second)
				s.PutState(1, isa88.Running, "")
				drive.Cut()
				After(10 * time.Second)
				s.PutState(2, state, "e")
				After(10 * time.Millisecond)
				want := ""
				reported := s.ReportedState()
				if holds[state] {
					want = IoHolds
					require.Len(t, reported.Outstanding, 1)
					assert.True(t, reported.Outstanding[0].Unreachable)
					assert.Equal(t, "speed", reported.Outstanding[0].Name)
					assert.Equal(t, "Refused", reported.Outstanding[0].Reason)
				} else if len(reported.Outstanding) > 0 {
					t.Errorf("outstanding %+v", reported.Outstanding)
				}
				assert.True(t, reported.Applied, "not applied")
				assert.Equal(t, want, io.Writes(), "up")
				After(20 * time.Second)
				assert.Empty(t, io.Writes()+drive.Writes(), "later")
				drive.Restore()
				After(3 * time.Second)
				want = ""
				if holds[state] {
					want = DriveHolds
				}
				assert.Equal(t, want, drive.Writes(), "after recovery")
				reported = s.ReportedState()
				assert.True(t, reported.Applied, "after recovery")
				assert.Empty(t, reported.Outstanding, "after recovery")
				After(20 * time.Second)
				assert.Empty(t, io.Writes()+drive.Writes(), "at the end")
			})
		})
	}
}

// Req: P-16b
func TestSafeValuesAreWrittenOncePerHold(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		io, drive := Plant(s)
		After(5 * time.Second)
		for i, c := range []struct {
			state   isa88.State
			episode string
			written bool
		}{
			{isa88.Running, "", false},
			{isa88.Holding, "e1", true},
			{isa88.Holding, "e1", false},
			{isa88.Held, "e1", false},
			{isa88.Restarting, "", false},
			{isa88.Holding, "e2", true},
			{isa88.Held, "e2", false},
			{isa88.Held, "e3", true}, // the states between were missed
			{isa88.Stopping, "", true},
			{isa88.Aborting, "", true},
			{isa88.Aborted, "", false},
			{isa88.Resetting, "", false},
			{isa88.Idle, "", false},
		} {
			s.PutState(int64(i), c.state, c.episode)
			After(5 * time.Second)
			want := ""
			if c.written {
				want = IoHolds + " " + DriveHolds
			}
			assert.Equal(t, want, strings.TrimSpace(io.Writes()+" "+drive.Writes()), "step %d, %s %s", i, c.state, c.episode)
		}
	})
}

// Req: P-16b
func TestRefusedSafeValueIsRetriedAndReported(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		io, _ := Plant(s)
		After(5 * time.Second)
		s.PutState(1, isa88.Running, "")
		io.With(func(d *FakeDevice) {
			d.Refused["set"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true, Err: errors.New("in local mode")}
		})
		s.PutState(2, isa88.Holding, "e")
		After(14 * time.Second)
		reported := s.ReportedState()
		require.False(t, reported.Applied)
		require.Len(t, reported.Outstanding, 1)
		w := reported.Outstanding[0]
		assert.Equal(t, "set", w.Name)
		assert.False(t, w.Unreachable)
		assert.Equal(t, "DeviceFailure", w.Reason)
		assert.Equal(t, "in local mode", w.Message)
		assert.Equal(t, "valve=false", io.Writes(), "the others")
		// Reads and writes share ticks. If a write took no time, a read just before it would count as its readback.
		io.With(func(d *FakeDevice) { d.Delay = time.Millisecond })
		io.With(func(d *FakeDevice) { d.Refused = map[string]*driver.Error{} })
		After(1500 * time.Millisecond)
		assert.Equal(t, "set=25", io.Writes(), "want set=25 and an applied desired state")
		assert.True(t, s.ReportedState().Applied)
	})
}

// Req: P-16b
func TestInvalidSafeValuesAreReported(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1), `{"name":"broken","uid":"u","generation":1}`},
			TagEntry("m/large", "io", `"dataType":"int16","access":"Write","safeValue":"70000"`),
			TagEntry("m/gone", "nowhere", `"access":"Write","safeValue":"0"`),
			TagEntry("m/broken", "broken", `"access":"Write","safeValue":"0"`),
		))
		After(5 * time.Second)
		s.PutState(1, isa88.Holding, "e")
		After(5 * time.Second)
		var reported []string
		for _, w := range s.ReportedState().Outstanding {
			reported = append(reported, fmt.Sprintf("%s %s %v", w.Name, w.Reason, w.Unreachable))
		}
		got := strings.Join(reported, ", ")
		assert.Equal(t, "broken ConfigurationError true, large InvalidValue false, gone ConfigurationError true", got)
	})
}

// Req: P-16b (the device may have restarted without its safe values)
func TestDeviceGetsSafeValuesAgainAfterShortFailure(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		io, drive := Plant(s)
		After(5 * time.Second)
		s.PutState(1, isa88.Held, "e")
		After(time.Second)
		_ = io.Writes()
		_ = drive.Writes()
		io.Cut()
		After(1100 * time.Millisecond)
		io.Set("set", int16(500))
		io.Restore()
		After(2 * time.Second)
		assert.Equal(t, IoHolds, io.Writes()+drive.Writes())
		assert.True(t, s.ReportedState().Modules[1].Connected, "after a short failure")
	})
}

// Req: P-16b
func TestConfigChangeDuringHold(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		io, drive := Plant(s)
		After(5 * time.Second)
		s.PutState(1, isa88.Held, "e")
		After(time.Second)
		_ = io.Writes()
		_ = drive.Writes()
		s.Configure(PlantConfig(TagEntry("m/heater", "drive", `"dataType":"bool","access":"Write","safeValue":"false"`)))
		After(time.Second)
		assert.Equal(t, "heater=false", io.Writes()+drive.Writes(), "new safe value")
		s.Configure(PlantConfig(TagEntry("m/heater", "drive", `"dataType":"bool","access":"Write","safeValue":"true"`)))
		After(time.Second)
		assert.Equal(t, "heater=true", io.Writes()+drive.Writes(), "changed safe value")
		s.Configure(strings.Replace(PlantConfig(), `"generation":1,"spec"`, `"generation":2,"spec"`, 2))
		After(time.Second)
		assert.Empty(t, io.Writes()+drive.Writes(), "only a new generation")
		s.Configure(strings.Replace(PlantConfig(), `"uid":"uid-drive"`, `"uid":"uid-replaced"`, 1))
		After(time.Second)
		assert.Equal(t, "speed=0", s.Device("uid-replaced").Writes(), "another device")
		assert.Empty(t, io.Writes(), "another device")
	})
}

// Req: P-16b (killed after the desired state is stored: the safe values are written again at the start, without a server)
func TestSafeValuesAreWrittenAgainAfterRestart(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		io, drive := Plant(s)
		After(5 * time.Second)
		s.PutState(1, isa88.Running, "")
		// The program is killed after it has stored the desired state and before it writes.
		err := statefile.New(s.StatePath, clock.RealClock{}).Save(statefile.State{
			Desired: &runtimeapi.DesiredState{UID: "unit-1", Revision: 2, State: isa88.Holding, Episode: "e"},
		})
		require.NoError(t, err)
		s.Shutdown()
		s.Boot()
		s.Configure(PlantConfig())
		After(time.Second)
		assert.Equal(t, IoHolds+" "+DriveHolds, io.Writes()+" "+drive.Writes())
		reported := s.ReportedState()
		assert.False(t, reported.Applied, "before a new desired state")
		require.NotNil(t, reported.Desired, "before a new desired state")
		assert.EqualValues(t, 2, reported.Desired.Revision, "before a new desired state")
		assert.Empty(t, reported.Outstanding, "before a new desired state")
		reported = s.PutState(2, isa88.Holding, "e")
		assert.True(t, reported.Applied, "%s", InJSON(reported))
		_, failure := s.PutDesiredState(t.Context(), runtimeapi.DesiredState{UID: "unit-1", Revision: 1, State: isa88.Running})
		require.NotNil(t, failure, "desired state from before the restart")
		assert.Equal(t, 409, failure.Code, "desired state from before the restart")
	})
}

// Req: P-16b
func TestUserWritesNeedDesiredStateAfterRestart(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		io, _ := Plant(s)
		After(5 * time.Second)
		s.PutState(1, isa88.Running, "")
		s.Shutdown()
		s.Boot()
		s.Configure(PlantConfig())
		After(time.Second)
		_, failure := s.WriteTag("m/set", "10")
		require.NotNil(t, failure)
		assert.Equal(t, 409, failure.Code)
		assert.Empty(t, io.Writes(), "written")
		s.PutState(1, isa88.Running, "")
		result, failure := s.WriteTag("m/set", "10")
		require.Nil(t, failure)
		assert.True(t, result.Done)
	})
}
