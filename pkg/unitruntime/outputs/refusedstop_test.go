package outputs_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// retryBound is the time within which a device gets its stop after it accepts writes again.
const retryBound = 11 * time.Second

// refuse makes a device refuse the writes to one address, although it serves reads. accept ends that, and returns the number of refusals.
func refuse(plc *FakeDevice, address string) (accept func() int) {
	refusals := 0
	plc.With(func(f *FakeDevice) {
		f.RefusesWrite = func(written string) bool {
			if written == address {
				refusals++
			}
			return written == address
		}
	})
	return func() int {
		plc.With(func(f *FakeDevice) { f.RefusesWrite = nil })
		plc.Writes()
		return refusals
	}
}

// refusedStop is a Unit whose device refuses one write that stops its equipment.
type refusedStop struct {
	// begin starts the refusal and the stop.
	begin func(*Site) (plc *FakeDevice, accept func() int)
	// writes matches what the device must get afterwards, and record is in the journal then.
	writes, record string
}

func refusedOutput(declaration string) refusedStop {
	return refusedStop{writes: `\bfan=false`, record: "m/fan=false", begin: func(s *Site) (*FakeDevice, func() int) {
		// The drive is switched to Off: it stands still, but keeps its run bit.
		plc := s.Equip(`"safeWhen":[{"tag":"m/flow","below":1}]`, time.Second,
			TagEntry("m/fan", "plc", `"dataType":"bool","safeValue":"false",`+declaration))
		s.Next(isa88.Running)
		operate(s, "fan", "true")
		accept := refuse(plc, "fan")
		s.Next(isa88.Holding)
		return plc, accept
	}}
}

func refusedCommand(address, writes string, steps ...string) refusedStop {
	return refusedStop{writes: writes, record: "Done m/command=4", begin: func(s *Site) (*FakeDevice, func() int) {
		plc := commandMachine(s, stopsWith(steps...), TagEntry("m/code", "plc", CommandWord))
		accept := refuse(plc, address)
		s.Next(isa88.Holding)
		return plc, accept
	}}
}

func refusedStops() map[string]refusedStop {
	code, execute := WriteStep("code", "7"), WriteStep("command", "4")
	return map[string]refusedStop{
		"safe value":            refusedOutput(`"access":"ReadWrite"`),
		"write-only safe value": refusedOutput(`"access":"Write"`),
		"Report":                refusedOutput(`"access":"ReadWrite","onDifference":"Report"`),
		"Accept":                refusedOutput(`"access":"ReadWrite","onDifference":"Accept"`),
		"command":               refusedCommand("command", `command=4`, execute),
		"first command":         refusedCommand("code", `code=7 command=4`, code, execute),
		"last command":          refusedCommand("command", `code=7 command=4`, code, execute),
		"command after a wait":  refusedCommand("command", `command=4`, `{"wait":"5s"}`, execute),
		"end of a pulse": {writes: `\bon=false.* off=true`, record: "Done m/off=true", begin: func(s *Site) (*FakeDevice, func() int) {
			plc := sealIn(s)
			s.Next(isa88.Starting)
			After(time.Second)
			return plc, refuse(plc, "on")
		}},
		"pending stop": {writes: `command=4`, record: "Done m/command=4", begin: func(s *Site) (*FakeDevice, func() int) {
			plc := missStop(s, time.Hour)
			s.Next(isa88.Idle)
			accept := refuse(plc, "command")
			plc.Restore()
			return plc, accept
		}},
	}
}

// Req: S-24
//
//test:extended
func TestRefusedStopIsNeverGivenUp(t *testing.T) {
	random := rand.New(rand.NewPCG(87, 1))
	for range testkit.Cases(1, 10) {
		duration := 45*time.Second + time.Duration(random.Int64N(int64(time.Minute)))
		for name, c := range refusedStops() {
			t.Run(fmt.Sprint(name, " for ", duration), func(t *testing.T) {
				Bubble(t, func(t *testing.T, s *Site) {
					plc, accept := c.begin(s)
					// The journal combines repeated events for a minute.
					After(2 * time.Minute)
					s.TakeEvents()
					alarms := AlarmsOf(s.ReportedState())
					After(duration)
					assert.Equal(t, alarms, AlarmsOf(s.ReportedState()))
					_, events := s.TakeEvents()
					assert.Empty(t, events, "refused retries")
					// The first retries come sooner.
					slowRetries := int((2*time.Minute + duration) / (10 * time.Second))
					assert.InDelta(t, slowRetries+3, accept(), 3, "refusals")

					After(retryBound)
					assert.Regexp(t, c.writes, plc.Writes())
					After(time.Minute)
					journal, _ := s.TakeEvents()
					assert.Contains(t, strings.Join(journal, "\n"), c.record)
				})
			})
		}
	}
}

// Req: S-24
func TestRefusalsLeaveAllAcceptedRepetitions(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		obey(plc, false)
		accept := refuse(plc, "command")
		s.Next(isa88.Holding)
		After(time.Minute)
		accept()
		assert.Equal(t, notSafeAfter(4), s.ObserveFor(LongTime(), plc))
	})
}

// Req: S-24
func TestRefusalAtStandstillIsNotRetried(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		plc.Set("state", Stopped)
		accept := refuse(plc, "command")
		s.Next(isa88.Holding)
		require.Equal(t, safeAfter(0), s.ObserveFor(time.Minute, plc))
		assert.Equal(t, 1, accept())

		plc.Set("state", Executes)
		assert.Equal(t, safeAfter(1), s.ObserveFor(5*time.Second, plc), "the machine starts after all")
	})
}

// Some PLCs accept a stop, and then refuse to stop what has already stopped.
//
// Req: E-13
func TestRefusedPrecautionsEndThePendingStop(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := missStop(s, time.Hour)
		s.Next(isa88.Idle, bypassOf("m/state", time.Hour))
		plc.With(func(f *FakeDevice) {
			f.RefusesWrite = func(address string) bool { return address == "command" && f.Values["state"] == Stopped }
		})
		plc.Restore()
		After(15 * time.Second)
		wantPendingStop(s, v1alpha1.PendingStopPending)
		After(time.Minute)
		wantPendingStop(s, "")
	})
}

// burnerWithFan runs a Unit that stops its burner with two commands, and its fan at another device after a wait.
func burnerWithFan(s *Site, wait time.Duration) (burner, fan *FakeDevice) {
	burner, fan = s.Device("uid-burner"), s.Device("uid-fan")
	s.RunDevices([]string{ModuleEntry("burner", 1), ModuleEntry("fan", 1)},
		stopsWith(WriteStep("code", "7"), WriteStep("command", "4"), fmt.Sprintf(`{"wait":%q}`, wait), WriteStep("fan", "4")),
		TagEntry("m/code", "burner", CommandWord), TagEntry("m/command", "burner", CommandWord), TagEntry("m/fan", "fan", CommandWord))
	return burner, fan
}

// Req: S-24
func TestRunOnDelaysNoRetry(t *testing.T) {
	for _, repeated := range []bool{false, true} {
		Bubble(t, func(t *testing.T, s *Site) {
			burner, fan := burnerWithFan(s, 2*time.Minute)
			accept := refuse(burner, "command")
			s.Next(isa88.Holding)
			After(20 * time.Second)
			if repeated {
				s.Next(isa88.Holding, RepeatedCommand)
			}
			After(20 * time.Second)
			accept()
			After(retryBound)
			assert.Equal(t, "code=7 command=4", burner.Writes(), "second HOLD: %t", repeated)
			After(time.Minute)
			assert.Empty(t, fan.Writes(), "the fan runs on")
			After(10 * time.Second)
			assert.Equal(t, "fan=4", fan.Writes())
		})
	}
}

// Req: S-24
func TestRetryNeverSendsALaterCommandAlone(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		burner, fan := burnerWithFan(s, time.Second)
		burner.With(func(f *FakeDevice) {
			f.Ignored = map[string]bool{"command": true}
			f.OnIgnored = func() { f.Ignored = nil }
		})
		s.Next(isa88.Holding)
		After(5 * time.Second)
		assert.Equal(t, "code=7 code=7 command=4", burner.Writes())
		assert.Equal(t, "fan=4", fan.Writes())
	})
}

// Req: S-24
func TestRetriesKeepTheOrderOfTheDevices(t *testing.T) {
	for refusals := range int32(5) {
		Bubble(t, func(t *testing.T, s *Site) {
			burner, fan := burnerWithFan(s, 4*time.Second)
			// One switch releases both devices, directly after a refusal by the fan.
			var refused atomic.Int32
			var fanStopped, burnerStopped time.Time
			burner.With(func(f *FakeDevice) {
				f.RefusesWrite = func(string) bool { return refused.Load() <= refusals }
				f.OnWrite = func(string, any) { burnerStopped = time.Now() }
			})
			fan.With(func(f *FakeDevice) {
				f.RefusesWrite = func(string) bool { return refused.Add(1) <= refusals+1 }
				f.OnWrite = func(string, any) { fanStopped = time.Now() }
			})
			s.Next(isa88.Holding)
			After(time.Minute)
			require.NotEmpty(t, burner.Writes())
			require.NotEmpty(t, fan.Writes())
			assert.Equal(t, 4*time.Second, fanStopped.Sub(burnerStopped), refusals)
		})
	}
}

// The stop steps are the fallback of a complete sequence. The fan keeps safeWhen false until the end of its run-on.
//
// Req: E-05
func TestRunOnOfAFallbackFailsNoStop(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		burner, fan := s.Device("uid-burner"), s.Device("uid-fan")
		fan.Set("state", Executes)
		fan.Set("level", uint16(0))
		obey(fan, true)
		logic := fmt.Sprintf(`%s,"completeWhen":{"tag":"m/level","above":90},"sequences":{"complete":[%s],"stop":[%s,{"wait":"1m"},%s]}`,
			safeWhenStopped, WriteStep("burner", "9"), WriteStep("burner", "4"), WriteStep("command", "4"))
		s.RunDevices([]string{ModuleEntry("burner", 1), ModuleEntry("fan", 1)}, logic, TagEntry("m/burner", "burner", CommandWord),
			TagEntry("m/command", "fan", CommandWord), TagEntry("m/state", "fan", ""), TagEntry("m/level", "fan", ""))
		fan.With(Fill)
		After(time.Minute)
		assert.Equal(t, "burner=9 burner=4", burner.Writes())
		After(20 * time.Second)
		assert.Equal(t, "command=4", fan.Writes())
		assert.Nil(t, s.ReportedState().FailedStop)
	})
}
