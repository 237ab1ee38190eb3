// Package failover decides which runtime of a Unit is active, when it gets a lease, when a standby runtime starts, and which pods end
// (requirement S-21). The controller "unit" stores and sends the choice, and the controller "unitruntime" creates and deletes the pods.
//
// Both ask the same Owner, which calls the pure function decide. Its table has a row for every state, also for those that only a race or a
// crash can cause. So a Unit always gets an active runtime again.
//
// The active runtime may start equipment only while it has a lease, which the server renews. In a failover, a standby runtime replaces a
// lost one. In a switchover, it replaces one that still works, without a gap. Fencing is the wait for the end of the previous lease. A
// runtime that steps down gives up its role permanently.
package failover

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

const (
	// StartGrace is the time in which a new leader connects to all runtimes. It outlasts the leases that the previous leader has granted.
	StartGrace = runtimeapi.ContactTimeout
	// responseGrace is how long a runtime may be unresponsive without any effect.
	responseGrace = wire.StaleAfter
	// minRecheck is the shortest time until the next decision.
	minRecheck = 20 * time.Millisecond
)

// Plan is the decision about the runtimes of a Unit.
type Plan struct {
	// Active is the runtime that operates the Unit. Its UID is empty if there is none. The caller must store this choice in the Unit's
	// status before it sends the choice to the runtimes.
	Active runtimelink.Contact
	// Contacts are all runtimes that the decision has seen.
	Contacts []runtimelink.Contact
	// Recheck is the time after which Active or the phase can change without an event; 0 means never.
	Recheck time.Duration

	situation situation
	phase     runtimeapi.Phase
	// unwatched is true if the server and the runtime may both have been down at some time during the run. See isWatched.
	unwatched bool
	pods      PodPlan
}

// Phase returns the phase to send to the runtimes together with a state of the Unit. PhaseUnwatched makes a newly started runtime hold the
// Unit, so it applies only to states in which the Unit runs.
func (p Plan) Phase(state isa88.State) runtimeapi.Phase {
	if p.unwatched && isa88.Holdable(state) {
		return runtimeapi.PhaseUnwatched
	}
	return p.phase
}

// facts are the input of decide.
type facts struct {
	// unit is the stored Unit.
	unit *v1alpha1.Unit
	// contacts has the state of the connection to each runtime pod and its last report, oldest pod first.
	contacts []runtimelink.Contact
	// uptime is the time since this leader started.
	uptime time.Duration
	memory
}

// situation is the state of a Unit's runtimes. "The named runtime" is the one that the Unit's status names as the active runtime.
//
// A normal Unit is steady. When runtime B replaces runtime A, the Unit typically passes through these situations:
//
//	A stops responding: revoking (A's lease runs out), failingOver (B is named), doubled (until A's pod is gone), steady
//	A moves as planned: switchingOver (B is named), movingIn (until B has accepted and A's lease has ended), steady
type situation string

const (
	// revoking: the named runtime is lost, but a lease may remain. The server stops renewing it, and waits for its end.
	revoking situation = "Revoking"
	// failingOver: the named runtime is lost, no lease remains, and another runtime responds.
	failingOver situation = "FailingOver"
	// vacant: the named runtime has ended or has given up its role (stepped down), and no other runtime responds.
	vacant situation = "Vacant"
	// movingIn: a switchover has named the runtime. It has not accepted that yet, or the previous one may have a lease.
	movingIn situation = "MovingIn"
	// fencing: the previous runtime may have a lease, or a new leader has not found the runtimes yet.
	fencing situation = "Fencing"
	// switchingOver: the named runtime responds, and a standby runtime can replace it without a gap.
	switchingOver situation = "SwitchingOver"
	// doubled: the named runtime gets a lease, but its predecessor may have stopped equipment, or may still do so, because stopping needs
	// no lease.
	doubled situation = "Doubled"
	// steady: nothing needs to change.
	steady situation = "Steady"
)

// rule is a row of the table in decide. If applies is true, active becomes or stays the active runtime, and phase is sent to the runtimes.
// Only PhaseSteady and PhaseFailover grant a lease.
type rule struct {
	situation situation
	applies   bool
	active    runtimelink.Contact
	phase     runtimeapi.Phase
}

// decide returns the plan for a Unit. The first row of the table that applies is the situation.
func decide(f facts) Plan {
	e := f.evaluate()
	table := []rule{
		// The named runtime is lost. Wait for all leases first, so that two runtimes never have one at the same time. Then name the
		// successor. In the row vacant, no runtime is active, so none gets the lease of PhaseSteady.
		{revoking, e.mustReplace() && e.anyLeaseLeft > 0, e.named, runtimeapi.PhaseFencing},
		{failingOver, e.lost() && e.hasSuccessor(), e.successor, runtimeapi.PhaseFailover},
		{vacant, e.lost() && e.health == hasEnded, runtimelink.Contact{}, runtimeapi.PhaseSteady},
		// The named runtime must wait for its lease. movingIn is the planned kind of fencing, so it comes first. A runtime that is Gone
		// gets this far only during StartGrace, when the server may not have found it yet.
		{movingIn, f.switchedTo == e.named.UID && e.takeoverPending(), e.named, runtimeapi.PhaseSwitchover},
		{fencing, e.otherLeaseLeft > 0 || e.named.Gone, e.named, runtimeapi.PhaseFencing},
		// From here on, no other runtime has a lease.
		{switchingOver, e.operates() && e.readyStandby.UID != "", e.readyStandby, runtimeapi.PhaseSwitchover},
		{doubled, e.awaitsRole() || e.predecessorRuns(), e.named, runtimeapi.PhaseFailover},
		{steady, true, e.named, runtimeapi.PhaseSteady},
	}
	row := table[slices.IndexFunc(table, func(r rule) bool { return r.applies })]
	return Plan{
		Active:    row.active,
		Contacts:  f.contacts,
		Recheck:   f.recheck(e, row.situation),
		situation: row.situation,
		phase:     row.phase,
		unwatched: !f.isWatched(),
		pods:      f.planPods(row.active.UID),
	}
}

// recheck returns the time after which another row of the table can apply without an event, or 0.
func (f facts) recheck(e evaluation, current situation) time.Duration {
	switch {
	case current == revoking:
		return e.anyLeaseLeft
	case e.otherLeaseLeft > 0:
		return e.otherLeaseLeft
	case e.inStartGrace && e.health != responding:
		return StartGrace - f.uptime // from then on, the named runtime can count as lost
	case e.health == brieflyUnresponsive && e.hasSuccessor():
		return responseGrace - e.named.UnresponsiveFor + minRecheck // just after the timeout
	default:
		return 0
	}
}

// isWatched reports whether a running Unit has been watched without a gap, by the server or by a runtime. If both were down at the same
// time, as in a power failure, the devices may have restarted unnoticed. The evidence is kept only in the memory of the two processes, so
// that a wrong clock or an old file cannot hide a gap.
func (f facts) isWatched() bool {
	if f.watched || !isa88.Holdable(stateOf(f.unit)) {
		return true
	}
	// This server cannot vouch for the whole run, so look for a runtime that still operates the Unit.
	return slices.ContainsFunc(f.contacts, func(c runtimelink.Contact) bool {
		active := f.reportsOnUnit(c) && c.Reported.IsActiveRuntime
		// A runtime reports a local decision after it has stopped the run without the server. It may have done so because it has found a
		// gap, so only a runtime without one counts.
		return active && c.Reported.LocalDecision == nil
	})
}

// contactOf returns the contact of a pod that exists, or false.
func (f facts) contactOf(pod types.UID) (runtimelink.Contact, bool) {
	for _, c := range f.contacts {
		if c.UID == pod && !c.Gone {
			return c, true
		}
	}
	return runtimelink.Contact{}, false
}

func stateOf(unit *v1alpha1.Unit) isa88.State {
	return cmp.Or(isa88.State(unit.Status.State), isa88.Idle)
}
