package outputs

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
)

// safeWhenCheck is the state of safeWhen at one moment.
// safeWhen is the Unit's list of conditions that show that its equipment has stopped. A condition is blind if it has no usable value.
type safeWhenCheck struct {
	// trusted are the conditions that are not bypassed. bypassed has the tag of each other one.
	trusted  []conditions.Feedback
	bypassed []string
	// supervised are the trusted conditions, except those of a device that is out of service or belongs to another Unit. People may make
	// these false on purpose.
	supervised []conditions.Feedback
	// summary is that of the supervised conditions.
	summary
	// lacksSensor is true if a sensor is bypassed or out of service, so that the others cannot show the effect of stop commands.
	lacksSensor bool
}

// checkSafeWhen groups the conditions of safeWhen. The caller holds the lock.
func (m *mode) checkSafeWhen(feedback []conditions.Feedback, now time.Time) safeWhenCheck {
	var check safeWhenCheck
	for _, f := range feedback {
		if m.desired.Bypassed(f.Tag.Path(), now) {
			check.bypassed = append(check.bypassed, f.Tag.Path())
			check.lacksSensor = true
			continue
		}
		check.trusted = append(check.trusted, f)
		switch module := moduleOf(f); {
		case m.skipsCommands(module):
			// Another Unit commands this device, so its sensor is not supervised here.
		case !m.outOfService(module):
			check.supervised = append(check.supervised, f)
		case m.writers[module] != nil:
			// No sensor is lacking: this one shows the equipment of a device that is out of service, and so is not part of the Unit's
			// stop.
		case f.False, f.Blind:
			check.lacksSensor = true
		}
	}
	check.summary = summarize(check.supervised)
	return check
}

// summary is the state of several conditions of safeWhen.
type summary struct {
	// met is true if all are met. doubted is true if one is false or blind.
	met, doubted bool
	// contradiction is the newest one that a Good value shows to be false, or nil.
	contradiction *conditions.Feedback
	// messages describes those that are not met.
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
		if f.False || f.Blind {
			s.doubted = true
		}
		newest := s.contradiction == nil || f.ReadAt.After(s.contradiction.ReadAt)
		if f.False && newest {
			s.contradiction = &feedback[i]
		}
	}
	return s
}

// predates reports whether a condition is too old to show the effect of a command. Either it was read too early, or the device's program
// has not shown since the command that it runs. A stopped PLC keeps returning its last values.
func predates(f conditions.Feedback, sentAt, visibleAt time.Time) bool {
	return f.ReadAt.Before(visibleAt) || f.Device.AliveAt().Before(sentAt)
}

// moduleOf returns the name of the IOModule of a condition's tag, or "".
func moduleOf(f conditions.Feedback) string {
	if f.Device == nil {
		return ""
	}
	return f.Device.Module().Name
}

// StopSensors returns the supervised tags of safeWhen after a confirmed stop. The safe state raises no alarm if one of them fails.
// So they need alarms of their own.
func (o *Outputs) StopSensors() []runtimeapi.TagKey {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.stop.state.phase != stopConfirmed {
		return nil
	}
	var tags []runtimeapi.TagKey
	for _, f := range o.current.checkSafeWhen(o.options.Conditions.Feedback(), o.now()).supervised {
		tags = append(tags, f.Tag)
	}
	return tags
}
