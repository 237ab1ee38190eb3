package opcua

import (
	"context"
	"fmt"
	"slices"
	"time"

	uaid "github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"
)

// This file sends the requests for subscriptions and their monitored items, and decodes the responses. The worker in subscription.go
// decides when to send them.

const (
	nodeMaxMonitoredItemsPerCall = 11714
	// keepAliveCount is the number of publishing intervals without a change after which the server sends a keep-alive.
	keepAliveCount = 2
	// maxNotifications is the number of notifications that one message should have at most.
	maxNotifications = 1000
	// queueSize is the number of changes that the server should keep for an item between two messages.
	queueSize = 5
	// firstItems is the first size of a batch of items. It is small, because a controller may need 20 ms to create one item, and an urgent
	// write of a safe value waits meanwhile.
	firstItems = 20
	// minChangeSize is the smallest size of an encoded change: 4 bytes for the handle of its item, and 1 for an empty DataValue.
	minChangeSize = 5
	// maxRevised limits the times that a server returns.
	maxRevised = time.Hour
)

// timing has the times of a subscription, as the server has revised them.
type timing struct{ keepAlive, lifetime time.Duration }

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// revisedDuration converts milliseconds from the server. An invalid time counts as the longest one.
func revisedDuration(ms float64) time.Duration {
	valid := ms >= 0 && ms <= milliseconds(maxRevised) // false for NaN
	if !valid {
		return maxRevised
	}
	return time.Duration(ms * float64(time.Millisecond))
}

func (d *decoder) subscription() (id uint32, revised timing) {
	var response ua.CreateSubscriptionResponse
	d.decodeResponse(&response)
	interval := response.RevisedPublishingInterval
	return response.SubscriptionID, timing{
		lifetime:  revisedDuration(interval * float64(response.RevisedLifetimeCount)),
		keepAlive: revisedDuration(interval * float64(max(response.RevisedMaxKeepAliveCount, 1))),
	}
}

// createSubscription creates a subscription that lives as long as the session (OPC 10000-4, 5.13.2).
func (s *session) createSubscription(ctx context.Context, interval, timeout time.Duration) (uint32, timing, error) {
	d, err := s.request(ctx, &ua.CreateSubscriptionRequest{
		RequestedPublishingInterval: milliseconds(interval),
		RequestedLifetimeCount:      uint32(sessionTimeout / interval),
		RequestedMaxKeepAliveCount:  keepAliveCount,
		MaxNotificationsPerPublish:  maxNotifications,
		PublishingEnabled:           true,
	}, timeout)
	if err != nil {
		return 0, timing{}, err
	}
	id, t := d.subscription()
	return id, t, d.err
}

// deleteSubscription deletes a subscription. It ignores errors: the subscription then expires, or the worker deletes it again when it
// receives one of its messages.
func (s *session) deleteSubscription(ctx context.Context, id uint32, timeout time.Duration) {
	request := &ua.DeleteSubscriptionsRequest{SubscriptionIDs: []uint32{id}}
	_, _ = s.request(ctx, request, timeout)
}

// itemsPerCall returns the batch for the services of monitored items.
func (s *session) itemsPerCall(ctx context.Context, timeout time.Duration) (batch, error) {
	limit, err := s.limit(ctx, nodeMaxMonitoredItemsPerCall, timeout)
	if err != nil && !isStatus(err) {
		return batch{}, err
	}
	b := newBatch(firstItems, limit)
	b.size = min(b.size, firstItems)
	return b, nil
}

// itemRequest asks for a monitored item.
type itemRequest struct {
	attribute
	handle   uint32
	sampling time.Duration
}

// itemResult is the server's response to an itemRequest.
type itemResult struct {
	status   ua.StatusCode
	id       uint32
	sampling time.Duration
}

// createItems creates monitored items, and returns one result for each (OPC 10000-4, 5.12.2).
func (s *session) createItems(ctx context.Context, id uint32, items []itemRequest, timeout time.Duration) ([]itemResult, error) {
	request := &ua.CreateMonitoredItemsRequest{SubscriptionID: id, TimestampsToReturn: ua.TimestampsToReturnSource}
	for _, item := range items {
		request.ItemsToCreate = append(request.ItemsToCreate, &ua.MonitoredItemCreateRequest{
			ItemToMonitor: &ua.ReadValueID{
				NodeID: encodable(item.node), AttributeID: item.id, IndexRange: item.elements, DataEncoding: &ua.QualifiedName{},
			},
			MonitoringMode: ua.MonitoringModeReporting,
			RequestedParameters: &ua.MonitoringParameters{
				ClientHandle:     item.handle,
				SamplingInterval: milliseconds(item.sampling),
				Filter:           ua.NewExtensionObject(nil),
				QueueSize:        queueSize,
				DiscardOldest:    true,
			},
		})
	}
	d, err := s.request(ctx, request, timeout)
	if err != nil {
		return nil, err
	}
	return d.itemResults(len(items))
}

func (d *decoder) itemResults(want int) ([]itemResult, error) {
	const minSize = 4 + 4 + 8 + 4 + 3 // status, ID, sampling interval, queue size, empty ExtensionObject
	if n := d.count(minSize); n != want {
		return nil, fmt.Errorf("%w: %d results for %d monitored items", errMalformed, n, want)
	}
	results := make([]itemResult, want)
	for i := range results {
		results[i] = itemResult{status: d.status(), id: d.u32(), sampling: revisedDuration(d.f64())}
		d.u32() // queue size
		d.extensionObject()
	}
	return results, d.err
}

func (s *session) deleteItems(ctx context.Context, id uint32, items []uint32, timeout time.Duration) error {
	request := &ua.DeleteMonitoredItemsRequest{SubscriptionID: id, MonitoredItemIDs: items}
	_, err := s.request(ctx, request, timeout)
	return err
}

// message is the response to a Publish request (OPC 10000-4, 5.13.5).
type message struct {
	subscription, sequence uint32
	// available are the sequence numbers of the messages that the server keeps until they are acknowledged.
	available []uint32
	// keepAlive is true if the message has no notifications. Its sequence number is then that of the next message.
	keepAlive bool
	// more is true if further notifications are waiting.
	more bool
	// waited is how long the message was in a queue of the server.
	waited time.Duration
	// changes are the encoded DataChangeNotifications.
	changes [][]byte
	// ended is the status of a StatusChangeNotification, or nil.
	ended error
}

// publish acknowledges messages and waits for the next one.
func (s *session) publish(ctx context.Context, received []*ua.SubscriptionAcknowledgement, timeout time.Duration) (message, error) {
	request := &ua.PublishRequest{SubscriptionAcknowledgements: received}
	d, err := s.request(ctx, request, timeout)
	if err != nil {
		return message{}, err
	}
	m := d.message()
	return m, d.err
}

// message decodes the response to a Publish request. The argument of each d.count is the smallest size of an element in bytes.
func (d *decoder) message() (m message) {
	m.subscription = d.u32()
	m.available = make([]uint32, d.count(4))
	for i := range m.available {
		m.available[i] = d.u32()
	}
	m.more = d.u8() != 0
	m.sequence = d.u32()
	if published := d.timestamp(); !published.IsZero() && d.respondedAt.After(published) {
		m.waited = min(d.respondedAt.Sub(published), maxRevised)
	}
	const emptyExtensionObjectSize = 3
	n := d.count(emptyExtensionObjectSize)
	m.keepAlive = n == 0
	for range n {
		switch data := d.extensionObject(); data.encoding {
		case numeric(uaid.DataChangeNotification_Encoding_DefaultBinary):
			if data.withoutLength {
				data.body = d.changesWithoutLength()
			}
			m.changes = append(m.changes, data.body)
		case numeric(uaid.StatusChangeNotification_Encoding_DefaultBinary):
			status := decoder{b: data.body}
			m.ended = status.status()
		default:
			// Fail instead of skipping an unknown kind of notification, because it could contain changes.
			d.fail()
		}
		if d.err != nil {
			break
		}
	}
	return m
}

// changesWithoutLength reads a DataChangeNotification up to its end. Siemens panels send -1 as its length.
func (d *decoder) changesWithoutLength() []byte {
	start := d.b
	for n := d.count(minChangeSize); n > 0 && d.err == nil; n-- {
		d.u32() // handle of the item
		d.dataValue(0)
	}
	for n := d.count(1); n > 0 && d.err == nil; n-- {
		d.decode(new(ua.DiagnosticInfo))
	}
	return start[:len(start)-len(d.b)]
}

// eachChange calls handle for each value of a DataChangeNotification, with its encoded DataValue.
func eachChange(notification []byte, handle func(item uint32, value []byte)) error {
	d := decoder{b: notification}
	for range d.count(minChangeSize) {
		item := d.u32()
		rest := d.b
		d.dataValue(0)
		if d.err != nil {
			break
		}
		handle(item, rest[:len(rest)-len(d.b)])
	}
	return d.err
}

// notifiedValue decodes a DataValue of eachChange. The server sets the overflow bit in the status if its queue has dropped earlier values.
// That does not affect the quality of this value, so the bit is removed.
func notifiedValue(encoded []byte) sample {
	const (
		hasInfo  = 0x400
		infoBits = 0x3FF
		overflow = 0x080
	)
	d := decoder{b: encoded}
	s := d.dataValue(0)
	// If the overflow is the only info bit, also clear the flag that announces info bits.
	if s.status&(hasInfo|infoBits) == hasInfo|overflow {
		s.status &^= hasInfo
	}
	s.status &^= overflow
	return s
}

// sequence follows the sequence numbers of a subscription. last is valid if begun is true.
type sequence struct {
	last  uint32
	begun bool
}

// accept records the sequence number of m, and reports whether no message is missing before m.
func (s *sequence) accept(m message) bool {
	// After an overflow, sequence numbers continue with 1, not 0.
	next := max(s.last+1, 1)
	complete := !s.begun || m.sequence == next
	if m.keepAlive {
		// A keep-alive should have the next number. Also accept the last one, which some servers send instead.
		return complete || m.sequence == s.last
	}
	*s = sequence{last: m.sequence, begun: true}
	return complete
}

// receipts decides which messages of a subscription to acknowledge.
type receipts struct {
	// unlisted has the sequence number of the previous message, if its own response did not list it as available.
	unlisted []uint32
}

// acknowledge returns the acknowledgements for the request after m. They name only messages that the server lists as available, because
// KEPServerEX closes the connection at any other. A server may list a message only in its next response.
func (r *receipts) acknowledge(m message) (acknowledgements []*ua.SubscriptionAcknowledgement) {
	received := r.unlisted
	r.unlisted = nil
	if !m.keepAlive {
		received = append(received, m.sequence)
	}
	for _, number := range received {
		if slices.Contains(m.available, number) {
			acknowledgement := &ua.SubscriptionAcknowledgement{SubscriptionID: m.subscription, SequenceNumber: number}
			acknowledgements = append(acknowledgements, acknowledgement)
		} else if number == m.sequence && !m.keepAlive {
			r.unlisted = []uint32{number}
		}
	}
	return acknowledgements
}
