// Package queue keeps changes of values in memory until a broker has confirmed them (requirement R-02).
//
// Live entries are sent as current values. When a consumer gets all current values again, such as after a reconnection, the waiting
// entries become the backlog. They are replayed as history.
//
//	Add ─▶ live blocks ─▶ Next ─▶ Confirm
//	           │ Cut       ▲
//	           ▼           │
//	       backlog ────────┘
package queue

import "slices"

const (
	// blockSize is the size at which a block is full, in bytes. A block has about 2,500 numbers.
	blockSize = 32 << 10
	// blockOverhead is the memory that a block needs besides its data.
	blockOverhead = 64
	// liveAtOnce is the maximum number of live blocks in a Batch.
	liveAtOnce = 8
)

// Queue has a limit in bytes, and drops its oldest blocks above it. It is not safe for concurrent use.
type Queue struct {
	limit int
	// open gets the new entries. Its data is used again.
	open Block
	// live and backlog are sorted by age. The backlog is older.
	live, backlog []*Block
	// gap is true if a live block was dropped since the last Cut.
	gap    bool
	counts Counts
}

// Counts has the numbers of entries. Each entry that was added is in one of Queued, Published, Dropped and Discarded.
type Counts struct {
	Queued, Published int64
	// Dropped entries did not fit. Discarded entries were no longer wanted.
	Dropped, Discarded int64
	// Bytes is the memory of the queued entries.
	Bytes int
}

// Batch has the blocks to send next. They stay in the queue until Confirm.
type Batch struct {
	Live []*Block
	// Replay has the oldest block of the backlog, or none.
	Replay []*Block
	// MoreLive and MoreBacklog are true if other blocks wait.
	MoreLive, MoreBacklog bool
}

// SetLimit sets the maximum memory in bytes.
func (q *Queue) SetLimit(bytes int) {
	q.limit = bytes
	q.trim()
}

// Add appends an entry.
func (q *Queue) Add(e *Entry) {
	before := len(q.open.data)
	q.open.add(e)
	q.counts.Queued++
	q.counts.Bytes += len(q.open.data) - before
	if len(q.open.data) >= blockSize {
		q.seal()
	}
}

// seal makes the open block a live one.
func (q *Queue) seal() {
	if q.open.count == 0 {
		return
	}
	sealed := &Block{data: slices.Clone(q.open.data), count: q.open.count}
	q.live = append(q.live, sealed)
	q.counts.Bytes += sealed.size() - len(q.open.data)
	q.open = Block{data: q.open.data[:0]}
	q.trim()
}

// trim drops the oldest blocks until a full open block fits.
func (q *Queue) trim() {
	for q.counts.Bytes+blockSize > q.limit {
		switch {
		case len(q.backlog) > 0:
			q.counts.Dropped += q.removeFirst(&q.backlog)
		case len(q.live) > 0:
			q.counts.Dropped += q.removeFirst(&q.live)
			q.gap = true
		default:
			return
		}
	}
}

// removeFirst removes the first block of a list, and returns the number of its entries.
func (q *Queue) removeFirst(list *[]*Block) int64 {
	first := (*list)[0]
	(*list)[0] = nil
	*list = (*list)[1:]
	q.counts.Bytes -= first.size()
	q.counts.Queued -= first.count
	return first.count
}

// Cut moves all entries to the backlog.
func (q *Queue) Cut() {
	q.seal()
	q.backlog = append(q.backlog, q.live...)
	q.live = nil
	q.gap = false
}

// Gap reports whether entries that were added since the last Cut were dropped.
func (q *Queue) Gap() bool { return q.gap }

// Next returns the oldest live blocks. With replay, it adds the oldest block of the backlog.
func (q *Queue) Next(replay bool) Batch {
	q.seal()
	b := Batch{Live: slices.Clone(q.live[:min(len(q.live), liveAtOnce)])}
	if replay && len(q.backlog) > 0 {
		b.Replay = []*Block{q.backlog[0]}
	}
	b.MoreLive = len(q.live) > len(b.Live)
	b.MoreBacklog = len(q.backlog) > len(b.Replay)
	return b
}

// SplitOldest divides the oldest block of the backlog, so that Next returns at most count of its entries.
func (q *Queue) SplitOldest(count int64) {
	if len(q.backlog) == 0 || q.backlog[0].count <= count {
		return
	}
	var head, tail Block
	q.backlog[0].Each(func(e *Entry) {
		if head.count < count {
			head.add(e)
		} else {
			tail.add(e)
		}
	})
	q.counts.Bytes += head.size() + tail.size() - q.backlog[0].size()
	q.backlog = slices.Replace(q.backlog, 0, 1, &head, &tail)
}

// Confirm removes the blocks of a batch that were not dropped meanwhile.
func (q *Queue) Confirm(b Batch) {
	q.confirm(&q.live, b.Live)
	q.confirm(&q.backlog, b.Replay)
}

func (q *Queue) confirm(list *[]*Block, blocks []*Block) {
	for _, block := range blocks {
		if len(*list) > 0 && (*list)[0] == block {
			q.counts.Published += q.removeFirst(list) - block.Skipped
			q.counts.Discarded += block.Skipped
		}
	}
}

// Clear discards all entries and frees their memory.
func (q *Queue) Clear() {
	counts := q.counts
	counts.Discarded += counts.Queued
	counts.Queued = 0
	counts.Bytes = 0
	*q = Queue{limit: q.limit, counts: counts}
}

// Counts returns the present counts.
func (q *Queue) Counts() Counts { return q.counts }
