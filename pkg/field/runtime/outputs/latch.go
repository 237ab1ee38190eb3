package outputs

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/conditions"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// lastSteps is how long after a request to end the program still executes steps. The rest of its time is for the hold values.
const lastSteps = runtimeapi.EndLimit - 4*time.Second

// supervise holds or completes the Unit when that is due, until ctx ends.
func (g *Gate) supervise(ctx context.Context) {
	changed, cancel := g.options.Conditions.Changes.Subscribe()
	defer cancel()
	for g.options.Conditions.Wait(ctx, tick, changed) {
		g.latchIfDue()
		if m := g.controlMode(); m.executes() && m.endsFor(g.options.Clock.Now()) > lastSteps {
			g.advance(m.epoch, v1alpha1.SequenceFailed, m.execution.Step, "the runtime had to end", nil)
		}
	}
}

func (g *Gate) latchIfDue() {
	g.desiredMu.Lock()
	defer g.desiredMu.Unlock()
	m := g.controlMode()
	if latch := g.nextLatch(m); latch != m.latch {
		g.commit(State{Desired: m.desired, Latch: latch}, m.fresh)
	}
}

// nextLatch judges the conditions for a control mode, and returns its latch or a new one. The caller holds desiredMu.
func (g *Gate) nextLatch(m controlMode) *runtimeapi.Latch {
	verdict := g.options.Conditions.Judge(m.observedState())
	var latch *runtimeapi.Latch
	// Only the active runtime has outputs to hold.
	inCharge := m.isActiveRuntime(g.options.PodUID)
	now := g.options.Clock.Now()
	if inCharge && m.holdable() {
		latch = m.causeOfLatch(verdict, g.options.Failed(), now)
	}
	if inCharge && m.commandsEquipment() {
		g.setpoints.observeFeedback(m.observedState(), g.options.Conditions.Feedback(), now)
	}
	quiet := inCharge && m.config != nil && latch == nil && m.latch == nil
	sawBeginning := quiet && (verdict.Settled || m.switchedOver || !isa88.Holdable(m.desired.State))
	witness := m.witness || sawBeginning
	if witness != m.witness || m.judged != m.config || !reflect.DeepEqual(verdict, m.verdict) {
		// A verdict does not change what may be written, and must not wake the loops of all devices.
		g.mu.Lock()
		g.current.verdict = verdict
		g.current.judged = m.config
		g.current.witness = witness
		g.mu.Unlock()
		g.options.Changes.Notify()
	}
	if latch == nil {
		return m.latch
	}
	latch.ID = g.options.NewID()
	latch.At = now
	g.logLatch(latch)
	// The latch disarms interlocks.
	g.options.Conditions.Changes.Notify()
	return latch
}

// holdable reports whether an interlock or a lost device holds the Unit now.
func (m controlMode) holdable() bool {
	switch m.goal {
	case v1alpha1.SequenceComplete, v1alpha1.SequenceReset:
		return m.executes() || m.failedToStart()
	default:
		return m.latch == nil && isa88.Holdable(m.desired.State)
	}
}

// causeOfLatch returns a latch without ID and time, or nil. failed are the required devices that have failed.
// While the server is in contact, it decides what a failed device means.
// A program that was asked to end holds the Unit if it has no contact, or if no standby runtime takes over in time.
func (m controlMode) causeOfLatch(verdict conditions.Verdict, failed []string, now time.Time) *runtimeapi.Latch {
	first := slices.IndexFunc(verdict.Tripped, func(i v1alpha1.TrippedInterlock) bool { return !m.desired.Bypassed(i.Name, now) })
	unsupervised := now.Sub(m.lastContact) > runtimeapi.Lease || m.endsFor(now) > runtimeapi.SwitchoverLimit
	switch {
	case first >= 0:
		return &runtimeapi.Latch{Interlock: &verdict.Tripped[first]}
	case m.failedToStart():
		return &runtimeapi.Latch{Sequence: &m.execution.SequenceStatus}
	case unsupervised && (len(failed) > 0 || !m.endRequested.IsZero()):
		return &runtimeapi.Latch{Modules: failed}
	case verdict.Completion != "":
		return &runtimeapi.Latch{Completion: verdict.Completion}
	case m.desired.Unwatched:
		return &runtimeapi.Latch{Unwatched: true}
	default:
		return nil
	}
}

func (g *Gate) logLatch(latch *runtimeapi.Latch) {
	log := g.options.Log.WithValues("latch", latch.ID)
	switch {
	case latch.Interlock != nil:
		log.Info("An interlock holds the Unit", "interlock", latch.Interlock.Name, "message", latch.Interlock.Message)
	case latch.Sequence != nil:
		log.Info("A failed sequence holds the Unit", "sequence", latch.Sequence.Name)
	case latch.Unwatched:
		log.Info("The server and the runtime were both lost: the runtime holds the Unit")
	case latch.Holds():
		log.Info("No contact with the server: the runtime holds the Unit", "lost", latch.Modules, "ending", len(latch.Modules) == 0)
		g.options.Metrics.Latches.Inc()
	default:
		log.Info("The run is complete", "message", latch.Completion)
	}
}

// requestEnd records that the program was asked to end.
func (g *Gate) requestEnd() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.current.endRequested = g.options.Clock.Now()
}

// endsFor returns the time since the program was asked to end, or 0.
func (m controlMode) endsFor(now time.Time) time.Duration {
	if m.endRequested.IsZero() {
		return 0
	}
	return now.Sub(m.endRequested)
}
