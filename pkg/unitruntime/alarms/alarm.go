package alarms

import (
	"cmp"
	"time"

	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// position is where a measurement is relative to the condition of an alarm.
type position uint8

const (
	notMeasured position = iota
	inside
	outside
)

// occurrence is one period in which an alarm is active. until is zero while the period lasts.
type occurrence struct {
	since, until time.Time
	cause        runtimeapi.AlarmCause
	// value is the last value outside the limit, and problem explains a bad measurement. Both are empty if only the previous runtime has
	// measured the occurrence.
	value   reading.Value
	problem string
}

// alarm decides whether one alarm of a tag is active: that of a limit, of a state, or of a bad measurement.
//
//	value    inside | outside ........ | inside .........
//	delay           |--------|         |--------|
//	active                   |~~~~~~~~~~~~~~~~~~|
//	                ^ since            ^ until
type alarm struct {
	delay time.Duration
	// position is the result of the last measurement, which was requested at measuredAt. The position has not changed since movedAt.
	position            position
	measuredAt, movedAt time.Time
	// normalAt is the start of the last time in which the value was inside for the delay, or zero.
	normalAt time.Time
	// decidedAt is the start of the first time in which the value was inside or outside for the delay, or zero.
	decidedAt time.Time

	active  bool
	current occurrence
	// ended are the occurrences that have ended since the last take.
	ended []occurrence
}

// move records the position of a measurement that was requested at a time.
func (a *alarm) move(now position, at time.Time) {
	a.measuredAt = at
	if a.position != now {
		a.position = now
		a.movedAt = at
	}
	if at.Sub(a.movedAt) < a.delay {
		return
	}
	a.decidedAt = cmp.Or(a.decidedAt, a.movedAt)
	switch {
	case now == inside:
		a.end(a.movedAt)
		a.normalAt = a.movedAt
	case !a.active:
		a.active = true
		a.current = occurrence{since: a.movedAt}
	}
}

// end ends the occurrence, if there is one.
func (a *alarm) end(at time.Time) {
	if a.active {
		a.active = false
		a.current.until = times.Later(at, a.current.since)
		a.ended = append(a.ended, a.current)
	}
}

// reset ends the occurrence, and forgets the measurements.
func (a *alarm) reset(at time.Time) {
	a.end(at)
	*a = alarm{delay: a.delay, ended: a.ended}
}

// resume takes over the last occurrence that the Unit's previous runtime has reported. The occurrence goes on, unless this runtime has
// measured its end. restarted is true if this runtime was never a standby, so that both never measured at the same time.
func (a *alarm) resume(previous runtimeapi.Alarm, restarted bool) {
	continued := occurrence{since: previous.Since, cause: previous.Cause}
	// Allow a second of tolerance, because the runtimes read at different times, and a stored time is in whole seconds.
	begunBy := previous.Since.Add(time.Second)
	// This runtime has measured the end of the occurrence if the value became normal after the occurrence began (endedSince). It also has
	// if the value became normal earlier, and a later measurement shows that it still is (isStillNormal).
	endedSince := a.normalAt.After(begunBy)
	insideForDelay := a.position == inside && a.normalAt.Equal(a.movedAt)
	isNormal := !a.active && insideForDelay
	isStillNormal := isNormal && a.measuredAt.After(begunBy)
	switch {
	case !previous.Active():
		// The previous runtime has ended the occurrence. Drop this runtime's copy, which may still be waiting for the end of its delay.
		if a.current.since.Before(previous.Until) {
			a.active = false
		}
	case endedSince || isStillNormal:
		continued.until = a.normalAt
		if restarted {
			// End it at this runtime's first result, because all later ones are recorded as occurrences of their own.
			continued.until = a.decidedAt
		}
		a.ended = append(a.ended, continued)
	case a.active:
		// Both runtimes see the same occurrence. Keep the beginning that operators already know.
		a.current.since = previous.Since
	default:
		a.active = true
		// This runtime has no result yet, so the occurrence goes on.
		a.current = continued
	}
}

// take returns the occurrences that have ended since the last call, and then the active one.
func (a *alarm) take() []occurrence {
	all := a.ended
	a.ended = nil
	if a.active {
		all = append(all, a.current)
	}
	return all
}
