package outputs

import (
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
func (o *Outputs) idleActivity() string {
	m := &o.current
	for w, p := range m.points() {
		// Require as many readings in a row as for a lost value, so that one odd reading does not count.
		if o.differs(p, schedule.LostReadings) && !w.outOfService() {
			return p.Tag.Path() + " did not have its safe value " + physicalrules.Cut(*p.Tag.SafeValue)
		}
	}
	for _, f := range m.checkSafeWhen(o.options.Conditions.Feedback(), o.now()).supervised {
		if f.False {
			return f.PastMessage
		}
	}
	return ""
}
