package outputs

import (
	"cmp"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// In Idle, the runtime writes no Output, so people can move the equipment at its panel. This file notices such activity in two ways: an
// Output is not at its safe value, or a condition of safeWhen is false.

// differs reports whether an Output that no run has written has left its safe value, in at least the given number of readings in a row. It
// returns false if the tag cannot be read now, because the count is then outdated. The caller holds the lock.
func (o *Outputs) differs(p *schedule.Point, readings int) bool {
	if !p.Unwritten() || p.Commanded.Differences < readings {
		return false
	}
	// compared is false for a write-only tag, and for one that is configured to accept any value from the device.
	return p.Compared() && !o.options.Store.Current(p.Tag.TagKey).Status.Bad()
}

// describeMissingSafeValue returns the message for an Output that has left its safe value. It leaves out the current value, because each
// new value would cause an update of the Unit's status.
func describeMissingSafeValue(t *config.Tag) string {
	return t.Path() + " does not have its safe value " + physicalrules.Cut(*t.SafeValue)
}

// idleActivity describes the first sign that equipment in service runs, or returns "". It is reported while an interlock is tripped in
// Idle. The server keeps the description for as long as that trip lasts, even if the equipment stops, so it is in the past tense. The
// caller holds the lock.
func (o *Outputs) idleActivity() (activity string) {
	for _, s := range o.idleSigns() {
		activity = cmp.Or(activity, s.activity)
	}
	return activity
}

// idleSign is a tag that does not show a standstill. activity is "" if it shows no movement either.
type idleSign struct {
	tag      runtimeapi.TagKey
	activity string
}

// idleSigns returns the signs of the equipment in service. The caller holds the lock.
func (o *Outputs) idleSigns() (signs []idleSign) {
	m := &o.current
	for w, p := range m.points() {
		switch {
		case !p.Unwritten() || !p.Compared() || !w.stop.TakesPart():
			// The tag shows nothing about the equipment.
		case o.differs(p, schedule.LostReadings):
			// Require as many readings in a row as for a lost value, so that one odd reading does not count.
			activity := p.Tag.Path() + " did not have its safe value " + physicalrules.Cut(*p.Tag.SafeValue)
			signs = append(signs, idleSign{p.Tag.TagKey, activity})
		case !p.HasShown(p.Commanded, o.started) || o.options.Store.Current(p.Tag.TagKey).Status.Bad():
			signs = append(signs, idleSign{tag: p.Tag.TagKey})
		}
	}
	for _, f := range m.checkSafeWhen(o.options.Conditions.Feedback(), o.now()).supervised {
		if f.False {
			signs = append(signs, idleSign{f.Tag, f.PastMessage})
		} else if !f.Met {
			signs = append(signs, idleSign{tag: f.Tag})
		}
	}
	return signs
}

// checkEquipment follows each tag from a restore until its first standstill. Later activity is the work of people. The caller holds the
// lock.
func (o *Outputs) checkEquipment() *runtimeapi.EquipmentCheck {
	if m := &o.current; !m.Operates() || !m.configured() || !m.Desired.CheckEquipment {
		o.suspects = nil
		o.sawActivity = false
		return nil
	}
	check := &runtimeapi.EquipmentCheck{}
	suspects := map[runtimeapi.TagKey]string{}
	for _, s := range o.idleSigns() {
		if last, suspect := o.suspects[s.tag]; suspect || o.suspects == nil {
			suspects[s.tag] = cmp.Or(last, suspects[s.tag], s.activity)
			check.Activity = cmp.Or(check.Activity, suspects[s.tag])
		}
	}
	o.suspects = suspects
	o.sawActivity = o.sawActivity || check.Activity != ""
	check.Done = len(suspects) == 0
	if !check.Done && !o.sawActivity {
		return nil // Keep the alarm of a previous runtime until the first readings.
	}
	return check
}
