package records

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/siderolabs/gen/xslices"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// unit returns the records of a Unit, with causes before their effects.
func (c Change) unit() []*record {
	old, unit := versions[physical.Unit](c)
	found := c.overrides(old.Status.TimedOverrides, unit.Status.TimedOverrides)
	// command is the command that this change has executed, or empty. The following records name it as their cause.
	var command physical.UnitCommandRecord
	if finished := finishedCommand(&old.Status, &unit.Status); finished != nil {
		found = append(found, c.command(finished))
		if finished.Outcome == physical.CommandDone {
			command = *finished
		}
	}
	oldRun := OpenRun(old)
	if run := OpenRun(unit); run != "" && run != oldRun {
		found = append(found, c.runBegins(unit, &command)...)
	}
	found = append(found, runParameters(old.Status.Run, &unit.Status, &command)...)
	found = append(found, failedStop(old.Status.FailedStop, unit.Status.FailedStop)...)
	found = append(found, c.holdCauses(&old.Status, &unit.Status)...)
	if from, to := old.Status.State, unit.Status.State; isTransition(from, to) {
		found = append(found, stateRecord(from, to, unit.Status.Hold, command.ID))
	}
	if oldRun != "" && OpenRun(unit) == "" {
		// A Unit has no state only if this change has deleted it.
		finalState := cmp.Or(string(unit.Status.State), physical.ActionDeleted)
		found = append(found, &record{Type: physical.RecordRun, Action: physical.ActionEnded, Subject: finalState})
	}
	return found
}

// stateRecord returns the record of a Unit's new state. hold may be nil.
func stateRecord(from, to physical.UnitState, hold *physical.UnitHold, commandID string) *record {
	state := &record{
		Type: physical.RecordState, Action: string(to), Changes: changeOf("status.state", from, to), CorrelationID: commandID,
	}
	// Link Holding and Held to the ID of the hold, its episode, because the records of the causes of the hold have that ID too.
	holdingOrHeld := to == physical.UnitHolding || to == physical.UnitHeld
	if hold != nil && holdingOrHeld {
		state.CorrelationID = hold.Episode
	}
	return state
}

// runParameters returns the record of what a run begins or continues with, after an executed START or RESTART: its mode, its parameters,
// and the last values of its Setpoints. An automatic run without such values has none.
func runParameters(old *physical.UnitRun, status *physical.UnitStatus, command *physical.UnitCommandRecord) []*record {
	run := status.Run
	starts := command.Command == physical.CommandStart || command.Command == physical.CommandRestart
	if run == nil || !starts {
		return nil
	}
	r := &record{
		Type: physical.RecordRun, Action: physical.ActionParameters, Actor: command.Actor, CorrelationID: command.ID,
		Changes: parameterChanges(run.Parameters),
	}
	// A RESTART can change parameters. Show the previous value of each one that it has changed.
	if old != nil && command.Command == physical.CommandRestart {
		addPreviousValues(r.Changes, old.Parameters)
	}
	// List the written values, oldest first. They need no filter by role: before a Unit runs, status.writes has only Setpoints.
	for _, write := range slices.Backward(status.Writes) {
		if write.Outcome == physical.WriteDone {
			r.Changes = append(r.Changes, physical.RecordChange{Field: write.Tag, To: write.Value})
		}
	}
	if run.Manual != nil {
		r.Subject = physical.ReasonManual
		r.Until = until(run.Manual.Until)
	} else if len(r.Changes) == 0 {
		return nil
	}
	return []*record{r}
}

// addPreviousValues sets From for each parameter that had another value before.
func addPreviousValues(changes []physical.RecordChange, previous []physical.ParameterValue) {
	for _, before := range parameterChanges(previous) {
		changed := func(change physical.RecordChange) bool { return change.Field == before.Field && change.To != before.To }
		if i := slices.IndexFunc(changes, changed); i >= 0 {
			changes[i].From = before.To
		}
	}
}

func parameterChanges(parameters []physical.ParameterValue) []physical.RecordChange {
	return xslices.Map(parameters, func(parameter physical.ParameterValue) physical.RecordChange {
		return physical.RecordChange{Field: parameter.Name, To: physical.FormatNumber(parameter.Value)}
	})
}

// failedStop returns the record of the end of a failed stop, in which equipment did not stop. The runtime records the beginning.
//
// A failed stop is latched until a user sends CLEAR. Only after that does the controller remove it from the status, which is its end. A
// stop that disappears while it is still latched, as when its Unit is deleted, was never resolved, and gets no record.
func failedStop(old, stop *physical.FailedStop) []*record {
	wasCleared := old != nil && !old.Latched()
	ended := wasCleared && stop == nil
	if !ended {
		return nil
	}
	return []*record{{Type: physical.RecordHold, Action: physical.ActionEnded, Subject: old.Tag, CorrelationID: old.ID}}
}

// finishedCommand returns the command that gets its final outcome in this change, or nil. A command that waits for its execution has the
// provisional outcome Accepted. Only the last command of a Unit can wait.
func finishedCommand(old, status *physical.UnitStatus) *physical.UnitCommandRecord {
	pending := old.LastCommand
	if pending == nil || pending.Outcome != physical.CommandAccepted {
		return nil
	}
	if last := status.LastCommand; last != nil && last.ID == pending.ID {
		if last.Outcome == physical.CommandAccepted {
			return nil
		}
		return last
	}
	// The command is no longer the last one. Take only its outcome from recentCommands, because that list omits the reason. If it is not
	// there either, the status is empty because the Unit was deleted.
	finished := *pending
	finished.Outcome = physical.CommandSuperseded
	finished.Message = "the Unit was deleted before it was executed"
	if i := slices.IndexFunc(status.RecentCommands, func(r physical.UnitCommandRecord) bool { return r.ID == pending.ID }); i >= 0 {
		finished.Outcome = status.RecentCommands[i].Outcome
		finished.Message = status.RecentCommands[i].Message
	}
	return &finished
}

func (c Change) command(command *physical.UnitCommandRecord) *record {
	r := Command(command)
	r.OccurredAt = c.timeOf(command.RequestedAt)
	return r
}

// Command returns the record of a command that has its final outcome. The caller must pass it to Complete, which adds the common fields.
func Command(command *physical.UnitCommandRecord) *physical.JournalRecord {
	r := &record{
		Type: physical.RecordCommand, Action: string(command.Command), Actor: command.Actor, Reason: command.Reason,
		Override: command.Override, Outcome: string(command.Outcome), Message: command.Message, CorrelationID: command.ID,
		// Limit the parameters, because a refused, invalid request can have any number of them.
		Changes: parameterChanges(command.Parameters[:min(len(command.Parameters), maxChanges)]),
	}
	if command.Manual {
		r.Subject = physical.ReasonManual
	}
	for _, warning := range command.Warnings {
		r.Message += "; warning: " + warning.Message
	}
	return r
}

// holdCauses returns a record for each new cause of a hold.
func (c Change) holdCauses(old, status *physical.UnitStatus) []*record {
	if status.Hold == nil {
		return nil
	}
	var known []physical.UnitHoldCause
	// Skip the causes that this hold already had. An unchanged state also counts as the same hold, because after a restore from a backup
	// the hold continues under a new episode ID.
	if old.Hold != nil {
		sameHold := old.Hold.Episode == status.Hold.Episode || old.State == status.State
		if sameHold {
			known = old.Hold.Causes
		}
	}
	var found []*record
	for i, cause := range status.Hold.Causes {
		if slices.ContainsFunc(known, cause.SameAs) {
			continue
		}
		kind, object := cause.Label()
		r := &record{
			Type: physical.RecordHold, Action: physical.ActionCauseAdded, Subject: fmt.Sprintf("%s(%s)", kind, object),
			Message: cause.Message, CorrelationID: status.Hold.Episode,
		}
		// The first cause in the list is the one that began the hold.
		if i == 0 {
			r.Action = physical.ActionBegan
		}
		// For a hold by an operator, the object of the cause is the user's name.
		if cause.Cause == physical.HoldCauseOperator {
			r.Subject = string(cause.Cause)
			r.Actor = cause.Object
		}
		c.addDetectionTime(r, cause.DetectedAt, status.Hold.StartedAt)
		found = append(found, r)
	}
	return found
}

// addDetectionTime shows in the record of a cause when the cause was detected.
func (c Change) addDetectionTime(r *record, detectedAt, holdStart *metav1.Time) {
	detectedDuringHold := detectedAt != nil && !detectedAt.Before(holdStart)
	if detectedDuringHold {
		// Date the record at the detection. That time is cut to whole seconds: 10:00:00.7 is stored as 10:00:00. Use 10:00:01, so that
		// the hold never appears before the event that caused it, but use no time after this change.
		r.OccurredAt = metav1.NewMicroTime(times.Earlier(c.Time, detectedAt.Add(time.Second)))
	} else if c.predatesChange(detectedAt) {
		// The cause can be days older than the hold, so put its age into the message and do not backdate the record.
		r.Message += "; detected " + duration.HumanDuration(c.Time.Sub(detectedAt.Time)) + " earlier"
	}
}
