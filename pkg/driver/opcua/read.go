package opcua

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

// This file turns the channels of a read into OPC UA attributes, and their values into samples. Two things complicate that:
//   - An address can name a part of a node: an array element, a structure member, or a bit. The driver must first ask the server which
//     node has that part. The result is called a location, and the session caches it. A whole node usually has a nil location.
//   - A download of a new PLC program can renumber the namespaces or change the layout of a structure while the session stays open. The
//     driver would then return wrong values. So each read also checks that these are unchanged (readChecked).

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

// readMonitored takes the values that are fresh enough from the subscription, and sends Read requests for the other channels.
func (d *device) readMonitored(ctx context.Context, channels []driver.Channel) (samples []driver.Sample, err error) {
	isValid := func(c driver.Channel) bool {
		_, invalid := parseChannel(c)
		return invalid == nil
	}
	if !slices.ContainsFunc(channels, isValid) {
		// All channels are invalid, so report that without connecting.
		for _, channel := range channels {
			_, invalid := parseChannel(channel)
			samples = append(samples, driver.Refused(invalid))
		}
		return samples, nil
	}
	// Ignore the context that do passes, because it ends after one timeout. A read may need many requests, each with its own timeout.
	err = d.connection.do(ctx, d.timeout, repeatable, func(_ context.Context, s *session) error {
		// served has one sample for each channel, and unread has the indexes of those that still lack a value. The subscription's changes
		// are acknowledged only after a successful read, so that a failure does not lose them.
		served, unread, changed := d.connection.monitor.serve(ctx, d, s, channels)
		if err := d.readChannels(ctx, s, channels, unread, served); err != nil {
			return err
		}
		d.connection.monitor.acknowledge(changed)
		samples = served
		return nil
	})
	// If the server has refused the whole request, the link works. So return Bad samples instead of an error.
	if failure, ok := errors.AsType[*driver.Error](err); ok && failure.Responded {
		for _, channel := range channels {
			samples = append(samples, refused(channel, failure))
		}
		return samples, nil
	}
	return samples, err
}

func parseChannel(channel driver.Channel) (address.Address, *driver.Error) {
	a, err := parseAddress(channel.Address)
	switch {
	case channel.Count > 1:
		return a, channel.Array()
	case err != nil:
		return a, driver.ChannelError(channel, err)
	}
	return a, nil
}

// readChannels reads channels[i] into samples[i] for each i in indexes. Usually one pass is enough. If that pass finds addresses that still
// need a location, readChannels locates them, and reads their channels in a second pass.
//
// It sends a request even if indexes is empty, because values from the subscription are also valid only while the namespaces are unchanged.
func (d *device) readChannels(ctx context.Context, s *session, channels []driver.Channel, indexes []int, samples []driver.Sample) error {
	first := readPass{device: d, session: s, channels: channels, samples: samples}
	if err := first.read(ctx, indexes); err != nil {
		return err
	}
	if len(first.unlocated) == 0 {
		return nil
	}
	if err := d.locate(ctx, s, first.addressesToLocate); err != nil {
		failure := linkError(err, d.connection.opener.hostPort, noStep)
		if !failure.Responded {
			return err
		}
		// The server has refused the search. The values of the other channels are still valid.
		for _, i := range first.unlocated {
			samples[i] = refused(channels[i], failure)
		}
		return nil
	}
	second := readPass{device: d, session: s, channels: channels, samples: samples}
	return second.read(ctx, first.unlocated)
}

// readPass reads channels with the locations that the session already knows. It stores the result for channels[i] in samples[i].
type readPass struct {
	device   *device
	session  *session
	channels []driver.Channel
	samples  []driver.Sample

	// unlocated collects the indexes of the channels that need a location, and addressesToLocate their addresses. The samples of these
	// channels report an unknown node, unless a second pass replaces them.
	unlocated         []int
	addressesToLocate map[locationKey]address.Address
}

// read reads the channels with the given indexes.
func (p *readPass) read(ctx context.Context, indexes []int) error {
	attributes, results := p.prepareRequest(indexes)
	requestedAt := time.Now()
	replies, err := p.device.readChecked(ctx, p.session, attributes, results)
	if err != nil {
		return err
	}
	for i := range results {
		results[i].reply = replies[results[i].position]
	}
	// The samples may already have Changes from the subscription. Save and restore those, because the next steps replace whole samples.
	changes := p.trustedChanges(results)
	existing := p.storeSamples(results)
	// admit subscribes to the nodes, and withholds the samples that the server may not have refreshed yet.
	p.device.connection.monitor.admit(ctx, p.device, p.session, requestedAt, existing, p.samples)
	for i, c := range changes {
		p.samples[i].Changes = c
	}
	return nil
}

// prepareRequest returns the attributes to request, and a result without a reply for each channel that can be read. Each result has the
// position of its attribute in the request. A channel that cannot be read gets a sample with the error instead.
func (p *readPass) prepareRequest(indexes []int) ([]attribute, []readResult) {
	// Leave space for the namespace array, which readChecked appends.
	values := attributeList{all: make([]attribute, 0, len(indexes)+1)}
	results := make([]readResult, 0, len(indexes))
	for _, i := range indexes {
		channel := p.channels[i]
		a, invalid := parseChannel(channel)
		if invalid != nil {
			p.samples[i] = driver.Refused(invalid)
			continue
		}
		a, namespaceErr := p.device.resolve(p.session, a)
		at := p.session.locations.get(keyOf(channel.Address, a))
		var position int
		switch {
		case namespaceErr != nil:
			p.samples[i] = refused(channel, namespaceErr)
			continue
		case at == nil && a.Parts != nil:
			// The address names a part of a node, and is not located yet.
			p.samples[i] = refused(channel, statusError(ua.StatusBadNodeIDUnknown))
			p.locateLater(i, a)
			continue
		case at == nil:
			// This is the usual case: the address names a whole node.
			position = len(values.all)
			values.all = append(values.all, attribute{node: a.Node, id: ua.AttributeIDValue})
		case at.refused != nil:
			// A recent search for this address has failed.
			p.samples[i] = refused(channel, at.refused)
			continue
		default:
			// Several channels may be parts of the same value, such as the bits of one word. add requests that value only once.
			position = values.add(at.attribute())
		}
		results = append(results, readResult{channel: channel, index: i, position: position, attribute: values.all[position], location: at})
	}
	return values.all, results
}

// trustedChanges returns the changes that the subscription has reported, by the index of their channel. It leaves out a member of an
// unreadable structure, because only a successful read confirms the layout with which the member's changes were decoded.
func (p *readPass) trustedChanges(results []readResult) map[int]*driver.Changes {
	changes := map[int]*driver.Changes{}
	for _, r := range results {
		layoutUnconfirmed := r.location.isMember() && r.reply.bad()
		if c := p.samples[r.index].Changes; c != nil && !layoutUnconfirmed {
			changes[r.index] = c
		}
	}
	return changes
}

// storeSamples converts each reply to the sample of its channel. It filters results in place, and returns those whose nodes exist.
func (p *readPass) storeSamples(results []readResult) []readResult {
	existing := results[:0]
	for _, r := range results {
		p.samples[r.index] = r.reply.forChannel(r.channel, r.location)
		if isUnknownNode(r.reply.status) {
			p.handleUnknownNode(r)
		} else {
			existing = append(existing, r)
		}
	}
	return existing
}

// handleUnknownNode arranges a new search for a channel whose node the server does not know.
func (p *readPass) handleUnknownNode(r readResult) {
	// prepareRequest has already handled the errors of these two calls.
	a, _ := parseChannel(r.channel)
	a, _ = p.device.resolve(p.session, a)
	if r.location != nil {
		// The cached node no longer exists. Without the cache entry, the next read searches again.
		p.session.locations.forget(keyOf(r.channel.Address, a))
	} else if a.Shorter() != nil {
		// The address may name a part of a node with a shorter name: s=Motor.Speed may be the member Speed of the node s=Motor.
		p.locateLater(r.index, a)
	}
}

// locateLater records that the channel with an index needs a location.
func (p *readPass) locateLater(index int, resolved address.Address) {
	if p.addressesToLocate == nil {
		p.addressesToLocate = map[locationKey]address.Address{}
	}
	p.unlocated = append(p.unlocated, index)
	p.addressesToLocate[keyOf(p.channels[index].Address, resolved)] = resolved
}

// failure returns the error of a Bad sample.
func (s sample) failure() *driver.Error { return cmp.Or(s.unanswered, statusError(s.status)) }

// forChannel converts the sample of a location to the value of a channel.
func (s sample) forChannel(channel driver.Channel, at *location) driver.Sample {
	result := driver.Sample{Status: driver.StatusCode(s.status), Request: s.request, Delay: s.delay, SourceTime: s.source}
	v, err := at.part(s.variant)
	if err == nil {
		result.Value, err = valueOf(v, channel.DataType)
	}
	if s.bad() {
		result.Err = channelFailure(channel, s.failure())
	} else if err != nil {
		result.Err = channelFailure(channel, linkError(err, noHost, noStep))
		result.Status = driver.StatusOf(result.Err)
	}
	return result
}
