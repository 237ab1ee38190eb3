package soak

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOnlyLastingGrowthCounts(t *testing.T) {
	for name, c := range map[string]struct {
		at    func(round int) int
		grows bool
	}{
		"constant":               {func(int) int { return 0 }, false},
		"a cache that fills":     {func(round int) int { return min(round, 50) }, false},
		"garbage collection":     {func(round int) int { return round % 5 * 40 }, false},
		"a buffer at times":      {func(round int) int { return (round/14 + 1) % 2 * 60 }, false},
		"a peak at the end":      {func(round int) int { return max(0, round-115) * 100 }, false},
		"a leak in some rounds":  {func(round int) int { return round / 3 }, true},
		"a leak below garbage":   {func(round int) int { return round + round%5*40 }, true},
		"a leak that comes late": {func(round int) int { return max(0, round-80) }, true},
	} {
		for seed := range uint64(100) {
			random := rand.New(rand.NewPCG(seed, 0))
			samples := make([]float64, 120)
			for round := range samples {
				samples[round] = float64(200 + c.at(round) + random.IntN(5))
			}
			assert.Equal(t, c.grows, levelsOf(samples).grows(tolerance{amount: 3, share: 0.01}), "%s, seed %d", name, seed)
		}
	}
}
