package modbus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/backoff"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

// This file reads many channels with few requests, because each request is slow on a serial bus. A span is the range of registers or bits
// that one value occupies. A block is a list of neighbouring spans that one request reads. For example, floats at holding:0, holding:2 and
// holding:50 are three spans, and form the two blocks 0-3 and 50-51.
//
// SunSpec devices group their registers into models, whose addresses differ between devices and must be searched first (sunspec.go).

const (
	// maxNumber is the number of registers of the longest number.
	maxNumber = 4
	// splitFor is how long a refused block is read in two parts. Then the whole block is tried again, because the device may have changed.
	splitFor = 10 * time.Minute
	// maxRememberedReads limits the size of each map that remembers how a device has treated earlier reads.
	maxRememberedReads = 4096
	// maxBusyPause is how long to wait before a busy device is asked again.
	maxBusyPause = 200 * time.Millisecond
)

// readLimits are the settings that limit one request. registers and bits are its maximum length. gap is how many unused addresses it may
// include between two values. bitsFromZero is for devices that return bits from address 0, whatever is asked.
type readLimits struct {
	registers, bits, gap int
	bitsFromZero         bool
}

func readLimitsOf(c Config) (readLimits, error) {
	l := readLimits{
		registers:    cmp.Or(c.MaxReadRegisters, maxRegisters),
		bits:         cmp.Or(c.MaxReadBits, maxBits),
		gap:          c.MaxReadGap,
		bitsFromZero: c.ReadBitsFromZero,
	}
	inRange := func(n, highest int) bool { return n >= 1 && n <= highest }
	validLengths := inRange(l.registers, maxRegisters) && inRange(l.bits, maxBits)
	if !validLengths || l.gap < 0 {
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

// startsAtZero reports whether each read of a table must begin at address 0.
func (l readLimits) startsAtZero(table address.Table) bool { return l.bitsFromZero && table.Bits() }

// splits reports whether a read needs several requests. A number is never split, because it could change between two requests.
func (l readLimits) splits(r request) bool {
	// A limit of 1 means one request for each value, whatever its length.
	if r.Table.Bits() || l.registers <= 1 {
		return false
	}
	return int(r.quantity) > max(l.registers, maxNumber)
}

// fetchLongText reads a text that is too long for one request. The text may change between two requests, and the result would mix the old
// and the new text. So the whole text is read until two results in a row are equal.
func (d *device) fetchLongText(ctx context.Context, r request, p purpose) ([]byte, error) {
	const maxReads = 4
	var previous []byte
	for range maxReads {
		raw, err := d.fetchParts(ctx, r, p)
		if err != nil || slices.Equal(raw, previous) {
			return raw, err
		}
		previous = raw
	}
	return nil, &driver.Error{Reason: driver.ReasonConfigurationError, Answered: true,
		Err: errors.New("the text changes during each read: raise maxReadRegisters or lower count, so that one request reads it")}
}

func (d *device) fetchParts(ctx context.Context, r request, p purpose) ([]byte, error) {
	var raw []byte
	for remaining := int(r.quantity); remaining > 0; {
		n := min(remaining, d.limits.registers)
		remaining -= n
		ofPart := p
		ofPart.more = p.more || remaining > 0
		part, err := d.fetch(ctx, readOf(r.Value, n, r.order), ofPart)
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

// span is a range of n registers or bits in one table, starting at the address first. channels take their values from this range.
type span struct {
	table    address.Table
	function byte
	first, n int
	channels []channelRead
}

// layout has the settings that decide where channels are. It is part of the key under which the spans of a channel list are cached.
type layout struct {
	addressing Addressing
	wordOrder  WordOrder
}

// spanOf returns the span that a request reads.
func spanOf(r request, channels ...channelRead) span {
	return span{table: r.Table, function: r.function, first: int(r.Offset), n: int(r.quantity), channels: channels}
}

// followsInModel reports whether the gap between a block that ends at the address end and the span is inside the span's SunSpec model. Such
// a gap is safe to read, because a device has all registers of its models. Reading across it returns a value and its scale factor in the
// same response.
func (s *span) followsInModel(end int) bool {
	at := s.channels[0].request.position
	return at != nil && at.first < end
}

func compareSpans(a, b span) int {
	return cmp.Or(cmp.Compare(a.function, b.function), cmp.Compare(a.first, b.first), cmp.Compare(a.n, b.n))
}

// channelRead is a channel of a Read, by its index, with the request to decode its value.
type channelRead struct {
	index   int
	request request
}

// Read implements driver.Device. It reads adjacent channels of a table in one request. If the device refuses that, Read splits the request,
// down to single channels, and remembers the split for a while.
func (d *device) Read(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	if driver.ReadOptionsOf(ctx).Purpose == driver.ForUnit {
		d.endpoint.recordUse(d)
	}
	return d.readTracked(ctx, channels, d.tracker)
}

// Recycle implements driver.Recycler.
func (d *device) Recycle(samples []driver.Sample) { d.recycled.Recycle(samples) }

// readAll reads channels for a check or an identity. It sends each request, also if the device has ignored it before.
func (d *device) readAll(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	return d.readTracked(ctx, channels, &backoff.Tracker{Timeout: d.timeout})
}

// readTracked returns one sample for each channel. It gets the spans from the cache or computes them, joins them into blocks, and lets
// tracker read the blocks. tracker may skip a block that the device has ignored before.
func (d *device) readTracked(ctx context.Context, channels []driver.Channel, tracker *backoff.Tracker) ([]driver.Sample, error) {
	defer d.endpoint.disconnectAfterPoll(d)
	began := time.Now()
	samples := d.recycled.New(len(channels))
	all, planned := d.plans.Get(channels, layout{d.addressing, d.wordOrder}, samples)
	var idChannels []driver.Channel
	if !planned {
		// Add a channel for the ID and length of each SunSpec model in use. confirmModels uses these extra samples to detect that the
		// device has moved a model. They are cut off before the samples are returned.
		idChannels = headChannels(channels)
		samples = append(samples, make([]driver.Sample, len(idChannels))...)
		ignored, err := d.findModels(ctx, idChannels, tracker)
		if err != nil {
			return nil, err
		}
		// Clip the slice, so that append does not write into the caller's array.
		withIDs := append(slices.Clip(channels), idChannels...)
		if all, err = d.spans(ctx, withIDs, samples, ignored); err != nil {
			return nil, err
		}
		// Equal devices share cached plans. So do not cache one with SunSpec channels, whose positions differ between devices.
		if len(idChannels) == 0 {
			d.plans.Put(channels, layout{d.addressing, d.wordOrder}, samples, all)
		}
	}
	blocks := d.blocks(all, d.limits.gap, time.Now())
	err := tracker.Read(ctx, backoff.Requests{
		Count: len(blocks),
		Key:   func(i int) string { return fmt.Sprint(rangeOf(blockRequest(blocks[i]))) },
		Send: func(ctx context.Context, i int, trial time.Duration) error {
			delay := time.Since(began)
			defer setDelay(blocks[i], samples, delay)
			return d.readBlock(ctx, blocks[i], samples, purpose{more: true, trial: trial})
		},
		Refuse: func(i int, err *driver.Error) { refuse(blocks[i], samples, err) },
	})
	if err != nil {
		return nil, err
	}
	if len(idChannels) > 0 {
		if err := d.confirmModels(ctx, all, samples, len(channels)); err != nil {
			return nil, err
		}
	}
	return samples[:len(channels)], nil
}

// spans returns the sorted ranges that the channels need. ignored has an error for each SunSpec model whose search the device has ignored.
// A channel that is invalid or is in such a model gets no span, but an error in samples. Only a failed link makes spans itself fail.
func (d *device) spans(ctx context.Context, channels []driver.Channel, samples []driver.Sample, ignored tableErrors) ([]span, error) {
	indexes := map[addressRange]int{}
	var all []span
	for i, channel := range channels {
		r, err := d.readRequest(channel)
		if err == nil {
			err = ignored[r.Table]
		}
		if err == nil {
			if r, err = d.locate(ctx, r, 0); err != nil && !isMissingModel(err) {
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
		// Channels with the same range, such as the bits of one register, share one span.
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
	// begin is the index of the first span of the current block, and end the address after that block.
	begin := 0
	end := 0
	for i := range all {
		s := &all[i]
		head := &all[begin]
		adjacent := s.function == head.function && d.limits.reaches(s, end, gap)
		fits := adjacent && max(end, s.first+s.n)-head.first <= d.limits.of(s.table)
		joined := fits && !d.joins.isSplit(s, now)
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

// reaches reports whether a read that ends at an address may include the unused addresses up to a span.
func (l readLimits) reaches(s *span, end, gap int) bool {
	if s.first <= end+gap {
		return true
	}
	return l.startsAtZero(s.table) || s.followsInModel(end)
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
func (d *device) readBlock(ctx context.Context, block []span, samples []driver.Sample, p purpose) error {
	r := blockRequest(block)
	raw, err := d.fetchAgainIfBusy(ctx, r, p)
	refused := driver.RefusalOf(err)
	switch {
	case err == nil:
		d.evidence.recordBlock(block, returnedWhole)
		response := d.responses.Add(1)
		for _, s := range block {
			data := spanData(raw, s, block[0].first)
			for i := range s.channels {
				w := &s.channels[i]
				samples[w.index] = w.request.sample(data)
				samples[w.index].Request = response
			}
		}
		return nil
	case refused == nil:
		// The link has failed.
		return err
	case len(block) == 1 || driver.IsRefusal(err, driver.ReasonDeviceBusy, driver.ReasonNotSupported):
		// Splitting cannot help: there is only one span, or the refusal does not depend on the addresses.
		refuse(block, samples, refused)
		return nil
	}
	// One wrong address makes the device refuse the whole block. Read the two parts separately, so that the other values stay readable.
	at := splitIndex(block)
	d.joins.split(block[at], time.Now())
	if err := d.readBlock(ctx, block[:at], samples, p); err != nil {
		return err
	}
	if err := d.readBlock(ctx, block[at:], samples, p); err != nil {
		return err
	}
	// If all parts were readable, no address is wrong: the device has refused only to return them together.
	if !slices.ContainsFunc(block, func(s span) bool { return samples[s.channels[0].index].Err != nil }) {
		d.evidence.recordBlock(block, returnedInParts)
	}
	return nil
}

// fetchAgainIfBusy is fetch with a second attempt if the device reports that it is busy.
func (d *device) fetchAgainIfBusy(ctx context.Context, r request, p purpose) ([]byte, error) {
	raw, err := d.fetch(ctx, r, p)
	if driver.ReasonOf(err) == driver.ReasonDeviceBusy && sleep(ctx, min(d.timeout/4, maxBusyPause)) == nil {
		return d.fetch(ctx, r, p)
	}
	return raw, err
}

// setDelay records in the samples of a block how long after the start of the read their request began.
func setDelay(block []span, samples []driver.Sample, delay time.Duration) {
	for _, s := range block {
		for i := range s.channels {
			samples[s.channels[i].index].Delay = delay
		}
	}
}

// refuse makes the samples of a block Bad.
func refuse(block []span, samples []driver.Sample, err *driver.Error) {
	for _, s := range block {
		for _, c := range s.channels {
			samples[c.index] = driver.Refused(err)
		}
	}
}

// answered reports whether the device responded to a request, even with a refusal.
func answered(err error) bool {
	return err == nil || driver.RefusalOf(err) != nil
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

// joins remembers where a device has refused to join ranges.
type joins struct {
	mu sync.Mutex
	// splits has the addresses at which a new block must begin, each with the time of the refusal.
	splits map[startAddress]time.Time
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
	if j.splits == nil || len(j.splits) >= maxRememberedReads {
		j.splits = map[startAddress]time.Time{}
	}
	j.splits[startAddress{s.function, s.first}] = now
}

func rangeOf(r request) addressRange {
	return addressRange{startAddress{r.function, int(r.Offset)}, int(r.quantity)}
}
