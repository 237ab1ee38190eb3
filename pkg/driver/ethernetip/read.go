package ethernetip

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/danomagnum/gologix"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
)

const (
	// maxMultiple is the maximum number of tags in one packet.
	maxMultiple = 200
	// limitedFor is how long the number of services per packet stays reduced after a device has refused a packet.
	limitedFor = 10 * time.Minute
	// packetHead is the size of a packet without its services: the sequence count, the service with its path or the status of a reply, and
	// the number of services. Each service has an offset of offsetSize bytes. requestHead and replyHead are the sizes of its own header;
	// that of a request includes the number of elements.
	packetHead  = 2 + 6 + 2
	offsetSize  = 2
	requestHead = 2 + 2
	replyHead   = 4
	// usualReply and textReply are the assumed sizes of replies until they are known: a type with a number, or a type with a structure's
	// handle and a STRING.
	usualReply = 2 + 8
	textReply  = 4 + 88
	// maxSizes is the maximum number of stored sizes.
	maxSizes = 16384
)

// tagRead reads one location in the controller, for all channels there.
type tagRead struct {
	path      []byte
	text      bool
	attribute bool
	reading   reading
	refused   *driver.Error
	// kind is that of the device that has responded.
	kind deviceKind
}

// request returns the request for one element of a tag, or for an attribute.
func (r *tagRead) request() request {
	if r.attribute {
		return request{service: gologix.CIPService_GetAttributeSingle, path: r.path}
	}
	return request{service: gologix.CIPService_Read, path: r.path, data: []byte{1, 0}}
}

// Read implements driver.Device. It reads as many tags per packet as the connection allows, or single tags if the device refuses that.
// Channels without a data type have the type in the device.
func (d *device) Read(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	return d.tracker.Read(ctx, channels)
}

func (d *device) readAll(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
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
			values = append(values, &locatedValue{address: at, dataType: channel.DataType})
			indexes = append(indexes, i)
		}
	}
	if err := d.locate(ctx, values); err != nil {
		return nil, err
	}
	for n, v := range values {
		i := indexes[n]
		if v.refused != nil {
			samples[i] = driver.Refused(v.refused)
			continue
		}
		value, err := v.reading.valueAt(v.place, v.dataType)
		if failure, ok := errors.AsType[*driver.Error](err); ok {
			samples[i] = driver.Refused(failure)
			continue
		}
		samples[i].Value = value
	}
	return samples, nil
}

// readPlaces reads each location once, for all values there.
func (d *device) readPlaces(ctx context.Context, values []*locatedValue) error {
	byPath := map[string]*tagRead{}
	var all []*tagRead
	for _, v := range values {
		r := byPath[string(v.place.Path)]
		if r == nil {
			r = &tagRead{path: v.place.Path, attribute: v.place.Attribute}
			byPath[string(v.place.Path)] = r
			all = append(all, r)
		}
		r.text = r.text || v.dataType == driver.String
		v.tagRead = r
	}
	return d.readTags(ctx, all)
}

// readTags reads all tags. Errors concern the link.
func (d *device) readTags(ctx context.Context, remaining []*tagRead) error {
	for len(remaining) > 0 {
		var done int
		var retries []*tagRead
		err := d.endpoint.run(ctx, d, exchange{
			layer: overCIP,
			do: func(ctx context.Context, deadline time.Time) (err error) {
				done, retries, err = d.endpoint.readBatch(ctx, remaining, deadline)
				return err
			},
		})
		if err != nil {
			return err
		}
		remaining = append(remaining[done:len(remaining):len(remaining)], retries...)
	}
	return nil
}

// readBatch reads the first tags in one packet. It returns their number, and those that must be read again separately.
func (e *endpoint) readBatch(ctx context.Context, remaining []*tagRead, deadline time.Time) (done int, retries []*tagRead, err error) {
	n := e.countFitting(remaining, time.Now())
	if n == 1 {
		return 1, nil, e.readSingle(ctx, remaining[0], deadline)
	}
	var requests [][]byte
	for _, r := range remaining[:n] {
		requests = append(requests, r.request().encode())
	}
	response, err := e.connected(ctx,
		request{service: gologix.CIPService_MultipleService, path: []byte(messageRouter), data: packServices(requests)}, deadline)
	if err != nil {
		if !e.acceptsMultiple {
			// Some devices may react to such packets with something else than an error.
			e.singleUntil = time.Now().Add(limitedFor)
		}
		return 0, nil, err
	}
	switch response.status.general {
	case 0, gologix.CIPStatus_EmbeddedServiceError:
		e.acceptsMultiple = true
	case gologix.CIPStatus_PartialTransfer, gologix.CIPStatus_ReplyDataTooLarge, gologix.CIPStatus_ResourceUnavailable,
		gologix.CIPStatus_TooMuchData, gologix.CIPStatus_RoutingFailureReqTooLarge, gologix.CIPStatus_RoutingFailureRespTooLarge:
		e.maxServices = max(1, n/2)
		e.maxServicesUntil = time.Now().Add(limitedFor)
		return 0, nil, nil
	default:
		if refused := response.status.requestError(); !refused.Answered {
			return 0, nil, refused
		}
		e.singleUntil = time.Now().Add(limitedFor)
		return 0, nil, nil
	}
	replies, err := unpackServices(response.data, n)
	if err != nil {
		return 0, nil, err
	}
	for i, r := range remaining[:n] {
		part, err := parseReply(r.request().service, replies[i])
		if err != nil {
			return 0, nil, err
		}
		if part.status.general == gologix.CIPStatus_PartialTransfer || part.status.general == gologix.CIPStatus_ReplyDataTooLarge {
			e.recordSize(r.path, largeSize)
			retries = append(retries, r)
			continue
		}
		if err := e.store(r, part); err != nil {
			return 0, nil, err
		}
	}
	return n, retries, nil
}

// readSingle reads one tag.
func (e *endpoint) readSingle(ctx context.Context, r *tagRead, deadline time.Time) error {
	response, err := e.connected(ctx, r.request(), deadline)
	if err != nil {
		return err
	}
	return e.store(r, response)
}

// store stores the result of reading a tag. Errors concern the link.
func (e *endpoint) store(r *tagRead, response reply) (err error) {
	r.refused = nil
	r.kind = e.kind
	switch {
	case response.status.general == gologix.CIPStatus_PartialTransfer:
		r.refused = tooLargeError()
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
func (e *endpoint) countFitting(remaining []*tagRead, now time.Time) int {
	if now.Before(e.singleUntil) {
		return 1
	}
	limit := min(len(remaining), maxMultiple)
	if now.Before(e.maxServicesUntil) {
		limit = min(limit, e.maxServices)
	}
	requestSize := packetHead
	responseSize := packetHead
	for n, r := range remaining[:limit] {
		requestSize += offsetSize + requestHead + len(r.path)
		responseSize += offsetSize + replyHead + e.sizeOf(r)
		if n > 0 && max(requestSize, responseSize) > e.cip.size {
			return n
		}
	}
	return limit
}

// sizeOf returns the expected size of the data in a tag's reply.
func (e *endpoint) sizeOf(r *tagRead) int {
	if size, ok := e.replySizes[string(r.path)]; ok {
		return size
	}
	if r.text {
		return textReply
	}
	return usualReply
}

// recordSize stores the size of the data in a tag's reply.
func (e *endpoint) recordSize(path []byte, size int) {
	if size <= usualReply {
		if _, ok := e.replySizes[string(path)]; !ok {
			return
		}
	}
	if e.replySizes == nil || len(e.replySizes) >= maxSizes {
		e.replySizes = map[string]int{}
	}
	e.replySizes[string(path)] = size
}

func tooLargeError() *driver.Error {
	return &driver.Error{
		Reason:   driver.ReasonConfigurationError,
		Answered: true,
		Err:      errors.New("the value is too large for a reply; name one of its members"),
	}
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
