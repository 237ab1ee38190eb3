package ioprobe

import (
	"encoding/base64"
	"fmt"
	"hash/maphash"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/util/wildcard"
)

const (
	// maxCatalogueBytes limits the size of all lists, and maxListBytes the size of one list. Longer lists are truncated, because a device
	// can report any number of channels, and the pod has only 512 MiB of memory.
	maxCatalogueBytes = 96 << 20
	maxListBytes      = 8 << 20
	// maxPageBytes limits the size of one page.
	maxPageBytes = 4 << 20
)

// catalogue has the discovered channels of all IOModules. Clients read a list in pages. Each version of a list has a revision, which is
// part of the continue token, so that a client never mixes pages of two versions.
type catalogue struct {
	// bootID begins each revision, so that revisions differ after a restart of the probe.
	bootID string

	mu       sync.Mutex
	lists    map[string]*listing
	size     int
	revision uint64
	// items has the lists by their hash, so that devices of one model keep one list.
	items driver.Shared[uint64, channelItems]
	seed  maphash.Seed
}

// channelItems is a list of channels that several IOModules can share.
type channelItems []driver.ChannelInfo

// Shutdown is required by driver.Shared. It does nothing, because a list has nothing to close.
func (channelItems) Shutdown() {}

// listing is the result of one discovery.
type listing struct {
	uid          string
	generation   int64
	revision     string
	discoveredAt time.Time
	list         driver.ChannelList
	// refused counts the channels that have a problem, and size is the memory of the list in bytes.
	refused int
	size    int
	// release ends the sharing of the list.
	release func()
}

func newCatalogue(bootID string) *catalogue {
	return &catalogue{bootID: bootID, lists: map[string]*listing{}, seed: maphash.MakeSeed()}
}

// put stores the channels of an IOModule and returns their summary. An unchanged list keeps its revision, so that clients can continue to
// read its pages.
func (c *catalogue) put(m device.Module, generation int64, list driver.ChannelList, now time.Time) probeapi.ChannelSummary {
	prepareForClients(&list, m.Spec.Channels)
	c.mu.Lock()
	defer c.mu.Unlock()
	previous := c.lists[m.Name]
	if previous != nil {
		c.size -= previous.size
		previous.release()
	}
	l := &listing{uid: m.UID, generation: generation, discoveredAt: now}
	l.size, l.refused = truncateList(&list, min(maxListBytes, maxCatalogueBytes-c.size))
	list.Items, l.release = c.share(list.Items)
	l.list = list
	sameModule := previous != nil && previous.uid == l.uid
	if sameModule && reflect.DeepEqual(previous.list, list) {
		l.revision = previous.revision
	} else {
		c.revision++
		l.revision = fmt.Sprintf("%s-%d", c.bootID, c.revision)
	}
	c.lists[m.Name] = l
	c.size += l.size
	return probeapi.ChannelSummary{Revision: l.revision, Count: len(list.Items), Refused: l.refused, Truncated: list.Truncated}
}

// truncateList cuts a list to the available bytes. It returns the remaining size, and how many remaining channels are refused.
func truncateList(list *driver.ChannelList, available int) (total, refused int) {
	for i := range list.Items {
		size := sizeOf(&list.Items[i])
		if i == driver.MaxChannels || total+size > available {
			list.Items = list.Items[:i:i]
			list.Truncated = true
			break
		}
		total += size
		if list.Items[i].Refused() {
			refused++
		}
	}
	return total, refused
}

// share saves memory: it returns the equal list of another IOModule if there is one, and otherwise items. Call release when the list is no
// longer needed.
func (c *catalogue) share(items []driver.ChannelInfo) (_ []driver.ChannelInfo, release func()) {
	var hash maphash.Hash
	hash.SetSeed(c.seed)
	for _, item := range items {
		if item.Range != nil {
			// Hash the values of the range, and not its pointer. item is a copy.
			maphash.WriteComparable(&hash, *item.Range)
			item.Range = nil
		}
		maphash.WriteComparable(&hash, item)
	}
	shared, release := c.items.Acquire(hash.Sum64(), func() channelItems { return items })
	// After a hash collision, keep the list unshared.
	if !reflect.DeepEqual(shared, channelItems(items)) {
		return items, release
	}
	return shared, release
}

// remove removes the channels of an IOModule.
func (c *catalogue) remove(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.lists[name]; l != nil {
		c.size -= l.size
		l.release()
		delete(c.lists, name)
	}
}

// page returns a page of an IOModule's channels.
func (c *catalogue) page(name string, query probeapi.ChannelQuery) (*probeapi.ChannelPage, *wire.Error) {
	c.mu.Lock()
	l := c.lists[name]
	c.mu.Unlock()
	token := query.Continue
	if l == nil {
		if token != "" {
			return nil, expiredToken
		}
		return nil, &wire.Error{Code: http.StatusConflict, Reason: wire.ErrorNotDiscovered, Message: "the channels were not discovered yet"}
	}
	from, refusal := l.offsetOf(token)
	if refusal != nil {
		return nil, refusal
	}
	return l.pageFrom(from, name, query), nil
}

// offsetOf returns the index of the channel at which a continue token resumes the list. The first page has no token.
func (l *listing) offsetOf(token string) (int, *wire.Error) {
	if token == "" {
		return 0, nil
	}
	revision, offset, ok := parseToken(token)
	switch {
	case !ok:
		return 0, wire.Invalid("continue must be the value from an earlier page")
	case revision != l.revision || offset > len(l.list.Items):
		return 0, expiredToken
	}
	return offset, nil
}

// pageFrom returns the page of matching channels that begins at the index from. name is the name of the IOModule.
func (l *listing) pageFrom(from int, name string, query probeapi.ChannelQuery) *probeapi.ChannelPage {
	matches := l.matchingIndexes(from, query.Filter)
	// The list must not be null in JSON.
	items := []driver.ChannelInfo{}
	size := 0
	for _, i := range matches {
		size += sizeOf(&l.list.Items[i])
		tooLarge := size > maxPageBytes && len(items) > 0
		if tooLarge || len(items) >= query.Limit {
			break
		}
		items = append(items, l.list.Items[i])
	}
	remaining := matches[len(items):]
	page := &probeapi.ChannelPage{
		Module: name, UID: l.uid, Generation: l.generation, Revision: l.revision, DiscoveredAt: l.discoveredAt,
		Total: len(l.list.Items), Truncated: l.list.Truncated, Items: items, Remaining: len(remaining),
	}
	if len(remaining) > 0 {
		page.Continue = tokenOf(l.revision, remaining[0])
	}
	return page
}

// matchingIndexes returns the indexes of the channels whose name or address matches a filter. It skips those before from.
func (l *listing) matchingIndexes(from int, filter string) []int {
	matches := func(string) bool { return true }
	if filter != "" {
		matches = wildcard.Patterns{filter}.Match
	}
	var indexes []int
	for i := from; i < len(l.list.Items); i++ {
		if item := &l.list.Items[i]; matches(item.Name) || matches(item.Address) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// expiredToken is the error for a token of an earlier list.
var expiredToken = &wire.Error{
	Code: http.StatusGone, Reason: wire.ErrorExpired,
	Message: "the channels were discovered again since the first page; start again without continue",
}

// tokenOf returns the token for a position in a list.
func tokenOf(revision string, offset int) string {
	return base64.RawURLEncoding.EncodeToString([]byte(revision + ":" + strconv.Itoa(offset)))
}

func parseToken(token string) (revision string, offset int, ok bool) {
	raw, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil {
		return "", 0, false
	}
	revision, number, ok := strings.Cut(string(raw), ":")
	if !ok {
		return "", 0, false
	}
	offset, err = strconv.Atoi(number)
	return revision, offset, err == nil && offset >= 0
}

// sizeOf returns the approximate memory size of a channel.
func sizeOf(c *driver.ChannelInfo) int {
	const fixed = 160
	return fixed + len(c.Name) + len(c.Address) + len(c.DeviceType) + len(c.Unit) + len(c.Message)
}
