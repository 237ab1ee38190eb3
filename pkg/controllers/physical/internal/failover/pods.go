package failover

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

const (
	// maxBlindTime is how long the runtime of an active Unit with interlocks or completeWhen may be silent.
	maxBlindTime = 5 * time.Second
	// SilentLimit is how long the active runtime of any other Unit may be silent. The kubelet restarts a program that hangs earlier.
	SilentLimit = 30 * time.Second
	// candidateLimit is the same for a runtime that is not active. It is long, because the next one may have the same problem.
	candidateLimit = 2 * time.Minute
	// PodCheck is the longest time between two decisions while a pod is silent or has a standby runtime.
	PodCheck = 5 * time.Second
)

// Pod is what the host cluster shows of a runtime's pod.
type Pod struct {
	UID types.UID
	// Bound is true if it has a node. Ended is true if its containers have ended for good.
	Bound, Ended, Terminating bool
	// NodeLost is true if its node has been lost for hostpods.NodeLostAfter.
	NodeLost bool
	// MustMove is true if its node is drained, or if it has another spec or size than the Unit needs.
	MustMove bool
	// OfDeletedUnit is true if it belongs to an earlier Unit with the same name.
	OfDeletedUnit bool
	// Excluded is true if it finds no node, and must avoid that of a slow standby runtime.
	Excluded bool
}

// Cause is why a pod needs a standby runtime.
type Cause string

const (
	// CauseNodeLost means that the pod is silent, and its node is lost.
	CauseNodeLost Cause = "NodeLost"
	// CauseSilent means that the pod has been silent for too long.
	CauseSilent Cause = "Silent"
	// CauseOverdue means that the pod is silent, and its Unit cannot wait.
	CauseOverdue Cause = "Overdue"
	// CauseUnusable means that the pod will never operate the Unit: it has stepped down or ended, or it finds no node.
	CauseUnusable Cause = "Unusable"
	// CauseMove means that the pod must move or is being deleted. It runs until the standby runtime takes over.
	CauseMove Cause = "Move"
)

// PodPlan is the part of a plan that concerns pods.
type PodPlan struct {
	// Next is the pod that is or becomes the active runtime. If it is empty, a new pod starts.
	Next types.UID
	// Replaced is the last pod before Next that needs a standby runtime, or empty.
	Replaced types.UID
	Cause    Cause
	// CanWait is true if Replaced operates the Unit for as long as the move takes.
	CanWait bool
	// Slow is an overdue standby runtime. It stays beside the next one, and the first that answers takes over.
	Slow types.UID
	// Silent are the lost and overdue pods. A new pod avoids their nodes.
	Silent []types.UID
	// End are the pods to delete.
	End []types.UID
	// Recheck is the time after which this can change without an event; 0 means never.
	Recheck time.Duration
}

// planPods checks the pods from the active runtime on, until one needs no standby runtime. Older ones are replaced already.
func (f facts) planPods(active types.UID) PodPlan {
	var plan PodPlan
	first := max(slices.IndexFunc(f.pods, func(pod Pod) bool { return pod.UID == active }), 0)
	patience := patienceOf(f.unit)
	// urgent is true while no pod so far can do the work that the Unit needs at once.
	urgent := patience > 0 && f.uptime >= StartGrace
	for i := first; i < len(f.pods) && plan.Next == ""; i++ {
		pod := f.pods[i]
		silent := f.silenceOf(pod)
		overdue := urgent && silent > patience
		hasStandby := i < len(f.pods)-1
		contact, _ := f.contactOf(pod.UID)
		limit := candidateLimit
		if pod.UID == active {
			limit = SilentLimit
		}
		leaves := pod.Terminating || f.ending.Has(pod.UID)

		var cause Cause
		switch {
		case contact.Reported.SteppedDown, pod.Ended && hasStandby && !leaves:
			cause = CauseUnusable
		case pod.NodeLost && silent >= hostpods.NodeLostAfter:
			cause = CauseNodeLost
		case contact.UID != "" && silent >= limit:
			cause = CauseSilent
		case pod.MustMove, leaves && !pod.OfDeletedUnit:
			cause = CauseMove
		case leaves && (hasStandby || isa88.Holds(stateOf(f.unit))):
			// The runtime of a deleted Unit may take runtimeapi.EndLimit to end. Hold values do not wait for that.
			cause = CauseMove
		case pod.Excluded && plan.Slow == "":
			// The slow standby runtime is gone, and its node may be the only one.
			cause = CauseUnusable
		case overdue && plan.Slow == "" && (hasStandby || f.mayStartEarly):
			cause = CauseOverdue
			if pod.UID != active {
				plan.Slow = pod.UID
			}
		default:
			plan.Next = pod.UID
		}
		if cause != "" {
			plan.Replaced = pod.UID
			plan.Cause = cause
			plan.CanWait = cause == CauseMove && !leaves && silent <= quiet
			if overdue || cause == CauseNodeLost || cause == CauseSilent {
				plan.Silent = append(plan.Silent, pod.UID)
			}
		}
		urgent = overdue || (urgent && (pod.Ended || contact.Reported.SteppedDown))
		// Events report the end of the wait for a node.
		if plan.Replaced != "" || (pod.Bound && !pod.Ended && !contact.InContact) {
			plan.Recheck = hostpods.Earliest(plan.Recheck, f.nextCheck(patience-silent))
		}
	}
	for _, pod := range f.pods {
		if !pod.Terminating && !f.keeps(pod.UID, active, plan) {
			plan.End = append(plan.End, pod.UID)
		}
	}
	if len(f.pods)-first > 1 || plan.Next == "" {
		// No event reports that the controller unit has given up a choice, or that a new pod has come and gone while a watch was broken.
		plan.Recheck = hostpods.Earliest(plan.Recheck, PodCheck)
	}
	return plan
}

// keeps reports whether a pod is the active runtime or may still become it.
func (f facts) keeps(pod, active types.UID, plan PodPlan) bool {
	if contact, _ := f.contactOf(pod); contact.Reported.SteppedDown {
		// The next pod may need its room.
		return false
	}
	if pod == active || pod == f.unit.Status.RuntimePodUID || pod == f.chosen {
		return true
	}
	switchesOver := pod == plan.Replaced && plan.Cause == CauseMove
	return !f.ending.Has(pod) && (pod == plan.Next || pod == plan.Slow || switchesOver)
}

// nextCheck returns the time until the next decision about a pod that becomes overdue after a time.
func (f facts) nextCheck(untilOverdue time.Duration) time.Duration {
	if until := max(untilOverdue, StartGrace-f.uptime); until >= 0 && patienceOf(f.unit) > 0 {
		return min(until+minRecheck, PodCheck)
	}
	return PodCheck
}

// silenceOf returns how long a pod has been silent. A pod that waits for a node is not.
func (f facts) silenceOf(pod Pod) time.Duration {
	if contact, ok := f.contactOf(pod.UID); ok {
		return contact.Silent
	}
	if since, bound := f.boundAt[pod.UID]; bound && !pod.Ended {
		return f.uptime - since
	}
	return 0
}

// patienceOf returns the silence after which a Unit gets an early standby runtime, or 0 if it gets none.
func patienceOf(unit *v1alpha1.Unit) time.Duration {
	switch state := stateOf(unit); {
	case isa88.Holds(state):
		return quiet
	case isa88.Active(state) && (len(unit.Spec.Interlocks) > 0 || unit.Spec.CompleteWhen != nil):
		return maxBlindTime
	default:
		return 0
	}
}
