package alarms

import (
	"cmp"
	"math"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/physical/validation"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/reading"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// limits are the settings of a tag's alarm.
type limits struct {
	low, high, deadband float64
	delay               time.Duration
	priority            v1alpha1.AlarmPriority
	response            string
	whileRunning        bool
}

func limitsOf(alarm *v1alpha1.TagAlarm) limits {
	return limits{
		low:          ptr.Deref(alarm.Low, math.Inf(-1)),
		high:         ptr.Deref(alarm.High, math.Inf(1)),
		deadband:     ptr.Deref(alarm.Deadband, 0),
		delay:        ptr.Deref(alarm.Delay, metav1.Duration{}).Duration,
		priority:     cmp.Or(alarm.Priority, v1alpha1.AlarmLow),
		response:     alarm.Response,
		whileRunning: alarm.When == v1alpha1.AlarmWhileRunning,
	}
}

// position is where a value is relative to the limits of an alarm.
type position uint8

const (
	notMeasured position = iota
	inside
	below
	above
	// bad is a measurement of Bad quality. It counts as outside the limits.
	bad
)

// positionOf returns the position of a value. A value that was outside must pass the deadband before it is inside again.
func (l limits) positionOf(value float64, previous position) position {
	switch {
	case value < l.low:
		return below
	case value > l.high:
		return above
	case previous == below && value < sum(l.low, l.deadband), previous == above && value > sum(l.high, -l.deadband):
		return previous
	default:
		return inside
	}
}

// sum adds decimals: 0.1 + 0.2 is 0.3, not 0.30000000000000004.
func sum(a, b float64) float64 { return driver.NewScaling(1, b).ScaleFloat(a, 64, 0) }

// alarm decides whether a tag has an alarm.
//
//	value    inside | outside ........ | inside .........
//	delay           |--------|         |--------|
//	active                   |~~~~~~~~~~~~~~~~~~|
//	since           ^
type alarm struct {
	limits limits
	// position is that of the last measurement, and movedAt is when it left the limits or came back.
	position position
	movedAt  time.Time
	// lastValue is the position of the last value that was not Bad.
	lastValue position

	active bool
	// unlisted is true from the beginning of an alarm until it was in the list. So a short alarm is not lost.
	unlisted bool
	// since is when the value left the limits.
	since time.Time
	// exceeded is the last position outside the limits. It is notMeasured for an alarm that the former runtime began. Its reason and
	// message are then those of former.
	exceeded position
	former   runtimeapi.Alarm
}

// record records a value that was requested at a time. It reports whether the alarm changed.
func (a *alarm) record(value float64, at time.Time) bool {
	a.lastValue = a.limits.positionOf(value, a.lastValue)
	return a.move(a.lastValue, at)
}

// recordChange records a change that happened after a time, between two values. It can only begin an alarm without a delay.
func (a *alarm) recordChange(value float64, after time.Time) {
	if a.position == inside && a.limits.delay == 0 && !after.Before(a.movedAt) {
		a.record(value, after)
	}
}

// move records the position of a measurement. It reports whether the alarm changed.
func (a *alarm) move(now position, at time.Time) bool {
	if a.position == notMeasured || (a.position == inside) != (now == inside) {
		a.movedAt = at
	}
	a.position = now
	switch outside := now != inside; {
	case now == bad && a.active:
		// The operator still needs to know which limit was exceeded.
		return false
	case outside && a.active:
		changed := a.exceeded != now
		a.exceeded = now
		return changed
	case outside == a.active || !a.decided(at):
		return false
	case outside:
		a.active = true
		a.unlisted = true
		a.since = a.movedAt
		a.exceeded = now
	default:
		a.active = false
	}
	return true
}

// decided reports whether the last values were inside the limits, or outside, for the delay.
func (a *alarm) decided(at time.Time) bool {
	return a.position != notMeasured && at.Sub(a.movedAt) >= a.limits.delay
}

// resume continues an alarm of the former runtime, unless this one has already decided that the value is inside the limits.
func (a *alarm) resume(former runtimeapi.Alarm, now time.Time) {
	switch {
	case a.active:
		a.since = former.Since
	case !a.decided(now):
		a.active = true
		a.since = former.Since
		a.exceeded = notMeasured
		a.former = former
	}
}

// setLimits applies new limits. If the current value is inside them, the alarm ends at once. Otherwise the next values decide.
func (a *alarm) setLimits(l limits, current values.Current) {
	if a.limits == l {
		return
	}
	a.limits = l
	a.position = notMeasured
	if current.HasNumber && l.positionOf(current.Number, a.lastValue) == inside {
		a.end()
	}
}

// end ends the alarm. Later values begin a new one.
func (a *alarm) end() { *a = alarm{limits: a.limits} }

// reason returns the kind of an active alarm.
func (a *alarm) reason() string {
	switch a.exceeded {
	case notMeasured:
		return a.former.Reason
	case bad:
		return v1alpha1.ReasonBadMeasurement
	default:
		return v1alpha1.ReasonOutsideLimits
	}
}

// describe names the limit that the tag exceeds.
func (a *alarm) describe(current values.Current) string {
	_, isBool := current.Raw.(bool)
	withUnit := func(text string, limit float64) string {
		return validation.Cut(strings.TrimSpace(text + " " + reading.FormatReal(limit, 64) + " " + current.Unit))
	}
	switch {
	case a.exceeded == notMeasured:
		return validation.Cut(a.former.Message)
	case a.exceeded == bad:
		return "bad measurement"
	case isBool:
		return strconv.FormatBool(a.exceeded == above)
	case a.exceeded == below:
		return withUnit("below", a.limits.low)
	default:
		return withUnit("above", a.limits.high)
	}
}
