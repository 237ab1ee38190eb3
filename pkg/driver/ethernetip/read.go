package ethernetip

import (
	"context"
	"errors"
	"time"

	"github.com/danomagnum/gologix"
	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/backoff"
)

// A read has three steps. Channels with the same location, such as two bits of one integer, get one shared tagRead. The tagReads are sent
// in packets, which are requests for many tags (packet.go). Then each channel decodes its value from its tagRead.

// tagRead reads one location in the controller, for all channels there.
type tagRead struct {
	path []byte
	// text is true if a string is expected, which needs more space in the reply.
	text bool
	// attribute is true if path names an attribute of a CIP object instead of a tag.
	attribute bool
	// spare is true for the extra reads of retryPackets. No value depends on them, so they may be in a packet that the device ignores.
	spare   bool
	values  []*locatedValue
	reading reading
	refused *driver.Error
	// kind is that of the device that has responded.
	kind deviceKind
	// response is the number of the response on its endpoint.
	response uint32
	// sent is the time of its request.
	sent time.Time
}

// request returns the request for one element of a tag, or for an attribute.
func (r *tagRead) request() request {
	if r.attribute {
		return request{service: gologix.CIPService_GetAttributeSingle, path: r.path}
	}
	// The data is the number of elements: 1, in two little-endian bytes.
	return request{service: gologix.CIPService_Read, path: r.path, data: []byte{1, 0}}
}

// Read implements driver.Device. It reads as many tags per packet as the connection allows, or single tags if the device refuses that.
// Channels without a data type have the type in the device.
func (d *device) Read(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	samples := make([]driver.Sample, len(channels))
	values := make([]*locatedValue, 0, len(channels))
	indexes := make([]int, 0, len(channels))
	for i, channel := range channels {
		at, err := address.Parse(channel.Address)
		switch {
		case channel.Count > 1:
			samples[i] = driver.Refused(channel.Array())
		case err != nil:
			samples[i] = driver.Refused(addressError(channel, err))
		case d.identityOnly:
			samples[i] = driver.Refused(identityOnlyError())
		default:
			values = append(values, d.newValue(at, channel.DataType))
			indexes = append(indexes, i)
		}
	}
	began := time.Now()
	locations := readsOf(values)
	if err := d.readPackets(ctx, locations); err != nil {
		return nil, err
	}
	d.retryPackets(ctx, locations)
	for n, v := range values {
		i := indexes[n]
		if v.refused != nil {
			samples[i] = driver.Refused(v.refused)
			continue
		}
		value, err := v.reading.valueAt(v.location, v.dataType)
		if failure, ok := errors.AsType[*driver.Error](err); ok {
			samples[i] = driver.Refused(failure)
			continue
		}
		samples[i] = driver.Sample{Value: value, Request: v.response, Delay: v.sent.Sub(began)}
	}
	return samples, nil
}

// readPackets divides the locations into packets. A packet without a response makes only its own values Bad.
func (d *device) readPackets(ctx context.Context, locations []*tagRead) error {
	var packets [][]*tagRead
	for len(locations) > 0 {
		n := d.endpoint.countFitting(locations)
		packets = append(packets, locations[:n])
		locations = locations[n:]
	}
	return d.tracker.Read(ctx, backoff.Requests{
		Count: len(packets),
		Key: func(i int) string {
			return string(xslices.FlatMap(packets[i], func(r *tagRead) []byte { return r.request().encode() }))
		},
		Send: func(ctx context.Context, i int, trialTimeout time.Duration) error {
			return d.locate(ctx, packets[i], trialTimeout)
		},
		Refuse: func(i int, err *driver.Error) {
			for _, r := range packets[i] {
				for _, v := range r.values {
					v.refuse(err)
				}
			}
		},
	})
}

// retryPackets tests whether a device that has ignored packets accepts them now. The caller has already read the locations one by one.
// retryPackets reads copies of them in a packet and discards the values, so a failure affects no sample. If the packet works, readBatch
// clears ignoresPackets. After a failure, countFitting returns 1 for the time limitedFor, so the test is rare.
func (d *device) retryPackets(ctx context.Context, locations []*tagRead) {
	if !d.endpoint.ignoresPackets.Load() || len(locations) < 2 {
		return
	}
	if driver.OptionsOf(ctx).Hold {
		// Do not delay a hold.
		return
	}
	spares := make([]*tagRead, len(locations))
	for i, r := range locations {
		spares[i] = &tagRead{path: r.path, text: r.text, attribute: r.attribute, spare: true}
	}
	if n := d.endpoint.countFitting(spares); n > 1 {
		_ = d.readTags(ctx, spares[:n], d.Timeout/2)
	}
}

// readsOf returns one read for each location, for all values there.
func readsOf(values []*locatedValue) []*tagRead {
	byPath := map[string]*tagRead{}
	var all []*tagRead
	for _, v := range values {
		r := byPath[string(v.location.Path)]
		if r == nil {
			r = &tagRead{path: v.location.Path, attribute: v.location.Attribute}
			byPath[string(v.location.Path)] = r
			all = append(all, r)
		}
		r.text = r.text || v.dataType == driver.String
		r.values = append(r.values, v)
		v.tagRead = r
	}
	return all
}

// readTags stores a value or a refusal in each read, with as many requests as necessary. A value that was too large for a shared reply is
// read again separately. readTags returns an error only if the link fails. trialTimeout is 0, or the timeout of a read that the device may
// ignore.
func (d *device) readTags(ctx context.Context, remaining []*tagRead, trialTimeout time.Duration) error {
	for len(remaining) > 0 {
		var done int
		var retries []*tagRead
		err := d.endpoint.run(ctx, d, exchange{
			layer:        overCIP,
			trialTimeout: trialTimeout,
			do: func(ctx context.Context, deadline time.Time) (err error) {
				done, retries, err = d.endpoint.readBatch(ctx, remaining, deadline, trialTimeout != 0)
				return err
			},
		})
		for i := 0; i < len(retries) && err == nil; i++ {
			err = d.readTags(ctx, retries[i:i+1], trialTimeout)
		}
		if err != nil {
			return err
		}
		remaining = remaining[done:]
	}
	return nil
}
