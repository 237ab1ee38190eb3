package runtime

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Req: P-15
func TestDeviceErrorsDetermineQuality(t *testing.T) {
	answered := func(reason driver.Reason) *driver.Error {
		return &driver.Error{Reason: reason, Answered: true, Err: errors.New("the device says so")}
	}
	for _, c := range []struct {
		name string
		fail *driver.Error
		want string
	}{
		{"Modbus 2, 3", answered(driver.ReasonConfigurationError), "7 Bad_ConfigurationError"},
		{"Modbus 4", answered(driver.ReasonDeviceFailure), "7 Bad_DeviceFailure"},
		{"Modbus 6", answered(driver.ReasonDeviceBusy), "7 Uncertain_LastUsableValue"},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				d := s.device("uid-io")
				d.values["a"], d.values["b"] = int16(7), int16(8)
				s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/a", "io", ""), tagEntry("m/b", "io", "")))
				after(2 * time.Second)
				if got := s.show("m/a"); got != "7 Good" {
					t.Fatal(got)
				}
				read := s.tag("m/a").SourceTime
				d.with(func(d *fakeDevice) { d.refused["a"] = c.fail })
				after(2 * time.Second)
				if got := s.show("m/a"); got != c.want {
					t.Errorf("have %s, want %s", got, c.want)
				}
				if got := s.show("m/b"); got != "8 Good" {
					t.Errorf("other tag: have %s, want 8 Good", got)
				}
				if v := s.tag("m/a"); v.SourceTime.Sub(read) > time.Second || v.Message == "" {
					t.Errorf("%+v, read at %s", v, read)
				}
			})
		})
	}
	t.Run("Modbus 0x0A, 0x0B, and all other errors of the link", func(t *testing.T) {
		bubble(t, func(t *testing.T, s *site) {
			d := s.device("uid-io")
			d.values["a"], d.values["slow"] = 25.5, true
			s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/a", "io", ""), tagEntry("m/slow", "io", `"period":"1h"`)))
			if got := s.show("m/a"); got != "- Bad_WaitingForInitialData" {
				t.Error(got)
			}
			after(3 * time.Second)
			d.with(func(d *fakeDevice) { d.link = &driver.Error{Reason: driver.ReasonUnitNotResponding} })
			before := s.tag("m/a").SourceTime
			after(1100 * time.Millisecond)
			for key, want := range map[string]string{"m/a": "25.5 Bad_NoCommunication", "m/slow": "true Bad_NoCommunication"} {
				if got := s.show(key); got != want {
					t.Errorf("%s is %s, want %s", key, got, want)
				}
			}
			if v := s.tag("m/a"); v.SourceTime.Before(before) || time.Since(v.SourceTime) < 0 || !strings.Contains(v.Message, "UnitNotResponding") {
				t.Errorf("%+v", v)
			}
			d.restore()
			after(2 * time.Second)
			for key, want := range map[string]string{"m/a": "25.5 Good", "m/slow": "true Good"} {
				if got := s.show(key); got != want {
					t.Errorf("after recovery: %s: have %s, want %s", key, got, want)
				}
			}
		})
	})
}

// Req: P-15
func TestValueAgesWhileReaderHangs(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d, other := s.device("uid-io"), s.device("uid-other")
		d.values["a"], other.values["b"] = int16(7), int16(8)
		s.apply(configFile([]string{moduleEntry("io", 1), moduleEntry("other", 1)}, tagEntry("m/a", "io", ""), tagEntry("m/b", "other", `"period":"100ms"`)))
		after(2 * time.Second)
		hangs := make(chan struct{})
		d.with(func(d *fakeDevice) { d.hangs = hangs })
		read := s.tag("m/a").SourceTime
		for time.Since(read) < 20*time.Second {
			after(50 * time.Millisecond)
			if s.tag("m/a").SourceTime != read {
				read = s.tag("m/a").SourceTime
			}
			age, status := time.Since(read), s.tag("m/a").Status
			if status.Good() && age > 3*time.Second || !status.Bad() && age > 10*time.Second || status.Bad() && age < 10*time.Second {
				t.Fatalf("have %v at the age of %s", status, age)
			}
			if got := s.show("m/b"); got != "8 Good" {
				t.Fatalf("other tag: have %s, want 8 Good", got)
			}
		}
		if m := s.Report().Modules[0]; m.Connected || m.Reason != "Timeout" {
			t.Errorf("%+v", m)
		}
		close(hangs)
		d.with(func(d *fakeDevice) { d.hangs = nil })
		after(2 * time.Second)
		if got := s.show("m/a"); got != "7 Good" {
			t.Errorf("after recovery: have %s, want 7 Good", got)
		}
	})
}

// Req: P-15
func TestAgeOfValueCountsFromRequest(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		d.values["a"], d.delay = int16(7), 900*time.Millisecond
		s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/a", "io", `"period":"200ms"`)))
		after(5 * time.Second)
		for range 50 {
			after(37 * time.Millisecond)
			if v := s.tag("m/a"); v.Status.Good() {
				t.Fatalf("have %v for a value that is always older than 4 periods, want it not Good", v.Status)
			}
		}
	})
}
