package quirk

import (
	"context"
	"fmt"
	"hash/crc32"
	"math"
	"math/bits"
	"slices"
	"strconv"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Some devices respond to a read of many neighbouring addresses (a block) without an error, but with wrong data: they fill it with zeros,
// or shift the values. This file detects that by reading each value both in its block and singly.

// comparisons is the number of reads that confirm a wrong value. A value that is random in each read passes once in a million times.
const comparisons = 24

// diagnoseValues compares the values of a request with single reads, from the last value down to the index downTo. At the first wrong
// value, it adds a finding, and reports whether it has changed a setting to prevent such requests.
func (e *diagnosis) diagnoseValues(ctx context.Context, r request, downTo int) (changed bool) {
	// A request that is no longer than its first value is already a single read, so there is nothing to compare.
	if r.size == r.values[0].Count {
		return false
	}
	read := func(values []value) []driver.Sample {
		samples := make([]driver.Sample, len(values))
		if err := e.sendTwice(ctx, e.readOf(values, &samples)); err != nil {
			// End the diagnosis: the device may accept only whole blocks, and each further single read would block its line.
			e.ended = err
		}
		return samples
	}
	whole := read(r.values)
	for i := len(r.values) - 1; i >= downTo && e.ended == nil; i-- {
		// One difference proves nothing, because the value may be changing. So repeat both kinds of read. The value is wrong only if their
		// results never overlap, for example 0, 0, 0 in the block and 229, 231, 230 singly.
		together := []any{whole[i].Value}
		singly := read(r.values[i : i+1])[0].Value
		alone := []any{singly}
		for n := 2; n < comparisons && rangesDisjoint(together, alone); n++ {
			// Mix block reads (B) and single reads (S) in the Thue-Morse order B S S B S B B S. With simple alternation, a value that
			// oscillates in the plant could look like a difference between the two kinds.
			if bits.OnesCount(uint(n))%2 == 0 {
				whole = read(r.values)
				together = append(together, whole[i].Value)
			} else {
				alone = append(alone, read(r.values[i : i+1])[0].Value)
			}
		}
		if rangesDisjoint(together, alone) {
			const wrong = "values are wrong: %s is %v in a block, but %v if it is read singly"
			changed = e.shorten(r, 1, fmt.Sprintf(wrong, describe(r.values[i].channel), whole[i].Value, singly))
			// shorten has just added this finding.
			e.findings[len(e.findings)-1].Type = TypeWrongValues
			return changed
		}
	}
	return false
}

// rangesDisjoint reports whether all values of one list are below all of the other. It returns false if a value is missing.
func rangesDisjoint(a, b []any) bool {
	var ranks []float64
	for _, v := range slices.Concat(a, b) {
		if v == nil {
			return false
		}
		text := fmt.Sprint(v)
		rank, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(rank) {
			// Use a hash for a value that is no number. Equal values then have the same rank, which is all that the comparison needs.
			rank = float64(crc32.ChecksumIEEE([]byte(text)))
		}
		ranks = append(ranks, rank)
	}
	first := ranks[:len(a)]
	second := ranks[len(a):]
	return slices.Max(first) < slices.Min(second) || slices.Max(second) < slices.Min(first)
}
