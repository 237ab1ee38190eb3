package records

import (
	"cmp"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// alarm returns the records of an Alarm. The server deletes an active one only if it is suppressed by the Alarm of its cause.
func (c Change) alarm() []*record {
	old, alarm := versions[physical.Alarm](c)
	var found []*record
	add := func(action string, of *physical.Alarm) *record {
		r := &record{
			Type: physical.RecordAlarm, Action: action, Subject: subjectOf(of.Spec),
			Priority: of.Status.Priority, Message: of.Status.Summary, CorrelationID: of.Status.OccurrenceID,
		}
		found = append(found, r)
		return r
	}
	if c.New == nil {
		if c.Actor != "" {
			add(physical.ActionDeleted, old).Actor = c.Actor
		} else if old.Active() {
			add(physical.ActionSuppressed, old)
		}
		return found
	}

	began := alarm.Status.OccurrenceID != old.Status.OccurrenceID
	if began {
		if c.Old != nil && old.Active() {
			add(physical.ActionEnded, old)
		}
		add(physical.ActionBegan, alarm).OccurredAt = c.timeOf(alarm.Status.RaisedAt)
	}
	wasActive := began || old.Active()
	if !alarm.Active() && wasActive {
		add(physical.ActionEnded, alarm).OccurredAt = c.timeOf(alarm.Status.ReturnedAt)
	}

	if alarm.Spec.Tag != "" {
		found = nil // The runtime records when the alarm of a tag begins and ends.
	}

	shelf := alarm.Status.Shelf
	seen := alarm.Status.Acknowledgement
	switch {
	case shelf == nil && old.Status.Shelf != nil:
		add(physical.ActionUnshelved, alarm).Actor = c.Actor
	case !equality.Semantic.DeepEqual(shelf, old.Status.Shelf):
		r := add(physical.ActionShelved, alarm)
		r.Actor = shelf.Actor
		r.Reason = shelf.Reason
		r.Until = until(shelf.Until)
	case seen != nil && old.Status.Acknowledgement == nil:
		r := add(physical.ActionAcknowledged, alarm)
		r.Actor = seen.Actor
		r.Reason = seen.Reason
	}
	return found
}

// subjectOf returns a text such as "tank/level HighHigh" or "Held". No other alarm of the object has it.
func subjectOf(source physical.AlarmSpec) string {
	return strings.TrimSpace(cmp.Or(source.Tag, source.Interlock) + " " + cmp.Or(string(source.Limit), source.Reason))
}
