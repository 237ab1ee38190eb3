package outputs

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// outputSurvey is what all supervised Outputs show of a stop.
// It is one input of stopState. The other is safeWhen, the Unit's conditions that show that its equipment has stopped.
type outputSurvey struct {
	// missing counts the Outputs that are not known to have their hold value. pending counts those whose first attempt has not ended.
	missing, pending int
	// unanswered counts the hold values that a device has neither accepted nor refused.
	unanswered int
	// unobserved counts the Outputs that differed, and have no usable reading now.
	unobserved int
	// untrustedDevices counts the devices that are halted or exchanged.
	untrustedDevices int
	// newest is the last recent reading that contradicts a hold value, or the zero value.
	newest contradiction
	// leftAt is as in stopInputs.
	leftAt time.Time
}

// surveyOutputs compares each supervised Output with its hold value. The caller holds the lock.
func (o *Outputs) surveyOutputs() outputSurvey {
	var s outputSurvey
	if !o.drained() {
		// Count a running write as a missing hold value, because it may still change an Output.
		s.missing++
	}
	for _, w := range o.current.sortedWriters {
		c := w.catchUp()
		if w.outOfService() || w.outputs == 0 {
			continue
		}
		trusted := !isUntrusted(w.device)
		if !trusted {
			s.untrustedDevices++
		}
		for p, result := range compareAll(w.points, c) {
			if !c.skipped[p.tag.TagKey] {
				s.addState(p, result.state)
				s.addEvidence(p, trusted, c.now.Add(-c.maxAge))
			}
		}
	}
	return s
}

func (s *outputSurvey) addState(p *point, state state) {
	if !state.hasHoldValue() {
		s.missing++
	}
	if state == pending {
		s.pending++
	}
	if !p.hold.answered() {
		s.unanswered++
	}
}

// addEvidence adds the contradiction of an Output. Only a trusted device's readings since a time show a movement.
func (s *outputSurvey) addEvidence(p *point, trusted bool, since time.Time) {
	s.leftAt = times.Later(s.leftAt, p.evidence.leftAt)
	switch found := p.evidence.contradiction; {
	case found == nil:
	case !trusted || found.readAt.Before(since):
		if p.hold.difference != "" {
			s.unobserved++
		}
	case found.readAt.After(s.newest.readAt):
		s.newest = *found
	}
}

// addOutputs completes inputs that have the result of safeWhen.
func (in *stopInputs) addOutputs(s outputSurvey) {
	in.held = s.missing == 0
	in.leftAt = s.leftAt
	in.voided = in.voided || s.untrustedDevices > 0
	// A false safeWhen counts against the stop only after the devices have also answered all hold values.
	in.contradiction.delivered = in.contradiction.delivered && s.unanswered == 0
	switch {
	case in.contradiction.delivered:
		// Keep the contradiction from safeWhen, which already counts as a movement.
	case !s.newest.readAt.IsZero():
		// An Output contradicts its hold value. That it was never safe is an excuse only if safeWhen shows no movement either.
		in.contradiction = s.newest
		in.contradiction.neverSafe = s.newest.neverSafe && in.motion != motionSeen
		in.motion = motionSeen
	case in.motion != motionEnded:
		// Keep the result of safeWhen. The remaining cases only weaken motionEnded.
	case s.unobserved > 0:
		in.motion = motionUnknown
	case s.pending > 0:
		in.motion = motionPending
	}
}
