package outputs_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// runGateway runs a Unit with an open valve at a gateway, and a running pump at a drive. The valve shows each write after a delay.
func runGateway(s *Site, faultTime, safeWithin string, delay time.Duration) (gateway, drive *FakeDevice) {
	gateway, drive = s.Device("uid-gateway"), s.Device("uid-drive")
	gateway.Set("valve", int16(30))
	drive.Set("pump", int16(30))
	s.SwitchedOn("valve", "30")
	s.SwitchedOn("pump", "30")
	const output = `"dataType":"int16","access":"ReadWrite","safeValue":"0"`
	spec := fmt.Sprintf(`{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"},"faultTime":%q}`, faultTime)
	s.RunDevices([]string{ModuleEntry("gateway", 1, spec), ModuleEntry("drive", 1)}, fmt.Sprintf(`"safeWithin":%q`, safeWithin),
		TagEntry("m/valve", "gateway", output), TagEntry("m/pump", "drive", output))
	ShowValveLate(gateway, delay)
	return gateway, drive
}

// safeStates returns a letter for the safe state in each second: T for True, F for False, and a dot for Unknown. It looks between two ticks
// of the runtime, so that the order of goroutines does not matter.
func safeStates(s *Site, seconds int) string {
	var letters strings.Builder
	for range seconds {
		After(600 * time.Millisecond)
		reported := s.ReportedState()
		letters.WriteString(strings.Replace(string(reported.SafeState())[:1], "U", ".", 1))
		After(400 * time.Millisecond)
	}
	return letters.String()
}

// Req: S-13
func TestSlowReadbackIsPendingForALimitedTime(t *testing.T) {
	const stuck = time.Hour
	for name, c := range map[string]struct {
		faultTime, safeWithin string
		delay                 time.Duration
		want                  string
	}{
		"2 s late":                  {"15s", "10s", 2 * time.Second, `^\.{2,3}T+$`},
		"5 s late":                  {"15s", "10s", 5 * time.Second, `^\.{5,6}T+$`},
		"later than the fault time": {"5s", "30s", 7 * time.Second, `^\.{5}F{2,3}T+$`},
		"stuck, fault time":         {"5s", "10s", stuck, `^\.{5}F+$`},
		"stuck, safeWithin":         {"15s", "3s", stuck, `^\.{3}F+$`},
		"stuck, 10 s":               {"15s", "30s", stuck, `^\.{10}F+$`},
	} {
		for _, state := range []isa88.State{isa88.Holding, isa88.Stopping, isa88.Aborting, isa88.Completing} {
			t.Run(name+"/"+string(state), func(t *testing.T) {
				Bubble(t, func(t *testing.T, s *Site) {
					defer s.KeepAlive()()
					runGateway(s, c.faultTime, c.safeWithin, c.delay)
					s.Next(state)
					assert.Regexp(t, c.want, safeStates(s, 12))
				})
			})
		}
	}
}

// Req: S-13
func TestEachStopWaitsForItsReadback(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		runGateway(s, "15s", "10s", 3*time.Second)
		for range 3 {
			s.Next(isa88.Holding)
			require.Regexp(t, `^\.+T+$`, safeStates(s, 8))
			s.Next(isa88.Running)
			_, failure := s.WriteTag("m/valve", "30")
			require.Nil(t, failure)
			After(5 * time.Second)
		}
	})
}

// Req: S-13
func TestNothingExtendsTheWaitForAReadback(t *testing.T) {
	for name, event := range map[string]func(*Site, *FakeDevice){
		"repeated command": func(s *Site, _ *FakeDevice) { s.Next(isa88.Holding, RepeatedCommand) },
		"another command":  func(s *Site, _ *FakeDevice) { s.Next(isa88.Aborting) },
		"takeover":         func(s *Site, _ *FakeDevice) { s.TakeOver(isa88.Holding, runtimeapi.PhaseSwitchover) },
		"restart":          func(s *Site, _ *FakeDevice) { s.RestartProgram() },
		"reconnect": func(_ *Site, gateway *FakeDevice) {
			gateway.Cut()
			After(2 * time.Second)
			gateway.Restore()
		},
	} {
		for _, at := range []time.Duration{2 * time.Second, 9 * time.Second} {
			t.Run(fmt.Sprint(name, " after ", at), func(t *testing.T) {
				Bubble(t, func(t *testing.T, s *Site) {
					gateway, _ := runGateway(s, "8s", "1m", time.Hour)
					s.Next(isa88.Holding)
					held := time.Now()
					After(at)
					event(s, gateway)
					// A new attempt needs a second for its first result.
					After(max(time.Until(held.Add(8*time.Second)), time.Second))
					assert.Equal(t, "FFFFF", safeStates(s, 5))
				})
			})
		}
	}
}

// Req: S-13
func TestNextRuntimeContinuesTheWaitForAReadback(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		runGateway(s, "15s", "10s", 7*time.Second)
		s.Next(isa88.Holding)
		After(time.Second)
		s.TakeOver(isa88.Holding, runtimeapi.PhaseSwitchover)
		assert.Regexp(t, `^\.+T+$`, safeStates(s, 8))
	})
}

// Req: S-13
func TestSlowReadbackDelaysNoOtherFailure(t *testing.T) {
	for name, fail := range map[string]func(drive *FakeDevice){
		"refusal": func(d *FakeDevice) {
			d.With(func(d *FakeDevice) { d.RefusesWrite = func(string) bool { return true } })
		},
		"lost device": (*FakeDevice).Cut,
		"Output leaves its safe value": func(d *FakeDevice) {
			time.AfterFunc(1800*time.Millisecond, func() { d.Set("pump", int16(30)) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			observe := func(delay time.Duration) (states string) {
				Bubble(t, func(t *testing.T, s *Site) {
					defer s.KeepAlive()()
					_, drive := runGateway(s, "15s", "30s", delay)
					fail(drive)
					s.Next(isa88.Holding)
					states = safeStates(s, 4)
					// The server reports a failure only when no Output is pending.
					for _, output := range s.ReportedState().Outstanding {
						assert.NotEmpty(t, output.Reason, output.Name)
					}
					drive.With(func(d *FakeDevice) { d.RefusesWrite, d.Link = nil, nil })
					states += safeStates(s, 5)
				})
				return states
			}
			prompt, slow := observe(time.Millisecond), observe(time.Hour)
			assert.Regexp(t, `^\.*F+$`, slow)
			assert.Equal(t, strings.Index(prompt, "F"), strings.Index(slow, "F"), "%s, and with a slow valve %s", prompt, slow)
		})
	}
}

// Req: S-13
func TestOutputThatReturnsIsNotAwaited(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		gateway, _ := runGateway(s, "15s", "10s", 1500*time.Millisecond)
		s.Next(isa88.Holding)
		require.Regexp(t, `^\.+T+$`, safeStates(s, 4))
		gateway.Set("valve", int16(30))
		assert.Regexp(t, `^T?F+$`, safeStates(s, 3))
	})
}
