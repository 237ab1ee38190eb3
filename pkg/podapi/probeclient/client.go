// Package probeclient is the client of a probe's API (requirements P-11, P-12): it watches states and uses devices.
package probeclient

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

const (
	// listTimeout is how long a List may take.
	listTimeout = 10 * time.Second
	// valuesTimeout is how long a page with values may take. The probe starts no read after 10 s, and one read may take some timeouts.
	valuesTimeout = 30 * time.Second
	// maxMessage limits one message and the size of all states together. 5000 devices with long texts need about 4 MiB. Users who can
	// edit a namespace control its probes. Without a limit, they could exhaust the memory of the server, which all namespaces share.
	maxMessage = 16 << 20
	// maxPage limits a page of channels. A probe sends at most 4 MiB, and many pages may be read at once.
	maxPage = 8 << 20
	// maxScan limits the result of a scan, which becomes part of a status.
	maxScan = 1 << 20
)

// Client is a client of one probe.
type Client struct {
	// requests opens a connection for each request. devices keeps its connection, because devices are read every second.
	requests, devices wire.Client
	// pages is like requests, but waits for responses that need the device.
	pages    wire.Client
	liveness liveness
}

// New returns a client of the probe at address (host:port) in the namespace. It reads the credentials again for every connection.
func New(address, namespace string, credentials wire.Credentials, dial wire.Dial, c clock.Clock) *Client {
	requests := wire.Client{Peer: "the probe", URL: "https://" + address, Clock: c}
	requests.HTTP = wire.HTTPClient(namespace, credentials, dial, wire.HTTPOptions{})
	const deviceTimeout = probeapi.MaxDeviceTime + margin
	devices := requests
	devices.HTTP = wire.HTTPClient(namespace, credentials, dial, wire.HTTPOptions{KeepAlive: true, Timeout: deviceTimeout})
	pages := requests
	pages.HTTP = wire.HTTPClient(namespace, credentials, dial, wire.HTTPOptions{Timeout: deviceTimeout})
	return &Client{requests: requests, devices: devices, pages: pages}
}

// List returns the states of all IOModules. It takes at most 10 s.
func (c *Client) List(ctx context.Context) (*probeapi.List, error) {
	return wire.Call[probeapi.List](ctx, c.requests, wire.Request{Path: probeapi.ModulesPath, Timeout: listTimeout, Limit: maxMessage})
}

// Scan returns the progress of a scan. It takes at most 10 s.
func (c *Client) Scan(ctx context.Context) (*probeapi.Scan, error) {
	return wire.Call[probeapi.Scan](ctx, c.requests, wire.Request{Path: probeapi.ScanPath, Timeout: listTimeout, Limit: maxScan})
}

// Channels returns one page of the channels of an IOModule, by UID or name. It takes at most 10 s, or 30 s with values. The reason of a
// *wire.Error is NotFound, NotDiscovered, or Expired if the channels were discovered again and the caller must start again. A query for
// quirks needs the UID, and takes up to probeapi.MaxDeviceTime.
func (c *Client) Channels(ctx context.Context, module string, query probeapi.ChannelQuery) (*probeapi.ChannelPage, error) {
	if query.Quirks {
		return wire.Call[probeapi.ChannelPage](ctx, c.pages, wire.Request{
			Method: http.MethodPost, Path: probeapi.DiagnosisPath(module), Body: query.Groups,
			Timeout: probeapi.MaxDeviceTime + margin, Limit: maxPage,
		})
	}
	timeout := listTimeout
	parameters := url.Values{}
	if query.Limit > 0 {
		parameters.Set("limit", strconv.Itoa(query.Limit))
	}
	if query.Continue != "" {
		parameters.Set("continue", query.Continue)
	}
	if query.Filter != "" {
		parameters.Set("filter", query.Filter)
	}
	if query.Values {
		timeout = valuesTimeout
		parameters.Set("values", "true")
	}
	path := probeapi.ChannelsPath(module) + "?" + parameters.Encode()
	return wire.Call[probeapi.ChannelPage](ctx, c.pages, wire.Request{Path: path, Timeout: timeout, Limit: maxPage})
}

// Update is the state of a probe after one message.
type Update struct {
	Probe probeapi.ProbeInfo
	// Modules has all IOModules by name, with the current value of Stale. Callers must not change the map; each change comes with a new
	// map.
	Modules map[string]probeapi.ModuleState
	// Changed has the names of new and changed IOModules, Removed those of removed ones. Both are empty after a heartbeat without changes.
	Changed, Removed []string
}

// Watch calls handle with the state of the probe, at first and after every message. It ends like wire.Watch. The caller must then treat
// all IOModules as Unknown until the next Watch calls handle.
func (c *Client) Watch(ctx context.Context, handle func(Update)) error {
	var state Update
	return wire.Watch(ctx, c.requests, probeapi.ModulesPath, maxMessage, func(event probeapi.Event) error {
		state = next(state, event)
		if size := sizeOf(state.Modules); size > maxMessage {
			return fmt.Errorf("its IOModules take %d MiB, more than allowed", size>>20)
		}
		handle(state)
		return nil
	})
}

// sizeOf returns the approximate memory size of the states.
func sizeOf(modules map[string]probeapi.ModuleState) int {
	const fixed = 256
	const stringHeader = 16
	size := 0
	for _, m := range modules {
		size += len(m.Channels.Revision) + len(m.Channels.Reason) + len(m.Channels.Message)
		size += fixed + len(m.Name) + len(m.UID) + len(m.Reason) + len(m.Message) + len(m.Health) + len(m.Episode)
		if i := m.Identity; i != nil {
			size += len(i.Vendor) + len(i.Product) + len(i.Serial) + len(i.Revision)
		}
		for _, uri := range m.NamespaceURIs() {
			size += stringHeader + len(uri)
		}
		if c := m.Certificate; c != nil {
			size += len(c.Thumbprint) + len(c.Subject)
		}
	}
	return size
}

// next returns the state after an event.
func next(before Update, event probeapi.Event) Update {
	after := Update{Probe: event.Probe, Modules: before.Modules}
	modules := map[string]probeapi.ModuleState{}
	if event.Type != probeapi.Snapshot {
		maps.Copy(modules, before.Modules)
	}
	for _, name := range event.Removed {
		delete(modules, name)
	}
	for _, m := range event.Modules {
		modules[m.Name] = m
	}
	if event.Type == probeapi.Heartbeat {
		stale := sets.New(event.Stale...)
		for name, m := range modules {
			m.Stale = stale.Has(name)
			modules[name] = m
		}
	}
	for name, m := range modules {
		if old, ok := before.Modules[name]; !ok || !old.Equal(m) {
			after.Changed = append(after.Changed, name)
		}
	}
	for name := range before.Modules {
		if _, ok := modules[name]; !ok {
			after.Removed = append(after.Removed, name)
		}
	}
	if len(after.Changed)+len(after.Removed) > 0 || before.Modules == nil {
		after.Modules = modules
	}
	slices.Sort(after.Changed)
	slices.Sort(after.Removed)
	return after
}
