package outputs_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: F-13
func TestRefreshFollowsTheStates(t *testing.T) {
	for _, declaration := range []string{ComparedLimit, AcceptedLimit, WriteOnlyLimit} {
		WithInverter(t, declaration, "", func(t *testing.T, i Inverter) {
			assert.Equal(t, "40 40", i.LimitsIn(10*time.Second), "Running")
			i.Set("50")
			assert.Equal(t, "50 50", i.LimitsIn(10*time.Second), "after a newer value")
			i.Next(isa88.Held)
			assert.Equal(t, "0 0 0", i.LimitsIn(10*time.Second), "Held")
			before := InJSON(i.ReportedState().Outstanding)
			for range 100 {
				After(100 * time.Millisecond)
				require.Equal(t, before, InJSON(i.ReportedState().Outstanding), "a refresh changes the reported state")
			}
			i.LimitsIn(0)
			i.Next(isa88.Running)
			assert.Regexp(t, "^0 0( 0)?$", i.LimitsIn(10*time.Second), "after RESTART")
			i.Next(isa88.Stopped)
			assert.Equal(t, "0 0 0", i.LimitsIn(10*time.Second), "Stopped")
			i.Next(isa88.Idle)
			assert.Empty(t, i.LimitsIn(5*time.Second), "Idle")
			i.Next(isa88.Running)
			assert.Equal(t, "0 0 0", i.LimitsIn(10*time.Second), "after START")
			assert.Empty(t, i.AlarmSummaries())
		})
	}
}

// Req: F-13
func TestWriteDuringEditIsNotRefreshedAtAnotherDevice(t *testing.T) {
	WithInverter(t, WriteOnlySetpoint, "", func(t *testing.T, i Inverter) {
		response := make(chan struct{})
		i.Plc.With(func(f *FakeDevice) { f.WriteHangs = response })
		go func() { _, _ = i.WriteTag("m/limit", "50") }()
		After(100 * time.Millisecond)
		i.Edit(`"uid-plc"`, `"uid-other"`)
		close(response)
		assert.Equal(t, "50", i.LimitsIn(10*time.Second))
		assert.Empty(t, i.Device("uid-other").Writes())
		assert.Contains(t, i.AlarmSummaries(), "an edit")
	})
}

// Req: F-13
func TestShortFailureKeepsTheLastValue(t *testing.T) {
	WithInverter(t, ComparedLimit, "", func(t *testing.T, i Inverter) {
		end := i.RefuseRequests()
		_, _ = i.WriteTag("m/limit", "90")
		After(7 * time.Second)
		end()
		assert.Equal(t, "40 40", i.LimitsIn(7*time.Second))
		assert.Empty(t, i.AlarmSummaries())
	})
}

// Req: F-13
func TestRefreshNeverFollowsNewerValue(t *testing.T) {
	for offset := 3500 * time.Millisecond; offset < 5500*time.Millisecond; offset += 70 * time.Millisecond {
		for _, holds := range []bool{false, true} {
			WithInverter(t, ComparedLimit, "", func(t *testing.T, i Inverter) {
				i.Plc.With(func(f *FakeDevice) { f.Delay = 300 * time.Millisecond })
				After(offset)
				if holds {
					i.Next(isa88.Holding)
				} else {
					_, _ = i.WriteTag("m/limit", "0")
				}
				assert.Regexp(t, "^(40 )?0( 0)+$", i.LimitsIn(12*time.Second), "after %s", offset)
			})
		}
	}
}

// Req: F-13
func TestSafeValueIsRefreshedWithoutServer(t *testing.T) {
	WithInverter(t, ComparedLimit, "", func(t *testing.T, i Inverter) {
		i.Next(isa88.Held)
		i.LoseServer()
		i.RestartProgram()
		i.LimitsIn(time.Minute)
		assert.Regexp(t, "^0 0( 0)?$", i.LimitsIn(10*time.Second))
		i.Next(isa88.Held, func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "other" })
		assert.Empty(t, i.LimitsIn(time.Minute), "after it has stepped down")
	})
}

// Req: F-13, S-13
func TestFailingHoldRefreshRaisesAlarm(t *testing.T) {
	for declaration, safe := range map[string]bool{ComparedLimit: true, WriteOnlyLimit: false} {
		WithInverter(t, declaration, "", func(t *testing.T, i Inverter) {
			i.Next(isa88.Held)
			After(time.Second)
			end := i.IgnoreWrites()
			After(15 * time.Second)
			assert.Equal(t, safe, strings.Contains(i.AlarmSummaries(), "not refreshed"), "otherwise the Unit is not safe")
			assert.Equal(t, safe, len(i.ReportedState().Outstanding) == 0)
			end()
			After(6 * time.Second)
			assert.Empty(t, i.AlarmSummaries())
			assert.Empty(t, i.ReportedState().Outstanding)
		})
	}
}

// Req: F-13, S-12
func TestRefreshLeavesServicedDeviceToPeople(t *testing.T) {
	for declaration, want := range map[string]string{ComparedLimit: "0 0 0", WriteOnlyLimit: "0"} {
		WithInverter(t, declaration, "", func(t *testing.T, i Inverter) {
			i.Next(isa88.Held)
			i.Configure(outOfService(string(i.Config().File), time.Hour))
			assert.Equal(t, want, i.LimitsIn(10*time.Second))
			i.Plc.Set("limit", uint16(70))
			assert.Empty(t, i.LimitsIn(time.Minute))
			assert.Empty(t, i.AlarmSummaries())
			assert.Len(t, i.ReportedState().Outstanding, 1)
		})
	}
}

// Req: F-13, S-14
func TestDisconnectingOutputDoesNotStarveRefreshes(t *testing.T) {
	for _, c := range []struct {
		name, declaration string
		// works is how long the output accepts writes during the hold.
		works time.Duration
	}{
		{"refresh", ComparedLimit + `,"refreshPeriod":"1s"`, 3 * time.Second},
		{"first write", ComparedLimit, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				const refreshed = `"dataType":"uint16","period":"1m","refreshPeriod":"1s",` + ComparedLimit
				others := []string{"a", "b", "c", "d", "e", "f"}
				tags := []string{TagEntry("m/faulty", "plc", `"dataType":"uint16",`+c.declaration)}
				for _, name := range others {
					tags = append(tags, TagEntry("m/limit-"+name, "plc", refreshed))
				}
				plc := s.Equip("", time.Second, tags...)
				defer s.KeepAlive()()
				disconnect := func(f *FakeDevice) {
					f.Ignored = map[string]bool{"faulty": true}
					f.OnIgnored = func() {
						f.Link = LinkDown
						time.AfterFunc(10*time.Millisecond, plc.Restore)
					}
				}
				if c.works == 0 {
					plc.With(disconnect)
				}
				s.Next(isa88.Held)
				After(c.works)
				plc.With(disconnect)
				After(10 * time.Second)
				for range 10 {
					plc.Writes()
					After(3 * time.Second)
					written := plc.Writes()
					for _, name := range others {
						require.Contains(t, written, "limit-"+name+"=0")
					}
				}
			})
		})
	}
}

// Req: F-13
func TestSetpointIsRefreshedInEveryState(t *testing.T) {
	for _, declaration := range []string{ComparedSetpoint, AcceptedSetpoint, WriteOnlySetpoint} {
		WithInverter(t, declaration, "", func(t *testing.T, i Inverter) {
			for _, state := range []isa88.State{isa88.Held, isa88.Running, isa88.Stopped, isa88.Idle} {
				i.Next(state)
				assert.Regexp(t, "^40 40( 40)?$", i.LimitsIn(10*time.Second), state)
			}
			assert.Empty(t, i.AlarmSummaries())
		})
	}
}

// Req: F-13, E-09
func TestLostValueIsNeverRefreshed(t *testing.T) {
	for name, test := range map[string]struct {
		declaration string
		event       func(Inverter)
		cause       string
	}{
		"changed at the device": {
			ComparedSetpoint, func(i Inverter) { i.Plc.Set("limit", uint16(100)) }, "wrote 40, but the device reported 100",
		},
		"refused writes": {WriteOnlySetpoint, func(i Inverter) {
			defer i.RefuseRequests()()
			After(13 * time.Second)
		}, "accepted no write for 12s"},
		"ignored writes": {AcceptedSetpoint, func(i Inverter) {
			defer i.IgnoreWrites()()
			After(13 * time.Second)
		}, "accepted no write for 12s"},
		"lost device": {AcceptedSetpoint, func(i Inverter) {
			i.Plc.Cut()
			defer i.Plc.Restore()
			After(8 * time.Second)
		}, "the device was lost"},
		"lost server": {WriteOnlySetpoint, func(i Inverter) {
			i.LoseServer()
			After(runtimeapi.Lease)
			assert.Empty(i.T, i.LimitsIn(13*time.Second))
			i.Next(isa88.Running)
		}, "accepted no write for 12s"},
		"uncertain write": {WriteOnlySetpoint, func(i Inverter) {
			defer i.IgnoreWrites()()
			_, _ = i.WriteTag("m/limit", "10")
		}, "accepted no write for 12s"},
		"narrower range": {
			WriteOnlySetpoint, func(i Inverter) { i.Edit(`"period":"1m"`, `"range":{"high":30}`) }, "accepted no write for 12s",
		},
		"other scaling":     {ComparedSetpoint, func(i Inverter) { i.Edit(`"period":"1m"`, `"scaling":{"factor":2}`) }, "reported 80"},
		"open-loop scaling": {WriteOnlySetpoint, func(i Inverter) { i.Edit(`"period":"1m"`, `"scaling":{"factor":2}`) }, "an edit"},
		"added refreshPeriod": {WriteOnlySetpoint, func(i Inverter) {
			i.Edit(`"refreshPeriod":"4s",`, "")
			i.Edit(`"period":"1m",`, `"period":"1m","refreshPeriod":"4s",`)
		}, "an edit"},
	} {
		t.Run(name, func(t *testing.T) {
			WithInverter(t, test.declaration, "", func(t *testing.T, i Inverter) {
				test.event(i)
				assert.Empty(t, i.LimitsIn(15*time.Second))
				assert.Contains(t, i.AlarmSummaries(), v1alpha1.ReasonValueLost)
				assert.Contains(t, i.AlarmSummaries(), test.cause)
				i.Next(isa88.Running)
				defer i.KeepAlive()()
				i.Set("20")
				assert.NotEmpty(t, i.LimitsIn(5*time.Second), "after the next write")
				assert.Empty(t, i.AlarmSummaries())
			})
		})
	}
}

// Req: F-13, E-09
func TestOutputThatFallsBackHoldsTheUnit(t *testing.T) {
	for _, declaration := range []string{ComparedLimit, WriteOnlyLimit} {
		WithInverter(t, declaration, "", func(t *testing.T, i Inverter) {
			end := i.IgnoreWrites()
			After(10 * time.Second)
			i.Plc.Set("limit", uint16(100))
			After(3 * time.Second)
			end()
			assert.Regexp(t, "^0( 0)+$", i.LimitsIn(10*time.Second))
			assert.Contains(t, i.Causes(), "Output m/limit")
		})
	}
}

// Req: F-13
func TestNewRuntimeRefreshesOnlyKeptValues(t *testing.T) {
	for _, test := range []struct {
		declaration string
		shown       uint16
		phase       runtimeapi.Phase
		refreshes   bool
	}{
		{ComparedSetpoint, 40, runtimeapi.PhaseFailover, true},
		{ComparedSetpoint, 100, runtimeapi.PhaseSwitchover, false},
		{WriteOnlySetpoint, 40, runtimeapi.PhaseFailover, false},
		{WriteOnlySetpoint, 40, runtimeapi.PhaseSwitchover, true},
	} {
		WithInverter(t, test.declaration, "", func(t *testing.T, i Inverter) {
			i.LoseServer()
			i.Plc.Set("limit", test.shown)
			i.TakeOver(isa88.Running, test.phase, hasWritten("limit", "40"))
			defer i.KeepAlive()()
			assert.Equal(t, test.refreshes, i.LimitsIn(6*time.Second) != "", test)
			assert.Equal(t, test.refreshes, i.AlarmSummaries() == "", test)
		})
	}
}

// Req: F-13, A-13
func TestEditNeverRedirectsARefreshedValue(t *testing.T) {
	written := hasWritten("limit", "40")
	move := func(i Inverter) { i.TakeOver(isa88.Idle, runtimeapi.PhaseSwitchover, written) }
	for name, change := range map[string][2]string{
		"address":    {`"address":"limit"`, `"address":"other"`},
		"scaling":    {`"period":"1m"`, `"scaling":{"factor":2}`},
		"word order": {`"modbus":{`, `"modbus":{"wordOrder":"DCBA",`},
		"device":     {`"uid-plc"`, `"uid-other"`},
	} {
		edit := func(i Inverter) { i.Edit(change[0], change[1]) }
		for order, events := range map[string]func(Inverter){
			"before a move": func(i Inverter) {
				edit(i)
				move(i)
			},
			"during a move": func(i Inverter) {
				progress := &runtimeapi.PreviousProgress{Progress: i.ReportedState().Progress}
				edit(i)
				i.TakeOver(isa88.Idle, runtimeapi.PhaseSwitchover, written, func(d *runtimeapi.DesiredState) { d.Previous = progress })
			},
			"after a move, with a new tag": func(i Inverter) {
				move(i)
				After(time.Second)
				i.Edit(`"name":"limit"`, `"name":"gone"`)
				edit(i)
				i.Edit(`"name":"gone"`, `"name":"limit"`)
			},
		} {
			t.Run(name+" "+order, func(t *testing.T) {
				WithInverter(t, WriteOnlySetpoint, "", func(t *testing.T, i Inverter) {
					i.LoseServer()
					i.Next(isa88.Idle, written)
					events(i)
					i.Plc.Writes()
					defer i.KeepAlive()()
					After(10 * time.Second)
					assert.Empty(t, i.Plc.Writes()+i.Device("uid-other").Writes())
					assert.Contains(t, i.AlarmSummaries(), "an edit")
				})
			})
		}
	}
}

// Req: F-13, E-08
func TestStopSequenceRefreshesNoOutputThatIsOn(t *testing.T) {
	for declaration, want := range map[string]string{ComparedLimit: "0", WriteOnlyLimit: "0", ComparedSetpoint: "40 40"} {
		WithInverter(t, declaration, `"sequences":{"hold":[{"wait":"9s"}]}`, func(t *testing.T, i Inverter) {
			i.Next(isa88.Holding)
			assert.Equal(t, want, i.LimitsIn(10*time.Second), declaration)
		})
	}
}

// Req: F-13
func TestRefreshDoesNotUndoCommand(t *testing.T) {
	// The PLC lowers the limit in the scan after the command. The refresh is due after 4 s.
	const scan = 500 * time.Millisecond
	for wait := 3 * time.Second; wait < 5*time.Second; wait += 130 * time.Millisecond {
		logic := fmt.Sprintf(`"sequences":{"hold":[{"wait":%q},%s,{"wait":"5s"}]}`, wait, WriteStep("command", "4"))
		WithInverter(t, ComparedSetpoint, logic, func(t *testing.T, i Inverter) {
			i.Plc.With(func(f *FakeDevice) {
				f.Delay = 200 * time.Millisecond
				f.OnWrite = func(address string, _ any) {
					if address == "command" {
						time.AfterFunc(scan, func() { i.Plc.Set("limit", uint16(5)) })
					}
				}
			})
			i.Next(isa88.Holding)
			After(8 * time.Second)
			assert.Regexp(t, "^(limit=40 )?command=4$", i.Plc.Writes(), "step after %s", wait)
		})
	}
}
