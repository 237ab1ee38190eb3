package unit

import (
	"cmp"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// commandLifetime is the time in which a command that moves equipment must be executed. A later start would surprise people at the
// equipment. It is also the longest time that a command may come from the future, when clocks differ.
const commandLifetime = 10 * time.Second

// pending returns the command that is not executed yet, or nil.
func (d *draft) pending() *v1alpha1.UnitCommandRecord {
	if c := d.status.LastCommand; c != nil && c.Outcome == v1alpha1.CommandAccepted {
		return c
	}
	return nil
}

// executeAlways executes a pending command that does not depend on the devices. Such a command never expires.
func (d *draft) executeAlways() {
	c := d.pending()
	if c == nil || setsInMotion(d.unit, c.Command) {
		return // executeIfReady executes these, after the check for faults
	}
	before := d.state()
	next, ok := d.nextState(c)
	switch {
	case !ok, !d.mayLeaveSafeState(c):
	case before == isa88.Idle:
		d.stopFromIdle(c, next)
	case c.Command == v1alpha1.CommandHold && stoppedFromIdle(d.unit):
		// A hold would also write the outputs that the stop has skipped.
		d.refuseCommand(c, "the Unit has not been started. Send STOP to write the hold values")
	case c.Command == v1alpha1.CommandHold:
		cause := v1alpha1.UnitHoldCause{
			Cause: v1alpha1.HoldCauseOperator, At: storedTime(c.Time), Object: c.Actor, Message: describeCommand("HOLD", c),
		}
		if next == before {
			d.addCause(cause)
		} else {
			d.hold([]v1alpha1.UnitHoldCause{cause}, corev1.EventTypeNormal)
		}
		d.finishCommand(v1alpha1.CommandDone, "%s", transition(before, d.state()))
	case next == before:
		d.finishCommand(v1alpha1.CommandDone, "%s", transition(before, before))
	default:
		d.changeState(next, describeCommand(string(c.Command), c))
		d.finishCommand(v1alpha1.CommandDone, "%s", transition(before, next))
	}
}

// executeIfReady executes a pending command that moves equipment, unless this decision already changed the state.
func (d *draft) executeIfReady() {
	c := d.pending()
	if c == nil || !setsInMotion(d.unit, c.Command) {
		return
	}
	if d.stateChanged {
		if d.state() == isa88.Holding {
			d.finishCommand(v1alpha1.CommandSuperseded, "the Unit was held first")
		}
		return // otherwise the next decision executes it
	}
	if d.expired(c) {
		d.finishCommand(v1alpha1.CommandExpired, "not executed within %s. Send it again if you still want it", commandLifetime)
		d.event(corev1.EventTypeWarning, v1alpha1.ReasonCommandExpired, "%s", describeCommand(string(c.Command), c))
		return
	}
	before := d.state()
	next, ok := d.nextState(c)
	if !ok || !d.mayLeaveSafeState(c) {
		return
	}
	if next == isa88.Starting && !effective.HasSteps(d.unit, next) {
		next = isa88.Running
	}
	if d.unsupervised != "" {
		// An override cannot help: the runtime would not get the order.
		d.refuseCommand(c, "%s", d.unsupervised)
		return
	}
	if !d.live {
		d.readLive = true
		return
	}
	if refusal := d.refusalDespiteOverride(); refusal != "" {
		d.refuseMotion(c, refusal)
		return
	}
	obstacles, overridden := d.obstacles()
	if len(obstacles) > 0 && !c.Override {
		d.refuseMotion(c, joinSome(obstacles))
		return
	}
	if d.awaitsRuntime(next) || d.awaitsPermissive() {
		// The command expires if that takes too long.
		d.recheckIn(confirmationPause)
		return
	}
	if blockers := cmp.Or(joinSome(messagesOfCauses(d.interlockCauses())), d.permissiveBlockers()); blockers != "" {
		d.refuseMotion(c, blockers)
		return
	}
	if len(overridden) > maxOverridden {
		d.refuseCommand(c, "an override can ignore up to %d modules, but %d are not ready: %s",
			maxOverridden, len(overridden), joinSome(obstacles))
		return
	}
	why := describeCommand(string(c.Command), c)
	message := transition(before, next)
	if len(obstacles) > 0 {
		why += "; overridden: " + joinSome(obstacles)
		message += "; overridden: " + joinSome(obstacles)
	}
	if hold := d.status.Hold; next == isa88.Restarting && hold != nil && hold.PreviousState == v1alpha1.UnitStarting {
		message += "; warning: the start sequence did not end, and RESTART does not continue it"
	}
	if next == isa88.Resetting {
		// The outputs are checked now, as after START.
		d.status.Hold = nil
	} else {
		message = d.withWarnings(message, c)
	}
	d.changeState(next, why)
	d.status.Overridden = overridden
	d.finishCommand(v1alpha1.CommandDone, "%s", message)
}

// refusalDespiteOverride returns why no command may move equipment now, or "".
func (d *draft) refusalDespiteOverride() string {
	if d.unit.DeletionTimestamp != nil {
		return "the Unit is being deleted"
	}
	if hold := d.status.Hold; d.state() == isa88.Held && hold != nil && hold.PreviousState == v1alpha1.UnitResetting {
		return "the Unit was held while Resetting, so it has no run to continue. Send STOP, then RESET"
	}
	if latch := d.runtime.latch(d.unit); latch != nil {
		return cmp.Or(joinSome(messagesOfCauses(latchCauses(latch))), "the runtime has completed the run") + ". Try again in a moment"
	}
	for _, m := range d.modules {
		if m.connection.exchanged() && !d.outOfService(m) {
			return m.connection.describe(m.name)
		}
	}
	return joinSome(d.logicObstacles())
}

// refuseMotion refuses a command that moves equipment.
func (d *draft) refuseMotion(c *v1alpha1.UnitCommandRecord, reason string) {
	if c.Command == v1alpha1.CommandReset {
		reason += ". To reach Idle without steps, remove spec.sequences.reset"
	}
	d.refuseCommand(c, "%s", reason)
}

// runtimeObstacle returns why the runtime does not have the Unit's hold plan, and will not get it in a moment, or "".
func (d *draft) runtimeObstacle() string {
	_, message := d.runtime.problem(d.unit)
	return cmp.Or(message, d.planObstacle())
}

// obstacles returns the reasons why the Unit may not run, and what status.overridden gets if the command overrides them.
func (d *draft) obstacles() (obstacles []string, overridden []v1alpha1.OverriddenModule) {
	for _, m := range d.modules {
		obstacle := m.obstacle()
		if obstacle == "" || d.outOfService(m) {
			continue
		}
		obstacles = append(obstacles, obstacle)
		o := v1alpha1.OverriddenModule{Module: m.name, UID: m.uid, State: m.state, Since: storedTime(m.since)}
		if m.state == v1alpha1.ModuleOnline && m.connection.failed() {
			// See overrideApplies.
			o.Since = nil
		}
		overridden = append(overridden, o)
	}
	if obstacle := d.runtimeObstacle(); obstacle != "" {
		obstacles = append(obstacles, obstacle)
	}
	obstacles = append(obstacles, d.runtime.outOfRange(d.unit)...)
	for _, f := range d.runtime.awaitedEnd(d.unit) {
		obstacles = append(obstacles, f.describe())
		overridden = append(overridden, v1alpha1.OverriddenModule{Module: f.pod, UID: f.uid})
	}
	// An invalid hold value would keep the Unit in Holding or Stopping.
	return append(obstacles, d.invalid...), overridden
}

// obstacle returns the reason why a Unit may not run with this module, or "". The module must be read from the store.
func (m module) obstacle() string {
	switch {
	case !m.found || m.state != v1alpha1.ModuleOnline:
		return m.describe()
	case m.outdated:
		return fmt.Sprintf("%s was not measured after its specification changed", m.name)
	case !m.confirmed:
		return fmt.Sprintf("%s was not measured after the server started", m.name)
	case m.connection.failed():
		return m.connection.describe(m.name)
	default:
		return ""
	}
}

// nextState returns the state that a command leads to. If the state does not allow the command, it finishes the command and returns false.
func (d *draft) nextState(c *v1alpha1.UnitCommandRecord) (isa88.State, bool) {
	next, ok := isa88.Next(d.state(), isa88.Command(c.Command))
	if ok {
		return next, true
	}
	// The state allowed the command when the server accepted it.
	if d.state() == isa88.Holding || d.state() == isa88.Held {
		d.finishCommand(v1alpha1.CommandSuperseded, "the Unit was held first: %s does not allow %s", d.state(), c.Command)
	} else {
		d.finishCommand(v1alpha1.CommandRefused, "%s does not allow %s", d.state(), c.Command)
	}
	return "", false
}

func (d *draft) refuseCommand(c *v1alpha1.UnitCommandRecord, format string, args ...any) {
	message := notice.Bounded(fmt.Sprintf(format, args...))
	d.finishCommand(v1alpha1.CommandRefused, "%s", message)
	d.event(corev1.EventTypeWarning, v1alpha1.ReasonCommandRefused, "%s: %s", describeCommand(string(c.Command), c), message)
}

func (d *draft) finishCommand(outcome v1alpha1.CommandOutcome, format string, args ...any) {
	d.status.LastCommand.Outcome = outcome
	d.status.LastCommand.Message = notice.Bounded(fmt.Sprintf(format, args...))
}

// expired reports whether a command is too old, or comes from too far in the future.
func (d *draft) expired(c *v1alpha1.UnitCommandRecord) bool {
	if c.Time == nil {
		return true
	}
	age := d.now.Sub(c.Time.Time)
	// Stored times have no fractions of a second.
	return age >= commandLifetime+time.Second || age <= -commandLifetime
}

// describeCommand returns a text such as "HOLD by alice: leak".
func describeCommand(name string, c *v1alpha1.UnitCommandRecord) string {
	text := name
	if c.Actor != "" {
		text += " by " + c.Actor
	}
	if c.Reason != "" {
		text += ": " + c.Reason
	}
	return notice.Bounded(text)
}

func transition(before, after isa88.State) string {
	if before == after {
		return fmt.Sprintf("the Unit is already %s", after)
	}
	return fmt.Sprintf("%s → %s", before, after)
}
