package failover

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// This file decides when a runtime pod gets a standby runtime, and which pods are deleted:
//   - The active runtime is normally replaced after 30 s without a report.
//   - Some Units cannot wait that long, because they must stop their equipment or watch interlocks. Their pod is overdue after 3 s or 5 s,
//     and gets an early standby runtime.

const (
	// conditionTimeout is how long a runtime may be unresponsive while it must watch interlocks or the condition completeWhen.
	conditionTimeout = 5 * time.Second
	// ResponseTimeout is how long the active runtime of any other Unit may be unresponsive. If the process only hangs, the kubelet restarts
	// it within this time.
	ResponseTimeout = 30 * time.Second
	// standbyTimeout is how long a standby runtime may be unresponsive. The limit is long, because its replacement may have the same
	// problem.
	standbyTimeout = 2 * time.Minute
	// PodCheck is the longest time between two decisions while a pod is unresponsive or has a standby runtime.
	PodCheck = 5 * time.Second
)

// Pod is what the host cluster shows of a runtime's pod.
type Pod struct {
	UID types.UID
	// Bound is true if it has a node. Ended is true if its containers have ended permanently.
	Bound, Ended, Terminating bool
	// NodeLost is true if its node has been lost for hostpods.NodeLostAfter.
	NodeLost bool
	// MustMove is true if its node is drained, or if it has another spec or size than the Unit needs.
	MustMove bool
	// OfDeletedUnit is true if it belongs to an earlier Unit with the same name.
	OfDeletedUnit bool
	// Excluded is true if the pod is unschedulable, and was created with a rule that keeps it off one node. A pod gets that rule if the
	// standby runtime before it was slow to start on that node. See PodPlan.Slow.
	Excluded bool
}

// Cause is why a pod needs a standby runtime.
type Cause string

const (
	// CauseNodeLost means that the pod is unresponsive, and its node is lost.
	CauseNodeLost Cause = "NodeLost"
	// CauseUnresponsive means that the pod has been unresponsive for too long.
	CauseUnresponsive Cause = "Unresponsive"
	// CauseOverdue means that the pod is unresponsive, and its Unit cannot wait.
	CauseOverdue Cause = "Overdue"
	// CauseUnusable means that the pod will never operate the Unit: it has stepped down or ended, or it finds no node.
	CauseUnusable Cause = "Unusable"
	// CauseMove means that the pod must move or is being deleted. It runs until the standby runtime takes over.
	CauseMove Cause = "Move"
)

// PodPlan is the part of a plan that concerns pods.
//
// For example, the active runtime A stops responding during a hold, and its standby runtime B is slow to start:
//
//	pods                       Next  Replaced  Slow  effect
//	A overdue                  -     A         -     B is created
//	A overdue, B starting      B     A         -     wait for B
//	A and B overdue            -     B         B     C is created, for another node than B
//	A and B overdue, C starts  C     B         B     B or C takes over, whichever responds first
type PodPlan struct {
	// Next is the pod that is or becomes the active runtime. If it is empty, a new pod starts.
	Next types.UID
	// Replaced is the last pod before Next that needs a standby runtime, or empty.
	Replaced types.UID
	Cause    Cause
	// CanWait is true if the replacement is not urgent, because Replaced keeps operating the Unit until then.
	CanWait bool
	// Slow is an overdue standby runtime. It stays beside the next one, and the first that responds takes over.
	Slow types.UID
	// Unresponsive are the lost and overdue pods. A new pod avoids their nodes.
	Unresponsive []types.UID
	// End are the pods to delete.
	End []types.UID
	// Recheck is the time after which this can change without an event; 0 means never.
	Recheck time.Duration
}

// planPods decides which pods of a Unit stay, and whether a new one starts.
//
// The pods form a chain, oldest first: each is the standby runtime of the one before. Those before the active runtime are replaced already.
// planPods follows the chain from the active runtime to the first pod that needs no standby runtime.
func (f facts) planPods(active types.UID) PodPlan {
	// If the active runtime has no pod, the chain begins with the oldest pod.
	first := max(slices.IndexFunc(f.pods, func(pod Pod) bool { return pod.UID == active }), 0)
	chain := f.pods[first:]

	plan := f.followChain(chain, active)
	for _, pod := range f.pods {
		if !pod.Terminating && !f.keeps(pod.UID, active, plan) {
			plan.End = append(plan.End, pod.UID)
		}
	}
	if len(chain) > 1 || plan.Next == "" {
		// Poll while a replacement is under way, because two changes cause no event:
		//   - Owner.Choose selects another runtime, so the pod that was kept for its previous choice can be deleted.
		//   - A new pod is created and deleted again while the watch of pods is broken.
		plan.Recheck = hostpods.Earliest(plan.Recheck, PodCheck)
	}
	return plan
}

// followChain returns a plan without End. It passes over the pods that need a standby runtime, and makes the first other pod Next.
func (f facts) followChain(chain []Pod, active types.UID) PodPlan {
	var plan PodPlan
	for _, pod := range f.candidates(chain, active) {
		if cause := f.standbyCause(pod, plan); cause != "" {
			plan.replace(pod, cause)
		} else {
			plan.Next = pod.UID
		}
		// No event reports the timeout, so set a timer.
		if plan.Replaced != "" || pod.awaitsContact() {
			untilOverdue := overdueLimit(f.unit) - pod.unresponsiveFor
			plan.Recheck = hostpods.Earliest(plan.Recheck, f.nextCheck(untilOverdue))
		}
		if plan.Next != "" {
			break
		}
	}
	return plan
}

// candidate is a pod that is the active runtime or comes after it.
type candidate struct {
	Pod
	// contact has no UID if the server has no session with the pod.
	contact         runtimelink.Contact
	unresponsiveFor time.Duration
	active          bool
	// hasStandby is true if a newer pod exists.
	hasStandby bool
	// leaving is true if the pod is being deleted, or an earlier plan has ordered its deletion.
	leaving bool
	// overdue is true if the Unit needs this pod at once, and the pod has been unresponsive for longer than the Unit can wait.
	overdue bool
}

// candidates adds to each pod of a chain what the server knows about it.
func (f facts) candidates(chain []Pod, active types.UID) []candidate {
	overdueAfter := overdueLimit(f.unit)
	// A pod can be overdue only while the Unit urgently needs it: the Unit cannot wait, and all older pods have ended or are overdue.
	// During StartGrace, a missing response proves nothing, because a new leader is still connecting to the runtimes.
	urgent := overdueAfter > 0 && f.uptime >= StartGrace
	all := make([]candidate, len(chain))
	for i, pod := range chain {
		contact, _ := f.contactOf(pod.UID)
		unresponsiveFor := f.timeSinceResponse(pod)
		all[i] = candidate{
			Pod:             pod,
			contact:         contact,
			unresponsiveFor: unresponsiveFor,
			active:          pod.UID == active,
			hasStandby:      i < len(chain)-1,
			leaving:         pod.Terminating || f.ending.Has(pod.UID),
			overdue:         urgent && unresponsiveFor > overdueAfter,
		}
		finished := pod.Ended || contact.Reported.SteppedDown
		if !finished && !all[i].overdue {
			urgent = false // this pod can still serve the Unit, so the newer pods have time
		}
	}
	return all
}

// standbyCause returns why a pod needs a standby runtime, or "". plan has the decisions about the older pods. The first four cases apply to
// every Unit. The others concern early standby runtimes, and come last because their number is limited.
func (f facts) standbyCause(pod candidate, plan PodPlan) Cause {
	// Early standby runtimes have a rate limit (mayStartEarly). It applies only to new pods, so an existing one may stay.
	mayHaveStandby := pod.hasStandby || f.mayStartEarly
	switch {
	case pod.unusable():
		return CauseUnusable
	case pod.NodeLost && pod.unresponsiveFor >= hostpods.NodeLostAfter:
		return CauseNodeLost
	case pod.contact.UID != "" && pod.unresponsiveFor >= pod.responseTimeout():
		return CauseUnresponsive
	case pod.MustMove || f.replacesBeforeGone(pod):
		return CauseMove
	case plan.Slow != "":
		// This pod already competes with a slow standby runtime. No third one starts.
		return ""
	case pod.Excluded:
		// The pod still avoids the node of a slow standby runtime that is gone. Replace it, because that node may be the only one.
		return CauseUnusable
	case pod.overdue && mayHaveStandby:
		return CauseOverdue
	default:
		return ""
	}
}

// unusable reports whether the plan passes over a pod that will never operate the Unit.
func (c candidate) unusable() bool {
	if c.contact.Reported.SteppedDown {
		return true
	}
	// A crashed pod is skipped only if a newer pod exists. Otherwise it becomes plan.Next, and the controller deletes it and creates it
	// again.
	crashed := c.Ended && !c.leaving
	return crashed && c.hasStandby
}

func (c candidate) responseTimeout() time.Duration {
	if c.active {
		return ResponseTimeout
	}
	return standbyTimeout
}

// awaitsContact reports whether a pod should respond, and does not. A pod without a node needs no timer: an event reports its node.
func (c candidate) awaitsContact() bool {
	shouldRespond := c.Bound && !c.Ended
	return shouldRespond && !c.contact.InContact
}

// replacesBeforeGone reports whether a pod is leaving, and its replacement starts while the pod still exists.
func (f facts) replacesBeforeGone(pod candidate) bool {
	switch {
	case !pod.leaving:
		return false
	case pod.OfDeletedUnit:
		// The Unit was deleted and created again, and this pod belongs to the old Unit. The new Unit normally waits until the pod is gone,
		// which may take runtimeapi.EndLimit. It does not wait if it already has a pod, or if it must stop its equipment.
		return pod.hasStandby || isa88.Holds(stateOf(f.unit))
	default:
		return true
	}
}

// replace records that a pod needs a standby runtime.
func (p *PodPlan) replace(pod candidate, cause Cause) {
	p.Replaced = pod.UID
	p.Cause = cause
	keepsOperating := !pod.leaving && pod.unresponsiveFor <= responseGrace
	p.CanWait = cause == CauseMove && keepsOperating
	if cause == CauseOverdue && !pod.active {
		p.Slow = pod.UID
	}
	lost := cause == CauseNodeLost || cause == CauseUnresponsive
	if lost || pod.overdue {
		p.Unresponsive = append(p.Unresponsive, pod.UID)
	}
}

// keeps reports whether a pod is the active runtime or may still become it.
func (f facts) keeps(pod, active types.UID, plan PodPlan) bool {
	if contact, _ := f.contactOf(pod); contact.Reported.SteppedDown {
		// Delete the pod at once, because the next pod may need its CPU and memory.
		return false
	}
	// The status names the pod as the active runtime, or Owner.Choose has selected it and the status is being written.
	namedOrChosen := pod == f.unit.Status.RuntimePodUID || pod == f.chosen
	switch {
	case pod == active || namedOrChosen:
		return true
	case f.ending.Has(pod):
		return false // an earlier plan has ordered the deletion, which may be under way
	case pod == plan.Next || pod == plan.Slow:
		return true
	default:
		// A pod that moves runs until the switchover.
		return pod == plan.Replaced && plan.Cause == CauseMove
	}
}

// nextCheck returns when to look at a pod again: just after it becomes overdue, but at the latest after PodCheck.
func (f facts) nextCheck(untilOverdue time.Duration) time.Duration {
	if overdueLimit(f.unit) == 0 {
		return PodCheck // the pods of this Unit never become overdue
	}
	// No pod is overdue before the end of StartGrace.
	remaining := max(untilOverdue, StartGrace-f.uptime)
	if remaining < 0 {
		return PodCheck // the limit has already passed
	}
	// Add minRecheck, so that the decision comes just after the limit.
	return min(remaining+minRecheck, PodCheck)
}

// timeSinceResponse returns how long a pod has been unresponsive. The wait for a node does not count.
func (f facts) timeSinceResponse(pod Pod) time.Duration {
	if contact, ok := f.contactOf(pod.UID); ok {
		return contact.UnresponsiveFor
	}
	if since, bound := f.uptimeAtBinding[pod.UID]; bound && !pod.Ended {
		return f.uptime - since
	}
	return 0
}

// overdueLimit returns the timeout after which a pod of the Unit is overdue, or 0 if its pods never are. A Unit cannot wait for
// ResponseTimeout while its equipment must be in the safe state, or while its conditions must be watched.
func overdueLimit(unit *v1alpha1.Unit) time.Duration {
	watchesConditions := len(unit.Spec.Interlocks) > 0 || unit.Spec.CompleteWhen != nil
	switch state := stateOf(unit); {
	case isa88.Holds(state):
		return responseGrace
	case isa88.Active(state) && watchesConditions:
		return conditionTimeout
	default:
		return 0
	}
}
