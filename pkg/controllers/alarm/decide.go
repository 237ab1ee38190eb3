package alarm

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

// This file compares the root causes of a namespace with its stored Alarms, and returns the writes that make them agree. Each source has
// one Alarm.

const (
	// maxInstruction and maxDetails are lengths in characters.
	maxInstruction, maxDetails = 512, 1024
	// maxConsequences is the number of consequences that an Alarm lists.
	maxConsequences = 20
	// maxNamedUnits is the number of held Units that an instruction names.
	maxNamedUnits = 5
	// maxJoinedMessages is the number of causes or alarms that one message lists.
	maxJoinedMessages = 8
	// orphanCleanupThreshold is the number of Alarms in a namespace above which the ended Alarms of deleted Units are removed without an
	// acknowledgement.
	orphanCleanupThreshold = 2 * budgetHigh
)

// change is the next write for a source.
type change struct {
	source v1alpha1.AlarmSpec
	// stored is the present Alarm. If it is nil, the write creates the Alarm.
	stored *v1alpha1.Alarm
	// status is the status to write. If it is nil, the write deletes the Alarm.
	status *v1alpha1.AlarmStatus
	// newOccurrenceOf is set if the write stores a new occurrence. It is the root cause to mark as handled when the write has succeeded.
	// absorbedBy is set if the write deletes the Alarm of a consequence. It is the root cause that lists the consequence from now on.
	newOccurrenceOf, absorbedBy *rootCause
}

// rank returns the priority of the Alarm as a number for sorting. A lower rank is written first.
func (c change) rank() int {
	if c.status != nil {
		return c.status.Priority.Rank()
	}
	return c.stored.Status.Priority.Rank()
}

// decide returns the next write for each source that needs one, the most urgent first. It marks the conditions that are handled.
func (c *Controller) decide(
	e *evaluation, rootCauses []*rootCause, all alarmConditions, stored map[v1alpha1.AlarmSpec]*v1alpha1.Alarm,
) []change {
	var changes []change
	startGraceLeft := c.startedAt.Add(startGrace).Sub(e.now)
	for _, rc := range rootCauses {
		changes = append(changes, c.decideRootCause(e, rc, startGraceLeft)...)
	}
	// End or delete the stored Alarms that have no write so far, if their fault is over.
	withoutWrite := maps.Clone(stored)
	for _, next := range changes {
		delete(withoutWrite, next.source)
	}
	tooManyStored := len(stored) > orphanCleanupThreshold
	for _, source := range slices.SortedFunc(maps.Keys(withoutWrite), compareSources) {
		alarm := stored[source]
		switch status := statusAfterEnd(alarm, all[source], e.now); {
		case status != nil:
			changes = append(changes, change{source: source, stored: alarm, status: status})
		case isa18.Normal(alarm):
			// The Alarm no longer needs attention.
			changes = append(changes, deletionOf(alarm))
		case tooManyStored && e.isOrphaned(alarm):
			// Delete the Alarm without an acknowledgement. NotSafe is exempt from the budget, so Units that are created and deleted again
			// could otherwise fill the store.
			changes = append(changes, deletionOf(alarm))
		}
	}
	slices.SortStableFunc(changes, func(a, b change) int { return a.rank() - b.rank() })
	return changes
}

// decideRootCause returns the writes for a root cause and its consequences, and records whether the root cause is handled.
func (c *Controller) decideRootCause(e *evaluation, rc *rootCause, startGraceLeft time.Duration) []change {
	var changes []change
	if rc.needsNewOccurrence() {
		// The root cause counts as handled only after the write has succeeded.
		rc.handled = false
		changes = append(changes, change{source: rc.source, stored: rc.stored, status: new(rc.begin(c.NewID)), newOccurrenceOf: rc})
	} else {
		rc.markHandled()
		if status, needsWrite := rc.pendingUpdate(e, startGraceLeft); needsWrite {
			changes = append(changes, change{source: rc.source, stored: rc.stored, status: &status})
		}
	}
	// Delete the separate Alarms of the consequences, because the Alarm of the root cause lists them.
	for _, cond := range rc.consequences {
		if cond.hasActiveAlarm() {
			changes = append(changes, change{source: cond.source, stored: cond.stored, absorbedBy: rc})
		}
	}
	return changes
}

func deletionOf(alarm *v1alpha1.Alarm) change { return change{source: alarm.Spec, stored: alarm} }

// isOrphaned reports whether an Alarm has ended, and belongs to a deleted Unit.
func (e *evaluation) isOrphaned(alarm *v1alpha1.Alarm) bool {
	ofDeletedUnit := alarm.Spec.Kind == isa18.KindUnit && e.Units.Get(e.namespace, alarm.Spec.Name) == nil
	return ofDeletedUnit && !alarm.Active()
}

// pendingUpdate returns the present status of an occurrence that is already stored, and whether to write it now.
// startGraceLeft is positive while the controller has only just started.
func (rc *rootCause) pendingUpdate(e *evaluation, startGraceLeft time.Duration) (status v1alpha1.AlarmStatus, needsWrite bool) {
	status = rc.refresh()
	switch {
	case rc.ended():
		return status, false // decide writes the end, with statusAfterEnd.
	case reflect.DeepEqual(status, rc.stored.Status):
		return status, false
	case startGraceLeft > 0 && isOnlyMilder(&status, &rc.stored.Status):
		// Delay the write, because a new leader has not found all consequences yet. If it stored the milder status now, the Alarm would
		// get worse again a moment later, and ask for a new acknowledgement.
		e.recheckIn(startGraceLeft)
		return status, false
	default:
		return status, true
	}
}

// isOnlyMilder reports whether next has the same state as stored, but fewer consequences or a lower priority.
func isOnlyMilder(next, stored *v1alpha1.AlarmStatus) bool {
	if next.State != stored.State {
		return false
	}
	return next.ConsequenceCount < stored.ConsequenceCount || next.Priority.Rank() > stored.Priority.Rank()
}

// markHandled records that a stored Alarm shows the root cause, and stands for its consequences.
func (rc *rootCause) markHandled() {
	rc.handled = true
	for _, cond := range rc.consequences {
		cond.handled = true
		// When a cause ends, its consequences need a moment to end too. Setting suppressedBy delays their own Alarms for that moment. There
		// are two exceptions:
		//   - TooManyAlarms is no real cause. The faults that it lists only wait for capacity in the budget.
		//   - ValueLost (a device has lost a written value) is listed only after its initial wait. Until then the operator has yet to see
		//     it, so it gets no further delay.
		unseenLoss := cond.source.Reason == v1alpha1.ReasonValueLost && !cond.waitOver
		if rc.source.Reason != v1alpha1.ReasonTooManyAlarms && !unseenLoss {
			cond.suppressedBy = rc.source
		}
	}
}

// needsNewOccurrence reports whether the stored Alarm does not show this occurrence yet.
func (cond *alarmCondition) needsNewOccurrence() bool {
	if cond.stored == nil || cond.isNewOccurrence(cond.stored.Status.OccurrenceID, timeOf(cond.stored.Status.RaisedAt)) {
		return true
	}
	// An inactive Alarm normally means that the fault has come back, which is a new occurrence. But a runtime keeps reporting an occurrence
	// after its end. If the condition has an id here, it is the stored one, so such a report is only a repetition.
	storedAsEnded := cond.ended() && cond.id != ""
	return !cond.hasActiveAlarm() && !storedAsEnded
}

// statusAfterEnd returns the new status of an Alarm whose fault or shelving period has ended, and otherwise nil. cond is the condition of
// the Alarm, or nil if the rules no longer find its fault.
func statusAfterEnd(alarm *v1alpha1.Alarm, cond *alarmCondition, now time.Time) *v1alpha1.AlarmStatus {
	switch {
	case alarm.Active() && cond == nil:
		return new(end(alarm.Status, now))
	case alarm.Active() && cond.ended():
		return new(end(alarm.Status, cond.until))
	case alarm.Status.Shelf != nil && !now.Before(alarm.Status.Shelf.Until.Time):
		return new(isa18.Expire(alarm.Status, now))
	default:
		return nil
	}
}
