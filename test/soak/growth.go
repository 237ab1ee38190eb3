// Package soak repeats the work of a plant for hours, and checks that the components and their stores stop growing.
// make nightly SUITES=soak runs it.
package soak

import "slices"

// minSamples is the shortest series that can be judged.
const minSamples = 9

// tolerance is the growth that counts as noise: an amount in the unit of the series, plus a share of its level.
type tolerance struct{ amount, share float64 }

// level has the 10th, the 50th and the 90th percentile of some samples.
type level struct{ low, median, high float64 }

// levels are those of the three thirds of a series. Caches fill in the first one.
type levels struct{ first, middle, last level }

// levelsOf needs at least minSamples samples.
func levelsOf(samples []float64) levels {
	third := len(samples) / 3
	return levels{first: levelOf(samples[:third]), middle: levelOf(samples[third : 2*third]), last: levelOf(samples[2*third:])}
}

// grows reports whether the median of the last third exceeds that of the middle one by more than noise. A median also jumps if a component
// has a buffer about half of the time. So the floor must rise too, or the median must leave its previous range.
func (l levels) grows(noise tolerance) bool {
	confirmed := max(l.last.low-l.middle.low, l.last.median-l.middle.high)
	growth := min(l.last.median-l.middle.median, confirmed)
	return growth > noise.amount+noise.share*l.middle.median
}

func levelOf(samples []float64) level {
	sorted := slices.Sorted(slices.Values(samples))
	return level{low: sorted[len(sorted)/10], median: sorted[len(sorted)/2], high: sorted[len(sorted)*9/10]}
}
