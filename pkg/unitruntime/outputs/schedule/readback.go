package schedule

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// Some devices show a written value only after a delay. If a user writes a speed several times in a row, a reading may therefore still
// show one of the earlier speeds. This file distinguishes such a late readback from a device that does not follow the writes.

// maxChanges limits the memory for a tag that is written much more often than it is read.
const maxChanges = 1024

// changes lists the values of one tag that a reading may still show, the oldest first. The last entry is the last written value. Each
// entry has its own deadline, because frequent writes would otherwise postpone a common deadline forever.
//
// For example, a device shows 10. Then 20 is written with the deadline 5 s, and 30 with the deadline 7 s. A reading of 10 is acceptable
// until 5 s, and a reading of 20 until 7 s. After that, only 30 is acceptable.
type changes []change

// change is a written value that differs from the one before.
type change struct {
	value string
	// due is the time from which the device must show this value, or a later one. It is zero once a reading has shown the value.
	due time.Time
}

// with returns the list after a write of value, which the device must show by the time due. If value repeats the last entry, that entry
// keeps its deadline. If the list is full, value replaces the last entry.
func (c changes) with(value string, due time.Time) changes {
	if len(c) > 0 && plantconfig.SameValue(c[len(c)-1].value, value) {
		return c
	}
	return slices.Concat(c[:min(len(c), maxChanges)], changes{{value, due}})
}

// explain reports whether a late readback can explain the reading that was taken at the time at. shows reports whether the reading equals
// a value. If the reading matches an entry, explain removes the older entries, because the device must not return to them.
func (c *changes) explain(at time.Time, shows func(value string) bool) bool {
	all := *c
	for i := range all {
		// An entry is no longer acceptable once the deadline of the next entry has passed.
		replaced := i+1 < len(all) && !at.Before(all[i+1].due)
		if !replaced && shows(all[i].value) {
			all[i].due = time.Time{}
			*c = all[i:]
			return true
		}
	}
	// The reading matches no acceptable entry. The device may be on its way to the oldest value that it has not shown yet, like a drive at
	// 15 between 10 and 20. Accept any reading until the deadline of that value.
	next := slices.IndexFunc(all, func(c change) bool { return !c.due.IsZero() })
	return next >= 0 && at.Before(all[next].due)
}
