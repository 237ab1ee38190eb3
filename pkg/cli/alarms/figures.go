package alarms

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Definitions of ISA-18.2.
const (
	// interval is the time in which alarms are counted.
	interval = 10 * time.Minute
	// A flood begins with an interval above floodBegin, and ends with one below floodEnd.
	floodBegin = 10
	floodEnd   = 5
	// An alarm chatters if it begins chatterCount times within chatterTime.
	chatterCount = 3
	chatterTime  = time.Minute
	// staleAfter is the time after which an active alarm is stale.
	staleAfter = 24 * time.Hour
)

// figures describe the load of alarms in a period.
type figures struct {
	total int
	// average and peak are numbers of alarms in an interval.
	average float64
	peak    int
	floods  int
	// floodShare is the part of the period that floods took, from 0 to 1.
	floodShare float64
	// sources has the most frequent first.
	sources []sourceFigures
}

// sourceFigures describe the alarms of one source.
type sourceFigures struct {
	name     string
	count    int
	chatters bool
}

// figuresOf returns the figures of a period. For each source, began has the times at which its alarm began.
func figuresOf(began map[string][]time.Time, since, before time.Time) figures {
	var f figures
	counts := map[int]int{}
	for name, times := range began {
		f.total += len(times)
		f.sources = append(f.sources, sourceFigures{name: name, count: len(times), chatters: chatters(times)})
		for _, at := range times {
			counts[int(at.Sub(since)/interval)]++
		}
	}
	slices.SortFunc(f.sources, func(a, b sourceFigures) int {
		return cmp.Or(cmp.Compare(b.count, a.count), cmp.Compare(a.name, b.name))
	})

	flooded := map[int]bool{}
	for _, i := range slices.Sorted(maps.Keys(counts)) {
		f.peak = max(f.peak, counts[i])
		switch {
		case flooded[i-1] && counts[i] >= floodEnd:
			flooded[i] = true
		case counts[i] > floodBegin:
			flooded[i] = true
			f.floods++
		}
	}
	intervals := float64(before.Sub(since)) / float64(interval)
	f.average = float64(f.total) / intervals
	f.floodShare = min(1, float64(len(flooded))/intervals)
	return f
}

func chatters(times []time.Time) bool {
	times = slices.SortedFunc(slices.Values(times), time.Time.Compare)
	for i := chatterCount - 1; i < len(times); i++ {
		if times[i].Sub(times[i-chatterCount+1]) <= chatterTime {
			return true
		}
	}
	return false
}
