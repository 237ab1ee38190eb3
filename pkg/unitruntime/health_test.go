package unitruntime

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

var deviceFailure = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}

func (s *site) problem() runtimeapi.DeviceProblem { return s.ReportedState().Modules[0].Problem }

// Req: S-15
func TestDeviceIsUnreadableOnlyIfAllReadsFail(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.runWith(moduleEntry("io", 1), tagEntry("m/pump", "io", ""), tagEntry("m/discharge", "io", `"period":"1h","noValue":["30"]`))
		d.with(func(d *fakeDevice) { d.refused["pump"] = deviceFailure })
		for range 60 {
			after(time.Second)
			require.Empty(t, s.problem())
		}
		d.with(func(d *fakeDevice) { d.refused["discharge"] = deviceFailure })
		after(4 * time.Second)
		assert.Equal(t, runtimeapi.DeviceWithoutValues, s.problem())
		assert.Nil(t, s.ReportedState().LocalDecision)
		after(7 * time.Second)
		assert.Equal(t, runtimeapi.DeviceUnreadable, s.problem())
		assert.NotNil(t, s.ReportedState().LocalDecision, "without the server, the runtime holds")
		d.with(func(d *fakeDevice) { delete(d.refused, "discharge") })
		after(2 * time.Second)
		assert.Empty(t, s.problem())
	})
}

// Req: S-17
func TestLostProbeDoesNotHideDeadDevice(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		d := s.runPump(true)
		s.setPaths(probeLost, nil)
		after(30 * time.Second)
		assert.Empty(t, s.problem())
		d.cut()
		after(9 * time.Second)
		assert.Equal(t, []string{"io"}, s.Runtime.devices.Failed())
	})
}

// Req: S-15
func TestReplacedDeviceGetsNoWritesUntilAccepted(t *testing.T) {
	module := func(allowed string) string {
		return moduleEntry("io", 1, `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"},"allowedIdentities":[`+allowed+`]},`+
			`"baseline":{"identity":{"product":"P1","serial":"1"}}`)
	}
	for name, act := range map[string]func(*site){
		"nothing":        func(*site) {},
		"a user's write": func(s *site) { _, _ = s.write("m/pump", "5") },
		"a hold":         func(s *site) { s.putState(2, isa88.Holding, "e") },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				defer s.keepAlive()()
				d := s.runWith(module(""), output("pump", ""))
				d.with(func(d *fakeDevice) { d.identity = driver.Identity{Product: "P1", Serial: "1", Revision: "new"} })
				after(time.Minute)
				require.Empty(t, s.problem())

				d.with(func(d *fakeDevice) { d.identity.Serial = "2" })
				act(s)
				after(7 * time.Second)
				assert.Equal(t, runtimeapi.DeviceReplaced, s.problem())
				assert.True(t, s.tag("m/pump").Status.Bad())
				s.putState(3, isa88.Holding, "e")
				after(time.Minute)
				assert.Equal(t, "unreachable", s.holding())
				assert.Empty(t, d.writes())

				s.apply(configFile([]string{module(`{"serial":"2"}`)}, output("pump", "")))
				after(2 * time.Second)
				assert.Equal(t, "pump=0", d.writes())
			})
		})
	}
}

// Req: S-15
func TestBadMeasurementRaisesTheAlarm(t *testing.T) {
	for name, fail := range map[string]func(*fakeDevice){
		"refused":  func(d *fakeDevice) { d.refused["pump"] = deviceFailure },
		"infinite": func(d *fakeDevice) { d.values["pump"] = math.Inf(1) },
		"lost":     func(d *fakeDevice) { d.link = linkDown },
	} {
		bubble(t, func(t *testing.T, s *site) {
			s.runWith(moduleEntry("io", 1), limited("m/pump", "")).with(fail)
			after(9 * time.Second)
			assert.Empty(t, alarmsOf(s.ReportedState()), name)
			after(4 * time.Second)
			assert.Contains(t, alarmsOf(s.ReportedState()), "m/pump has no valid value", name)
		})
	}
}

// Req: U-02
func TestDeadbandBridgesShortReturns(t *testing.T) {
	for deadband, want := range map[string]int{"0": 0, "1": 0, "2": 1} {
		bubble(t, func(t *testing.T, s *site) {
			d := s.runWith(moduleEntry("io", 1), limited("m/pump", `,"deadband":`+deadband))
			for range 3 {
				d.set("pump", int16(150))
				after(8 * time.Second)
				d.set("pump", int16(79))
				after(time.Second)
			}
			after(time.Minute)
			assert.Len(t, s.ReportedState().Alarms, want, deadband)
			d.set("pump", int16(78))
			after(15 * time.Second)
			assert.Empty(t, alarmsOf(s.ReportedState()), deadband)
		})
	}
}

// Req: S-15
func TestReplacementEndsTheWritesOfAHold(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		module := moduleEntry("io", 1,
			`{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"}},"baseline":{"identity":{"serial":"1"}}`)
		var outputs []string
		for _, name := range "abcdefghijklmnopqrstuvwxyz" {
			outputs = append(outputs, output(string(name), ""))
		}
		d := s.runWith(module, outputs...)
		d.with(func(d *fakeDevice) {
			d.delay = 500 * time.Millisecond
			d.onWrite = func(string, any) { d.identity.Serial = "2" }
		})
		s.putState(2, isa88.Holding, "e")
		after(8 * time.Second)
		require.Equal(t, runtimeapi.DeviceReplaced, s.problem())
		require.NotEmpty(t, d.writes())
		after(time.Minute)
		assert.Empty(t, d.writes())
	})
}

// Req: S-13
func TestUnresponsiveDeviceDoesNotProlongItsReading(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		defer s.keepAlive()()
		d := s.runWith(moduleEntry("io", 1), output("pump", ""))
		s.putState(2, isa88.Holding, "e")
		after(3 * time.Second)
		require.Equal(t, "taken", s.holding())
		d.with(func(d *fakeDevice) {
			d.link = &driver.Error{Reason: driver.ReasonTimeout}
			d.delay = 2 * time.Second
			d.linePeriod = 10 * time.Second
		})
		after(7500 * time.Millisecond)
		assert.Equal(t, "unreachable", s.holding())
	})
}
