package unitruntime_test

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: S-15
func TestDeviceIsUnreadableOnlyIfAllReadsFail(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.RunWith(ModuleEntry("io", 1), TagEntry("m/pump", "io", ""), TagEntry("m/discharge", "io", `"period":"1h","noValue":["30"]`))
		d.With(func(d *FakeDevice) { d.Refused["pump"] = DeviceFailure })
		for range 60 {
			After(time.Second)
			require.Empty(t, s.Problem())
		}
		d.With(func(d *FakeDevice) { d.Refused["discharge"] = DeviceFailure })
		After(4 * time.Second)
		assert.Equal(t, runtimeapi.DeviceWithoutValues, s.Problem())
		assert.Nil(t, s.ReportedState().LocalDecision)
		After(7 * time.Second)
		assert.Equal(t, runtimeapi.DeviceUnreadable, s.Problem())
		assert.NotNil(t, s.ReportedState().LocalDecision, "without the server, the runtime holds")
		d.With(func(d *FakeDevice) { delete(d.Refused, "discharge") })
		After(2 * time.Second)
		assert.Empty(t, s.Problem())
	})
}

// Req: S-17
func TestLostProbeDoesNotHideDeadDevice(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		d := s.RunPump(true)
		s.SetPaths(ProbeLost, nil)
		After(30 * time.Second)
		assert.Empty(t, s.Problem())
		d.Cut()
		After(9 * time.Second)
		assert.Equal(t, []string{"io"}, s.DeviceSet().Failed())
	})
}

// Req: S-15
func TestReplacedDeviceGetsNoWritesUntilAccepted(t *testing.T) {
	module := func(allowed string) string {
		return ModuleEntry("io", 1, `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"},"allowedIdentities":[`+allowed+`]},`+
			`"baseline":{"identity":{"product":"P1","serial":"1"}}`)
	}
	for name, act := range map[string]func(*Site){
		"nothing":        func(*Site) {},
		"a user's write": func(s *Site) { _, _ = s.WriteTag("m/pump", "5") },
		"a hold":         func(s *Site) { s.PutState(2, isa88.Holding, "e") },
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				defer s.KeepAlive()()
				d := s.RunWith(module(""), OutputEntry("pump", ""))
				d.With(func(d *FakeDevice) { d.Identity = driver.Identity{Product: "P1", Serial: "1", Revision: "new"} })
				After(time.Minute)
				require.Empty(t, s.Problem())

				d.With(func(d *FakeDevice) { d.Identity.Serial = "2" })
				act(s)
				After(7 * time.Second)
				assert.Equal(t, runtimeapi.DeviceReplaced, s.Problem())
				assert.True(t, s.Tag("m/pump").Status.Bad())
				s.PutState(3, isa88.Holding, "e")
				After(time.Minute)
				assert.Equal(t, "unreachable", s.Holding())
				assert.Empty(t, d.Writes())

				s.Configure(ConfigFile([]string{module(`{"serial":"2"}`)}, OutputEntry("pump", "")))
				After(2 * time.Second)
				assert.Equal(t, "pump=0", d.Writes())
			})
		})
	}
}

// Req: S-15
func TestBadMeasurementRaisesTheAlarm(t *testing.T) {
	for name, fail := range map[string]func(*FakeDevice){
		"refused":  func(d *FakeDevice) { d.Refused["pump"] = DeviceFailure },
		"infinite": func(d *FakeDevice) { d.Values["pump"] = math.Inf(1) },
		"lost":     func(d *FakeDevice) { d.Link = LinkDown },
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			s.RunWith(ModuleEntry("io", 1), limited("m/pump", "")).With(fail)
			After(9 * time.Second)
			assert.Empty(t, AlarmsOf(s.ReportedState()), name)
			After(4 * time.Second)
			assert.Contains(t, AlarmsOf(s.ReportedState()), "m/pump has no valid value", name)
		})
	}
}

// Req: U-02
func TestDeadbandBridgesShortReturns(t *testing.T) {
	for deadband, want := range map[string]int{"0": 0, "1": 0, "2": 1} {
		Bubble(t, func(t *testing.T, s *Site) {
			d := s.RunWith(ModuleEntry("io", 1), limited("m/pump", `,"deadband":`+deadband))
			for range 3 {
				d.Set("pump", int16(150))
				After(8 * time.Second)
				d.Set("pump", int16(79))
				After(time.Second)
			}
			After(time.Minute)
			assert.Len(t, s.ReportedState().Alarms, want, deadband)
			d.Set("pump", int16(78))
			After(15 * time.Second)
			assert.Empty(t, AlarmsOf(s.ReportedState()), deadband)
		})
	}
}

// Req: S-15
func TestReplacementEndsTheWritesOfAHold(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		module := ModuleEntry("io", 1,
			`{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"}},"baseline":{"identity":{"serial":"1"}}`)
		var outputs []string
		for _, name := range "abcdefghijklmnopqrstuvwxyz" {
			outputs = append(outputs, OutputEntry(string(name), ""))
		}
		d := s.RunWith(module, outputs...)
		d.With(func(d *FakeDevice) {
			d.Delay = 500 * time.Millisecond
			d.OnWrite = func(string, any) { d.Identity.Serial = "2" }
		})
		s.PutState(2, isa88.Holding, "e")
		After(8 * time.Second)
		require.Equal(t, runtimeapi.DeviceReplaced, s.Problem())
		require.NotEmpty(t, d.Writes())
		After(time.Minute)
		assert.Empty(t, d.Writes())
	})
}

// Req: S-13
func TestUnresponsiveDeviceDoesNotProlongItsReading(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		d := s.RunWith(ModuleEntry("io", 1), OutputEntry("pump", ""))
		s.PutState(2, isa88.Holding, "e")
		After(3 * time.Second)
		require.Equal(t, "taken", s.Holding())
		d.With(func(d *FakeDevice) {
			d.Link = &driver.Error{Reason: driver.ReasonTimeout}
			d.Delay = 2 * time.Second
			d.LinePeriod = 10 * time.Second
		})
		After(7500 * time.Millisecond)
		assert.Equal(t, "unreachable", s.Holding())
	})
}
