package taloscluster

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

const (
	// requestLifetime is the time in which a requested operation must begin.
	requestLifetime = 7 * 24 * time.Hour
	// maxCause limits the cause in a message, so that the advice after it is not cut off.
	maxCause = notice.Max - 300
)

// An operation is work that can disturb a machine. It is stored in status.operation, and needs the cluster's lock to leave the step
// Waiting. These are the steps of each type. At the mark *, the server checks for the last time that no Unit needs the machine.
//
//	Configure  Waiting → Checking * → Applying
//	Reboot     Waiting → Draining * → Rebooting
//	Upgrade    Waiting → Installing → Draining * → Rebooting
//	Reset      Waiting → Draining * → Removing → Erasing
//	Replace    Waiting → Removing
//
// Users request Reboot, Reset and Replace. The server creates Configure and Upgrade itself. An operation that reaches its goal is removed
// from the status. An operation that fails stays in the step Failed, without the lock.
//
// The lock's outage keeps the affected Units from starting, from the last check until the end of the operation.

// stopsMachine reports whether an operation is in a step that can interrupt its machine. Those come after the last check of the Units.
func stopsMachine(op *v1alpha1.MachineOperation) bool {
	return op.In(v1alpha1.StepApplying, v1alpha1.StepRebooting) || leavesCluster(op)
}

// advance continues the operation that has the lock.
func (d *decision) advance(m *member) {
	op := m.operation()
	if !stopsMachine(op) {
		d.cluster.Status.Lock.Outage = nil // Let Units start, unless runLastCheck sets the outage again.
	}
	switch {
	case op.Step == v1alpha1.StepChecking && op.Change != nil:
		d.checkAndSend(m)
	case op.Step == v1alpha1.StepApplying && op.Change != nil:
		d.verifyChange(m)
	case op.Step == v1alpha1.StepInstalling && op.Upgrade != nil:
		d.install(m)
	case op.Step == v1alpha1.StepDraining:
		d.drain(m)
	case op.Step == v1alpha1.StepRebooting:
		d.verifyReboot(m)
	case leavesCluster(op) && op.Removes():
		d.remove(m)
	default:
		d.fail(m, fmt.Sprintf("an operation %s has no step %s", op.Type, op.Step))
	}
	// An operation without blockers is about to change its machine, so observe the cluster again soon.
	if len(op.Blockers) == 0 {
		d.busy = true
	}
}

// planOperation removes a machine's operation if it is no longer needed. If the machine has no operation then, it creates an operation for
// a configuration change, or else for a Talos upgrade.
func (d *decision) planOperation(m *member) {
	if op := m.operation(); op != nil && d.isObsolete(m, op) {
		d.cancel(m)
	}
	planned := &v1alpha1.MachineOperation{ID: d.newID, Step: v1alpha1.StepWaiting, CreatedAt: d.stamp()}
	switch target := d.cluster.Spec.Upgrade.TalosVersion; {
	case m.operation() != nil:
		return
	case hasRolledBack(m):
		// The machine has rolled back a change, but the failed operation is gone, because a request such as a reboot has replaced it.
		// Create the failed operation again, so that users still see the problem.
		planned.Type = v1alpha1.OperationConfigure
		planned.Change = &v1alpha1.MachineChange{ConfigHash: m.Status.Rollback.ConfigHash}
		m.Status.Operation = planned
		d.fail(m, m.Status.Rollback.Message)
		return
	case m.change.mayBeLive():
		planned.Type = v1alpha1.OperationConfigure
		planned.Change = &v1alpha1.MachineChange{ConfigHash: m.desired.hash}
	case m.needsTalos(target):
		planned.Type = v1alpha1.OperationUpgrade
		planned.Upgrade = &v1alpha1.MachineUpgrade{TalosVersion: target}
	default:
		return
	}
	m.Status.Operation = planned
}

// whyExpired returns why a user's request has waited too long, or "". Such a request is dropped, because a reboot or a reset would surprise
// users if it began a week later, or as soon as a dead machine returns.
func (d *decision) whyExpired(m *member, op *v1alpha1.MachineOperation) string {
	if !op.Requested() || op.Step != v1alpha1.StepWaiting {
		return ""
	}
	if d.now.Sub(op.CreatedAt.Time) >= requestLifetime {
		return "it has waited for a week"
	}
	// The machine of a replacement is expected to be unresponsive.
	if m.responds() || op.Type == v1alpha1.OperationReplace {
		return ""
	}
	// The server does not store since when a machine is unresponsive. Use the last transition of the condition Ready instead.
	ready := meta.FindStatusCondition(m.Status.Conditions, v1alpha1.ConditionReady)
	longUnresponsive := ready != nil && d.observedFor(returnTimeout, ready.LastTransitionTime)
	// The request must be that old too, so that a new request for an unresponsive machine does not expire at once.
	if longUnresponsive && d.observedFor(returnTimeout, op.CreatedAt) {
		return fmt.Sprintf("the machine has not responded for %s", returnTimeout)
	}
	return ""
}

// cancel removes an operation that has not reached its goal, and reports that if it matters to users.
func (d *decision) cancel(m *member) {
	op := m.operation()
	m.Status.Operation = nil
	// An upgrade gets its BootID when the step Installing has succeeded.
	upgradeInstalled := op.Upgrade != nil && op.BootID != ""
	switch expired := d.whyExpired(m, op); {
	// A failed operation has already caused an Event.
	case op.Step == v1alpha1.StepFailed:
	case expired != "":
		m.report(corev1.EventTypeWarning, v1alpha1.ReasonOperationFailed,
			fmt.Sprintf("%s: the request has expired, because %s. Request it again", op.Type, expired))
	case op.Is(v1alpha1.OperationReplace) && m.responds():
		m.report(corev1.EventTypeNormal, v1alpha1.ReasonOperationCompleted,
			"The replacement was cancelled, because the machine responds again")
	case op.Is(v1alpha1.OperationReboot):
		m.report(corev1.EventTypeWarning, v1alpha1.ReasonOperationFailed,
			"The reboot was cancelled, because the configuration or the approval has changed. Request it again")
	case upgradeInstalled && m.version() != op.Upgrade.TalosVersion:
		m.report(corev1.EventTypeWarning, v1alpha1.ReasonOperationFailed,
			"The upgrade was cancelled, but the machine may start Talos "+op.Upgrade.TalosVersion+" at its next boot")
	}
}

// step moves an operation to a step.
func (d *decision) step(m *member, step v1alpha1.OperationStep, message string) {
	op := m.operation()
	op.Step = step
	op.StepStartedAt = new(d.stamp())
	d.show(m, message)
	switch {
	case step == v1alpha1.StepFailed:
		m.report(corev1.EventTypeWarning, v1alpha1.ReasonOperationFailed, fmt.Sprintf("%s: %s", op.Type, op.Message))
	// The steps of a Configure need no Events, because the changes of the condition UpToDate have their own Events.
	case op.Type != v1alpha1.OperationConfigure:
		m.report(corev1.EventTypeNormal, v1alpha1.ReasonOperationStep, fmt.Sprintf("%s: %s", op.Type, op.Message))
	}
}

// fail moves an operation to the step Failed, which frees the lock. The message has the cause, followed by advice for users.
func (d *decision) fail(m *member, cause string) {
	advice := map[v1alpha1.OperationType]string{
		v1alpha1.OperationConfigure: ". Correct the configuration",
		v1alpha1.OperationUpgrade:   ". To try again, " + d.howToResume(),
		v1alpha1.OperationReset:     ". To try again: " + d.command("machine erase "+m.title()),
	}
	if m.Status.Rollback != nil {
		advice[v1alpha1.OperationConfigure] = d.adviceAfterRollback()
	}
	d.step(m, v1alpha1.StepFailed, texts.ShortenBytes(cause, maxCause)+advice[m.operation().Type])
}

// show sets the message of an operation that nothing blocks.
func (d *decision) show(m *member, message string) {
	m.operation().Blockers = nil
	m.operation().Message = notice.Bounded(message)
}

// wait replaces the blockers of an operation. It keeps the overridable blockers, so that a user can give consent while the operation still
// waits for something else.
func (d *decision) wait(m *member, blockers ...v1alpha1.Blocker) {
	m.operation().Blockers = slices.Concat(blockers, m.operation().OverridableBlockers())
	d.showBlockers(m)
}

// showBlockers sets the message of an operation from its blockers. It also sends an Event if the blockers have changed and may need a user.
func (d *decision) showBlockers(m *member) {
	op := m.operation()
	op.Message = notice.Bounded(d.summarize(m))
	previous := ptr.Deref(m.stored.Status.Operation, v1alpha1.MachineOperation{}).Blockers
	if needsUser(op) && !slices.EqualFunc(previous, op.Blockers, sameCause) {
		m.report(corev1.EventTypeNormal, v1alpha1.ReasonOperationWaiting, fmt.Sprintf("%s: %s", op.Type, op.Message))
	}
}

// request repeats a call of an operation until an observation shows its effect. Meanwhile it shows the message, or the last failure.
func (d *decision) request(planned call, message string) result {
	last := d.repeat(planned)
	if last.failure != "" {
		d.wait(planned.target, requestFailed(message+": "+last.failure))
	} else {
		d.show(planned.target, message)
	}
	return last
}

// callOfStep returns a call whose result counts only in the current step of a machine's operation.
// The result is kept under its key, which therefore includes the step.
func callOfStep(kind callKind, m *member) call {
	op := m.operation()
	subject := fmt.Sprint(op.ID, op.Step, stepStart(op).Unix())
	return call{callKey: callKey{kind, m.Name, subject}, target: m}
}

// disturbing returns callOfStep for a call that cannot be undone.
func disturbing(kind callKind, m *member) call {
	planned := callOfStep(kind, m)
	planned.disturbs = true
	return planned
}

func stepStart(op *v1alpha1.MachineOperation) metav1.Time {
	return ptr.Deref(op.StepStartedAt, op.CreatedAt)
}

func (d *decision) stepAge(m *member) time.Duration { return d.now.Sub(stepStart(m.operation()).Time) }

// stepHasLasted reports whether the current step of a machine's operation has lasted for at least limit. Unlike stepAge, it does not count
// the time before this controller started, so that a step does not time out only because the server was down.
func (d *decision) stepHasLasted(m *member, limit time.Duration) bool {
	return d.observedFor(limit, stepStart(m.operation()))
}

// skipsDrain reports whether a user has accepted that the server can neither drain the Node nor see the cluster's health.
func skipsDrain(op *v1alpha1.MachineOperation) bool {
	hasConsent := op != nil && op.Consent != nil
	return hasConsent && op.Consent.SkipDrain
}

// report adds an Event about the machine.
func (m *member) report(kind, reason, message string) {
	m.events = append(m.events, newEvent(kind, reason, message))
}
