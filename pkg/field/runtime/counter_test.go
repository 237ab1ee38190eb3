package runtime

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

const countedDose = `"completeWhen":{"tag":"m/level","above":100,"counter":"Batch"}`

// inRun returns a change that names a run that begins now.
func inRun() func(*runtimeapi.DesiredState) {
	run := v1alpha1.UnitRun{ID: "run", StartedAt: metav1.Now().Rfc3339Copy()}
	return func(d *runtimeapi.DesiredState) { d.Run = new(run) }
}

func overrides(d *runtimeapi.DesiredState) { d.Check.Override = true }

// measure sets the level, and waits until the runtime has read it.
func (s *site) measure(level uint16) {
	s.device("uid-plc").set("level", level)
	after(1100 * time.Millisecond)
}

// Req: E-09
func TestFallingCounterHolds(t *testing.T) {
	for name, tc := range map[string]struct {
		levels []uint16
		cause  string
	}{
		"reset":           {[]uint16{75, 0}, "Interlock completeWhen: completeWhen: m/level fell from 75 to 0"},
		"backflow":        {[]uint16{75, 73, 80, 78}, ""},
		"in little steps": {[]uint16{75, 74, 73, 72}, "Interlock completeWhen: completeWhen: m/level fell from 75 to 72"},
	} {
		bubble(t, func(t *testing.T, s *site) {
			s.equip(countedDose, time.Second)
			s.next(isa88.Running, inRun())
			for _, level := range tc.levels {
				s.measure(level)
			}
			assert.Equal(t, tc.cause, s.causes(), name)
		})
	}
}

// Req: E-09
func TestCounterMayBeClearedBetweenRuns(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.equip(countedDose+`,"sequences":{"start":[{"wait":"3s"}],"reset":[{"wait":"3s"}]}`, time.Second)
		for range 2 {
			run := inRun()
			for _, step := range []struct {
				state  isa88.State
				levels []uint16
			}{
				{isa88.Starting, []uint16{30, 0, 0}}, {isa88.Running, []uint16{90}}, {isa88.Stopped, []uint16{80}},
				{isa88.Resetting, []uint16{70, 60, 60}}, {isa88.Idle, []uint16{50}},
			} {
				s.next(step.state, run)
				for _, level := range step.levels {
					s.measure(level)
				}
				require.Empty(t, s.causes(), step.state)
			}
			assert.Empty(t, s.permissive(isa88.Idle, run, checks(v1alpha1.CommandStart)).Blockers)
		}
	})
}

// Req: E-09
func TestRestartAfterFallNeedsOverride(t *testing.T) {
	for _, logic := range []string{countedDose, countedDose + "," + startsWith} {
		for _, override := range []bool{false, true} {
			bubble(t, func(t *testing.T, s *site) {
				s.equip(logic, time.Second)
				run := inRun()
				s.next(isa88.Running, run)
				s.measure(75)
				s.next(isa88.Held, run)
				check := func(d *runtimeapi.DesiredState) {
					checks(v1alpha1.CommandRestart)(d)
					d.Check.Override = override
				}
				require.Empty(t, s.permissive(isa88.Held, run, check).Blockers)
				s.measure(0)
				blockers := s.ReportedState().Blockers
				require.Equal(t, "CounterFell m/level", reasons(blockers))
				assert.True(t, blockers[0].Overridable)

				// The server has not seen the blocker yet.
				s.next(isa88.Restarting, run)
				s.measure(10)
				assert.Equal(t, override, s.causes() == "", logic)
				assert.Equal(t, override, len(s.permissive(isa88.Held, run, check).Blockers) == 0, logic)
				s.measure(0)
				assert.NotEmpty(t, s.ReportedState().Blockers, "after another fall")
			})
		}
	}
}

// Req: E-09, E-11
func TestManualRunDoesNotAcceptFall(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.equip(countedDose, time.Second)
		run := inRun()
		s.next(isa88.Running, run)
		s.measure(75)
		s.measure(0)
		require.Empty(t, s.permissive(isa88.Held, run, checksManual(v1alpha1.CommandRestart), overrides).Blockers)
		s.next(isa88.Running, run, byHand())
		s.measure(5)
		assert.Empty(t, s.causes())
		assert.Equal(t, "CounterFell m/level", reasons(s.permissive(isa88.Held, run, checks(v1alpha1.CommandRestart)).Blockers))
	})
}

// Req: E-09
func TestCounterSurvivesChangeOfRuntime(t *testing.T) {
	type change = func(*runtimeapi.DesiredState)
	for name, replace := range map[string]func(*site, isa88.State, change){
		"a new pod":     func(s *site, state isa88.State, run change) { s.takeOver(state, runtimeapi.PhaseFailover, run) },
		"a new program": func(s *site, _ isa88.State, _ change) { s.restartProgram() },
	} {
		for _, state := range []isa88.State{isa88.Running, isa88.Held} {
			for level, falls := range map[uint16]bool{76: false, 20: true} {
				bubble(t, func(t *testing.T, s *site) {
					plc := s.equip(countedDose, time.Second)
					run := inRun()
					s.next(isa88.Running, run)
					s.measure(75)
					s.next(state, run)
					after(1100 * time.Millisecond)
					plc.set("level", level)
					replace(s, state, run)
					after(3 * time.Second)
					assert.Equal(t, falls && state == isa88.Running, s.causes() != "", "%s in %s: %s", name, state, s.causes())
					blockers := s.permissive(isa88.Held, run, checks(v1alpha1.CommandRestart)).Blockers
					assert.Equal(t, falls, len(blockers) > 0, "%s in %s: %v", name, state, blockers)
				})
			}
		}
	}
}

// Req: E-09
func TestOldProgressOfServerHidesNoFall(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.equip(countedDose, time.Second)
		run := inRun()
		s.next(isa88.Running, run)
		s.measure(50)
		previous := runtimeapi.PreviousProgress{Progress: s.ReportedState().Progress}
		for _, level := range []uint16{90, 60, 60} {
			s.measure(level)
		}
		s.restartProgram()
		after(time.Second)
		s.next(isa88.Held, run, func(d *runtimeapi.DesiredState) { d.Previous = &previous })
		after(3 * time.Second)
		assert.Equal(t, "CounterFell m/level", reasons(s.ReportedState().Blockers))
	})
}

// Req: E-09
func TestCounterWithoutHistoryBlocksRestart(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.equip(countedDose, time.Second)
		run := inRun()
		s.next(isa88.Running, run)
		s.measure(75)
		require.NoError(t, os.Remove(s.state+".progress"))
		s.replacePod()
		s.next(isa88.Running, run)
		after(3 * time.Second)
		assert.Empty(t, s.causes())
		blockers := s.permissive(isa88.Held, run, checks(v1alpha1.CommandRestart), overrides).Blockers
		require.Equal(t, "CounterFell m/level", reasons(blockers))
		assert.Contains(t, blockers[0].Message, "was not watched")
		s.next(isa88.Restarting, run)
		after(3 * time.Second)
		assert.Empty(t, s.causes())
		assert.Empty(t, s.next(isa88.Held, run).Blockers)
	})
}
