package unitruntime

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/statefile"
)

// plant returns the devices of a Unit. Three of its tags have safe values, one of them with scaling.
func plant(s *site) (io, drive *fakeDevice) {
	io = s.device("uid-io")
	drive = s.device("uid-drive")
	io.values["valve"] = true
	io.values["set"] = int16(500)
	io.values["level"] = int16(7)
	drive.values["speed"] = uint16(40)
	s.switchedOn("set", "55")
	s.switchedOn("speed", "40")
	s.apply(plantConfig())
	return io, drive
}

func plantConfig(more ...string) string {
	return configFile([]string{moduleEntry("io", 1), moduleEntry("drive", 1)}, append([]string{
		tagEntry("m/level", "io", `"dataType":"int16"`),
		tagEntry("m/set", "io", `"dataType":"int16","access":"ReadWrite","scaling":{"factor":0.1,"offset":5},"safeValue":"7.5"`),
		tagEntry("m/speed", "drive", `"dataType":"uint16","access":"ReadWrite","safeValue":"0"`),
		tagEntry("m/valve", "io", `"dataType":"bool","access":"Write","safeValue":"false"`),
	}, more...)...)
}

const (
	ioHolds    = "set=25 valve=false"
	driveHolds = "speed=0"
)

// Until a device is known to be lost, its safe values must not be reported as refused.
//
// Req: P-16b
func TestDeviceLossIsNotReportedAsRefusal(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		_, drive := plant(s)
		after(10 * time.Second)
		s.putState(1, isa88.Running, "")
		drive.cut()
		s.putState(2, isa88.Holding, "e")
		reason := ""
		for range 100 {
			after(100 * time.Millisecond)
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
			bubble(t, func(t *testing.T, s *site) {
				defer s.keepAlive()()
				io, drive := plant(s)
				after(10 * time.Second)
				s.putState(1, isa88.Running, "")
				drive.cut()
				after(10 * time.Second)
				s.putState(2, state, "e")
				after(10 * time.Millisecond)
				want := ""
				reported := s.ReportedState()
				if holds[state] {
					want = ioHolds
					require.Len(t, reported.Outstanding, 1)
					assert.True(t, reported.Outstanding[0].Unreachable)
					assert.Equal(t, "speed", reported.Outstanding[0].Name)
					assert.Equal(t, "Refused", reported.Outstanding[0].Reason)
				} else if len(reported.Outstanding) > 0 {
					t.Errorf("outstanding %+v", reported.Outstanding)
				}
				assert.True(t, reported.Applied, "not applied")
				assert.Equal(t, want, io.writes(), "up")
				after(20 * time.Second)
				assert.Empty(t, io.writes()+drive.writes(), "later")
				drive.restore()
				after(3 * time.Second)
				want = ""
				if holds[state] {
					want = driveHolds
				}
				assert.Equal(t, want, drive.writes(), "after recovery")
				reported = s.ReportedState()
				assert.True(t, reported.Applied, "after recovery")
				assert.Empty(t, reported.Outstanding, "after recovery")
				after(20 * time.Second)
				assert.Empty(t, io.writes()+drive.writes(), "at the end")
			})
		})
	}
}

// Req: P-16b
func TestSafeValuesAreWrittenOncePerHold(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		io, drive := plant(s)
		after(5 * time.Second)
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
			s.putState(int64(i), c.state, c.episode)
			after(5 * time.Second)
			want := ""
			if c.written {
				want = ioHolds + " " + driveHolds
			}
			assert.Equal(t, want, strings.TrimSpace(io.writes()+" "+drive.writes()), "step %d, %s %s", i, c.state, c.episode)
		}
	})
}

// Req: P-16b
func TestRefusedSafeValueIsRetriedAndReported(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		io, _ := plant(s)
		after(5 * time.Second)
		s.putState(1, isa88.Running, "")
		io.with(func(d *fakeDevice) {
			d.refused["set"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true, Err: errors.New("in local mode")}
		})
		s.putState(2, isa88.Holding, "e")
		after(14 * time.Second)
		reported := s.ReportedState()
		require.False(t, reported.Applied)
		require.Len(t, reported.Outstanding, 1)
		w := reported.Outstanding[0]
		assert.Equal(t, "set", w.Name)
		assert.False(t, w.Unreachable)
		assert.Equal(t, "DeviceFailure", w.Reason)
		assert.Equal(t, "in local mode", w.Message)
		assert.Equal(t, "valve=false", io.writes(), "the others")
		// Reads and writes share ticks. If a write took no time, a read just before it would count as its readback.
		io.with(func(d *fakeDevice) { d.delay = time.Millisecond })
		io.with(func(d *fakeDevice) { d.refused = map[string]*driver.Error{} })
		after(1500 * time.Millisecond)
		assert.Equal(t, "set=25", io.writes(), "want set=25 and an applied desired state")
		assert.True(t, s.ReportedState().Applied)
	})
}

// Req: P-16b
func TestInvalidSafeValuesAreReported(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		s.apply(configFile([]string{moduleEntry("io", 1), `{"name":"broken","uid":"u","generation":1}`},
			tagEntry("m/large", "io", `"dataType":"int16","access":"Write","safeValue":"70000"`),
			tagEntry("m/gone", "nowhere", `"access":"Write","safeValue":"0"`),
			tagEntry("m/broken", "broken", `"access":"Write","safeValue":"0"`),
		))
		after(5 * time.Second)
		s.putState(1, isa88.Holding, "e")
		after(5 * time.Second)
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
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		io, drive := plant(s)
		after(5 * time.Second)
		s.putState(1, isa88.Held, "e")
		after(time.Second)
		_ = io.writes()
		_ = drive.writes()
		io.cut()
		after(1100 * time.Millisecond)
		io.set("set", int16(500))
		io.restore()
		after(2 * time.Second)
		assert.Equal(t, ioHolds, io.writes()+drive.writes())
		assert.True(t, s.ReportedState().Modules[1].Connected, "after a short failure")
	})
}

// Req: P-16b
func TestConfigChangeDuringHold(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		io, drive := plant(s)
		after(5 * time.Second)
		s.putState(1, isa88.Held, "e")
		after(time.Second)
		_ = io.writes()
		_ = drive.writes()
		s.apply(plantConfig(tagEntry("m/heater", "drive", `"dataType":"bool","access":"Write","safeValue":"false"`)))
		after(time.Second)
		assert.Equal(t, "heater=false", io.writes()+drive.writes(), "new safe value")
		s.apply(plantConfig(tagEntry("m/heater", "drive", `"dataType":"bool","access":"Write","safeValue":"true"`)))
		after(time.Second)
		assert.Equal(t, "heater=true", io.writes()+drive.writes(), "changed safe value")
		s.apply(strings.Replace(plantConfig(), `"generation":1,"spec"`, `"generation":2,"spec"`, 2))
		after(time.Second)
		assert.Empty(t, io.writes()+drive.writes(), "only a new generation")
		s.apply(strings.Replace(plantConfig(), `"uid":"uid-drive"`, `"uid":"uid-replaced"`, 1))
		after(time.Second)
		assert.Equal(t, "speed=0", s.device("uid-replaced").writes(), "another device")
		assert.Empty(t, io.writes(), "another device")
	})
}

// Req: P-16b (killed after the desired state is stored: the safe values are written again at the start, without a server)
func TestSafeValuesAreWrittenAgainAfterRestart(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		io, drive := plant(s)
		after(5 * time.Second)
		s.putState(1, isa88.Running, "")
		// The program is killed after it has stored the desired state and before it writes.
		err := statefile.New(s.state, s.options.Clock).Save(statefile.State{
			Desired: &runtimeapi.DesiredState{UID: "unit-1", Revision: 2, State: isa88.Holding, Episode: "e"},
		})
		require.NoError(t, err)
		s.stop()
		s.boot()
		s.apply(plantConfig())
		after(time.Second)
		assert.Equal(t, ioHolds+" "+driveHolds, io.writes()+" "+drive.writes())
		reported := s.ReportedState()
		assert.False(t, reported.Applied, "before a new desired state")
		require.NotNil(t, reported.Desired, "before a new desired state")
		assert.EqualValues(t, 2, reported.Desired.Revision, "before a new desired state")
		assert.Empty(t, reported.Outstanding, "before a new desired state")
		reported = s.putState(2, isa88.Holding, "e")
		assert.True(t, reported.Applied, "%s", inJSON(reported))
		_, failure := s.PutDesiredState(t.Context(), runtimeapi.DesiredState{UID: "unit-1", Revision: 1, State: isa88.Running})
		require.NotNil(t, failure, "desired state from before the restart")
		assert.Equal(t, 409, failure.Code, "desired state from before the restart")
	})
}

// Req: P-16b
func TestUserWritesNeedDesiredStateAfterRestart(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		io, _ := plant(s)
		after(5 * time.Second)
		s.putState(1, isa88.Running, "")
		s.stop()
		s.boot()
		s.apply(plantConfig())
		after(time.Second)
		_, failure := s.write("m/set", "10")
		require.NotNil(t, failure)
		assert.Equal(t, 409, failure.Code)
		assert.Empty(t, io.writes(), "written")
		s.putState(1, isa88.Running, "")
		result, failure := s.write("m/set", "10")
		require.Nil(t, failure)
		assert.True(t, result.Done)
	})
}
