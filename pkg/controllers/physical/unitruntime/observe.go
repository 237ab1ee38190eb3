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
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/hosted"
)

const (
	// silentAfter is the time until a standby runtime starts for a silent one on a healthy node. The kubelet restarts a program that hangs
	// earlier.
	silentAfter = 30 * time.Second
	// silenceCheck is the interval of the checks of a silent runtime. A runtime counts as silent after quiet.
	silenceCheck = 5 * time.Second
	quiet        = 3 * time.Second
)

// replacementCause is why a pod needs a standby runtime. It is empty if no pod needs one.
type replacementCause string

const (
	causeNodeLost replacementCause = "NodeLost"
	// causeSilent means that the pod has not answered for silentAfter.
	causeSilent replacementCause = "Silent"
	// causeOverdue means that the pod is silent, and its Unit cannot wait.
	causeOverdue       replacementCause = "Overdue"
	causeUnschedulable replacementCause = "Unschedulable"
	causeDrained       replacementCause = "Drained"
	// causeOutdated means that the pod has another spec than the Unit needs, or is too small.
	causeOutdated    replacementCause = "Outdated"
	causeTerminating replacementCause = "Terminating"
)

// replacement has the cause of a replacement, and its explanation for users.
type replacement struct {
	cause   replacementCause
	message string
}

// isMove reports whether the replaced runtime runs until the standby runtime takes over.
func (r replacement) isMove() bool {
	return r.cause == causeDrained || r.cause == causeOutdated || r.cause == causeTerminating
}

// observedState is the state of the pods of a Unit's runtime.
type observedState struct {
	// have is the pod that is or becomes the runtime, or nil. node and silent belong to it.
	have   *corev1.Pod
	node   hosted.NodeHealth
	silent time.Duration
	// previous is the last pod before it, or nil. replacement belongs to it.
	previous *corev1.Pod
	replacement
	// slow is an overdue pod that is not the active runtime yet. It stays beside the next standby runtime, and the first one that answers
	// takes over.
	slow *corev1.Pod
	// silentNodes are the nodes of lost and overdue pods.
	silentNodes []string
	// noDestination is true if the runtime stays on a drained node, because no other node would take it.
	noDestination bool
	// keepsSpec is true if the runtime keeps its present spec while others are being replaced.
	keepsSpec bool
	// second is true if more than one runtime may be connected to the devices.
	second bool
	// after is the time until the next check.
	after time.Duration
}

// podsOf returns the pods of a Unit's runtime, oldest first.
func (c *Controller) podsOf(unit types.NamespacedName) []*corev1.Pod {
	pods := c.podsByUnit(unit)
	slices.SortFunc(pods, func(a, b *corev1.Pod) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), strings.Compare(a.Name, b.Name))
	})
	return pods
}

// observe checks the pods from the one that the status names. Older ones are replaced already.
func (c *Controller) observe(ctx context.Context, unit *v1alpha1.Unit, pods []*corev1.Pod, want *corev1.Pod) (observedState, error) {
	named := slices.IndexFunc(pods, func(pod *corev1.Pod) bool { return pod.UID == unit.Status.RuntimePodUID })
	s := observedState{second: len(pods) > 1}
	if c.waitsForSlot(unit, pods, want) {
		s.keepsSpec = true
		s.after = hosted.SlotCheck
		want = want.DeepCopy()
		hosted.KeepSpec(pods[0], want)
	}
	pods = pods[max(named, 0):]
	// urgent is true while no pod so far can do the work that the Unit needs at once.
	urgent := true
	for i, pod := range pods {
		node, err := hosted.NodeOf(ctx, c.Host, c.Nodes, pod)
		if err != nil {
			return observedState{}, err
		}
		silent := c.Silence(pod)
		overdue := c.overdue.get(pod).overdue && !hasEnded(pod)
		urgent = urgent && (overdue || hasEnded(pod))
		loss, lost := lossOf(pod, node, silent, i == 0, c.Clock.Now())
		move, moves := moveOf(pod, want, node, silent)
		if !lost && move.cause == causeDrained {
			moves = c.mayLeave(&s, unit, pod, pods[i+1:])
		}
		// Silence has no effect on a pod that waits for a node. Events report the end of the wait.
		if !lost && silent > quiet && pod.Spec.NodeName != "" {
			s.after = hosted.Earliest(s.after, silenceCheck)
		}
		hasStandby := i < len(pods)-1
		ofDeletedUnit := !hosted.SameOwner(pod, want) && pod.DeletionTimestamp != nil
		isLate := s.slow == nil && urgent && overdue
		// One move follows the other: the pod is the active runtime, the previous one is gone, and it does not wait to leave its node.
		isSettled := i == 0 && named == 0 && node.Drain == ""
		switch {
		case lost:
			s.replace(pod, loss)
		case moves:
			s.replace(pod, move)
		case ofDeletedUnit && (hasStandby || c.needsHoldValues(work.Key(unit))):
			// It may take api.EndLimit to end. Hold values do not wait for that.
			s.replace(pod, replacement{causeTerminating, fmt.Sprintf("pod %s belongs to a deleted Unit", pod.Name)})
		case s.slow == nil && hosted.Unschedulable(pod) && pod.Annotations[excludedNodeAnnotation] != "":
			// The slow standby runtime is gone, and its node may be the only one.
			s.replace(pod, replacement{causeUnschedulable, fmt.Sprintf("pod %s finds no node", pod.Name)})
		case isLate && (hasStandby || c.quota.allows(unit, c.Clock.Now())):
			s.replace(pod, replacement{causeOverdue, fmt.Sprintf("pod %s does not answer", pod.Name)})
			if pod.UID != unit.Status.RuntimePodUID {
				s.slow = pod
			}
		case isSettled && c.room.Outgrown(pod, want) && mayGrow(unit, pods[1:]):
			s.replace(pod, replacement{causeOutdated, fmt.Sprintf("pod %s is too small for the Unit", pod.Name)})
		default:
			s.have = pod
			s.node = node
			s.silent = silent
			return s, nil
		}
		if overdue || lost {
			s.silentNodes = append(s.silentNodes, pod.Spec.NodeName)
		}
	}
	return s, nil
}

// replace records that a pod needs a standby runtime.
func (s *observedState) replace(pod *corev1.Pod, r replacement) {
	s.previous = pod
	s.replacement = r
	s.second = true
}

// keeps reports whether a pod may still become the runtime, or switches over to it.
func (s observedState) keeps(pod *corev1.Pod) bool {
	switchesOver := pod == s.previous && s.isMove()
	return pod == s.have || pod == s.slow || switchesOver
}

// waitsForSlot reports whether a runtime keeps its present spec for now, because others are being replaced.
func (c *Controller) waitsForSlot(unit *v1alpha1.Unit, pods []*corev1.Pod, want *corev1.Pod) bool {
	if len(pods) != 1 {
		return false
	}
	if hosted.Updated(pods[0], want) && !hosted.Draining(c.Nodes, pods[0]) {
		c.Rollout.End(c.objects.Program, work.Key(unit))
	}
	return hosted.Outdated(pods[0], want) && !c.Rollout.Begin(c.objects.Program, work.Key(unit))
}

// mayLeave reports whether a runtime leaves its drained node now. Without a destination no standby runtime starts: that one would only
// wait, and make the runtime use the connections of its probes.
func (c *Controller) mayLeave(s *observedState, unit *v1alpha1.Unit, pod *corev1.Pod, standbys []*corev1.Pod) bool {
	elsewhere := func(other *corev1.Pod) bool {
		return other.Spec.NodeName != "" && other.Spec.NodeName != pod.Spec.NodeName
	}
	switch {
	case slices.ContainsFunc(standbys, elsewhere):
		return true
	case !hosted.HasDestination(c.Nodes, pod):
		c.Rollout.End(c.objects.Program, work.Key(unit))
		s.noDestination = true
		s.after = hosted.Earliest(s.after, hosted.DrainCheck)
		return false
	case len(standbys) > 0 || c.Rollout.Begin(c.objects.Program, work.Key(unit)):
		return true
	default:
		s.after = hosted.Earliest(s.after, hosted.SlotCheck)
		return false
	}
}

// moveOf returns why a runtime must move, or false. A runtime that does not answer cannot switch over.
func moveOf(pod, want *corev1.Pod, node hosted.NodeHealth, silent time.Duration) (replacement, bool) {
	switch {
	case !hosted.SameOwner(pod, want):
		// The runtime of a deleted Unit does not switch over.
		return replacement{}, false
	case pod.DeletionTimestamp != nil:
		return replacement{causeTerminating, fmt.Sprintf("pod %s is being deleted", pod.Name)}, true
	case pod.Status.Phase != corev1.PodRunning || silent >= silentAfter:
		return replacement{}, false
	case !hosted.SameSpec(pod, want):
		return replacement{causeOutdated, fmt.Sprintf("pod %s has another image or other settings than the Unit needs", pod.Name)}, true
	case node.Drain != "":
		return replacement{causeDrained, node.Drain}, true
	default:
		return replacement{}, false
	}
}

// lossOf returns why a pod is lost, or false. A pod that answers is never lost. first is true for the current runtime or the only
// candidate. Another candidate on a healthy node gets more time.
func lossOf(pod *corev1.Pod, node hosted.NodeHealth, silent time.Duration, first bool, now time.Time) (replacement, bool) {
	switch {
	case silent < hosted.NodeLostAfter || now.Sub(pod.CreationTimestamp.Time) < hosted.RecreateInterval:
		return replacement{}, false
	case node.Lost && now.Sub(node.Since) >= hosted.NodeLostAfter:
		return replacement{causeNodeLost, node.Reason}, true
	case first && pod.Status.Phase == corev1.PodRunning && silent >= silentAfter:
		return replacement{causeSilent, fmt.Sprintf("pod %s does not answer", pod.Name)}, true
	default:
		return replacement{}, false
	}
}
