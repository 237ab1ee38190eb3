package ethernetip

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/danomagnum/gologix"
	"github.com/siderolabs/gen/xslices"
)

// A Multiple Service Packet ("packet") is one request that has the reads (services) of many tags. A device does not announce how many reads
// it accepts in a packet, or whether it knows packets at all. So the driver begins with large packets, and sends smaller ones for a while
// after a refusal.

// Limits and sizes of packets. Sizes are in bytes.
const (
	// maxTagsPerPacket is the maximum number of tags in one packet.
	maxTagsPerPacket = 200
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

// readBatch reads the first tags in one packet. It returns their number, and those that must be read again separately.
// If the device refuses the packet, it lowers the limit and returns 0, so that the caller tries again with fewer tags.
// isTrial is true if the device is suspected of ignoring this request.
func (e *endpoint) readBatch(ctx context.Context, remaining []*tagRead, deadline time.Time, isTrial bool) (int, []*tagRead, error) {
	n := e.countFitting(remaining)
	if n == 1 {
		response, err := e.connected(ctx, remaining[0].request(), deadline)
		if err != nil {
			return 0, nil, err
		}
		return 1, nil, e.store(remaining[0], response)
	}
	response, err := e.sendPacket(ctx, remaining[:n], deadline, isTrial)
	if err != nil {
		return 0, nil, err
	}
	switch response.status.general {
	case 0, gologix.CIPStatus_EmbeddedServiceError:
		// The device has processed the packet (0 is success). Single reads in it may still have failed.
		e.acceptsPackets = true
		e.ignoresPackets.Store(false)
	case gologix.CIPStatus_PartialTransfer, gologix.CIPStatus_ReplyDataTooLarge, gologix.CIPStatus_ResourceUnavailable,
		gologix.CIPStatus_TooMuchData, gologix.CIPStatus_RoutingFailureReqTooLarge, gologix.CIPStatus_RoutingFailureRespTooLarge:
		// The packet or its reply was too large for the device.
		e.limitServices(n / 2)
		return 0, nil, nil
	default:
		// Unless the status reports a failure of the link, assume that the device does not support packets.
		if refused := response.status.requestError(); !refused.Responded {
			return 0, nil, refused
		}
		e.limitServices(1)
		return 0, nil, nil
	}
	retries, err := e.storePacket(remaining[:n], response.data)
	if err != nil {
		return 0, nil, err
	}
	return n, retries, nil
}

// sendPacket sends reads in one packet, and notices a device that ignores packets.
func (e *endpoint) sendPacket(ctx context.Context, reads []*tagRead, deadline time.Time, isTrial bool) (reply, error) {
	requests := xslices.Map(reads, func(r *tagRead) []byte { return r.request().encode() })
	response, err := e.connected(ctx,
		request{service: gologix.CIPService_MultipleService, path: []byte(messageRouter), data: packServices(requests)}, deadline)
	if err == nil {
		return response, nil
	}
	trialFailed := isTrial && ctx.Err() == nil
	if trialFailed && !e.acceptsPackets {
		// The device has failed a trial, and has never accepted a packet on this connection. It probably does not know packets: such a
		// device may ignore them or close the connection. So read single tags, until a test packet from retryPackets is accepted.
		e.ignoresPackets.Store(true)
		e.limitServices(1)
	}
	return reply{}, err
}

// storePacket stores the replies of a packet in its reads. It returns the reads whose values did not fit into the shared reply.
func (e *endpoint) storePacket(reads []*tagRead, data []byte) ([]*tagRead, error) {
	replies, err := unpackServices(data, len(reads))
	if err != nil {
		return nil, err
	}
	var retries []*tagRead
	for i, r := range reads {
		part, err := parseReply(r.request().service, replies[i])
		if err != nil {
			return nil, err
		}
		if part.status.tooLarge() {
			retries = append(retries, r)
			continue
		}
		if err := e.store(r, part); err != nil {
			return nil, err
		}
	}
	return retries, nil
}

// limitServices limits the number of services in a packet for a while.
func (e *endpoint) limitServices(n int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.limitedUntil = time.Now().Add(limitedFor)
	e.maxServices = n
}

// store puts the value from a reply into r, or the refusal if the device has refused the tag. It returns an error only if the link has
// failed or the reply is malformed.
func (e *endpoint) store(r *tagRead, response reply) (err error) {
	r.refused = nil
	r.kind = e.kind
	// Record which response the value is from, so that callers can tell which values were read together. senderContext counts the requests.
	r.response = uint32(e.senderContext)
	r.sent = e.sent
	switch {
	case response.status.tooLarge():
		// Refuse the value instead of reading it in parts, which could be from different times. Record the largest size, so that this tag
		// no longer shares a packet with others.
		e.recordSize(r.path, largeSize)
		r.refused = mismatchError("the value is too large for a reply; name one of its members")
		return nil
	case response.status.general != 0:
		refused := response.status.requestError()
		if !refused.Responded {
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
	limit := min(len(remaining), maxTagsPerPacket)
	if time.Now().Before(e.limitedUntil) {
		limit = min(limit, e.maxServices)
	}
	// If the device ignores packets, read each tag alone. Spare reads are exempt: no value depends on them, and they are sent only to test
	// whether packets work again.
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

// recordSize remembers the largest size seen of a tag's reply. With the latest size instead, a string of varying length would regroup the
// packets in each read.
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
