package opcua

import (
	"context"
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

// Write implements driver.Device. It never sends a value twice, because a lost reply does not show whether the value was written.
//
// A write has two steps. prepare reads the node to learn its type, and may be repeated. send sends the Write request once. The connection
// can open a new session between the two steps.
//
// A write may be part of a hold. Such a write is sent even if the read gets no response.
func (d *device) Write(ctx context.Context, channel driver.Channel, value any) error {
	if channel.Count > 1 {
		return channel.Array()
	}
	a, err := parseAddress(channel.Address)
	if err != nil {
		return driver.ChannelError(channel, err)
	}
	w := &pendingWrite{device: d, addressText: channel.Address, address: a, value: value}
	err = d.connection.doDespiteRenewal(ctx, d.timeout, w.prepare)

	// Without a response, the node's type is unknown, so a hold uses the type that the channel declares. This is not possible for a part of
	// a node, such as an array element, because only the read shows that the write leaves the other parts unchanged.
	forHold := driver.OptionsOf(ctx).Hold
	mayWriteUnread := forHold && a.Parts == nil
	if mayWriteUnread && driver.IsNoResponse(err) {
		w.request, err = unreadWrite(channel.DataType, value)
	}
	if err != nil {
		return withChannelName(channel, err)
	}

	timeout := d.timeout
	if !forHold && w.preparedIn.renewalBlocks() {
		// Wait longer, because a renewal of the security token has begun, and a small PLC does not respond at all meanwhile.
		timeout += slowHandshake
	}
	err = d.connection.do(ctx, timeout, onlyOnce, func(ctx context.Context, s *session) error { return w.send(ctx, s, timeout) })
	return withChannelName(channel, err)
}

// pendingWrite is the state of one call of Write.
type pendingWrite struct {
	device *device
	// addressText is the address as the user has written it, and address is its parsed form.
	addressText string
	address     address.Address
	value       any

	request writeRequest
	// preparedIn is the session in which prepare has built the request. It is nil if a hold writes without a successful read.
	preparedIn *session
}

// prepare reads the node, and builds a request whose value has the node's type. The read also detects a lost connection and renumbered
// namespaces while it is still safe to try again.
func (w *pendingWrite) prepare(ctx context.Context, s *session) error {
	at, nodeType, err := w.device.writeTarget(ctx, s, w.addressText, w.address)
	if err != nil {
		return err
	}
	converted, err := variantOf(w.value, nodeType)
	if err != nil {
		return err
	}
	w.preparedIn = s
	w.request = writeRequest{attribute: at.attribute()}
	if w.request.value, err = converted.Encode(); err != nil {
		return err
	}
	if at.parts != nil {
		// The only writable part of a node is an array element. OPC UA writes an element as an array of length 1, so wrap the value.
		dimensions := len(at.parts[0].Index)
		w.request.value = elementOf(w.request.value, dimensions)
	}
	return nil
}

// send sends the request, unless the caller has meanwhile lost the permission to write.
func (w *pendingWrite) send(ctx context.Context, s *session, timeout time.Duration) error {
	if s != w.preparedIn {
		if err := w.resolveNode(ctx, s); err != nil {
			return err
		}
	}
	if err := driver.MayWrite(ctx); err != nil {
		return err
	}
	c := w.device.connection
	// Announce the change. Otherwise the monitor could take the jump of the value for a sign that the server had kept the value frozen.
	c.monitor.expectChange(w.request.attribute)
	if err := s.write(ctx, w.request, timeout); err != nil {
		return err
	}
	c.monitor.recordWritten(w.request.attribute)
	// Reads leave out nodes that do not respond. This node has just responded, so they can include it again.
	c.stalls.end(w.request.node)
	return nil
}

// resolveNode sets the node of a request that was not prepared in the session s. A node ID from another session cannot be used, because it
// contains a namespace index, which is valid only in one session.
func (w *pendingWrite) resolveNode(ctx context.Context, s *session) error {
	// Stop if the server has renumbered its namespaces. Wait only briefly for this check and ignore its other errors, because a server that
	// ignores reads must still get the value of a hold.
	checkCtx, cancel := context.WithTimeout(ctx, driver.MinHoldTimeout/4)
	defer cancel()
	if err := s.readNamespaces(checkCtx, w.device.timeout); err == errOutdated {
		return err
	}
	at, err := w.device.findLocation(ctx, s, w.addressText, w.address)
	if err != nil {
		return err
	}
	// A request that was built without a read has no index range, so it would overwrite the whole node.
	if at.parts != nil && w.request.elements == "" {
		return deviceError(driver.ReasonNotSupported, "a part of a value cannot be written while the server ignores reads of it")
	}
	w.request.node = at.node
	return nil
}

// errNoWriteResult means that a complete reply does not show whether a value was written.
var errNoWriteResult = fmt.Errorf("%w: no valid write result", errMalformed)

// write writes one value.
func (s *session) write(ctx context.Context, request writeRequest, timeout time.Duration) error {
	d, err := s.request(ctx, request, timeout)
	if err != nil {
		return err
	}
	// The response must have exactly one result, which is a status code of 4 bytes.
	if d.count(4) != 1 {
		return errNoWriteResult
	}
	status := d.status()
	if d.err != nil {
		return errNoWriteResult
	}
	if isBad(status) {
		return statusError(status)
	}
	return nil
}
