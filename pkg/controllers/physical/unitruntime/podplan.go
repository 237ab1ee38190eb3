package unitruntime

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
)

// A Unit normally has one runtime pod. To replace that pod, a second one starts as a standby runtime, takes over, and then the first one is
// deleted. If the first pod still works, this is called a move. A pod must move if its spec is outdated, if its node is drained, or if it
// is too small.
//
// This file finds the pods that must move, and asks package failover which pods to create and delete. A move for a new spec or for a drain
// first needs a slot of c.Rollout, a semaphore that lets only a few pods be replaced at the same time.

// podPlan is the plan of package failover, together with the observed pods to which it refers.
type podPlan struct {
	failover.PodPlan
	pods map[types.UID]*observedPod
	// updatePostponed is true if the pod has an outdated spec, but must stay for now: it waits for a rollout slot or for its broker.
	updatePostponed bool
	// twoRuntimes is true if more than one runtime may be connected to the devices.
	twoRuntimes bool
	// after is the time until the next reconcile, or 0 if none is needed.
	after time.Duration
}

// observedPod is a pod and its node.
type observedPod struct {
	*corev1.Pod
	node hostpods.NodeHealth
	// isOldest is true if the Unit has no older pod. newer are the Unit's pods that were created after this one, to replace it.
	isOldest bool
	newer    []*corev1.Pod
	// moveReason explains why the pod must move, or is empty.
	moveReason string
	// noDestination is true if the pod stays on a drained node, because no other node would take it.
	noDestination bool
}

// leavesDrainedNode reports whether the drain of its node is the reason why the pod must move.
func (p *observedPod) leavesDrainedNode() bool {
	// node.Drain is the text that describes the drain. planMoveOffDrainedNode uses it as the reason.
	return p.moveReason != "" && p.moveReason == p.node.Drain
}

// pod returns a pod of the plan, or nil for an empty UID.
func (plan podPlan) pod(uid types.UID) *corev1.Pod {
	if observed := plan.pods[uid]; observed != nil {
		return observed.Pod
	}
	return nil
}

// podsOf returns the pods of a Unit's runtime, oldest first.
func (c *Controller) podsOf(unit types.NamespacedName) []*corev1.Pod {
	pods := c.podsByUnit(unit)
	slices.SortFunc(pods, func(a, b *corev1.Pod) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), strings.Compare(a.Name, b.Name))
	})
	return pods
}

// planPods returns the state of a Unit's pods and the plan for them. It changes no pod, but it acquires and releases the Unit's rollout
// slot. pods are oldest first, and want is the pod that the Unit should have.
func (c *Controller) planPods(ctx context.Context, unit *v1alpha1.Unit, pods []*corev1.Pod, want *corev1.Pod) (podPlan, error) {
	plan := podPlan{pods: map[types.UID]*observedPod{}}
	// An update can begin or be complete only while there is exactly one pod. With more pods, a replacement is in progress.
	if len(pods) == 1 {
		plan.after = c.updateSlot(unit, pods[0], want)
		plan.updatePostponed = plan.after > 0
	}
	if plan.updatePostponed {
		// Postpone the update: give want the spec hash of the existing pod, so that the pod counts as up to date below.
		want = want.DeepCopy()
		hostpods.KeepSpec(pods[0], want)
	}
	described := make([]failover.Pod, len(pods))
	for i, pod := range pods {
		node, err := hostpods.NodeOf(ctx, c.Host, c.Nodes, pod)
		if err != nil {
			return podPlan{}, err
		}
		observed := &observedPod{Pod: pod, node: node, isOldest: i == 0, newer: pods[i+1:]}
		retryAfter := c.planMove(unit, observed, want)
		plan.after = hostpods.Earliest(plan.after, retryAfter)
		plan.pods[pod.UID] = observed
		described[i] = c.describeForFailover(observed, want)
	}
	// The quota limits how often a standby runtime may start early, after only a few seconds without a response.
	plan.PodPlan = c.Failover.PlanPods(unit, described, c.quota.allows(unit, c.Clock.Now()))
	plan.twoRuntimes = len(pods) > 1 || plan.Replaced != ""
	plan.after = hostpods.Earliest(plan.after, plan.Recheck)
	return plan, nil
}

// updateSlot releases the slot of a Unit whose only pod has completed its move, and acquires one if that pod is outdated. If the update
// has to wait, it returns the time until the next attempt, and otherwise 0.
func (c *Controller) updateSlot(unit *v1alpha1.Unit, onlyPod, want *corev1.Pod) (retryAfter time.Duration) {
	if hostpods.Updated(onlyPod, want) && !hostpods.Draining(c.Nodes, onlyPod) {
		c.releaseSlot(unit)
	}
	if !hostpods.Outdated(onlyPod, want) {
		return 0
	}
	if wait := c.brokerWait(unit, onlyPod, want); wait > 0 {
		c.releaseSlot(unit)
		return wait
	}
	if acquired := c.tryAcquireSlot(unit); !acquired {
		return hostpods.SlotCheck
	}
	return 0
}

// brokerWait returns how long an outdated pod should stay, because its queue of MQTT values would end with it. Only a move for a new image
// waits. That image came with the start of this controller, so the wait counts from then.
func (c *Controller) brokerWait(unit *v1alpha1.Unit, pod, want *corev1.Pod) time.Duration {
	status := relevantStatusOf(unit)
	newImage := pod.Spec.Containers[0].Image != want.Spec.Containers[0].Image
	mayStay := labels.SelectorFromSet(want.Spec.NodeSelector).Matches(labels.Set(pod.Spec.NodeSelector)) && !hostpods.Draining(c.Nodes, pod)
	left := maxBrokerWait - c.Clock.Since(c.startedAt)
	switch publishing := status.publishing; {
	case !newImage || !mayStay || publishing == nil || publishing.Status == metav1.ConditionUnknown:
		return 0
	case !status.runtimeReady || publishing.Reason == v1alpha1.ReasonRuntimeConfigRefused:
		// The new image may be the remedy.
		return 0
	case publishing.Status == metav1.ConditionTrue:
		return min(left, replayTime-c.Clock.Since(publishing.LastTransitionTime.Time))
	default:
		return left
	}
}

// planMove sets pod.moveReason if the pod must move now. If a move has to wait, it returns the time until the next attempt, and otherwise
// 0.
func (c *Controller) planMove(unit *v1alpha1.Unit, pod *observedPod, want *corev1.Pod) (retryAfter time.Duration) {
	isActiveRuntime := func(p *corev1.Pod) bool { return p.UID == unit.Status.RuntimePodUID }
	alreadyReplaced := slices.ContainsFunc(pod.newer, isActiveRuntime)
	runsForThisUnit := hostpods.Running(pod.Pod) && hostpods.SameOwner(pod.Pod, want)
	if alreadyReplaced || !runsForThisUnit {
		return 0
	}
	// A move to a larger pod waits until the previous move is complete: this pod has taken over, and all older pods are gone.
	lastMoveComplete := pod.isOldest && isActiveRuntime(pod.Pod)
	mayGrowNow := lastMoveComplete && mayGrow(unit, pod.newer)
	switch {
	case !hostpods.SameSpec(pod.Pod, want):
		pod.moveReason = fmt.Sprintf("pod %s has another image or other settings than the Unit needs", pod.Name)
	case pod.node.Drain != "":
		return c.planMoveOffDrainedNode(unit, pod)
	case mayGrowNow && c.sizer.Outgrown(pod.Pod, want):
		pod.moveReason = fmt.Sprintf("pod %s is too small for the Unit", pod.Name)
	}
	return 0
}

// planMoveOffDrainedNode is planMove for a pod on a drained node. It sets pod.noDestination if no other node would take the pod.
func (c *Controller) planMoveOffDrainedNode(unit *v1alpha1.Unit, pod *observedPod) (retryAfter time.Duration) {
	hasStandbyElsewhere := slices.ContainsFunc(pod.newer, func(standby *corev1.Pod) bool {
		return standby.Spec.NodeName != "" && standby.Spec.NodeName != pod.Spec.NodeName
	})
	if !hasStandbyElsewhere && !hostpods.HasDestination(c.Nodes, pod.Pod) {
		// Start no standby runtime. It would stay Pending, but would still count against the connection limit of each device. The active
		// runtime could then lose its direct connections, and would have to share those of the probe pods.
		c.releaseSlot(unit)
		pod.noDestination = true
		return hostpods.DrainCheck
	}
	moveHasBegun := len(pod.newer) > 0
	if !moveHasBegun {
		if acquired := c.tryAcquireSlot(unit); !acquired {
			return hostpods.SlotCheck
		}
	}
	pod.moveReason = pod.node.Drain
	return 0
}

// describeForFailover converts a pod to the input of package failover.
func (c *Controller) describeForFailover(observed *observedPod, want *corev1.Pod) failover.Pod {
	pod := observed.Pod
	node := observed.node
	return failover.Pod{
		UID:           pod.UID,
		Bound:         pod.Spec.NodeName != "",
		Ended:         pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed,
		Terminating:   pod.DeletionTimestamp != nil,
		NodeLost:      node.Lost && c.Clock.Since(node.Since) >= hostpods.NodeLostAfter,
		MustMove:      observed.moveReason != "",
		OfDeletedUnit: !hostpods.SameOwner(pod, want),
		// The pod finds no node, and is barred from a node on which an earlier standby runtime was slow to start.
		Excluded: hostpods.Unschedulable(pod) && pod.Annotations[excludedNodeAnnotation] != "",
	}
}

// tryAcquireSlot takes a rollout slot for a Unit, or keeps the slot that the Unit has. It returns false if the Unit must wait.
func (c *Controller) tryAcquireSlot(unit *v1alpha1.Unit) bool {
	return c.Rollout.Begin(c.objects.Program, work.Key(unit))
}

// releaseSlot frees the Unit's rollout slot, if it has one.
func (c *Controller) releaseSlot(unit *v1alpha1.Unit) {
	c.Rollout.End(c.objects.Program, work.Key(unit))
}
