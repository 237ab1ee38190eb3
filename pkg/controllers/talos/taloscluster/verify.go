package taloscluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// The response to a request does not prove its effect, and may be lost. So an operation ends only when the server observes its goal: the
// machine runs the new configuration or version, and is healthy. Each reconcile calls these functions until then, or until a time limit.
//
// The goal of an operation is a new configuration (op.Change), a new version of Talos (op.Upgrade), or only a new boot. m.running.hash
// identifies the configuration that the machine runs, and m.bootID changes with each boot. Both are empty while the server cannot read
// them.

const (
	// arrivalTimeout is how long the server waits for a machine to show a configuration that was sent. After that, the request counts as
	// lost.
	arrivalTimeout = 30 * time.Second
	// reactionTimeout is the time in which a machine reboots or restarts its pods after a request.
	reactionTimeout = time.Minute
	// minHealthyDuration is how long a machine must stay healthy with a new configuration. One observation is not enough: an API server has
	// no readiness probe, so even a misconfigured API server looks ready until it crashes.
	minHealthyDuration = 10 * time.Second
	// yieldAfter is how long a step may last before its operation makes way for a corrected configuration or for a repair.
	yieldAfter = time.Minute
	// crashTimeout replaces the longer changeTimeout if a program on the machine has crashed.
	crashTimeout = 5 * time.Minute
	// changeTimeout is the time in which a machine must be healthy again after a change without a reboot.
	changeTimeout = 10 * time.Minute
	// returnTimeout is the same limit after a reboot. It includes the drain that Talos itself does up to version 1.12.
	returnTimeout = 20 * time.Minute
	// retryTimeout is how long an operation repeats a request to reboot. The time is limited because Units that need the machine cannot
	// start meanwhile.
	retryTimeout = 10 * time.Minute

	preparing = "the machine checks the new configuration, and pulls its images"
	checking  = "the server checks the Units for the last time"
)

// checkAndSend runs the step Checking of a change that needs no reboot. The operation got the cluster's lock in an earlier reconcile, so
// its checks are repeated here. If the dry run is missing or a blocker has appeared, the operation returns to Waiting, which frees the
// lock. Otherwise the configuration is sent, as soon as no Unit can start unnoticed (see runLastCheck).
func (d *decision) checkAndSend(m *member) {
	op := m.operation()
	if !m.change.prepared {
		d.step(m, v1alpha1.StepWaiting, preparing)
		return
	}
	op.Assessment = d.assess(m, op)
	if len(op.Blockers) > 0 {
		op.Step = v1alpha1.StepWaiting
		return
	}
	passed := d.runLastCheck(m)
	if !passed {
		return
	}
	op.Change.Repair = d.needsRepair(m)
	op.Change.RestartsControlPlane = m.change.effect.Class == kinds.RestartsControlPlane
	d.step(m, v1alpha1.StepApplying, fmt.Sprintf("the server sends the configuration to %s", m.address))
	apply := disturbing(callApply, m)
	apply.onTrial = d.beginTrial(m)
	d.start(apply)
}

// verifyChange runs the step Applying. It finds out whether the machine has taken, refused or never received the configuration.
func (d *decision) verifyChange(m *member) {
	sent := d.keepCall(callOfStep(callApply, m).callKey)
	cannotArrive := !sent.running && d.stepAge(m) >= arrivalTimeout
	// Only the error Rejected proves that the machine did not take the configuration. After another error, the machine must also be seen to
	// run a different configuration.
	refusalConfirmed := isRefusal(sent.class) && m.runsOtherConfig()
	onTrial := m.isTrialOf(m.operation().ConfigHash())
	switch {
	// The machine has the configuration permanently. It remains to wait for its health.
	case m.hasTakenChange() && !onTrial:
		d.awaitEffect(m, changeTimeout)
	case sent.class == nodeerror.Rejected || refusalConfirmed:
		if onTrial {
			// The trial was recorded before the request. The machine has not taken the change, so there is nothing to roll back.
			m.Status.Trial = nil
		}
		d.fail(m, "the machine refuses the configuration: "+sent.failure)
	case onTrial:
		d.awaitTrial(m)
	// The request was lost. Return to the queue, so that all checks run again before the next attempt.
	case cannotArrive && m.running.hash != "":
		d.step(m, v1alpha1.StepWaiting, "the machine has not taken the configuration")
	// The server cannot read the configuration. The change itself may be the cause, so wait as if the machine had taken it.
	case m.running.hash == "":
		d.awaitEffect(m, changeTimeout)
	default:
		d.show(m, withDetail("the server checks whether the machine took the configuration", sent.failure))
	}
}

// hasTakenChange reports whether the machine was seen to run the configuration of its operation.
func (m *member) hasTakenChange() bool {
	hash := m.operation().ConfigHash()
	recorded := hash != "" && hash == m.Status.ConfigHash
	return recorded && !m.runsOtherConfig()
}

// runsOtherConfig reports whether the machine is known to run another configuration than that of its operation.
func (m *member) runsOtherConfig() bool {
	canCompare := m.operation().Change != nil && m.running.hash != ""
	return canCompare && m.running.hash != m.operation().ConfigHash()
}

// verifyReboot runs the step Rebooting. It waits until the machine is back, and checks what the machine has started.
//
// op.BootID is the boot ID from before the request. If the machine still reports that ID, it has not rebooted yet. If it reports a new ID
// and still runs the old software, it has rebooted and fallen back.
func (d *decision) verifyReboot(m *member) {
	op := m.operation()
	sent := d.keepCall(callOfStep(callReboot, m).callKey)
	sameBoot := m.bootID != "" && m.bootID == op.BootID
	switch {
	case sameBoot:
		d.awaitShutdown(m, sent)
	case m.inMaintenance():
		d.fail(m, "the machine has started in maintenance mode. Remove its install medium, and check its boot order")
	case m.bootID != "" && d.wrongStart(m) != "":
		d.fail(m, d.wrongStart(m))
	default:
		d.awaitEffect(m, returnTimeout)
	}
}

// awaitShutdown handles a machine that has not rebooted yet. sent is the result of the request to reboot.
func (d *decision) awaitShutdown(m *member, sent result) {
	requestLost := !sent.running && d.stepHasLasted(m, reactionTimeout)
	switch {
	case isRefusal(sent.class):
		d.fail(m, "the machine refuses to reboot: "+sent.failure)
	// Count retryTimeout from the time of the lock, because each new attempt restarts the clock of the step.
	case requestLost && d.observedFor(retryTimeout, d.cluster.Status.Lock.AcquiredAt):
		d.fail(m, withDetail("the machine does not take the request to reboot", sent.failure))
	case requestLost:
		// Go back to the drain instead of only sending again, because the checks before the lost request are out of date.
		d.step(m, v1alpha1.StepDraining, "the machine did not get the request to reboot")
	default:
		d.show(m, withDetail(rebooting(m.operation()), sent.failure))
	}
}

// isRefusal reports whether a machine has responded to a request with an error that a repetition would not remove.
func isRefusal(class nodeerror.Class) bool {
	return slices.Contains([]nodeerror.Class{nodeerror.Rejected, nodeerror.Denied, nodeerror.NodeError}, class)
}

func rebooting(op *v1alpha1.MachineOperation) string {
	switch {
	case op.Upgrade != nil:
		return "the machine reboots into Talos " + op.Upgrade.TalosVersion
	case op.Change != nil:
		return "the machine reboots into its new configuration"
	}
	return "the machine reboots"
}

// wrongStart describes what a machine has started instead of the goal of its reboot, or returns "".
func (d *decision) wrongStart(m *member) string {
	if m.runsOtherConfig() {
		return "the machine does not run the changed configuration after its reboot. Read its console"
	}
	if m.operation().Upgrade != nil {
		return d.wrongTalos(m)
	}
	return ""
}

// notInEffect returns the part of an operation's goal that is not observed yet, or "". A missing response counts as unhealthy.
func (d *decision) notInEffect(m *member) string {
	op := m.operation()
	if cause := d.unhealthy(m); cause != "" {
		return cause
	}
	reboots := op.Type != v1alpha1.OperationConfigure
	var missing string
	switch {
	case op.Change != nil && m.running.hash != op.ConfigHash():
		missing = "the server cannot read the new configuration"
	case op.Upgrade != nil && m.reported.TalosVersion == "":
		missing = "the machine reports no version"
	case reboots && m.bootID == "":
		missing = "the machine reports no boot id"
	default:
		return d.unseenControlPlane(m)
	}
	return "TalosMachine " + m.title() + ": " + missing
}

// unseenControlPlane returns what the server has not yet seen working on a control plane after an operation, or "". The machine's etcd must
// be a voting member, and restarted static pods must be visible in Kubernetes. Users can waive other missing observations by consent, but
// not these. Before etcd is bootstrapped, there is nothing to check.
func (d *decision) unseenControlPlane(m *member) string {
	var missing string
	switch change := m.operation().Change; {
	case !d.bootstrapped():
	case m.controlPlane() && !d.votes(m, m.etcdMembers):
		missing = "its etcd does not vote"
	case change != nil && change.RestartsControlPlane:
		missing = m.unseenPod()
	}
	if missing == "" {
		return ""
	}
	return "TalosMachine " + m.title() + ": " + missing
}

// trackHealth reports whether the machine is healthy and has reached the goal of its operation. With a new configuration, that must have
// been true for minHealthyDuration without interruption. To measure this time, trackHealth sets and clears HealthyAt in the operation.
func (d *decision) trackHealth(m *member) bool {
	inEffect := d.notInEffect(m) == ""
	change := m.operation().Change
	switch {
	case change == nil:
		return inEffect
	case !inEffect:
		change.HealthyAt = nil
		return false
	}
	change.HealthyAt = cmp.Or(change.HealthyAt, new(d.stamp()))
	return d.observedFor(minHealthyDuration, *change.HealthyAt)
}

// awaitEffect ends an operation when its goal is observed, and fails it if that takes longer than limit.
func (d *decision) awaitEffect(m *member, limit time.Duration) {
	healthy := d.trackHealth(m)
	if healthy {
		d.uncordonAndComplete(m, limit)
		return
	}
	if cause := d.notInEffect(m); cause != "" {
		d.waitOrGiveUp(m, cause, limit)
		return
	}
	// Nothing is wrong, but minHealthyDuration has not passed yet.
	d.show(m, "the machine runs the new configuration, and the server checks that it stays healthy")
}

// uncordonAndComplete removes the mark with which a drain keeps pods away from the Node, and then ends the operation. After limit, the
// operation ends anyway, because releaseNode keeps trying to remove the mark.
func (d *decision) uncordonAndComplete(m *member, limit time.Duration) {
	if m.mark() == unmarked || d.stepHasLasted(m, limit) {
		d.complete(m)
		return
	}
	d.request(markCall(m, unmarked), "the server uncordons the Node")
}

// waitOrGiveUp waits up to limit for a machine that is not healthy. It gives up earlier if a corrected configuration could repair the
// machine, or if a program keeps crashing after a change without a reboot.
func (d *decision) waitOrGiveUp(m *member, cause string, limit time.Duration) {
	op := m.operation()
	// Crashes do not count while a restart of the API server explains them.
	crashed := m.failures() != "" && !d.mayAwaitAPIServer(m)
	keepsCrashing := crashed && d.stepHasLasted(m, crashTimeout)
	corrected := m.hasCorrection() && d.stepHasLasted(m, yieldAfter)
	// A reboot or an upgrade makes way for a correction only if the configuration may be at fault: a program has crashed, or the reboot
	// has started a new configuration.
	configurationSuspected := crashed || op.Change != nil
	switch {
	case corrected && op.Type == v1alpha1.OperationConfigure:
		d.cancel(m)
	case corrected && configurationSuspected:
		d.fail(m, cause+". A new configuration supersedes this operation")
	case keepsCrashing && op.Type == v1alpha1.OperationConfigure:
		d.fail(m, cause)
	case d.stepHasLasted(m, limit):
		d.fail(m, fmt.Sprintf("%s, %s after the request. Read its console", cause, limit))
	default:
		d.show(m, "waits until the machine is healthy: "+cause)
	}
}

// hasCorrection reports whether a newer configuration than that of the machine's operation is ready to be sent.
func (m *member) hasCorrection() bool {
	readyToSend := m.change.needed && m.change.prepared
	return readyToSend && m.desired.hash != m.operation().ConfigHash()
}

// mayAwaitAPIServer reports whether the crashes of a machine may end by themselves. After each start of the only API server, the
// scheduler and the controller manager crash several times, and the kubelet then waits for minutes.
func (d *decision) mayAwaitAPIServer(m *member) bool {
	hasOtherFailure := slices.ContainsFunc(m.programs.Failures, func(failure machine.Failure) bool {
		return failure.Program != string(render.Scheduler) && failure.Program != string(render.ControllerManager)
	})
	causedByRestart := !hasOtherFailure && !d.hasOtherAPIServer(m)
	return causedByRestart && !d.stepHasLasted(m, changeTimeout)
}

// complete removes an operation that has reached its goal.
func (d *decision) complete(m *member) {
	op := m.operation()
	m.Status.Operation = nil
	switch {
	case op.Upgrade != nil:
		m.report(corev1.EventTypeNormal, v1alpha1.ReasonOperationCompleted,
			fmt.Sprintf("The machine was upgraded from Talos %s to %s", op.Upgrade.PreviousVersion, m.version()))
	case op.Type == v1alpha1.OperationReboot:
		m.report(corev1.EventTypeNormal, v1alpha1.ReasonOperationCompleted, "The machine has rebooted. "+op.RequestedBy+" requested that")
	}
}
