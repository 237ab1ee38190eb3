package kubekit_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/internal/spy"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
)

func unit(state v1alpha1.UnitState) *v1alpha1.Unit {
	return &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: "site", Name: "mixer"}, Status: v1alpha1.UnitStatus{State: state}}
}

func stateOf(u *v1alpha1.Unit) string { return string(u.Status.State) }

func isHeld(u *v1alpha1.Unit) bool { return stateOf(u) == "Held" }

func checkHeld(u *v1alpha1.Unit) string { return testkit.Unless(isHeld(u), "is %s", stateOf(u)) }

// server ends each watch after one state. After the last state it is unavailable.
func server(change watch.EventType, states ...v1alpha1.UnitState) kubekit.WatchFunc {
	return func(context.Context, metav1.ListOptions) (watch.Interface, error) {
		if len(states) == 0 {
			return nil, io.EOF
		}
		stream := watch.NewRaceFreeFake()
		stream.Action(change, unit(states[0]))
		stream.Error(&metav1.Status{})
		stream.Stop()
		states = states[1:]
		return stream, nil
	}
}

func TestEventsStayUntilTheyAreTaken(t *testing.T) {
	var events kubekit.Events
	events.Event(unit(""), "Normal", "Started", "by hand")
	events.AnnotatedEventf(unit(""), nil, "Warning", "Held", "%d faults", 2)
	assert.Equal(t, []string{"Unit site/mixer Warning Held: 2 faults"}, events.WithReason("Held"))
	assert.Equal(t, []string{"Normal Started by hand", "Warning Held 2 faults"}, events.Take())
	assert.Empty(t, events.Lines())
}

func TestRecordingContinuesAfterAWatchEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := kubekit.Record[*v1alpha1.Unit](t, server(watch.Added, "Idle", "Idle", "Held", "Idle"))
		held := r.First(t, time.Second, "Held", isHeld)
		failure := spy.Failure(t, func(t testing.TB) { r.FirstSince(t, held.At.Add(1), time.Second, "a second hold", isHeld) })
		assert.Contains(t, failure, "a second hold: not within 1s")
		assert.Contains(t, failure, "state: Idle")
		assert.Equal(t, []string{"Idle", "Held", "Idle"}, kubekit.Changes(r.All(), stateOf))
		assert.Equal(t, []string{"Held", "Idle"}, kubekit.Changes(r.Since(held.At), stateOf))
	})
}

func TestWatchUntilSeesShortStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testkit.Equal(t, unit("Held"), kubekit.WatchUntil(t, time.Second, "mixer", server(watch.Added, "Idle", "Held", "Idle"), checkHeld))
	})
}

func TestWatchUntilNamesTheLastProblem(t *testing.T) {
	for want, start := range map[string]kubekit.WatchFunc{
		"never seen": server(watch.Added),
		"is Running": server(watch.Added, "Idle", "Running"),
		"deleted":    server(watch.Deleted, "Held"),
	} {
		synctest.Test(t, func(t *testing.T) {
			assert.Contains(t, spy.Failure(t, func(t testing.TB) { kubekit.WatchUntil(t, time.Second, "mixer", start, checkHeld) }), want)
		})
	}
}

func TestNamedSelectsOneObject(t *testing.T) {
	var selector string
	_, _ = kubekit.Named("mixer", func(_ context.Context, options metav1.ListOptions) (watch.Interface, error) {
		selector = options.FieldSelector
		return nil, io.EOF
	})(t.Context(), metav1.ListOptions{})
	assert.Equal(t, "metadata.name=mixer", selector)
}
