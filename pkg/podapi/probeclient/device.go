package probeclient

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// A request tells the probe how long it may wait for the device. That time must end before the client gives up, so that the response can
// still arrive. The client reserves a tenth (1/marginShare) of its own time for the response, but at most margin.
const (
	margin      = 500 * time.Millisecond
	marginShare = 10
)

// Check checks the device of an IOModule. Check, Read and Write return a *wire.Error if the probe rejects the request, a
// *wire.ConnectError if no connection was made, and a *UnresponsiveError while the probe hangs.
func (c *Client) Check(ctx context.Context, to probeapi.Target) (*probeapi.CheckResponse, error) {
	return post[probeapi.CheckResponse](ctx, c, probeapi.CheckPath(to.UID), to.Device, func(milliseconds int64) any {
		return probeapi.CheckRequest{TimeoutMilliseconds: milliseconds}
	})
}

// Identify asks the device of an IOModule for its identity.
func (c *Client) Identify(ctx context.Context, to probeapi.Target) (*probeapi.IdentifyResponse, error) {
	return post[probeapi.IdentifyResponse](ctx, c, probeapi.IdentifyPath(to.UID), to.Device, func(milliseconds int64) any {
		return probeapi.CheckRequest{TimeoutMilliseconds: milliseconds}
	})
}

// Read reads channels of an IOModule, with the driver.Options and driver.ReadOptions of ctx.
func (c *Client) Read(ctx context.Context, to probeapi.Target, channels []probeapi.Channel) (*probeapi.ReadResponse, error) {
	options := driver.ReadOptionsOf(ctx)
	response, err := post[probeapi.ReadResponse](ctx, c, probeapi.ReadPath(to.UID), to.Device, func(milliseconds int64) any {
		return probeapi.ReadRequest{
			Channels: channels, TimeoutMilliseconds: milliseconds,
			Schedule: options.Schedule, WithoutSubscription: options.WithoutSubscription, WithoutWaiting: options.WithoutWaiting,
		}
	})
	succeeded := err == nil && response.Error == nil
	if succeeded && len(response.Samples) != len(channels) {
		return nil, fmt.Errorf("the probe returned %d samples for %d channels", len(response.Samples), len(channels))
	}
	return response, err
}

// Write writes a value to a device. It sets the timeout of the request and never sends it twice. After an error other than
// *wire.Error and *wire.ConnectError, the value may or may not have been written.
func (c *Client) Write(ctx context.Context, to probeapi.Target, request probeapi.WriteRequest) (*probeapi.WriteResponse, error) {
	return post[probeapi.WriteResponse](ctx, c, probeapi.WritePath(to.UID), to.Device, func(milliseconds int64) any {
		request.TimeoutMilliseconds = milliseconds
		return request
	})
}

// Close closes the connection that Check, Read and Write keep.
func (c *Client) Close() {
	c.liveness.close()
	c.devices.HTTP.CloseIdleConnections()
}

// post sends a request for a device to the probe, and returns the response. newMessage builds the body from the time that the probe may
// take. If the probe hangs, post returns a *UnresponsiveError, which shows whether a write may have reached the probe.
func post[R any](ctx context.Context, c *Client, path, device string, newMessage func(milliseconds int64) any) (*R, error) {
	// The probe is known to hang, so fail at once. Pings in the background notice when it responds again.
	if c.liveness.unresponsive.Load() {
		c.liveness.startPings(c.ping)
		return nil, &UnresponsiveError{}
	}
	timeout := timeoutForProbe(ctx)
	ctx, cancel := context.WithTimeout(ctx, probeapi.MaxDeviceTime+margin)
	defer cancel()
	// Send at least 1 ms, because the probe takes 0 for its maximum.
	message := newMessage(max(1, timeout.Milliseconds()))
	text, err := json.Marshal(message)
	if err != nil {
		return nil, err
	}
	ctx, stop := c.liveness.watch(ctx)
	defer stop()
	// The HTTP client cannot rewind this body, so it never sends a request twice.
	body := &withdrawable{text: bytes.NewReader(text)}
	httpRequest, err := http.NewRequestWithContext(ctx, http.MethodPost, c.devices.URL+path, body)
	if err != nil {
		return nil, err
	}
	httpRequest.ContentLength = int64(len(text))
	httpRequest.Header.Set("Content-Type", "application/json")
	httpRequest.Header.Set(probeapi.DeviceHeader, device)
	httpRequest.Header.Set(probeapi.HoldHeader, strconv.FormatBool(driver.OptionsOf(ctx).Hold))
	httpRequest.Header.Set(probeapi.ConditionHeader, strconv.FormatBool(driver.OptionsOf(ctx).Condition))
	_, writes := message.(probeapi.WriteRequest)
	if writes {
		// Send the body only when the probe asks for it. Otherwise the write could wait in the buffers of a hanging probe, which would
		// execute it much later.
		httpRequest.Header.Set("Expect", "100-continue")
	}
	response := new(R)
	if err = c.exchange(httpRequest, response); err == nil {
		return response, nil
	}
	// The request has failed. Keep the HTTP client from sending the body later. If none of it was sent, nothing was written.
	withdrawn := body.withdraw()
	if ctx.Err() != nil {
		// Find out in the background whether the probe hangs. The deadline of this call may have been too short to show that.
		c.liveness.startPings(c.ping)
	}
	if _, unresponsive := errors.AsType[*UnresponsiveError](context.Cause(ctx)); unresponsive {
		return nil, &UnresponsiveError{MaybeWritten: writes && !withdrawn}
	}
	return nil, err
}

// timeoutForProbe returns how long the probe may wait for the device.
func timeoutForProbe(ctx context.Context) time.Duration {
	timeout := probeapi.MaxDeviceTime
	if deadline, ok := ctx.Deadline(); ok {
		remaining := time.Until(deadline)
		// The probe must finish before the caller gives up: it gets 900 ms of 1 s, and 9.5 s of 10 s.
		timeForResponse := min(margin, remaining/marginShare)
		timeout = min(timeout, remaining-timeForResponse)
	}
	return timeout
}

// exchange sends a request and decodes its response.
func (c *Client) exchange(request *http.Request, response any) error {
	body, err := c.devices.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }()
	// The response must be read to its end to keep the connection.
	if err := wire.ReadResponse(io.TeeReader(body, &c.liveness), maxMessage, response); err != nil {
		// Prefer the error of the context, so that a timeout has the same text however much of the response has arrived.
		return fmt.Errorf("the probe's response: %w", cmp.Or(request.Context().Err(), err))
	}
	return nil
}
