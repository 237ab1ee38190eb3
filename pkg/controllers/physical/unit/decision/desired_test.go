package decision

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: R-06
func TestDesiredStateHasRunAndFirstCause(t *testing.T) {
	first := runtimeapi.HoldCause{Cause: v1alpha1.HoldCauseDevice, Object: "press", Message: "press is Fault"}
	for state, want := range map[isa88.State]runtimeapi.HoldCause{isa88.Holding: first, isa88.Held: first, isa88.Stopped: {}} {
		unit := unitIn(state)
		unit.Status.Run = &v1alpha1.UnitRun{ID: "batch-7"}
		unit.Status.Hold = &v1alpha1.UnitHold{Causes: []v1alpha1.UnitHoldCause{holdCause(first, nil), {Cause: v1alpha1.HoldCauseOperator}}}
		desired := DesiredStateOf(unit, Runtime{})
		assert.Equal(t, want, desired.Cause, state)
		assert.Equal(t, "batch-7", desired.Run.ID, state)
	}
}
