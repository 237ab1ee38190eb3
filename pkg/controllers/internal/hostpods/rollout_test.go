package hostpods

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"
)

// Req: I-05
func TestRolloutReplacesFewPods(t *testing.T) {
	clock := clocktesting.NewFakePassiveClock(begin())
	r := NewRollout(clock)
	unit := func(n int) types.NamespacedName {
		return types.NamespacedName{Namespace: "site", Name: fmt.Sprint(n)}
	}
	for n := range maxReplacements {
		require.True(t, r.Begin("runtime", unit(n)), "runtime %d has to wait", n)
	}
	assert.True(t, r.Begin("runtime", unit(0)), "a runtime that is being replaced has to wait")
	assert.False(t, r.Begin("runtime", unit(maxReplacements)))
	r.End("runtime", unit(0))
	assert.True(t, r.Begin("runtime", unit(maxReplacements)), "the next runtime waits after one has ended")

	clock.SetTime(begin().Add(replacementTime))
	assert.True(t, r.Begin("probe", unit(0)), "replacements without an end block others for ever")
}

// Req: I-05
func TestProbeAndRuntimeAreNotReplacedTogether(t *testing.T) {
	r := NewRollout(clocktesting.NewFakePassiveClock(begin()))
	probe := types.NamespacedName{Namespace: "site", Name: "probe"}
	unit := types.NamespacedName{Namespace: "site", Name: "mixer"}
	elsewhere := types.NamespacedName{Namespace: "other", Name: "mixer"}
	assert.True(t, r.Begin("probe", probe))
	assert.False(t, r.Begin("runtime", unit))
	assert.True(t, r.Begin("runtime", elsewhere))
	r.End("probe", probe)
	assert.True(t, r.Begin("runtime", unit))
	assert.False(t, r.Begin("probe", probe))
}
