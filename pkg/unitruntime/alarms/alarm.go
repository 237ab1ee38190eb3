package alarms

import (
	"cmp"
	"time"

	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// position is the result of a measurement for one alarm: inside means normal, and outside means abnormal.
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
	// first is the value that crossed the limit, value is the last one outside it, and problem explains a bad measurement. They are empty
	// if only the previous runtime has measured them.
	first, value reading.Value
	problem      string
}

// alarm decides whether one alarm of a tag is active: that of a limit, of a state, or of a bad measurement.
//
//	value    inside | outside ........ | inside .........
//	delay           |--------|         |--------|
//	active                   |~~~~~~~~~~~~~~~~~~|
//	                ^ since            ^ until
//
// The delay applies in both directions, so a short excursion neither begins nor ends the alarm. The times of the occurrence are those at
// which the value crossed the limit, without the delay.
type alarm struct {
	delay time.Duration
	// position is the result of the last measurement.
	position position
	// measuredAt is when the last measurement was requested. movedAt is when the position last changed, which starts the delay.
	measuredAt, movedAt time.Time
	// movedBy is the value at movedAt. Only the alarm of a limit has it.
	movedBy reading.Value
	// normalAt is when the value last came inside and then stayed there for the delay, or zero. Only resume needs it.
	normalAt time.Time
	// decidedAt is the time of this runtime's first result: the beginning of the first position that lasted for the delay, or zero. Only
	// resume needs it.
	decidedAt time.Time

	active bool
	// current is the present occurrence while active is true.
	current occurrence
	// ended are the occurrences that have ended since the last take.
	ended []occurrence
}

// move records a measurement. If the position has now been the same for the delay, move begins or ends the occurrence.
func (a *alarm) move(measured position, at time.Time) {
	a.measuredAt = at
	if a.position != measured {
		a.position = measured
		a.movedAt = at
	}
	if at.Sub(a.movedAt) < a.delay {
		return
	}
	a.decidedAt = cmp.Or(a.decidedAt, a.movedAt)
	switch {
	case measured == inside:
		a.end(a.movedAt)
		a.normalAt = a.movedAt
	case !a.active:
		a.active = true
		a.current = occurrence{since: a.movedAt, first: a.movedBy}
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

// resume merges the last occurrence of the previous runtime with this runtime's own measurements. The occurrence continues unless this
// runtime has measured its end, so operators do not get the same alarm twice.
//
// A new runtime often begins as a standby, which already measures while the previous runtime is active. restarted is true if there was
// no such overlap.
func (a *alarm) resume(previous runtimeapi.Alarm, restarted bool) {
	continued := occurrence{since: previous.Since, cause: previous.Cause}
	switch {
	case !previous.Active():
		// The previous runtime has ended the occurrence. Drop this runtime's copy, which may still be waiting for the end of its delay.
		if a.current.since.Before(previous.Until) {
			a.active = false
		}
	case a.hasMeasuredEndOf(previous):
		continued.until = a.normalAt
		if restarted {
			// The value may have gone outside and back several times since the restart, and this runtime has recorded those occurrences
			// itself. End the inherited occurrence at this runtime's first result, so that it does not overlap them.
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

// hasMeasuredEndOf reports whether this runtime's measurements show that an occurrence of the previous runtime is over.
func (a *alarm) hasMeasuredEndOf(previous runtimeapi.Alarm) bool {
	// Allow a second of tolerance, because the runtimes read at different times, and a stored time is in whole seconds.
	began := previous.Since.Add(time.Second)
	if a.normalAt.After(began) {
		return true
	}
	// If the value became normal before the occurrence began, a later measurement must show that it still is.
	return a.isNormal() && a.measuredAt.After(began)
}

// isNormal reports whether the alarm is inactive, and the value has been inside for the whole delay.
func (a *alarm) isNormal() bool {
	insideForDelay := a.position == inside && a.normalAt.Equal(a.movedAt)
	return !a.active && insideForDelay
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
