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

// PutOrder executes an order of the controllers. When it returns, the order is stored and active, and drivers have no writes that it
// forbids, unless a driver hangs.
func (g *Gate) PutOrder(ctx context.Context, o runtimeapi.Order) *wire.Error {
	if refusal := g.accept(o); refusal != nil {
		return refusal
	}
	g.await(ctx, DrainTime, g.drained)
	return nil
}

func (g *Gate) accept(o runtimeapi.Order) *wire.Error {
	g.orderMu.Lock()
	defer g.orderMu.Unlock()
	previous := g.controlMode()
	if refusal := cmp.Or(g.checkUnit(o.UID), checkOrder(o, previous.order)); refusal != nil {
		return refusal
	}
	g.recordContact(o.Heard)
	if inCharge := previous.fresh && previous.names(g.options.PodUID); !inCharge && o.Writer == g.options.PodUID {
		g.takeOver(o, previous)
	}
	// The order is only stored if it changes, and these fields change often.
	o.Handover = false
	o.Heard = 0
	o.Alarms = ""
	o.Delays = ""
	if o.StandsDown(g.options.PodUID, previous.order) {
		g.standDown(o.Writer)
	}
	if o.Writer == g.options.PodUID && isa88.Holdable(o.State) {
		g.setpoints.expect(o, previous.stepsOf(o.Started), g.options.Clock.Now())
	}
	latch := previous.latch
	if latch != nil && o.LatchAcknowledged == latch.ID && !isa88.Holdable(o.State) {
		latch = nil
	}
	if previous.fresh && *previous.order == o && latch == previous.latch {
		return nil
	}
	if previous.order == nil || previous.order.State != o.State {
		g.options.Log.Info("Order", "state", o.State, "revision", o.Revision, "episode", o.Episode)
	}
	// An interlock that is tripped now must hold the Unit before the order allows any write.
	current := g.controlMode()
	next := current
	next.order = &o
	next.latch = latch
	next.fresh = true
	g.schedule(current, &next)
	g.commit(State{Order: &o, Latch: g.nextLatch(next)}, true)
	return nil
}

// takeOver continues the work of the former writer, with the first order that names this pod.
func (g *Gate) takeOver(o runtimeapi.Order, previous controlMode) {
	var former runtimeapi.FormerDelays
	if json.Unmarshal([]byte(o.Delays), &former) == nil {
		g.options.Conditions.Continue(former)
	}
	// A program without an earlier order may have restarted in the sequence.
	if o.Handover && previous.fresh {
		g.update(func(m *controlMode) { m.handedOver = true })
		g.setpoints.recordHandover(g.options.Clock.Now())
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

// checkOrder returns why an order may not follow the current one, or nil.
func checkOrder(o runtimeapi.Order, current *runtimeapi.Order) *wire.Error {
	switch {
	case !known(o.State):
		return wire.Invalid(fmt.Sprintf("unknown state %q", o.State))
	case current == nil || o.Revision > current.Revision:
		return nil
	case o.Revision < current.Revision:
		return conflict("the order has revision %d, but the current one has revision %d", o.Revision, current.Revision)
	case o.State != current.State || o.Episode != current.Episode:
		return conflict("the current order has the same revision %d but another state or episode: %s", o.Revision, current.State)
	default:
		return nil
	}
}

func conflict(format string, args ...any) *wire.Error {
	return &wire.Error{Code: http.StatusConflict, Message: fmt.Sprintf(format, args...)}
}

// recordContact records an order. heard is the uptime in the last report that its sender knew, or 0.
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

// commit stores an order and a latch, and puts them in force. It forbids users' writes before it waits for the disk, and allows them only
// afterwards. If the disk fails, the runtime continues: executing an order is more important than remembering it. The caller holds orderMu.
func (g *Gate) commit(s State, fresh bool) {
	activate := func(stored bool) {
		g.update(func(m *controlMode) {
			m.order = s.Order
			m.latch = s.Latch
			m.fresh = fresh
			m.stored = stored
		})
	}
	defer activate(true)
	s.BeforeHold = g.options.Store.StoredBeforeHold()
	if s.sameButRevision(g.saved) {
		// The revision changes with every alarm. A hold must not wait until a slow disk has stored that.
		return
	}
	if permissionOf(s.Order, s.Latch, fresh, g.options.PodUID) != allowUserValues {
		activate(false)
		s.BeforeHold = g.options.Store.StoredBeforeHold()
	}
	g.saved = s
	if err := g.options.State.Save(s); err != nil {
		g.saved = State{}
		g.options.Metrics.StateErrors.Inc()
		g.options.Log.Error(err, "Could not store the order; it will be lost if the program restarts")
	}
}

// SetUnit sets the Unit of a new config file. The runtime stands down if the file names its successor: the kubelet updates the file even if
// the server cannot reach this pod. It forgets the order of a deleted Unit with the same name.
func (g *Gate) SetUnit(unit configfile.Unit) {
	g.mu.Lock()
	former := g.unit.Writer
	g.unit = unit
	g.mu.Unlock()
	if self := g.options.PodUID; self != "" && former == self && unit.Writer != "" && unit.Writer != self {
		g.standDown(unit.Writer)
	}

	g.orderMu.Lock()
	defer g.orderMu.Unlock()
	if order := g.controlMode().order; order != nil && order.UID != unit.UID {
		g.options.Log.Info("Ignoring the stored order of another Unit", "uid", order.UID)
		g.options.Store.SetBeforeHold(nil)
		g.commit(State{}, false)
	}
}

// standDown forbids all writes until the program ends.
func (g *Gate) standDown(writer string) {
	g.options.Log.Info("Another runtime takes over; this one stands down", "pod", g.options.PodUID, "writer", writer)
	g.update(func(m *controlMode) { m.stoodDown = true })
}
