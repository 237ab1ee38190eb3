package records

import (
	"strings"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// overrides returns a record for each timed override that a change begins, replaces or ends. The subject of a record is the type of the
// override and its subject, such as "Bypass overfill".
func (c Change) overrides(old, updated []physical.TimedOverride) []*record {
	var found []*record
	for _, o := range old {
		if successor := findOverride(updated, o); successor != nil {
			// An override that is replaced before it expires does not end. Only its successor gets a record, below.
			if sameOverride(o, *successor) || o.ActiveAt(c.Time) {
				continue
			}
		}

		found = append(found, c.overrideEnded(o))
	}
	for _, o := range updated {
		if previous := findOverride(old, o); previous == nil || !sameOverride(*previous, o) {
			r := overrideRecord(physical.ActionBegan, o)
			r.Actor = o.Actor
			r.Reason = o.Reason
			r.Until = until(o.Until)
			found = append(found, r)
		}
	}
	return found
}

// overrideEnded returns the record of the end of an override. Its message has the cause, unless a user has ended the override directly.
func (c Change) overrideEnded(o physical.TimedOverride) *record {
	r := overrideRecord(physical.ActionEnded, o)
	r.Actor = c.Actor

	switch {
	case !o.ActiveAt(c.Time):
		r.Message = "expired"
		r.Actor = ""
		r.OccurredAt = *until(o.Until)
	case c.New == nil:
		r.Message = "the object was deleted"
	case c.specChanged():
		r.Message = "the condition was changed"
	case c.Actor == "":
		// The server itself has ended the override before its time. It does that only after a restore from a backup.
		r.Message = "the store was restored"
	}

	return r
}

func overrideRecord(action string, o physical.TimedOverride) *record {
	return &record{Type: physical.RecordOverride, Action: action, Subject: strings.TrimSuffix(string(o.Type)+" "+o.Subject, " ")}
}

// findOverride returns the override that has the type and the subject of wanted, or nil.
func findOverride(overrides []physical.TimedOverride, wanted physical.TimedOverride) *physical.TimedOverride {
	for i, o := range overrides {
		if o.Type == wanted.Type && o.Subject == wanted.Subject {
			return &overrides[i]
		}
	}

	return nil
}

func sameOverride(a, b physical.TimedOverride) bool {
	sameRequest := a.Actor == b.Actor && a.Reason == b.Reason
	return sameRequest && a.Until.Equal(&b.Until)
}
