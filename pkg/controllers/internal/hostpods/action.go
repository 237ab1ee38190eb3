// Package hostpods keeps the pods and ConfigMaps of io-probe and unit-runtime in the host cluster (requirement P-11).
//
// Decide is pure: it compares a pod with the one that a controller wants. Objects writes to the host cluster.
package hostpods

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/podspec"
)

const (
	// NodeLostAfter is how long a node must be NotReady or unreachable, and its pod unresponsive, before the pod is replaced. A pod that
	// responds is alive, even if its node sends no heartbeat.
	NodeLostAfter = 15 * time.Second
	// RecreateInterval is the minimum age of a pod before it is replaced because it failed or lost its node. The next pod may fail too.
	RecreateInterval = 10 * time.Second
	// ResyncAfter is the time until the next reconcile if no event comes. It renews the certificate of the namespace.
	ResyncAfter = 10 * time.Minute
	// NameConflictRetry is the time until the next attempt if another object has the name. Informers do not report that object.
	NameConflictRetry = 15 * time.Second

	// responseCheck is the time until the next reconcile of a responsive pod on a lost node. No event reports that it stopped responding.
	responseCheck = 5 * time.Second
)

// Action is what a controller does with a pod.
type Action string

const (
	// Create creates the missing pod.
	Create Action = "Create"
	// Keep changes nothing.
	Keep Action = "Keep"
	// Patch writes the new config hash into the pod.
	Patch Action = "Patch"
	// Recreate deletes the pod. The next reconcile creates the new one.
	Recreate Action = "Recreate"
	// ForceRecreate does the same without waiting for the kubelet.
	ForceRecreate Action = "ForceRecreate"
	// Wait waits until the pod is deleted.
	Wait Action = "Wait"
)

// Decision is an action and its reason. After is the time until the next reconcile if no event comes; 0 means none.
type Decision struct {
	Action Action
	Reason string
	After  time.Duration
}

// NodeHealth is the health of the node of a pod.
type NodeHealth struct {
	// Lost is true if the node is NotReady, unreachable or deleted. Reason names the node and the problem.
	Lost   bool
	Since  time.Time
	Reason string
	// Drain is why runtimes and probes must leave the node, or "".
	Drain string
}

// UnresponsiveFor returns the time since a pod last responded to this server, or since the server started to listen.
type UnresponsiveFor func(pod *corev1.Pod) time.Duration

// Decide compares a pod, which may be nil, with the wanted one. unresponsiveFor is the time since its last response.
func Decide(have, want *corev1.Pod, node NodeHealth, unresponsiveFor time.Duration, now time.Time) Decision {
	if have == nil {
		return Decision{Action: Create, Reason: "the pod does not exist"}
	}
	if !node.Lost {
		return decideOnNode(have, want, now)
	}

	wait := timeUntilLost(node, unresponsiveFor, now)
	if pinnedAsWanted(have, want) {
		// Never replace a pod that is pinned to the lost node, because its successor could not run elsewhere.
		return decideOnNode(have, want, now).withRecheck(wait)
	}
	untilOldEnough := RecreateInterval - now.Sub(have.CreationTimestamp.Time)
	if wait > 0 || untilOldEnough > 0 {
		return decideOnNode(have, want, now).withRecheck(max(wait, untilOldEnough))
	}
	return Decision{Action: ForceRecreate, Reason: node.Reason}
}

// withRecheck returns the decision with a reconcile after wait at the latest. It ignores a wait that is already over.
func (d Decision) withRecheck(wait time.Duration) Decision {
	if wait > 0 {
		d.After = Earliest(d.After, wait)
	}
	return d
}

// timeUntilLost returns how long to wait before a pod on a lost node is checked again. The result is 0 or negative once the pod itself
// counts as lost: the node has been lost for NodeLostAfter, and the pod has also been unresponsive for that long.
func timeUntilLost(node NodeHealth, unresponsiveFor time.Duration, now time.Time) time.Duration {
	wait := NodeLostAfter - now.Sub(node.Since)
	if remaining := NodeLostAfter - unresponsiveFor; remaining > 0 {
		// Poll, because no event reports whether the pod still responds.
		wait = max(wait, min(remaining, responseCheck))
	}
	return wait
}

// pinnedAsWanted reports whether a pod is the probe of a Controller on the wanted node. It cannot run on another node.
func pinnedAsWanted(have, want *corev1.Pod) bool {
	pinned := podspec.IsOurs(want, podspec.Controller) && have.DeletionTimestamp == nil
	asWanted := SameOwner(have, want) && SameSpec(have, want)
	return pinned && asWanted
}

// SameOwner reports whether two pods have the same owner, or both have none. A new object with the name of a deleted one is another owner.
func SameOwner(a, b *corev1.Pod) bool {
	uid := func(pod *corev1.Pod) types.UID {
		if owner := metav1.GetControllerOf(pod); owner != nil {
			return owner.UID
		}
		return ""
	}
	return uid(a) == uid(b)
}

// decideOnNode is Decide for a pod that does not have to leave a lost node.
func decideOnNode(have, want *corev1.Pod, now time.Time) Decision {
	switch {
	case have.DeletionTimestamp != nil:
		return Decision{Action: Wait, Reason: "the pod is being deleted"}
	case have.Status.Phase == corev1.PodFailed || have.Status.Phase == corev1.PodSucceeded:
		if wait := RecreateInterval - now.Sub(have.CreationTimestamp.Time); wait > 0 {
			return Decision{Action: Keep, After: wait}
		}
		reason := fmt.Sprintf("the pod ended with phase %s", have.Status.Phase)
		if have.Status.Reason != "" {
			reason += ", reason " + have.Status.Reason
		}
		return Decision{Action: Recreate, Reason: reason}
	case !SameOwner(have, want):
		return Decision{Action: Recreate, Reason: "the pod has another owner"}
	case !SameSpec(have, want):
		return Decision{Action: Recreate, Reason: "the pod's spec changed"}
	case podspec.WantedSizeOf(have) < podspec.SizeOf(want) && have.Status.Phase == corev1.PodPending:
		return Decision{Action: Recreate, Reason: "the pod is too small, and has not started yet"}
	case podspec.SizeOf(have) < podspec.SizeOf(want) && isOutOfMemory(have):
		// On a full node, the kernel prefers to kill programs with small requests. It would kill this one after each restart.
		return Decision{Action: Recreate, Reason: "the pod is too small, and its process was killed for lack of memory"}
	case AvoidsOtherNodes(have, want):
		return Decision{Action: Recreate, Reason: "the pod finds no node, and may use other nodes now"}
	case have.Annotations[podspec.ConfigHashAnnotation] != want.Annotations[podspec.ConfigHashAnnotation]:
		return Decision{Action: Patch, Reason: "the configuration changed"}
	default:
		return Decision{Action: Keep}
	}
}

// isOutOfMemory reports whether the program of a pod was killed for lack of memory, and waits for its restart.
func isOutOfMemory(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(container corev1.ContainerStatus) bool {
		last := container.LastTerminationState.Terminated
		killed := last != nil && last.Reason == "OOMKilled"
		return killed && container.State.Waiting != nil
	})
}

// Running reports whether a pod runs and is not being deleted.
func Running(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodRunning && pod.DeletionTimestamp == nil
}

// Unschedulable reports whether the scheduler found no node for the pod. A pod that waits for preempted pods has a nominated node.
func Unschedulable(pod *corev1.Pod) bool {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled {
			return c.Status == corev1.ConditionFalse && c.Reason == corev1.PodReasonUnschedulable && pod.Status.NominatedNodeName == ""
		}
	}
	return false
}

// Earliest returns the shorter of two delays. 0 means never.
func Earliest(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return cmp.Or(a, b)
	}
	return min(a, b)
}
