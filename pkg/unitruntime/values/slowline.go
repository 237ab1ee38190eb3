package values

import (
	"time"
)

// A slow connection (the line) may not deliver all tags within their periods. This file notices that from the age of the values in each
// group, which is a set of tags that are read together. It then changes the order of the reads, and names the tags in the Unit's status.

// handleTagProblems updates the tags that the reported state names as unreadable or too old, and reacts to a slow line.
func (r *reader) handleTagProblems() {
	now := r.now()
	r.updateAges(now)
	r.unreadableTags.Store(new(unreadableTags(r.schedule.groups)))
	old := oldTags(r.schedule.groups)
	r.oldTags.Store(&old)
	// The line has turned out to be too slow. Group the tags again, so that tags with alarms can be read first.
	if old != "" && !r.schedule.lineTooSlow {
		r.schedule.lineTooSlow = true
		r.schedule.set(r.followed.latest, r.scheduled.batches, now)
	}
}

// updateAges measures how old the values of each group have become.
func (r *reader) updateAges(now time.Time) {
	suspended := r.readsSuspended()
	for _, g := range r.schedule.groups {
		if suspended || r.wasSuspended {
			// Restart the age: the values are old because they were not requested, and not because the line is slow.
			g.ageing.readAt = now
		}
		g.ageing.observe(g.period, now)
		// If the device is lost, a read that ran out of time is no sign of a slow line.
		g.unfinished = g.unfinished && !r.State().Lost()
	}
	r.wasSuspended = suspended
}
