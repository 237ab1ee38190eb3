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

// The failover counts towards the delay, but the journal must not claim that the condition was true before any reading showed it.
//
// Req: R-07
func TestTripAfterFailoverHasTimeOfFirstTrueReading(t *testing.T) {
	const failover = 10 * time.Second
	low := levelInterlock(`"armed":"Running","below":5,"for":"8s"`)
	for name, c := range map[string]struct{ observed, age time.Duration }{
		"false before the failover": {0, 0},
		"true before the failover":  {5 * time.Second, 5*time.Second + failover},
	} {
		withRig(t, name, low, func(t *testing.T, previous *rig) {
			previous.setState(isa88.Running)
			progress := previous.Progress()
			progress.Delays[0].Elapsed = c.observed

			next := newRig(t, low)
			tookOverAt := time.Now()
			next.Continue(runtimeapi.PreviousProgress{Progress: progress, Age: failover})
			next.setState(isa88.Running)
			next.wait(2 * time.Second)
			assert.NotEmpty(t, next.trips())
			assert.WithinDuration(t, tookOverAt.Add(-c.age), next.eventOf(next.interlocks[0], time.Now()).At, time.Second)
		})
	}
}
