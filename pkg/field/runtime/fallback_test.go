package runtime

import (
	"errors"
	"strings"
	"testing"
	"time"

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
		tagEntry("m/speed", "io", `"dataType":"int16","access":"ReadWrite","holdValue":"5"`))
}

// runPump starts a Unit with onePump at speed 1480.
func (s *site) runPump(shared bool) *fakeDevice {
	d := s.device("uid-io")
	d.values["speed"] = int16(1480)
	s.apply(onePump(shared))
	after(10 * time.Second)
	s.order(1, isa88.Running, "")
	return d
}

// holding returns the state of onePump's hold value in the report.
func (s *site) holding() string {
	report := s.Report()
	switch {
	case len(report.Outstanding) == 0 && report.Applied:
		return "taken"
	case len(report.Outstanding) == 1 && report.Outstanding[0].Unreachable && report.Applied:
		return "unreachable"
	case len(report.Outstanding) == 1 && !report.Applied:
		return strings.TrimSpace("waits " + report.Outstanding[0].Reason)
	default:
		return inJSON(report)
	}
}

// Req: S-02
func TestHoldValuesUseOtherPathAfterLoss(t *testing.T) {
	silent := &driver.Error{Reason: driver.ReasonTimeout, Err: errors.New("no answer")}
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
		{"probe without its device", true, silent, time.Minute},
		{"busy probe", true, busy, 0},
		{"device lost for the runtime but not for the probe", false, linkDown, time.Minute},
		{"device lost just now for the runtime but not for the probe", false, silent, 0},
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
				s.order(2, isa88.Holding, "e")
				for range 300 {
					have := s.holding()
					if written := d.writes(); written != "" && written != "speed=5" {
						t.Fatalf("have %q, want speed=5", written)
					} else if written != "" {
						break
					} else if !strings.HasPrefix(have, "waits") {
						t.Fatalf("have state %s and no hold value in the device", have)
					}
					after(100 * time.Millisecond)
				}
				after(time.Second)
				if have := s.holding(); have != "taken" {
					t.Fatalf("after 30 s: have %s, want taken", have)
				}
				if d.with(func(d *fakeDevice) {}); d.closed != s.opened["uid-io"]-1 {
					t.Errorf("opened %d times and closed %d times; only the usual path stays open", s.opened["uid-io"], d.closed)
				}
				after(time.Minute)
				if written := d.writes(); written != "" {
					t.Errorf("written again: have %q, want none", written)
				}
				// The other path also observes the output.
				d.set("speed", int16(9))
				after(10 * time.Second)
				s.setPaths(nil, nil)
				if written := d.writes(); written != "speed=5" {
					t.Errorf("after a difference: have %q, want speed=5", written)
				}
				d.set("speed", int16(9))
				after(10 * time.Second)
				if written := d.writes(); written != "speed=5" || s.holding() != "taken" {
					t.Errorf("with the usual path again: have %q and state %s, want speed=5 and taken", written, s.holding())
				}
			})
		})
	}
}

// Req: S-02
func TestHoldValuesAreWrittenWithoutKnownProbe(t *testing.T) {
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
				s.order(1, isa88.Holding, "e")
				after(20 * time.Second)
				if written := d.writes(); written != c.written || s.holding() != c.state {
					t.Errorf("written %q, state %s, want %q, %s", written, s.holding(), c.written, c.state)
				}
			})
		})
	}
}

// A hanging probe may still execute its last write. The hold value must come after it.
//
// Req: S-02
func TestFallbackWaitsForLastWriteOfProbe(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		d := s.runPump(true)
		s.setPaths(&driver.Error{Reason: driver.ReasonConnectionLost, Err: errors.New("the probe hung up")}, nil)
		after(time.Minute)
		given := time.Now()
		if result, failure := s.write("m/speed", "900"); failure != nil || !result.Uncertain {
			t.Fatalf("%+v, %v", result, failure)
		}
		after(time.Second)
		s.order(2, isa88.Holding, "e")
		for d.writes() == "" {
			if time.Since(given) > time.Minute {
				t.Fatal("have no hold value after a minute, want one")
			}
			after(10 * time.Millisecond)
		}
		if took := time.Since(given); took < 4*time.Second || took > 5*time.Second {
			t.Errorf("have the hold value %s after the probe's last write", took)
		}
	})
}

// A device may refuse the runtime until it notices that the probe's connection is dead.
//
// Req: S-02
func TestDeviceLostOnAllPathsIsReported(t *testing.T) {
	for _, shared := range []bool{true, false} {
		bubble(t, func(t *testing.T, s *site) {
			defer s.keepAlive()()
			d := s.runPump(shared)
			s.setPaths(probeLost, linkDown)
			after(time.Minute)
			s.order(2, isa88.Holding, "e")
			after(10 * time.Second)
			if have := s.holding(); have != "unreachable" {
				t.Fatalf("shared %t: have state %s, want unreachable", shared, have)
			}
			if message := s.Report().Outstanding[0].Message; !strings.Contains(message, "connection refused") || !strings.Contains(message, "the probe cannot be reached") {
				t.Errorf("have message %s, want both causes", message)
			}
			s.order(3, isa88.Held, "e")
			after(time.Hour)
			// Only the other path comes back.
			if shared {
				s.setPaths(probeLost, nil)
			} else {
				s.setPaths(nil, linkDown)
			}
			after(11 * time.Second)
			if written := d.writes(); written != "speed=5" || s.holding() != "taken" {
				t.Errorf("shared %t, with the other path: have %q and state %s, want speed=5 and taken", shared, written, s.holding())
			}
		})
	}
}

// Req: S-02
func TestRefusedHoldValueOnOtherPathIsReported(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		d := s.runPump(true)
		s.setPaths(probeLost, nil)
		d.with(func(d *fakeDevice) {
			d.refused["speed"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Answered: true, Err: errors.New("in local mode")}
		})
		after(time.Minute)
		s.order(2, isa88.Holding, "e")
		after(30 * time.Second)
		if have := s.holding(); have != "waits DeviceFailure" {
			t.Errorf("refused: have %s, want waits DeviceFailure", have)
		}
		d.with(func(d *fakeDevice) { d.refused = map[string]*driver.Error{} })
		after(2 * time.Second)
		if written := d.writes(); written != "speed=5" || s.holding() != "taken" {
			t.Errorf("have %q and state %s, want speed=5 and taken", written, s.holding())
		}
	})
}

// Users' values must never use the other path.
//
// Req: S-02
func TestOnlyHoldValuesUseOtherPath(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		s.apply(onePump(true))
		after(10 * time.Second)
		s.order(1, isa88.Running, "")
		s.setPaths(probeLost, nil)
		after(time.Minute)
		if result, failure := s.write("m/speed", "900"); failure != nil || result.Done {
			t.Errorf("%+v, %v", result, failure)
		}
		if written := s.device("uid-io").writes(); written != "" {
			t.Errorf("have %q, want no write", written)
		}
	})
}

// A driver that hangs in a write may still send it. The hold value uses the other path after that.
//
// Req: S-02
func TestOtherPathWaitsForHangingWrite(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		d := s.runPump(false)
		stuck := make(chan struct{})
		d.with(func(d *fakeDevice) { d.writeHangs = stuck })
		if result, failure := s.write("m/speed", "900"); failure != nil || !result.Uncertain {
			t.Fatalf("%+v, %v", result, failure)
		}
		s.setPaths(nil, linkDown)
		after(time.Minute)
		s.order(2, isa88.Holding, "e")
		after(time.Minute)
		if written := d.writes(); written != "" {
			t.Fatalf("written before the stuck write has ended: have %q, want none", written)
		}
		d.with(func(d *fakeDevice) { d.writeHangs = nil })
		close(stuck)
		after(11 * time.Second)
		if written := d.writes(); written != "speed=900 speed=5" || s.holding() != "taken" {
			t.Errorf("have %q and state %s, want speed=900 speed=5 and taken", written, s.holding())
		}
	})
}
