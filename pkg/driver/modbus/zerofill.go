package modbus

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/silence"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

// Some devices answer the read of a block with its first value, and fill the rest of the reply with zeros (telegraf#12071). Only a read of
// a single value distinguishes that from true zeros. One reply with other data after its first value shows that a table has no such fault.

const (
	// firstComparisons is how many values of a new block are read singly at once. After that, one is read in each comparisonPeriod.
	firstComparisons = 16
	comparisonPeriod = 5 * time.Second
	// comparisonTime is how long a Read may begin comparisons.
	comparisonTime = 250 * time.Millisecond
	// comparisonPause follows a comparison without a response, because the device may answer only whole blocks.
	comparisonPause = time.Minute
)

// fillState is whether a device fills the blocks of a table with zeros.
type fillState uint8

const (
	fillUnknown fillState = iota
	fillFound
	fillRuledOut
)

// zeroFill is what is known about the zeros in the blocks of one table of registers.
type zeroFill struct {
	mu          sync.Mutex
	state       fillState
	comparisons map[addressRange]comparisons
	pausedUntil time.Time
}

// comparisons counts the single reads for a block. The last one began at lastAt.
type comparisons struct {
	count  int
	lastAt time.Time
}

// zeroFillOf returns the state of a table of registers.
func (d *device) zeroFillOf(table address.Table) *zeroFill {
	if table == address.Input {
		return &d.inputFill
	}
	return &d.holdingFill
}

// mayBeFilled reports whether the reply for a block has only zeros after its first value. Other data rules the fault out.
func (d *device) mayBeFilled(block []span, raw []byte) bool {
	if len(block) == 1 || block[0].table.Bits() {
		return false
	}
	f := d.zeroFillOf(block[0].table)
	f.mu.Lock()
	defer f.mu.Unlock()
	if !isZero(raw[2*block[0].n:]) {
		f.state = fillRuledOut
		f.comparisons = nil
	}
	return f.state != fillRuledOut
}

func isZero(raw []byte) bool { return !slices.ContainsFunc(raw, func(b byte) bool { return b != 0 }) }

// correctZeros replaces the samples of blocks that the device has filled with zeros. It returns only errors of the link.
func (d *device) correctZeros(ctx context.Context, result *readResult) error {
	// A hold has no time for comparisons, and a trial may ask for silent addresses.
	if len(result.zeroed) > 0 && !driver.IsForHold(ctx) && !silence.IsTrial(ctx) {
		if err := d.compareZeros(ctx, result.zeroed); err != nil {
			return err
		}
	}
	for _, block := range result.zeroed {
		if !d.zeroFillOf(block[0].table).isFound() {
			continue
		}
		for i := 1; i < len(block); i++ {
			if err := d.readBlock(ctx, block[i:i+1], result, i < len(block)-1); err != nil {
				return err
			}
		}
	}
	return nil
}

// compareZeros reads the values of blocks singly, as far as that is due.
func (d *device) compareZeros(ctx context.Context, blocks [][]span) error {
	until := time.Now().Add(comparisonTime)
	if deadline, limited := ctx.Deadline(); limited && time.Until(deadline) < comparisonTime+d.timeout {
		until = deadline.Add(-d.timeout)
	}
	sent := false
	defer func() {
		if sent {
			d.endpoint.disconnectAfterPoll(d)
		}
	}()
	for len(blocks) > 0 && time.Now().Before(until) {
		block := blocks[0]
		fill := d.zeroFillOf(block[0].table)
		single := fill.nextComparison(block, time.Now())
		if single == nil {
			blocks = blocks[1:]
			continue
		}
		sent = true
		raw, err := d.fetch(ctx, blockRequest(single), purpose{more: true, optional: true})
		switch {
		case driver.ReasonOf(err) == driver.ReasonNotMeasured:
			return nil
		case !answered(err):
			fill.pause(time.Now())
			return nil
		case err == nil && !isZero(raw):
			if err := d.confirmFill(ctx, block, single); !answered(err) {
				return err
			}
		}
	}
	return nil
}

// confirmFill repeats the read of a block and that of one of its values, because the value may have changed between them.
func (d *device) confirmFill(ctx context.Context, block, single []span) error {
	whole, err := d.fetch(ctx, blockRequest(block), purpose{more: true})
	if err != nil || !d.mayBeFilled(block, whole) {
		return err
	}
	raw, err := d.fetch(ctx, blockRequest(single), purpose{more: true})
	if err == nil && !isZero(raw) {
		d.zeroFillOf(block[0].table).recordFound()
	}
	return err
}

// nextComparison returns the value of a block that is due for a single read, or nil.
func (f *zeroFill) nextComparison(block []span, now time.Time) []span {
	// The zeros begin after the first value, which other values can overlap.
	firstEnd := block[0].first + block[0].n
	start := slices.IndexFunc(block, func(s span) bool { return s.first >= firstEnd })
	f.mu.Lock()
	defer f.mu.Unlock()
	if start < 0 || f.state != fillUnknown || now.Before(f.pausedUntil) {
		return nil
	}
	zeros := block[start:]
	key := rangeOf(blockRequest(block))
	previous := f.comparisons[key]
	if previous.count >= min(len(zeros), firstComparisons) && now.Sub(previous.lastAt) < comparisonPeriod {
		return nil
	}
	if f.comparisons == nil || len(f.comparisons) >= maxRememberedRuns {
		f.comparisons = map[addressRange]comparisons{}
	}
	f.comparisons[key] = comparisons{count: previous.count + 1, lastAt: now}
	return zeros[previous.count%len(zeros):][:1]
}

func (f *zeroFill) pause(now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pausedUntil = now.Add(comparisonPause)
}

func (f *zeroFill) recordFound() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.state == fillUnknown {
		f.state = fillFound
		f.comparisons = nil
	}
}

func (f *zeroFill) isFound() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state == fillFound
}
