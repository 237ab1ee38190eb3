package modbus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/backoff"
)

// This file reads many channels with few requests, because each request is slow on a serial bus. A span is the range of registers or bits
// that one value occupies. A block is a list of neighbouring spans that one request reads. For example, floats at holding:0, holding:2 and
// holding:50 are three spans, and form the two blocks 0-3 and 50-51.
//
// SunSpec devices group their registers into models, whose addresses differ between devices and must be searched first (sunspec.go).

const (
	// maxNumberSize is the number of registers of the longest number.
	maxNumberSize = 4
	// splitFor is how long a refused block is read in two parts. Then the whole block is tried again, because the device may have changed.
	splitFor = 10 * time.Minute
	// maxRememberedReads limits the size of each map that remembers how a device has treated earlier reads.
	maxRememberedReads = 4096
	// maxBusyPause is how long to wait before a busy device is asked again.
	maxBusyPause = 200 * time.Millisecond
)

// layout has the settings that decide where channels are. It is part of the key under which the spans of a channel list are cached.
type layout struct {
	addressing Addressing
	wordOrder  WordOrder
}

// Read implements driver.Device. It reads adjacent channels of a table in one request. If the device refuses that, Read splits the request,
// down to single channels, and remembers the split for a while.
func (d *device) Read(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	if driver.ReadOptionsOf(ctx).Purpose == driver.ForUnit {
		// The read serves running equipment. On an overloaded line, the checks of such a device are slowed down last.
		d.endpoint.recordUse(d)
	}
	return d.readTracked(ctx, channels, d.tracker)
}

// Recycle implements driver.Recycler.
func (d *device) Recycle(samples []driver.Sample) { d.recycled.Recycle(samples) }

// readAll reads channels for a check or an identity. It uses a new tracker, so that it also sends requests that the device has ignored.
func (d *device) readAll(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	return d.readTracked(ctx, channels, &backoff.Tracker{Timeout: d.timeout})
}

// readTracked returns one sample for each channel. It gets the spans from the cache or computes them, joins them into blocks, and lets
// tracker read the blocks. tracker may skip a block that the device has ignored before.
func (d *device) readTracked(ctx context.Context, channels []driver.Channel, tracker *backoff.Tracker) ([]driver.Sample, error) {
	defer d.endpoint.disconnectAfterPoll(d)
	began := time.Now()
	samples := d.recycled.New(len(channels))
	all, cached := d.plans.Get(channels, layout{d.addressing, d.wordOrder}, samples)
	var heads []driver.Channel
	if !cached {
		// A device can move its SunSpec models. To detect that, also read the head (ID and length) of each model in use. The samples of the
		// heads follow the requested samples, and are cut off at the end. A cached plan has no SunSpec channels.
		heads = headChannels(channels)
		samples = append(samples, make([]driver.Sample, len(heads))...)
		var err error
		if all, err = d.planRead(ctx, channels, heads, samples, tracker); err != nil {
			return nil, err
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
	if len(heads) > 0 {
		if err := d.confirmModels(ctx, all, samples, len(channels)); err != nil {
			return nil, err
		}
	}
	return samples[:len(channels)], nil
}

// planRead returns the spans of channels and heads, and caches them if possible. An invalid channel gets an error in samples.
func (d *device) planRead(
	ctx context.Context, channels, heads []driver.Channel, samples []driver.Sample, tracker *backoff.Tracker,
) ([]span, error) {
	ignored, err := d.findModels(ctx, heads, tracker)
	if err != nil {
		return nil, err
	}
	// Clip the slice, so that append does not write into the caller's array.
	withHeads := append(slices.Clip(channels), heads...)
	all, err := d.spans(ctx, withHeads, samples, ignored)
	if err != nil {
		return nil, err
	}
	// Equal devices share cached plans. So do not cache a plan with SunSpec channels, whose positions differ between devices.
	if len(heads) == 0 {
		d.plans.Put(channels, layout{d.addressing, d.wordOrder}, samples, all)
	}
	return all, nil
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
			// Turn an address within a SunSpec model into a register. The search, if any, is an ordinary request with the full timeout.
			const noTrial = 0
			r, err = d.locate(ctx, r, noTrial)
			linkFailed := err != nil && !isMissingModel(err)
			if linkFailed {
				return nil, err
			}
		}
		if err != nil {
			samples[i] = refusedSample(channel, err)
			continue
		}
		if r.Count > 1 {
			// The channel is a whole array, and only single elements can be read.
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

// refusedSample returns the Bad sample of a channel that cannot be read because of err.
func refusedSample(channel driver.Channel, err error) driver.Sample {
	if refused, ok := errors.AsType[*driver.Error](err); ok {
		return driver.Refused(refused)
	}
	return driver.Refused(driver.ChannelError(channel, err))
}

// readBlock reads a block in one request, or in several if the device refuses it. It returns only errors of the link.
func (d *device) readBlock(ctx context.Context, block []span, samples []driver.Sample, p purpose) error {
	r := blockRequest(block)
	raw, err := d.fetchAgainIfBusy(ctx, r, p)
	refused := driver.RefusalOf(err)
	switch {
	case err == nil:
		d.evidence.recordBlock(block, returnedWhole)
		storeSamples(block, samples, raw, d.responses.Add(1))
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

// storeSamples decodes the data of a block into the samples of its channels. response is the number of the response with that data.
func storeSamples(block []span, samples []driver.Sample, raw []byte, response uint32) {
	for _, s := range block {
		data := spanData(raw, s, block[0].first)
		for i := range s.channels {
			w := &s.channels[i]
			samples[w.index] = w.request.sample(data)
			samples[w.index].Request = response
		}
	}
}

// fetchAgainIfBusy is fetch with a second attempt if the device reports that it is busy.
func (d *device) fetchAgainIfBusy(ctx context.Context, r request, p purpose) ([]byte, error) {
	raw, err := d.fetch(ctx, r, p)
	if driver.ReasonOf(err) != driver.ReasonDeviceBusy {
		return raw, err
	}
	if interrupted := sleep(ctx, min(d.timeout/4, maxBusyPause)); interrupted != nil {
		return raw, err
	}
	return d.fetch(ctx, r, p)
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

// responded reports whether the device responded to a request, even with a refusal.
func responded(err error) bool {
	return err == nil || driver.RefusalOf(err) != nil
}
