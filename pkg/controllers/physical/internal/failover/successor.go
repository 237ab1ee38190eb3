package failover

import (
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file chooses the runtime that takes over a Unit. The parameter named is the runtime to replace, which the Unit's status names as the
// active one. The role passes only from older pods to newer pods.

// successor returns the oldest runtime that may take over and for which eligible returns true, or the zero value. It prefers a runtime
// whose pod is not being deleted.
func (f facts) successor(named runtimelink.Contact, eligible func(runtimelink.Contact) bool) runtimelink.Contact {
	var oldestTerminating runtimelink.Contact
	for _, c := range f.contacts { // oldest first
		if !f.mayFollow(c, named) || !eligible(c) {
			continue
		}
		if !c.Terminating {
			return c
		}
		if oldestTerminating.UID == "" {
			oldestTerminating = c
		}
	}
	return oldestTerminating
}

// mayFollow reports whether a runtime may become the active one after the named one.
func (f facts) mayFollow(c, named runtimelink.Contact) bool {
	if c.UID == named.UID || isOlder(c, named) {
		return false
	}
	canOperate := healthOf(c) == responding && f.reportsOnUnit(c)
	return canOperate && !f.ending.Has(c.UID)
}

// reportsOnUnit reports whether a runtime has the configuration of this Unit, not of a deleted one with the same name.
func (f facts) reportsOnUnit(c runtimelink.Contact) bool {
	return c.Reported.Runtime.UID == string(f.unit.UID)
}

// isOlder reports whether a runtime was created before the named one, which has replaced it.
func isOlder(c, named runtimelink.Contact) bool { return !named.Gone && c.Compare(named) < 0 }

// canSwitchOver reports whether a standby runtime can take over from a working runtime now.
func (f facts) canSwitchOver(active, standby runtimelink.Contact) bool {
	if standby.Terminating || !standby.Reported.CanReplace(active.Reported) {
		return false
	}
	return f.unit.Spec.Sequences == nil || f.betweenSequences(active, standby)
}

// betweenSequences reports whether no sequence of the Unit runs or is about to begin.
//
// A state such as Starting or Holding can have a sequence of steps, which a switchover must not interrupt. It is not enough that the active
// runtime reports no running sequence: it may be about to begin one, or the result of the last one may not be stored yet.
func (f facts) betweenSequences(active, standby runtimelink.Contact) bool {
	// A sequence may be about to begin if a runtime has not received the current state yet. The same is true if the active runtime reports
	// a local decision.
	state := stateOf(f.unit)
	knowsState := func(r runtimeapi.ReportedState) bool { return r.Desired != nil && r.Desired.State == state }
	bothKnowState := knowsState(active.Reported) && knowsState(standby.Reported)
	if !bothKnowState || active.Reported.LocalDecision != nil {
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
