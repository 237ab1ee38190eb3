package alarm

import (
	"math"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// This file builds the status of the Alarm for a root cause. It lists a consequence only after its on-delay (waitOver).

// begin returns the status for a new occurrence. If the fault was so short that it is already over, the status shows its end too.
func (rc *rootCause) begin(newID func() string) v1alpha1.AlarmStatus {
	var previous v1alpha1.AlarmStatus
	if rc.stored != nil {
		previous = rc.stored.Status
	}
	if rc.source.Reason == isa18.ReasonHeld {
		// Do not inherit the shelving, because the new hold may have another cause.
		previous.Shelf = nil
	}
	id, at := rc.identifyOccurrence(newID, timeOf(previous.RaisedAt))
	status := rc.describe(isa18.Begin(previous, id, at))
	// The runtime numbers its occurrences. If number 4 is stored and this is number 7, two have begun and ended between the evaluations.
	// Add them to the count, which is capped far below an overflow.
	unseen := runtimeapi.Alarm{Occurrence: rc.id}.CountSince(previous.OccurrenceID) - 1
	status.Count = min(status.Count+unseen, math.MaxInt32/2)
	if rc.ended() {
		return end(status, rc.until)
	}
	return status
}

// identifyOccurrence returns the id and the beginning of a new occurrence.
func (rc *rootCause) identifyOccurrence(newID func() string, previousBeganAt time.Time) (string, time.Time) {
	at := rc.beganAt()
	if rc.id != "" {
		return rc.id, at // The runtime of a Unit has reported the occurrence.
	}
	// A new occurrence must begin after the previous one. If the object's time does not, use the time when the fault was found.
	if !at.After(previousBeganAt) {
		at = times.Later(at, rc.foundAt)
	}
	return newID(), at
}

// refresh returns the status of a stored occurrence with its current messages and consequences.
func (rc *rootCause) refresh() v1alpha1.AlarmStatus {
	previous := rc.stored.Status
	status := rc.describe(previous)
	if rc.keepsSummary {
		status.Summary = previous.Summary
	}
	// Ask for a new acknowledgement if the situation is worse than the one that the operator has seen. A lower rank is more urgent.
	otherDanger := rc.source.Reason == v1alpha1.ReasonNotSafe && status.Summary != previous.Summary
	worse := otherDanger || status.Priority.Rank() < previous.Priority.Rank()
	if worse || rc.hidesNewFault(status.ConsequenceCount) {
		return isa18.Escalate(status)
	}
	return status
}

// hidesNewFault reports whether the root cause has gained a consequence that may be a fault of its own, and not a mere symptom. Such a
// fault must not vanish into an Alarm that the operator has already acknowledged. count is the present number of consequences.
func (rc *rootCause) hidesNewFault(count int32) bool {
	stored := &rc.stored.Status
	// If the stored list is truncated, a consequence that it lacks need not be new. Only a higher count shows a new one.
	if stored.ConsequenceCount > maxConsequences && count <= stored.ConsequenceCount {
		return false
	}
	return slices.ContainsFunc(rc.consequences, func(cond *alarmCondition) bool {
		isStored := func(c v1alpha1.AlarmConsequence) bool { return c.Source == cond.source }
		mayBeIndependent := cond.waitOver && !cond.symptomOnly
		return mayBeIndependent && !slices.ContainsFunc(stored.Consequences, isStored)
	})
}

// describe sets the messages of a status. It limits them, because they may come from a pod that a tenant has replaced.
func (rc *rootCause) describe(status v1alpha1.AlarmStatus) v1alpha1.AlarmStatus {
	status.Priority = rc.urgency
	status.Summary = notice.Printable(rc.summary, v1alpha1.MaxSummary)
	status.Instruction = notice.Printable(rc.heldUnits()+rc.instruction, maxInstruction)
	status.Details = notice.Printable(rc.details, maxDetails)
	status.Consequences = nil
	status.ConsequenceCount = 0
	for _, cond := range rc.consequences {
		if !cond.waitOver {
			continue
		}
		status.ConsequenceCount++
		if len(status.Consequences) < maxConsequences {
			status.Consequences = append(status.Consequences, v1alpha1.AlarmConsequence{
				Source: cond.source, Summary: notice.Printable(cond.summary, v1alpha1.MaxSummary), Priority: cond.priority,
			})
		}
	}
	return status
}

// heldUnits returns a sentence that names the Units whose alarm Held the root cause suppresses, or "".
func (rc *rootCause) heldUnits() string {
	// An instruction that was copied from the store has the sentence already. TooManyAlarms lists holds, but has not caused them.
	if rc.fromStore || rc.source.Reason == v1alpha1.ReasonTooManyAlarms {
		return ""
	}
	var names []string
	for _, cond := range rc.consequences {
		if cond.source.Reason == isa18.ReasonHeld {
			names = append(names, cond.source.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "This has held " + shortlist.Join(names, maxNamedUnits) + ". "
}

// end ends an occurrence. It never stores an end before the beginning, which could happen because the two times may come from different
// clocks.
func end(status v1alpha1.AlarmStatus, at time.Time) v1alpha1.AlarmStatus {
	return isa18.End(status, times.Later(at, timeOf(status.RaisedAt)))
}
