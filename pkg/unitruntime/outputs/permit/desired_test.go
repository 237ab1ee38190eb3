package permit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

func TestDesiredStatesNeverGoBack(t *testing.T) {
	for _, tc := range []struct {
		revision int64
		state    isa88.State
		accepted bool
	}{
		{3, isa88.Holding, true},
		{2, isa88.Running, true},
		{2, isa88.Holding, false},
		{1, isa88.Running, false},
		{3, "Flying", false},
	} {
		refusal := CheckDesiredState(runtimeapi.DesiredState{Revision: tc.revision, State: tc.state}, activeRole().Desired)
		assert.Equal(t, tc.accepted, refusal == nil, "%+v", tc)
	}
}

func TestOnlyNewRuntimeAcceptsUnwatched(t *testing.T) {
	desired := runtimeapi.DesiredState{Phase: runtimeapi.PhaseUnwatched, LeaseStart: time.Minute}
	assert.Equal(t, runtimeapi.DesiredState{Phase: runtimeapi.PhaseUnwatched}, Normalized(desired, &Role{}))
	assert.Equal(t, runtimeapi.DesiredState{Phase: runtimeapi.PhaseFencing}, Normalized(desired, new(activeRole())))
}

func TestDecisionStaysUntilServerEndsRun(t *testing.T) {
	assert.Nil(t, RemainingDecision(localHold, &runtimeapi.DesiredState{State: isa88.Holding, AcknowledgedDecision: "hold"}))
	assert.NotNil(t, RemainingDecision(localHold, &runtimeapi.DesiredState{State: isa88.Holding, AcknowledgedDecision: "other"}))
	assert.NotNil(t, RemainingDecision(localHold, &runtimeapi.DesiredState{State: isa88.Running, AcknowledgedDecision: "hold"}))
}

func TestStrongestGoalWins(t *testing.T) {
	for _, tc := range []struct {
		state      isa88.State
		decision   *runtimeapi.LocalDecision
		goal       v1alpha1.SequenceName
		byDecision bool
	}{
		{isa88.Aborting, localHold, v1alpha1.SequenceAbort, false},
		{isa88.Stopped, localHold, v1alpha1.SequenceStop, false},
		{isa88.Held, localCompletion, v1alpha1.SequenceHold, false},
		{isa88.Completing, localHold, v1alpha1.SequenceHold, true},
		{isa88.Complete, localCompletion, v1alpha1.SequenceComplete, false},
		{isa88.Running, localCompletion, v1alpha1.SequenceComplete, true},
		{isa88.Starting, nil, v1alpha1.SequenceStart, false},
	} {
		goal, byDecision := GoalOf(&runtimeapi.DesiredState{State: tc.state}, tc.decision)
		assert.Equal(t, tc.goal, goal, tc.state)
		assert.Equal(t, tc.byDecision, byDecision, tc.state)
	}
}
