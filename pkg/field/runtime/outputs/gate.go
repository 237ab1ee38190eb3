package outputs

import (
	"cmp"
	"context"
	"sync"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/pkg/field/configfile"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/conditions"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// DrainTime is how long the response to a desired state waits for earlier writes to end. If they do not, it is not reported as applied yet.
// Together with saveTime it is shorter than the timeout of the controllers.
const DrainTime = 800 * time.Millisecond

// epoch is the time during which one writePolicy is in force.
type epoch struct {
	writePolicy
	number uint64
	// revision is that of the desired state at the begin.
	revision int64
	// ctx ends with the epoch.
	ctx    context.Context
	cancel context.CancelFunc
}

// bind returns a context that also ends with the epoch.
func (e *epoch) bind(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(e.ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// controlMode is what the runtime may do at one moment. Its parts are replaced but never changed.
type controlMode struct {
	*epoch
	// desired is the current desired state, or nil. fresh is true if it came since the program started.
	desired *runtimeapi.DesiredState
	fresh   bool
	latch   *runtimeapi.Latch
	// skipped are the tags in DesiredState.Skipped.
	skipped map[runtimeapi.TagKey]bool
	// stored is true if the state file has the desired state and the latch.
	stored bool
	// steppedDown is true if another pod has the active runtime. This one writes nothing until its program ends.
	steppedDown bool
	// lastContact is the time of the last desired state. endRequested is when the program was asked to end, or zero.
	lastContact, endRequested time.Time
	// config is nil before the first one. judged is the config that verdict is about.
	config, judged *config.Config
	verdict        conditions.Verdict
	sequencing
}

func (m controlMode) holds() bool { return m.permission == allowHoldValues }

// names reports whether the desired state names a pod as the active runtime.
func (m controlMode) names(pod string) bool {
	return m.desired != nil && m.desired.ActiveRuntime == pod
}

// isActiveRuntime reports whether a pod is in charge, as far as it knows.
func (m controlMode) isActiveRuntime(pod string) bool { return m.names(pod) && !m.steppedDown }

// Gate decides what may be written, from the desired state from the server and the runtime's own hold.
type Gate struct {
	options   *Options
	setpoints *setpoints
	started   time.Time
	// controlModes notifies of each new control mode.
	controlModes notify.Broadcaster

	// desiredMu serializes changes of the desired state and the latch, including the state file.
	desiredMu sync.Mutex
	// saved is the state in the file, or empty if it is unknown.
	saved State

	// mu orders writes and changes of the control mode: a write is admitted under mu, immediately before the driver gets it. Never hold it
	// while waiting for a device or the disk.
	mu      sync.Mutex
	current controlMode
	unit    configfile.Unit
	// inFlight counts the writes that drivers have not finished, by epoch.
	inFlight map[*epoch]int
}

// newGate returns a gate with the desired state and the latch from the state file.
func newGate(o *Options, s *setpoints) *Gate {
	g := &Gate{options: o, setpoints: s, started: o.Clock.Now(), inFlight: map[*epoch]int{}}
	// Count the start as a contact, so that a new runtime does not hold the Unit before its first desired state.
	g.current = controlMode{stored: true, lastContact: g.started}
	state, err := o.State.Load()
	if err != nil {
		o.Metrics.StateErrors.Inc()
		o.Log.Error(err, "The state file is unusable; the previous desired state is unknown")
	}
	if state.Desired != nil {
		o.Log.Info("Loaded the previous desired state",
			"state", state.Desired.State, "revision", state.Desired.Revision, "latched", state.Latch != nil)
	}
	o.Store.SetBeforeHold(state.BeforeHold)
	g.update(func(m *controlMode) {
		m.desired = state.Desired
		m.latch = state.Latch
	})
	return g
}

// setConfig sets the config whose sequences are executed from now on.
func (g *Gate) setConfig(c *config.Config) {
	g.update(func(m *controlMode) { m.config = c })
	g.options.Conditions.Changes.Notify()
}

func (g *Gate) controlMode() controlMode {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.current
}

// update changes the control mode. If that changes what may be written, it begins an epoch and cancels the writes of the previous one.
func (g *Gate) update(change func(*controlMode)) {
	defer g.options.Changes.Notify()
	defer g.controlModes.Notify()
	g.mu.Lock()
	defer g.mu.Unlock()
	m := &g.current
	before := *m
	change(m)
	g.schedule(before, m)
	desired := ptr.Deref(m.desired, runtimeapi.DesiredState{})
	m.skipped = desired.SkippedTags()
	g.options.SetRunning(desired.State == isa88.Running)
	if m.epoch != nil && m.goal.EndsWithHoldValues() && !before.goal.EndsWithHoldValues() && !m.steppedDown {
		g.options.Store.RememberBeforeHold()
		g.setpoints.forget()
	}
	began := m.renewEpoch(m.policy(g.options.PodUID), desired.Revision)
	switch {
	case desired.State == isa88.Idle:
		// Idle may share its epoch with the end of Resetting.
		g.setpoints.forgetLastValues(m.number + 1)
	case began && m.holds():
		g.setpoints.forgetLastValues(m.number)
	}
}

// renewEpoch begins an epoch unless the current one has the policy. It reports whether it did.
func (m *controlMode) renewEpoch(policy writePolicy, revision int64) bool {
	next := &epoch{writePolicy: policy, revision: revision}
	if previous := m.epoch; previous != nil {
		if next.writePolicy == previous.writePolicy {
			return false
		}
		previous.cancel()
		next.number = previous.number + 1
	}
	next.ctx, next.cancel = context.WithCancel(context.Background())
	m.epoch = next
	return true
}

func (g *Gate) schedule(before controlMode, m *controlMode) {
	m.schedule(before, g.options.PodUID, len(g.setpoints.listOverwritten()) > 0, g.options.Clock.Now())
}

// admit registers a write if its epoch is still current. So a later desired state finds the write and waits until done is called.
func (g *Gate) admit(e *epoch, needsContact bool) (done func(), ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	contactLost := needsContact && g.options.Clock.Since(g.current.lastContact) > runtimeapi.Lease
	if g.current.epoch != e || contactLost {
		return nil, false
	}
	g.inFlight[e]++
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.inFlight[e]--; g.inFlight[e] == 0 {
			delete(g.inFlight, e)
		}
		if g.current.epoch != e {
			g.options.Changes.Notify()
		}
	}, true
}

// drained reports whether drivers have no writes of an earlier epoch.
func (g *Gate) drained() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for e := range g.inFlight {
		if e != g.current.epoch {
			return false
		}
	}
	return true
}

// await waits until done returns true, but not longer than limit. It returns the last result of done.
func (g *Gate) await(ctx context.Context, limit time.Duration, done func() bool) bool {
	changed, cancel := g.options.Changes.Subscribe()
	defer cancel()
	began := g.options.Clock.Now()
	for !done() {
		remaining := limit - g.options.Clock.Since(began)
		if remaining <= 0 || !notify.Wait(ctx, g.options.Clock, remaining, changed) {
			return false
		}
	}
	return true
}

// State returns the current DesiredState.State, or "".
func (g *Gate) State() isa88.State {
	return ptr.Deref(g.controlMode().desired, runtimeapi.DesiredState{}).State
}

// IsActiveRuntime reports whether the current desired state names this pod as the active runtime.
func (g *Gate) IsActiveRuntime() bool { return g.controlMode().names(g.options.PodUID) }

// SteppedDown reports whether another runtime has taken over.
func (g *Gate) SteppedDown() bool { return g.controlMode().steppedDown }

// Uptime returns the time since the program started.
func (g *Gate) Uptime() time.Duration { return g.options.Clock.Since(g.started) }

// SinceDesiredState returns the time since the last desired state, or since the program started.
func (g *Gate) SinceDesiredState() time.Duration {
	return g.options.Clock.Since(g.controlMode().lastContact)
}

// Standing is what the runtime knows about its Unit and about its own role.
type Standing struct {
	// State is that of the desired state, or Holding or Completing after the runtime's own decision. It is empty without a desired state.
	State   isa88.State
	Latched bool
	// InContact is true while the desired state is recent.
	InContact                  bool
	IsActiveRuntime, Contested bool
	// SafeState is True, False or Unknown while the Unit holds, and otherwise empty.
	SafeState string
	// Cause is the first cause of the hold while the Unit is Holding or Held. RunID is the id of its run. Both may be empty.
	Cause runtimeapi.HoldCause
	RunID string
}

// standing returns the present standing without SafeState.
func (g *Gate) standing() Standing {
	m := g.controlMode()
	if m.desired == nil {
		return Standing{}
	}
	s := Standing{
		State:           m.desired.State,
		Latched:         m.latch.Holds(),
		InContact:       m.fresh && g.options.Clock.Since(m.lastContact) <= runtimeapi.Lease,
		IsActiveRuntime: m.isActiveRuntime(g.options.PodUID),
		Contested:       m.desired.Contested,
		Cause:           m.desired.Cause,
		RunID:           m.desired.RunID,
	}
	if m.latch != nil {
		s.State = m.observedState()
	}
	if s.Latched && s.State == isa88.Holding {
		s.Cause = cmp.Or(s.Cause, m.latch.Causes()[0])
	}
	return s
}
