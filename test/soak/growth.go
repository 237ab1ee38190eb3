// Package soak repeats the work of a plant for hours, and checks that the programs and their stores stop growing. make test-soak runs it.
package soak

import "slices"

// minSamples is the shortest series that can be judged.
const minSamples = 9

// tolerance is the growth that counts as noise: an amount in the unit of the series, plus a share of its level.
type tolerance struct{ amount, share float64 }

// levels are the medians of the three thirds of a series. Caches fill in the first one.
type levels struct{ first, middle, last float64 }

// levelsOf needs at least minSamples samples.
func levelsOf(samples []float64) levels {
	third := len(samples) / 3
	return levels{first: median(samples[:third]), middle: median(samples[third : 2*third]), last: median(samples[2*third:])}
}

// grows reports whether the last level exceeds the middle one by more than noise.
func (l levels) grows(noise tolerance) bool {
	return l.last-l.middle > noise.amount+noise.share*l.middle
}

func median(samples []float64) float64 {
	return slices.Sorted(slices.Values(samples))[len(samples)/2]
}
