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
	// silentAfter is the time until a silent runtime on a healthy node gets a successor. The kubelet restarts a program that hangs earlier.
	silentAfter = 30 * time.Second
	// silenceCheck is the interval of the checks of a silent runtime. A runtime counts as silent after quiet.
	silenceCheck = 5 * time.Second
	quiet        = 3 * time.Second
)

// survey is the state of the pods of a Unit's runtime.
type survey struct {
	// have is the pod that is or becomes the runtime, or nil. node and silent belong to it.
	have   *corev1.Pod
	node   hosted.NodeHealth
	silent time.Duration
	// former is the last pod before it. why explains why it is lost or must move.
	former   *corev1.Pod
	why      string
	nodeLost bool
	// moves is true if the former runtime answers. It runs until its successor takes over.
	moves bool
	// leaves is true if it moves only because its node is drained. stays is true if no other node would take it.
	leaves, stays bool
	// early is true if a pod is replaced because it is overdue.
	early bool
	// slow is an overdue pod that is not the writer yet. It stays beside its own successor, and the first one that answers takes over.
	slow *corev1.Pod
	// silentNodes are the nodes of lost and overdue pods.
	silentNodes []string
	// waits is true if the runtime keeps its present spec until its turn.
	waits bool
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

// survey checks the pods from the one that the status names. Older ones are replaced already.
func (c *Controller) survey(ctx context.Context, unit *v1alpha1.Unit, pods []*corev1.Pod, want *corev1.Pod) (survey, error) {
	named := slices.IndexFunc(pods, func(pod *corev1.Pod) bool { return pod.UID == unit.Status.RuntimePodUID })
	s := survey{second: len(pods) > 1}
	if s.waits = c.waitsForTurn(unit, pods, want); s.waits {
		s.after = hosted.TurnCheck
		want = want.DeepCopy()
		hosted.KeepSpec(pods[0], want)
	}
	pods = pods[max(named, 0):]
	// urgent is true while no pod so far can do the work that the Unit needs at once.
	urgent := true
	for i, pod := range pods {
		node, err := hosted.NodeOf(ctx, c.Host, c.Nodes, pod)
		if err != nil {
			return survey{}, err
		}
		silent := c.Silence(pod)
		overdue := c.overdue.get(pod).overdue && !hasEnded(pod)
		urgent = urgent && (overdue || hasEnded(pod))
		lost := isLost(pod, node, silent, i == 0, c.Clock.Now())
		move := hasToMove(pod, want, node, silent)
		if lost == "" && move != "" && move == node.Drain && !c.mayLeave(&s, unit, pod, pods[i+1:]) {
			move = ""
		}
		// Silence has no effect on a pod that waits for a node. Events report the end of the wait.
		if lost == "" && silent > quiet && pod.Spec.NodeName != "" {
			s.after = hosted.Earliest(s.after, silenceCheck)
		}
		hasSuccessor := i < len(pods)-1
		switch {
		case lost != "":
			s.replace(pod, lost)
			s.nodeLost = lost == node.Reason
		case move != "":
			s.replace(pod, move)
			s.moves = true
			s.leaves = move == node.Drain
		case !hosted.SameOwner(pod, want) && pod.DeletionTimestamp != nil && (hasSuccessor || c.needsHoldValues(work.Key(unit))):
			// It may take api.EndLimit to end. Hold values do not wait for that.
			s.replace(pod, fmt.Sprintf("pod %s belongs to a deleted Unit", pod.Name))
			s.moves = true
		case s.slow == nil && hosted.Unschedulable(pod) && pod.Annotations[excludedNodeAnnotation] != "":
			// The slow successor is gone, and its node may be the only one.
			s.replace(pod, fmt.Sprintf("pod %s finds no node", pod.Name))
		case s.slow == nil && urgent && overdue && (hasSuccessor || c.quota.allows(unit, c.Clock.Now())):
			s.replace(pod, fmt.Sprintf("pod %s does not answer", pod.Name))
			s.early = true
			if pod.UID != unit.Status.RuntimePodUID {
				s.slow = pod
			}
		default:
			s.have = pod
			s.node = node
			s.silent = silent
			return s, nil
		}
		if overdue || lost != "" {
			s.silentNodes = append(s.silentNodes, pod.Spec.NodeName)
		}
	}
	return s, nil
}

// replace records that a pod needs a successor.
func (s *survey) replace(pod *corev1.Pod, why string) {
	s.former = pod
	s.why = why
	s.second = true
	s.nodeLost = false
	s.moves = false
	s.leaves = false
}

// keeps reports whether a pod may still become the runtime, or hands over to it.
func (s survey) keeps(pod *corev1.Pod) bool {
	return pod == s.have || pod == s.slow || s.moves && pod == s.former
}

// waitsForTurn reports whether a runtime keeps its present spec for now, because others are being replaced.
func (c *Controller) waitsForTurn(unit *v1alpha1.Unit, pods []*corev1.Pod, want *corev1.Pod) bool {
	if len(pods) != 1 {
		return false
	}
	if hosted.Updated(pods[0], want) && !hosted.Draining(c.Nodes, pods[0]) {
		c.Rollout.End(c.objects.Program, work.Key(unit))
	}
	return hosted.Outdated(pods[0], want) && !c.Rollout.Begin(c.objects.Program, work.Key(unit))
}

// mayLeave reports whether a runtime leaves its drained node now. Without a destination it gets no successor: that one would only wait,
// and make the runtime use the connections of its probes.
func (c *Controller) mayLeave(s *survey, unit *v1alpha1.Unit, pod *corev1.Pod, successors []*corev1.Pod) bool {
	elsewhere := func(other *corev1.Pod) bool {
		return other.Spec.NodeName != "" && other.Spec.NodeName != pod.Spec.NodeName
	}
	switch {
	case slices.ContainsFunc(successors, elsewhere):
		return true
	case !hosted.HasDestination(c.Nodes, pod):
		c.Rollout.End(c.objects.Program, work.Key(unit))
		s.stays = true
		s.after = hosted.Earliest(s.after, hosted.DrainCheck)
		return false
	case len(successors) > 0 || c.Rollout.Begin(c.objects.Program, work.Key(unit)):
		return true
	default:
		s.after = hosted.Earliest(s.after, hosted.TurnCheck)
		return false
	}
}

// hasToMove returns why a runtime must move, or "". A runtime that does not answer cannot hand over.
func hasToMove(pod, want *corev1.Pod, node hosted.NodeHealth, silent time.Duration) string {
	switch {
	case !hosted.SameOwner(pod, want):
		// The runtime of a deleted Unit does not hand over.
		return ""
	case pod.DeletionTimestamp != nil:
		return fmt.Sprintf("pod %s is being deleted", pod.Name)
	case pod.Status.Phase != corev1.PodRunning || silent >= silentAfter:
		return ""
	case !hosted.SameSpec(pod, want):
		return fmt.Sprintf("pod %s has another image or other settings than the Unit needs", pod.Name)
	default:
		return node.Drain
	}
}

// isLost returns why a pod is lost, or "". A pod that answers is never lost. alone is true for the current runtime or the only candidate.
// Another candidate on a healthy node gets more time.
func isLost(pod *corev1.Pod, node hosted.NodeHealth, silent time.Duration, alone bool, now time.Time) string {
	switch {
	case silent < hosted.NodeLostAfter || now.Sub(pod.CreationTimestamp.Time) < hosted.RecreateInterval:
		return ""
	case node.Lost && now.Sub(node.Since) >= hosted.NodeLostAfter:
		return node.Reason
	case alone && pod.Status.Phase == corev1.PodRunning && silent >= silentAfter:
		return fmt.Sprintf("pod %s does not answer", pod.Name)
	default:
		return ""
	}
}
