package opcua

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

// minReadLimit is the minimum of connection.readLimit. Small reads also fail when a large one closes their connection.
const minReadLimit = 25

// readBatch is the number of channels in one Read of a session. Many devices may share it.
type readBatch struct {
	mu      sync.Mutex
	learned bool
	batch   batch
}

// channelRead is a channel of a Read by its index.
type channelRead struct {
	index   int
	address address.Address
}

// Read implements driver.Device. It uses as few requests as the server allows, each within the device's timeout. Status and source time
// come from the server.
func (d *device) Read(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	samples, err := driver.ReadUntilSettled(ctx, channels, d.readMonitored)
	if err == nil && slices.ContainsFunc(channels, func(c driver.Channel) bool { return c.WithProperties }) {
		err = d.readProperties(ctx, channels, samples)
	}
	if err != nil {
		return nil, err
	}
	return samples, nil
}

// Recycle implements driver.Recycler.
func (d *device) Recycle(samples []driver.Sample) { d.samples.Recycle(samples) }

// readMonitored takes what it may from the subscription, and reads the other channels.
func (d *device) readMonitored(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	if driver.IsWithoutSubscription(ctx) {
		return d.tracker.Read(ctx, channels)
	}
	samples, unread, taken := d.connection.monitor.serve(ctx, d, d.connection.working(), channels)
	if len(unread) == 0 {
		return samples, nil
	}
	rest := channels
	if len(unread) < len(channels) {
		rest = make([]driver.Channel, len(unread))
		for n, i := range unread {
			rest[n] = channels[i]
		}
	}
	results, err := d.tracker.Read(ctx, rest)
	if err != nil {
		d.connection.monitor.restore(taken)
		return nil, err
	}
	for n, i := range unread {
		results[n].Changes = samples[i].Changes
		samples[i] = results[n]
	}
	return samples, nil
}

// readProperties adds the EURange and the EngineeringUnits of each channel that asks for them (OPC 10000-8).
func (d *device) readProperties(ctx context.Context, channels []driver.Channel, samples []driver.Sample) error {
	leave, err := d.connection.browse(ctx)
	if err != nil {
		return err
	}
	defer leave()
	return d.connection.do(ctx, requestsOfDiscoveryPerTimeout*d.timeout, true, func(ctx context.Context, s *session) error {
		b := newBrowser(s, d.timeout, 0)
		if err := b.learnLimits(ctx); err != nil {
			return err
		}
		var nodes []nodeID
		var owners []int
		for i, channel := range channels {
			a, err := parseAddress(channel.Address)
			if err != nil || !channel.WithProperties {
				continue
			}
			a, missing := d.resolve(s, a)
			node := a.Node
			if at := s.locations.get(keyOf(channel.Address, a)); at != nil {
				node = at.node
				a.Parts = at.parts
			}
			// An array has the properties of its elements. Members and bits have none.
			isElement := len(a.Parts) == 1 && a.Parts[0].Index != nil
			if missing == nil && (a.Parts == nil || isElement) {
				nodes = append(nodes, node)
				owners = append(owners, i)
			}
		}
		references, err := b.references(ctx, nodes)
		if err != nil {
			return err
		}
		all := make([]variable, len(nodes))
		for i := range all {
			for _, r := range references[i] {
				propertyIndex := slices.Index(describing[:], r.name)
				if propertyIndex >= 0 && r.kind == numeric(referenceHasProperty) && r.name != "InstrumentRange" {
					all[i].properties[propertyIndex] = r.target
				}
			}
		}
		items := make([]driver.ChannelInfo, len(all))
		if err := b.units(ctx, all, items); err != nil {
			return err
		}
		for i, owner := range owners {
			samples[owner].Unit = items[i].Unit
			// Servers without a configured range report 0 to 0.
			if limits := items[i].Range; limits != nil && limits.Low < limits.High {
				samples[owner].Range = limits
			}
		}
		return nil
	})
}

// readValues reads the channels' values.
func (d *device) readValues(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	samples := make([]driver.Sample, len(channels))
	var remaining, unlocated []channelRead
	for i, channel := range channels {
		a, err := parseAddress(channel.Address)
		switch {
		case channel.Count > 1:
			samples[i] = driver.Refused(channel.Array())
		case err != nil:
			samples[i] = driver.Refused(driver.ChannelError(channel, err))
		default:
			remaining = append(remaining, channelRead{i, a})
		}
	}
	for len(remaining) > 0 {
		var done int
		var more []channelRead
		err := d.connection.do(ctx, d.timeout, true, func(ctx context.Context, s *session) (err error) {
			done, more, err = d.readSome(ctx, s, channels, remaining, samples)
			return err
		})
		if err != nil {
			return refuseAll(samples, channels, append(remaining, unlocated...), err)
		}
		remaining = remaining[done:]
		unlocated = append(unlocated, more...)
	}
	if len(unlocated) == 0 {
		return samples, nil
	}
	err := d.connection.do(ctx, requestsOfDiscoveryPerTimeout*d.timeout, true, func(ctx context.Context, s *session) error {
		addresses := map[locationKey]address.Address{}
		for _, c := range unlocated {
			if a, missing := d.resolve(s, c.address); missing == nil {
				addresses[keyOf(channels[c.index].Address, a)] = a
			}
		}
		if err := s.locate(ctx, d.timeout, addresses); err != nil {
			return err
		}
		for remaining := unlocated; len(remaining) > 0; {
			done, _, err := d.readSome(ctx, s, channels, remaining, samples)
			if err != nil {
				return err
			}
			remaining = remaining[done:]
		}
		return nil
	})
	if err != nil {
		return refuseAll(samples, channels, unlocated, err)
	}
	return samples, nil
}

// refuseAll returns the samples with err for the remaining channels if err comes from the server. Otherwise it returns err.
func refuseAll(samples []driver.Sample, channels []driver.Channel, remaining []channelRead, err error) ([]driver.Sample, error) {
	failure, ok := errors.AsType[*driver.Error](err)
	if !ok || !failure.Answered {
		return nil, err
	}
	for _, c := range remaining {
		samples[c.index] = driver.Refused(channelFailure(channels[c.index], failure))
	}
	return samples, nil
}

// refused returns the sample of a channel without a value. It has the server's status if there is one.
func refused(channel driver.Channel, err *driver.Error) driver.Sample {
	sample := driver.Refused(channelFailure(channel, err))
	if status, ok := errors.AsType[serverStatus](err); ok {
		sample.Status = driver.StatusCode(status)
	}
	return sample
}

// channelValue is the position of a channel's value in a reply.
type channelValue struct {
	channelRead
	id locationKey
	// location is nil if the address names the whole value of a node.
	location *location
	reply    int
}

// readSome reads as many channels as fit into one request, and returns their number. It returns channels in unlocated if the session must
// first find their nodes.
func (d *device) readSome(
	ctx context.Context, s *session, channels []driver.Channel, remaining []channelRead, samples []driver.Sample,
) (done int, unlocated []channelRead, err error) {
	if err := s.learnReads(ctx, len(remaining), d.timeout); err != nil {
		return 0, nil, err
	}
	for {
		n := min(len(remaining), s.reads.size(), cmp.Or(int(d.connection.readLimit.Load()), maxBatch))
		unlocated = nil
		attributes := make([]attribute, 0, n)
		values := make([]channelValue, 0, n)
		parts := map[attribute]int{} // many channels may be parts of one value
		lacksNamespace := false
		for _, c := range remaining[:n] {
			a, missing := d.resolve(s, c.address)
			if missing != nil {
				samples[c.index] = refused(channels[c.index], missing)
				lacksNamespace = true
				continue
			}
			id := keyOf(channels[c.index].Address, a)
			at := s.locations.get(id)
			switch {
			case at == nil && c.address.Parts != nil:
				// This result stays if the namespace moves while the session searches.
				samples[c.index] = refused(channels[c.index], statusError(ua.StatusBadNodeIDUnknown))
				unlocated = append(unlocated, c)
				continue
			case at != nil && at.refused != nil:
				samples[c.index] = refused(channels[c.index], at.refused)
				continue
			case at != nil:
				reply, known := parts[at.attribute()]
				if !known {
					reply = len(attributes)
					parts[at.attribute()] = reply
					attributes = append(attributes, at.attribute())
				}
				values = append(values, channelValue{c, id, at, reply})
				continue
			}
			values = append(values, channelValue{c, id, nil, len(attributes)})
			attributes = append(attributes, attribute{node: a.Node, id: ua.AttributeIDValue})
		}
		if lacksNamespace {
			attributes = append(attributes, namespaceArray())
		}
		if len(attributes) == 0 {
			// Send a request anyway, to check that the server responds.
			attributes = append(attributes, attribute{node: numeric(nodeServerState), id: ua.AttributeIDValue})
		}
		started := time.Now()
		replies, err := s.read(ctx, attributes, d.timeout)
		if n > minReadLimit && errors.Is(err, ua.StatusBadTCPMessageTooLarge) && s.failure() != nil {
			// The server has closed the connection, so the next session must know the limit.
			d.connection.readLimit.Store(int32(max(n/2, minReadLimit)))
			return 0, nil, err
		}
		if !s.reads.recordResult(len(attributes), time.Since(started), err) {
			continue
		}
		if err != nil {
			return 0, nil, err
		}
		if lacksNamespace {
			s.storeNamespaces(replies[len(replies)-1])
		}
		results := make([]readResult, 0, len(values))
		for _, v := range values {
			channel := channels[v.index]
			switch {
			case !isUnknownNode(replies[v.reply].status):
				results = append(results, readResult{channel, v.index, attributes[v.reply], v.location, replies[v.reply]})
			case v.location != nil:
				s.locations.forget(v.id)
			case v.address.Shorter() != nil:
				unlocated = append(unlocated, v.channelRead)
			}
			samples[v.index] = replies[v.reply].driver(channel, v.location, s.locations.ignoresRanges())
		}
		d.connection.monitor.admit(ctx, d, s, started, results, samples)
		return n, unlocated, nil
	}
}

// learnReads reads the server's limit for nodes per read, before the first read of several nodes.
func (s *session) learnReads(ctx context.Context, n int, timeout time.Duration) error {
	s.reads.mu.Lock()
	learned := s.reads.learned
	if !learned {
		s.reads.batch = newBatch(firstRead, 0)
	}
	// A hold must not wait for the request of another device.
	s.reads.mu.Unlock()
	if learned || n == 1 {
		return nil
	}
	limit, err := s.read(ctx, []attribute{{node: numeric(nodeMaxNodesPerRead), id: ua.AttributeIDValue}}, timeout)
	if err != nil && !isStatus(err) {
		return err
	}
	s.reads.mu.Lock()
	defer s.reads.mu.Unlock()
	if err == nil {
		switch n := limit[0].value.(type) {
		case uint32:
			s.reads.batch = newBatch(firstRead, n)
		case uint16:
			s.reads.batch = newBatch(firstRead, uint32(n))
		}
	}
	s.reads.learned = true
	return nil
}

func (b *readBatch) size() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.batch.size
}

// recordResult adjusts the batch to the result of a request with n operations. It returns false if the request should be repeated with
// fewer.
func (b *readBatch) recordResult(n int, took time.Duration, err error) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case err == nil:
		b.batch.succeeded(took)
	case isStatus(err) && tooLarge(err):
		return !b.batch.shrink(n)
	case errors.Is(err, context.DeadlineExceeded):
		b.batch.succeeded(took + slow)
	}
	return true
}

// driver converts the sample of a location to the value of a channel.
func (s sample) driver(channel driver.Channel, at *location, wholeArrays bool) driver.Sample {
	result := driver.Sample{Status: driver.StatusCode(s.status), SourceTime: s.source}
	if s.bad() {
		result.Err = channelFailure(channel, statusError(s.status))
		if s.typeID == 0 {
			return result
		}
	}
	v := s.variant
	err := error(nil)
	if at != nil {
		v, err = at.part(v, wholeArrays)
	}
	var value any
	if err == nil {
		value, err = valueOf(v, channel.DataType)
	}
	if err == nil {
		result.Value = value
		return result
	}
	if result.Err == nil {
		failure, ok := errors.AsType[*driver.Error](err)
		if !ok {
			failure = deviceError(driver.ReasonDeviceFailure, "%w", err)
		}
		result.Err = channelFailure(channel, failure)
		result.Status = driver.StatusOf(failure)
	}
	return result
}
