package alarms

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// limit is a rule that divides the values of a tag into normal (inside) and abnormal (outside). There are two kinds:
//   - A threshold, such as "the level is above 90 %". It uses name, value and deadband.
//   - A list of abnormal states, such as "the fault bit is true". It uses only the field in, and its name is empty.
type limit struct {
	// name is HighHigh, High, Low or LowLow. HighHigh and LowLow are the outer limits, which are further from the normal range.
	name v1alpha1.AlarmLimit
	// value is the threshold. deadband is how far a measurement must come back from the threshold to be normal again.
	value, deadband float64
	// in has the abnormal states.
	in []string
}

func (l limit) isUpper() bool {
	return l.name == v1alpha1.LimitHigh || l.name == v1alpha1.LimitHighHigh
}

// positionOf returns whether a value is inside or outside the limit, or notMeasured if the value has the wrong type. The result depends on
// the previous position, so that noise does not switch the alarm on and off. With a high limit of 90 and a deadband of 5, a value goes
// outside above 90, and comes back inside at 85.
func (l limit) positionOf(value reading.Value, previous position) position {
	edge := l.value
	switch {
	case previous == outside && l.isUpper():
		edge = addDecimals(edge, -l.deadband)
	case previous == outside:
		edge = addDecimals(edge, l.deadband)
	}
	// Compare tests "above the edge" if Above is set, "one of the states" if In is set, and otherwise "below the edge".
	comparison := v1alpha1.TagComparison{In: l.in}
	if l.isUpper() {
		comparison.Above = &edge
	}
	switch matches, typeFits := conditions.Compare(comparison, value, edge); {
	case !typeFits:
		return notMeasured
	case matches:
		return outside
	default:
		return inside
	}
}

// addDecimals returns a + b without binary rounding errors: 0.1 + 0.2 is 0.3, not 0.30000000000000004. It borrows the decimal arithmetic of
// the drivers' scaling, and scales a as a 64-bit float with the factor 1 and the offset b.
func addDecimals(a, b float64) float64 {
	if b == 0 {
		return a
	}
	return driver.NewScaling(1, b).ScaleFloat(a, 64, 0)
}

// limitAlarm is the alarm of one limit. The embedded limit gives each value its position. The embedded alarm becomes active when the
// position has been outside for a delay, and ends when it has been inside for that delay. Setting alarm.position to notMeasured restarts
// the delay.
type limitAlarm struct {
	limit
	alarm
	// deadbandPosition is the position of the last value, which decides whether the deadband applies to the next value. It is separate from
	// alarm.position, because a restart of the delay must not switch off the deadband.
	deadbandPosition position
	// pastDeadbandAt is the last time at which the value was normal even with the deadband applied. Only resume needs it.
	pastDeadbandAt time.Time
}

// set applies the limit and the delay of a new config. If either has changed, the delay restarts. If the current value is inside the new
// limit, an active alarm ends at once, without the delay.
func (a *limitAlarm) set(l limit, delay time.Duration, current reading.Value, now time.Time) {
	if reflect.DeepEqual(a.limit, l) && a.delay == delay {
		return
	}
	a.limit = l
	a.delay = delay
	a.position = notMeasured
	if l.positionOf(current, a.deadbandPosition) == inside {
		a.reset(now)
	}
}

// resume continues an alarm of the runtime pod that this runtime replaces. restarted is true if the two never ran at the same time.
//
// The deadband needs care. With a high limit of 90 and a deadband of 5, the previous runtime saw 92, and keeps its alarm active at 88. This
// runtime has seen only 88, and has taken that as normal. So resume discards this runtime's result, unless the value has been down to 85
// since the alarm began.
func (a *limitAlarm) resume(previous runtimeapi.Alarm, restarted bool) {
	if previous.Active() && a.pastDeadbandAt.Before(previous.Since) {
		a.deadbandPosition = outside
		a.normalAt = time.Time{}
		if a.position == inside {
			a.position = notMeasured
		}
	}
	a.alarm.resume(previous, restarted)
}

func (a *limitAlarm) reset(at time.Time) {
	a.alarm.reset(at)
	a.deadbandPosition = notMeasured
}

// tagAlarms are the alarms of one tag, such as tank/level: one for each limit, and one for a bad measurement, such as a broken sensor.
type tagAlarms struct {
	tag *config.Tag
	// declared is true if the tag's spec has an alarm. Otherwise the tag is a sensor that proves a stop of the equipment (safeWhen), and
	// has only the alarm for a bad measurement.
	declared bool
	// limits has HighHigh before High, and LowLow before Low. recordValue relies on that order.
	limits []*limitAlarm
	// bad is the alarm for a bad measurement. Its position is outside while the tag has no valid value.
	bad alarm
}

// apply sets the tag of a new config. It reuses the alarms of the limits that still exist, so that an edit does not raise an active alarm
// again. current is the value of the tag, which may not exist.
func (t *tagAlarms) apply(tag *config.Tag, current reading.Value, now time.Time) {
	t.tag = tag
	// If the spec has no delay, the default is 0 for a list of states, and otherwise 10 s. A fault bit must alarm at once, but one failed
	// read of that bit must not. So compute the delay of a bad measurement from a copy of the spec without the states.
	t.bad.delay = (&v1alpha1.TagAlarm{Delay: tag.Alarm.Delay}).EffectiveDelay()
	var limits []*limitAlarm
	add := func(l limit) {
		a := cmp.Or(t.alarmOf(l.name), &limitAlarm{})
		a.set(l, tag.Alarm.EffectiveDelay(), current, now)
		limits = append(limits, a)
	}
	if len(tag.Alarm.In) > 0 {
		add(limit{in: tag.Alarm.In})
	}
	byName := physicalrules.AlarmLimits(tag.Alarm)
	for _, name := range []v1alpha1.AlarmLimit{v1alpha1.LimitHighHigh, v1alpha1.LimitHigh, v1alpha1.LimitLowLow, v1alpha1.LimitLow} {
		if value := byName[name]; value != nil {
			add(limit{name: name, value: *value, deadband: ptr.Deref(tag.Alarm.Deadband, 0)})
		}
	}
	t.limits = limits
}

// alarmOf returns the alarm of a limit, or nil if the limit is not set.
func (t *tagAlarms) alarmOf(name v1alpha1.AlarmLimit) *limitAlarm {
	if i := slices.IndexFunc(t.limits, func(a *limitAlarm) bool { return a.name == name }); i >= 0 {
		return t.limits[i]
	}
	return nil
}

// record passes a reading with a value to all alarms of the tag. A value of Uncertain quality counts for the limits, but only a Good value
// counts towards the end of a bad measurement.
func (t *tagAlarms) record(r values.Reading) {
	for _, a := range t.limits {
		if !t.recordValue(a, r.Value, r.At) {
			t.recordBad("the type of its value does not fit the alarm", "", r.At)
			return
		}
	}
	if r.Good {
		t.recordDeviceBack(r.At)
		t.bad.move(inside, r.At)
	}
}

// recordChange records a value that an OPC UA subscription has reported between two readings, such as a short spike. Such a value shows no
// duration, so it can only begin an alarm without a delay. It is ignored if it may be from before the tag became normal (movedAt), because
// it would then repeat an alarm that has ended.
func (t *tagAlarms) recordChange(change values.Reading) {
	for _, a := range t.limits {
		wasInside := a.position == inside && !change.At.Before(a.movedAt)
		if wasInside && a.delay == 0 {
			t.recordValue(a, change.Value, change.At)
		}
	}
}

// recordValue updates the alarm of one limit with a value, which can begin or end that alarm. It returns false, and changes nothing, if the
// value has the wrong type.
func (t *tagAlarms) recordValue(a *limitAlarm, value reading.Value, at time.Time) bool {
	position := a.positionOf(value, a.deadbandPosition)
	if position == notMeasured {
		return false
	}
	a.deadbandPosition = position
	pastDeadband := a.positionOf(value, outside) == inside
	if pastDeadband {
		a.pastDeadbandAt = at
	}
	a.move(position, at)
	if position == outside {
		a.current.value = value
		// While HighHigh is active, mark it as the cause of High, so that operators get one alarm instead of two. The same applies to
		// LowLow and Low. The outer limit is the first in t.limits on the same side.
		a.current.cause.Limit = ""
		first := slices.IndexFunc(t.limits, func(other *limitAlarm) bool { return other.isUpper() == a.isUpper() })
		if outer := t.limits[first]; outer != a && outer.active {
			a.current.cause.Limit = outer.name
		}
	}
	return true
}

// recordBad records that the tag has no valid value. device is the name of the IOModule if the whole device has failed, and "" if only this
// tag has.
func (t *tagAlarms) recordBad(problem, device string, at time.Time) {
	wasActive := t.bad.active
	t.bad.move(outside, at)
	// Do not blame the device for an alarm that was already active: the sensor was broken before the device failed.
	if !wasActive || device == "" {
		t.bad.current.cause.IOModule = device
		t.bad.current.problem = problem
	}
	// Restart the delay of each limit alarm that was about to end, because time without a value does not show that the value is normal.
	for _, a := range t.limits {
		if a.active && a.position == inside {
			a.position = notMeasured
		}
	}
}

// recordDeviceBack is called when the tag has a value. If a failed device has caused the bad measurement, that alarm ends without its
// delay. Otherwise the alarms of all tags of the device would outlast the device's alarm, and operators would get each of them.
func (t *tagAlarms) recordDeviceBack(at time.Time) {
	if t.bad.active && t.bad.current.cause.IOModule != "" {
		t.bad.reset(at)
	}
}

// resume continues an alarm of the previous runtime, unless an edit has removed its limit.
func (t *tagAlarms) resume(previous runtimeapi.Alarm, restarted bool) {
	if previous.Reason == v1alpha1.ReasonBadMeasurement {
		t.bad.resume(previous, restarted)
	} else if a := t.alarmOf(previous.Limit); a != nil {
		a.resume(previous, restarted)
	}
}

func (t *tagAlarms) resetLimits(at time.Time) {
	for _, a := range t.limits {
		a.reset(at)
	}
}
