// Package runtimeclient is the server's client for the runtime of a Unit: it watches the reported state and tags, and sends the desired
// state.
package runtimeclient

import (
	"context"
	"net/http"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

const (
	// readTimeout limits ReportedState, Tags and the requests for alarms. putTimeout limits Put: a desired state that takes longer is sent
	// again.
	readTimeout = 10 * time.Second
	putTimeout  = 2 * time.Second
	// writeTimeout limits WriteTags. A device may need several of its own timeouts.
	writeTimeout = 15 * time.Second
	// maxReportedState and maxTags limit the bytes of one document. Users who can edit a namespace control its runtimes. Without a limit,
	// they could exhaust the memory of the server, which all namespaces share.
	maxReportedState = 4 << 20
	maxTags          = 16 << 20
)

// Client is a client of one runtime.
type Client struct {
	// requests opens a connection for each request. control keeps its connections for desired states, alarms and events: when many
	// Units are held at once, TLS handshakes would cost more than those requests.
	requests, control wire.Client
	// writes waits longer for a response than requests, because the runtime waits for its devices.
	writes wire.Client
}

// New returns a client of the runtime at address (host:port) in the namespace. It reads the credentials again for every connection. For the
// controllers, use wire.CredentialsOf.
func New(address, namespace string, credentials wire.Credentials, dial wire.Dial, c clock.Clock) *Client {
	requests := wire.Client{Peer: "the runtime", URL: "https://" + address, Clock: c}
	requests.HTTP = wire.HTTPClient(namespace, credentials, dial, wire.HTTPOptions{})
	control := requests
	control.HTTP = wire.HTTPClient(namespace, credentials, dial, wire.HTTPOptions{KeepAlive: true})
	writes := requests
	writes.HTTP = wire.HTTPClient(namespace, credentials, dial, wire.HTTPOptions{Timeout: writeTimeout})
	return &Client{requests: requests, writes: writes, control: control}
}

// Close closes the idle connections.
func (c *Client) Close() { c.control.HTTP.CloseIdleConnections() }

// ReportedState returns the state of the runtime and its Unit. It takes at most 10 s. All methods return a *wire.Error if the runtime
// refuses the request.
func (c *Client) ReportedState(ctx context.Context) (*runtimeapi.ReportedState, error) {
	request := wire.Request{Path: runtimeapi.UnitPath, Timeout: readTimeout, Limit: maxReportedState}
	return wire.Call[runtimeapi.ReportedState](ctx, c.requests, request)
}

// Put sends a desired state within 2 s. If that is older than the current one or for another Unit, the *wire.Error has code 409.
func (c *Client) Put(ctx context.Context, desired runtimeapi.DesiredState) (*runtimeapi.ReportedState, error) {
	request := wire.Request{Method: http.MethodPut, Path: runtimeapi.UnitPath, Body: desired, Timeout: putTimeout, Limit: maxReportedState}
	return wire.Call[runtimeapi.ReportedState](ctx, c.control, request)
}

// Alarms returns all alarms of tags. It takes at most 10 s.
func (c *Client) Alarms(ctx context.Context) (*runtimeapi.AlarmList, error) {
	request := wire.Request{Path: runtimeapi.AlarmsPath, Timeout: readTimeout, Limit: runtimeapi.MaxAlarmListBytes}
	return wire.Call[runtimeapi.AlarmList](ctx, c.control, request)
}

// PutAlarms sends the active runtime what the server knows about the alarms. It takes at most 10 s.
func (c *Client) PutAlarms(ctx context.Context, stored runtimeapi.StoredAlarms) error {
	stored.Previous = runtimeapi.AlarmList{Alarms: stored.Previous}.Fitted().Alarms
	request := wire.Request{
		Method: http.MethodPut, Path: runtimeapi.AlarmsPath, Body: stored, Timeout: readTimeout, Limit: maxReportedState,
	}
	_, err := wire.Call[struct{}](ctx, c.control, request)
	return err
}

// Events confirms the events up to a cursor, and returns the next ones. It takes at most 10 s.
func (c *Client) Events(ctx context.Context, cursor runtimeapi.EventCursor) (*runtimeapi.EventList, error) {
	return wire.Call[runtimeapi.EventList](ctx, c.control, wire.Request{
		Method: http.MethodPut, Path: runtimeapi.EventsPath, Body: cursor, Timeout: readTimeout, Limit: runtimeapi.MaxEventListBytes,
	})
}

// Tags returns the tags that a query selects, with their values. It takes at most 10 s.
func (c *Client) Tags(ctx context.Context, query runtimeapi.TagQuery) (*runtimeapi.TagList, error) {
	request := wire.Request{Path: runtimeapi.TagsPath + query.Encode(), Timeout: readTimeout, Limit: maxTags}
	return wire.Call[runtimeapi.TagList](ctx, c.requests, request)
}

// WriteTags writes values. It takes at most 15 s. After a *wire.ConnectError or a *wire.Error nothing was written.
// After any other error, values may or may not have been written.
func (c *Client) WriteTags(ctx context.Context, writes runtimeapi.WriteRequest) (*runtimeapi.WriteResponse, error) {
	request := wire.Request{Method: http.MethodPut, Path: runtimeapi.TagsPath, Body: writes, Timeout: writeTimeout, Limit: maxReportedState}
	return wire.Call[runtimeapi.WriteResponse](ctx, c.writes, request)
}

// WatchReportedState calls handle with the current reported state and every later one. It ends like wire.Watch.
func (c *Client) WatchReportedState(ctx context.Context, handle func(runtimeapi.ReportedState)) error {
	return wire.Watch(ctx, c.requests, runtimeapi.UnitPath, maxReportedState, func(reported runtimeapi.ReportedState) error {
		if reported.Format != runtimeapi.Format {
			reported.AssumeWorst()
		}
		handle(reported)
		return nil
	})
}

// WatchTags calls handle with every event of the tags that the patterns select, including heartbeats. It ends like wire.Watch.
func (c *Client) WatchTags(ctx context.Context, patterns []string, handle func(runtimeapi.TagEvent) error) error {
	selection := runtimeapi.TagSelection{Tags: patterns}
	request := wire.Request{Method: http.MethodPost, Path: runtimeapi.TagWatchPath, Body: selection, Limit: maxReportedState}
	return wire.Follow(ctx, c.requests, request, handle)
}
