package opcua

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

const (
	// maxLevels is the maximum depth below Objects.
	maxLevels = 20
	// discoveryTimeout limits the whole discovery, and searchTimeout the search. Variables that were found by then are still described.
	discoveryTimeout = 60 * time.Second
	searchTimeout    = 40 * time.Second
	// maxVisited limits the visited nodes, because a server may have endless objects without variables.
	maxVisited = 200_000
	// browseSlice is how many nodes are browsed between two checks of the time.
	browseSlice = 2000
	// maxName limits one element of a channel's path, and maxPath the whole path in bytes.
	maxName = address.MaxName
	maxPath = 1024
)

// variable is a discovered variable that becomes a channel.
type variable struct {
	node nodeID
	path string
	// properties are the nodes of the range and the unit, in the order of propertyNames.
	properties [len(propertyNames)]nodeID
	// hasElementNodes is true if the server has nodes for the elements, as an S7-1500 and CODESYS do.
	hasElementNodes bool
	// declared is the channel that the IOModule declares for this node, or nil.
	declared *driver.Channel
}

// Channels implements driver.Device. It browses the server's Objects.
func (d *device) Channels(ctx context.Context, limit int) (driver.ChannelList, error) {
	if limit <= 0 || limit > driver.MaxChannels {
		limit = driver.MaxChannels
	}
	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	var list driver.ChannelList
	err := d.browse(ctx, discoveryTimeout, func(ctx context.Context, b *browser) (err error) {
		list, err = d.discover(ctx, b, limit)
		return err
	})
	return list, err
}

// browse waits until no other browser uses the session. It then calls f with a browser that knows the server's limits.
func (d *device) browse(ctx context.Context, timeout time.Duration, f func(context.Context, *browser) error) error {
	c := d.connection
	select {
	case c.browsing <- struct{}{}:
		defer func() { <-c.browsing }()
	case <-ctx.Done():
		return c.noFreeSlot(ctx, "browse")
	}
	return c.do(ctx, timeout, repeatable, func(ctx context.Context, s *session) error {
		b := newBrowser(s, d.timeout)
		if err := b.learnLimits(ctx); err != nil {
			return err
		}
		return f(ctx, b)
	})
}

// discover finds the variables and describes them.
func (d *device) discover(ctx context.Context, b *browser, limit int) (list driver.ChannelList, err error) {
	all, truncated, err := search(ctx, b, limit)
	if err != nil {
		return list, err
	}
	list.Truncated = truncated || b.incomplete > 0

	all = d.dropUnaddressable(b.session, all)
	all, list.Items, err = d.mergeDeclared(b.session, all)
	if err != nil {
		return list, err
	}
	items, err := describe(ctx, b, all)
	if err != nil {
		return list, err
	}
	list.Items = append(list.Items, items...)
	if err := d.verifyParts(ctx, list.Items); err != nil {
		return list, err
	}
	return truncateAndSort(list, limit), nil
}

// dropUnaddressable removes the variables for which no address can be written.
//
// If the server has no URI for a namespace, an address must use its index, as in ns=3;i=5. But the device remembers which URI each index
// had first (see Namespaced). If it remembers one for index 3, that address would name a node in the remembered namespace.
func (d *device) dropUnaddressable(s *session, all []variable) []variable {
	remembered, current := d.bindNewNamespaces(s)
	return slices.DeleteFunc(all, func(v variable) bool {
		index := int(v.node.Namespace)
		lostURI := address.URIAt(current.uris, index) == "" && address.URIAt(remembered, index) != ""
		// Index 0 always means the standard namespace of OPC UA.
		return index > 0 && lostURI
	})
}

// mergeDeclared adds the channels that the IOModule declares to the variables, so that they are listed even if the search missed them.
// A channel that names only a part of a node, or whose namespace is unknown, is not a variable. It is returned in others.
func (d *device) mergeDeclared(s *session, all []variable) (merged []variable, others []driver.ChannelInfo, err error) {
	index := make(map[nodeID]int, len(all))
	for i := range all {
		index[all[i].node] = i
	}
	for i := range d.channels {
		channel := &d.channels[i]
		a, err := parseAddress(channel.Address)
		if err != nil {
			return nil, others, driver.ChannelError(*channel, err)
		}
		a, namespaceErr := d.resolve(s, a)
		if namespaceErr != nil || a.Parts != nil {
			item := driver.ChannelInfo{Name: channel.Name, Address: channel.Address, DataType: channel.DataType, Declared: true}
			if namespaceErr != nil {
				item.Problem = namespaceErr.Reason
				item.Message = namespaceErr.Err.Error()
			}
			others = append(others, item)
			continue
		}
		node := a.Node
		if at, ok := index[node]; ok && all[at].declared == nil {
			all[at].declared = channel
			continue
		}
		// The search has not found the node, or another declared channel already uses its variable.
		index[node] = len(all)
		all = append(all, variable{node: node, path: channel.Name, declared: channel})
	}
	return all, others, nil
}

// truncateAndSort keeps at most limit channels, and sorts them by name.
func truncateAndSort(list driver.ChannelList, limit int) driver.ChannelList {
	if len(list.Items) > limit {
		// The search keeps to the limit, so the declared channels have made the list too long. Keep them, and drop discovered ones.
		slices.SortStableFunc(list.Items, func(x, y driver.ChannelInfo) int { return cmp.Compare(rank(x), rank(y)) })
		list.Items = list.Items[:limit]
		list.Truncated = true
	}
	slices.SortFunc(list.Items, func(x, y driver.ChannelInfo) int {
		return cmp.Or(strings.Compare(x.Name, y.Name), strings.Compare(x.Address, y.Address))
	})
	return list
}

// verifyParts reads the declared channels that name a part of a node (an element, a member or a bit), to set their type or problem.
//
// It also reads channels with a problem whose address could name a part. For example, if the server has no node s=Motor.Speed, Speed may be
// a member of the node s=Motor.
func (d *device) verifyParts(ctx context.Context, items []driver.ChannelInfo) error {
	var channels []driver.Channel
	var itemIndexes []int
	for i, item := range items {
		a, err := parseAddress(item.Address)
		if err != nil || !item.Declared {
			continue
		}
		mayBePart := item.Refused() && a.Shorter() != nil
		if a.Parts != nil || mayBePart {
			channels = append(channels, driver.Channel{Name: item.Name, Address: item.Address, DataType: item.DataType})
			itemIndexes = append(itemIndexes, i)
		}
	}
	if len(channels) == 0 {
		return nil
	}
	// Do not subscribe, because only the types of the values matter.
	samples, err := d.Read(driver.WithRead(ctx, driver.ReadOptions{WithoutSubscription: true}), channels)
	if err != nil {
		return err
	}
	for i, sample := range samples {
		item := &items[itemIndexes[i]]
		if sample.Err != nil {
			// Unwrap the error to remove the channel's name, which the item already has.
			item.Problem = sample.Err.Reason
			item.Message = cmp.Or(errors.Unwrap(sample.Err.Err), sample.Err.Err).Error()
			continue
		}
		item.Problem = ""
		item.Message = ""
		item.Count = 1
		item.DataType = driver.TypeOf(sample.Value)
	}
	return nil
}

// rank sorts declared channels before discovered ones.
func rank(c driver.ChannelInfo) int {
	if c.Declared {
		return 0
	}
	return 1
}
