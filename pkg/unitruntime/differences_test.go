package unitruntime

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// output returns the entry of a tag of IOModule io with the safe value 0.
func output(name, more string) string {
	return tagEntry("m/"+name, "io", `"dataType":"int16","access":"ReadWrite","safeValue":"0"`+more)
}

// runWith starts a Unit with one device. The outputs pump and discharge are at 30.
func (s *site) runWith(module string, tags ...string) *fakeDevice {
	s.switchedOn("pump", "30")
	s.switchedOn("discharge", "30")
	d := s.device("uid-io")
	d.set("pump", int16(30))
	d.set("discharge", int16(30))
	s.apply(configFile([]string{module}, tags...))
	after(3 * time.Second)
	s.putState(1, isa88.Running, "")
	return d
}

// Req: S-13, S-14
func TestDifferencesAreCorrectedInDeclaredOrder(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.runWith(moduleEntry("io", 1), output("pump", `,"period":"1h"`), output("discharge", `,"period":"100ms"`))
		s.putState(2, isa88.Held, "e")
		after(time.Minute)
		assert.Equal(t, "pump=0 discharge=0", d.writes())
		for range 5 {
			d.set("pump", int16(100))
			d.set("discharge", int16(100))
			after(3 * time.Second)
			assert.Equal(t, "pump=0 discharge=0", d.writes())
			assert.Len(t, s.ReportedState().Outstanding, 2)
			assert.Contains(t, s.ReportedState().Outstanding[0].Message, "wrote 0, but the device reported 100")
			assert.Equal(t, "False", s.outputs.UnitStatus().SafeState)
			after(time.Minute)
			assert.Equal(t, 2, s.ReportedState().Confirmed)
		}
	})
}

// Req: S-13
func TestRewritesEndUntilCommandOrReconnect(t *testing.T) {
	for policy, want := range map[string]struct{ perCommand, perReconnect int }{"Rewrite": {4, 3}, "Report": {1, 0}, "Accept": {1, 0}} {
		t.Run(policy, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				d := s.runWith(moduleEntry("io", 1), output("pump", `,"onDifference":"`+policy+`"`),
					tagEntry("m/alive", "io", `"dataType":"bool","access":"Write","role":"Watchdog"`))
				d.with(func(d *fakeDevice) { d.onWrite = func(string, any) { d.values["pump"] = int16(20) } })
				check := func(writes int) {
					t.Helper()
					after(30 * time.Second)
					assert.Equal(t, writes, strings.Count(d.writes(), "pump"))
					after(5 * time.Minute)
					later := d.writes()
					assert.NotContains(t, later, "pump")
					assert.Equal(t, policy != "Rewrite", strings.Contains(later, "alive"), "the watchdog goes on")
					assert.Equal(t, "False", s.outputs.UnitStatus().SafeState)
				}
				for i, command := range []string{"first", "second"} {
					s.putDesired(runtimeapi.DesiredState{Revision: int64(2 + i), State: isa88.Holding, Command: command})
					check(want.perCommand)
				}
				d.cut()
				after(20 * time.Second)
				d.restore()
				check(want.perReconnect)
			})
		})
	}
}

// Req: S-14
func TestIgnoredWriteDoesNotStopTheNext(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.runWith(moduleEntry("io", 1), output("pump", ""), output("discharge", ""))
		d.with(func(d *fakeDevice) { d.ignored = map[string]bool{"pump": true} })
		s.putState(2, isa88.Holding, "e")
		after(5 * time.Minute)
		assert.Equal(t, "discharge=0", d.writes())
		assert.Equal(t, "waits Timeout", s.holding())
		d.with(func(d *fakeDevice) { d.ignored = nil })
		after(4 * time.Second)
		assert.Equal(t, "taken", s.holding())
	})
}

// Req: S-13
func TestUnobservedOutputIsNotReportedAsHeld(t *testing.T) {
	unreadable := func(d *fakeDevice) { d.refused["pump"] = deviceFailure }
	lost := func(d *fakeDevice) { d.link = linkDown }
	for _, c := range []struct {
		access string
		fail   func(*fakeDevice)
	}{{"ReadWrite", unreadable}, {"ReadWrite", lost}, {"Write", lost}} {
		bubble(t, func(t *testing.T, s *site) {
			d := s.runWith(moduleEntry("io", 1), strings.Replace(output("pump", ""), "ReadWrite", c.access, 1))
			s.putState(2, isa88.Held, "e")
			after(time.Second)
			require.Equal(t, "taken", s.holding())
			d.with(c.fail)
			after(8 * time.Second)
			assert.Equal(t, "unreachable", s.holding(), c.access)
		})
	}
}

// Req: S-14
func TestSkippedOutputIsNamedAndNotWritten(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.runWith(moduleEntry("io", 1), output("pump", ""), output("discharge", ""))
		skipped := []runtimeapi.TagKey{{ControlModule: "m", Name: "pump"}}
		s.putDesired(runtimeapi.DesiredState{Revision: 2, State: isa88.Stopping, Skipped: skipped})
		after(time.Minute)
		assert.Equal(t, "discharge=0", d.writes())
		require.Equal(t, "unreachable", s.holding())
		assert.Equal(t, runtimeapi.ReasonSkipped, s.ReportedState().Outstanding[0].Reason)
	})
}

// Req: S-14
func TestWriteThatDisconnectsDoesNotStopTheNext(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.runWith(moduleEntry("io", 1), output("pump", ""), output("discharge", ""))
		d.with(func(d *fakeDevice) {
			d.ignored = map[string]bool{"pump": true}
			d.onIgnored = func() {
				d.link = linkDown
				time.AfterFunc(10*time.Millisecond, d.restore)
			}
		})
		s.putState(2, isa88.Holding, "e")
		after(10 * time.Second)
		assert.Contains(t, d.writes(), "discharge=0")
	})
}

// Req: S-13
func TestOnlyWriteIsNotTrustedAfterRestart(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.runWith(moduleEntry("io", 1), strings.Replace(output("pump", `,"onDifference":"Report"`), "ReadWrite", "Write", 1))
		s.putState(2, isa88.Held, "e")
		after(time.Second)
		d.cut()
		after(time.Minute)
		d.restore()
		after(time.Minute)
		assert.Equal(t, "pump=0", d.writes())
		assert.Equal(t, "unreachable", s.holding())
	})
}

// Req: S-13
func TestBusyMomentDoesNotRenewRewrites(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.runWith(moduleEntry("io", 1), output("pump", ""))
		d.with(func(d *fakeDevice) {
			d.onWrite = func(string, any) {
				d.values["pump"] = int16(20)
				d.refused["pump"] = &driver.Error{Reason: driver.ReasonDeviceBusy, Responded: true}
				time.AfterFunc(1100*time.Millisecond, func() { d.with(func(d *fakeDevice) { clear(d.refused) }) })
			}
		})
		s.putState(2, isa88.Holding, "e")
		after(5 * time.Minute)
		assert.Len(t, strings.Fields(d.writes()), 4)
	})
}

// Req: S-13, S-14
func TestNewWriteSettingsRepeatUnconfirmedWrites(t *testing.T) {
	tags := []string{output("pump", ""), output("discharge", ""), strings.Replace(output("heater", ""), "ReadWrite", "Write", 1)}
	for setting, want := range map[string]string{
		`"registerWriteFunction":16`:                        "discharge=0 heater=0",
		`"bitWrite":"ReadModifyWrite"`:                      "discharge=0 heater=0",
		`"writeBlocks":[{"address":"holding:1","count":1}]`: "discharge=0 heater=0",
		`"maxReadGap":0`:                                    "",
	} {
		bubble(t, func(t *testing.T, s *site) {
			d := s.runWith(moduleEntry("io", 1), tags...)
			d.with(func(d *fakeDevice) {
				d.refused["discharge"] = &driver.Error{Reason: driver.ReasonNotSupported, Responded: true}
			})
			s.putState(2, isa88.Holding, "e")
			after(time.Minute)
			require.Equal(t, "pump=0 heater=0", d.writes())

			d.with(func(d *fakeDevice) { clear(d.refused) })
			edited := moduleEntry("io", 2, `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502",`+setting+`}}`)
			s.apply(configFile([]string{edited}, tags...))
			after(time.Minute)
			assert.Equal(t, want, d.writes(), setting)
		})
	}
}
