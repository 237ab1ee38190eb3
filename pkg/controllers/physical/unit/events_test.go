package unit

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unit/decision"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
)

// Req: P-16 (a thousand Holding in time)
func TestEventsWaitForUrgentUnits(t *testing.T) {
	recorded := &kubekit.Events{}
	q := work.NewQueue("announcements", time.Second, time.Second, clock.RealClock{})
	defer q.ShutDown()
	a := &delayedEvents{recorder: recorded, urgent: q.UrgentWaits}
	say := func(words ...string) {
		for _, word := range words {
			a.add(unitIn(isa88.Holding), []decision.Event{{Type: "Warning", Reason: "Held", Message: word}})
			a.sendUnlessUrgent()
		}
	}
	expect := func(what string, want ...string) {
		t.Helper()
		var got []string
		for _, line := range recorded.Take() {
			got = append(got, line[len("Warning Held "):])
		}
		assert.Equal(t, want, got, what)
	}
	take := func() {
		key, _ := q.Get()
		q.Done(key)
		a.sendUnlessUrgent()
	}

	q.Add(nn("calm"))
	say("a")
	expect("no Unit is urgent", "a")
	q.AddUrgent(nn("x"))
	q.AddUrgent(nn("y"))
	say("b", "c")
	expect("two Units are urgent")
	take()
	expect("one Unit is urgent")
	take()
	expect("no longer any urgent Unit", "b", "c")

	q.AddUrgent(nn("x"))
	say("d")
	a.sendAll()
	expect("the controller ends", "d")

	for i := range maxDelayedEvents {
		say(fmt.Sprint(i))
	}
	assert.Len(t, recorded.All(), maxDelayedEvents)
}
