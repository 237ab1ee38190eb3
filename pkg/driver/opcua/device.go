package opcua

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
)

// Standard nodes that are read (OPC 10000-5).
const (
	nodeNamespaceArray   = 2255
	nodeServer           = 2253
	nodeServerState      = 2259
	nodeProductName      = 2261
	nodeManufacturerName = 2263
	nodeSoftwareVersion  = 2264
	nodeBuildNumber      = 2265
)

// expiringWithin is how long before its end a certificate is reported as expiring.
const expiringWithin = 30 * 24 * time.Hour

// device implements driver.Device for one IOModule. IOModules with the same server, security and identity share one connection and its
// session. This file has the check, which shows whether the server is alive, and the write.
type device struct {
	// indexes translates the namespace indexes in the IOModule's addresses into those of the current session.
	indexes
	driver.SamplePool
	connection *connection
	timeout    time.Duration
	channels   []driver.Channel
	// lostAt is when a read last got no response from a server that had responded until then. A successful read resets it to nil. A second
	// such loss in a row suggests that the read itself is the cause (see lostAgain).
	lostAt atomic.Pointer[time.Time]
	// release gives up this device's share of the connection.
	release func()
	// polls is true if the device must not subscribe.
	polls bool
}

var (
	_ driver.Device    = &device{}
	_ driver.Certified = &device{}
	_ driver.Recycler  = &device{}
	_ Namespaced       = &device{}
	_ quirk.Observer   = &device{}
)

// Check implements driver.Device. It reads the server's state, and the mode of a Siemens CPU.
func (d *device) Check(ctx context.Context) (driver.Answer, error) {
	var answer driver.Answer
	err := d.connection.do(ctx, d.timeout, repeatable, func(ctx context.Context, s *session) error {
		samples, err := s.readState(ctx, d.timeout)
		if err != nil {
			return err
		}
		// Record the session's namespaces, so that Namespaces reports them even if no tag is read.
		d.observe(s)
		answer, err = d.answer(s, samples[0])
		answer = withMode(answer, samples[1:])
		// Add what reads have shown about the server: that it refreshes only subscribed values, or that its subscription misses changes.
		evidence := d.connection.monitor.currentEvidence()
		answer.NeedsSubscription = evidence.needsSubscription()
		if evidence.missed != "" && !d.polls {
			found := evidence.missedChange()
			answer.SubscriptionProblem = found.Evidence + ". " + found.Remedy
		}
		return err
	})
	if failure, ok := errors.AsType[*driver.Error](err); ok && failure.Answered {
		return driver.Answer{
			Reason:  failure.Reason,
			Message: fmt.Sprintf("the server responds, but refuses to report its state: %v", failure.Err),
			Health:  driver.HealthNormal,
		}, nil
	}
	if err != nil {
		return driver.Answer{}, err
	}
	return answer, nil
}

// answer evaluates the server's state and certificate.
func (d *device) answer(s *session, state sample) (driver.Answer, error) {
	answer := driver.Answer{Health: driver.HealthNormal}
	// Some servers report the state with another integer type.
	value, _ := valueOf(state.variant, driver.Int32)
	n, ok := value.(int32)
	inRange := n >= 0 && int(n) < len(states)
	switch {
	case state.bad():
		answer.Reason = meaningOf(state.status).reason
		answer.Message = "the server responds, but refuses to report its state: " + statusText(state.status)
		return answer, nil
	case !ok || !inRange:
		return answer, s.malformed("unknown server state")
	case states[n].fault:
		return answer, &driver.Error{Reason: driver.ReasonServerNotRunning, Err: fmt.Errorf("the server's state is %s", states[n].name)}
	}
	answer.Readiness = states[n].readiness
	if ua.ServerState(n) != ua.ServerStateRunning {
		answer.Reason = driver.ReasonServerNotRunning
		answer.Message = "the server's state is " + states[n].name
		answer.Health = states[n].health
		return answer, nil
	}
	remote := s.security.remote
	knowsExpiry := remote != nil && !remote.NotAfter.IsZero()
	if knowsExpiry && time.Until(remote.NotAfter) < expiringWithin {
		answer.Reason = driver.ReasonCertificateExpiring
		answer.Health = driver.HealthMaintenanceRequired
		answer.Message = "the server's certificate expires on " + remote.NotAfter.UTC().Format(time.DateOnly)
		return answer, nil
	}
	if local := s.security.local; local != nil && time.Until(local.certificate.NotAfter) < expiringWithin {
		answer.Reason = driver.ReasonCertificateExpiring
		answer.Health = driver.HealthMaintenanceRequired
		answer.Message = "our client certificate expires on " + local.certificate.NotAfter.UTC().Format(time.DateOnly)
		return answer, nil
	}
	if s.offer != nil {
		answer.Message = advertisedElsewhere(s.offer.EndpointURL, d.connection.opener.hostPort)
	}
	return answer, nil
}

// LoggingIn reports whether the server has accepted the connection, and the handshake is still in progress.
func (d *device) LoggingIn() bool {
	c := d.connection
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.attempt != nil && c.attempt.acknowledged.Load()
}

// Certificate implements driver.Certified.
func (d *device) Certificate() *driver.Certificate { return d.connection.presented.Load() }

// advertisedElsewhere returns a message if a server advertises another address than the configured one, and "" otherwise. This driver
// always dials the configured address, but clients that follow the advertised address may fail.
func advertisedElsewhere(advertised, hostPort string) string {
	other, err := ParseEndpoint(advertised)
	if err != nil || strings.EqualFold(other, hostPort) {
		return ""
	}
	return fmt.Sprintf("the server advertises the address %s, but its endpoint is %s", clip(other, maxHost), hostPort)
}

// maxHost is the maximum length of a host name in a message. DNS allows 253 characters.
const maxHost = 253

// Write implements driver.Device. It never sends a value twice, because a lost reply does not show whether the value was written.
//
// It has two steps. The first reads the node to learn its type and builds the request, and may be repeated. The second sends the request
// once. The connection can open a new session between the two.
func (d *device) Write(ctx context.Context, channel driver.Channel, value any) error {
	if channel.Count > 1 {
		return channel.Array()
	}
	a, err := parseAddress(channel.Address)
	if err != nil {
		return driver.ChannelError(channel, err)
	}
	var request writeRequest
	// preparedIn is the session in which the request was built. It stays nil if the read has failed.
	var preparedIn *session
	// Reading first detects a lost connection and moved namespaces, so that the write reaches the right node.
	err = d.connection.doDespiteRenewal(ctx, d.timeout, func(ctx context.Context, s *session) error {
		at, t, err := d.writeTarget(ctx, s, channel.Address, a)
		if err != nil {
			return err
		}
		v, err := variantOf(value, t)
		if err != nil {
			return err
		}
		preparedIn = s
		request = writeRequest{attribute: at.attribute()}
		// OPC UA writes one element of an array as an array of length 1, so wrap the value if the address names an element.
		if request.value, err = v.Encode(); err == nil && at.parts != nil {
			request.value = elementOf(request.value, len(at.parts[0].Index))
		}
		return err
	})
	// A hold writes the safe values of a Unit, and must not fail because the server ignores reads of this node. So after a timeout it uses
	// the declared type, unless the address names only a part of the node.
	mayWriteUnread := a.Parts == nil && driver.OptionsOf(ctx).Hold
	if mayWriteUnread && driver.IsSilence(err) {
		request, err = unreadWrite(channel.DataType, value)
	}
	if err != nil {
		return withChannelName(channel, err)
	}
	timeout := d.timeout
	if !driver.OptionsOf(ctx).Hold && preparedIn.renewalBlocks() {
		// Wait longer, because a renewal of the security token has begun, and a small PLC answers nothing meanwhile.
		timeout += slowHandshake
	}
	return withChannelName(channel, d.connection.do(ctx, timeout, onlyOnce, func(ctx context.Context, s *session) error {
		if s != preparedIn {
			// The session has changed, or the read has failed. Resolve the node now, because a namespace index is valid only in one
			// session. Check the namespaces only briefly: a server that ignores all reads must still get the value of a hold.
			checkCtx, cancel := context.WithTimeout(ctx, driver.MinHoldTimeout/4)
			defer cancel()
			if err := s.readNamespaces(checkCtx, d.timeout); err == errOutdated {
				return err
			}
			at, err := d.locationOf(ctx, s, channel.Address, a)
			if err != nil {
				return err
			}
			// A request that was built without a read has no index range, so it would overwrite the whole node.
			if at.parts != nil && request.elements == "" {
				return deviceError(driver.ReasonNotSupported, "a part of a value cannot be written while the server ignores reads of it")
			}
			request.node = at.node
		}
		if err := driver.MayWrite(ctx); err != nil {
			return err
		}
		// The monitor watches for values that the server does not refresh. It must not take our own write for evidence.
		d.connection.monitor.expectChange(request.attribute)
		if err := s.write(ctx, request, timeout); err != nil {
			return err
		}
		d.connection.monitor.recordWritten(request.attribute)
		// The node has responded, so reads need no longer leave it out.
		d.connection.stalls.end(request.node)
		return nil
	}))
}

// locationOf returns the location of an address: the node that has the value, and the parts (elements, members or a bit) within that node.
// text is the address as the user has written it, and a is its parsed form. If the namespace of the address is unknown, locationOf first
// reads the namespaces again, because a server may add some during a session.
func (d *device) locationOf(ctx context.Context, s *session, text string, a address.Address) (*location, error) {
	if _, missing := d.resolve(s, a); missing != nil {
		if err := s.readNamespaces(ctx, d.timeout); err != nil {
			return nil, err
		}
	}
	a, missing := d.resolve(s, a)
	if missing != nil {
		return nil, missing
	}
	at := s.locations.get(keyOf(text, a))
	// The session has not located this address yet. Without an element, member or bit, assume that it is a whole node. Otherwise locate
	// asks the server, and stores the result in s.locations.
	if at == nil && a.Parts == nil {
		return &location{node: a.Node}, nil
	}
	if at == nil {
		if err := d.locate(ctx, s, map[locationKey]address.Address{keyOf(text, a): a}); err != nil {
			return nil, err
		}
		at = cmp.Or(s.locations.get(keyOf(text, a)), &location{refused: statusError(ua.StatusBadNodeIDUnknown)})
	}
	if at.refused != nil {
		return nil, at.refused
	}
	return at, nil
}

// writeTarget returns the location and the built-in type for a write.
func (d *device) writeTarget(ctx context.Context, s *session, text string, a address.Address) (*location, ua.TypeID, error) {
	at, err := d.locationOf(ctx, s, text, a)
	if err != nil {
		return nil, 0, err
	}
	if at.parts == nil {
		t, err := d.typeOf(ctx, s, at)
		if a.Shorter() == nil || !isUnknown(err) {
			return at, t, err
		}
		// An address such as s=Levels[2] can be the name of a node, or element 2 of the node s=Levels. The server has no node with the
		// whole name, so search for the shorter name.
		resolved := address.Address{Node: at.node}
		if err := d.locate(ctx, s, map[locationKey]address.Address{keyOf(text, resolved): resolved}); err != nil {
			return nil, 0, err
		}
		if at, err = d.locationOf(ctx, s, text, a); err != nil {
			return nil, 0, err
		}
	}
	if err := (address.Address{Parts: at.parts}).ReadOnly(); err != nil {
		return nil, 0, deviceError(driver.ReasonNotSupported, "%s %w", text, err)
	}
	t, err := d.typeOf(ctx, s, at)
	return at, t, err
}

// isUnknown reports whether the server does not know the node.
func isUnknown(err error) bool {
	status, ok := errors.AsType[serverStatus](err)
	return ok && isUnknownNode(ua.StatusCode(status))
}

// typeOf returns the built-in type that is written at a location.
func (d *device) typeOf(ctx context.Context, s *session, at *location) (ua.TypeID, error) {
	samples, err := s.read(ctx, []attribute{at.attribute(), dataTypeOf(at.node), namespaceArray()}, d.timeout)
	if err == nil {
		err = s.storeNamespaces(samples[2])
	}
	if err != nil {
		return 0, err
	}
	v := samples[0]
	dataType := samples[1]
	if at.parts != nil {
		if err := checkWritableElement(at, v); err != nil {
			return 0, err
		}
	}
	wholeArray := at.parts == nil && v.array
	switch {
	case wholeArray && !v.bad():
		return 0, deviceError(driver.ReasonNotSupported,
			"the node has an array, but only single values can be written: name one of its elements, for example %s[0]",
			at.node.Address(s.namespaces()))
	case v.typeID != 0 && !v.bad():
		return v.typeID, nil
	case dataType.bad():
		return 0, statusError(dataType.status)
	}
	// The value shows no type, because the node is write-only or has no value yet. Use the node's DataType attribute instead.
	declared, _ := dataType.value.(nodeID)
	types, err := newBrowser(s, d.timeout).builtins(ctx, []nodeID{declared})
	if err != nil {
		return 0, err
	}
	return types[declared], nil
}

// checkWritableElement returns an error unless a read shows that a write would change only the element at a location.
func checkWritableElement(at *location, read sample) error {
	elements, _ := read.value.([]any)
	switch {
	case read.bad():
		return statusError(read.status)
	case read.typeID == ua.TypeIDByteString && !read.array:
		return deviceError(driver.ReasonNotSupported, "the server has the array as a ByteString, whose elements are read-only")
	case !read.array:
		return deviceError(driver.ReasonConfigurationError, "the node has a single value and no elements: leave out %s", at.parts[0])
	case len(elements) != 1 || at.wholeArray:
		return deviceError(driver.ReasonNotSupported, "the server ignores index ranges, and would overwrite the whole array")
	}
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

// Close implements driver.Device.
func (d *device) Close() error {
	d.release()
	return nil
}

// serverStatus is a status code from the server with a readable text.
type serverStatus ua.StatusCode

func (s serverStatus) Error() string { return "the server reports " + statusText(ua.StatusCode(s)) }

// statusError returns the error for the status of one node. It does not concern the link.
func statusError(status ua.StatusCode) *driver.Error {
	m := meaningOf(status)
	if !m.answered {
		// For example BadTimeout from a device behind the server. The server itself responds.
		m.reason = driver.ReasonDeviceFailure
	}
	return deviceError(m.reason, "%w", serverStatus(status))
}

// withChannelName adds the channel's name to an error of the device.
func withChannelName(channel driver.Channel, err error) error {
	if failure, ok := errors.AsType[*driver.Error](err); ok && failure.Answered {
		return channelFailure(channel, failure)
	}
	return err
}

func channelFailure(channel driver.Channel, failure *driver.Error) *driver.Error {
	return &driver.Error{Reason: failure.Reason, Answered: failure.Answered, Err: fmt.Errorf("channel %q: %w", channel.Name, failure.Err)}
}
