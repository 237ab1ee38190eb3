package values

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const (
	// oldAfter is how long the values of a group must keep becoming too old before that is reported.
	oldAfter = 5 * time.Second
	// freshAfter is how long they must then stay fresh, and at least three periods. On a slow line they are fresh for a part of each pass.
	freshAfter = 30 * time.Second
)

// ageing follows whether the values of a group become too old to be Good.
type ageing struct {
	// readAt is the time from which the age counts.
	readAt time.Time
	// since and until are the first and the last time at which the values were too old, or zero.
	since, until time.Time
}

// observe looks at the age of the values.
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
		if g.ageing.until.Sub(g.ageing.since) < oldAfter {
			continue
		}
		if name := g.tags[0].Path(); first == "" || name < first {
			first = name
		}
		count += len(g.tags)
	}
	return shortlist.AndMore(first, count-1)
}
