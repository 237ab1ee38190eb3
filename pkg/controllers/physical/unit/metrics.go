package unit

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unit/decision"
)

// Metrics are the metrics of holds. They outlive a controller, which is created again after a failure.
type Metrics struct {
	holds   *prometheus.CounterVec
	latency prometheus.Histogram
}

// NewMetrics registers the metrics.
func NewMetrics(registry prometheus.Registerer) *Metrics {
	m := &Metrics{
		holds: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fieldplane_unit_holds_total",
			Help: "Holds of Units by their first cause.",
		}, []string{"cause"}),
		latency: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "fieldplane_unit_hold_latency_seconds",
			Help:    "Time from when the server learns of a device's failure until Holding is stored for a Unit.",
			Buckets: []float64{0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10},
		}),
	}
	// Create each series now, so that it is exported as 0 before the first hold.
	for _, cause := range decision.AllCauseKinds() {
		m.holds.WithLabelValues(string(cause))
	}
	registry.MustRegister(m.holds, m.latency)
	return m
}

// failures records when the server learned of the failure that will hold a Unit. The latency of the hold counts from that time.
type failures struct {
	mu    sync.Mutex
	since map[types.NamespacedName]time.Time
}

func newFailures() *failures { return &failures{since: map[types.NamespacedName]time.Time{}} }

func (f *failures) set(unit types.NamespacedName, since time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.since[unit] = since
}

func (f *failures) take(unit types.NamespacedName) (since time.Time, found bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	since, found = f.since[unit]
	delete(f.since, unit)
	return since, found
}

// noteFailure records the failure of a device for the Units that it will hold.
func (c *Controller) noteFailure(previous, current *v1alpha1.IOModule) {
	state := current.Status.State
	unchanged := previous != nil && previous.Status.State == state
	newFailure := decision.HoldsAtOnce(state) && !unchanged
	if !newFailure || current.OutOfServiceAt(c.timers.wall()) != nil {
		return
	}
	since := c.Evidence.Detected(work.Key(current))
	if since.IsZero() {
		return
	}
	for _, key := range c.Index.UnitsOf(work.Key(current)) {
		if canHold(c.Index, c.Units.ByKey(key), current.Name) {
			c.timers.failures.set(key, since)
		}
	}
}

// countHold counts a hold that has just been stored.
func (c *Controller) countHold(unit *v1alpha1.Unit) {
	if unit.Status.Hold == nil {
		return
	}
	c.Metrics.holds.WithLabelValues(string(unit.Status.Hold.Cause())).Inc()
	if since, found := c.timers.failures.take(work.Key(unit)); found && unit.Status.Hold.Cause() == v1alpha1.HoldCauseDevice {
		c.Metrics.latency.Observe(c.timers.clock.Since(since).Seconds())
	}
}
