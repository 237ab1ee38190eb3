package publish

import "github.com/fieldplane/fieldplane/pkg/unitruntime/values"

// sourceTimes has the device's time of each metric's value in milliseconds since 1970, or 0. It is nil without includeSourceTime.
//
// A source time is only passed on. The clock of a device can be wrong in any way, so it never decides an order, an age or a change.
type sourceTimes []int64

func (s sourceTimes) at(index int) int64 {
	if s == nil {
		return 0
	}
	return s[index]
}

func (s sourceTimes) set(index int, time int64) {
	if s != nil {
		s[index] = time
	}
}

// moved returns the times for a layout with count metrics. previousIndexes is nil for the same layout, and has -1 for a new metric.
func (s sourceTimes) moved(wanted bool, count int, previousIndexes []int32) sourceTimes {
	if !wanted {
		return nil
	}
	if s != nil && previousIndexes == nil {
		return s
	}
	next := make(sourceTimes, count)
	for i, index := range previousIndexes {
		if index >= 0 {
			next[i] = s.at(int(index))
		}
	}
	return next
}

// sourceTimeOf returns 0 for a change without a value or without a source time. Sparkplug has no times before 1970.
func sourceTimeOf(c *values.Change) int64 {
	if c.Status.Bad() {
		return 0
	}
	return max(0, c.SourceTime.UnixMilli())
}
