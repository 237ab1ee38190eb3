package outputs

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

// A device responds to each write and read at random, with other odds for each seed.
//
// Req: S-13
func TestCompareFollowsOnlyObservations(t *testing.T) {
	seen := map[state]bool{}
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		odds := func() func() bool {
			limit := []float64{0, 0.05, 0.5, 1}[random.IntN(4)]
			return func() bool { return random.Float64() < limit }
		}
		ignores := odds()
		refuses := odds()
		hides := odds()
		changes := odds()
		c := holdInputs{
			now: time.Unix(1e9, 0), readable: seed%5 > 0, writeOnce: seed%7 == 0, readPeriod: time.Second, maxAge: 7 * time.Second,
		}
		var h history
		var responded []time.Time
		var lastRead observation
		var lastReadAt time.Time
		var lastResponse delivery.Response
		for step := range 400 {
			c.aliveAt = c.now
			result := compare(h, c)
			seen[result.state] = true
			switch {
			case step == 0 && !result.write:
				t.Fatalf("seed %d: the hold does not begin with a write", seed)
			case result.state == confirmed && (lastRead != safeValue || c.now.Sub(lastReadAt) > c.maxAge):
				t.Fatalf("seed %d: confirmed without a recent reading: %+v", seed, h)
			case result.state == sent && (lastResponse != delivery.Accepted || lastRead != noReading):
				t.Fatalf("seed %d: sent, but the output was read or the write failed: %+v", seed, h)
			case result.state == pending && step > 200:
				t.Fatalf("seed %d: still pending: %+v", seed, h)
			case result.write && c.writeOnce && len(responded) > 0:
				t.Fatalf("seed %d: a second write: %+v", seed, h)
			case result.write && len(responded) > delivery.MaxRewrites && c.now.Sub(responded[len(responded)-delivery.MaxRewrites]) < delivery.QuietPeriod:
				t.Fatalf("seed %d: too many writes: %+v", seed, h)
			case result.write:
				lastResponse = pick(ignores(), delivery.NoResponse, pick(refuses(), delivery.Refused, delivery.Accepted))
				h.recordWrite(c.now, lastResponse, delivery.Problem{Reason: "Failed"})
				if lastResponse != delivery.NoResponse {
					responded = append(responded, c.now)
				}
			case result.read && hides():
				h.recordReading(c.now, noReading, "")
			case result.read:
				lastRead = pick(changes(), otherValue, safeValue)
				lastReadAt = c.now
				h.recordReading(c.now, lastRead, "another value")
			}
			c.now = c.now.Add(tick)
		}
	}
	assert.Len(t, seen, 5, "all states occur")
}

func pick[T any](first bool, a, b T) T {
	if first {
		return a
	}
	return b
}
