// Package failure limits a panic in a controller to the object that caused it, and tracks the objects that failed (requirement I-09).
//
// A panic in work for many objects fails all of them. Go cannot catch a stack overflow or a lack of memory, so input needs limits.
package failure

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Failure is why an object is not reconciled. The zero value means no failure.
type Failure struct{ Reason, Message string }

// Source is the part of a controller that reports a failure.
type Source struct{ Controller, Step string }

// Metrics count the failures. They outlive a Tracker.
type Metrics struct {
	panics   *prometheus.CounterVec
	failures *prometheus.GaugeVec
}

// NewMetrics registers the metrics.
func NewMetrics(registry prometheus.Registerer) *Metrics {
	m := &Metrics{
		panics: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fieldplane_reconcile_panics_total", Help: "Panics of a controller while it worked on an object.",
		}, []string{"controller"}),
		failures: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "fieldplane_reconcile_failures",
			Help: "Current causes of the condition ReconcileFailed, by the kind of the failed object.",
		}, []string{"controller", "kind"}),
	}
	registry.MustRegister(m.panics, m.failures)
	return m
}

// Reset removes the current failures. Call it when the controllers have stopped.
func (m *Metrics) Reset() { m.failures.Reset() }

// Tracker has the current failures of one set of controllers.
type Tracker struct {
	metrics     *Metrics
	supervisors []string
	listeners   []func(Object, Source)

	mu       sync.Mutex
	failures map[Object]map[Source]Failure
}

// NewTracker returns a tracker. The supervisors are the controllers that the server needs to notice a fault and to hold a Unit.
func NewTracker(metrics *Metrics, supervisors ...string) *Tracker {
	metrics.Reset()
	return &Tracker{metrics: metrics, supervisors: supervisors, failures: map[Object]map[Source]Failure{}}
}

// Supervises reports whether a controller is one of the supervisors.
func (t *Tracker) Supervises(controller string) bool {
	return slices.Contains(t.supervisors, controller)
}

// Disable records that a controller does not run. If it is a supervisor, all Units are failed.
func (t *Tracker) Disable(controller string) {
	if t.Supervises(controller) {
		message := fmt.Sprintf("The Unit is not supervised: controller %s is off. Enable it in --controllers of the server", controller)
		t.Set(Object{Kind: Unit}, Source{Controller: controller}, Failure{v1alpha1.ReasonControllerDisabled, message})
	}
}

// OnChange adds a function that is called when a failure begins, changes or ends. Call it before the controllers run. The function must
// not block.
func (t *Tracker) OnChange(changed func(Object, Source)) { t.listeners = append(t.listeners, changed) }

// Set stores a failure or its end, and reports whether that is a change.
func (t *Tracker) Set(object Object, source Source, f Failure) bool {
	if !t.store(object, source, f) {
		return false
	}
	for _, changed := range t.listeners {
		changed(object, source)
	}
	return true
}

func (t *Tracker) store(object Object, source Source, f Failure) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	sources := t.failures[object]
	if sources[source] == f {
		return false
	}
	if sources == nil {
		sources = map[Source]Failure{}
		t.failures[object] = sources
	}
	before := len(sources)
	sources[source] = f
	if f == (Failure{}) {
		delete(sources, source)
	}
	if len(sources) == 0 {
		delete(t.failures, object)
	}
	t.metrics.failures.WithLabelValues(source.Controller, string(object.Kind)).Add(float64(len(sources) - before))
	return true
}

// Forget ends the failures of a deleted object.
func (t *Tracker) Forget(object Object) {
	t.mu.Lock()
	sources := maps.Clone(t.failures[object])
	t.mu.Unlock()
	for source := range sources {
		t.Set(object, source, Failure{})
	}
}

// Empty reports whether no object is failed.
func (t *Tracker) Empty() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.failures) == 0
}

// Find returns a failure of an object from the sources that match. If there are several, it always returns the same one.
func (t *Tracker) Find(object Object, matches func(Source) bool) (first Failure, found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	// A failure may concern the object itself, its kind in the namespace, or its kind in all namespaces.
	for _, scope := range []Object{object, {Kind: object.Kind, Namespace: object.Namespace}, {Kind: object.Kind}} {
		for source, f := range t.failures[scope] {
			if !matches(source) {
				continue
			}
			if !found || f.Message < first.Message {
				first = f
				found = true
			}
		}
	}
	return first, found
}
