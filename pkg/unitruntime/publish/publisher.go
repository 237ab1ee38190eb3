// Package publish sends the values and the state of a Unit to an MQTT broker (requirements ).
//
//	store ─▶ recorder ─▶ queue ─▶ session ─▶ sparkplug, plainJSON or telemetry ─▶ mqtt
//
// The runtime waits only for the recorder, which never waits for the network.
//
// The terms are those of Sparkplug: a metric is a published value, and a birth is the set of messages with all present values.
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

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

const (
	// checkPeriod is how often the publisher checks the Unit and its link.
	checkPeriod = 250 * time.Millisecond
	// maxFencing is the longest wait for a previous runtime.
	maxFencing = 30 * time.Second
)

// Unit is what the runtime knows about its Unit.
type Unit struct {
	// State is empty before the first desired state. Latched is true while the runtime holds the Unit by itself.
	State   isa88.State
	Latched bool
	// InContact is true while the desired state from the server is recent.
	InContact bool
	// IsActiveRuntime is true if this is the active runtime. Fencing is true while the previous one may still write.
	IsActiveRuntime, Fencing bool
	// SafeState is True, False or Unknown while the Unit holds, and otherwise empty.
	SafeState string
	// Cause is the first cause of the hold while the Unit is Holding or Held. RunID and BatchID name its run. All may be empty.
	Cause          runtimeapi.HoldCause
	RunID, BatchID string
	// Manual is true in a manual run. Parameters are those of the run.
	Manual     bool
	Parameters []v1alpha1.ParameterValue
	// StopFailed is true while a failed stop is latched.
	StopFailed bool
	// HasSafeWhen is false if SafeState shows only the hold values.
	HasSafeWhen bool
}

func (u Unit) mode() string {
	if u.Manual {
		return "Manual"
	}
	return "Automatic"
}

// safeState returns the published SafeState. Only safeWhen can show that the equipment is safe.
func (u Unit) safeState() string {
	if u.SafeState == "True" && !u.HasSafeWhen {
		return "HoldValues"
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
	// Subscribe is values.Store.Subscribe. It returns the function that ends the subscription.
	Subscribe func(tags []*config.Tag, handle func([]values.Change)) (cancel func())
	Unit      func() Unit
	// Changes is notified when the Unit changes. The publisher notifies it when its status changes.
	Changes  *notify.Broadcaster
	Clock    clock.Clock
	Log      logr.Logger
	Registry *prometheus.Registry
}

// Publisher publishes while its runtime is the active runtime of the Unit.
type Publisher struct {
	options   Options
	recorder  *recorder
	selection atomic.Pointer[Selection]
	status    atomic.Pointer[runtimeapi.Publishing]
	// enabled and connected are for the metrics.
	enabled, connected atomic.Bool
	// nextBdSeq is Sparkplug's number for the next connection. It needs no lock: only the link uses it, and there is at most one link.
	nextBdSeq uint8

	// applyMu guards the fields below.
	applyMu     sync.Mutex
	unsubscribe func()
	stop        context.CancelFunc
	supervising sync.WaitGroup

	// observeMu keeps the states of the Unit in order, and guards the fields below.
	observeMu sync.Mutex
	stopped   bool
	// takesOver is true if another runtime was the active runtime, until this one has connected.
	takesOver bool
}

// New returns a publisher that does nothing before Apply.
func New(o Options) *Publisher {
	p := &Publisher{options: o, recorder: newRecorder(o.Clock), unsubscribe: func() {}}
	p.selection.Store(&Selection{})
	p.registerMetrics(o.Registry)
	return p
}

// Apply activates a selection of the store's present tags. It keeps the queue and the connection as far as the selection allows.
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

// Observe records the state of the Unit, and returns it. The publisher does that by itself, but may miss a short state.
func (p *Publisher) Observe() Unit {
	p.observeMu.Lock()
	defer p.observeMu.Unlock()
	u := p.options.Unit()
	u.IsActiveRuntime = u.IsActiveRuntime && !p.stopped
	otherRuntimeMayPublish := !u.IsActiveRuntime || u.Fencing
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
	// link may be nil. stopping is true after its stop.
	link     *link
	stopping bool
	// unfencedAt is the last time at which this runtime did not wait for a previous runtime.
	unfencedAt time.Time

	// These fields belong to updateStatus. dropped counts the values that the queue has dropped, most recently at droppedAt.
	target    target
	damper    damper
	dropped   int64
	droppedAt time.Time
}

// updateLink stops a link that is no longer wanted, and starts the next one after it has ended.
func (s *supervisor) updateLink(wanted target, u Unit) {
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
	waitsForPreviousRuntime := u.Fencing && s.options.Clock.Since(s.unfencedAt) < maxFencing
	needsLink := s.link == nil && wanted != target{}
	if needsLink && !waitsForPreviousRuntime {
		s.link = s.startLink(wanted, s.takeDelay())
	}
}

// takeDelay returns the time that the previous runtime gets to send its queue.
func (p *Publisher) takeDelay() time.Duration {
	p.observeMu.Lock()
	defer p.observeMu.Unlock()
	if !p.takesOver {
		return 0
	}
	p.takesOver = false
	return flushTime
}

func (s *supervisor) discard() {
	if queued := s.recorder.counts().Queued; queued > 0 {
		s.options.Log.Info("Publishing ends with values that the broker has not confirmed", "values", queued)
	}
	s.recorder.clear()
}

func (s *supervisor) updateStatus(selection *Selection, u Unit) {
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
	status := statusOf(selection, state, s.dropped > 0 && now.Sub(s.droppedAt) < droppingTime)
	if !s.damper.update(status, now) {
		return
	}
	if status.Reason == "" {
		s.status.Store(nil)
	} else {
		s.options.Log.Info("Publishing", "reason", status.Reason, "message", status.Message)
		s.status.Store(&status)
	}
	s.options.Changes.Notify()
}
