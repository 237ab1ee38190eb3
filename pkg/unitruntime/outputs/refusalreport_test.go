package outputs_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// localMode is the reason that the devices of these tests give.
const localMode = "the switch is at Off"

var (
	refusedLocally = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true, Err: errors.New(localMode)}
	busyLocally    = &driver.Error{Reason: driver.ReasonDeviceBusy, Responded: true, Err: errors.New(localMode)}
	unanswered     = &driver.Error{Reason: driver.ReasonTimeout}
)

// failWrites makes the writes to some addresses fail. Without addresses, the device accepts all writes again.
func failWrites(plc *FakeDevice, err *driver.Error, addresses ...string) {
	plc.With(func(f *FakeDevice) {
		f.WriteError = err
		f.RefusesWrite = func(address string) bool { return slices.Contains(addresses, address) }
	})
}

// runningPump returns the device of a Unit whose run has switched the pump on.
func runningPump(s *Site, moreTags ...string) *FakeDevice {
	plc := s.Equip("", time.Second, moreTags...)
	s.Next(isa88.Running)
	operate(s, "pump", "true")
	plc.Writes()
	s.TakeEvents()
	return plc
}

func refusalOf(write string) []runtimeapi.Refusal {
	return []runtimeapi.Refusal{{IOModule: "plc", Message: write + ": " + localMode}}
}

// failuresInJournal returns the messages of the new events about failed writes.
func failuresInJournal(s *Site) (messages []string) {
	_, events := s.TakeEvents()
	for _, e := range events {
		if e.Outcome == "Failed" {
			messages = append(messages, e.Message)
		}
	}
	return messages
}

// Req: S-24, R-07
func TestRefusedSafeValueIsNamedWhileItLasts(t *testing.T) {
	for _, state := range []isa88.State{isa88.Holding, isa88.Stopping, isa88.Aborting} {
		for _, reply := range []*driver.Error{refusedLocally, busyLocally} {
			t.Run(fmt.Sprint(state, " ", reply.Reason), func(t *testing.T) {
				Bubble(t, func(t *testing.T, s *Site) {
					plc := runningPump(s)
					failWrites(plc, reply, "pump")
					s.Next(state)
					After(3 * time.Second)
					early := s.ReportedState()
					require.Equal(t, refusalOf("the safe value of m/pump"), early.Refusals)
					require.Len(t, early.Outstanding, 1)
					assert.True(t, early.Outstanding[0].Refused)
					assert.Equal(t, localMode, early.Outstanding[0].Message)

					for range 20 {
						After(1100 * time.Millisecond)
						reported := s.ReportedState()
						require.Equal(t, early.Refusals, reported.Refusals)
						require.Equal(t, early.Outstanding, reported.Outstanding)
						require.NotContains(t, InJSON(reported), "wrote")
					}
					require.NotContains(t, plc.Writes(), "pump")
					assert.Equal(t, []string{"m/pump: the device refused it: " + localMode}, failuresInJournal(s))

					failWrites(plc, nil)
					After(retryBound)
					assert.Equal(t, "pump=false", plc.Writes())
					assert.Empty(t, s.ReportedState().Refusals)
					assert.Empty(t, s.ReportedState().Outstanding)
				})
			})
		}
	}
}

// Req: S-24
func TestFailedStopSaysWhatTheDeviceDid(t *testing.T) {
	const (
		notSafe = "m/pump was not safe: expected the safe value false, but the device reported true"
		refused = notSafe + "; plc refused the safe value of m/pump: " + localMode
	)
	startsByItself := func(plc *FakeDevice) {
		After(5 * time.Second)
		plc.Set("pump", true)
	}
	for name, c := range map[string]struct {
		// hold holds the Unit, whose pump runs.
		hold func(*Site, *FakeDevice)
		want string
	}{
		"refused": {want: refused, hold: func(s *Site, plc *FakeDevice) {
			failWrites(plc, refusedLocally, "pump")
			s.Next(isa88.Holding)
		}},
		"refused after a restart": {want: refused, hold: func(s *Site, plc *FakeDevice) {
			failWrites(plc, refusedLocally, "pump")
			s.Next(isa88.Holding)
			After(3 * time.Second)
			s.RestartProgram()
		}},
		"accepted, and then refused": {want: refused, hold: func(s *Site, plc *FakeDevice) {
			s.Next(isa88.Holding)
			After(time.Second)
			failWrites(plc, refusedLocally, "pump")
			startsByItself(plc)
		}},
		"unanswered while the pump was off": {want: notSafe, hold: func(s *Site, plc *FakeDevice) {
			plc.Set("pump", false)
			failWrites(plc, unanswered, "pump")
			s.Next(isa88.Holding)
			startsByItself(plc)
		}},
		"refused, and then accepted without effect": {
			want: "m/pump did not keep its safe value: wrote false, but the device reported true",
			hold: func(s *Site, plc *FakeDevice) {
				plc.With(func(f *FakeDevice) { f.OnWrite = func(string, any) { f.Values["pump"] = true } })
				failWrites(plc, refusedLocally, "pump")
				s.Next(isa88.Holding)
				After(3 * time.Second)
				failWrites(plc, nil)
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				c.hold(s, runningPump(s))
				After(20 * time.Second)
				failed := s.ReportedState().FailedStop
				require.NotNil(t, failed)
				assert.Equal(t, c.want, failed.Message)
			})
		})
	}
}

// Req: S-24, R-07
func TestRefusedOutputsShareOneRecord(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := runningPump(s, TagEntry("m/fan", "plc", `"dataType":"bool","access":"Write","safeValue":"false"`))
		failWrites(plc, refusedLocally, "pump", "fan")
		s.Next(isa88.Holding)
		After(8 * time.Second)
		journal, _ := s.TakeEvents()
		assert.ElementsMatch(t, []string{"Stop/SafeValues m/valve=0", "Stop/SafeValues plc Failed m/pump=false m/fan=false"}, journal)
		outstanding := s.ReportedState().Outstanding
		require.Len(t, outstanding, 2)
		assert.True(t, outstanding[0].Refused && outstanding[1].Refused)
	})
}

// Req: S-24
func TestRefusalOutlastsOnlyOneLostPacket(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := runningPump(s)
		failWrites(plc, refusedLocally, "pump")
		// The attempts are at 0 s, 1 s and 5 s. The next one follows an unanswered attempt after 1 s.
		s.Next(isa88.Holding)
		After(3 * time.Second)
		before := s.ReportedState().Outstanding
		failWrites(plc, unanswered, "pump")
		After(2700 * time.Millisecond)
		assert.Equal(t, before, s.ReportedState().Outstanding)
		After(2 * time.Second)
		assert.Empty(t, s.ReportedState().Refusals)
		assert.Equal(t, "waits Timeout", s.Holding())

		failWrites(plc, refusedLocally, "pump")
		After(5 * time.Second)
		assert.Equal(t, before, s.ReportedState().Outstanding)
		assert.Len(t, failuresInJournal(s), 1)

		plc.Cut()
		After(8 * time.Second)
		assert.Empty(t, s.ReportedState().Refusals, "a lost device refuses nothing")
	})
}

// Req: S-24, R-07
func TestRefusedCommandIsNamedOnlyWhileNeeded(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		failWrites(plc, refusedLocally, "command")
		s.Next(isa88.Holding)
		After(3 * time.Second)
		assert.Contains(t, s.ReportedState().Equipment.Message, "the device refuses it: "+localMode)
		After(15 * time.Second)
		reported := s.ReportedState()
		assert.Equal(t, refusalOf("its stop command"), reported.Refusals)
		assert.Equal(t, "m/state was not 11; plc refused its stop command: "+localMode, reported.FailedStop.Message)
		assert.Equal(t, []string{"write 4 to m/command: the device refused it: " + localMode}, failuresInJournal(s))

		// Someone stops the machine at its panel.
		plc.Set("state", Stopped)
		After(5 * time.Second)
		assert.Empty(t, s.ReportedState().Refusals)
	})
}

// Req: S-24, E-13
func TestEachRefusedStopIsReported(t *testing.T) {
	for name, c := range refusedStops() {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				_, accept := c.begin(s)
				After(20 * time.Second)
				refusals := s.ReportedState().Refusals
				require.Len(t, refusals, 1)
				assert.Contains(t, refusals[0].Message, DeviceFailure.Error())
				accept()
				After(retryBound + 5*time.Second)
				assert.Empty(t, s.ReportedState().Refusals)
			})
		})
	}
}

// Req: S-24
func TestHarmlessRefusalIsNotReported(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := commandMachine(s, stopsWith(WriteStep("command", "4")))
		plc.Set("state", Stopped)
		failWrites(plc, refusedLocally, "command", "pump")
		s.Next(isa88.Holding)
		After(5 * time.Second)
		reported := s.ReportedState()
		assert.EqualValues(t, "True", reported.SafeState())
		assert.Empty(t, reported.Refusals)
	})
}
