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
)

// Owner serializes the decisions of two controllers. One calls Choose to select the active runtime of a Unit, and the other calls PlanPods
// to learn which pods to create and delete. Each needs time to carry out its decision, so one could delete the pod that the other is making
// active. The Owner prevents that by remembering both decisions. Its methods do not wait for the network or the store.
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
	// chosen is the runtime that the last Choose has selected. Its pod must stay, because the caller may be writing it to the status right
	// now.
	chosen types.UID
	// switchedTo is the runtime that takes over in a planned move (switchover). It is empty at all other times.
	switchedTo types.UID
	// watched is true once it is known that the server or a runtime was up at every moment of the run. See isWatched.
	watched bool

	// pods and mayStartEarly are the arguments of the last PlanPods.
	pods          []Pod
	mayStartEarly bool
	// ending has the pods that PlanPods has ordered to be deleted. Choose does not select them as successors.
	ending sets.Set[types.UID]
	// uptimeAtBinding has the uptime at which each pod was first seen on a node. The pod's own timestamps are not used, because they come
	// from the clocks of other machines.
	uptimeAtBinding map[types.UID]time.Duration
}

// record is all that the Owner keeps about one Unit.
type record struct {
	memory
	uid types.UID
	// unit is the argument of the last Choose, or nil. It can be newer than the caches.
	unit *v1alpha1.Unit
	// replanTrigger is the value from the last Choose.
	replanTrigger replanTrigger
}

// replanTrigger has the facts that decide whether a Unit without a working runtime needs a new pod. When they change, Choose publishes the
// Unit in Changes, so that PlanPods runs at once. It is the zero value while the active runtime works.
type replanTrigger struct {
	situation situation
	// overdueAfter is how long the Unit can wait for an unresponsive runtime in its current state. See overdueLimit.
	overdueAfter time.Duration
}

// NewOwner returns an Owner. uptime returns the time since the controllers started.
func NewOwner(contacts func(types.NamespacedName) []runtimelink.Contact, uptime func() time.Duration) *Owner {
	return &Owner{contacts: contacts, uptime: uptime, units: map[types.NamespacedName]*record{}}
}

// Choose returns the active runtime and the phase. The caller stores the choice in the Unit's status, and then sends it to the runtimes. It
// must not call Choose for the same Unit in between.
func (o *Owner) Choose(unit *v1alpha1.Unit) Plan {
	plan, needsPodPlan := o.choose(unit)
	if needsPodPlan {
		o.Changes.Publish(work.Key(unit))
	}
	return plan
}

func (o *Owner) choose(unit *v1alpha1.Unit) (plan Plan, needsPodPlan bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	r := o.recordOf(unit)
	plan = decide(facts{unit, o.contacts(work.Key(unit)), o.uptime(), r.memory})
	r.unit = unit
	r.chosen = plan.Active.UID
	// Once the run is known to be watched, this server watches it itself. Later decisions then need no evidence from a runtime.
	r.watched = !plan.unwatched
	r.switchedTo = ""
	if plan.phase == runtimeapi.PhaseSwitchover {
		r.switchedTo = plan.Active.UID
	}
	before := r.replanTrigger
	r.replanTrigger = o.replanTriggerOf(unit, plan)
	lacksRuntime := r.replanTrigger != replanTrigger{}
	return plan, lacksRuntime && r.replanTrigger != before
}

// PlanPods returns which pods of a Unit to create and delete. The pods are oldest first. mayStartEarly permits a new pod after only a few
// seconds without a response. The caller uses it to limit the rate of such replacements.
func (o *Owner) PlanPods(unit *v1alpha1.Unit, pods []Pod, mayStartEarly bool) PodPlan {
	o.mu.Lock()
	defer o.mu.Unlock()
	r := o.recordOf(unit)
	// Use the Unit from the last Choose if the caller's cache is older.
	if r.unit != nil && runtimeapi.RevisionOf(r.unit) > runtimeapi.RevisionOf(unit) {
		unit = r.unit
	}
	contacts := o.contacts(work.Key(unit))
	o.rememberPods(r, pods, contacts)
	r.mayStartEarly = mayStartEarly
	plan := decide(facts{unit, contacts, o.uptime(), r.memory}).pods
	r.ending.Insert(plan.End...)
	return plan
}

// rememberPods stores the pods in a record, notes when each is first seen on a node, and forgets the pods that no longer exist. The caller
// holds mu.
func (o *Owner) rememberPods(r *record, pods []Pod, contacts []runtimelink.Contact) {
	exist := sets.New[types.UID]()
	for _, c := range contacts {
		exist.Insert(c.UID)
	}
	uptimeAtBinding := map[types.UID]time.Duration{}
	for _, pod := range pods {
		exist.Insert(pod.UID)
		if since, known := r.uptimeAtBinding[pod.UID]; known {
			uptimeAtBinding[pod.UID] = since
		} else if pod.Bound {
			uptimeAtBinding[pod.UID] = o.uptime()
		}
	}
	r.pods = pods
	r.uptimeAtBinding = uptimeAtBinding
	r.ending = r.ending.Intersection(exist)
}

func (o *Owner) replanTriggerOf(unit *v1alpha1.Unit, plan Plan) replanTrigger {
	operates := plan.Active.InContact && !plan.Active.Reported.SteppedDown
	// During StartGrace, a new leader is still connecting to the runtimes. Ignore missing responses, because they would cause a needless
	// reconcile of every Unit.
	if operates || o.uptime() < StartGrace {
		return replanTrigger{}
	}
	return replanTrigger{plan.situation, overdueLimit(unit)}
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
