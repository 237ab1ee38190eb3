// Package failover decides which runtime of a Unit is active, when it gets a lease, when a standby runtime starts, and which pods end
// (requirement S-21). The controller unit stores and sends the choice, and the controller unitruntime creates and deletes the pods.
//
// Both ask the same Owner, which calls the pure function decide. Its table has a row for every state, also for those that only a race or a
// crash can cause. So a Unit always gets an active runtime again.
//
// The active runtime may start equipment only while it has a lease, which the server renews. In a failover, a standby runtime replaces a
// lost one. In a switchover, it replaces one that still works, without a gap. Fencing is the wait for the end of the previous lease.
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
	// toleratedSilence is how long a runtime may be silent without any effect.
	toleratedSilence = wire.StaleAfter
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
	// unwatched is true if the run had a time without the server and without a runtime. See isWatched.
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
	// steady: nothing needs to change.
	steady situation = "Steady"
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
	s := f.survey()
	table := []rule{
		{revoking, s.mustReplace() && s.anyLease > 0, s.named, runtimeapi.PhaseFencing},
		{failingOver, s.lost() && s.hasSuccessor(), s.successor, runtimeapi.PhaseFailover},
		{vacant, s.lost() && s.health == hasEnded, runtimelink.Contact{}, runtimeapi.PhaseSteady},
		{movingIn, f.switchedTo == s.named.UID && s.takeoverPending(), s.named, runtimeapi.PhaseSwitchover},
		{fencing, s.otherLease > 0 || s.named.Gone, s.named, runtimeapi.PhaseFencing},
		{switchingOver, s.operates() && s.readyStandby.UID != "", s.readyStandby, runtimeapi.PhaseSwitchover},
		{doubled, s.isNew() || s.previousRuns(), s.named, runtimeapi.PhaseFailover},
		{steady, true, s.named, runtimeapi.PhaseSteady},
	}
	row := table[slices.IndexFunc(table, func(r rule) bool { return r.applies })]
	return Plan{
		Active:    row.active,
		Contacts:  f.contacts,
		Recheck:   f.recheck(s, row.situation),
		situation: row.situation,
		phase:     row.phase,
		unwatched: !f.isWatched(),
		pods:      f.planPods(row.active.UID),
	}
}

// recheck returns the time after which another row of the table can apply without an event, or 0.
func (f facts) recheck(s survey, current situation) time.Duration {
	switch {
	case current == revoking:
		return s.anyLease
	case s.otherLease > 0:
		return s.otherLease
	case s.inStartGrace && s.health != answering:
		return StartGrace - f.uptime
	case s.health == brieflySilent && s.hasSuccessor():
		return toleratedSilence - s.named.Silent + minRecheck
	default:
		return 0
	}
}

// health is the state of the contact with one runtime.
type health int

const (
	answering health = iota
	brieflySilent
	silentTooLong
	// hasEnded: the pod is gone, or the runtime has stepped down. It never operates again.
	hasEnded
)

func healthOf(c runtimelink.Contact) health {
	switch {
	case c.Gone || c.Reported.SteppedDown:
		return hasEnded
	case c.InContact:
		return answering
	case c.Silent > toleratedSilence:
		// Silent leaves out the time in which the server itself has stalled.
		return silentTooLong
	default:
		return brieflySilent
	}
}

// survey has what the table in decide asks about the runtimes of a Unit. Its methods describe the named runtime.
type survey struct {
	// named is the runtime that the status names as the active one, and health is its health.
	named  runtimelink.Contact
	health health
	others []runtimelink.Contact
	// inStartGrace is true while a new leader may not have connected to the named runtime yet.
	inStartGrace bool
	// successor can take over in a failover, and readyStandby in a switchover. Each has no UID if there is none.
	successor, readyStandby runtimelink.Contact
	// anyLease is the time until all leases have ended. otherLease leaves out the lease of the named runtime.
	anyLease, otherLease time.Duration
}

func (f facts) survey() survey {
	named, others := f.split()
	return survey{
		named:        named,
		health:       healthOf(named),
		others:       others,
		inStartGrace: f.uptime < StartGrace && named.UID != "",
		successor:    f.successor(named, func(runtimelink.Contact) bool { return true }),
		readyStandby: f.successor(named, func(c runtimelink.Contact) bool { return f.canSwitchOver(named, c) }),
		anyLease:     f.leaseLeft(f.contacts, named),
		otherLease:   f.leaseLeft(others, named),
	}
}

func (s survey) hasSuccessor() bool { return s.successor.UID != "" }

// lost reports whether the server no longer counts on the runtime.
func (s survey) lost() bool {
	if s.inStartGrace {
		return false
	}
	return s.health == hasEnded || s.health == silentTooLong
}

// mustReplace reports whether the runtime loses its role. A silent one keeps it while there is no successor, because it may return.
func (s survey) mustReplace() bool {
	if !s.lost() {
		return false
	}
	return s.health == hasEnded || s.hasSuccessor()
}

// accepted reports whether the runtime knows that it is the active one.
func (s survey) accepted() bool { return knowsActive(s.named, s.named.UID) }

// operates reports whether the runtime answers, and acts as the active one.
func (s survey) operates() bool { return s.health == answering && s.accepted() }

// isNew reports whether the runtime has loaded its configuration, but does not know yet that it is the active one.
func (s survey) isNew() bool { return !s.accepted() && s.named.Reported.Runtime.UID != "" }

// takeoverPending reports whether the runtime still waits for its role, or for the end of another runtime's lease.
func (s survey) takeoverPending() bool {
	if s.health == hasEnded {
		return false
	}
	return !s.accepted() || s.otherLease > 0
}

// previousRuns reports whether an older runtime still has a pod, and may act as the active one.
func (s survey) previousRuns() bool {
	return slices.ContainsFunc(s.others, func(c runtimelink.Contact) bool { return !c.Gone && mayBePrevious(c, s.named) })
}

// knowsActive reports whether a runtime has accepted a desired state that names this active runtime.
func knowsActive(c runtimelink.Contact, active types.UID) bool {
	return c.Reported.Desired != nil && c.Reported.Desired.ActiveRuntime == string(active)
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

// successor returns the oldest runtime that may follow the named one and is eligible, or the zero value.
// It prefers one whose pod is not being deleted.
func (f facts) successor(named runtimelink.Contact, eligible func(runtimelink.Contact) bool) runtimelink.Contact {
	var best runtimelink.Contact
	for _, c := range f.contacts {
		if !f.mayFollow(c, named) || !eligible(c) {
			continue
		}
		staysLonger := best.Terminating && !c.Terminating
		if best.UID == "" || staysLonger {
			best = c
		}
	}
	return best
}

// mayFollow reports whether a runtime may become the active one after the named one.
func (f facts) mayFollow(c, named runtimelink.Contact) bool {
	if c.UID == named.UID || isOlder(c, named) {
		return false
	}
	canOperate := healthOf(c) == answering && f.reportsOnUnit(c)
	return canOperate && !f.ending.Has(c.UID)
}

// reportsOnUnit reports whether a runtime has the configuration of this Unit, not of a deleted one with the same name.
func (f facts) reportsOnUnit(c runtimelink.Contact) bool {
	return c.Reported.Runtime.UID == string(f.unit.UID)
}

// isOlder reports whether a runtime was created before the named one, which has replaced it.
func isOlder(c, named runtimelink.Contact) bool { return !named.Gone && c.Compare(named) < 0 }

// mayBePrevious reports whether a runtime may still act as the active one.
func mayBePrevious(c, named runtimelink.Contact) bool {
	retired := c.Reported.SteppedDown || knowsActive(c, named.UID)
	return isOlder(c, named) && !retired
}

// leaseLeft returns the minimum time until none of the runtimes has a lease, or 0 if none has one now.
func (f facts) leaseLeft(contacts []runtimelink.Contact, named runtimelink.Contact) time.Duration {
	left := time.Duration(0)
	for _, c := range contacts {
		if !c.Reported.SteppedDown {
			left = max(left, c.LeaseLeft)
		}
		// A lease that the server still renews has not ended. That holds also after a runtime has stepped down: its program may restart.
		if c.Renewing {
			left = max(left, minRecheck)
		}
		if mayBePrevious(c, named) {
			// Assume a lease until FenceTime after this leader's start: the previous leader may have granted one during a switchover.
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
	bothKnowState := knowsState(active.Reported) && knowsState(standby.Reported)
	if !bothKnowState || active.Reported.Latch != nil {
		return false
	}
	if len(plantconfig.StepsIn(f.unit, state)) == 0 {
		return true
	}
	// The state has a sequence. Switch over only if the Unit holds, and the result of the sequence is stored.
	return isa88.Holds(state) && hasSequenceResult(&f.unit.Status)
}

// hasSequenceResult reports whether the status shows that the sequence of its state has ended.
func hasSequenceResult(status *v1alpha1.UnitStatus) bool {
	if status.Sequence == nil {
		return false
	}
	return status.Sequence.Name == status.State.Sequence() && status.Sequence.Phase != v1alpha1.SequenceRunning
}

// isWatched reports whether the server or a runtime has watched the run all the time. If both were lost, as in a power cut, the devices may
// have restarted unnoticed. Each records this only in memory, so a wrong clock or an old file cannot hide such a gap.
func (f facts) isWatched() bool {
	if f.watched || !isa88.Holdable(stateOf(f.unit)) {
		return true
	}
	return slices.ContainsFunc(f.contacts, func(c runtimelink.Contact) bool {
		active := f.reportsOnUnit(c) && c.Reported.IsActiveRuntime
		// A runtime with a latch proves nothing. It has held the Unit by itself, perhaps because it has found such a gap.
		return active && c.Reported.Latch == nil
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
