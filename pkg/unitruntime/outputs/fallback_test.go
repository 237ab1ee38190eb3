package outputs_test

import (
	"cmp"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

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
		{"lost probe", true, ProbeLost, time.Minute},
		{"probe lost just now", true, ProbeLost, 0},
		{"probe lost for a second", true, ProbeLost, time.Second},
		{"probe without its device", true, timeout, time.Minute},
		{"busy probe", true, busy, 0},
		{"device lost for the runtime but not for the probe", false, LinkDown, time.Minute},
		{"device lost just now for the runtime but not for the probe", false, timeout, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				defer s.KeepAlive()()
				d := s.RunPump(c.shared)
				if c.shared {
					s.SetPaths(c.cut, nil)
				} else {
					s.SetPaths(nil, c.cut)
				}
				After(c.lost)
				s.PutState(2, isa88.Holding, "e")
				for range 300 {
					have := s.Holding()
					if written := d.Writes(); written != "" && written != "speed=5" {
						t.Fatalf("have %q, want speed=5", written)
					} else if written != "" {
						break
					} else if !strings.HasPrefix(have, "waits") {
						t.Fatalf("have state %s and no safe value in the device", have)
					}
					After(100 * time.Millisecond)
				}
				After(time.Second)
				require.Equal(t, "taken", s.Holding(), "after 30 s")
				// Between two reads, the other path is closed.
				After(25 * time.Millisecond)
				s.Mu.Lock()
				opened := s.Opened["uid-io"]
				s.Mu.Unlock()
				d.With(func(d *FakeDevice) {
					assert.Equal(t, opened-1, d.Closed)
					d.Reads = 0
				})
				After(time.Minute)
				assert.Empty(t, d.Writes(), "written again")
				d.With(func(d *FakeDevice) { assert.LessOrEqual(t, d.Reads, 61, "reads in a minute") })
				// The other path also observes the output.
				d.Set("speed", int16(9))
				After(10 * time.Second)
				s.SetPaths(nil, nil)
				assert.Equal(t, "speed=5", d.Writes(), "after a difference")
				d.Set("speed", int16(9))
				After(10 * time.Second)
				assert.Equal(t, "speed=5", d.Writes(), "with the usual path again: want speed=5 and taken")
				assert.Equal(t, "taken", s.Holding(), "with the usual path again")
			})
		})
	}
}

// Req: S-02
func TestSafeValuesAreWrittenWithoutKnownProbe(t *testing.T) {
	unknown := strings.Replace(OnePump(true), "127.0.0.1:9443", "", 1)
	for _, c := range []struct {
		name    string
		direct  *driver.Error
		written string
		state   string
	}{
		{"device reachable", nil, "speed=5", "taken"},
		{"device unreachable", LinkDown, "", "unreachable"},
	} {
		t.Run(c.name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				defer s.KeepAlive()()
				d := s.Device("uid-io")
				d.Values["speed"] = int16(1480)
				s.SetPaths(nil, c.direct)
				s.Configure(unknown)
				s.PutState(1, isa88.Holding, "e")
				After(20 * time.Second)
				assert.Equal(t, c.written, d.Writes())
				assert.Equal(t, c.state, s.Holding())
			})
		})
	}
}

// A hanging probe may still execute its last write. The safe value must come after it.
//
// Req: S-02
func TestFallbackWaitsForLastWriteOfProbe(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		d := s.RunPump(true)
		s.SetPaths(&driver.Error{Reason: driver.ReasonConnectionLost, Err: errors.New("the probe hung up")}, nil)
		After(time.Minute)
		given := time.Now()
		result, failure := s.WriteTag("m/speed", "900")
		require.Nil(t, failure)
		require.True(t, result.Uncertain)
		After(time.Second)
		s.PutState(2, isa88.Holding, "e")
		for d.Writes() == "" {
			require.LessOrEqual(t, time.Since(given), time.Minute)
			After(10 * time.Millisecond)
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
		Bubble(t, func(t *testing.T, s *Site) {
			defer s.KeepAlive()()
			d := s.RunPump(shared)
			s.SetPaths(ProbeLost, LinkDown)
			After(time.Minute)
			s.PutState(2, isa88.Holding, "e")
			After(10 * time.Second)
			require.Equal(t, "unreachable", s.Holding(), "shared %t", shared)
			message := s.ReportedState().Outstanding[0].Message
			assert.Contains(t, message, "connection refused")
			assert.Contains(t, message, "the probe cannot be")
			s.PutState(3, isa88.Held, "e")
			After(time.Hour)
			// Only the other path comes back.
			if shared {
				s.SetPaths(ProbeLost, nil)
			} else {
				s.SetPaths(nil, LinkDown)
			}
			After(11 * time.Second)
			assert.Equal(t, "speed=5", d.Writes(), "shared %t, with the other path: want speed=5 and taken", shared)
			assert.Equal(t, "taken", s.Holding(), "shared %t, with the other path", shared)
		})
	}
}

// The device loses its safe value while it is unreachable. A long pause after a failed attempt would let the equipment move for so long
// that the stop fails.
//
// Req: S-02, S-23
func TestDeviceThatReturnsGetsItsSafeValueSoon(t *testing.T) {
	refuse := func(d *FakeDevice) { d.Link = LinkDown }
	timeOut := func(d *FakeDevice) { d.Link = &driver.Error{Reason: driver.ReasonTimeout} }
	silence := func(d *FakeDevice) { d.Delay = time.Hour }
	const soon = 1500 * time.Millisecond
	for _, c := range []struct {
		name   string
		shared bool
		probe  *driver.Error
		cut    func(*FakeDevice)
		// within is the time from the first reading to the write.
		within time.Duration
	}{
		{"own connection, refused", false, nil, refuse, soon},
		{"own connection, timeout", false, nil, timeOut, soon},
		// A request that is under way must time out first.
		{"own connection, silent", false, nil, silence, 4 * time.Second},
		{"probe, refused", true, nil, refuse, soon},
		// The direct connection first waits 4 s for a write that the probe may still execute.
		{"probe, timeout", true, nil, timeOut, 4 * time.Second},
		{"probe, silent", true, nil, silence, 4 * time.Second},
		{"no probe, refused", true, ProbeLost, refuse, soon},
		{"no probe, timeout", true, ProbeLost, timeOut, soon},
		{"no probe, silent", true, ProbeLost, silence, soon},
	} {
		for away := 4 * time.Second; away < 24*time.Second; away += 2600 * time.Millisecond {
			t.Run(c.name+"/"+away.String(), func(t *testing.T) {
				Bubble(t, func(t *testing.T, s *Site) {
					defer s.KeepAlive()()
					d := s.RunPump(c.shared)
					s.SetPaths(c.probe, nil)
					s.PutState(2, isa88.Held, "e")
					After(5 * time.Second)
					require.Equal(t, "speed=5", d.Writes())
					d.With(c.cut)
					d.Set("speed", int16(900))
					s.PutState(3, isa88.Stopping, "")
					After(away)
					var readAt, writtenAt time.Time
					d.With(func(d *FakeDevice) {
						d.OnRead = func(string, *driver.Sample) { readAt = cmp.Or(readAt, time.Now()) }
						d.OnWrite = func(string, any) { writtenAt = cmp.Or(writtenAt, time.Now()) }
						d.Link = nil
						d.Delay = 0
					})
					After(30 * time.Second)
					require.Equal(t, "speed=5", d.Writes())
					d.With(func(*FakeDevice) { assert.Less(t, writtenAt.Sub(readAt), c.within) })
					assert.Equal(t, "taken", s.Holding())
					assert.Nil(t, s.ReportedState().FailedStop)
				})
			})
		}
	}
}

// Without their probe, the runtimes of a shared device take turns at its only connection. So a write that keeps disconnecting the device
// must be retried less often.
//
// Req: S-02
func TestSlowFailuresLeaveSharedDeviceToOthers(t *testing.T) {
	for outage, wanted := range map[time.Duration]int{100 * time.Millisecond: 88, 3 * time.Second: 47} {
		Bubble(t, func(t *testing.T, s *Site) {
			defer s.KeepAlive()()
			d := s.RunPump(true)
			s.SetPaths(ProbeLost, nil)
			writes := 0
			d.With(func(d *FakeDevice) {
				d.Delay = 500 * time.Millisecond
				d.Ignored = map[string]bool{"speed": true}
				// Each write disconnects the device.
				d.OnIgnored = func() {
					writes++
					d.Link = LinkDown
					time.AfterFunc(outage, d.Restore)
				}
			})
			s.PutState(2, isa88.Holding, "e")
			After(5 * time.Minute)
			d.With(func(*FakeDevice) {
				assert.InDelta(t, wanted, writes, 8, "writes in 5 minutes, with outages of %s", outage)
			})
		})
	}
}

// Req: S-02
func TestRefusedSafeValueOnOtherPathIsReported(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		d := s.RunPump(true)
		s.SetPaths(ProbeLost, nil)
		d.With(func(d *FakeDevice) {
			d.Refused["speed"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true, Err: errors.New("in local mode")}
		})
		After(time.Minute)
		s.PutState(2, isa88.Holding, "e")
		After(30 * time.Second)
		assert.Equal(t, "waits DeviceFailure", s.Holding(), "refused")
		d.With(func(d *FakeDevice) { d.Refused = map[string]*driver.Error{} })
		After(2 * time.Second)
		assert.Equal(t, "speed=5", d.Writes(), "want speed=5 and taken")
		assert.Equal(t, "taken", s.Holding())
	})
}

// Req: S-22
func TestUserValueIsWrittenOnceWithoutProbe(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		s.Configure(OnePump(true))
		After(10 * time.Second)
		s.PutState(1, isa88.Running, "")
		s.SetPaths(ProbeLost, nil)
		After(time.Minute)
		result, failure := s.WriteTag("m/speed", "900")
		require.Nil(t, failure)
		assert.True(t, result.Done)
		assert.Equal(t, "speed=900", s.Device("uid-io").Writes())
	})
}

// A driver that hangs in a write may still send it. The safe value uses the other path after that.
//
// Req: S-02
func TestOtherPathWaitsForHangingWrite(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		d := s.RunPump(false)
		stuck := make(chan struct{})
		d.With(func(d *FakeDevice) { d.WriteHangs = stuck })
		result, failure := s.WriteTag("m/speed", "900")
		require.Nil(t, failure)
		require.True(t, result.Uncertain)
		s.SetPaths(nil, LinkDown)
		After(time.Minute)
		s.PutState(2, isa88.Holding, "e")
		After(time.Minute)
		require.Empty(t, d.Writes(), "written before the stuck write has ended")
		d.With(func(d *FakeDevice) { d.WriteHangs = nil })
		close(stuck)
		After(11 * time.Second)
		assert.Equal(t, "speed=900 speed=5", d.Writes(), "want speed=900 speed=5 and taken")
		assert.Equal(t, "taken", s.Holding())
	})
}

// Req: E-08
func TestAddedStopCommandIsOnlyAFallback(t *testing.T) {
	const atRest = `"safeWhen":[{"tag":"m/flow","below":1}]`
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(atRest, time.Second)
		s.Next(isa88.Running)
		s.Next(isa88.Stopping)
		After(5 * time.Second)
		s.Configure(strings.Replace(string(s.Config().File), atRest, atRest+`,"sequences":{"stop":[`+WriteStep("command", "4")+`]}`, 1))
		After(5 * time.Second)
		assert.NotContains(t, plc.Writes(), "command")
		plc.Set("flow", uint16(5))
		After(15 * time.Second)
		assert.Contains(t, plc.Writes(), "command=4")
	})
}
