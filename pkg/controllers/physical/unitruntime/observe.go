package unitruntime

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
)

// observedState is the state of the pods of a Unit's runtime, and the plan for them.
type observedState struct {
	failover.PodPlan
	pods map[types.UID]*observedPod
	// keepsSpec is true if the runtime keeps its present spec while others are being replaced.
	keepsSpec bool
	// twoRuntimes is true if more than one runtime may be connected to the devices.
	twoRuntimes bool
	// after is the time until the next check.
	after time.Duration
}

// observedPod is a pod and its node.
type observedPod struct {
	*corev1.Pod
	node hostpods.NodeHealth
	// move explains why the pod must move, or is empty.
	move string
	// noDestination is true if the pod stays on a drained node, because no other node would take it.
	noDestination bool
}

// leavesDrainedNode reports whether the drain of its node is the reason why the pod must move.
func (p *observedPod) leavesDrainedNode() bool { return p.move != "" && p.move == p.node.Drain }

// pod returns a pod of the plan, or nil for an empty UID.
func (s observedState) pod(uid types.UID) *corev1.Pod {
	if observed := s.pods[uid]; observed != nil {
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

// observe describes the pods, oldest first, to package failover. It returns them with the plan of that package.
func (c *Controller) observe(ctx context.Context, unit *v1alpha1.Unit, pods []*corev1.Pod, want *corev1.Pod) (observedState, error) {
	s := observedState{pods: map[types.UID]*observedPod{}}
	if c.waitsForSlot(unit, pods, want) {
		s.keepsSpec = true
		s.after = hostpods.SlotCheck
		want = want.DeepCopy()
		hostpods.KeepSpec(pods[0], want)
	}
	// activeIndex is the index of the pod that the status names as the active runtime, or -1.
	activeIndex := slices.IndexFunc(pods, func(pod *corev1.Pod) bool { return pod.UID == unit.Status.RuntimePodUID })
	described := make([]failover.Pod, len(pods))
	for i, pod := range pods {
		node, err := hostpods.NodeOf(ctx, c.Host, c.Nodes, pod)
		if err != nil {
			return observedState{}, err
		}
		observed := &observedPod{Pod: pod, node: node}
		s.pods[pod.UID] = observed
		canSwitchOver := hostpods.Running(pod) && hostpods.SameOwner(pod, want)
		alreadyReplaced := i < activeIndex
		// Begin no move to a larger pod during another move. That move has ended when the oldest pod is the active runtime.
		lastMoveEnded := i == 0 && activeIndex == 0
		mayGrowNow := lastMoveEnded && mayGrow(unit, pods[1:])
		switch {
		case alreadyReplaced || !canSwitchOver:
			// The pod does not move.
		case !hostpods.SameSpec(pod, want):
			observed.move = fmt.Sprintf("pod %s has another image or other settings than the Unit needs", pod.Name)
		case node.Drain != "":
			if c.mayLeave(&s, unit, pod, pods[i+1:]) {
				observed.move = node.Drain
			}
		case mayGrowNow && c.room.Outgrown(pod, want):
			observed.move = fmt.Sprintf("pod %s is too small for the Unit", pod.Name)
		}
		described[i] = failover.Pod{
			UID:           pod.UID,
			Bound:         pod.Spec.NodeName != "",
			Ended:         pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed,
			Terminating:   pod.DeletionTimestamp != nil,
			NodeLost:      node.Lost && c.Clock.Since(node.Since) >= hostpods.NodeLostAfter,
			MustMove:      observed.move != "",
			OfDeletedUnit: !hostpods.SameOwner(pod, want),
			Excluded:      hostpods.Unschedulable(pod) && pod.Annotations[excludedNodeAnnotation] != "",
		}
	}
	s.PodPlan = c.Failover.PlanPods(unit, described, c.quota.allows(unit, c.Clock.Now()))
	s.twoRuntimes = len(pods) > 1 || s.Replaced != ""
	s.after = hostpods.Earliest(s.after, s.Recheck)
	return s, nil
}

// waitsForSlot reports whether an outdated runtime keeps its present spec for now. Only a few pods are replaced at the same time, and each
// needs a slot of the rollout. The function takes a slot for an outdated pod if one is free, and releases it when the pod is current.
func (c *Controller) waitsForSlot(unit *v1alpha1.Unit, pods []*corev1.Pod, want *corev1.Pod) bool {
	// Without a pod there is nothing to replace. With several pods, the replacement has already begun.
	if len(pods) != 1 {
		return false
	}
	if hostpods.Updated(pods[0], want) && !hostpods.Draining(c.Nodes, pods[0]) {
		c.Rollout.End(c.objects.Program, work.Key(unit))
	}
	return hostpods.Outdated(pods[0], want) && !c.Rollout.Begin(c.objects.Program, work.Key(unit))
}

// mayLeave reports whether a runtime leaves its drained node now. A move that has begun continues, and a new one needs a slot of the
// rollout. If the runtime stays, mayLeave records in s when to check again.
//
// No standby runtime starts if no other node would take it. It would wait forever, but count as one more client of the devices. That can
// force the active runtime to reach them through the probes.
func (c *Controller) mayLeave(s *observedState, unit *v1alpha1.Unit, pod *corev1.Pod, standbys []*corev1.Pod) bool {
	elsewhere := func(other *corev1.Pod) bool {
		return other.Spec.NodeName != "" && other.Spec.NodeName != pod.Spec.NodeName
	}
	switch {
	case slices.ContainsFunc(standbys, elsewhere):
		return true
	case !hostpods.HasDestination(c.Nodes, pod):
		c.Rollout.End(c.objects.Program, work.Key(unit))
		s.pods[pod.UID].noDestination = true
		s.after = hostpods.Earliest(s.after, hostpods.DrainCheck)
		return false
	case len(standbys) > 0 || c.Rollout.Begin(c.objects.Program, work.Key(unit)):
		return true
	default:
		s.after = hostpods.Earliest(s.after, hostpods.SlotCheck)
		return false
	}
}
