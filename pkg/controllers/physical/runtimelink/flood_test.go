package runtimelink

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// A compromised pod sends a different reported state 2000 times per second. Each one can cause a write to the store.
//
// Req: P-12, P-16b
func TestFloodOfReportedStatesIsLimited(t *testing.T) {
	fakeClock := clocktesting.NewFakeClock(time.Unix(1e9, 0))
	calls := 0
	l := newSession(fakeClock)
	l.changed = func(types.NamespacedName) { calls++ }
	say := func(i int) {
		l.receive(runtimeapi.ReportedState{
			Runtime: runtimeapi.RuntimeInfo{BootID: "b1", UID: "uid-of-mixer"}, LocalDecision: &runtimeapi.LocalDecision{ID: fmt.Sprint(i)},
		})
	}
	say(0)
	require.Equal(t, 1, calls, "first reported state")
	const (
		seconds = 60
		each    = 2000
	)
	for i := range seconds * each {
		fakeClock.Step(time.Second / each)
		say(i + 1)
		if i%(each/2) == 0 {
			l.check()
		}
	}
	assert.LessOrEqual(t, calls, changeBurst+seconds*int(time.Second/changeInterval)+2*seconds+2)
	assert.GreaterOrEqual(t, calls, seconds*int(time.Second/changeInterval))
	// The last reported state still causes a notification, and the state shows it.
	say(-1)
	before := calls
	l.check()
	assert.Equal(t, "-1", l.state().Reported.LocalDecision.ID, calls-before)
	assert.Equal(t, before+1, calls)
	l.check()
	assert.Equal(t, before+1, calls, "notification without a new reported state")
	// After a quiet minute, changes cause notifications immediately.
	fakeClock.Step(time.Minute)
	l.check()
	before = calls
	for i := range changeBurst / 2 {
		say(-2 - i)
	}
	assert.Equal(t, before+changeBurst/2, calls)
}
