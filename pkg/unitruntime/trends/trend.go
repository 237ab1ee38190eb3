package trends

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// trendLength is the number of intervals in a trend.
const trendLength = int64(runtimeapi.MaxSince / runtimeapi.TrendInterval)

// trend has the values of a tag in the last hour. Its times count from an epoch, by a monotonic clock, so that corrections of the system
// time neither lose nor repeat intervals.
type trend struct {
	// intervals is a ring. Interval n is at n % trendLength, until a later one replaces it.
	intervals [trendLength]interval
	// newest is the number of the interval with the last value, or 0. lastAt is the time of this value.
	newest int64
	lastAt time.Duration
	// pinned trends are kept when the memory is full. Of the others, the one with the oldest request by a client (requestedAt) is removed.
	pinned      bool
	requestedAt time.Duration
}

// interval summarizes the values from number × runtimeapi.TrendInterval to the next interval. The first number is 1.
type interval struct {
	number         int64
	min, max, last float64
}

func intervalAt(at time.Duration) int64 { return int64(at / runtimeapi.TrendInterval) }

// record adds a value that was read at the time at. period is the time between two reads of the tag.
func (t *trend) record(value float64, at, period time.Duration) {
	// A value that arrives late belongs to the newest interval.
	n := max(intervalAt(at), t.newest)
	// Fill the intervals since the last value with that value, unless the read was overdue.
	oldestInRing := n - trendLength + 1
	for between := max(t.newest+1, oldestInRing); between < n; between++ {
		if i, ok := t.at(between, at, period); ok {
			t.intervals[between%trendLength] = i
		}
	}
	i := &t.intervals[n%trendLength]
	if i.number != n {
		// This is the first value of interval n. It replaces what the ring had in this place.
		*i = interval{number: n, min: value, max: value, last: value}
	}
	i.min = min(i.min, value)
	i.max = max(i.max, value)
	i.last = value
	t.newest = n
	t.lastAt = max(at, t.lastAt)
}

// at returns interval n, as it is known at the time now. Intervals after the last value repeat that value, so that tags with a long period
// have no gaps. Once the next read is overdue by half a period, these intervals do not exist.
func (t *trend) at(n int64, now, period time.Duration) (i interval, exists bool) {
	if n <= t.newest {
		i = t.intervals[n%trendLength]
		return i, i.number == n
	}
	last := t.intervals[t.newest%trendLength].last
	hasValue := t.newest > 0
	readOverdue := now-t.lastAt > period+period/2
	return interval{number: n, min: last, max: last, last: last}, hasValue && !readOverdue
}

// recent returns the intervals within span before now, the oldest first.
func (t *trend) recent(span, now, period time.Duration) []interval {
	newest := intervalAt(now)
	var all []interval
	for n := max(1, newest-int64(span/runtimeapi.TrendInterval)+1); n <= newest; n++ {
		if i, exists := t.at(n, now, period); exists {
			all = append(all, i)
		}
	}
	return all
}
