package outputs_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: S-06
func TestSafeValueThatIsNotKeptIsReported(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		io, _ := Plant(s)
		After(5 * time.Second)
		s.PutState(1, isa88.Running, "")
		After(time.Second)
		// A program in the device overwrites the value.
		io.With(func(d *FakeDevice) {
			d.OnWrite = func(address string, _ any) {
				if address == "set" {
					d.Values["set"] = int16(500)
				}
			}
		})
		s.PutState(2, isa88.Holding, "e")
		After(5 * time.Second)
		reported := s.ReportedState()
		want := runtimeapi.HoldWrite{
			ControlModule: "m",
			Name:          "set",
			IOModule:      "io",
			Reason:        runtimeapi.ReasonNotKept,
			Message:       "wrote 7.5, but the device reported 55",
		}
		require.False(t, reported.Applied)
		require.Len(t, reported.Outstanding, 1)
		require.Equal(t, want, reported.Outstanding[0])
		io.With(func(d *FakeDevice) { d.OnWrite = nil })
		After(11 * time.Second)
		reported = s.ReportedState()
		assert.True(t, reported.Applied, "after the device keeps the value: want an applied desired state")
		assert.Empty(t, reported.Outstanding, "after the device keeps the value")
	})
}

// Req: S-06
func TestSafeValuesAreReadBack(t *testing.T) {
	for _, c := range []struct {
		name, tag string
		// reported is the device's value after a write.
		reported any
		refused  bool
		applied  bool
	}{
		{"register that is never kept, access Write", `"dataType":"int16","access":"Write","safeValue":"0"`, int16(9), false, true},
		{"register that is never kept, access ReadWrite", `"dataType":"int16","access":"ReadWrite","safeValue":"0"`, int16(9), false,
			false},
		{"REAL that is declared as float64", `"dataType":"float64","access":"ReadWrite","safeValue":"25.1"`, float64(float32(25.1)), false,
			true},
		{"REAL without a declared type", `"access":"ReadWrite","safeValue":"25.1"`, float32(25.1), false, true},
		{"REAL with another value", `"dataType":"float32","access":"ReadWrite","safeValue":"25.1"`, float32(25.2), false, false},
		{"text of fixed length", `"dataType":"string","access":"ReadWrite","safeValue":"off"`, "off  ", false, true},
		{"value that cannot be read", `"dataType":"int16","access":"ReadWrite","safeValue":"0"`, nil, true, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				defer s.KeepAlive()()
				io := s.Device("uid-io")
				io.OnWrite = func(address string, _ any) {
					io.Values[address] = c.reported
					if c.refused {
						io.Refused["x"] = &driver.Error{
							Reason: driver.ReasonConfigurationError, Responded: true, Err: errors.New("no such register"),
						}
					}
				}
				s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/x", "io", c.tag)))
				After(5 * time.Second)
				s.PutState(1, isa88.Holding, "e")
				After(5 * time.Second)
				reported := s.ReportedState()
				assert.Equal(t, c.applied, reported.Applied)
			})
		})
	}
}

// Req: S-06 (a PLC reports a new value after its next scan)
func TestDelayedReadbackIsNotReported(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		_, drive := Plant(s)
		After(5 * time.Second)
		drive.With(func(d *FakeDevice) {
			d.OnWrite = func(address string, value any) {
				d.Values[address] = uint16(40)
				time.AfterFunc(100*time.Millisecond, func() {
					d.With(func(d *FakeDevice) {
						d.Values[address] = value
						d.OnWrite = nil
					})
				})
			}
		})
		s.PutState(1, isa88.Holding, "e")
		for range 30 {
			After(100 * time.Millisecond)
			for _, w := range s.ReportedState().Outstanding {
				require.Empty(t, w.Reason, "have a reported safe value %+v, want none", w)
			}
		}
		assert.True(t, s.ReportedState().Applied)
	})
}

// Req: S-06
func TestPendingReadbackDoesNotFloodItsDevice(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		d := s.RunPump(false)
		s.PutState(2, isa88.Holding, "e")
		After(5 * time.Second)
		d.With(func(d *FakeDevice) {
			d.OnRead = func(_ string, sample *driver.Sample) { *sample = driver.PendingSample() }
			d.Reads = 0
		})
		After(10 * time.Second)
		// The reader asks for a pending value ten times a second. The hold may add one read per second.
		d.With(func(d *FakeDevice) { assert.LessOrEqual(t, d.Reads, 110) })
	})
}
