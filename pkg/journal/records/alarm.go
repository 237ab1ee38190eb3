package records

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// alarmInUnits returns the records of a change of an Alarm, once for each Unit that it affects.
func (c Change) alarmInUnits() []*record {
	old, alarm := versions[physical.Alarm](c)
	common := For(c.Object())
	before := c.affectedUnits(old)
	added := slices.DeleteFunc(c.affectedUnits(alarm), func(unit string) bool { return slices.Contains(before, unit) })
	found := c.InUnits(Complete(common, c.Time, c.alarm()...), slices.Concat(before, added))
	// A Unit that the alarm affects only from now on has no record of its beginning.
	continues := c.Old != nil && alarm.Active() && alarm.Status.OccurrenceID == old.Status.OccurrenceID
	if continues && len(added) > 0 {
		found = append(c.InUnits(Complete(common, c.Time, alarmRecord(physical.ActionActive, alarm)), added), found...)
	}
	return found
}

// affectedUnits returns the sorted Units that an Alarm or its consequences are about, directly or through a device.
func (c Change) affectedUnits(alarm *physical.Alarm) []string {
	var units []string
	for _, affected := range append([]physical.AlarmConsequence{{Source: alarm.Spec}}, alarm.Status.Consequences...) {
		switch affected.Source.Kind {
		case "Unit":
			units = append(units, affected.Source.Name)
		case "IOModule":
			for _, unit := range c.UnitsOf(types.NamespacedName{Namespace: alarm.Namespace, Name: affected.Source.Name}) {
				units = append(units, unit.Name)
			}
		}
	}
	slices.Sort(units)
	return slices.Compact(units)
}

// alarmRecord returns a record that is filed under the object that an Alarm is about, and not under the Alarm itself.
func alarmRecord(action string, alarm *physical.Alarm) *record {
	return &record{
		Type: physical.RecordAlarm, Action: action, Object: &physical.RecordObject{Kind: alarm.Spec.Kind, Name: alarm.Spec.Name},
		Subject: subjectOf(alarm.Spec), Priority: alarm.Status.Priority, Message: alarm.Status.Summary,
		CorrelationID: alarm.Status.OccurrenceID,
	}
}

// alarm returns the records of a change of an Alarm: its beginning and end, and what operators did with it.
func (c Change) alarm() []*record {
	old, alarm := versions[physical.Alarm](c)
	var found []*record
	add := func(action string, of *physical.Alarm) *record {
		r := alarmRecord(action, of)
		found = append(found, r)
		return r
	}
	if c.New == nil {
		if c.Actor != "" {
			add(physical.ActionDeleted, old).Actor = c.Actor
		} else if old.Active() {
			// The server deletes an active Alarm only when the Alarm of its cause suppresses it.
			add(physical.ActionSuppressed, old)
		}
		return found
	}

	// An Alarm object is reused. It gets a new occurrence ID each time that the alarm begins.
	began := alarm.Status.OccurrenceID != old.Status.OccurrenceID
	if began {
		// The alarm has begun again before the end of its previous occurrence was stored. Record that end first.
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
		// Drop the records of the beginning and the end, because the runtime already writes them for the alarm of a tag.
		found = nil
	}

	// Shelving comes first in the switch, because unshelving also acknowledges the alarm, and that side effect gets no record of its own.
	shelf := alarm.Status.Shelf
	acknowledgement := alarm.Status.Acknowledgement
	switch {
	case shelf == nil && old.Status.Shelf != nil:
		add(physical.ActionUnshelved, alarm).Actor = c.Actor
	case !equality.Semantic.DeepEqual(shelf, old.Status.Shelf):
		r := add(physical.ActionShelved, alarm)
		r.Actor = shelf.Actor
		r.Reason = shelf.Reason
		r.Until = until(shelf.Until)
	case acknowledgement != nil && !equality.Semantic.DeepEqual(acknowledgement, old.Status.Acknowledgement):
		r := add(physical.ActionAcknowledged, alarm)
		r.Actor = acknowledgement.Actor
		r.Reason = acknowledgement.Reason
	}
	return found
}

// subjectOf returns a text such as "tank/level HighHigh" or "Held". No other alarm of the object has it.
func subjectOf(source physical.AlarmSpec) string {
	return strings.TrimSpace(cmp.Or(source.Tag, source.Interlock) + " " + cmp.Or(string(source.Limit), source.Reason))
}
