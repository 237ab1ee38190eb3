package view

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"time"

	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Limit is where an interlock trips or an alarm begins.
type Limit struct {
	// Name is that of the interlock, or "low", "high", "very low" or "very high".
	Name      string  `json:"name"`
	Value     float64 `json:"value"`
	Upper     bool    `json:"upper,omitempty"`
	Interlock bool    `json:"interlock,omitempty"`

	// applies is true if a value beyond this limit is abnormal now. It is false for a limit that is not armed, such as a minimum flow
	// while the Unit is at rest. It is also false if the interlock trips only when further comparisons are true as well.
	applies bool
}

// annotate adds alarms and limits to the values that a page shows of a Unit. It also marks the values that are beyond a limit or come from
// a halted device. It edits values in place, and returns them. tags has the current readings, for limits that are taken from another tag.
func annotate(
	s *snapshot.Site, a *alarms, unit *physical.Unit, tags map[physical.TagReference]physical.TagValue, values []TagValue, now time.Time,
) []TagValue {
	// An interlock's limit can name a parameter, so fill in the parameters.
	interlocks := frontend.Interlocks(frontend.WithParameters(unit, frontend.Parameters(unit)), now)
	limits := interlockLimits(interlocks, tags)
	declared := s.Declarations(unit.Name)
	// Copy the active alarms to the values first, because markOutside takes them into account.
	a.markTags(unit.Name, values)
	for i := range values {
		v := &values[i]
		v.Limits = slices.Concat(limits[v.Name], alarmLimits(declared[tagReference(v.Name)].Alarm, unit.Status.State))
		v.explainHalt(s.Modules[v.device])
		// Compare only Good values with their limits. On the page, a Good value has an empty Quality.
		if good := v.Quality == ""; good {
			v.markOutside(interlocks)
			if v.implausible && !v.Tripped {
				v.Outside = "implausible"
			}
			v.Unsafe = slices.Contains(unit.Status.UnsafeTags, v.Name)
		}
	}
	return values
}

// interlockLimits returns the limits of each tag. If a limit comes from another tag, that tag needs a Good value.
func interlockLimits(interlocks []frontend.Interlock, tags map[physical.TagReference]physical.TagValue) map[string][]Limit {
	limits := map[string][]Limit{}
	for _, interlock := range interlocks {
		// Exceeding one limit is enough to trip the interlock only if it is armed and has no further conditions (And).
		armed := interlock.State != frontend.InterlockNotArmed && interlock.State != frontend.InterlockHoldCause
		tripsAlone := armed && len(interlock.And) == 0
		for _, c := range interlock.Comparisons() {
			// The limit is either a constant (Above or Below), or the current value of another tag.
			value := cmp.Or(c.Above, c.Below)
			if other := tags[tagReference(c.LimitTag())]; other.Quality == physical.QualityGood {
				value = numberIn(ptr.Deref(other.Value, ""))
			}
			if value != nil {
				limit := Limit{Name: interlock.Name, Value: *value, Upper: c.IsAbove(), Interlock: true, applies: tripsAlone}
				limits[c.Tag] = append(limits[c.Tag], limit)
			}
		}
	}
	return limits
}

// alarmLimits returns the limits that a tag's alarm declares, the most severe first. alarm may be nil.
func alarmLimits(alarm *physical.TagAlarm, state physical.UnitState) (limits []Limit) {
	if alarm == nil {
		return nil
	}
	applies := alarm.When != physical.AlarmWhileRunning || state == physical.UnitRunning
	add := func(name string, value *float64, upper bool) {
		if value != nil {
			limits = append(limits, Limit{Name: name, Value: *value, Upper: upper, applies: applies})
		}
	}
	const upper, lower = true, false
	add("very high", alarm.HighHigh, upper)
	add("very low", alarm.LowLow, lower)
	add("high", alarm.High, upper)
	add("low", alarm.Low, lower)
	return limits
}

// markOutside sets v.Outside, the name of the limit that the page shows next to the value. The first of these that applies wins:
//  1. A tripped interlock.
//  2. An exceeded limit of an interlock.
//  3. The limit of an active alarm, which markTags has already put into v.Outside.
//  4. An exceeded limit of an alarm.
//  5. An exceeded end of the tag's range.
func (v *TagValue) markOutside(interlocks []frontend.Interlock) {
	for _, interlock := range interlocks {
		// BadQualityTag is set if a missing value has tripped the interlock. No limit was exceeded in that case.
		trippedByValue := interlock.Trip != nil && interlock.Trip.BadQualityTag == ""
		if interlock.Tag == v.Name && trippedByValue {
			v.Outside = interlock.Name
			v.Tripped = true
			return
		}
	}
	number := numberIn(v.Value)
	if number == nil {
		return
	}
	beyond := func(limit Limit) bool {
		if limit.Upper {
			return limit.applies && *number > limit.Value
		}
		return limit.applies && *number < limit.Value
	}
	// v.Limits begins with the interlocks, and has "very high" before "high". So the first match is the most severe one.
	switch i := slices.IndexFunc(v.Limits, beyond); {
	case i >= 0 && v.Limits[i].Interlock:
		v.Outside = v.Limits[i].Name
	case v.Outside != "":
		// Keep the limit of the active alarm. An alarm lasts until the value is back inside its limit by a margin, the deadband.
	case i >= 0:
		v.Outside = v.Limits[i].Name
	case v.Low != nil && *number < *v.Low:
		v.Outside = "low"
	case v.High != nil && *number > *v.High:
		v.Outside = "high"
	}
}

// numberIn parses a number, or returns nil. It also returns nil for NaN and infinity, because JSON cannot encode them.
func numberIn(text string) *float64 {
	number, err := strconv.ParseFloat(text, 64)
	finite := !math.IsNaN(number) && !math.IsInf(number, 0)
	if err != nil || !finite {
		return nil
	}
	return &number
}

// markTags copies the active alarms of a Unit to its tag values. It edits values in place, and returns them. Alarm gets the priority of
// the most urgent alarm of the tag, and Outside gets the exceeded limit, such as "high". An alarm that an operator has shelved (hidden for
// a time) sets only Outside.
func (a *alarms) markTags(unit string, values []TagValue) []TagValue {
	words := map[physical.AlarmLimit]string{
		physical.LimitLow: "low", physical.LimitHigh: "high", physical.LimitLowLow: "very low", physical.LimitHighHigh: "very high",
	}
	priority := map[string]int{}
	exceeded := map[string]string{}
	// Begin with the least urgent alarm, so that a more urgent alarm of the same tag overwrites the priority.
	for _, alarm := range slices.Backward(a.ofUnit[unit]) {
		spec := &alarm.source.Spec
		if alarm.Unit != unit || !alarm.source.Active() {
			continue
		}
		if !alarm.shelved() {
			priority[spec.Tag] = alarm.Priority
		}
		// A value above HighHigh is also above High. Show "very high" in that case, whatever the order of the two alarms.
		outerLimit := spec.Limit == physical.LimitLowLow || spec.Limit == physical.LimitHighHigh
		if outerLimit || exceeded[spec.Tag] == "" {
			exceeded[spec.Tag] = words[spec.Limit]
		}
	}
	for i := range values {
		value := &values[i]
		value.Alarm = priority[value.Name]
		if good := value.Quality == ""; good {
			value.Outside = cmp.Or(exceeded[value.Name], value.Outside)
		}
	}
	return values
}
