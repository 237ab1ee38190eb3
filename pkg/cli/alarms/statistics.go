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

// statistics describe the alarm load in a period.
type statistics struct {
	Total int `json:"total"`
	// Average and Peak are numbers of alarms in an interval.
	Average float64 `json:"average"`
	Peak    int     `json:"peak"`
	Floods  int     `json:"floods"`
	// FloodShare is the part of the period that floods took, from 0 to 1.
	FloodShare float64 `json:"floodShare"`
	// Sources has the most frequent first.
	Sources []sourceStatistics `json:"sources"`
}

// sourceStatistics describe the alarms of one source.
type sourceStatistics struct {
	Name     string `json:"name"`
	Count    int    `json:"count"`
	Chatters bool   `json:"chatters"`
}

// statisticsOf returns the statistics of a period. For each source, began has the times at which its alarm began.
func statisticsOf(began map[string][]time.Time, since, before time.Time) statistics {
	f := statistics{Sources: []sourceStatistics{}}
	// The keys of counts and flooded are the numbers of the intervals: 0 is the first 10 minutes of the period.
	counts := map[int]int{}
	for name, times := range began {
		f.Total += len(times)
		f.Sources = append(f.Sources, sourceStatistics{Name: name, Count: len(times), Chatters: chatters(times)})
		for _, at := range times {
			counts[int(at.Sub(since)/interval)]++
		}
	}
	slices.SortFunc(f.Sources, func(a, b sourceStatistics) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Name, b.Name))
	})

	flooded := map[int]bool{}
	for _, i := range slices.Sorted(maps.Keys(counts)) {
		f.Peak = max(f.Peak, counts[i])
		switch {
		case flooded[i-1] && counts[i] >= floodEnd:
			// The flood of the previous interval continues.
			flooded[i] = true
		case counts[i] > floodBegin:
			flooded[i] = true
			f.Floods++
		}
	}
	intervals := float64(before.Sub(since)) / float64(interval)
	f.Average = float64(f.Total) / intervals
	f.FloodShare = min(1, float64(len(flooded))/intervals)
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
