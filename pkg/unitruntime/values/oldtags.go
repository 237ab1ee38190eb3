package values

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const (
	// oldAfter is how long the values of a group must keep becoming too old before that is reported.
	oldAfter = 5 * time.Second
	// freshAfter is how long the values must stay fresh before the report ends. It is long, because even on a slow line the values are
	// fresh for a moment after each read.
	freshAfter = 30 * time.Second
)

// ageing follows whether the values of a group become too old to be Good, because the line is too slow for their period. The Unit's status
// then names the tags.
type ageing struct {
	// readAt is the time from which the age of the values counts, normally the start of the last successful read.
	readAt time.Time
	// since and until are the first and the last time at which the values were too old, or zero.
	since, until time.Time
}

// observe begins or extends the time in which the values are too old. It forgets that time after they have stayed fresh.
func (a *ageing) observe(period time.Duration, now time.Time) {
	limit := uncertainAfter * period
	if now.Sub(a.until) > max(freshAfter, limit) {
		a.since = time.Time{}
		a.until = time.Time{}
	}
	if now.Sub(a.readAt) <= limit {
		return
	}
	if a.since.IsZero() {
		a.since = now
	}
	a.until = now
}

// oldTags names the tags whose values keep becoming too old, or returns "".
func oldTags(groups []*group) string {
	var first string
	var count int
	for _, g := range groups {
		// Report a group that has been too old repeatedly for oldAfter, or whose read runs out of time (unfinished). A group in which
		// all tags fail does not count as old, because its tags are reported as unreadable.
		old := g.ageing.until.Sub(g.ageing.since) >= oldAfter && g.failedTags.count < len(g.tags)
		if !old && !g.unfinished {
			continue
		}
		if name := g.tags[0].Path(); first == "" || name < first {
			first = name
		}
		count += len(g.tags)
	}
	return shortlist.AndMore(first, count-1)
}
