package decision

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: E-03
func TestFaultAfterCompleteSequenceHoldsNothing(t *testing.T) {
	s := newScene(isa88.Running)
	require.Empty(t, s.apply([]string{"has sequences", "has completeWhen", "has an interlock"}))
	reported := &s.runtime().Reported
	reported.LocalDecision = &runtimeapi.LocalDecision{ID: "decision", Completion: "tank/level is 93, above 90"}
	reported.Sequence = &v1alpha1.SequenceStatus{Name: v1alpha1.SequenceComplete, Phase: v1alpha1.SequenceDone, Step: 1, Steps: 1}
	reported.Interlocks = []v1alpha1.TrippedInterlock{{Name: "overfill"}}
	// The runtime does not have the desired state for Completing yet.
	for range 2 {
		s.unit.Status = Decide(s.facts(true)).Status
		assert.Equal(t, v1alpha1.UnitCompleting, s.unit.Status.State)
	}
}

// Req: E-03
func TestCompletionDuringRestartEndsTheHold(t *testing.T) {
	s := newScene(isa88.Running)
	for _, event := range []string{"has completeWhen", "HOLD", "runtime done", "RESTART"} {
		require.Empty(t, s.apply([]string{event}))
	}
	require.NotNil(t, s.unit.Status.Hold)
	require.Empty(t, s.apply([]string{"completeWhen true"}))
	assert.Equal(t, v1alpha1.UnitCompleting, s.unit.Status.State)
	assert.Nil(t, s.unit.Status.Hold)
}
