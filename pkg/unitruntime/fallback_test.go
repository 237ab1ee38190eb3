package unitruntime

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// onePump returns the config of a Unit with one device. If it is shared, its probe has the only connection.
func onePump(shared bool) string {
	probe := `,"probe":"127.0.0.1:9443"}`
	if shared {
		probe = `,"via":{"address":"127.0.0.1:9443"}}`
	}
	return configFile([]string{strings.TrimSuffix(moduleEntry("io", 1), "}") + probe},
		tagEntry("m/speed", "io", `"dataType":"int16","access":"ReadWrite","safeValue":"5"`))
}

// runPump starts a Unit with onePump at speed 1480.
func (s *site) runPump(shared bool) *fakeDevice {
	d := s.device("uid-io")
	d.values["speed"] = int16(1480)
	s.apply(onePump(shared))
	after(10 * time.Second)
	s.putState(1, isa88.Running, "")
	return d
}

// holding returns the state of onePump's safe value in the reported state.
func (s *site) holding() string {
	reported := s.ReportedState()
	switch {
	case len(reported.Outstanding) == 0 && reported.Applied:
		return "taken"
	case len(reported.Outstanding) == 1 && reported.Outstanding[0].Unreachable && reported.Applied:
		return "unreachable"
	case len(reported.Outstanding) == 1 && !reported.Applied:
		return strings.TrimSpace("waits " + reported.Outstanding[0].Reason)
	default:
		return inJSON(reported)
	}
}

// Req: S-02
func TestSafeValuesUseOtherPathAfterLoss(t *testing.T) {
	timeout := &driver.Error{Reason: driver.ReasonTimeout, Err: errors.New("no response")}
	busy := &driver.Error{Reason: driver.ReasonNotMeasured, Err: errors.New("too many requests at once")}
	for _, c := range []struct {
		name   string
		shared bool
		// cut is the error of the usual path. lost is the time between this error and HOLD.
		cut  *driver.Error
		lost time.Duration
	}{
		{"lost probe", true, probeLost, time.Minute},
		{"probe lost just now", true, probeLost, 0},
		{"probe lost for a second", true, probeLost, time.Second},
		{"probe without its device", true, timeout, time.Minute},
		{"busy probe", true, busy, 0},
		{"device lost for the runtime but not for the probe", false, linkDown, time.Minute},
		{"device lost just now for the runtime but not for the probe", false, timeout, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				defer s.keepAlive()()
				d := s.runPump(c.shared)
				if c.shared {
					s.setPaths(c.cut, nil)
				} else {
					s.setPaths(nil, c.cut)
				}
				after(c.lost)
				s.putState(2, isa88.Holding, "e")
				for range 300 {
					have := s.holding()
					if written := d.writes(); written != "" && written != "speed=5" {
						t.Fatalf("have %q, want speed=5", written)
					} else if written != "" {
						break
					} else if !strings.HasPrefix(have, "waits") {
						t.Fatalf("have state %s and no safe value in the device", have)
					}
					after(100 * time.Millisecond)
				}
				after(time.Second)
				require.Equal(t, "taken", s.holding(), "after 30 s")
				// Between two reads, the other path is closed.
				after(25 * time.Millisecond)
				s.mu.Lock()
				opened := s.opened["uid-io"]
				s.mu.Unlock()
				d.with(func(d *fakeDevice) { assert.Equal(t, opened-1, d.closed) })
				after(time.Minute)
				assert.Empty(t, d.writes(), "written again")
				// The other path also observes the output.
				d.set("speed", int16(9))
				after(10 * time.Second)
				s.setPaths(nil, nil)
				assert.Equal(t, "speed=5", d.writes(), "after a difference")
				d.set("speed", int16(9))
				after(10 * time.Second)
				assert.Equal(t, "speed=5", d.writes(), "with the usual path again: want speed=5 and taken")
				assert.Equal(t, "taken", s.holding(), "with the usual path again")
			})
		})
	}
}

// Req: S-02
func TestSafeValuesAreWrittenWithoutKnownProbe(t *testing.T) {
	unknown := strings.Replace(onePump(true), "127.0.0.1:9443", "", 1)
	for _, c := range []struct {
		name    string
		direct  *driver.Error
		written string
		state   string
	}{
		{"device reachable", nil, "speed=5", "taken"},
		{"device unreachable", linkDown, "", "unreachable"},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				defer s.keepAlive()()
				d := s.device("uid-io")
				d.values["speed"] = int16(1480)
				s.setPaths(nil, c.direct)
				s.apply(unknown)
				s.putState(1, isa88.Holding, "e")
				after(20 * time.Second)
				assert.Equal(t, c.written, d.writes())
				assert.Equal(t, c.state, s.holding())
			})
		})
	}
}

// A hanging probe may still execute its last write. The safe value must come after it.
//
// Req: S-02
func TestFallbackWaitsForLastWriteOfProbe(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		d := s.runPump(true)
		s.setPaths(&driver.Error{Reason: driver.ReasonConnectionLost, Err: errors.New("the probe hung up")}, nil)
		after(time.Minute)
		given := time.Now()
		result, failure := s.write("m/speed", "900")
		require.Nil(t, failure)
		require.True(t, result.Uncertain)
		after(time.Second)
		s.putState(2, isa88.Holding, "e")
		for d.writes() == "" {
			require.LessOrEqual(t, time.Since(given), time.Minute)
			after(10 * time.Millisecond)
		}
		took := time.Since(given)
		assert.GreaterOrEqual(t, took, 4*time.Second)
		assert.LessOrEqual(t, took, 5*time.Second)
	})
}

// A device may refuse the runtime until it notices that the probe's connection is dead.
//
// Req: S-02
//
//test:extended
func TestDeviceLostOnAllPathsIsReported(t *testing.T) {
	for _, shared := range []bool{true, false} {
		bubble(t, func(t *testing.T, s *site) {
			defer s.keepAlive()()
			d := s.runPump(shared)
			s.setPaths(probeLost, linkDown)
			after(time.Minute)
			s.putState(2, isa88.Holding, "e")
			after(10 * time.Second)
			require.Equal(t, "unreachable", s.holding(), "shared %t", shared)
			message := s.ReportedState().Outstanding[0].Message
			assert.Contains(t, message, "connection refused")
			assert.Contains(t, message, "the probe cannot be")
			s.putState(3, isa88.Held, "e")
			after(time.Hour)
			// Only the other path comes back.
			if shared {
				s.setPaths(probeLost, nil)
			} else {
				s.setPaths(nil, linkDown)
			}
			after(11 * time.Second)
			assert.Equal(t, "speed=5", d.writes(), "shared %t, with the other path: want speed=5 and taken", shared)
			assert.Equal(t, "taken", s.holding(), "shared %t, with the other path", shared)
		})
	}
}

// Req: S-02
func TestRefusedSafeValueOnOtherPathIsReported(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		d := s.runPump(true)
		s.setPaths(probeLost, nil)
		d.with(func(d *fakeDevice) {
			d.refused["speed"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true, Err: errors.New("in local mode")}
		})
		after(time.Minute)
		s.putState(2, isa88.Holding, "e")
		after(30 * time.Second)
		assert.Equal(t, "waits DeviceFailure", s.holding(), "refused")
		d.with(func(d *fakeDevice) { d.refused = map[string]*driver.Error{} })
		after(2 * time.Second)
		assert.Equal(t, "speed=5", d.writes(), "want speed=5 and taken")
		assert.Equal(t, "taken", s.holding())
	})
}

// Req: S-22
func TestUserValueIsWrittenOnceWithoutProbe(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		s.apply(onePump(true))
		after(10 * time.Second)
		s.putState(1, isa88.Running, "")
		s.setPaths(probeLost, nil)
		after(time.Minute)
		result, failure := s.write("m/speed", "900")
		require.Nil(t, failure)
		assert.True(t, result.Done)
		assert.Equal(t, "speed=900", s.device("uid-io").writes())
	})
}

// A driver that hangs in a write may still send it. The safe value uses the other path after that.
//
// Req: S-02
func TestOtherPathWaitsForHangingWrite(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		d := s.runPump(false)
		stuck := make(chan struct{})
		d.with(func(d *fakeDevice) { d.writeHangs = stuck })
		result, failure := s.write("m/speed", "900")
		require.Nil(t, failure)
		require.True(t, result.Uncertain)
		s.setPaths(nil, linkDown)
		after(time.Minute)
		s.putState(2, isa88.Holding, "e")
		after(time.Minute)
		require.Empty(t, d.writes(), "written before the stuck write has ended")
		d.with(func(d *fakeDevice) { d.writeHangs = nil })
		close(stuck)
		after(11 * time.Second)
		assert.Equal(t, "speed=900 speed=5", d.writes(), "want speed=900 speed=5 and taken")
		assert.Equal(t, "taken", s.holding())
	})
}
