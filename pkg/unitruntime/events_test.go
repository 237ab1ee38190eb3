package unitruntime_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

func withRunID(d *runtimeapi.DesiredState) { d.Run = &v1alpha1.UnitRun{ID: "run"} }

// Req: R-07
func TestLaterCommandsAddNothingToAFinishedRun(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Equip(`"sequences":{"reset":[`+WriteStep("command", "2")+`],"stop":`+CloseGently+`}`, time.Second)
		finished := func(d *runtimeapi.DesiredState) {
			withRunID(d)
			d.RunFinished = true
		}
		s.Next(isa88.Running, withRunID)
		s.Next(isa88.Stopping, withRunID)
		After(time.Minute)
		s.Next(isa88.Stopped, finished)
		After(2 * time.Minute)
		s.TakeEvents()
		for _, state := range []isa88.State{isa88.Resetting, isa88.Aborting} {
			s.Next(state, finished)
			After(time.Minute)
		}
		lines, all := s.TakeEvents()
		require.NotEmpty(t, all)
		for i, event := range all {
			assert.Empty(t, event.RunID, lines[i])
		}
	})
}

// Req: R-07, E-08
func TestFailedStopBelongsToItsFinishedRun(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.RunAway(`"safeWithin":"8s"`, TagEntry("m/pump", "plc", `"dataType":"bool","access":"ReadWrite","safeValue":"false"`))
		finished := func(d *runtimeapi.DesiredState) {
			withRunID(d)
			d.RunFinished = true
		}
		s.Next(isa88.Stopped, finished)
		After(time.Minute)
		s.Next(isa88.Stopped, finished, Cleared(s.ReportedState().FailedStop))
		After(2 * time.Minute)
		var runs []string
		_, all := s.TakeEvents()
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
	Bubble(t, func(t *testing.T, s *Site) {
		sequences := `"sequences":{"start":[` + WriteStep("command", "2") + `],"stop":` + CloseGently + `}`
		plc := s.Equip(`"completeWhen":{"tag":"m/flow","above":7},`+sequences, time.Second)
		s.Next(isa88.Starting, withRunID)
		After(time.Minute)
		plc.Set("flow", uint16(8))
		After(2 * time.Second)
		plc.Set("level", uint16(51))
		After(time.Minute)
		lines, all := s.TakeEvents()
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
		Bubble(t, func(t *testing.T, s *Site) {
			logic := fmt.Sprintf(`"interlocks":[{"name":"later","tag":"m/flow","above":7,"for":%q},`+
				`{"name":"earlier","tag":"m/level","above":90,"for":%[1]q}]`, delay)
			plc := s.Equip(logic, time.Second)
			s.Next(isa88.Running)
			After(offset)
			began := time.Now()
			plc.Set("level", uint16(93))
			After(apart)
			plc.Set("flow", uint16(8))
			After(5 * time.Second)
			trips := s.ReportedState().Interlocks
			require.Len(t, trips, 2)
			assert.False(t, trips[0].Simultaneous)
			assert.True(t, trips[0].Name == "earlier" || trips[1].Simultaneous, "%s apart", apart)
			assert.False(t, trips[1].Simultaneous && apart > 2*time.Second, "%s apart", apart)
			_, all := s.TakeEvents()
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
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"interlocks":[{"name":"a","tag":"m/flow","above":7,"armed":"Running"},`+
			`{"name":"b","tag":"m/level","above":90,"armed":"Running"}]`, time.Second)
		s.Next(isa88.Running)
		After(1500 * time.Millisecond)
		plc.With(func(f *FakeDevice) { f.Values["level"], f.Values["flow"] = uint16(93), uint16(8) })
		After(2 * time.Second)
		causes := s.ReportedState().LocalDecision.Causes
		require.Len(t, causes, 2)
		assert.True(t, causes[1].Simultaneous)
	})
}

// Req: R-07
func TestNextRuntimeDoesNotRepeatATrip(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"interlocks":[{"name":"overfill","tag":"m/level","above":90,"for":"8s"}]`, time.Second)
		plc.Set("level", uint16(93))
		After(10 * time.Second)
		lines, _ := s.TakeEvents()
		assert.Equal(t, []string{"Interlock/Tripped overfill"}, lines)
		previous := &runtimeapi.PreviousProgress{Progress: s.ReportedState().Progress}
		s.StatePath += "+"
		s.Pod += "+"
		s.RestartProgram()
		s.Next(isa88.Idle, func(d *runtimeapi.DesiredState) { d.Previous = previous })
		After(time.Minute)
		plc.Set("level", uint16(50))
		After(2 * time.Second)
		lines, _ = s.TakeEvents()
		assert.Equal(t, []string{"Interlock/Cleared overfill"}, lines)
	})
}

// Req: R-07
func TestEndWaitsBrieflyForTheJournal(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Equip(Overfill, time.Second)
		began := time.Now()
		s.AwaitEnd(t.Context())
		want := began.Add(unitruntime.WatchPeriod + unitruntime.ReportDelay + unitruntime.HandoverTime)
		assert.WithinDuration(t, want, time.Now(), unitruntime.WatchPeriod)
	})
}

// Req: R-07
func TestLostDeviceIsRecordedWithoutTheServer(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(Overfill, time.Second)
		plc.Cut()
		After(time.Minute)
		assert.Equal(t, "m/level", s.ReportedState().Interlocks[0].BadQualityTag)
		plc.Restore()
		After(time.Minute)
		lines, _ := s.TakeEvents()
		assert.ElementsMatch(t, []string{
			"Device/Fault plc", "Interlock/Tripped overfill BadQuality", "Interlock/Cleared overfill", "Device/Online plc",
		}, lines)
	})
}
