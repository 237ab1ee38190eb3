package opcuatest

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/gopcua/opcua/ua"
)

// Limits are the limits of a server's subscriptions. Zero means no limit, or the default.
type Limits struct {
	// Unsupported refuses all subscriptions.
	Unsupported bool
	// Subscriptions and Items count those of all sessions.
	Subscriptions, Items int
	// ItemsPerCall is 40 by default. NotificationsPerPublish is 100, and QueueSize 10.
	ItemsPerCall, NotificationsPerPublish, QueueSize int
	// Sampling and Publishing are the shortest intervals. Both are 100 ms by default.
	Sampling, Publishing time.Duration
	// FirstSequenceNumber is 1 by default.
	FirstSequenceNumber uint32
	// Retains reports whether the server keeps a message until it is acknowledged. By default, it keeps none.
	Retains func(sequence uint32) bool
	// StrictAcknowledgements closes the connection at the acknowledgement of a message that is not kept, like KEPServerEX.
	StrictAcknowledgements bool
}

// SetLimits sets the limits for new subscriptions and items.
func (s *Server) SetLimits(l Limits) {
	l.ItemsPerCall = cmp.Or(l.ItemsPerCall, operationLimit)
	l.NotificationsPerPublish = cmp.Or(l.NotificationsPerPublish, 100)
	l.QueueSize = cmp.Or(l.QueueSize, 10)
	l.Sampling = cmp.Or(l.Sampling, 100*time.Millisecond)
	l.Publishing = cmp.Or(l.Publishing, 100*time.Millisecond)
	l.FirstSequenceNumber = cmp.Or(l.FirstSequenceNumber, 1)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limits = l
}

// SilenceItems stops the monitored items of the variables for whose path the function returns true. Keep-alives go on. Nil ends that.
func (s *Server) SilenceItems(unresponsive func(path string) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unresponsive = unresponsive
}

// Monitored returns the number of subscriptions and of their items.
func (s *Server) Monitored() (subscriptions, items int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.monitored()
}

func (s *Server) monitored() (subscriptions, items int) {
	for _, session := range s.sessions {
		for _, sub := range session.subscriptions {
			subscriptions++
			items += len(sub.items)
		}
	}
	return subscriptions, items
}

// subscription is a subscription of a session (OPC 10000-4, 5.13.1). The server's lock guards it.
type subscription struct {
	id                  uint32
	interval            time.Duration
	keepAlive, lifetime uint32
	items               map[uint32]*item
	// changed are the items with a queue.
	changed  []*item
	sequence uint32
	// retained are the sequence numbers of the messages that wait for their acknowledgement.
	retained []uint32
	// due is true if a message waits for a Publish request.
	due bool
	// idle counts the publishing cycles without a message, and unasked those without a Publish request.
	idle, unasked uint32
	publishAt     time.Time
}

// item is a monitored item.
type item struct {
	asked    *ua.ReadValueID
	node     *node
	handle   uint32
	size     int
	sampling time.Duration
	sampleAt time.Time
	// refreshAt is when a lazy server begins to refresh the node.
	refreshAt time.Time
	last      *ua.DataValue
	queue     []*ua.DataValue
}

// publishRequest is a Publish request that the server keeps.
type publishRequest struct {
	request  ua.Request
	response chan ua.Response
}

func fault(request ua.Request, status ua.StatusCode) ua.Response {
	return &ua.ServiceFault{ResponseHeader: responseHeader(request, status)}
}

func duration(milliseconds float64) time.Duration {
	return time.Duration(milliseconds * float64(time.Millisecond))
}

func (sub *subscription) revise(l Limits, interval float64, keepAlive, lifetime uint32) (milliseconds float64) {
	sub.interval = max(duration(interval), l.Publishing)
	sub.keepAlive = max(keepAlive, 2)
	sub.lifetime = max(lifetime, 3*sub.keepAlive)
	return float64(sub.interval.Milliseconds())
}

// respondSubscription responds to the requests for subscriptions and items, except Publish. The caller holds the lock.
func (s *Server) respondSubscription(session *session, token *ua.NodeID, request ua.Request) ua.Response {
	header := responseHeader(request, ua.StatusOK)
	switch r := request.(type) {
	case *ua.CreateSubscriptionRequest:
		if s.limits.Unsupported {
			break
		}
		if n, _ := s.monitored(); s.limits.Subscriptions > 0 && n >= s.limits.Subscriptions {
			return fault(request, ua.StatusBadTooManySubscriptions)
		}
		s.last++
		sub := &subscription{id: s.last, items: map[uint32]*item{}, sequence: s.limits.FirstSequenceNumber}
		interval := sub.revise(s.limits, r.RequestedPublishingInterval, r.RequestedMaxKeepAliveCount, r.RequestedLifetimeCount)
		sub.idle = sub.keepAlive
		sub.publishAt = time.Now().Add(sub.interval)
		session.subscriptions[sub.id] = sub
		ctx := s.cycles
		tick := min(s.limits.Sampling, s.limits.Publishing)
		s.cycling.Go(func() { s.runSubscription(ctx, token, sub, tick) })
		return &ua.CreateSubscriptionResponse{
			ResponseHeader: header, SubscriptionID: sub.id,
			RevisedPublishingInterval: interval, RevisedLifetimeCount: sub.lifetime, RevisedMaxKeepAliveCount: sub.keepAlive,
		}
	case *ua.DeleteSubscriptionsRequest:
		for _, id := range r.SubscriptionIDs {
			session.deleteSubscription(id)
		}
		return &ua.DeleteSubscriptionsResponse{ResponseHeader: header, Results: make([]ua.StatusCode, len(r.SubscriptionIDs))}
	case *ua.CreateMonitoredItemsRequest:
		return s.createItems(session.subscriptions[r.SubscriptionID], r)
	case *ua.DeleteMonitoredItemsRequest:
		sub := session.subscriptions[r.SubscriptionID]
		if sub == nil {
			return fault(request, ua.StatusBadSubscriptionIDInvalid)
		}
		if len(r.MonitoredItemIDs) > s.limits.ItemsPerCall {
			return fault(request, ua.StatusBadTooManyOperations)
		}
		for _, id := range r.MonitoredItemIDs {
			delete(sub.items, id)
		}
		return &ua.DeleteMonitoredItemsResponse{ResponseHeader: header, Results: make([]ua.StatusCode, len(r.MonitoredItemIDs))}
	}
	return fault(request, ua.StatusBadServiceUnsupported)
}

func (session *session) deleteSubscription(id uint32) {
	delete(session.subscriptions, id)
	if kept := session.kept; kept != nil && len(session.subscriptions) == 0 {
		kept.response <- fault(kept.request, ua.StatusBadNoSubscription)
		session.kept = nil
	}
}

func (s *Server) createItems(sub *subscription, request *ua.CreateMonitoredItemsRequest) ua.Response {
	if sub == nil {
		return fault(request, ua.StatusBadSubscriptionIDInvalid)
	}
	if len(request.ItemsToCreate) > s.limits.ItemsPerCall {
		return fault(request, ua.StatusBadTooManyOperations)
	}
	response := &ua.CreateMonitoredItemsResponse{ResponseHeader: responseHeader(request, ua.StatusOK)}
	for _, asked := range request.ItemsToCreate {
		result := &ua.MonitoredItemCreateResult{FilterResult: ua.NewExtensionObject(nil)}
		response.Results = append(response.Results, result)
		if _, n := s.monitored(); s.limits.Items > 0 && n >= s.limits.Items {
			result.StatusCode = ua.StatusBadTooManyMonitoredItems
			continue
		}
		parameters := asked.RequestedParameters
		it := &item{
			asked: asked.ItemToMonitor, node: s.find(asked.ItemToMonitor.NodeID, asked.ItemToMonitor.IndexRange),
			handle:    parameters.ClientHandle,
			size:      min(max(int(parameters.QueueSize), 1), s.limits.QueueSize),
			sampling:  max(duration(parameters.SamplingInterval), s.limits.Sampling),
			refreshAt: time.Now().Add(lazyDelay),
		}
		s.last++
		sub.items[s.last] = it
		result.MonitoredItemID = s.last
		result.RevisedSamplingInterval = float64(it.sampling.Milliseconds())
		result.RevisedQueueSize = uint32(it.size)
	}
	return response
}

// runSubscription samples and publishes until the subscription or ctx ends.
func (s *Server) runSubscription(ctx context.Context, token *ua.NodeID, sub *subscription, tick time.Duration) {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for exists := true; exists; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		// A timer may be a little early or late.
		now := time.Now().Add(tick / 2)
		s.sample(token, sub, now)
		s.mu.Lock()
		session := s.sessions[token.String()]
		exists = session != nil && session.subscriptions[sub.id] != nil
		if exists && !now.Before(sub.publishAt) {
			sub.publishAt = time.Now().Add(sub.interval)
			s.cycle(session, sub)
		}
		s.mu.Unlock()
	}
}

// sample samples the items that are due. An interceptor gets a Read request for each.
func (s *Server) sample(token *ua.NodeID, sub *subscription, now time.Time) {
	intercept := s.interceptor.Load()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, it := range slices.Collect(maps.Values(sub.items)) {
		unresponsive := s.unresponsive != nil && s.unresponsive(it.asked.NodeID.StringID())
		if unresponsive || now.Before(it.sampleAt) {
			continue
		}
		it.sampleAt = time.Now().Add(it.sampling)
		if it.node != nil && it.node.hidden != nil && !now.Before(it.refreshAt) {
			it.node.set(it.node.hidden)
		}
		if intercept == nil {
			sub.record(it, it.node.read(it.asked.AttributeID))
			continue
		}
		s.mu.Unlock()
		value := s.sampleThrough(*intercept, token, *it.asked)
		s.mu.Lock()
		sub.record(it, value)
	}
}

func (s *Server) sampleThrough(intercept Interceptor, token *ua.NodeID, asked ua.ReadValueID) *ua.DataValue {
	asked.NodeID = new(*asked.NodeID)
	request := &ua.ReadRequest{
		RequestHeader: &ua.RequestHeader{AuthenticationToken: token, AuditEntryID: sampling}, NodesToRead: []*ua.ReadValueID{&asked},
	}
	response, _ := intercept(request, func() ua.Response {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.read(request)
	}).(*ua.ReadResponse)
	if response == nil || len(response.Results) != 1 {
		return bad(ua.StatusBadNoCommunication)
	}
	return response.Results[0]
}

// sampling marks the Read requests of monitored items.
const sampling = "sampling"

// IsSampling reports whether an Interceptor got a Read request from a monitored item, and not from a client.
func IsSampling(request ua.Request) bool { return request.Header().AuditEntryID == sampling }

// record queues a value if it has changed. A full queue loses its oldest value.
func (sub *subscription) record(it *item, value *ua.DataValue) {
	const overflow = 0x480
	last := it.last
	if last != nil && last.Status == value.Status && (last.Value == value.Value || reflect.DeepEqual(last.Value, value.Value)) {
		return
	}
	it.last = value
	if len(it.queue) == 0 {
		sub.changed = append(sub.changed, it)
	}
	it.queue = append(it.queue, new(*value))
	if len(it.queue) <= it.size {
		return
	}
	it.queue = it.queue[1:]
	if it.size > 1 {
		it.queue[0].Status |= overflow
		it.queue[0].UpdateMask()
	}
}

// cycle executes one publishing cycle.
func (s *Server) cycle(session *session, sub *subscription) {
	sub.idle++
	sub.unasked++
	sub.due = sub.due || len(sub.changed) > 0 || sub.idle >= sub.keepAlive
	switch kept := session.kept; {
	case kept != nil && sub.due:
		kept.response <- s.message(sub, kept.request)
		session.kept = nil
	case kept == nil && sub.unasked >= sub.lifetime:
		session.deleteSubscription(sub.id)
	}
}

// message returns the next message of a subscription. The server cannot repeat it.
func (s *Server) message(sub *subscription, request ua.Request) ua.Response {
	changes := &ua.DataChangeNotification{}
	for len(sub.changed) > 0 && len(changes.MonitoredItems) < s.limits.NotificationsPerPublish {
		it := sub.changed[0]
		changes.MonitoredItems = append(changes.MonitoredItems, &ua.MonitoredItemNotification{ClientHandle: it.handle, Value: it.queue[0]})
		if it.queue = it.queue[1:]; len(it.queue) == 0 {
			sub.changed = sub.changed[1:]
		}
	}
	message := &ua.NotificationMessage{SequenceNumber: sub.sequence, PublishTime: time.Now()}
	if len(changes.MonitoredItems) > 0 {
		message.NotificationData = []*ua.ExtensionObject{ua.NewExtensionObject(changes)}
		if s.limits.Retains != nil && s.limits.Retains(sub.sequence) {
			sub.retained = append(sub.retained, sub.sequence)
		}
		sub.sequence = max(sub.sequence+1, 1)
	}
	sub.due = len(sub.changed) > 0
	sub.idle = 0
	sub.unasked = 0
	return &ua.PublishResponse{
		ResponseHeader: responseHeader(request, ua.StatusOK), SubscriptionID: sub.id, MoreNotifications: sub.due,
		NotificationMessage: message, AvailableSequenceNumbers: slices.Clone(sub.retained),
	}
}

// acknowledge releases the messages that a request acknowledges. An error ends the connection. The caller holds the lock.
func (s *Server) acknowledge(request *ua.PublishRequest) error {
	session := s.sessions[request.Header().AuthenticationToken.String()]
	if session == nil {
		return nil
	}
	for _, acknowledgement := range request.SubscriptionAcknowledgements {
		sub := session.subscriptions[acknowledgement.SubscriptionID]
		if sub == nil {
			continue
		}
		if i := slices.Index(sub.retained, acknowledgement.SequenceNumber); i >= 0 {
			sub.retained = slices.Delete(sub.retained, i, i+1)
		} else if s.limits.StrictAcknowledgements {
			return ua.StatusBadSequenceNumberUnknown
		}
	}
	return nil
}

// publish waits for the next message of a session, or returns nil when ctx ends. A session keeps only its newest request.
func (s *Server) publish(ctx context.Context, request ua.Request) ua.Response {
	response := make(chan ua.Response, 1)
	s.keep(&publishRequest{request, response})
	select {
	case r := <-response:
		return r
	case <-ctx.Done():
		return nil
	}
}

func (s *Server) keep(p *publishRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	session := s.sessions[p.request.Header().AuthenticationToken.String()]
	if session == nil {
		p.response <- fault(p.request, ua.StatusBadSessionIDInvalid)
		return
	}
	session.used = time.Now()
	if len(session.subscriptions) == 0 {
		p.response <- fault(p.request, ua.StatusBadNoSubscription)
		return
	}
	for _, id := range slices.Sorted(maps.Keys(session.subscriptions)) {
		if sub := session.subscriptions[id]; sub.due {
			p.response <- s.message(sub, p.request)
			return
		}
	}
	if previous := session.kept; previous != nil {
		previous.response <- fault(previous.request, ua.StatusBadTooManyPublishRequests)
	}
	session.kept = p
}
