package decision

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// The API stores a user's command in status.lastCommand with the outcome Accepted. This file executes or refuses that command, and sets
// its final outcome.
//
// There are two kinds of command:
//   - Moving commands can set equipment in motion: START, RESTART, and a RESET that executes steps. They are decided on live facts, which
//     come from the store instead of the caches. They are refused if the Unit has a blocker.
//   - Non-moving commands must also work while devices have failed: HOLD, STOP, ABORT, CLEAR, and a RESET without steps.
//
// A command that gets no outcome in this decision stays pending, and the next decision tries it again.

// commandLifetime is the time in which a command that moves equipment must be executed. A later start would surprise people at the
// equipment. Clocks can differ, so the timestamp of a command may also be up to this time in the future.
const commandLifetime = 10 * time.Second

// pending returns the command that is not executed yet, or nil.
func (b *statusBuilder) pending() *v1alpha1.UnitCommandRecord { return PendingCommand(&b.status) }

// PendingCommand returns the command of a status that is accepted and not executed yet, or nil.
func PendingCommand(status *v1alpha1.UnitStatus) *v1alpha1.UnitCommandRecord {
	if c := status.LastCommand; c != nil && c.Outcome == v1alpha1.CommandAccepted {
		return c
	}
	return nil
}

// executeNonMovingCommand executes a pending non-moving command. A late stop is still wanted, so these commands do not expire. CLEAR is the
// exception, because it restarts the watchdogs of equipment that has failed to stop.
func (b *statusBuilder) executeNonMovingCommand() {
	c := b.pending()
	if c == nil || SetsInMotion(b.Unit, c) {
		return // executeMovingCommand executes these, after the check for faults
	}
	before := b.state()
	next, ok := b.admitCommand(c)
	if !ok {
		return // admitCommand has finished the command
	}
	switch {
	case c.Command == v1alpha1.CommandClear && b.expired(c):
		b.expire(c)
	case c.Command == v1alpha1.CommandClear:
		b.executeClear(c)
	case c.Command == v1alpha1.CommandReset:
		const runtimeBusy = false // this RESET has no steps, so it needs nothing of the runtime
		if overridden, ok := b.checkBlockers(c, runtimeBusy); ok {
			b.execute(c, next, overridden)
		}
	case before == isa88.Idle:
		// The command is STOP or ABORT.
		b.stopFromIdle(c, next)
	case c.Command == v1alpha1.CommandHold && plantconfig.StoppedFromIdle(b.Unit):
		// The Unit was stopped without having run. Such a stop leaves out the outputs that other tags write, because a running Unit may use
		// them. Refuse HOLD, because it would write those outputs too.
		b.refuseCommand(c, "the Unit has not been started. Send STOP to stop its equipment")
	case c.Command == v1alpha1.CommandHold:
		b.executeHold(c, next)
	case next == before:
		// A repeated STOP or ABORT changes no state.
		b.finishCommand(v1alpha1.CommandDone, "%s", transition(before, before))
	default:
		b.changeState(next, describeCommand(string(c.Command), c))
		b.finishCommand(v1alpha1.CommandDone, "%s", transition(before, next))
	}
}

// executeHold executes an operator's HOLD. If the Unit is already held, the command becomes a further cause of that hold.
func (b *statusBuilder) executeHold(c *v1alpha1.UnitCommandRecord, next isa88.State) {
	before := b.state()
	cause := v1alpha1.UnitHoldCause{
		Cause: v1alpha1.HoldCauseOperator, DetectedAt: storedTime(c.RequestedAt), Object: c.Actor, Message: describeCommand("HOLD", c),
	}
	if next == before {
		b.addCause(cause)
	} else {
		b.beginHold([]v1alpha1.UnitHoldCause{cause}, corev1.EventTypeNormal)
	}
	b.finishCommand(v1alpha1.CommandDone, "%s", transition(before, b.state()))
}

// executeMovingCommand executes a pending command that moves equipment, unless this decision already changed the state.
func (b *statusBuilder) executeMovingCommand() {
	c := b.pending()
	if c == nil || !SetsInMotion(b.Unit, c) {
		return
	}
	if b.stateChanged {
		if b.state() == isa88.Holding {
			b.finishCommand(v1alpha1.CommandSuperseded, "the Unit was held first")
		}
		return // otherwise the next decision executes it
	}
	if b.expired(c) {
		b.expire(c)
		return
	}
	next, ok := b.admitCommand(c)
	if !ok {
		return
	}
	if errs := plantconfig.CheckRunParameters(b.Unit, c); len(errs) > 0 && beginsRun(c.Command) {
		// The spec has changed since the server accepted the command.
		b.refuseCommand(c, "%s", joinSome(plantconfig.Messages(errs)))
		return
	}
	// Without a start sequence, the runtime has nothing to do in Starting.
	if next == isa88.Starting && !plantconfig.HasSteps(b.Unit, next) {
		next = isa88.Running
	}
	// Caches may be out of date, so ask for another decision with live facts. Skip that if the Unit is unsupervised, which means that the
	// server may miss its faults: the command is refused anyway, and the store may be what has failed.
	if !b.Live && b.Unsupervised == "" {
		b.readLive = true
		return
	}
	// The runtime may still have to load its configuration, to check the permissive, or to learn that a device is back in service.
	runtimeBusy := b.awaitsRuntime(next) || b.awaitsPermissive()
	overridden, ok := b.checkBlockers(c, runtimeBusy || b.awaitsReturnToService())
	if !ok {
		return
	}
	b.beginMotion(c, next, overridden)
}

// beginMotion updates the status for a moving command that has passed all checks. overridden has the blockers that the command ignores.
func (b *statusBuilder) beginMotion(c *v1alpha1.UnitCommandRecord, next isa88.State, overridden []v1alpha1.UnitBlocker) {
	if next == isa88.Resetting {
		// Forget the previous hold. If the Unit was stopped from Idle, it then no longer leaves out the outputs that other tags write. That
		// is safe, because this RESET has passed the same checks as a START.
		b.status.Hold = nil
	} else {
		c.Warnings = b.warnings(c)
		b.status.Run = b.nextRun(c)
		meta.RemoveStatusCondition(&b.status.Conditions, v1alpha1.ConditionRunFinished)
		// A manual run must not show the result of an earlier sequence.
		b.status.Sequence = nil
	}
	// Record the devices whose problems the user has overridden, so that they do not hold the Unit right after its start.
	overriddenDevices := b.newOverrides()
	b.execute(c, next, overridden)
	b.status.Overridden = overriddenDevices
}

// checkBlockers decides between three results for a command:
//   - Execute: ok is true, and overridden has the blockers that the command's override ignores.
//   - Refuse: ok is false, and the command gets the outcome Refused.
//   - Wait: ok is false, and the command stays pending.
//
// runtimeBusy is true if the runtime is still preparing for the command. The command then waits, even if an interlock is tripped, because
// new readings may clear that interlock. Most other blockers refuse the command at once.
func (b *statusBuilder) checkBlockers(c *v1alpha1.UnitCommandRecord, runtimeBusy bool) (overridden []v1alpha1.UnitBlocker, ok bool) {
	// Also wait until the runtime has received an earlier CLEAR. This command could remove the CLEAR from the desired state.
	clearUnderWay := b.awaitsClear() && !b.expired(c)
	mustWait := runtimeBusy || clearUnderWay
	var refusing []v1alpha1.UnitBlocker
	for _, blocker := range b.commandBlockers(c) {
		if c.Override && blocker.Overridable {
			overridden = append(overridden, blocker)
		} else {
			refusing = append(refusing, blocker)
		}
	}
	refuses := func(blocker v1alpha1.UnitBlocker) bool { return b.refusesNow(blocker, c, mustWait) }
	switch {
	case slices.ContainsFunc(refusing, refuses):
		b.refuseForBlockers(c, refusing, mustWait)
		return nil, false
	case len(refusing) > 0 || mustWait:
		// Let the command wait for the runtime. It expires or is refused after commandLifetime.
		b.recheckIn(confirmationPause)
		return nil, false
	default:
		return overridden, true
	}
}

// refusesNow reports whether a blocker refuses a command now, because waiting for the runtime's next report cannot remove it.
// mustWait is true while the command waits for the runtime. An unknown safe state may still become known, so it refuses the command only
// when the command has expired.
func (b *statusBuilder) refusesNow(blocker v1alpha1.UnitBlocker, c *v1alpha1.UnitCommandRecord, mustWait bool) bool {
	switch blocker.Reason {
	case v1alpha1.ReasonSafeStateUnknown:
		return b.expired(c)
	case v1alpha1.ReasonInterlockTripped, v1alpha1.ReasonPermissiveNotMet:
		return !mustWait
	default:
		return true
	}
}

// refuseForBlockers refuses a command, and lists the blockers in its record.
func (b *statusBuilder) refuseForBlockers(c *v1alpha1.UnitCommandRecord, refusing []v1alpha1.UnitBlocker, mustWait bool) {
	if c.ManualFor != nil && mustWait {
		// Do not list the trips that a manual run would tolerate: they are blockers only because the runtime has not responded yet.
		refusing = slices.DeleteFunc(refusing, func(blocker v1alpha1.UnitBlocker) bool {
			return blocker.Reason == v1alpha1.ReasonInterlockTripped && b.excusedInManual(blocker.Object)
		})
	}
	c.Blockers, c.BlockerCount = storableBlockers(refusing)
	b.refuseCommand(c, "%s%s", describeBlockers(refusing), b.describeUselessOverride(c))
}

// execute changes the state for START, RESTART or RESET, and records the blockers that the command has ignored.
func (b *statusBuilder) execute(c *v1alpha1.UnitCommandRecord, next isa88.State, overridden []v1alpha1.UnitBlocker) {
	ignored := ""
	if len(overridden) > 0 {
		ignored = "; overridden: " + describeBlockers(overridden)
		if b.stopIsUnconfirmed() {
			b.keepOwedStops()
		}
	}
	c.Blockers, c.BlockerCount = storableBlockers(overridden)
	b.finishCommand(v1alpha1.CommandDone, "%s%s", transition(b.state(), next), ignored)
	b.changeState(next, describeCommand(string(c.Command), c)+ignored)
}

// admitCommand returns the state that a command leads to. If the current state does not allow the command, it gives the command its final
// outcome and returns false.
func (b *statusBuilder) admitCommand(c *v1alpha1.UnitCommandRecord) (isa88.State, bool) {
	next, ok := plantconfig.NextState(b.state(), c)
	if ok {
		return next, true
	}
	// The state has changed since the server accepted the command. If a hold has caused that, the command counts as superseded.
	if b.state() == isa88.Holding || b.state() == isa88.Held {
		b.finishCommand(v1alpha1.CommandSuperseded, "the Unit was held first, and %s does not allow %s", b.state(), c.Command)
	} else {
		b.finishCommand(v1alpha1.CommandRefused, "%s does not allow %s", b.state(), c.Command)
	}
	return "", false
}

func (b *statusBuilder) refuseCommand(c *v1alpha1.UnitCommandRecord, format string, args ...any) {
	message := notice.Bounded(fmt.Sprintf(format, args...))
	b.finishCommand(v1alpha1.CommandRefused, "%s", message)
	b.event(corev1.EventTypeWarning, v1alpha1.ReasonCommandRefused, "%s: %s", describeCommand(string(c.Command), c), message)
}

func (b *statusBuilder) expire(c *v1alpha1.UnitCommandRecord) {
	b.finishCommand(v1alpha1.CommandExpired, "not executed within %s. Send it again if you still want it", commandLifetime)
	b.event(corev1.EventTypeWarning, v1alpha1.ReasonCommandExpired, "%s", describeCommand(string(c.Command), c))
}

func (b *statusBuilder) finishCommand(outcome v1alpha1.CommandOutcome, format string, args ...any) {
	b.status.LastCommand.Outcome = outcome
	b.status.LastCommand.Message = notice.Bounded(fmt.Sprintf(format, args...))
}

// expired reports whether a command is too old, or comes from too far in the future.
func (b *statusBuilder) expired(c *v1alpha1.UnitCommandRecord) bool {
	if c.RequestedAt == nil {
		return true
	}
	age := b.Now.Sub(c.RequestedAt.Time)
	// Allow one more second, because the stored time is rounded down to whole seconds.
	return age >= commandLifetime+time.Second || age <= -commandLifetime
}

// describeCommand returns a text such as "HOLD by alice: leak".
func describeCommand(name string, c *v1alpha1.UnitCommandRecord) string {
	text := name
	if c.Manual {
		text = "manual " + name
	}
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
