package runtimelink

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// Req: E-06
func TestNextRuntimeGetsDelaysOfPreviousOne(t *testing.T) {
	clock := clocktesting.NewFakeClock(time.Now())
	known := &delays{clock: clock, byUnit: map[types.NamespacedName]reportedDelays{}}
	changes := 0
	newSession := func() *session {
		return &session{
			unit: mixer(), clock: clock, delays: known, desired: &runtimeapi.DesiredState{},
			changed: func(types.NamespacedName) { changes++ },
		}
	}
	previous, standby := newSession(), newSession()
	sent := func() string {
		desired, _ := standby.beginSend(nil)
		return desired.Delays
	}
	soak := func(elapsed time.Duration) []runtimeapi.Delay {
		return []runtimeapi.Delay{{Name: "soak", Elapsed: elapsed}}
	}
	previous.receive(runtimeapi.ReportedState{IsActiveRuntime: true, Delays: soak(time.Second)})
	previous.receive(runtimeapi.ReportedState{IsActiveRuntime: true, Delays: soak(time.Minute)})
	assert.Equal(t, 1, changes, "the progress of a delay needs no reconcile")

	clock.Step(7 * time.Second)
	standby.receive(runtimeapi.ReportedState{Delays: soak(0)})
	var got runtimeapi.PreviousDelays
	require.NoError(t, json.Unmarshal([]byte(sent()), &got))
	assert.Equal(t, runtimeapi.PreviousDelays{Age: 7 * time.Second, Delays: soak(time.Minute)}, got)

	clock.Step(goneFor)
	known.forgetOld()
	assert.Empty(t, sent(), "after a long time")
	previous.receive(runtimeapi.ReportedState{IsActiveRuntime: true,
		Delays: []runtimeapi.Delay{{Name: strings.Repeat("n", maxDelayBytes)}}})
	assert.Empty(t, sent(), "too large")
}
