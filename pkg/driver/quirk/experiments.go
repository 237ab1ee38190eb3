package quirk

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// This file has the experiments of an examination. Each one varies how the channels are read, and adds a finding if the device reacts to
// that. Between them, a witness (a call that is known to work) shows whether the device is still alive.

// comparisons is the number of reads that confirm a wrong value. A value that is random in each read passes once in a million times.
const comparisons = 24

// findWitness finds a call that the device answers, or returns false.
func (e *examination) findWitness(ctx context.Context) bool {
	var all []value
	for _, group := range e.groups {
		all = append(all, group.values...)
	}
	if len(all) == 0 {
		return false
	}
	e.witness = func(ctx context.Context) error {
		_, err := e.Device.Check(ctx)
		return err
	}
	// Faulty addresses are often neighbours, so try the last, the middle and the first one.
	for _, i := range slices.Compact([]int{len(all) - 1, len(all) / 2, 0}) {
		if read := e.readOf(all[i:i+1], nil); e.send(ctx, read) == nil {
			check := e.witness
			e.witness = read
			e.examinePause(ctx)
			e.examineCheck(ctx, check, all[i].channel)
			return true
		}
	}
	// No read has worked. The check stays the witness, if the device answers it.
	return !e.Lost
}

// examinePause finds the pause that the device needs between two requests. Without it, all other experiments would be misleading.
func (e *examination) examinePause(ctx context.Context) {
	if e.Blocks.PauseField == "" {
		return
	}
	// longestPause is proposed if none of the shorter pauses works.
	const longestPause = time.Second
	pause := longestPause
	// Send two requests in a row with growing pauses, until both are answered. The pause 0 is tried twice, because one lost request is no
	// evidence.
	for _, milliseconds := range []time.Duration{0, 0, 20, 50, 100, 200, 500} {
		trial := milliseconds * time.Millisecond
		read := func(ctx context.Context) error {
			sleep(ctx, trial)
			return e.witness(ctx)
		}
		twice := func(ctx context.Context) error {
			if err := read(ctx); err != nil {
				return err
			}
			return read(ctx)
		}
		if e.send(ctx, twice) == nil {
			pause = trial
			break
		}
	}
	if pause == 0 {
		return
	}
	noTrialWorked := pause == longestPause
	if noTrialWorked && e.sendTwice(ctx, e.witness) != nil {
		// The device is dead, and no pause would help.
		return
	}
	e.findings = append(e.findings, Set("the device loses requests that follow a response too soon", e.Blocks.PauseField, pause.String()))
	e.ended = errors.New("the device needs a pause")
}

// examineCheck finds out whether a lost device ignores only its check. answered is a channel that the device has just returned.
func (e *examination) examineCheck(ctx context.Context, check func(context.Context) error, answered driver.Channel) {
	if !e.Lost || e.failure(ctx, check) == nil {
		return
	}
	evidence := "the device ignores the address of its check, but answers " + describe(answered)
	finding := Finding{Evidence: evidence, Remedy: "Make this address the first of spec.channels"}
	if !e.HasChannels {
		channel := map[string]any{"name": "check", "address": answered.Address, "dataType": answered.DataType, "access": driver.AccessRead}
		if answered.Count > 0 {
			channel["count"] = answered.Count
		}
		finding = Set(evidence, "spec.channels", []any{channel})
	}
	e.findings = append(e.findings, finding)
}

// failure returns the error of a call that fails twice although the device answers others, or nil.
func (e *examination) failure(ctx context.Context, call func(context.Context) error) error {
	err := e.sendTwice(ctx, call)
	if err == nil {
		return nil
	}
	if dead := e.send(ctx, e.witness); dead != nil {
		e.ended = dead
		return nil
	}
	return err
}

// examineResponse finds the cause of a request without a usable response: an address, a gap, or its length.
func (e *examination) examineResponse(ctx context.Context, r request) (changed bool) {
	err := e.failure(ctx, e.readOf(r.values, nil))
	if err == nil {
		return false
	}
	for i, v := range r.values {
		// Read each value singly. If the request has only one value, that has just been done, and err is its result.
		if len(r.values) > 1 {
			err = e.failure(ctx, e.readOf(r.values[i:i+1], nil))
		}
		if err != nil {
			e.faulty[v.channel] = true
			e.findings = append(e.findings, Finding{
				Evidence: fmt.Sprintf("the device gives no usable response for %s: %s", describe(v.channel), driver.ReasonOf(err)),
				Remedy:   "Compare the address with the device's manual. Correct it, or remove the tag or channel",
			})
			changed = true
		}
	}
	if changed || e.ended != nil {
		return changed
	}
	// Each value works singly. Unless a gap can be the cause, double the length until the read fails.
	size := r.values[0].Count
	for n := 2; !r.hasGap && n < len(r.values); n *= 2 {
		if e.sendTwice(ctx, e.readOf(r.values[:n], nil)) != nil {
			break
		}
		size = e.Blocks.firstRequest(r.values[:n]).size
	}
	evidence := fmt.Sprintf("the device answers %d values from %s singly, but not together", len(r.values), describe(r.values[0].channel))
	return e.shorten(r, size, evidence)
}

// examineValues compares the values of a request with single reads, from the last one down to an index.
func (e *examination) examineValues(ctx context.Context, r request, downTo int) (changed bool) {
	// A request that is no longer than its first value is already a single read, so there is nothing to compare.
	if r.size == r.values[0].Count {
		return false
	}
	read := func(values []value) []driver.Sample {
		samples := make([]driver.Sample, len(values))
		if err := e.sendTwice(ctx, e.readOf(values, &samples)); err != nil {
			// End the examination: the device may answer only whole blocks, and each further single read would block its line.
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
			// Any order will do for values that are no numbers.
			rank = float64(crc32.ChecksumIEEE([]byte(text)))
		}
		ranks = append(ranks, rank)
	}
	first := ranks[:len(a)]
	second := ranks[len(a):]
	return slices.Max(first) < slices.Min(second) || slices.Max(second) < slices.Min(first)
}

// shorten adds a finding, and applies the setting that prevents the faulty request: no gaps, or else a maximum size. It returns false if no
// setting helps.
func (e *examination) shorten(r request, size int, evidence string) (changed bool) {
	limit := r.values[0].Limit
	switch {
	case r.hasGap:
		e.Blocks.Gap.Value = 0
		// Keep examineLoad from proposing a gap again.
		e.Blocks.MaxGap = 0
		e.findings = append(e.findings, Set(evidence, e.Blocks.Gap.Field, 0))
	case limit.Field == "" || size >= min(r.size, limit.Value):
		// The driver has no setting for the size, or the new size would not shorten the request.
		e.findings = append(e.findings, Finding{Evidence: evidence, Remedy: "Give these tags different periods"})
		return false
	default:
		for _, group := range e.groups {
			for i := range group.values {
				if group.values[i].Limit == limit {
					group.values[i].Limit.Value = size
				}
			}
		}
		// Remove an earlier finding that proposed the previous limit, which has now failed too.
		replaced := Set("", limit.Field, limit.Value).Patch
		e.findings = slices.DeleteFunc(e.findings, func(f Finding) bool { return f.Patch == replaced })
		e.findings = append(e.findings, Set(evidence, limit.Field, size))
	}
	return true
}

// examineLoad finds out whether the requests fit into their periods. On a shared line, the duration of a read includes its wait.
func (e *examination) examineLoad() {
	if len(e.durations) == 0 {
		return
	}
	slices.Sort(e.durations)
	median := e.durations[(len(e.durations)-1)/2]
	rate := e.Blocks.rate(e.groups)
	load := rate * median.Seconds()
	if load <= 1 {
		return
	}
	evidence := fmt.Sprintf("the tags do not fit into their periods: they need %.0f requests a second, and the line has time for %.1f",
		rate, 1/median.Seconds())
	finding := Finding{Evidence: evidence, Remedy: "Give the tags longer periods. A larger " + e.Blocks.Gap.Field + " does not help"}
	if gap, helps := e.Blocks.betterGap(e.groups, load); helps {
		finding = Set(evidence, gap.Field, gap.Value)
		finding.Remedy += ". Then run the command again: some devices return wrong values if a read has gaps"
	}
	e.findings = append(e.findings, finding)
}

func describe(c driver.Channel) string { return fmt.Sprintf("%s (%s)", c.Name, c.Address) }
