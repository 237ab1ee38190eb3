package alarms

import (
	"cmp"
	"slices"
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

// limit is one of the four limits of a tag.
type limit struct {
	name            v1alpha1.AlarmLimit
	value, deadband float64
}

func (l limit) isUpper() bool {
	return l.name == v1alpha1.LimitHigh || l.name == v1alpha1.LimitHighHigh
}

// positionOf returns the position of a value. A value that was outside must pass the deadband before it is inside again.
func (l limit) positionOf(value float64, previous position) position {
	edge := l.value
	switch {
	case previous == outside && l.isUpper():
		edge = sum(edge, -l.deadband)
	case previous == outside:
		edge = sum(edge, l.deadband)
	}
	if (l.isUpper() && value > edge) || (!l.isUpper() && value < edge) {
		return outside
	}
	return inside
}

// sum adds decimals: 0.1 + 0.2 is 0.3, not 0.30000000000000004.
func sum(a, b float64) float64 {
	if b == 0 {
		return a
	}
	return driver.NewScaling(1, b).ScaleFloat(a, 64, 0)
}

// describe names the limit.
func (l limit) describe(current values.Current) string {
	if _, isBool := current.Raw.(bool); isBool {
		return strconv.FormatBool(l.isUpper())
	}
	side := "below "
	if l.isUpper() {
		side = "above "
	}
	return validation.Cut(strings.TrimSpace(side + reading.FormatReal(l.value, 64) + " " + current.Unit))
}

// limitAlarm is the alarm of a limit.
type limitAlarm struct {
	limit
	alarm
	// lastValue is the position of the last value. Unlike position, it outlasts an edit and a bad measurement.
	lastValue position
}

// record records a value that was requested at a time.
func (a *limitAlarm) record(value float64, at time.Time) {
	a.lastValue = a.positionOf(value, a.lastValue)
	a.move(a.lastValue, at)
}

// set applies a limit and a delay. After a change, the alarm ends at once if the current value is inside. Otherwise the next values decide.
func (a *limitAlarm) set(l limit, delay time.Duration, current values.Current) {
	if a.limit == l && a.delay == delay {
		return
	}
	a.limit = l
	a.delay = delay
	a.position = notMeasured
	if current.HasNumber && l.positionOf(current.Number, a.lastValue) == inside {
		a.end()
	}
}

func (a *limitAlarm) end() {
	a.alarm.end()
	a.lastValue = notMeasured
}

// tagAlarms are the alarms of a tag with limits: one for each limit, and one for a bad measurement.
type tagAlarms struct {
	settings *v1alpha1.TagAlarm
	limits   []*limitAlarm
	bad      alarm
}

// apply sets the settings of a new config. An alarm that stays active keeps its time.
func (t *tagAlarms) apply(settings *v1alpha1.TagAlarm, current values.Current) {
	t.settings = settings
	t.bad.delay = ptr.Deref(settings.Delay, metav1.Duration{}).Duration
	var limits []*limitAlarm
	for name, value := range validation.AlarmLimits(settings) {
		if value != nil {
			a := cmp.Or(t.alarmOf(name), &limitAlarm{})
			a.set(limit{name: name, value: *value, deadband: ptr.Deref(settings.Deadband, 0)}, t.bad.delay, current)
			limits = append(limits, a)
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

// record records a value that was requested at a time.
func (t *tagAlarms) record(value float64, at time.Time) {
	t.bad.move(inside, at)
	for _, a := range t.limits {
		a.record(value, at)
	}
}

// recordChange records a change that happened after a time, between two values. It can only begin alarms without a delay.
func (t *tagAlarms) recordChange(value float64, after time.Time) {
	for _, a := range t.limits {
		if a.position == inside && a.delay == 0 && !after.Before(a.movedAt) {
			a.record(value, after)
		}
	}
}

// recordBad records a measurement of Bad quality. The alarms of the limits stay, and its time does not count towards their end.
func (t *tagAlarms) recordBad(at time.Time) {
	t.bad.move(outside, at)
	for _, a := range t.limits {
		if a.active && a.position == inside {
			a.position = notMeasured
		}
	}
}

// resume continues an alarm of a previous runtime, if the tag can still have it.
func (t *tagAlarms) resume(previous runtimeapi.Alarm) {
	if previous.Reason == v1alpha1.ReasonBadMeasurement {
		t.bad.resume(previous)
	} else if a := t.alarmOf(previous.Limit); a != nil {
		a.resume(previous)
	}
}

func (t *tagAlarms) end() {
	t.bad.end()
	for _, a := range t.limits {
		a.end()
	}
}

// appendListed appends the alarms that belong in the next list.
func (t *tagAlarms) appendListed(list []runtimeapi.Alarm, key runtimeapi.TagKey, current values.Current) []runtimeapi.Alarm {
	if t.bad.takeListed() {
		list = append(list, t.withSettings(runtimeapi.Alarm{
			TagKey: key, Reason: v1alpha1.ReasonBadMeasurement, Summary: "bad measurement", Since: t.bad.since,
		}))
	}
	for _, a := range t.limits {
		if a.takeListed() {
			list = append(list, t.withSettings(runtimeapi.Alarm{
				TagKey: key, Reason: v1alpha1.ReasonOutsideLimits, Limit: a.name,
				Summary: cmp.Or(a.previousMessage, a.describe(current)), Since: a.since,
			}))
		}
	}
	return list
}

// withSettings adds the priority and the response of the alarm's limit, or else those of the tag.
func (t *tagAlarms) withSettings(a runtimeapi.Alarm) runtimeapi.Alarm {
	var ofLimit v1alpha1.AlarmLimitSettings
	for _, settings := range t.settings.PerLimit {
		if settings.Limit == a.Limit {
			ofLimit = settings
		}
	}
	a.Priority = string(cmp.Or(ofLimit.Priority, t.settings.Priority, v1alpha1.AlarmLow))
	a.Instruction = cmp.Or(ofLimit.Instruction, t.settings.Instruction)
	return a
}
