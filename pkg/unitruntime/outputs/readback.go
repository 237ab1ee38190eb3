package outputs

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// maxChanges limits the memory for a tag that is written much more often than it is read.
const maxChanges = 1024

// changes has the values that a device with a late readback may show, in the order of their writes. The last one is the current value.
// Each has its own time, so frequent writes do not hide that the device shows none of them.
// For example, after quick writes of 10, 20 and 30, a reading of 10 is no fault until 20 is due.
type changes []change

// change is a written value that differs from the one before.
type change struct {
	value string
	// due is the time from which the device must show this value, or a later one. It is zero once a reading has shown the value.
	due time.Time
}

// with returns the changes after a write. A repeated value is no change.
func (c changes) with(value string, due time.Time) changes {
	if len(c) > 0 && plantconfig.SameValue(c[len(c)-1].value, value) {
		return c
	}
	return slices.Concat(c[:min(len(c), maxChanges)], changes{{value, due}})
}

// explain reports whether a reading is consistent with a device that shows writes late. It drops the changes before the one shown.
func (c *changes) explain(at time.Time, shows func(value string) bool) bool {
	all := *c
	for i := range all {
		replaced := i+1 < len(all) && !at.Before(all[i+1].due)
		if !replaced && shows(all[i].value) {
			all[i].due = time.Time{}
			*c = all[i:]
			return true
		}
	}
	// The device may show any value while it is on its way to the next one.
	next := slices.IndexFunc(all, func(c change) bool { return !c.due.IsZero() })
	return next >= 0 && at.Before(all[next].due)
}
