package records

import (
	"slices"
	"strings"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// overrides returns a record for each timed override that a change begins, replaces or ends. The subject of a record is the type of the
// override and its subject, such as "Bypass overfill".
func (c Change) overrides(old, updated []physical.TimedOverride) []*record {
	var found []*record
	for _, o := range old {
		next := indexOfOverride(updated, o)
		unchanged := next >= 0 && sameOverride(o, updated[next])
		stillActive := next >= 0 && o.ActiveAt(c.Time)
		if unchanged || stillActive {
			continue
		}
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
			// The server has no other reason to end one early.
			r.Message = "the store was restored"
		}
		found = append(found, r)
	}
	for _, o := range updated {
		if previous := indexOfOverride(old, o); previous < 0 || !sameOverride(old[previous], o) {
			r := overrideRecord(physical.ActionBegan, o)
			r.Actor = o.Actor
			r.Reason = o.Reason
			r.Until = until(o.Until)
			found = append(found, r)
		}
	}
	return found
}

func overrideRecord(action string, o physical.TimedOverride) *record {
	return &record{Type: physical.RecordOverride, Action: action, Subject: strings.TrimSuffix(string(o.Type)+" "+o.Subject, " ")}
}

func indexOfOverride(overrides []physical.TimedOverride, a physical.TimedOverride) int {
	return slices.IndexFunc(overrides, func(b physical.TimedOverride) bool { return b.Type == a.Type && b.Subject == a.Subject })
}

func sameOverride(a, b physical.TimedOverride) bool {
	sameRequest := a.Actor == b.Actor && a.Reason == b.Reason
	return sameRequest && a.Until.Equal(&b.Until)
}
