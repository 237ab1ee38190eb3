package alarms

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// position is where a measurement is relative to the condition of an alarm.
type position uint8

const (
	notMeasured position = iota
	inside
	outside
)

// alarm decides whether one alarm of a tag is active: that of a limit, or that of a bad measurement.
//
//	value    inside | outside ........ | inside .........
//	delay           |--------|         |--------|
//	active                   |~~~~~~~~~~~~~~~~~~|
//	since           ^
type alarm struct {
	delay time.Duration
	// position is that of the last measurement, which has lasted since movedAt.
	position position
	movedAt  time.Time
	// normalAt is the start of the last time in which the value was inside for the delay, or zero.
	normalAt time.Time

	active bool
	// unlisted is true from the beginning of an alarm until it was in the list. So a short alarm is not lost.
	unlisted bool
	// since is when the value left the limit.
	since time.Time
	// previousMessage is that of the previous runtime, until this one has measured a value outside.
	previousMessage string
}

// move records the position of a measurement that was requested at a time.
func (a *alarm) move(now position, at time.Time) {
	if a.position != now {
		a.position = now
		a.movedAt = at
	}
	if now == outside {
		a.previousMessage = ""
	}
	switch {
	case !a.decided(at):
	case now == inside:
		a.active = false
		a.normalAt = a.movedAt
	case !a.active:
		a.active = true
		a.unlisted = true
		a.since = a.movedAt
	}
}

// decided reports whether the position has lasted for the delay.
func (a *alarm) decided(at time.Time) bool {
	return a.position != notMeasured && at.Sub(a.movedAt) >= a.delay
}

// resume continues an occurrence that a previous runtime began, unless this one has seen that it ended.
func (a *alarm) resume(previous runtimeapi.Alarm) {
	// The previous time is in whole seconds.
	endedSince := a.normalAt.After(previous.Since.Add(time.Second))
	isNormal := !a.active && a.position == inside && a.normalAt.Equal(a.movedAt)
	if endedSince || isNormal {
		return
	}
	a.active = true
	a.since = previous.Since
	if a.position != outside {
		a.previousMessage = previous.Summary
	}
}

// end ends the alarm. Later values begin a new one.
func (a *alarm) end() { *a = alarm{delay: a.delay} }

// takeListed reports whether the alarm belongs in the next list.
func (a *alarm) takeListed() bool {
	listed := a.active || a.unlisted
	a.unlisted = false
	return listed
}
