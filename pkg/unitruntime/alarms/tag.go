package alarms

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// tagAlarms are the alarms of one tag, such as tank/level: one for each limit, and one for a bad measurement, such as a broken sensor.
// Each alarm has a position: inside means normal, and outside means abnormal. Setting it to notMeasured restarts the delay of the alarm.
type tagAlarms struct {
	tag *config.Tag
	// declared is true if the tag's spec has an alarm. Otherwise the tag is a sensor that proves a stop of the equipment (safeWhen), and
	// has only the alarm for a bad measurement.
	declared bool
	// limits has HighHigh before High, and LowLow before Low. activeOuterLimit relies on that order.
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
	if t.doubts(r.Value) {
		// List.measure records the bad measurement.
		return
	}
	for _, a := range t.limits {
		typeFits := t.recordValue(a, r.Value, r.At)
		if !typeFits {
			t.recordBad("the type of its value does not fit the alarm", "", r.At)
			return
		}
	}
	if r.Good {
		t.recordDeviceBack(r.At)
		t.bad.move(inside, r.At)
	}
}

// doubts reports whether a value is implausible, and outside no limit. Such a value is a bad measurement. One that is outside a limit
// raises the alarm of that limit instead, because it may be real.
func (t *tagAlarms) doubts(value reading.Value) bool {
	isOutside := func(a *limitAlarm) bool { return a.positionOf(value, a.deadbandPosition) == outside }
	return t.tag.Implausible(value) && !slices.ContainsFunc(t.limits, isOutside)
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
	if position != a.position {
		a.movedBy = value
	}
	a.move(position, at)
	if position == outside {
		a.current.value = value
		a.current.cause.Limit = t.activeOuterLimit(a)
	}
	return true
}

// activeOuterLimit returns HighHigh for High, or LowLow for Low, if the alarm of that outer limit is active. Otherwise it returns "". The
// outer limit counts as the cause of the inner one, so that operators get one alarm instead of two.
func (t *tagAlarms) activeOuterLimit(a *limitAlarm) v1alpha1.AlarmLimit {
	firstOnSameSide := slices.IndexFunc(t.limits, func(other *limitAlarm) bool { return other.isUpper() == a.isUpper() })
	if outer := t.limits[firstOnSameSide]; outer != a && outer.active {
		return outer.name
	}
	return ""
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
