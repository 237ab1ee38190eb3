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

// cooler is a running Unit whose fan runs on after STOP. No step writes its valve. The fan makes the flow.
type cooler struct {
	*Site
	plc *FakeDevice
	// began is when the test began. first and last have the times of each write since then, such as "fan=false".
	began       time.Time
	first, last map[string]time.Duration
}

// withCooler runs a test whose stop sequence waits for 50 s, and whose hold sequence waits for a time.
func withCooler(t *testing.T, hold time.Duration, test func(*testing.T, cooler)) {
	steps := func(wait time.Duration) string {
		return fmt.Sprintf(`[%s,{"wait":%q},%s,%s]`, WriteStep("pump", "false"), wait, WriteStep("fan", "false"), WriteStep("command", "4"))
	}
	logic := fmt.Sprintf(`%s,"safeWhen":[{"tag":"m/flow","below":1}],"safeWithin":"20s","sequences":{"stop":%s,"hold":%s,"abort":%s}`,
		Overfill, steps(50*time.Second), steps(hold), steps(time.Second))
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(logic, time.Second,
			TagEntry("m/fan", "plc", `"dataType":"bool","access":"ReadWrite","safeValue":"false","refreshPeriod":"2s"`),
			TagEntry("m/alive", "plc", `"dataType":"bool","access":"Write","role":"Watchdog"`))
		s.Next(isa88.Running, ManualRun())
		operate(s, "pump", "true")
		operate(s, "fan", "true")
		operate(s, "valve", "80")
		plc.Set("flow", uint16(8))
		After(time.Second)
		c := cooler{Site: s, plc: plc, began: time.Now(), first: map[string]time.Duration{}, last: map[string]time.Duration{}}
		plc.With(func(f *FakeDevice) { f.OnWrite = c.record })
		test(t, c)
	})
}

func (c cooler) record(address string, value any) {
	write := fmt.Sprintf("%s=%v", address, value)
	c.last[write] = time.Since(c.began)
	if _, repeated := c.first[write]; !repeated {
		c.first[write] = c.last[write]
	}
	if write == "fan=false" {
		c.plc.Values["flow"] = uint16(0)
	}
}

// expect checks that a write has come within 2 s from a time.
func (c cooler) expect(writes map[string]time.Duration, write string, from time.Duration) {
	c.T.Helper()
	c.plc.With(func(*FakeDevice) {
		assert.Contains(c.T, writes, write)
		assert.InDelta(c.T, from.Seconds()+1, writes[write].Seconds(), 1.01, write)
	})
}

func (c cooler) pass(d time.Duration) {
	defer c.KeepAlive()()
	After(d)
}

// Req: E-02
func TestRunOnDelaysOnlyItsOwnOutputs(t *testing.T) {
	for _, state := range []isa88.State{isa88.Holding, isa88.Stopping} {
		withCooler(t, 50*time.Second, func(t *testing.T, c cooler) {
			c.Next(state)
			c.pass(30 * time.Second)
			c.expect(c.first, "pump=false", 0)
			c.expect(c.first, "valve=0", 8*time.Second)
			c.plc.Set("pump", true)
			c.pass(19 * time.Second)
			c.expect(c.last, "pump=false", 30*time.Second)
			c.expect(c.last, "fan=true", 47*time.Second)
			c.expect(c.last, "alive=true", 47*time.Second)
			assert.EqualValues(t, "Unknown", new(c.ReportedState()).SafeState())
			c.pass(5 * time.Second)
			c.expect(c.first, "fan=false", 50*time.Second)
			assert.EqualValues(t, "True", new(c.ReportedState()).SafeState())
			assert.Nil(t, c.ReportedState().FailedStop)
		})
	}
}

// Req: E-02
func TestEventsDuringRunOn(t *testing.T) {
	const never = time.Hour
	trip := func(c cooler) { c.plc.With(Fill) }
	for name, tc := range map[string]struct {
		hold  time.Duration
		event func(cooler)
		// stopsAfter is the time from the event until the fan stops, unless the run-on ends earlier.
		stopsAfter time.Duration
	}{
		"ABORT":             {3 * time.Second, func(c cooler) { c.Next(isa88.Aborting) }, time.Second},
		"a trip":            {3 * time.Second, trip, 3 * time.Second},
		"a trip, long hold": {time.Minute, trip, never},
		"a lost runtime":    {3 * time.Second, func(c cooler) { c.TakeOver(isa88.Stopping, runtimeapi.PhaseFailover) }, 0},
		"a repeated STOP": {3 * time.Second, func(c cooler) {
			c.Next(isa88.Stopping, func(d *runtimeapi.DesiredState) { d.Command = "again" })
		}, never},
	} {
		for at := time.Second; at < 45*time.Second; at += 7 * time.Second {
			t.Run(fmt.Sprint(name, " after ", at), func(t *testing.T) {
				withCooler(t, tc.hold, func(t *testing.T, c cooler) {
					c.Next(isa88.Stopping)
					c.pass(at)
					tc.event(c)
					c.pass(time.Minute)
					c.expect(c.first, "fan=false", min(at+tc.stopsAfter, 50*time.Second))
					c.expect(c.first, "valve=0", min(at+tc.stopsAfter, 8*time.Second))
					assert.EqualValues(t, "True", new(c.ReportedState()).SafeState())
					assert.Nil(t, c.ReportedState().FailedStop)
				})
			})
		}
	}
}

// Req: E-02
func TestFailedDeviceEndsRunOn(t *testing.T) {
	for _, overridden := range []bool{false, true} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(`"sequences":{"stop":[{"wait":"1m"}],"hold":[{"wait":"1s"}]}`, time.Second)
			s.Next(isa88.Running)
			defer s.KeepAlive()()
			plc.Cut()
			if overridden {
				After(20 * time.Second)
			}
			s.Next(isa88.Stopping)
			After(20 * time.Second)
			assert.Equal(t, !overridden, sequenceOf(s) == "hold sequence done", sequenceOf(s))
		})
	}
}

// The attempts for a lost device are seconds apart, but an Output that the run-on releases must not wait for the next one.
//
// Req: E-02
func TestRunOnStepEndsTheRetryPause(t *testing.T) {
	for _, wait := range []time.Duration{15 * time.Second, 20 * time.Second} {
		Bubble(t, func(t *testing.T, s *Site) {
			steps := fmt.Sprintf(`"sequences":{"hold":[{"wait":%q},%s,{"wait":"1m"}]}`, wait, WriteStep("fan", "false"))
			s.RunDevices([]string{strings.TrimSuffix(ModuleEntry("plc", 1), "}") + `,"probe":"127.0.0.1:9443"}`}, steps,
				TagEntry("m/fan", "plc", `"dataType":"bool","access":"ReadWrite","safeValue":"false"`),
				TagEntry("m/valve", "plc", `"dataType":"uint16","access":"ReadWrite","safeValue":"0"`))
			defer s.KeepAlive()()
			s.SetPaths(ProbeLost, LinkDown)
			s.Next(isa88.Holding)
			After(wait - 100*time.Millisecond)
			s.SetPaths(nil, LinkDown)
			After(time.Second)
			assert.Contains(t, s.Device("uid-plc").Writes(), "valve=0", "after %s", wait)
		})
	}
}

// Req: E-02
func TestRunOnEndsBeforeTheProgram(t *testing.T) {
	withCooler(t, time.Second, func(t *testing.T, c cooler) {
		c.Next(isa88.Stopping)
		c.AwaitEnd(t.Context())
		c.expect(c.first, "fan=false", 16*time.Second)
		c.expect(c.first, "command=4", 16*time.Second)
	})
}

// Req: E-05
func TestRepeatedStopCommandGetsNoSecondRunOn(t *testing.T) {
	withCooler(t, time.Second, func(t *testing.T, c cooler) {
		c.Next(isa88.Stopping)
		c.pass(time.Minute)
		require.True(t, c.ReportedState().Applied)
		c.plc.With(func(f *FakeDevice) { f.Refused["fan"] = DeviceFailure })
		c.plc.Set("flow", uint16(8))
		c.pass(15 * time.Second)
		c.expect(c.last, "command=4", 70*time.Second)
	})
}
