package outputs

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Req: P-16b
func TestPermissionInEachState(t *testing.T) {
	holding := []isa88.State{
		isa88.Holding, isa88.Held, isa88.Completing, isa88.Complete, isa88.Stopping, isa88.Stopped, isa88.Aborting, isa88.Aborted,
	}
	for _, state := range isa88.States() {
		fresh, stale := allowNothing, allowNothing
		if state == isa88.Running {
			fresh = allowUserValues
		}
		if slices.Contains(holding, state) {
			fresh, stale = allowHoldValues, allowHoldValues
		}
		desired := &runtimeapi.DesiredState{State: state}
		latch := &runtimeapi.Latch{ID: "l"}
		assert.Equal(t, fresh, permissionOf(desired, nil, true, ""), "%s, received now", state)
		assert.Equal(t, stale, permissionOf(desired, nil, false, ""), "%s, received before the restart", state)
		assert.Equal(t, allowHoldValues, permissionOf(desired, latch, true, ""), "%s, latched", state)
		assert.Equal(t, allowHoldValues, permissionOf(desired, latch, false, ""), "%s, latched before the restart", state)
	}
	assert.Equal(t, allowNothing, permissionOf(nil, nil, false, ""), "without a desired state")
}
