package decision

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: E-11
func TestToleranceOutlastsReportsFromBeforeTheRun(t *testing.T) {
	s := newScene(isa88.Held)
	require.Empty(t, s.apply([]string{"has an interlock", "interlock allows the drain", "interlock trips"}))
	before := s.runtime().Reported
	require.Empty(t, s.apply([]string{"permissive tolerates overfill", "manual RESTART"}))

	earlierRun := *s.runtime().Reported.Desired
	earlierRun.Run = &v1alpha1.UnitRun{Manual: &v1alpha1.ManualRun{CommandID: "earlier"}}
	s.runtime().Reported = before
	for _, s.runtime().Reported.Desired = range []*runtimeapi.DesiredState{nil, before.Desired, &earlierRun} {
		status := Decide(s.facts(false)).Status
		assert.Equal(t, v1alpha1.UnitRunning, status.State)
		assert.Equal(t, []string{"overfill"}, status.Run.Manual.Tolerated)
	}
}

// Req: S-23
func TestClearSendsTheStopAgain(t *testing.T) {
	unit := unitIn(isa88.Stopped)
	unit.Status.LastCommand = &v1alpha1.UnitCommandRecord{ID: "clear", Command: v1alpha1.CommandClear, Outcome: v1alpha1.CommandDone}
	unit.Status.RecentCommands = []v1alpha1.UnitCommandRecord{{ID: "stop", Command: v1alpha1.CommandStop, Outcome: v1alpha1.CommandDone}}
	desired := DesiredStateOf(unit, Runtime{})
	assert.Equal(t, "clear", desired.Command)
	assert.True(t, desired.Clear)
}
