package unitruntime_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: P-15
func TestDeviceErrorsDetermineQuality(t *testing.T) {
	responded := func(reason driver.Reason) *driver.Error {
		return &driver.Error{Reason: reason, Responded: true, Err: errors.New("the device says so")}
	}
	for _, c := range []struct {
		name string
		fail *driver.Error
		want string
	}{
		{"Modbus 2, 3", responded(driver.ReasonConfigurationError), "7 Bad_ConfigurationError"},
		{"Modbus 4", responded(driver.ReasonDeviceFailure), "7 Bad_DeviceFailure"},
		{"Modbus 6", responded(driver.ReasonDeviceBusy), "7 Uncertain_LastUsableValue"},
	} {
		t.Run(c.name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				d := s.Device("uid-io")
				d.Values["a"] = int16(7)
				d.Values["b"] = int16(8)
				s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/a", "io", ""), TagEntry("m/b", "io", "")))
				After(2 * time.Second)
				require.Equal(t, "7 Good", s.Show("m/a"))
				read := s.Tag("m/a").SourceTime
				d.With(func(d *FakeDevice) { d.Refused["a"] = c.fail })
				After(2 * time.Second)
				assert.Equal(t, c.want, s.Show("m/a"))
				assert.Equal(t, "8 Good", s.Show("m/b"), "other tag")
				v := s.Tag("m/a")
				assert.LessOrEqual(t, v.SourceTime.Sub(read), time.Second)
				assert.NotEmpty(t, v.Message)
			})
		})
	}
	t.Run("Modbus 0x0A, 0x0B, and all other errors of the link", func(t *testing.T) {
		Bubble(t, func(t *testing.T, s *Site) {
			d := s.Device("uid-io")
			d.Values["a"] = 25.5
			d.Values["slow"] = true
			s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/a", "io", ""), TagEntry("m/slow", "io", `"period":"1h"`)))
			assert.Equal(t, "- Bad_WaitingForInitialData", s.Show("m/a"))
			After(3 * time.Second)
			d.With(func(d *FakeDevice) { d.Link = &driver.Error{Reason: driver.ReasonUnitNotResponding} })
			before := s.Tag("m/a").SourceTime
			After(1100 * time.Millisecond)
			for key, want := range map[string]string{"m/a": "25.5 Bad_NoCommunication", "m/slow": "true Bad_NoCommunication"} {
				assert.Equal(t, want, s.Show(key), key)
			}
			v := s.Tag("m/a")
			assert.False(t, v.SourceTime.Before(before), v)
			assert.GreaterOrEqual(t, time.Since(v.SourceTime), time.Duration(0))
			assert.Contains(t, v.Message, "UnitNotResponding")
			assert.Equal(t, "UnitNotResponding", v.Reason)
			d.Restore()
			After(2 * time.Second)
			for key, want := range map[string]string{"m/a": "25.5 Good", "m/slow": "true Good"} {
				assert.Equal(t, want, s.Show(key), "after recovery: %s", key)
				assert.Empty(t, s.Tag(key).Reason, "after recovery: %s", key)
			}
		})
	})
}

// Req: P-15
func TestValueAgesWhileReaderHangs(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		other := s.Device("uid-other")
		d.Values["a"] = int16(7)
		other.Values["b"] = int16(8)
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1), ModuleEntry("other", 1)}, TagEntry("m/a", "io", ""),
			TagEntry("m/b", "other", `"period":"100ms"`)))
		After(2 * time.Second)
		hangs := make(chan struct{})
		d.With(func(d *FakeDevice) { d.Hangs = hangs })
		read := s.Tag("m/a").SourceTime
		for time.Since(read) < 20*time.Second {
			After(50 * time.Millisecond)
			if s.Tag("m/a").SourceTime != read {
				read = s.Tag("m/a").SourceTime
			}
			age := time.Since(read)
			status := s.Tag("m/a").Status
			if status.Good() {
				require.LessOrEqual(t, age, 3*time.Second)
			}
			if !status.Bad() {
				require.LessOrEqual(t, age, 10*time.Second)
			}
			if status.Bad() {
				require.GreaterOrEqual(t, age, 10*time.Second)
			}
			require.Equal(t, "8 Good", s.Show("m/b"), "other tag")
		}
		m := s.ReportedState().Modules[0]
		assert.False(t, m.Connected)
		assert.Equal(t, "Timeout", m.Reason)
		close(hangs)
		d.With(func(d *FakeDevice) { d.Hangs = nil })
		After(2 * time.Second)
		assert.Equal(t, "7 Good", s.Show("m/a"), "after recovery")
	})
}

// Req: P-15
func TestAgeOfValueCountsFromRequest(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		d.Values["a"] = int16(7)
		d.Delay = 900 * time.Millisecond
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/a", "io", `"period":"200ms"`)))
		After(5 * time.Second)
		for range 50 {
			After(37 * time.Millisecond)
			v := s.Tag("m/a")
			require.False(t, v.Status.Good())
		}
	})
}
