package safevalue

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

// A device responds to each write and read at random, with other odds for each seed.
//
// Req: S-13, S-24
func TestCompareFollowsOnlyObservations(t *testing.T) {
	seen := map[State]bool{}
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
		c := Inputs{
			Now: time.Unix(1e9, 0), Readable: seed%5 > 0, WriteOnce: seed%7 == 0, ReadPeriod: time.Second, MaxAge: 7 * time.Second,
		}
		var h History
		var pendingFor time.Duration
		var accepted []time.Time
		var lastRead Observation
		var lastReadAt, lastWriteAt time.Time
		var lastResponse delivery.Response
		for step := range 400 {
			c.AliveAt = c.Now
			result := Compare(h, c)
			seen[result.State] = true
			pendingFor = pick(result.State == Pending, pendingFor+Tick, 0)
			switch {
			case step == 0 && !result.Write:
				t.Fatalf("seed %d: the hold does not begin with a write", seed)
			case result.State == Confirmed && (lastRead != SafeValue || c.Now.Sub(lastReadAt) > c.MaxAge):
				t.Fatalf("seed %d: confirmed without a recent reading: %+v", seed, h)
			case result.State == Sent && (lastResponse != delivery.Accepted || lastRead != NoReading):
				t.Fatalf("seed %d: sent, but the output was read or the write failed: %+v", seed, h)
			case pendingFor > 15*time.Second:
				t.Fatalf("seed %d: still pending: %+v", seed, h)
			case lastResponse == delivery.Refused && !result.Safe && !result.Write && c.Now.Sub(lastWriteAt) >= 10*time.Second:
				t.Fatalf("seed %d: a refused write is not retried: %+v", seed, h)
			case h.IsSteady(c.Now) && (result.Write || lastRead != SafeValue):
				t.Fatalf("seed %d: steady, but the safe value is missing: %+v", seed, h)
			case result.Write && c.WriteOnce && len(accepted) > 0:
				t.Fatalf("seed %d: a second write: %+v", seed, h)
			case result.Write && len(accepted) > delivery.MaxRewrites &&
				c.Now.Sub(accepted[len(accepted)-delivery.MaxRewrites]) < delivery.QuietPeriod:
				t.Fatalf("seed %d: too many writes: %+v", seed, h)
			case result.Write:
				lastResponse = pick(ignores(), delivery.NoResponse, pick(refuses(), delivery.Refused, delivery.Accepted))
				h.RecordWrite(c.Now, lastResponse, delivery.Problem{Reason: "Failed"})
				lastWriteAt = c.Now
				if lastResponse == delivery.Accepted {
					accepted = append(accepted, c.Now)
				}
			case result.Read && hides():
				h.RecordReading(c.Now, NoReading, "")
			case result.Read:
				lastRead = pick(changes(), OtherValue, SafeValue)
				lastReadAt = c.Now
				h.RecordReading(c.Now, lastRead, "another value")
			}
			c.Now = c.Now.Add(Tick)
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
