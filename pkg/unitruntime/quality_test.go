package unitruntime

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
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
			bubble(t, func(t *testing.T, s *site) {
				d := s.device("uid-io")
				d.values["a"] = int16(7)
				d.values["b"] = int16(8)
				s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/a", "io", ""), tagEntry("m/b", "io", "")))
				after(2 * time.Second)
				require.Equal(t, "7 Good", s.show("m/a"))
				read := s.tag("m/a").SourceTime
				d.with(func(d *fakeDevice) { d.refused["a"] = c.fail })
				after(2 * time.Second)
				assert.Equal(t, c.want, s.show("m/a"))
				assert.Equal(t, "8 Good", s.show("m/b"), "other tag")
				v := s.tag("m/a")
				assert.LessOrEqual(t, v.SourceTime.Sub(read), time.Second)
				assert.NotEmpty(t, v.Message)
			})
		})
	}
	t.Run("Modbus 0x0A, 0x0B, and all other errors of the link", func(t *testing.T) {
		bubble(t, func(t *testing.T, s *site) {
			d := s.device("uid-io")
			d.values["a"] = 25.5
			d.values["slow"] = true
			s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/a", "io", ""), tagEntry("m/slow", "io", `"period":"1h"`)))
			assert.Equal(t, "- Bad_WaitingForInitialData", s.show("m/a"))
			after(3 * time.Second)
			d.with(func(d *fakeDevice) { d.link = &driver.Error{Reason: driver.ReasonUnitNotResponding} })
			before := s.tag("m/a").SourceTime
			after(1100 * time.Millisecond)
			for key, want := range map[string]string{"m/a": "25.5 Bad_NoCommunication", "m/slow": "true Bad_NoCommunication"} {
				assert.Equal(t, want, s.show(key), key)
			}
			v := s.tag("m/a")
			assert.False(t, v.SourceTime.Before(before), v)
			assert.GreaterOrEqual(t, time.Since(v.SourceTime), time.Duration(0))
			assert.Contains(t, v.Message, "UnitNotResponding")
			assert.Equal(t, "UnitNotResponding", v.Reason)
			d.restore()
			after(2 * time.Second)
			for key, want := range map[string]string{"m/a": "25.5 Good", "m/slow": "true Good"} {
				assert.Equal(t, want, s.show(key), "after recovery: %s", key)
				assert.Empty(t, s.tag(key).Reason, "after recovery: %s", key)
			}
		})
	})
}

// Req: P-15
func TestValueAgesWhileReaderHangs(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		other := s.device("uid-other")
		d.values["a"] = int16(7)
		other.values["b"] = int16(8)
		s.apply(configFile([]string{moduleEntry("io", 1), moduleEntry("other", 1)}, tagEntry("m/a", "io", ""),
			tagEntry("m/b", "other", `"period":"100ms"`)))
		after(2 * time.Second)
		hangs := make(chan struct{})
		d.with(func(d *fakeDevice) { d.hangs = hangs })
		read := s.tag("m/a").SourceTime
		for time.Since(read) < 20*time.Second {
			after(50 * time.Millisecond)
			if s.tag("m/a").SourceTime != read {
				read = s.tag("m/a").SourceTime
			}
			age := time.Since(read)
			status := s.tag("m/a").Status
			if status.Good() {
				require.LessOrEqual(t, age, 3*time.Second)
			}
			if !status.Bad() {
				require.LessOrEqual(t, age, 10*time.Second)
			}
			if status.Bad() {
				require.GreaterOrEqual(t, age, 10*time.Second)
			}
			require.Equal(t, "8 Good", s.show("m/b"), "other tag")
		}
		m := s.ReportedState().Modules[0]
		assert.False(t, m.Connected)
		assert.Equal(t, "Timeout", m.Reason)
		close(hangs)
		d.with(func(d *fakeDevice) { d.hangs = nil })
		after(2 * time.Second)
		assert.Equal(t, "7 Good", s.show("m/a"), "after recovery")
	})
}

// Req: P-15
func TestAgeOfValueCountsFromRequest(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		d.values["a"] = int16(7)
		d.delay = 900 * time.Millisecond
		s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/a", "io", `"period":"200ms"`)))
		after(5 * time.Second)
		for range 50 {
			after(37 * time.Millisecond)
			v := s.tag("m/a")
			require.False(t, v.Status.Good())
		}
	})
}
