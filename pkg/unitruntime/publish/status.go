package publish

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtt"
)

const (
	// droppedShownFor is how long a connected link still reports a dropped value. The count changes at most once in this time.
	droppedShownFor = time.Minute
	// maxDamping is the longest delay of a new status.
	maxDamping = time.Minute
)

// statusOf returns the status for the state of a link. The zero value means that the Unit does not publish.
func statusOf(s *Selection, state *mqtt.Error, dropped int64) runtimeapi.Publishing {
	switch {
	case s.err != nil:
		return runtimeapi.Publishing{
			Reason: v1alpha1.ReasonRuntimeConfigRefused, Message: fmt.Sprintf("the runtime cannot use spec.publish: %v", s.err),
		}
	case s.target == target{}:
		return runtimeapi.Publishing{}
	}
	broker := s.target.broker.String()
	status := runtimeapi.Publishing{Broker: broker, Reason: state.Reason, Message: broker + ": " + state.Message}
	if state == connected {
		status.Message += fmt.Sprintf(" its state and %d tags", len(s.tags))
	}
	if dropped > 0 {
		status.Message += fmt.Sprintf("; the queue is full, and the oldest values are dropped: at least %d so far", dropped)
		if state == connected {
			status.Reason = v1alpha1.ReasonQueueFull
		}
	}
	return status
}

// damper limits how often the reported status changes, because the server stores each change, and a connection can flap for hours.
type damper struct {
	// status is the reported status, which was set at changedAt.
	status    runtimeapi.Publishing
	changedAt time.Time
	// delay is how long the status must stay before it may change again. The delay doubles with each change, from checkPeriod up to
	// maxDamping. It returns to checkPeriod if a status has lasted for more than twice maxDamping.
	delay time.Duration
	// brokenAt is when the link was last seen without a connection. brief is true if the last reported connection has ended soon.
	brokenAt time.Time
	brief    bool
}

// update offers the present status, and reports whether the reported status has changed. A change away from "connected" is never delayed,
// so that users learn of a failure at once.
func (d *damper) update(status runtimeapi.Publishing, now time.Time) bool {
	quiet := now.Sub(d.changedAt)
	damped := quiet < d.delay && d.status.Reason != v1alpha1.ReasonBrokerConnected
	if status.Reason != v1alpha1.ReasonBrokerConnected {
		d.brokenAt = now
	} else if d.brief && d.delay == maxDamping && now.Sub(d.brokenAt) < maxDamping {
		// A link that keeps failing counts as connected only when it has lasted. Otherwise its alarm would come and go.
		damped = true
	}
	if status == d.status || damped {
		return false
	}
	if d.status.Reason == v1alpha1.ReasonBrokerConnected {
		d.brief = quiet < maxDamping
	}
	d.delay = min(max(2*d.delay, checkPeriod), maxDamping)
	if quiet > 2*maxDamping {
		d.delay = checkPeriod
	}
	d.status = status
	d.changedAt = now
	return true
}

func (p *Publisher) registerMetrics(registry *prometheus.Registry) {
	registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fieldplane_runtime_mqtt_enabled",
			Help: "1 if the Unit has spec.publish, and this is its active runtime.",
		}, func() float64 { return oneIf(p.enabled.Load()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fieldplane_runtime_mqtt_connected",
			Help: "1 if the broker takes values, and the primary host is online.",
		}, func() float64 { return oneIf(p.connected.Load()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fieldplane_runtime_mqtt_queued_values",
			Help: "Changes that the broker has not confirmed yet.",
		}, func() float64 { return float64(p.recorder.counts().Queued) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "fieldplane_runtime_mqtt_queued_bytes",
			Help: "Memory of these changes. Its limit is spec.publish.queueSize.",
		}, func() float64 { return float64(p.recorder.counts().Bytes) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "fieldplane_runtime_mqtt_published_values_total",
			Help: "Changes that the broker has confirmed.",
		}, func() float64 { return float64(p.recorder.counts().Published) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "fieldplane_runtime_mqtt_dropped_values_total",
			Help: "Changes that were dropped because the queue was full.",
		}, func() float64 { return float64(p.recorder.counts().Dropped) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "fieldplane_runtime_mqtt_discarded_values_total",
			Help: "Changes that were not sent because their tag was no longer selected, or because another runtime took over.",
		}, func() float64 { return float64(p.recorder.counts().Discarded) }))
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
