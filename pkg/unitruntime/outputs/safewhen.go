package outputs

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
)

// Not every condition of safeWhen always counts: a user may bypass a broken sensor, or take a device out of service for a repair. This file
// sorts the conditions accordingly.
//
// Each condition (a conditions.Feedback) is met or false, has bad quality, or still waits for a reading or for its delay.

// safeWhenCheck is the state of safeWhen at one moment.
type safeWhenCheck struct {
	// trusted are the conditions that no user has bypassed.
	trusted []conditions.Feedback
	// bypassed has the tag paths of the bypassed conditions.
	bypassed []string
	// supervised are the trusted conditions, except those of a device that is out of service or belongs to another Unit. People may make
	// these false on purpose.
	supervised []conditions.Feedback
	// summary sums up the supervised conditions.
	summary
	// lacksSensor is true if a sensor is bypassed or out of service, so that the others cannot show the effect of stop commands.
	lacksSensor bool
}

// checkSafeWhen groups the conditions of safeWhen. The caller holds the lock.
func (m *mode) checkSafeWhen(feedback []conditions.Feedback, now time.Time) safeWhenCheck {
	var check safeWhenCheck
	for _, f := range feedback {
		if m.Desired.Bypassed(f.Tag.Path(), now) {
			check.bypassed = append(check.bypassed, f.Tag.Path())
			check.lacksSensor = true
			continue
		}
		check.trusted = append(check.trusted, f)
		switch module := moduleOf(f); {
		case m.skipsCommands(module):
			// Another Unit commands this device, so its sensor is not supervised here.
		case m.takesPart(module):
			check.supervised = append(check.supervised, f)
		case m.writers[module] != nil:
			// The device is out of service, and is one that the Unit writes to, such as a drive. Its sensor shows the device's own
			// equipment, which has left the Unit's stop too. So the remaining equipment lacks no sensor.
		case f.False, f.BadQuality:
			// The device is out of service and is only read, such as a flow meter. So it observes the equipment of other devices, and does
			// not confirm that this equipment has stopped.
			check.lacksSensor = true
		}
	}
	check.summary = summarize(check.supervised)
	return check
}

// summary is the state of several conditions of safeWhen.
type summary struct {
	// met is true if all conditions are met, or if there are none.
	// uncertain is true if any condition is false or has bad quality. Both fields are false while a condition only waits.
	met, uncertain bool
	// contradiction is the false condition with the latest reading, or nil.
	contradiction *conditions.Feedback
	// messages describes each condition that is not met.
	messages []string
}

func summarize(feedback []conditions.Feedback) summary {
	s := summary{met: true}
	for i, f := range feedback {
		if f.Met {
			continue
		}
		s.met = false
		s.messages = append(s.messages, f.Message)
		if f.False || f.BadQuality {
			s.uncertain = true
		}
		newest := s.contradiction == nil || f.ReadAt.After(s.contradiction.ReadAt)
		if f.False && newest {
			s.contradiction = &feedback[i]
		}
	}
	return s
}

// predates reports whether a reading of the conditions is too old to show the effect of a command that was sent at sentAt. Each must be
// from visibleAt or later. The device's program must also have run since sentAt, because a stopped PLC keeps returning its last values.
func predates(feedback []conditions.Feedback, sentAt, visibleAt time.Time) bool {
	tooOld := func(f conditions.Feedback) bool {
		return f.ReadAt.Before(visibleAt) || f.Device.AliveAt().Before(sentAt)
	}
	return slices.ContainsFunc(feedback, tooOld)
}

// sensorsOf returns the conditions that read a device and are not bypassed.
func (c safeWhenCheck) sensorsOf(module string) []conditions.Feedback {
	return slices.DeleteFunc(slices.Clone(c.trusted), func(f conditions.Feedback) bool { return moduleOf(f) != module })
}

// moduleOf returns the name of the IOModule of a condition's tag, or "".
func moduleOf(f conditions.Feedback) string {
	if f.Device == nil {
		return ""
	}
	return f.Device.Module().Name
}
