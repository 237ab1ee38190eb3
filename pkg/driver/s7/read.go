package s7

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/backoff"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/address"
)

// A block is a range of bytes with neighbouring values, and one request reads several blocks. In this file, the parameter trial is 0 for an
// ordinary request. For a request that the CPU may ignore, it is the timeout (see package backoff).

// splitEvery is how often a block of refused values is split again, because the CPU may now have some of them.
const splitEvery = 10 * time.Second

// reading is one call of Read.
type reading struct {
	*device
	limits
	samples []driver.Sample
	// delay is the time from the start of the call to the current request.
	delay time.Duration
}

// Read implements driver.Device. It joins values into blocks, and blocks into requests. It splits what the CPU refuses.
func (d *device) Read(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	r := reading{device: d, samples: d.driver.samples.New(len(channels))}
	r.limits = limits{pdu: int(d.endpoint.pduSize.Load()), gap: d.maxGap}
	values := d.driver.valuesOf(channels, r.samples)
	blocks := d.refused.join(values, r.limits)
	requests := r.pack(blocks)
	began := time.Now()
	err := d.reads.Read(ctx, backoff.Requests{
		Count: len(requests),
		Key:   func(i int) string { return string(readRequest(requests[i]).parameters) },
		Send: func(ctx context.Context, i int, trial time.Duration) error {
			r.delay = time.Since(began)
			return r.read(ctx, requests[i], trial)
		},
		Refuse: func(i int, err *driver.Error) { r.refuse(err, requests[i]...) },
	})
	if err != nil {
		return nil, err
	}
	return r.samples, nil
}

// Recycle implements driver.Recycler.
func (d *device) Recycle(samples []driver.Sample) { d.driver.samples.Recycle(samples) }

// read sends one request. The CPU can refuse the whole request, or single blocks of it. read then halves the refused part and reads again,
// until only the faulty values are Bad. It returns only errors of the link.
func (r reading) read(ctx context.Context, blocks []block, trial time.Duration) error {
	items, err := r.fetch(ctx, blocks, trial)
	switch refused := driver.RefusalOf(err); {
	case err == nil:
	case refused == nil:
		return err
	case refused.Reason == driver.ReasonAccessDenied || refused.Reason == driver.ReasonDeviceBusy:
		// Do not split the request, because these two refusals do not depend on the addresses.
		r.refuse(refused, blocks...)
		return nil
	case len(blocks) > 1:
		return r.readAll(ctx, [][]block{blocks[:len(blocks)/2], blocks[len(blocks)/2:]}, trial)
	default:
		// The refused request has only one block, so treat that block as refused.
		items = []item{{refused: refused}}
	}
	return r.storeOrSplit(ctx, blocks, items, trial)
}

// storeOrSplit evaluates a response, in which items[i] is the result for blocks[i]. One wrong address makes the CPU refuse a whole block,
// so the two halves of a refused block are read again.
func (r reading) storeOrSplit(ctx context.Context, blocks []block, items []item, trial time.Duration) error {
	number := r.responses.Add(1)
	var halves []block
	for i, b := range blocks {
		switch refused := items[i].refused; {
		case refused == nil:
			r.refused.remove(b.values)
			if err := r.store(ctx, b, items[i].data, number, trial); err != nil {
				return err
			}
		case len(b.values) == 1:
			// This is a faulty value. Remember it, so that later reads keep it out of the blocks of working values.
			r.refused.add(&b.values[0])
			r.refuse(refused, b)
		case time.Since(b.refusedAt) < splitEvery && driver.ReadOptionsOf(ctx).Purpose == driver.ForUnit:
			// This block has only values that the CPU has recently refused one by one, so splitting it would only cost requests. Only the
			// periodic reads of a Unit take this shortcut. Other reads always find out the current state. An ordinary block
			// never gets here, because its refusedAt is zero.
			r.refuse(refused, b)
		default:
			half := len(b.values) / 2
			// Join each half again, without regard to earlier refusals (nil), so that its blocks cover only its own values.
			halves = slices.Concat(halves, r.join(b.values[:half], nil), r.join(b.values[half:], nil))
		}
	}
	return r.readAll(ctx, r.pack(halves), trial)
}

func (r reading) readAll(ctx context.Context, requests [][]block, trial time.Duration) error {
	for _, blocks := range requests {
		if err := r.read(ctx, blocks, trial); err != nil {
			return err
		}
	}
	return nil
}

func (r reading) refuse(err *driver.Error, blocks ...block) {
	sample := driver.Refused(err)
	for _, b := range blocks {
		for i := range b.values {
			r.samples[b.values[i].index] = sample
		}
	}
}

// store sets the samples of a block. It returns only errors of the link.
func (r reading) store(ctx context.Context, b block, data []byte, response uint32, trial time.Duration) (err error) {
	for i := range b.values {
		v := &b.values[i]
		raw := data[v.Offset-b.Offset:]
		raw = raw[:min(len(raw), v.Size)]
		// Only a STRING can be longer than its block. It needs more requests if its current length (byte 1) goes beyond the block.
		longText := len(raw) < v.Size && address.TextHeader+int(raw[1]) > len(raw)
		if longText {
			r.samples[v.index], err = r.readLongText(ctx, &v.Value, trial)
			if err != nil {
				return err
			}
			continue
		}
		r.samples[v.index] = decode(&v.Value, raw)
		r.samples[v.index].Request = response
		r.samples[v.index].Delay = r.delay
	}
	return nil
}

// readLongText reads a STRING whose text does not fit into one response. It reads it twice, because it may change between its parts.
func (r reading) readLongText(ctx context.Context, v *address.Value, trial time.Duration) (driver.Sample, error) {
	var texts [2][]byte
	for i := range texts {
		for s := (span{Position: v.Position}); len(texts[i]) < v.Size; s.Offset += s.size {
			s.size = min(r.maxBlockSize(), v.Size-len(texts[i]))
			part, err := r.fetchSpan(ctx, s, trial)
			if refused := driver.RefusalOf(err); refused != nil {
				return driver.Refused(refused), nil
			}
			if err != nil {
				return driver.Sample{}, err
			}
			texts[i] = append(texts[i], part...)
		}
	}
	if !bytes.Equal(texts[0], texts[1]) {
		return driver.Refused(refusal(driver.ReasonDeviceBusy, "the string at %s changed while it was read in parts", v)), nil
	}
	return decode(v, texts[0]), nil
}

// fetch sends one read, and returns an item for each block.
func (d *device) fetch(ctx context.Context, blocks []block, trial time.Duration) (items []item, err error) {
	err = d.endpoint.run(ctx, &d.module, exchange{size: pduSizeFor(blocks), trial: trial, do: func(ask func(pdu) (pdu, error)) error {
		response, err := ask(readRequest(blocks))
		if err == nil {
			items, err = parseRead(response, blocks)
		}
		return err
	}})
	return items, err
}

// fetchSpan reads one span. A refused item is an error.
func (d *device) fetchSpan(ctx context.Context, s span, trial time.Duration) ([]byte, error) {
	items, err := d.fetch(ctx, []block{{span: s}}, trial)
	switch {
	case err != nil:
		return nil, err
	case items[0].refused != nil:
		return nil, items[0].refused
	}
	return items[0].data, nil
}
