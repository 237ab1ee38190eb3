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

// limit is one of the four limits of a tag. Without a name, it is the list of its abnormal states.
type limit struct {
	name            v1alpha1.AlarmLimit
	value, deadband float64
	in              []string
}

func (l limit) isUpper() bool {
	return l.name == v1alpha1.LimitHigh || l.name == v1alpha1.LimitHighHigh
}

// positionOf returns the position of a value, or notMeasured if it has the wrong type. A value that was outside must pass the deadband
// before it is inside again.
func (l limit) positionOf(value reading.Value, previous position) position {
	edge := l.value
	switch {
	case previous == outside && l.isUpper():
		edge = sum(edge, -l.deadband)
	case previous == outside:
		edge = sum(edge, l.deadband)
	}
	// Compare tests a comparison without Above and without states as "below the edge".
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

// sum adds decimals: 0.1 + 0.2 is 0.3, not 0.30000000000000004.
func sum(a, b float64) float64 {
	if b == 0 {
		return a
	}
	return driver.NewScaling(1, b).ScaleFloat(a, 64, 0)
}

// limitAlarm is the alarm of a limit.
type limitAlarm struct {
	limit
	alarm
	// lastValue is the position of the last value. Unlike position, it outlasts an edit and a bad measurement.
	lastValue position
	// clearAt is the last time at which the value was inside by more than the deadband.
	clearAt time.Time
}

// set applies a limit and a delay. After a change, the alarm ends at once if the current value is inside. Otherwise the next values decide.
func (a *limitAlarm) set(l limit, delay time.Duration, current reading.Value, now time.Time) {
	if reflect.DeepEqual(a.limit, l) && a.delay == delay {
		return
	}
	a.limit = l
	a.delay = delay
	a.position = notMeasured
	if l.positionOf(current, a.lastValue) == inside {
		a.reset(now)
	}
}

// resume continues the alarm of a previous runtime. With a high limit of 90 and a deadband of 5, a value of 88 keeps an alarm active. This
// runtime may not have seen the value above 90, and has then taken 88 as normal. So resume discards that result, unless the value has
// passed the deadband since the alarm began.
func (a *limitAlarm) resume(previous runtimeapi.Alarm, restarted bool) {
	if previous.Active() && a.clearAt.Before(previous.Since) {
		a.lastValue = outside
		a.normalAt = time.Time{}
		if a.position == inside {
			a.position = notMeasured
		}
	}
	a.alarm.resume(previous, restarted)
}

func (a *limitAlarm) reset(at time.Time) {
	a.alarm.reset(at)
	a.lastValue = notMeasured
}

// tagAlarms are the alarms of a tag: one for each limit, and one for a bad measurement.
type tagAlarms struct {
	tag *config.Tag
	// declared is false for a tag of safeWhen that has no alarm in its spec.
	declared bool
	// limits has each outer limit before the inner one.
	limits []*limitAlarm
	bad    alarm
}

// apply sets the tag of a new config. An alarm that stays active keeps its time. current is the value of the tag, if it has one.
func (t *tagAlarms) apply(tag *config.Tag, current reading.Value, now time.Time) {
	t.tag = tag
	// For a bad measurement, use the delay of an alarm without states. A fault bit alarms at once, but one failed read of it must not.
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

// record records a reading. An Uncertain value can exceed a limit, but does not end a bad measurement.
func (t *tagAlarms) record(r values.Reading) {
	for _, a := range t.limits {
		if !t.compare(a, r.Value, r.At) {
			t.recordBad("the type of its value does not fit the alarm", "", r.At)
			return
		}
	}
	if r.Good {
		t.recordReturn(r.At)
		t.bad.move(inside, r.At)
	}
}

// recordChange records a change between two readings. It can only begin alarms without a delay.
func (t *tagAlarms) recordChange(change values.Reading) {
	for _, a := range t.limits {
		wasInside := a.position == inside && !change.At.Before(a.movedAt)
		if wasInside && a.delay == 0 {
			t.compare(a, change.Value, change.At)
		}
	}
}

// compare applies a value to the alarm of a limit. It returns false if the value has the wrong type.
func (t *tagAlarms) compare(a *limitAlarm, value reading.Value, at time.Time) bool {
	position := a.positionOf(value, a.lastValue)
	if position == notMeasured {
		return false
	}
	a.lastValue = position
	pastDeadband := a.positionOf(value, outside) == inside
	if pastDeadband {
		a.clearAt = at
	}
	a.move(position, at)
	if position == outside {
		a.current.value = value
		// While the outer limit on the same side is exceeded, such as HighHigh, the alarm of High is only its consequence.
		a.current.cause.Limit = ""
		first := slices.IndexFunc(t.limits, func(other *limitAlarm) bool { return other.isUpper() == a.isUpper() })
		if outer := t.limits[first]; outer != a && outer.active {
			a.current.cause.Limit = outer.name
		}
	}
	return true
}

// recordBad records a Bad or Uncertain value. device is the IOModule if that is the cause. The alarms of the limits stay, and the time
// does not count towards their end.
func (t *tagAlarms) recordBad(problem, device string, at time.Time) {
	wasActive := t.bad.active
	t.bad.move(outside, at)
	// A sensor that was broken before its device was lost keeps its own cause.
	if !wasActive || device == "" {
		t.bad.current.cause.IOModule = device
		t.bad.current.problem = problem
	}
	for _, a := range t.limits {
		if a.active && a.position == inside {
			a.position = notMeasured
		}
	}
}

// recordReturn ends a bad measurement at once if its failed device delivers values again. With the usual delay, the alarms of all tags
// of the device would outlast their cause.
func (t *tagAlarms) recordReturn(at time.Time) {
	if t.bad.active && t.bad.current.cause.IOModule != "" {
		t.bad.reset(at)
	}
}

// resume continues an alarm of a previous runtime, if the tag can still have it.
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
