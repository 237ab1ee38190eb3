package ethernetip

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/danomagnum/gologix"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/backoff"
)

// In this file, a packet is a Multiple Service Packet: one request that has the reads (services) of many tags.
const (
	// maxMultiple is the maximum number of tags in one packet.
	maxMultiple = 200
	// limitedFor is how long the number of services per packet stays reduced after a device has refused a packet.
	limitedFor = 10 * time.Minute
	// packetHead is the size of a packet without its services: the sequence count (2), the service with its path or the status of a
	// reply (6), and the number of services (2).
	packetHead = 2 + 6 + 2
	// offsetSize is the size of a service's entry in the packet's table of offsets.
	offsetSize = 2
	// requestHead is the size of one read without its path: its header (2) and the number of elements (2).
	requestHead = 2 + 2
	// replyHead is the size of one reply without its data.
	replyHead = 4
	// usualReply and textReply are the assumed sizes of replies until they are known: a type with a number, or a type with a structure's
	// handle and a STRING.
	usualReply = 2 + 8
	textReply  = 4 + 88
	// maxSizes is the maximum number of stored sizes.
	maxSizes = 16384
)

// tagRead reads one location in the controller, for all channels there.
type tagRead struct {
	path []byte
	// text is true if a string is expected, which needs more room in the reply.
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
			var paths []byte
			for _, r := range packets[i] {
				paths = append(paths, r.request().encode()...)
			}
			return string(paths)
		},
		Send: func(ctx context.Context, i int, trial time.Duration) error { return d.locate(ctx, packets[i], trial) },
		Refuse: func(i int, err *driver.Error) {
			for _, r := range packets[i] {
				for _, v := range r.values {
					v.refuse(err)
				}
			}
		},
	})
}

// retryPackets finds out whether a device still ignores packets. It reads the locations a second time, so that a failure spoils no value.
func (d *device) retryPackets(ctx context.Context, locations []*tagRead) {
	if !d.endpoint.ignoresPackets.Load() || len(locations) < 2 {
		return
	}
	if driver.OptionsOf(ctx).Hold {
		// Do not delay a hold, which brings equipment into its safe state.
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

// readTags reads all tags. Errors concern the link.
func (d *device) readTags(ctx context.Context, remaining []*tagRead, trial time.Duration) error {
	for len(remaining) > 0 {
		var done int
		var retries []*tagRead
		err := d.endpoint.run(ctx, d, exchange{
			layer: overCIP,
			trial: trial,
			do: func(ctx context.Context, deadline time.Time) (err error) {
				done, retries, err = d.endpoint.readBatch(ctx, remaining, deadline, trial != 0)
				return err
			},
		})
		for i := 0; i < len(retries) && err == nil; i++ {
			err = d.readTags(ctx, retries[i:i+1], trial)
		}
		if err != nil {
			return err
		}
		remaining = remaining[done:]
	}
	return nil
}

// readBatch reads the first tags in one packet. It returns their number, and those that must be read again separately.
// If the device refuses the packet, it lowers the limit and returns 0, so that the caller tries again with fewer tags.
func (e *endpoint) readBatch(ctx context.Context, remaining []*tagRead, deadline time.Time, trial bool) (int, []*tagRead, error) {
	n := e.countFitting(remaining)
	if n == 1 {
		response, err := e.connected(ctx, remaining[0].request(), deadline)
		if err != nil {
			return 0, nil, err
		}
		return 1, nil, e.store(remaining[0], response)
	}
	var requests [][]byte
	for _, r := range remaining[:n] {
		requests = append(requests, r.request().encode())
	}
	response, err := e.connected(ctx,
		request{service: gologix.CIPService_MultipleService, path: []byte(messageRouter), data: packServices(requests)}, deadline)
	if err != nil {
		trialFailed := trial && ctx.Err() == nil
		if trialFailed && !e.acceptsMultiple {
			// Read single tags from now on. A device that does not know such packets may ignore them or close the connection.
			e.ignoresPackets.Store(true)
			e.limitServices(1)
		}
		return 0, nil, err
	}
	switch response.status.general {
	case 0, gologix.CIPStatus_EmbeddedServiceError:
		// The device has processed the packet (0 is success). Single reads in it may still have failed.
		e.acceptsMultiple = true
		e.ignoresPackets.Store(false)
	case gologix.CIPStatus_PartialTransfer, gologix.CIPStatus_ReplyDataTooLarge, gologix.CIPStatus_ResourceUnavailable,
		gologix.CIPStatus_TooMuchData, gologix.CIPStatus_RoutingFailureReqTooLarge, gologix.CIPStatus_RoutingFailureRespTooLarge:
		e.limitServices(n / 2)
		return 0, nil, nil
	default:
		// Unless the status reports a failure of the link, assume that the device does not support packets.
		if refused := response.status.requestError(); !refused.Answered {
			return 0, nil, refused
		}
		e.limitServices(1)
		return 0, nil, nil
	}
	replies, err := unpackServices(response.data, n)
	if err != nil {
		return 0, nil, err
	}
	var retries []*tagRead
	for i, r := range remaining[:n] {
		part, err := parseReply(r.request().service, replies[i])
		if err != nil {
			return 0, nil, err
		}
		if part.status.tooLarge() {
			retries = append(retries, r)
			continue
		}
		if err := e.store(r, part); err != nil {
			return 0, nil, err
		}
	}
	return n, retries, nil
}

// limitServices limits the number of services in a packet for a while.
func (e *endpoint) limitServices(n int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.limitedUntil = time.Now().Add(limitedFor)
	e.maxServices = n
}

// store stores the result of reading a tag. Errors concern the link.
func (e *endpoint) store(r *tagRead, response reply) (err error) {
	r.refused = nil
	r.kind = e.kind
	// The sender context differs for each request, so it serves as the number of the response.
	r.response = uint32(e.context)
	r.sent = e.sent
	switch {
	case response.status.tooLarge():
		// The parts of a value could be from different times, so they are never joined.
		e.recordSize(r.path, largeSize)
		r.refused = mismatchError("the value is too large for a reply; name one of its members")
		return nil
	case response.status.general != 0:
		refused := response.status.requestError()
		if !refused.Answered {
			return refused
		}
		r.refused = refused
		return nil
	}
	e.recordSize(r.path, len(response.data))
	if r.attribute {
		r.reading = reading{data: response.data}
		return nil
	}
	r.reading, err = parseReading(response.data)
	return err
}

// countFitting returns how many of the tags fit into one packet.
func (e *endpoint) countFitting(remaining []*tagRead) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	limit := min(len(remaining), maxMultiple)
	if time.Now().Before(e.limitedUntil) {
		limit = min(limit, e.maxServices)
	}
	if e.ignoresPackets.Load() && !remaining[0].spare {
		limit = 1
	}
	requestSize := packetHead
	responseSize := packetHead
	for n, r := range remaining[:limit] {
		requestSize += offsetSize + requestHead + len(r.path)
		assumed := usualReply
		if r.text {
			assumed = textReply
		}
		responseSize += offsetSize + replyHead + cmp.Or(e.replySizes[string(r.path)], assumed)
		// Assume the large message size while that of the connection is unknown. The first tag is always sent, even if it is too large.
		messageSize := cmp.Or(e.messageSize, largeSize)
		if n > 0 && max(requestSize, responseSize) > messageSize {
			return n
		}
	}
	return limit
}

// recordSize stores the size of the data in a tag's reply. It only grows, so that texts do not change the packets of each read.
func (e *endpoint) recordSize(path []byte, size int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if size <= usualReply || size <= e.replySizes[string(path)] {
		return
	}
	if e.replySizes == nil || len(e.replySizes) >= maxSizes {
		e.replySizes = map[string]int{}
	}
	e.replySizes[string(path)] = size
}

// packServices returns the data of a Multiple Service Packet (CIP volume 1, appendix A): the number of requests, their offsets from here,
// and the requests.
func packServices(requests [][]byte) []byte {
	b := binary.LittleEndian.AppendUint16(nil, uint16(len(requests)))
	at := 2 + offsetSize*len(requests)
	for _, r := range requests {
		b = binary.LittleEndian.AppendUint16(b, uint16(at))
		at += len(r)
	}
	for _, r := range requests {
		b = append(b, r...)
	}
	return b
}

// unpackServices returns the n replies of a Multiple Service Packet. Each ends where the next one begins.
func unpackServices(data []byte, n int) ([][]byte, error) {
	head := 2 + offsetSize*n
	if len(data) < head || int(binary.LittleEndian.Uint16(data)) != n {
		return nil, fmt.Errorf("%w: a packet with unexpected services", errMalformedReply)
	}
	replies := make([][]byte, n)
	end := len(data)
	for i := n - 1; i >= 0; i-- {
		begin := int(binary.LittleEndian.Uint16(data[2+offsetSize*i:]))
		if begin < head || begin > end {
			return nil, fmt.Errorf("%w: a packet with overlapping services", errMalformedReply)
		}
		replies[i] = data[begin:end]
		end = begin
	}
	return replies, nil
}
