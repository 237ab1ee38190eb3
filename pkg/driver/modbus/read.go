package modbus

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/silence"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

const (
	// maxGap is how many unneeded elements may be read to save a request, by default.
	maxGap = 16
	// maxNumber is the number of registers of the longest number.
	maxNumber = 4
	// splitFor is how long a refused block is read in two requests. After that the device may have changed.
	splitFor = 10 * time.Minute
	// maxRememberedRuns limits the memory per device.
	maxRememberedRuns = 4096
	// maxBusyPause is how long to wait before a busy device is asked again.
	maxBusyPause = 200 * time.Millisecond
)

// readLimits limit one read: its length, and the unused elements between two values.
type readLimits struct {
	registers, bits, gap int
	bitsFromZero         bool
}

func readLimitsOf(c Config) (readLimits, error) {
	l := readLimits{
		registers:    cmp.Or(c.MaxReadRegisters, maxRegisters),
		bits:         cmp.Or(c.MaxReadBits, maxBits),
		gap:          *cmp.Or(c.MaxReadGap, new(maxGap)),
		bitsFromZero: c.ReadBitsFromZero,
	}
	if l.registers < 1 || l.registers > maxRegisters || l.bits < 1 || l.bits > maxBits || l.gap < 0 {
		return l, driver.ConfigurationError(
			"maxReadRegisters must be from 1 to %d, maxReadBits from 1 to %d, and maxReadGap at least 0", maxRegisters, maxBits)
	}
	return l, nil
}

func (l readLimits) of(table address.Table) int {
	if table.Bits() {
		return l.bits
	}
	return l.registers
}

// splits reports whether a read needs several requests. A number could change between two, and a limit of 1 means one for each value.
func (l readLimits) splits(r request) bool {
	return !r.Table.Bits() && l.registers > 1 && int(r.quantity) > max(l.registers, maxNumber)
}

// fetchParts reads a long text with several requests.
func (d *device) fetchParts(ctx context.Context, r request, p purpose) ([]byte, error) {
	var raw []byte
	for remaining := int(r.quantity); remaining > 0; {
		n := min(remaining, d.limits.registers)
		remaining -= n
		part, err := d.fetch(ctx, readOf(r.Value, n, r.order), purpose{more: p.more || remaining > 0, optional: p.optional})
		if err != nil {
			return nil, err
		}
		raw = append(raw, part...)
		r.Offset += uint16(n)
	}
	return raw, nil
}

// fetchBitsFromZero reads bits together with all bits before them.
func (d *device) fetchBitsFromZero(ctx context.Context, r request, p purpose) ([]byte, error) {
	first := int(r.Offset)
	all, err := d.fetch(ctx, readOf(address.Value{Table: r.Table}, first+int(r.quantity), r.order), p)
	if err != nil {
		return nil, err
	}
	raw := make([]byte, r.bytes)
	for i := range int(r.quantity) {
		raw[i/8] |= bitAt(all, first+i) << (i % 8)
	}
	return raw, nil
}

func bitAt(raw []byte, i int) byte { return raw[i/8] >> (i % 8) & 1 }

// span is a range of elements in one table with the channels that need them.
type span struct {
	table    address.Table
	function byte
	first, n int
	channels []channelRead
}

// spanOf returns the span that a request reads.
func spanOf(r request, channels ...channelRead) span {
	return span{table: r.Table, function: r.function, first: int(r.Offset), n: int(r.quantity), channels: channels}
}

func compareSpans(a, b span) int {
	return cmp.Or(cmp.Compare(a.function, b.function), cmp.Compare(a.first, b.first), cmp.Compare(a.n, b.n))
}

// channelRead is a channel of a Read, by its index, with the request to decode its value.
type channelRead struct {
	index   int
	request request
}

// readResult is what the blocks of one Read have returned.
type readResult struct {
	samples []driver.Sample
	// zeroed are the blocks that the device may have filled with zeros.
	zeroed [][]span
}

// Read implements driver.Device. It reads nearby channels of a table in one request. If the device refuses that, Read splits the request,
// down to single channels, and remembers the split for a while.
func (d *device) Read(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	if !driver.IsReadOnce(ctx) {
		d.endpoint.recordUse(d)
	}
	return d.tracker.Read(ctx, channels)
}

// Recycle implements driver.Recycler.
func (d *device) Recycle(samples []driver.Sample) { d.recycled.Recycle(samples) }

func (d *device) readAll(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	samples := d.recycled.New(len(channels))
	all, planned := d.planned(channels, samples)
	var ids []driver.Channel
	if !planned {
		// The IDs of SunSpec models are read together with their values, because the device may have moved the models.
		ids = modelIDs(channels)
		samples = append(samples, make([]driver.Sample, len(ids))...)
		var err error
		if all, err = d.spans(ctx, append(channels[:len(channels):len(channels)], ids...), samples); err != nil {
			return nil, err
		}
		if len(ids) == 0 {
			d.remember(channels, all, samples)
		}
	}
	blocks := d.blocks(all, d.limits.gap, time.Now())
	result := readResult{samples: samples}
	for i, block := range blocks {
		if err := d.readBlock(ctx, block, &result, i < len(blocks)-1); err != nil {
			return nil, err
		}
	}
	if err := d.correctZeros(ctx, &result); err != nil {
		return nil, err
	}
	for i, id := range ids {
		if !d.unit.models.confirm(id, samples[len(channels)+i]) {
			return nil, d.modelsMoved()
		}
	}
	return samples[:len(channels)], nil
}

// spans returns the sorted ranges that the channels need. It stores errors of invalid channels in samples. It returns only errors of the
// link.
func (d *device) spans(ctx context.Context, channels []driver.Channel, samples []driver.Sample) ([]span, error) {
	indexes := map[addressRange]int{}
	var all []span
	for i, channel := range channels {
		r, err := d.readRequest(channel)
		if err == nil {
			if r, err = d.locate(ctx, r); err != nil && !isMissingModel(err) {
				return nil, err
			}
		}
		switch {
		case err != nil:
			refused, ok := errors.AsType[*driver.Error](err)
			if !ok {
				refused = driver.ChannelError(channel, err)
			}
			samples[i] = driver.Refused(refused)
			continue
		case r.Count > 1:
			samples[i] = driver.Refused(channel.Array())
			continue
		}
		at := rangeOf(r)
		index, ok := indexes[at]
		if !ok {
			index = len(all)
			indexes[at] = index
			all = append(all, spanOf(r))
		}
		all[index].channels = append(all[index].channels, channelRead{i, r})
	}
	slices.SortFunc(all, compareSpans)
	return all, nil
}

// blocks joins spans that are at most gap apart, up to the maximum size of a request.
func (d *device) blocks(all []span, gap int, now time.Time) [][]span {
	d.joins.mu.Lock()
	defer d.joins.mu.Unlock()
	var blocks [][]span
	begin := 0
	end := 0
	for i := range all {
		s := &all[i]
		head := &all[begin]
		joined := i > begin && s.function == head.function && s.first <= end+gap &&
			max(end, s.first+s.n)-head.first <= d.limits.of(s.table) && !d.joins.isSplit(s, now)
		if i > begin && !joined {
			blocks = append(blocks, all[begin:i])
			begin = i
			end = 0
		}
		end = max(end, s.first+s.n)
	}
	if begin < len(all) {
		blocks = append(blocks, all[begin:])
	}
	return blocks
}

// blockRequest returns the request for a whole block.
func blockRequest(block []span) request {
	first := block[0].first
	end := 0
	for _, s := range block {
		end = max(end, s.first+s.n)
	}
	return readOf(address.Value{Table: block[0].table, Offset: uint16(first)}, end-first, "")
}

// readBlock reads a block in one request, or in several if the device refuses it. It returns only errors of the link.
func (d *device) readBlock(ctx context.Context, block []span, result *readResult, more bool) error {
	samples := result.samples
	r := blockRequest(block)
	raw, err := d.fetch(ctx, r, purpose{more: more})
	if driver.ReasonOf(err) == driver.ReasonDeviceBusy && sleep(ctx, min(d.timeout/4, maxBusyPause)) == nil {
		raw, err = d.fetch(ctx, r, purpose{more: more})
	}
	refused, ok := errors.AsType[*driver.Error](err)
	switch {
	case err == nil:
		d.evidence.recordBlock(block, true)
		if len(block) > 1 {
			d.joins.recordWhole(r)
		}
		if d.mayBeFilled(block, raw) {
			result.zeroed = append(result.zeroed, block)
		}
		for _, s := range block {
			data := spanData(raw, s, block[0].first)
			for i := range s.channels {
				w := &s.channels[i]
				samples[w.index] = w.request.sample(data)
			}
		}
		return nil
	case !ok || !refused.Answered:
		if !d.answersSmallerRead(ctx, block, r, err) {
			return err
		}
	case len(block) == 1 || refused.Reason == driver.ReasonDeviceBusy || refused.Reason == driver.ReasonNotSupported:
		// These two reasons do not depend on which elements are read.
		for _, s := range block {
			for _, w := range s.channels {
				samples[w.index] = driver.Refused(refused)
			}
		}
		return nil
	}
	at := splitIndex(block)
	d.joins.split(block[at], time.Now())
	if err := d.readBlock(ctx, block[:at], result, true); err != nil {
		return err
	}
	if err := d.readBlock(ctx, block[at:], result, more); err != nil {
		return err
	}
	if !slices.ContainsFunc(block, func(s span) bool { return samples[s.channels[0].index].Err != nil }) {
		d.evidence.recordBlock(block, false)
	}
	return nil
}

// answersSmallerRead reports whether a device responds to the first channel of a block after it ignored the whole block. Some devices
// ignore reads that are too long. If the device has answered this block before, the timeout is a problem of the link.
func (d *device) answersSmallerRead(ctx context.Context, block []span, r request, err error) bool {
	if len(block) == 1 || driver.ReasonOf(err) != driver.ReasonTimeout || ctx.Err() != nil || d.joins.wasReadWhole(r) ||
		silence.IsTrial(ctx) {
		return false
	}
	_, err = d.fetch(ctx, blockRequest(block[:1]), purpose{more: true})
	return answered(err)
}

// answered reports whether the device responded to a request, even with a refusal.
func answered(err error) bool {
	refused, ok := errors.AsType[*driver.Error](err)
	return err == nil || (ok && refused.Answered)
}

// spanData returns the data of a span from the reply for a block.
func spanData(raw []byte, s span, first int) []byte {
	at := s.first - first
	if s.table.Bits() {
		return []byte{bitAt(raw, at)}
	}
	return raw[2*at : 2*(at+s.n)]
}

// splitIndex returns where to split a block: at its widest gap, because the device may refuse unneeded elements, or in the middle.
func splitIndex(block []span) int {
	at := len(block) / 2
	widest := 0
	end := block[0].first + block[0].n
	for i, s := range block[1:] {
		if gap := s.first - end; gap > widest {
			at = i + 1
			widest = gap
		}
		end = max(end, s.first+s.n)
	}
	return at
}

// joins remembers which ranges a device returns in one request.
type joins struct {
	mu sync.Mutex
	// splits are the positions across which nothing is read, with the time of the split.
	splits map[startAddress]time.Time
	// whole are the blocks that were once read successfully.
	whole map[addressRange]struct{}
}

type startAddress struct {
	function byte
	first    int
}

type addressRange struct {
	startAddress
	n int
}

// isSplit reports whether there is a split before s. The caller holds mu.
func (j *joins) isSplit(s *span, now time.Time) bool {
	since, ok := j.splits[startAddress{s.function, s.first}]
	return ok && now.Sub(since) < splitFor
}

// split records a split before s.
func (j *joins) split(s span, now time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.splits == nil || len(j.splits) >= maxRememberedRuns {
		j.splits = map[startAddress]time.Time{}
	}
	j.splits[startAddress{s.function, s.first}] = now
}

// recordWhole records that a block was read successfully.
func (j *joins) recordWhole(r request) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.whole == nil || len(j.whole) >= maxRememberedRuns {
		j.whole = map[addressRange]struct{}{}
	}
	j.whole[rangeOf(r)] = struct{}{}
}

// wasReadWhole reports whether a block was read successfully before.
func (j *joins) wasReadWhole(r request) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	_, ok := j.whole[rangeOf(r)]
	return ok
}

func rangeOf(r request) addressRange {
	return addressRange{startAddress{r.function, int(r.Offset)}, int(r.quantity)}
}
