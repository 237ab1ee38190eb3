package failover

import (
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeclient"
)

// Owner makes all decisions about runtimes, one at a time. It remembers what its callers are about to do, so it never ends the pod that it
// has chosen, and never chooses a pod that it has ended. Its methods do not wait for the network or the store.
type Owner struct {
	// Changes has the Units whose pods need a new plan at once.
	Changes work.Topic[types.NamespacedName]

	contacts func(types.NamespacedName) []runtimelink.Contact
	uptime   func() time.Duration

	mu    sync.Mutex
	units map[types.NamespacedName]*record
}

// memory is what a leader knows about a Unit's runtimes besides the status and the contacts. A new leader is safe without it.
type memory struct {
	// chosen is the active runtime of the last Choose. The status may name it at any moment.
	chosen types.UID
	// switchedTo is the active runtime until its switchover has ended.
	switchedTo types.UID
	// watched is true once the leader knows that the run has been watched without a gap.
	watched bool

	// pods and mayStartEarly are the arguments of the last PlanPods.
	pods          []Pod
	mayStartEarly bool
	// ending has the pods that a plan has ended.
	ending sets.Set[types.UID]
	// boundAt has the uptime at which each pod was first seen on a node. The times in a pod come from other clocks.
	boundAt map[types.UID]time.Duration
}

// record is all that the Owner keeps about one Unit.
type record struct {
	memory
	uid types.UID
	// unit is the argument of the last Choose, or nil. It can be newer than the caches.
	unit *v1alpha1.Unit
	// trouble is what the last Choose has found. New trouble is published in Changes.
	trouble trouble
}

// trouble describes a Unit whose active runtime does not operate. For other Units it is the zero value.
type trouble struct {
	situation situation
	// patience is the result of earlyStandbyDelay.
	patience time.Duration
}

// NewOwner returns an Owner. uptime returns the time since the controllers started.
func NewOwner(contacts func(types.NamespacedName) []runtimelink.Contact, uptime func() time.Duration) *Owner {
	return &Owner{contacts: contacts, uptime: uptime, units: map[types.NamespacedName]*record{}}
}

// Choose returns the active runtime and the phase. The caller stores the choice, and then sends it. It must not call Choose for the same
// Unit in between.
func (o *Owner) Choose(unit *v1alpha1.Unit) Plan {
	plan, changed := o.choose(unit)
	if changed {
		o.Changes.Publish(work.Key(unit))
	}
	return plan
}

func (o *Owner) choose(unit *v1alpha1.Unit) (plan Plan, changed bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	r := o.recordOf(unit)
	plan = decide(facts{unit, o.contacts(work.Key(unit)), o.uptime(), r.memory})
	r.unit = unit
	r.chosen = plan.Active.UID
	r.watched = !plan.unwatched
	r.switchedTo = ""
	if plan.phase == runtimeapi.PhaseSwitchover {
		r.switchedTo = plan.Active.UID
	}
	before := r.trouble
	r.trouble = trouble{}
	operates := plan.Active.InContact && !plan.Active.Reported.SteppedDown
	// At first, a new leader has no contact with any runtime. Reporting that would reconcile the pods of each Unit a second time.
	if !operates && o.uptime() >= StartGrace {
		r.trouble = trouble{plan.situation, earlyStandbyDelay(unit)}
	}
	inTrouble := r.trouble != trouble{}
	return plan, inTrouble && r.trouble != before
}

// PlanPods returns which pods of a Unit start and end. The pods are oldest first. mayStartEarly is false if the quota of early standby
// runtimes is used up.
func (o *Owner) PlanPods(unit *v1alpha1.Unit, pods []Pod, mayStartEarly bool) PodPlan {
	o.mu.Lock()
	defer o.mu.Unlock()
	r := o.recordOf(unit)
	// Use the Unit from the last Choose if the caller's cache is older.
	if r.unit != nil && runtimeclient.RevisionOf(r.unit) > runtimeclient.RevisionOf(unit) {
		unit = r.unit
	}
	contacts := o.contacts(work.Key(unit))
	// Forget the pods that no longer exist, and record when a pod is first seen on a node.
	exist := sets.New[types.UID]()
	for _, c := range contacts {
		exist.Insert(c.UID)
	}
	boundAt := map[types.UID]time.Duration{}
	for _, pod := range pods {
		exist.Insert(pod.UID)
		if since, known := r.boundAt[pod.UID]; known {
			boundAt[pod.UID] = since
		} else if pod.Bound {
			boundAt[pod.UID] = o.uptime()
		}
	}
	r.pods = pods
	r.mayStartEarly = mayStartEarly
	r.boundAt = boundAt
	r.ending = r.ending.Intersection(exist)
	plan := decide(facts{unit, contacts, o.uptime(), r.memory}).pods
	r.ending.Insert(plan.End...)
	return plan
}

// Forget removes the memory of a deleted Unit.
func (o *Owner) Forget(unit types.NamespacedName) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.units, unit)
}

// recordOf returns the record of a Unit. The caller holds mu.
func (o *Owner) recordOf(unit *v1alpha1.Unit) *record {
	r := o.units[work.Key(unit)]
	if r == nil || r.uid != unit.UID {
		r = &record{uid: unit.UID}
		o.units[work.Key(unit)] = r
	}
	return r
}
