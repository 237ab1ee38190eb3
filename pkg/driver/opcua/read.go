package opcua

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

// This file turns the channels of a read into OPC UA attributes, and their values into samples. Two things complicate that:
//   - An address can name a part of a node: an array element, a member of a structure, or a bit. The driver must first ask the server which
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
		served, unread, changed := d.connection.monitor.serve(ctx, d, s, channels)
		if err := d.readChannels(ctx, s, channels, unread, served, firstPass); err != nil {
			return err
		}
		d.connection.monitor.acknowledge(changed)
		samples = served
		return nil
	})
	// If the server has refused the whole request, the link works. So return Bad samples instead of an error.
	if failure, ok := errors.AsType[*driver.Error](err); ok && failure.Answered {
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

// readProperties adds the EURange and the EngineeringUnits of each channel that asks for them (OPC 10000-8).
func (d *device) readProperties(ctx context.Context, channels []driver.Channel, samples []driver.Sample) error {
	return d.browse(ctx, browseTimeoutFactor*d.timeout, func(ctx context.Context, b *browser) error {
		s := b.session
		var nodes []nodeID
		var channelIndexes []int
		for i, channel := range channels {
			a, err := parseAddress(channel.Address)
			if err != nil || !channel.WithProperties {
				continue
			}
			// An array has the properties of its elements. Members and bits have none.
			at, err := d.locationOf(ctx, s, channel.Address, a)
			if err != nil {
				continue
			}
			isElement := len(at.parts) == 1 && at.parts[0].Index != nil
			if at.parts == nil || isElement {
				nodes = append(nodes, at.node)
				channelIndexes = append(channelIndexes, i)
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
				wanted := propertyIndex >= 0 && propertyIndex != propertyInstrumentRange
				if wanted && r.kind == numeric(referenceHasProperty) {
					all[i].properties[propertyIndex] = r.target
				}
			}
		}
		items := make([]driver.ChannelInfo, len(all))
		if err := b.units(ctx, all, items); err != nil {
			return err
		}
		for i, channelIndex := range channelIndexes {
			samples[channelIndex].Unit = items[i].Unit
			// Servers without a configured range report 0 to 0.
			if limits := items[i].Range; limits != nil && limits.Low < limits.High {
				samples[channelIndex].Range = limits
			}
		}
		return nil
	})
}

// refused returns the sample of a channel without a value. It has the server's status if there is one.
func refused(channel driver.Channel, err *driver.Error) driver.Sample {
	sample := driver.Refused(channelFailure(channel, err))
	if status, ok := errors.AsType[serverStatus](err); ok {
		sample.Status = driver.StatusCode(status)
	}
	return sample
}

// attributeList has the attributes of a read. Many channels may need the same one.
type attributeList struct {
	all     []attribute
	indexes map[attribute]int
}

// add adds an attribute unless add has added it before, and returns its index.
func (l *attributeList) add(a attribute) int {
	if l.indexes == nil {
		l.indexes = map[attribute]int{}
	}
	if _, known := l.indexes[a]; !known {
		l.indexes[a] = len(l.all)
		l.all = append(l.all, a)
	}
	return l.indexes[a]
}

// readPass is one of two passes of readChannels. After the first, the driver searches for the nodes of addresses that name an element, a
// member or a bit. The second pass reads those channels.
type readPass int

const (
	firstPass readPass = iota
	secondPass
)

// readChannels reads channels[i] into samples[i] for each i in indexes. It collects the attributes, reads them, and converts the replies.
// Then it locates the addresses that still need a location, and calls itself once more for those channels.
//
// It sends a request even if indexes is empty, because values from the subscription are also valid only while the namespaces are unchanged.
func (d *device) readChannels(
	ctx context.Context, s *session, channels []driver.Channel, indexes []int, samples []driver.Sample, pass readPass,
) error {
	values := attributeList{all: make([]attribute, 0, len(indexes)+1)}
	results := make([]readResult, 0, len(indexes))
	var unlocated []int
	addresses := map[locationKey]address.Address{}
	for _, i := range indexes {
		a, invalid := parseChannel(channels[i])
		if invalid != nil {
			samples[i] = driver.Refused(invalid)
			continue
		}
		a, namespaceErr := d.resolve(s, a)
		at := s.locations.get(keyOf(channels[i].Address, a))
		position := len(values.all)
		switch {
		case namespaceErr != nil:
			samples[i] = refused(channels[i], namespaceErr)
			continue
		case at == nil && a.Parts != nil:
			// The address names a part of a node that is not located yet. The second pass replaces this provisional error.
			samples[i] = refused(channels[i], statusError(ua.StatusBadNodeIDUnknown))
			unlocated = append(unlocated, i)
			addresses[keyOf(channels[i].Address, a)] = a
			continue
		case at == nil:
			// This is the usual case: the address names a whole node.
			values.all = append(values.all, attribute{node: a.Node, id: ua.AttributeIDValue})
		case at.refused != nil:
			samples[i] = refused(channels[i], at.refused)
			continue
		default:
			// Several channels may be parts of the same value, which is then read only once.
			position = values.add(at.attribute())
		}
		results = append(results, readResult{
			channel: channels[i], index: i, position: position, attribute: values.all[position], location: at,
		})
	}
	started := time.Now()
	replies, err := d.readChecked(ctx, s, values.all, results)
	if err != nil {
		return err
	}
	changes := map[int]*driver.Changes{}
	// known collects the results whose nodes exist. Only those are added to the subscription.
	known := results[:0]
	for _, r := range results {
		r.reply = replies[r.position]
		// Keep the changes that the subscription has reported. Drop those of an unreadable member of a structure, because only a successful
		// read confirms the layout with which they were decoded.
		unconfirmed := r.location.isMember() && r.reply.bad()
		if c := samples[r.index].Changes; c != nil && !unconfirmed {
			changes[r.index] = c
		}
		samples[r.index] = r.reply.driver(r.channel, r.location)
		if !isUnknownNode(r.reply.status) {
			known = append(known, r)
			continue
		}
		// The server does not know the node. Forget a cached location, or else search for a shorter node: s=Motor.Speed may be a member of
		// s=Motor.
		a, _ := parseChannel(r.channel)
		a, _ = d.resolve(s, a)
		if id := keyOf(r.channel.Address, a); r.location != nil {
			s.locations.forget(id)
		} else if a.Shorter() != nil {
			unlocated = append(unlocated, r.index)
			addresses[id] = a
		}
	}
	d.connection.monitor.admit(ctx, d, s, started, known, samples)
	// Restore the changes only now, because admit may replace whole samples.
	for i, c := range changes {
		samples[i].Changes = c
	}
	if len(unlocated) == 0 || pass == secondPass {
		return nil
	}
	if err = d.locate(ctx, s, addresses); err == nil {
		return d.readChannels(ctx, s, channels, unlocated, samples, secondPass)
	}
	if failure := linkError(err, d.connection.opener.hostPort, ""); failure.Answered {
		for _, i := range unlocated {
			samples[i] = refused(channels[i], failure)
		}
		return nil
	}
	return err
}

// readChecked reads values, and then all that their meaning depends on: the namespaces, and the layouts of structures. It returns
// errOutdated if these differ from what the session has stored. A structure is Bad if its layout cannot be read.
func (d *device) readChecked(ctx context.Context, s *session, values []attribute, results []readResult) ([]sample, error) {
	// members has the location of each structure of which a member is read, by its position in values.
	members := map[int]*location{}
	// checks has the attributes that reveal a download: the sources, from which the layouts were learned, and last the namespace array.
	var checks attributeList
	for _, r := range results {
		if r.location.isMember() && members[r.position] == nil {
			members[r.position] = r.location
			for _, source := range r.location.sources() {
				checks.add(source)
			}
		}
	}
	namespacesIndex := checks.add(namespaceArray())
	replies, ordered, err := d.readAttributes(ctx, s, append(values, checks.all...))
	if err != nil {
		return nil, err
	}
	checked := replies[len(values):]
	if !ordered {
		// Read the checks again, because they prove nothing unless the server has read them after the values.
		if checked, _, err = d.readAttributes(ctx, s, checks.all); err != nil {
			return nil, err
		}
	}
	if err := s.storeNamespaces(checked[namespacesIndex]); err != nil || len(members) == 0 {
		return replies, err
	}
	// All checks before that of the namespaces concern layouts.
	failures := make([]*driver.Error, namespacesIndex)
	for i := range failures {
		if failures[i] = s.locations.confirm(checks.all[i], checked[i]); failures[i] == errOutdated {
			return nil, errOutdated
		}
	}
	// An alias is a server's own name for a built-in type. Check below that each still means the same type.
	aliases := map[nodeID]ua.TypeID{}
	for position, at := range members {
		for _, source := range at.sources() {
			// The source is already in the list, so add only returns its index. If it was unreadable, the structure gets its status.
			i := checks.add(source)
			if failures[i] != nil && !replies[position].bad() {
				replies[position] = sample{status: checked[i].status, unanswered: checked[i].unanswered}
			}
		}
		if !replies[position].bad() {
			maps.Copy(aliases, at.layout.aliases)
		}
	}
	current, err := newBrowser(s, d.timeout).builtins(ctx, slices.Collect(maps.Keys(aliases)))
	if err != nil {
		return replies, err
	}
	for alias, builtin := range aliases {
		if current[alias] != builtin {
			return nil, errOutdated
		}
	}
	return replies, nil
}

// failure returns the error of a Bad sample.
func (s sample) failure() *driver.Error { return cmp.Or(s.unanswered, statusError(s.status)) }

// driver converts the sample of a location to the value of a channel.
func (s sample) driver(channel driver.Channel, at *location) driver.Sample {
	result := driver.Sample{Status: driver.StatusCode(s.status), Request: s.request, Delay: s.delay, SourceTime: s.source}
	v, err := at.part(s.variant)
	if err == nil {
		result.Value, err = valueOf(v, channel.DataType)
	}
	if s.bad() {
		result.Err = channelFailure(channel, s.failure())
	} else if err != nil {
		result.Err = channelFailure(channel, linkError(err, "", ""))
		result.Status = driver.StatusOf(result.Err)
	}
	return result
}
