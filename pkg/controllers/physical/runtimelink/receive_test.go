package runtimelink

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: S-09, R-07
func TestAlarmsAndEventsYieldToUrgentUnits(t *testing.T) {
	const longest = int(longestYield / time.Second)
	for _, test := range []struct {
		name string
		// then happens after the runtime has an event, and the server has a change of alarms for it.
		then func(s *site, f *fakeRuntime)
		// seconds is how long the exchanges take at most.
		seconds int
	}{
		{"the queue never empties", func(*site, *fakeRuntime) {}, longest},
		{"the queue empties", func(s *site, _ *fakeRuntime) { s.urgent.Store(false) }, 1},
		{"a flood of alarms", func(_ *site, f *fakeRuntime) { f.raise(runtimeapi.MaxAlarms+1, true) }, 1},
		{"the Unit is deleted", func(s *site, _ *fakeRuntime) { s.c.End(mixer(), "p1") }, 1},
		{"the runtime restarts", func(_ *site, f *fakeRuntime) { f.set(func() { f.reported.AlarmsKnown = false }) }, 1},
		{"the pod is deleted", func(s *site, _ *fakeRuntime) {
			pod := podOf("mixer", "192.0.2.1", "p1")
			pod.DeletionTimestamp = new(metav1.Now())
			s.update(pod)
		}, 2},
	} {
		t.Run(test.name, func(t *testing.T) {
			withRuntime(t, func(t *testing.T, s *site, f *fakeRuntime) {
				f.set(func() { f.reported.IsActiveRuntime = true })
				f.beat(2)
				// An exchange that has begun still ends.
				time.Sleep(alarmPause + time.Millisecond)
				alarmsSent := func() int { return f.now(func() int { return len(f.stored) }) }
				before := alarmsSent()

				s.urgent.Store(true)
				s.c.DismissAlarms(mixer(), []string{"b.1"})
				f.report(trip())
				s.c.SendDesired(mixer(), desiredState(2, isa88.Holding))
				f.beat(1)
				assert.Empty(t, s.journal.all())
				assert.Equal(t, before, alarmsSent())
				assert.Equal(t, isa88.Holding, s.c.Contacts(mixer())[0].Reported.Desired.State, "a hold does not wait")

				test.then(s, f)
				f.beat(test.seconds)
				assert.Len(t, s.journal.all(), 1)
				assert.Greater(t, alarmsSent(), before)
			})
		})
	}
}

// Req: R-07
func TestRuntimeThatStepsDownNeverYields(t *testing.T) {
	withRuntime(t, func(t *testing.T, s *site, f *fakeRuntime) {
		f.set(func() { f.reported.IsActiveRuntime = true })
		f.beat(2)
		s.urgent.Store(true)
		f.set(func() { f.reported.SteppedDown = true })
		f.report(trip())
		assert.Len(t, s.journal.all(), 1)
	})
}
