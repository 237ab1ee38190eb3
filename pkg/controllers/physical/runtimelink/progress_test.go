package runtimelink

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: E-06
func TestNextRuntimeGetsProgressOfPreviousOne(t *testing.T) {
	clock := clocktesting.NewFakeClock(time.Now())
	previous := newSession(clock)
	changes := 0
	previous.changed = func(types.NamespacedName) { changes++ }
	standby := newSession(clock)
	standby.pod.uid = "p2"
	standby.progresses = previous.progresses
	standby.setDesired(naming("p2", runtimeapi.PhaseFailover))
	sent := func() *runtimeapi.PreviousProgress {
		desired, _ := standby.beginSend(nil)
		return desired.Previous
	}
	soak := func(elapsed time.Duration) runtimeapi.Progress {
		return runtimeapi.Progress{Delays: []runtimeapi.Delay{{Name: "soak", Elapsed: elapsed}}, Count: runtimeapi.Count{RunID: "run"}}
	}
	previous.receive(runtimeapi.ReportedState{IsActiveRuntime: true, Progress: soak(time.Second)})
	previous.receive(runtimeapi.ReportedState{IsActiveRuntime: true, Progress: soak(time.Minute)})
	assert.Equal(t, 1, changes, "progress needs no reconcile")

	clock.Step(7 * time.Second)
	want := &runtimeapi.PreviousProgress{Age: 7 * time.Second, Progress: soak(time.Minute)}
	standby.receive(runtimeapi.ReportedState{})
	assert.Equal(t, want, sent(), "the new runtime has not got it yet")
	previous.setDesired(naming("p2", runtimeapi.PhaseFailover))
	previous.receive(runtimeapi.ReportedState{IsActiveRuntime: true, Progress: soak(0)})
	assert.Equal(t, want, sent(), "a replaced runtime returns")

	clock.Step(maxProgressAge)
	standby.progresses.forgetOld()
	assert.Nil(t, sent(), "after a long time")
	standby.receive(runtimeapi.ReportedState{IsActiveRuntime: true})
	assert.Equal(t, &runtimeapi.PreviousProgress{}, sent(), "no progress is not unknown progress")
	huge := runtimeapi.Progress{Count: runtimeapi.Count{RunID: strings.Repeat("n", maxProgressBytes)}}
	standby.receive(runtimeapi.ReportedState{IsActiveRuntime: true, Progress: huge})
	assert.Nil(t, sent(), "too large")
}
