// Package publish sends the values and the state of a Unit to an MQTT broker (requirements ).
//
//	store ─▶ recorder ─▶ queue ─▶ session ─▶ sparkplug, plainJSON or telemetry ─▶ mqtt
//
// The runtime waits only for the recorder, which never waits for the network.
//
// The terms are those of Sparkplug: a metric is a published value, and a birth is the set of messages with all current values.
package publish

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

const (
	// checkPeriod is how often the publisher checks the Unit and its link.
	checkPeriod = 250 * time.Millisecond
	// maxFencing limits how long UnitStatus.Fencing can delay the connection to the broker.
	maxFencing = 30 * time.Second
)

func modeOf(u outputs.UnitStatus) string {
	if u.Manual {
		return "Manual"
	}
	return "Automatic"
}

// safeStateOf returns the published SafeState. Without spec.safeWhen, "True" covers only the safe values, and does not show that the
// equipment is safe. Consumers then get the weaker "SafeValues".
func safeStateOf(u outputs.UnitStatus) string {
	if u.SafeState == "True" && !u.HasSafeWhen {
		return "SafeValues"
	}
	return u.SafeState
}

// Network is how a publisher reaches brokers.
type Network struct {
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Credentials returns the value of a key in the Secret fieldplane-device-credentials.
	Credentials func(key string) ([]byte, error)
}

// Options are the dependencies of a Publisher.
type Options struct {
	Network
	// Namespace is that of the Unit.
	Namespace string
	// FirstBdSeq should differ between runtimes. Otherwise a consumer takes a late NDEATH of the previous runtime for one of this runtime.
	FirstBdSeq uint8
	// Subscribe is values.Store.Subscribe. It returns the function that ends the subscription.
	Subscribe func(tags []*config.Tag, handle func([]values.Change)) (cancel func())
	Unit      func() outputs.UnitStatus
	// Changes is notified when the Unit changes. The publisher notifies it when its status changes.
	Changes  *notify.Broadcaster
	Clock    clock.Clock
	Log      logr.Logger
	Registry *prometheus.Registry
}

// Publisher sends the values of a Unit to a broker, for example for a historian. Only the active runtime of the Unit publishes.
//
// A selection has the tags to publish and the target, which is the broker with its connection settings. The recorder queues the changes of
// these tags. A link is a goroutine that keeps a connection to one target, and sends the queue.
//
// A Publisher is idle until Apply gets the first selection of a Unit with spec.publish. From then until Stop, the goroutine supervise
// starts and stops links as the target or the active runtime changes.
type Publisher struct {
	options   Options
	recorder  *recorder
	selection atomic.Pointer[Selection]
	status    atomic.Pointer[runtimeapi.Publishing]
	// enabled and connected are the values of two Prometheus gauges.
	enabled, connected atomic.Bool
	// nextBdSeq is Sparkplug's number for the next connection. It needs no lock: only the link uses it, and there is at most one link.
	nextBdSeq uint8

	// applyMu guards the fields below.
	applyMu     sync.Mutex
	unsubscribe func()
	// stop ends supervise. It is nil while the Publisher is still idle.
	stop        context.CancelFunc
	supervising sync.WaitGroup

	// observeMu keeps the states of the Unit in order, and guards the fields below.
	observeMu sync.Mutex
	// stopped is true after Stop. The runtime then counts as not active, so that no further changes are queued.
	stopped bool
	// takesOver is set when Observe sees that another runtime may be publishing. It delays the next link, and is then cleared.
	takesOver bool
}

// New returns a publisher that does nothing before Apply.
func New(o Options) *Publisher {
	p := &Publisher{options: o, recorder: newRecorder(o.Clock), unsubscribe: func() {}, nextBdSeq: o.FirstBdSeq}
	p.selection.Store(&Selection{})
	p.registerMetrics(o.Registry)
	return p
}

// Apply switches to a new selection after an edit of the Unit. The selected tags must already be in the runtime's store of values. The
// connection stays unless the target has changed, and the queue stays unless publishing is turned off.
func (p *Publisher) Apply(s *Selection) {
	p.applyMu.Lock()
	defer p.applyMu.Unlock()
	if p.stop == nil && !s.wanted() {
		return
	}
	p.unsubscribe()
	p.Observe()
	p.recorder.apply(s)
	p.unsubscribe = p.options.Subscribe(s.tags, p.recorder.record)
	p.selection.Store(s)
	if p.stop == nil {
		var ctx context.Context
		ctx, p.stop = context.WithCancel(context.Background())
		p.supervising.Go(func() { p.supervise(ctx) })
	}
}

// Observe records the state of the Unit for publication, and returns the state. The Publisher also calls Observe regularly, but can miss a
// short-lived state between two calls.
func (p *Publisher) Observe() outputs.UnitStatus {
	p.observeMu.Lock()
	defer p.observeMu.Unlock()
	u := p.options.Unit()
	u.IsActiveRuntime = u.IsActiveRuntime && !p.stopped
	otherRuntimeMayPublish := !u.IsActiveRuntime || u.Fencing
	// Without a State, the server has not yet told this runtime whether it is active. That is no sign of another runtime.
	if u.State != "" && otherRuntimeMayPublish {
		p.takesOver = true
	}
	p.recorder.recordUnit(u)
	return u
}

// Status returns the status for the reported state, or nil if the Unit does not publish.
func (p *Publisher) Status() *runtimeapi.Publishing { return p.status.Load() }

// Stop sends the queue for at most 2 s, and closes the connection. Nothing is published after it.
func (p *Publisher) Stop() {
	p.observeMu.Lock()
	p.stopped = true
	p.observeMu.Unlock()
	p.Observe()

	p.applyMu.Lock()
	defer p.applyMu.Unlock()
	p.unsubscribe()
	if p.stop == nil {
		// supervise has never run. Set stop anyway, so that a later Apply does not start it.
		p.stop = func() {}
	}
	p.stop()
	p.supervising.Wait()
}

// supervise starts and stops links, and updates the status, until ctx ends.
func (p *Publisher) supervise(ctx context.Context) {
	changed, cancel := p.options.Changes.Subscribe()
	defer cancel()
	s := supervisor{Publisher: p, unfencedAt: p.options.Clock.Now()}
	for running := true; running; running = notify.Tick(ctx, p.options.Clock, checkPeriod, changed) {
		selection := p.selection.Load()
		unit := p.Observe()
		s.updateLink(selection.target, unit)
		s.updateStatus(selection, unit)
	}
	if s.link != nil {
		s.link.stop()
		<-s.link.ended
	}
	s.discard()
	p.enabled.Store(false)
	p.connected.Store(false)
}

// supervisor is the state of supervise.
type supervisor struct {
	*Publisher
	// link is nil while no link runs.
	link *link
	// stopping is true while the link has been asked to stop, but has not ended yet.
	stopping bool
	// unfencedAt follows the clock, and stops while this runtime is active and Fencing. So its age is the duration of the fencing.
	unfencedAt time.Time

	// target is the target at the last call of updateStatus, which uses it to detect an edit.
	target target
	// damper limits how often the reported status changes.
	damper damper
	// dropped counts the values that a full queue has dropped. droppedAt is when the count last rose.
	dropped   int64
	droppedAt time.Time
	// droppedEarlier is the part of dropped from outages that are over. The status has had the count shown since shownAt.
	droppedEarlier, shown int64
	shownAt               time.Time
}

// updateLink stops a link whose target is no longer wanted. It starts a new link only after the old link has ended. The zero target means
// that no link is wanted.
func (s *supervisor) updateLink(wanted target, u outputs.UnitStatus) {
	if !u.IsActiveRuntime {
		wanted = target{}
	}
	if s.link != nil && s.link.target != wanted {
		s.stopping = true
		s.link.stop()
	}
	if s.link != nil && s.link.hasEnded() {
		s.link = nil
		s.stopping = false
		if !u.IsActiveRuntime {
			s.discard()
		}
	}
	if !u.IsActiveRuntime || !u.Fencing {
		s.unfencedAt = s.options.Clock.Now()
	}
	// Both runtimes have the same MQTT client ID, so connecting now would disconnect the previous runtime while it is still at work.
	waitsForPreviousRuntime := u.Fencing && s.options.Clock.Since(s.unfencedAt) < maxFencing
	needsLink := s.link == nil && wanted != target{}
	if needsLink && !waitsForPreviousRuntime {
		s.link = s.startLink(wanted, s.consumeTakeoverDelay())
	}
}

// consumeTakeoverDelay returns how long a new link waits before it connects, and clears takesOver. Only the first link after a takeover
// waits, so that the previous runtime can send the rest of its queue.
func (p *Publisher) consumeTakeoverDelay() time.Duration {
	p.observeMu.Lock()
	defer p.observeMu.Unlock()
	if !p.takesOver {
		return 0
	}
	p.takesOver = false
	return flushTimeout
}

func (s *supervisor) discard() {
	if queued := s.recorder.counts().Queued; queued > 0 {
		s.options.Log.Info("Publishing ends with values that the broker has not confirmed", "values", queued)
	}
	s.recorder.clear()
}

func (s *supervisor) updateStatus(selection *Selection, u outputs.UnitStatus) {
	now := s.options.Clock.Now()
	if dropped := s.recorder.counts().Dropped; dropped != s.dropped {
		s.dropped = dropped
		s.droppedAt = now
	}
	state := connecting
	if s.link != nil && !s.stopping {
		state = s.link.state.Load()
	}
	s.enabled.Store(u.IsActiveRuntime && selection.wanted())
	s.connected.Store(state == connected)
	if selection.target != s.target {
		// Report the next status without delay, because a user waits for the result of the edit.
		s.target = selection.target
		s.damper.delay = 0
	}
	if state == connected && now.Sub(s.droppedAt) >= droppedShownFor {
		s.droppedEarlier = s.dropped
	}
	count := s.dropped - s.droppedEarlier
	if count > 0 && now.Sub(s.shownAt) < droppedShownFor {
		count = s.shown
	}
	status := statusOf(selection, state, count)
	if !s.damper.update(status, now) {
		return
	}
	if count != s.shown {
		s.shown = count
		s.shownAt = now
	}
	if status.Reason == "" {
		s.status.Store(nil)
	} else {
		s.options.Log.Info("Publishing", "reason", status.Reason, "message", status.Message)
		s.status.Store(&status)
	}
	s.options.Changes.Notify()
}
