package outputs

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/configfile"
	"github.com/fieldplane/fieldplane/pkg/field/wire"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// PutDesiredState applies a desired state from the controllers. When it returns, that is stored and in force, and drivers have no writes
// that it forbids, unless a driver hangs.
func (g *Gate) PutDesiredState(ctx context.Context, desired runtimeapi.DesiredState) *wire.Error {
	if refusal := g.accept(desired); refusal != nil {
		return refusal
	}
	g.await(ctx, DrainTime, g.drained)
	return nil
}

func (g *Gate) accept(desired runtimeapi.DesiredState) *wire.Error {
	g.desiredMu.Lock()
	defer g.desiredMu.Unlock()
	previous := g.controlMode()
	if refusal := cmp.Or(g.checkUnit(desired.UID), checkDesiredState(desired, previous.desired)); refusal != nil {
		return refusal
	}
	g.recordContact(desired.Heard)
	if inCharge := previous.fresh && previous.names(g.options.PodUID); !inCharge && desired.ActiveRuntime == g.options.PodUID {
		g.takeOver(desired, previous)
	}
	// The desired state is only stored if it changes, and these fields change often.
	desired.Switchover = false
	desired.Heard = 0
	desired.Delays = ""
	if hasWatched := previous.fresh && !previous.desired.Unwatched; hasWatched {
		desired.Unwatched = false
	}
	if desired.StepsDown(g.options.PodUID, previous.desired) {
		g.stepDown(desired.ActiveRuntime)
	}
	if desired.ActiveRuntime == g.options.PodUID && isa88.Holdable(desired.State) {
		g.setpoints.expect(desired, previous.stepsOf(desired.Started), g.options.Clock.Now())
	}
	latch := previous.latch
	if latch != nil && desired.LatchAcknowledged == latch.ID && !isa88.Holdable(desired.State) {
		latch = nil
	}
	if previous.fresh && *previous.desired == desired && latch == previous.latch {
		return nil
	}
	if previous.desired == nil || previous.desired.State != desired.State {
		g.options.Log.Info("Desired state", "state", desired.State, "revision", desired.Revision, "episode", desired.Episode)
	}
	// An interlock that is tripped now must hold the Unit before the desired state allows any write.
	current := g.controlMode()
	next := current
	next.desired = &desired
	next.latch = latch
	next.fresh = true
	g.schedule(current, &next)
	g.commit(State{Desired: &desired, Latch: g.nextLatch(next)}, true)
	return nil
}

// takeOver continues the work of the previous runtime, with the first desired state that names this pod.
func (g *Gate) takeOver(desired runtimeapi.DesiredState, previous controlMode) {
	var delays runtimeapi.PreviousDelays
	if json.Unmarshal([]byte(desired.Delays), &delays) == nil {
		g.options.Conditions.Continue(delays)
	}
	// A program without an earlier desired state may have restarted in the sequence.
	if desired.Switchover && previous.fresh {
		g.update(func(m *controlMode) { m.switchedOver = true })
		g.setpoints.recordSwitchover(g.options.Clock.Now())
	}
	beforeFirstValue := desired.State == isa88.Starting && desired.Started != v1alpha1.SequenceStart
	if isa88.Holdable(desired.State) && !beforeFirstValue {
		g.setpoints.inheritLastValues(inheritedWrites(desired, previous.stepsOf(desired.Started)), g.options.Clock.Now())
	}
}

// stepsOf returns the steps of a sequence in the present config.
func (m controlMode) stepsOf(name v1alpha1.SequenceName) []v1alpha1.Step {
	if m.config == nil {
		return nil
	}
	return m.config.Logic.Sequences.Steps(name)
}

// checkUnit refuses a request for another Unit.
func (g *Gate) checkUnit(uid string) *wire.Error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if uid != g.unit.UID {
		return conflict("the request is for the Unit with UID %q, but this is the runtime of %s with UID %q", uid, g.unit.Name, g.unit.UID)
	}
	return nil
}

// checkDesiredState returns why a desired state may not follow the current one, or nil.
func checkDesiredState(desired runtimeapi.DesiredState, current *runtimeapi.DesiredState) *wire.Error {
	switch {
	case !known(desired.State):
		return wire.Invalid(fmt.Sprintf("unknown state %q", desired.State))
	case current == nil || desired.Revision > current.Revision:
		return nil
	case desired.Revision < current.Revision:
		return conflict("the desired state has revision %d, but the current one has revision %d", desired.Revision, current.Revision)
	case desired.State != current.State || desired.Episode != current.Episode:
		return conflict("the current desired state has the same revision %d but another state or episode: %s",
			desired.Revision, current.State)
	default:
		return nil
	}
}

func conflict(format string, args ...any) *wire.Error {
	return &wire.Error{Code: http.StatusConflict, Message: fmt.Sprintf(format, args...)}
}

// recordContact records a desired state. heard is the uptime in the last reported state that its sender knew, or 0.
func (g *Gate) recordContact(heard time.Duration) {
	sentAt := g.options.Clock.Now()
	if heard > 0 && heard < g.Uptime() {
		sentAt = g.started.Add(heard)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if sentAt.After(g.current.lastContact) {
		g.current.lastContact = sentAt
	}
}

// commit stores a desired state and a latch, and puts them in force. It forbids users' writes before it waits for the disk, and allows them
// only afterwards. If the disk fails, the runtime continues: applying a desired state is more important than remembering it. The caller
// holds desiredMu.
func (g *Gate) commit(s State, fresh bool) {
	activate := func(stored bool) {
		g.update(func(m *controlMode) {
			m.desired = s.Desired
			m.latch = s.Latch
			m.fresh = fresh
			m.stored = stored
		})
	}
	defer activate(true)
	s.BeforeHold = g.options.Store.StoredBeforeHold()
	if s.sameButRevision(g.saved) {
		// The revision changes with every write of the status. A hold must not wait until a slow disk has stored that.
		return
	}
	if permissionOf(s.Desired, s.Latch, fresh, g.options.PodUID) != allowUserValues {
		activate(false)
		s.BeforeHold = g.options.Store.StoredBeforeHold()
	}
	g.saved = s
	if err := g.options.State.Save(s); err != nil {
		g.saved = State{}
		g.options.Metrics.StateErrors.Inc()
		g.options.Log.Error(err, "Could not store the desired state; it will be lost if the program restarts")
	}
}

// SetUnit sets the Unit of a new config file. The runtime steps down if the file names another active runtime: the kubelet updates the
// file even if the server cannot reach this pod. It forgets the desired state of a deleted Unit with the same name.
func (g *Gate) SetUnit(unit configfile.Unit) {
	g.mu.Lock()
	previous := g.unit.ActiveRuntime
	g.unit = unit
	g.mu.Unlock()
	if self := g.options.PodUID; self != "" && previous == self && unit.ActiveRuntime != "" && unit.ActiveRuntime != self {
		g.stepDown(unit.ActiveRuntime)
	}

	g.desiredMu.Lock()
	defer g.desiredMu.Unlock()
	if desired := g.controlMode().desired; desired != nil && desired.UID != unit.UID {
		g.options.Log.Info("Ignoring the stored desired state of another Unit", "uid", desired.UID)
		g.options.Store.SetBeforeHold(nil)
		g.commit(State{}, false)
	}
}

// stepDown forbids all writes until the program ends.
func (g *Gate) stepDown(activeRuntime string) {
	g.options.Log.Info("Another runtime takes over; this one steps down", "pod", g.options.PodUID, "activeRuntime", activeRuntime)
	g.update(func(m *controlMode) { m.steppedDown = true })
}
