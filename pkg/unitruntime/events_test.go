package unitruntime

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

func withRunID(d *runtimeapi.DesiredState) { d.Run = &v1alpha1.UnitRun{ID: "run"} }

// takeEvents confirms all events, and returns those that are not about gaps or alarms.
func (s *site) takeEvents() (lines []string, all []runtimeapi.Event) {
	for list := s.Events(runtimeapi.EventCursor{}); len(list.Events) > 0; list = s.Events(list.Next) {
		for _, e := range list.Events {
			if e.Type == v1alpha1.RecordGap || e.Type == v1alpha1.RecordAlarm {
				continue
			}
			line := fmt.Sprintf("%s/%s %s %s", e.Type, e.Action, e.Subject, e.Outcome)
			for _, change := range e.Changes {
				line += " " + change.Field + "=" + change.To
			}
			lines = append(lines, strings.Join(strings.Fields(line), " "))
			all = append(all, e)
		}
	}
	return lines, all
}

// Req: R-07
func TestLaterCommandsAddNothingToAFinishedRun(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.equip(`"sequences":{"reset":[`+write("command", "2")+`],"stop":`+closeGently+`}`, time.Second)
		finished := func(d *runtimeapi.DesiredState) {
			withRunID(d)
			d.RunFinished = true
		}
		s.next(isa88.Running, withRunID)
		s.next(isa88.Stopping, withRunID)
		after(time.Minute)
		s.next(isa88.Stopped, finished)
		after(2 * time.Minute)
		s.takeEvents()
		for _, state := range []isa88.State{isa88.Resetting, isa88.Aborting} {
			s.next(state, finished)
			after(time.Minute)
		}
		lines, all := s.takeEvents()
		require.NotEmpty(t, all)
		for i, event := range all {
			assert.Empty(t, event.RunID, lines[i])
		}
	})
}

// Req: R-07, E-08
func TestFailedStopBelongsToItsFinishedRun(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.runAway(`"safeWithin":"8s"`, tagEntry("m/pump", "plc", `"dataType":"bool","access":"ReadWrite","safeValue":"false"`))
		finished := func(d *runtimeapi.DesiredState) {
			withRunID(d)
			d.RunFinished = true
		}
		s.next(isa88.Stopped, finished)
		after(time.Minute)
		s.next(isa88.Stopped, finished, cleared(s.ReportedState().FailedStop))
		after(2 * time.Minute)
		var runs []string
		_, all := s.takeEvents()
		for _, event := range all {
			if event.Action == v1alpha1.ReasonStopFailed {
				runs = append(runs, event.RunID)
			}
		}
		assert.Equal(t, []string{"run", ""}, runs)
	})
}

// Req: R-07
func TestRunIsRecordedWithoutTheServer(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		sequences := `"sequences":{"start":[` + write("command", "2") + `],"stop":` + closeGently + `}`
		plc := s.equip(`"completeWhen":{"tag":"m/flow","above":7},`+sequences, time.Second)
		s.next(isa88.Starting, withRunID)
		after(time.Minute)
		plc.set("flow", uint16(8))
		after(2 * time.Second)
		plc.set("level", uint16(51))
		after(time.Minute)
		lines, all := s.takeEvents()
		require.Len(t, lines, 6)
		assert.Equal(t, []string{
			"Step/start m/command Done m/command=2",
			"Step/complete m/pump Done m/pump=false",
			"Step/complete m/flow Failed",
		}, lines[:3])
		assert.ElementsMatch(t, []string{"Stop/Command m/command Done m/command=4", "Stop/SafeValues m/pump=false m/valve=0"}, lines[3:5])
		assert.Equal(t, "Run/Result Complete m/level=51 % m/flow=8 m/pump=false m/valve=0", lines[5])
		assert.Equal(t, "completeWhen: m/flow was 8, above 7", all[5].Message)
		assert.Equal(t, "run", all[4].RunID)
	})
}

// Req: R-07
func TestFirstCauseIsRightOrSimultaneous(t *testing.T) {
	random := rand.New(rand.NewPCG(54, 4))
	for range 40 {
		offset := time.Duration(random.IntN(1000)) * time.Millisecond
		apart := time.Duration(1+random.IntN(2500)) * time.Millisecond
		delay := time.Duration(random.IntN(2)) * time.Second
		bubble(t, func(t *testing.T, s *site) {
			logic := fmt.Sprintf(`"interlocks":[{"name":"later","tag":"m/flow","above":7,"for":%q},`+
				`{"name":"earlier","tag":"m/level","above":90,"for":%[1]q}]`, delay)
			plc := s.equip(logic, time.Second)
			s.next(isa88.Running)
			after(offset)
			began := time.Now()
			plc.set("level", uint16(93))
			after(apart)
			plc.set("flow", uint16(8))
			after(5 * time.Second)
			trips := s.ReportedState().Interlocks
			require.Len(t, trips, 2)
			assert.False(t, trips[0].Simultaneous)
			assert.True(t, trips[0].Name == "earlier" || trips[1].Simultaneous, "%s apart", apart)
			assert.False(t, trips[1].Simultaneous && apart > 2*time.Second, "%s apart", apart)
			_, all := s.takeEvents()
			for _, e := range all {
				if e.Subject == "earlier" {
					assert.WithinRange(t, e.At, began, began.Add(time.Second))
				}
			}
		})
	}
}

// Req: R-07
func TestLocalDecisionKeepsInterlocksThatItDisarms(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"interlocks":[{"name":"a","tag":"m/flow","above":7,"armed":"Running"},`+
			`{"name":"b","tag":"m/level","above":90,"armed":"Running"}]`, time.Second)
		s.next(isa88.Running)
		after(1500 * time.Millisecond)
		plc.with(func(f *fakeDevice) { f.values["level"], f.values["flow"] = uint16(93), uint16(8) })
		after(2 * time.Second)
		causes := s.ReportedState().LocalDecision.Causes
		require.Len(t, causes, 2)
		assert.True(t, causes[1].Simultaneous)
	})
}

// Req: R-07
func TestNextRuntimeDoesNotRepeatATrip(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"interlocks":[{"name":"overfill","tag":"m/level","above":90,"for":"8s"}]`, time.Second)
		plc.set("level", uint16(93))
		after(10 * time.Second)
		lines, _ := s.takeEvents()
		assert.Equal(t, []string{"Interlock/Tripped overfill"}, lines)
		previous := &runtimeapi.PreviousProgress{Progress: s.ReportedState().Progress}
		s.state += "+"
		s.pod += "+"
		s.restartProgram()
		s.next(isa88.Idle, func(d *runtimeapi.DesiredState) { d.Previous = previous })
		after(time.Minute)
		plc.set("level", uint16(50))
		after(2 * time.Second)
		lines, _ = s.takeEvents()
		assert.Equal(t, []string{"Interlock/Cleared overfill"}, lines)
	})
}

// Req: R-07
func TestEndWaitsBrieflyForTheJournal(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.equip(overfill, time.Second)
		began := time.Now()
		s.AwaitEnd(t.Context())
		assert.WithinDuration(t, began.Add(watchPeriod+reportDelay+handoverTime), time.Now(), watchPeriod)
	})
}

// Req: R-07
func TestLostDeviceIsRecordedWithoutTheServer(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(overfill, time.Second)
		plc.cut()
		after(time.Minute)
		assert.Equal(t, "m/level", s.ReportedState().Interlocks[0].BlindTag)
		plc.restore()
		after(time.Minute)
		lines, _ := s.takeEvents()
		assert.ElementsMatch(t, []string{
			"Device/Fault plc", "Interlock/Tripped overfill Blind", "Interlock/Cleared overfill", "Device/Online plc",
		}, lines)
	})
}
