package outputs_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: S-13, S-14
func TestDifferencesAreCorrectedInDeclaredOrder(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.RunWith(ModuleEntry("io", 1), OutputEntry("pump", `,"period":"1h"`), OutputEntry("discharge", `,"period":"100ms"`))
		s.PutState(2, isa88.Held, "e")
		After(time.Minute)
		assert.Equal(t, "pump=0 discharge=0", d.Writes())
		for range 5 {
			d.Set("pump", int16(100))
			d.Set("discharge", int16(100))
			After(3 * time.Second)
			assert.Equal(t, "pump=0 discharge=0", d.Writes())
			assert.Len(t, s.ReportedState().Outstanding, 2)
			assert.Contains(t, s.ReportedState().Outstanding[0].Message, "wrote 0, but the device reported 100")
			assert.Equal(t, "False", s.Outputs().UnitStatus().SafeState)
			After(time.Minute)
			assert.Equal(t, 2, s.ReportedState().Confirmed)
		}
	})
}

// Req: S-13
func TestRewritesEndUntilCommandOrReconnect(t *testing.T) {
	for policy, want := range map[string]struct{ perCommand, perReconnect int }{"Rewrite": {4, 3}, "Report": {1, 0}, "Accept": {1, 0}} {
		t.Run(policy, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				d := s.RunWith(ModuleEntry("io", 1), OutputEntry("pump", `,"onDifference":"`+policy+`"`),
					TagEntry("m/alive", "io", `"dataType":"bool","access":"Write","role":"Watchdog"`))
				d.With(func(d *FakeDevice) { d.OnWrite = func(string, any) { d.Values["pump"] = int16(20) } })
				check := func(writes int) {
					t.Helper()
					After(30 * time.Second)
					assert.Equal(t, writes, strings.Count(d.Writes(), "pump"))
					After(5 * time.Minute)
					later := d.Writes()
					assert.NotContains(t, later, "pump")
					assert.Equal(t, policy != "Rewrite", strings.Contains(later, "alive"), "the watchdog goes on")
					assert.Equal(t, "False", s.Outputs().UnitStatus().SafeState)
				}
				for i, command := range []string{"first", "second"} {
					s.PutDesired(runtimeapi.DesiredState{Revision: int64(2 + i), State: isa88.Holding, Command: command})
					check(want.perCommand)
				}
				d.Cut()
				After(20 * time.Second)
				d.Restore()
				check(want.perReconnect)
			})
		})
	}
}

// Req: S-14
func TestIgnoredWriteDoesNotStopTheNext(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.RunWith(ModuleEntry("io", 1), OutputEntry("pump", ""), OutputEntry("discharge", ""))
		d.With(func(d *FakeDevice) { d.Ignored = map[string]bool{"pump": true} })
		s.PutState(2, isa88.Holding, "e")
		After(5 * time.Minute)
		assert.Equal(t, "discharge=0", d.Writes())
		assert.Equal(t, "waits Timeout", s.Holding())
		d.With(func(d *FakeDevice) { d.Ignored = nil })
		After(4 * time.Second)
		assert.Equal(t, "taken", s.Holding())
	})
}

// Req: S-13
func TestUnobservedOutputIsNotReportedAsHeld(t *testing.T) {
	unreadable := func(d *FakeDevice) { d.Refused["pump"] = DeviceFailure }
	lost := func(d *FakeDevice) { d.Link = LinkDown }
	for _, c := range []struct {
		access string
		fail   func(*FakeDevice)
	}{{"ReadWrite", unreadable}, {"ReadWrite", lost}, {"Write", lost}} {
		Bubble(t, func(t *testing.T, s *Site) {
			d := s.RunWith(ModuleEntry("io", 1), strings.Replace(OutputEntry("pump", ""), "ReadWrite", c.access, 1))
			s.PutState(2, isa88.Held, "e")
			After(time.Second)
			require.Equal(t, "taken", s.Holding())
			d.With(c.fail)
			After(8 * time.Second)
			assert.Equal(t, "unreachable", s.Holding(), c.access)
		})
	}
}

// Req: S-14
func TestSkippedOutputIsNamedAndNotWritten(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.RunWith(ModuleEntry("io", 1), OutputEntry("pump", ""), OutputEntry("discharge", ""))
		skipped := []runtimeapi.TagKey{{ControlModule: "m", Name: "pump"}}
		s.PutDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Stopping, Skipped: skipped})
		After(time.Minute)
		assert.Equal(t, "discharge=0", d.Writes())
		require.Equal(t, "unreachable", s.Holding())
		assert.Equal(t, runtimeapi.ReasonSkipped, s.ReportedState().Outstanding[0].Reason)
	})
}

// Req: S-14
func TestWriteThatDisconnectsDoesNotStopTheNext(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.RunWith(ModuleEntry("io", 1), OutputEntry("pump", ""), OutputEntry("discharge", ""))
		d.With(func(d *FakeDevice) {
			d.Ignored = map[string]bool{"pump": true}
			d.OnIgnored = func() {
				d.Link = LinkDown
				time.AfterFunc(10*time.Millisecond, d.Restore)
			}
		})
		s.PutState(2, isa88.Holding, "e")
		After(10 * time.Second)
		assert.Contains(t, d.Writes(), "discharge=0")
	})
}

// Req: S-13
func TestOnlyWriteIsNotTrustedAfterRestart(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.RunWith(ModuleEntry("io", 1), strings.Replace(OutputEntry("pump", `,"onDifference":"Report"`), "ReadWrite", "Write", 1))
		s.PutState(2, isa88.Held, "e")
		After(time.Second)
		d.Cut()
		After(time.Minute)
		d.Restore()
		After(time.Minute)
		assert.Equal(t, "pump=0", d.Writes())
		assert.Equal(t, "unreachable", s.Holding())
	})
}

// Req: S-13
func TestBusyMomentDoesNotRenewRewrites(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.RunWith(ModuleEntry("io", 1), OutputEntry("pump", ""))
		d.With(func(d *FakeDevice) {
			d.OnWrite = func(string, any) {
				d.Values["pump"] = int16(20)
				d.Refused["pump"] = &driver.Error{Reason: driver.ReasonDeviceBusy, Responded: true}
				time.AfterFunc(1100*time.Millisecond, func() { d.With(func(d *FakeDevice) { clear(d.Refused) }) })
			}
		})
		s.PutState(2, isa88.Holding, "e")
		After(5 * time.Minute)
		assert.Len(t, strings.Fields(d.Writes()), 4)
	})
}

// Req: S-13, S-14
func TestNewWriteSettingsRepeatUnconfirmedWrites(t *testing.T) {
	tags := []string{
		OutputEntry("pump", ""), OutputEntry("discharge", ""), strings.Replace(OutputEntry("heater", ""), "ReadWrite", "Write", 1),
	}
	for setting, want := range map[string]string{
		`"registerWriteFunction":16`:                        "discharge=0 heater=0",
		`"bitWrite":"ReadModifyWrite"`:                      "discharge=0 heater=0",
		`"writeBlocks":[{"address":"holding:1","count":1}]`: "discharge=0 heater=0",
		`"maxReadGap":0`:                                    "discharge=0",
	} {
		Bubble(t, func(t *testing.T, s *Site) {
			d := s.RunWith(ModuleEntry("io", 1), tags...)
			d.With(func(d *FakeDevice) {
				d.Refused["discharge"] = &driver.Error{Reason: driver.ReasonNotSupported, Responded: true}
			})
			s.PutState(2, isa88.Holding, "e")
			After(time.Minute)
			require.Equal(t, "pump=0 heater=0", d.Writes())

			d.With(func(d *FakeDevice) { clear(d.Refused) })
			edited := ModuleEntry("io", 2, `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502",`+setting+`}}`)
			s.Configure(ConfigFile([]string{edited}, tags...))
			After(time.Minute)
			assert.Equal(t, want, d.Writes(), setting)
		})
	}
}

// Req: S-13
func TestRepeatedHoldEndsTheRetryPause(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.RunWith(ModuleEntry("io", 1), OutputEntry("pump", ""))
		d.Cut()
		s.PutState(2, isa88.Holding, "e")
		After(35 * time.Second)
		require.Equal(t, "unreachable", s.Holding())
		d.Restore()
		s.PutDesired(runtimeapi.DesiredState{Revision: 3, State: isa88.Holding, Episode: "e", Command: "again"})
		After(time.Millisecond)
		assert.Equal(t, "pump=0", d.Writes())
	})
}
