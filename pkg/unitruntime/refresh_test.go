package unitruntime

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Declarations of the tag of an inverter.
const (
	comparedLimit  = `"access":"ReadWrite","safeValue":"0"`
	acceptedLimit  = comparedLimit + `,"onDifference":"Accept"`
	writeOnlyLimit = `"access":"Write","safeValue":"0"`

	comparedSetpoint  = `"access":"ReadWrite","role":"Setpoint"`
	acceptedSetpoint  = comparedSetpoint + `,"onDifference":"Accept"`
	writeOnlySetpoint = `"access":"Write","role":"Setpoint"`
)

// inverter is a Unit whose tag m/limit is refreshed every 4 s.
type inverter struct {
	*site
	plc *fakeDevice
	// loseServer ends the desired states.
	loseServer func()
}

// withInverter runs a test when a user has just written 40 in Running.
func withInverter(t *testing.T, declaration, logic string, test func(*testing.T, inverter)) {
	bubble(t, func(t *testing.T, s *site) {
		limit := tagEntry("m/limit", "plc", `"dataType":"uint16","period":"1m","refreshPeriod":"4s",`+declaration)
		i := inverter{site: s, plc: s.equip(logic, time.Second, limit), loseServer: s.keepAlive()}
		defer i.loseServer()
		s.next(isa88.Running)
		require.Regexp(t, "^(0 0 0)?$", i.limitsIn(10*time.Second), "only a safe value is refreshed before the first write")
		i.set("40")
		test(t, i)
	})
}

func (i inverter) set(value string) {
	result, refusal := i.write("m/limit", value)
	require.Nil(i.t, refusal)
	require.True(i.t, result.Done, result.Message)
	i.plc.writes()
}

// limitsIn waits, and returns the values that the tag has got since the last call.
func (i inverter) limitsIn(d time.Duration) string {
	after(d)
	var values []string
	for write := range strings.FieldsSeq(i.plc.writes()) {
		if value, found := strings.CutPrefix(write, "limit="); found {
			values = append(values, value)
		}
	}
	return strings.Join(values, " ")
}

// alarms returns the reasons and details of the active alarms.
func (i inverter) alarms() (text string) {
	for _, alarm := range activeAlarms(i.ReportedState()) {
		text += alarm.Reason + ": " + alarm.Details
	}
	return text
}

// failWrites makes the device refuse or ignore the writes of the tag, and returns the end of that.
func (i inverter) failWrites(responds bool) (end func()) {
	i.plc.with(func(f *fakeDevice) {
		f.ignored = map[string]bool{"limit": !responds}
		if responds {
			f.refused["limit"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
		}
	})
	return func() {
		i.plc.with(func(f *fakeDevice) {
			clear(f.ignored)
			clear(f.refused)
		})
	}
}

func (i inverter) edit(previous, changed string) {
	i.apply(strings.Replace(string(i.Config().File), previous, changed, 1))
}

// Req: F-13
func TestRefreshFollowsTheStates(t *testing.T) {
	for _, declaration := range []string{comparedLimit, acceptedLimit, writeOnlyLimit} {
		withInverter(t, declaration, "", func(t *testing.T, i inverter) {
			assert.Equal(t, "40 40", i.limitsIn(10*time.Second), "Running")
			i.set("50")
			assert.Equal(t, "50 50", i.limitsIn(10*time.Second), "after a newer value")
			i.next(isa88.Held)
			assert.Equal(t, "0 0 0", i.limitsIn(10*time.Second), "Held")
			before := inJSON(i.ReportedState().Outstanding)
			for range 100 {
				after(100 * time.Millisecond)
				require.Equal(t, before, inJSON(i.ReportedState().Outstanding), "a refresh changes the reported state")
			}
			i.limitsIn(0)
			i.next(isa88.Running)
			assert.Regexp(t, "^0 0( 0)?$", i.limitsIn(10*time.Second), "after RESTART")
			i.next(isa88.Stopped)
			assert.Equal(t, "0 0 0", i.limitsIn(10*time.Second), "Stopped")
			i.next(isa88.Idle)
			assert.Empty(t, i.limitsIn(5*time.Second), "Idle")
			i.next(isa88.Running)
			assert.Equal(t, "0 0 0", i.limitsIn(10*time.Second), "after START")
			assert.Empty(t, i.alarms())
		})
	}
}

// Req: F-13
func TestWriteDuringEditIsNotRefreshedAtAnotherDevice(t *testing.T) {
	withInverter(t, writeOnlySetpoint, "", func(t *testing.T, i inverter) {
		response := make(chan struct{})
		i.plc.with(func(f *fakeDevice) { f.writeHangs = response })
		go func() { _, _ = i.write("m/limit", "50") }()
		after(100 * time.Millisecond)
		i.edit(`"uid-plc"`, `"uid-other"`)
		close(response)
		assert.Equal(t, "50", i.limitsIn(10*time.Second))
		assert.Empty(t, i.device("uid-other").writes())
		assert.Contains(t, i.alarms(), "an edit")
	})
}

// Req: F-13
func TestShortFailureKeepsTheLastValue(t *testing.T) {
	withInverter(t, comparedLimit, "", func(t *testing.T, i inverter) {
		end := i.failWrites(true)
		_, _ = i.write("m/limit", "90")
		after(7 * time.Second)
		end()
		assert.Equal(t, "40 40", i.limitsIn(7*time.Second))
		assert.Empty(t, i.alarms())
	})
}

// Req: F-13
func TestRefreshNeverFollowsNewerValue(t *testing.T) {
	for offset := 3500 * time.Millisecond; offset < 5500*time.Millisecond; offset += 70 * time.Millisecond {
		for _, holds := range []bool{false, true} {
			withInverter(t, comparedLimit, "", func(t *testing.T, i inverter) {
				i.plc.with(func(f *fakeDevice) { f.delay = 300 * time.Millisecond })
				after(offset)
				if holds {
					i.next(isa88.Holding)
				} else {
					_, _ = i.write("m/limit", "0")
				}
				assert.Regexp(t, "^(40 )?0( 0)+$", i.limitsIn(12*time.Second), "after %s", offset)
			})
		}
	}
}

// Req: F-13
func TestSafeValueIsRefreshedWithoutServer(t *testing.T) {
	withInverter(t, comparedLimit, "", func(t *testing.T, i inverter) {
		i.next(isa88.Held)
		i.loseServer()
		i.restartProgram()
		i.limitsIn(time.Minute)
		assert.Regexp(t, "^0 0( 0)?$", i.limitsIn(10*time.Second))
		i.next(isa88.Held, func(d *runtimeapi.DesiredState) { d.ActiveRuntime = "other" })
		assert.Empty(t, i.limitsIn(time.Minute), "after it has stepped down")
	})
}

// Req: F-13, S-13
func TestFailingHoldRefreshRaisesAlarm(t *testing.T) {
	for declaration, safe := range map[string]bool{comparedLimit: true, writeOnlyLimit: false} {
		withInverter(t, declaration, "", func(t *testing.T, i inverter) {
			i.next(isa88.Held)
			after(time.Second)
			end := i.failWrites(false)
			after(15 * time.Second)
			assert.Equal(t, safe, strings.Contains(i.alarms(), "not refreshed"), "otherwise the Unit is not safe")
			assert.Equal(t, safe, len(i.ReportedState().Outstanding) == 0)
			end()
			after(6 * time.Second)
			assert.Empty(t, i.alarms())
			assert.Empty(t, i.ReportedState().Outstanding)
		})
	}
}

// Req: F-13, S-12
func TestRefreshLeavesServicedDeviceToPeople(t *testing.T) {
	for declaration, want := range map[string]string{comparedLimit: "0 0 0", writeOnlyLimit: "0"} {
		withInverter(t, declaration, "", func(t *testing.T, i inverter) {
			i.next(isa88.Held)
			i.apply(outOfService(string(i.Config().File), time.Hour))
			assert.Equal(t, want, i.limitsIn(10*time.Second))
			i.plc.set("limit", uint16(70))
			assert.Empty(t, i.limitsIn(time.Minute))
			assert.Empty(t, i.alarms())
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
		{"refresh", comparedLimit + `,"refreshPeriod":"1s"`, 3 * time.Second},
		{"first write", comparedLimit, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				const refreshed = `"dataType":"uint16","period":"1m","refreshPeriod":"1s",` + comparedLimit
				others := []string{"a", "b", "c", "d", "e", "f"}
				tags := []string{tagEntry("m/faulty", "plc", `"dataType":"uint16",`+c.declaration)}
				for _, name := range others {
					tags = append(tags, tagEntry("m/limit-"+name, "plc", refreshed))
				}
				plc := s.equip("", time.Second, tags...)
				defer s.keepAlive()()
				disconnect := func(f *fakeDevice) {
					f.ignored = map[string]bool{"faulty": true}
					f.onIgnored = func() {
						f.link = linkDown
						time.AfterFunc(10*time.Millisecond, plc.restore)
					}
				}
				if c.works == 0 {
					plc.with(disconnect)
				}
				s.next(isa88.Held)
				after(c.works)
				plc.with(disconnect)
				after(10 * time.Second)
				for range 10 {
					plc.writes()
					after(3 * time.Second)
					written := plc.writes()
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
	for _, declaration := range []string{comparedSetpoint, acceptedSetpoint, writeOnlySetpoint} {
		withInverter(t, declaration, "", func(t *testing.T, i inverter) {
			for _, state := range []isa88.State{isa88.Held, isa88.Running, isa88.Stopped, isa88.Idle} {
				i.next(state)
				assert.Regexp(t, "^40 40( 40)?$", i.limitsIn(10*time.Second), state)
			}
			assert.Empty(t, i.alarms())
		})
	}
}

// Req: F-13, E-09
func TestLostValueIsNeverRefreshed(t *testing.T) {
	for name, test := range map[string]struct {
		declaration string
		event       func(inverter)
		cause       string
	}{
		"changed at the device": {
			comparedSetpoint, func(i inverter) { i.plc.set("limit", uint16(100)) }, "wrote 40, but the device reported 100",
		},
		"refused writes": {writeOnlySetpoint, func(i inverter) {
			defer i.failWrites(true)()
			after(13 * time.Second)
		}, "accepted no write for 12s"},
		"ignored writes": {acceptedSetpoint, func(i inverter) {
			defer i.failWrites(false)()
			after(13 * time.Second)
		}, "accepted no write for 12s"},
		"lost device": {acceptedSetpoint, func(i inverter) {
			i.plc.cut()
			defer i.plc.restore()
			after(8 * time.Second)
		}, "the device was lost"},
		"lost server": {writeOnlySetpoint, func(i inverter) {
			i.loseServer()
			after(runtimeapi.Lease)
			assert.Empty(i.t, i.limitsIn(13*time.Second))
			i.next(isa88.Running)
		}, "accepted no write for 12s"},
		"uncertain write": {writeOnlySetpoint, func(i inverter) {
			defer i.failWrites(false)()
			_, _ = i.write("m/limit", "10")
		}, "accepted no write for 12s"},
		"narrower range": {
			writeOnlySetpoint, func(i inverter) { i.edit(`"period":"1m"`, `"range":{"high":30}`) }, "accepted no write for 12s",
		},
		"other scaling":           {comparedSetpoint, func(i inverter) { i.edit(`"period":"1m"`, `"scaling":{"factor":2}`) }, "reported 80"},
		"other open-loop scaling": {writeOnlySetpoint, func(i inverter) { i.edit(`"period":"1m"`, `"scaling":{"factor":2}`) }, "an edit"},
		"added refreshPeriod": {writeOnlySetpoint, func(i inverter) {
			i.edit(`"refreshPeriod":"4s",`, "")
			i.edit(`"period":"1m",`, `"period":"1m","refreshPeriod":"4s",`)
		}, "an edit"},
	} {
		t.Run(name, func(t *testing.T) {
			withInverter(t, test.declaration, "", func(t *testing.T, i inverter) {
				test.event(i)
				assert.Empty(t, i.limitsIn(15*time.Second))
				assert.Contains(t, i.alarms(), v1alpha1.ReasonValueLost)
				assert.Contains(t, i.alarms(), test.cause)
				i.next(isa88.Running)
				defer i.keepAlive()()
				i.set("20")
				assert.NotEmpty(t, i.limitsIn(5*time.Second), "after the next write")
				assert.Empty(t, i.alarms())
			})
		})
	}
}

// Req: F-13, E-09
func TestOutputThatFallsBackHoldsTheUnit(t *testing.T) {
	for _, declaration := range []string{comparedLimit, writeOnlyLimit} {
		withInverter(t, declaration, "", func(t *testing.T, i inverter) {
			end := i.failWrites(false)
			after(10 * time.Second)
			i.plc.set("limit", uint16(100))
			after(3 * time.Second)
			end()
			assert.Regexp(t, "^0( 0)+$", i.limitsIn(10*time.Second))
			assert.Contains(t, i.causes(), "Output m/limit")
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
		{comparedSetpoint, 40, runtimeapi.PhaseFailover, true},
		{comparedSetpoint, 100, runtimeapi.PhaseSwitchover, false},
		{writeOnlySetpoint, 40, runtimeapi.PhaseFailover, false},
		{writeOnlySetpoint, 40, runtimeapi.PhaseSwitchover, true},
	} {
		withInverter(t, test.declaration, "", func(t *testing.T, i inverter) {
			i.loseServer()
			i.plc.set("limit", test.shown)
			i.takeOver(isa88.Running, test.phase, hasWritten("limit", "40"))
			defer i.keepAlive()()
			assert.Equal(t, test.refreshes, i.limitsIn(6*time.Second) != "", test)
			assert.Equal(t, test.refreshes, i.alarms() == "", test)
		})
	}
}

// Req: F-13, A-13
func TestEditNeverRedirectsARefreshedValue(t *testing.T) {
	written := hasWritten("limit", "40")
	move := func(i inverter) { i.takeOver(isa88.Idle, runtimeapi.PhaseSwitchover, written) }
	for name, change := range map[string][2]string{
		"address":    {`"address":"limit"`, `"address":"other"`},
		"scaling":    {`"period":"1m"`, `"scaling":{"factor":2}`},
		"word order": {`"modbus":{`, `"modbus":{"wordOrder":"DCBA",`},
		"device":     {`"uid-plc"`, `"uid-other"`},
	} {
		edit := func(i inverter) { i.edit(change[0], change[1]) }
		for order, events := range map[string]func(inverter){
			"before a move": func(i inverter) {
				edit(i)
				move(i)
			},
			"during a move": func(i inverter) {
				progress := &runtimeapi.PreviousProgress{Progress: i.ReportedState().Progress}
				edit(i)
				i.takeOver(isa88.Idle, runtimeapi.PhaseSwitchover, written, func(d *runtimeapi.DesiredState) { d.Previous = progress })
			},
			"after a move, with a new tag": func(i inverter) {
				move(i)
				after(time.Second)
				i.edit(`"name":"limit"`, `"name":"gone"`)
				edit(i)
				i.edit(`"name":"gone"`, `"name":"limit"`)
			},
		} {
			t.Run(name+" "+order, func(t *testing.T) {
				withInverter(t, writeOnlySetpoint, "", func(t *testing.T, i inverter) {
					i.loseServer()
					i.next(isa88.Idle, written)
					events(i)
					i.plc.writes()
					defer i.keepAlive()()
					after(10 * time.Second)
					assert.Empty(t, i.plc.writes()+i.device("uid-other").writes())
					assert.Contains(t, i.alarms(), "an edit")
				})
			})
		}
	}
}

// Req: F-13, E-08
func TestStopSequenceRefreshesNoOutputThatIsOn(t *testing.T) {
	for declaration, want := range map[string]string{comparedLimit: "0", writeOnlyLimit: "0", comparedSetpoint: "40 40"} {
		withInverter(t, declaration, `"sequences":{"hold":[{"wait":"9s"}]}`, func(t *testing.T, i inverter) {
			i.next(isa88.Holding)
			assert.Equal(t, want, i.limitsIn(10*time.Second), declaration)
		})
	}
}

// Req: F-13
func TestRefreshDoesNotUndoCommand(t *testing.T) {
	// The PLC lowers the limit in the scan after the command. The refresh is due after 4 s.
	const scan = 500 * time.Millisecond
	for wait := 3 * time.Second; wait < 5*time.Second; wait += 130 * time.Millisecond {
		logic := fmt.Sprintf(`"sequences":{"hold":[{"wait":%q},%s,{"wait":"5s"}]}`, wait, write("command", "4"))
		withInverter(t, comparedSetpoint, logic, func(t *testing.T, i inverter) {
			i.plc.with(func(f *fakeDevice) {
				f.delay = 200 * time.Millisecond
				f.onWrite = func(address string, _ any) {
					if address == "command" {
						time.AfterFunc(scan, func() { i.plc.set("limit", uint16(5)) })
					}
				}
			})
			i.next(isa88.Holding)
			after(8 * time.Second)
			assert.Regexp(t, "^(limit=40 )?command=4$", i.plc.writes(), "step after %s", wait)
		})
	}
}
