package taloscluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/siderolabs/gen/xslices"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/evacuation"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// Before a machine reboots or is erased, the server drains its Node. Pods on that Node may control Units. So the drain has this order:
//
//	1. Close the Node to new pods.
//	2. Wait until the movable Units have moved to other Nodes. Other controllers move them.
//	3. Evict the other pods.
//	4. Hold the pinned Units, which cannot move. That needs a user's consent.
//
// A drain has the cluster's lock, so no other machine can be repaired meanwhile. A drain that does not finish can therefore be suspended:
// its operation returns to the step Waiting, the Node takes pods again, and the lock is free.
//
// Each reconcile calls drain again. d.show and d.wait only set the message and the blockers of the operation.

const (
	// drainOverdueAfter is the time in which a drain normally ends. After that, the status shows a blocker with advice, and the drain is
	// suspended if something blocks it or the maintenance window of its upgrade has closed.
	drainOverdueAfter = 5 * time.Minute
	// holdPinnedAfter is the time for which Units may move before those that cannot move are held.
	holdPinnedAfter = time.Minute

	draining = "the server drains the Node"
)

// remainder is what a drain waits for. The zero value means that the Node is empty.
type remainder struct {
	message string
	// advice is what a user can do if the drain takes too long.
	advice string
}

// drain empties the Node of a machine, and then begins its reboot or removal. It has no time limit, because it never overrides a Unit or a
// PodDisruptionBudget.
func (d *decision) drain(m *member) {
	op := m.operation()
	// The new Talos is installed before the drain, so any reboot starts it. If that has happened, only the result remains to be checked.
	if m.runsNewTalos() {
		d.step(m, v1alpha1.StepRebooting, "the machine has rebooted without the server")
		return
	}
	op.Assessment = d.assess(m, op)
	// The mark is a label that closes the Node to new pods, usually together with a cordon or a taint.
	switch wantedMark := d.closedMark(m); {
	case d.shouldSuspend(m):
		d.step(m, v1alpha1.StepWaiting, "the drain is undone for now")
	case len(op.Blockers) > 0:
		d.showBlockers(m)
	case m.node != nil && !hasMark(m.node, wantedMark):
		d.request(markCall(m, wantedMark), draining)
	case m.podsProblem != "":
		d.wait(m, requestFailed(m.podsProblem))
	default:
		pending := d.emptyNode(m)
		if pending.message != "" {
			d.showRemainder(m, pending)
			return
		}
		d.finishDrain(m)
	}
}

// shouldSuspend reports whether the server undoes a drain for now, to free the cluster's lock. It does so if the upgrade must pause, if the
// drain stays blocked, or if another machine needs the lock for its repair.
func (d *decision) shouldSuspend(m *member) bool {
	op := m.operation()
	overdue := d.stepAge(m) >= drainOverdueAfter
	if blocker := d.cluster.UpgradeBlocker(d.now); blocker != nil && op.Type == v1alpha1.OperationUpgrade {
		// A pause by a user suspends the drain at once. Other blockers, such as a closed maintenance window, first give it
		// drainOverdueAfter.
		if overdue || blocker.Reason == v1alpha1.ReasonUpgradePaused {
			return true
		}
	}
	// A blocked drain frees the lock for a repair at once. A drain that makes progress first gets yieldAfter to finish.
	if len(op.Blockers) > 0 {
		return overdue || d.first(d.awaitsRepair) != nil
	}
	return d.stepAge(m) >= yieldAfter && d.first(d.lacksOnlyLock) != nil
}

// lacksOnlyLock reports whether the repair of a machine would begin next if a drain freed the lock.
func (d *decision) lacksOnlyLock(m *member) bool {
	op := m.operation()
	if !op.In(v1alpha1.StepWaiting) || !d.awaitsRepair(m) {
		return false
	}
	// A suspended drain returns to the queue. Freeing the lock helps only if the repair is ahead of the drain there.
	isNext := d.positionOf(m) < positionOfSuspendedRequest
	return isNext && len(d.assess(m, op).Blockers) == 0
}

// awaitsRepair reports whether a machine is broken, and a possible remedy is waiting: a reboot or removal that a user has requested, or a
// new configuration that needs no reboot.
func (d *decision) awaitsRepair(m *member) bool {
	requested := m.operation().Requested() && m.operation().In(v1alpha1.StepWaiting)
	hasRemedy := requested || m.change.isLive()
	return hasRemedy && d.fault(m) != ""
}

// showRemainder shows what a drain waits for. After drainOverdueAfter, it adds advice.
func (d *decision) showRemainder(m *member, pending remainder) {
	if !d.stepHasLasted(m, drainOverdueAfter) {
		d.show(m, pending.message)
		return
	}
	toEnd := "set spec.approved to false, or run: " + d.command("machine withdraw "+m.title())
	if m.operation().Type == v1alpha1.OperationUpgrade {
		toEnd = "set the cluster's spec.upgrade.pauseBeforeNextMachine, or run: " + d.command("cluster pause "+d.cluster.Name)
	}
	message := fmt.Sprintf("%s. %s. To end the drain, %s", pending.message, pending.advice, toEnd)
	d.wait(m, newBlocker(v1alpha1.ReasonWaitingForDrain, nil, message))
}

// finishDrain begins the reboot or the removal of a machine whose Node is empty.
func (d *decision) finishDrain(m *member) {
	// The boot ID is needed, because later steps recognize the reboot by a change of that ID.
	if m.bootID == "" {
		d.wait(m, requestFailed("waits for the boot id of the machine"))
		return
	}
	// The last check forbids new starts of Units, and passes only in a later reconcile, when all earlier starts have taken effect.
	passed := d.runLastCheck(m)
	if !passed {
		d.show(m, checking)
		return
	}
	op := m.operation()
	op.BootID = m.bootID
	if op.Removes() {
		d.step(m, v1alpha1.StepRemoving, removing)
		return
	}
	d.step(m, v1alpha1.StepRebooting, rebooting(op))
	d.start(disturbing(callReboot, m))
}

// emptyNode does the next part of a drain, and returns what the drain still waits for. Pinned Units are held last, so that production stops
// only when nothing else delays the reboot.
func (d *decision) emptyNode(m *member) remainder {
	// moving stays empty if no Unit has to move. Returning it then reports that the drain is complete.
	var moving remainder
	movable, pinned := splitUnits(m.usage)
	if len(movable) > 0 {
		moving = remainder{"Units move to other nodes: " + nameUnits(movable), "Check these Units, or bring them to rest"}
		// Wait for the moves. But if there are pinned Units, go on after holdPinnedAfter and hold them: a movable Unit may share a probe
		// with them, and that probe can move only after their hold.
		if len(pinned) == 0 || !d.stepHasLasted(m, holdPinnedAfter) {
			return moving
		}
	}
	if pods := d.evictPods(m); len(pods) > 0 {
		return remainder{"pods leave the Node: " + shortlist.Join(pods, maxNamed), "Delete these pods, or change their budgets"}
	}
	// Of the pinned Units, only those that are not in their safe state yet still delay the drain.
	unsafe := slices.DeleteFunc(pinned, func(unit evacuation.Unit) bool { return unit.Safe })
	if len(unsafe) == 0 {
		return moving
	}
	return d.holdUnits(m, unsafe)
}

// holdUnits holds pinned Units. A user has consented to that, because otherwise they would have blocked the drain.
func (d *decision) holdUnits(m *member, unsafe []evacuation.Unit) remainder {
	planned := disturbing(callHold, m)
	for _, unit := range unsafe {
		planned.units = append(planned.units, unit.NamespacedName)
	}
	last := d.repeat(planned)
	message := withDetail("Units stop their equipment: "+nameUnits(unsafe), last.failure)
	return remainder{message, "Check their devices, or bring them to rest"}
}

func nameUnits(units []evacuation.Unit) string {
	return shortlist.Join(xslices.Map(units, evacuation.Unit.String), maxNamed)
}

// evictPods evicts the pods of a machine's Node, and returns those that have not left yet, each with the reason.
func (d *decision) evictPods(m *member) []string {
	planned := callOfStep(callEvict, m)
	// Read why Kubernetes has refused evictions in the last run of this call.
	refusals := d.keepCall(planned.callKey).refusals
	var remaining []string
	for i := range m.pods {
		pod := &m.pods[i]
		if d.drainIgnores(m, pod) {
			continue
		}
		if pod.DeletionTimestamp == nil {
			planned.pods = append(planned.pods, pod)
		}
		remaining = append(remaining, fmt.Sprintf("%s (%s)", work.Key(pod), cmp.Or(refusals[work.Key(pod)], "terminating")))
	}
	if len(planned.pods) > 0 {
		d.repeat(planned)
	}
	return remaining
}

// drainIgnores reports whether a drain neither evicts a pod nor waits for it.
func (d *decision) drainIgnores(m *member, pod *corev1.Pod) bool {
	switch {
	case belongsToNode(pod) || hasEnded(pod):
		return true
	case slices.Contains(m.usage.Pods, work.Key(pod)):
		return true // A Unit still needs the pod.
	case d.isServer(pod) && d.hasOnlyServer(m):
		return true // Without the server, no program would reboot the machine.
	case d.isPastDeletion(pod) && !m.nodeReady():
		return true // No kubelet will confirm the end of the pod.
	}
	return cameDuringDrain(m, pod)
}

// belongsToNode reports whether a pod is static, or that of a DaemonSet.
func belongsToNode(pod *corev1.Pod) bool {
	_, static := pod.Annotations[corev1.MirrorPodAnnotationKey]
	owner := metav1.GetControllerOf(pod)
	ofDaemonSet := owner != nil && owner.Kind == "DaemonSet"
	return static || ofDaemonSet
}

func (s *observedState) isServer(pod *corev1.Pod) bool {
	return slices.ContainsFunc(s.servers, func(server corev1.Pod) bool { return work.Key(&server) == work.Key(pod) })
}

func (s *observedState) isPastDeletion(pod *corev1.Pod) bool {
	return pod.DeletionTimestamp != nil && s.now.After(pod.DeletionTimestamp.Time)
}

// cameDuringDrain reports whether a pod was created during the drain, and tolerates the cordon or taint that closes the Node. Evicting such
// a pod could go on forever, because its replacement can come to the same Node.
func cameDuringDrain(m *member, pod *corev1.Pod) bool {
	taint := corev1.TaintNodeUnschedulable
	if m.mark() == markTainted {
		taint = v1alpha1.MaintenanceLabel
	}
	tolerates := func(t corev1.Toleration) bool {
		matchesKey := t.Key == "" || t.Key == taint
		matchesEffect := t.Effect == "" || t.Effect == corev1.TaintEffectNoSchedule
		return matchesKey && matchesEffect
	}
	began := stepStart(m.operation())
	createdDuringDrain := !pod.CreationTimestamp.Before(&began)

	return createdDuringDrain && slices.ContainsFunc(pod.Spec.Tolerations, tolerates)
}
