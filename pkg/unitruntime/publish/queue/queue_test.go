package queue

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

func randomEntry(r *rand.Rand, id int) Entry {
	e := Entry{ID: uint32(id), Sample: Sample{Time: r.Int64N(1 << 42), Bits: r.Uint64() >> r.IntN(64), Kind: reading.Kind(r.IntN(7))}}
	if r.IntN(4) == 0 {
		e.Status = driver.StatusCode(r.Uint32())
		e.Text = strings.Repeat("x", r.IntN(1025))
	}
	if e.NewUnit = r.IntN(8) == 0; e.NewUnit {
		e.Unit = strings.Repeat("°", r.IntN(3))
	}
	if r.IntN(3) == 0 {
		e.SourceTime = r.Int64() >> r.IntN(64)
	}
	return e
}

// Req: R-02
func TestQueueKeepsOrCountsEveryEntry(t *testing.T) {
	for seed := range uint64(8) {
		r := rand.New(rand.NewPCG(seed, 0))
		limit := (2 + r.IntN(30)) * blockSize
		var q Queue
		q.SetLimit(limit)
		var added []Entry
		add := func() {
			for range r.IntN(400) {
				added = append(added, randomEntry(r, len(added)))
				q.Add(&added[len(added)-1])
			}
		}
		delivered := map[uint32]bool{}
		send := func(b Batch) {
			for _, block := range slices.Concat(b.Live, b.Replay) {
				block.Each(func(e *Entry) {
					if *e != added[e.ID] || delivered[e.ID] {
						t.Fatalf("seed %d: %+v is repeated, or is not %+v", seed, e, added[e.ID])
					}
					delivered[e.ID] = true
				})
			}
			q.Confirm(b)
		}
		for range 100 {
			add()
			switch r.IntN(8) {
			case 0:
				q.Cut()
			case 1:
				q.Next(true) // The connection fails.
			case 2:
				b := q.Next(r.IntN(2) == 0)
				add()
				send(b)
			case 3:
				q.SplitOldest(1 + r.Int64N(100))
				send(q.Next(true))
			}
			c := q.Counts()
			require.LessOrEqual(t, c.Bytes, limit+2048)
			require.EqualValues(t, len(added), c.Queued+c.Published+c.Dropped)
		}
		for q.Counts().Queued > 0 {
			send(q.Next(true))
		}
		assert.Zero(t, q.Counts().Bytes)
		assert.GreaterOrEqual(t, int64(len(delivered)), q.Counts().Published)
		assert.True(t, delivered[uint32(len(added)-1)], "the newest entry")
	}
}

// Req: R-02
func TestFullQueueDropsTheOldest(t *testing.T) {
	var q Queue
	q.SetLimit(1 << 20)
	const total = 200_000
	for i := range total {
		q.Add(&Entry{ID: uint32(i), Sample: Sample{Time: 1 << 40, Kind: reading.KindFloat64}})
	}
	assert.True(t, q.Gap())
	assert.Greater(t, q.Counts().Queued, int64(1<<20/18), "the documented size of a number")
	next := uint32(q.Counts().Dropped)
	for q.Cut(); q.Counts().Queued > 0; {
		b := q.Next(true)
		b.Replay[0].Each(func(e *Entry) {
			if e.ID == next {
				next++
			}
		})
		q.Confirm(b)
	}
	assert.EqualValues(t, total, next)
}
