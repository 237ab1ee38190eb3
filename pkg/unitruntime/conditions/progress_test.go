package conditions

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

func TestNextRuntimeContinuesDelay(t *testing.T) {
	const observed, failover = 20 * time.Second, 10 * time.Second
	const soak = `"completeWhen":{"tag":"m/level","below":5,"for":"1m"}`
	low := levelInterlock(`"armed":"Running","below":5,"for":"1m"`)
	for name, c := range map[string]struct {
		before, after string
		inherited     time.Duration
	}{
		"an interlock counts the failover": {low, low, observed + failover},
		"completeWhen does not":            {soak, soak, observed},
		"an edited condition begins again": {low, levelInterlock(`"armed":"Running","below":6,"for":"1m"`), 0},
	} {
		withRig(t, name, c.before, func(t *testing.T, previous *rig) {
			previous.setState(isa88.Running)
			previous.wait(observed)
			progress := previous.Progress()

			next := newRig(t, c.after)
			next.Continue(runtimeapi.PreviousProgress{Progress: progress, Age: failover})
			next.setState(isa88.Running)
			met := func() bool { return next.trips() != "" || next.verdict.Completion != "" }
			next.wait(time.Minute - c.inherited - 2*time.Second)
			assert.False(t, met(), "too early")
			next.wait(4 * time.Second)
			assert.True(t, met(), "too late")
		})
	}
}
