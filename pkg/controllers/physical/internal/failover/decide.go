// Package failover decides which runtime of a Unit is active, when it gets a lease, when a standby runtime starts, and which pods end
// (S-21). The controller unit stores and sends the choice, and the controller unitruntime creates and deletes the pods.
//
// Both ask the same Owner, which calls the pure function decide. Its table has a row for every state, also for those that only a race or a
// crash can cause. So a Unit always gets an active runtime again.
package failover

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

const (
	// StartGrace is the time in which a new leader connects to all runtimes. It outlasts the leases that the previous leader has granted.
	StartGrace = runtimeapi.ContactTimeout
	// quiet is how long a runtime may be silent without any effect.
	quiet = wire.StaleAfter
	// minRecheck is the shortest time until the next decision.
	minRecheck = 20 * time.Millisecond
)

// Plan is the decision about the runtimes of a Unit.
type Plan struct {
	// Active is the active runtime, or has no UID. The status must name it before a desired state does.
	Active runtimelink.Contact
	// Contacts are all runtimes that the decision has seen.
	Contacts []runtimelink.Contact
	// Recheck is the time after which Active or the phase can change without an event; 0 means never.
	Recheck time.Duration

	situation situation
	phase     runtimeapi.Phase
	unwatched bool
	pods      PodPlan
}

// Phase returns the phase for a desired state with this state of the Unit.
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
	// contacts are oldest first.
	contacts []runtimelink.Contact
	// uptime is the time since this leader started.
	uptime time.Duration
	memory
}

// situation is the state of a Unit's runtimes. The named runtime is the one in the status.
type situation string

const (
	// revoking: the named runtime is lost, but a lease may remain. The server stops renewing it, and waits for its end.
	revoking situation = "Revoking"
	// failingOver: the named runtime is lost, no lease remains, and another runtime answers.
	failingOver situation = "FailingOver"
	// vacant: the named runtime has ended or stepped down, and no other answers.
	vacant situation = "Vacant"
	// movingIn: a switchover has named the runtime. It has not accepted that yet, or the previous one may have a lease.
	movingIn situation = "MovingIn"
	// fencing: the previous runtime may have a lease, or a new leader has not found the runtimes yet.
	fencing situation = "Fencing"
	// switchingOver: the named runtime answers, and a standby runtime can replace it without a gap.
	switchingOver situation = "SwitchingOver"
	// doubled: a previous runtime may have sent stop commands, or may still do so.
	doubled situation = "Doubled"
	steady  situation = "Steady"
)

// rule is a row of the table in decide.
type rule struct {
	situation situation
	applies   bool
	active    runtimelink.Contact
	phase     runtimeapi.Phase
}

// decide returns the plan for a Unit. The first row of the table that applies is the situation.
func decide(f facts) Plan {
	named, others := f.split()
	// A runtime that has stepped down never operates again.
	ended := named.Gone || named.Reported.SteppedDown
	// Neither a new leader nor one that has stalled blames a runtime for its own silence. Contact.Silent leaves out stalls.
	mayJudge := f.uptime >= StartGrace || named.UID == ""
	lost := mayJudge && (ended || (!named.InContact && named.Silent > quiet))

	successor := f.successor(named, func(runtimelink.Contact) bool { return true })
	ready := f.successor(named, func(c runtimelink.Contact) bool { return f.canSwitchOver(named, c) })
	otherLease := f.leaseLeft(others, named)
	anyLease := f.leaseLeft(f.contacts, named)
	echo := named.Reported.Desired
	accepted := echo != nil && echo.ActiveRuntime == string(named.UID)
	isNew := !accepted && named.Reported.Runtime.UID != ""
	previousRuns := slices.ContainsFunc(others, func(c runtimelink.Contact) bool { return !c.Gone && mayBePrevious(c, named) })

	table := []rule{
		{revoking, lost && (ended || successor.UID != "") && anyLease > 0, named, runtimeapi.PhaseFencing},
		{failingOver, lost && successor.UID != "", successor, runtimeapi.PhaseFailover},
		{vacant, lost && ended, runtimelink.Contact{}, runtimeapi.PhaseSteady},
		{movingIn, f.switchedTo == named.UID && !ended && (!accepted || otherLease > 0), named, runtimeapi.PhaseSwitchover},
		{fencing, otherLease > 0 || named.Gone, named, runtimeapi.PhaseFencing},
		{switchingOver, named.InContact && !ended && accepted && ready.UID != "", ready, runtimeapi.PhaseSwitchover},
		{doubled, isNew || previousRuns, named, runtimeapi.PhaseFailover},
		{steady, true, named, runtimeapi.PhaseSteady},
	}
	row := table[slices.IndexFunc(table, func(r rule) bool { return r.applies })]

	plan := Plan{Active: row.active, Contacts: f.contacts, situation: row.situation, phase: row.phase, unwatched: !f.isWatched()}
	switch {
	case row.situation == revoking:
		plan.Recheck = anyLease
	case otherLease > 0:
		plan.Recheck = otherLease
	case !mayJudge && (ended || !named.InContact):
		plan.Recheck = StartGrace - f.uptime
	case !lost && !named.InContact && successor.UID != "":
		plan.Recheck = quiet - named.Silent + minRecheck
	}
	plan.pods = f.planPods(plan.Active.UID)
	return plan
}

// split returns the named runtime and all others. If the named one has no contact, it has only its name and UID, and is Gone.
func (f facts) split() (named runtimelink.Contact, others []runtimelink.Contact) {
	named = runtimelink.Contact{Pod: f.unit.Status.RuntimePodName, UID: f.unit.Status.RuntimePodUID, Gone: true}
	for _, c := range f.contacts {
		if c.UID != named.UID {
			others = append(others, c)
		} else if !c.Gone {
			named = c
		}
	}
	return named, others
}

// successor returns the oldest runtime that may follow the named one and fits, or the zero value. It prefers one whose pod stays.
func (f facts) successor(named runtimelink.Contact, fits func(runtimelink.Contact) bool) runtimelink.Contact {
	var best runtimelink.Contact
	for _, c := range f.contacts {
		operable := c.InContact && !c.Gone && !c.Reported.SteppedDown && c.Reported.Runtime.UID == string(f.unit.UID)
		follows := c.UID != named.UID && !isOlder(c, named) && !f.ending.Has(c.UID)
		better := best.UID == "" || (best.Terminating && !c.Terminating)
		if operable && follows && better && fits(c) {
			best = c
		}
	}
	return best
}

// isOlder reports whether a runtime was created before the named one, which has replaced it.
func isOlder(c, named runtimelink.Contact) bool { return !named.Gone && c.Compare(named) < 0 }

// mayBePrevious reports whether a runtime may still act as the active one.
func mayBePrevious(c, named runtimelink.Contact) bool {
	echo := c.Reported.Desired
	knowsSuccessor := echo != nil && echo.ActiveRuntime == string(named.UID)
	return isOlder(c, named) && !c.Reported.SteppedDown && !knowsSuccessor
}

// leaseLeft returns the minimum time until none of the runtimes has a lease, or 0 if none has one now.
func (f facts) leaseLeft(contacts []runtimelink.Contact, named runtimelink.Contact) time.Duration {
	left := time.Duration(0)
	for _, c := range contacts {
		if !c.Reported.SteppedDown {
			left = max(left, c.LeaseLeft)
		}
		// This includes a runtime that has stepped down: its program may restart.
		if c.Renewing {
			left = max(left, minRecheck)
		}
		if mayBePrevious(c, named) {
			// The previous leader may have ended during a switchover.
			left = max(left, runtimelink.FenceTime-f.uptime)
		}
	}
	return left
}

// canSwitchOver reports whether a standby runtime can take over without a gap, and without the loss of a step. The reported states are not
// enough for that: the active runtime may be about to begin a sequence, or the status may not have its result yet.
func (f facts) canSwitchOver(active, standby runtimelink.Contact) bool {
	if standby.Terminating || !standby.Reported.CanReplace(active.Reported) {
		return false
	}
	if f.unit.Spec.Sequences == nil {
		return true
	}
	state := stateOf(f.unit)
	knowsState := func(r runtimeapi.ReportedState) bool { return r.Desired != nil && r.Desired.State == state }
	if !knowsState(active.Reported) || !knowsState(standby.Reported) || active.Reported.Latch != nil {
		return false
	}
	sequence := f.unit.Status.Sequence
	hasResult := sequence != nil && sequence.Name == f.unit.Status.State.Sequence() && sequence.Phase != v1alpha1.SequenceRunning
	return len(plantconfig.StepsIn(f.unit, state)) == 0 || (isa88.Holds(state) && hasResult)
}

// isWatched reports whether the server or a runtime has watched the run all the time. If both were lost, as in a power cut, the devices may
// have restarted unnoticed. Each records this only in memory, so a wrong clock or an old file cannot hide such a gap.
func (f facts) isWatched() bool {
	// A runtime that has found a gap is active too, but has a latch.
	hasWatched := func(c runtimelink.Contact) bool {
		return c.Reported.Runtime.UID == string(f.unit.UID) && c.Reported.IsActiveRuntime && c.Reported.Latch == nil
	}
	return f.watched || !isa88.Holdable(stateOf(f.unit)) || slices.ContainsFunc(f.contacts, hasWatched)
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
