package ethernetip

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
)

const (
	// maxFramesPerExchange is how many replies to older requests are ignored in one exchange, before the connection counts as broken.
	maxFramesPerExchange = 8
	// maxReplyAge is how many requests ago a late reply may have been requested. Older ones are invalid.
	maxReplyAge = 64
	// closeTimeout is how long closing a connection may wait for the device.
	closeTimeout = 200 * time.Millisecond
)

// Dial opens a connection; network is always "tcp".
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// endpoint is the only connection to a host:port and route: a TCP connection with a session and a CIP connection. Each is opened when it is
// first needed. All IOModules that share an endpoint succeed or fail together.
//
// Time is always the real time, because the kernel applies the deadlines.
type endpoint struct {
	address string
	path    string
	route   []byte
	// serial is our serial number as an originator of connections.
	serial uint32
	line.Single

	// The following fields belong to the current exchange.
	transport
	// senderContext is the sender context of the last request: a number that the device repeats in its reply.
	senderContext uint64
	// connections is the serial number of the last CIP connection.
	connections uint16
	sent        time.Time

	mu sync.Mutex
	batching
}

// transport is a TCP connection with the state that ends with it.
type transport struct {
	conn    net.Conn
	session uint32
	cip     *connection
	// kind is that of the device at the end of the CIP connection.
	kind deviceKind
	// acceptsPackets is true if the device has accepted a packet with several services.
	acceptsPackets bool
	// unresponsiveSince is when the first unanswered request since the last reply was sent.
	unresponsiveSince time.Time
}

// batching determines how many reads fit into one packet.
type batching struct {
	// messageSize is the maximum size of a message of the last CIP connection.
	messageSize int
	// No packet has more than maxServices until limitedUntil.
	maxServices  int
	limitedUntil time.Time
	// ignoresPackets is true if the device has not responded to a packet, and has accepted none since.
	ignoresPackets atomic.Bool
	// replySizes has the largest sizes of replies by path. Usual sizes are not stored.
	replySizes map[string]int
}

func newEndpoint(address, path string, route []byte, d *Driver) *endpoint {
	return &endpoint{
		address: address,
		path:    path,
		route:   route,
		Single:  line.Single{Dialer: line.Dialer{Address: address, Dial: d.dial, Limit: d.connects}},
		serial:  d.serial,
	}
}

// Shutdown waits for the current exchange and closes the connection.
func (e *endpoint) Shutdown() {
	_ = e.Line.Acquire(context.Background(), line.Request{Class: line.Healthy})
	defer e.Line.Release()
	if e.conn != nil && e.unresponsiveSince.IsZero() {
		e.closeSession()
	}
	e.drop()
}

// closeSession closes the CIP connection and the session, so that the device can free them at once.
func (e *endpoint) closeSession() {
	deadline := time.Now().Add(closeTimeout)
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	if e.cip != nil {
		if _, err := e.unconnected(ctx, e.forwardClose(), deadline); err != nil {
			return
		}
	}
	if e.session != 0 && e.conn.SetDeadline(deadline) == nil {
		// There is no reply: the device closes the connection.
		_, _ = e.conn.Write(frame{command: commandUnregisterSession, session: e.session}.encode())
	}
}

// drop closes the connection.
func (e *endpoint) drop() {
	if e.conn != nil {
		_ = e.conn.Close()
	}
	e.transport = transport{}
}

// establish opens the session and the CIP connection if they are missing or too old.
func (e *endpoint) establish(ctx context.Context, deadline func() time.Time) error {
	if e.session == 0 {
		// The data is the protocol version 1 and no options, with two bytes each.
		f, err := e.roundTrip(ctx, frame{command: commandRegisterSession, data: []byte{1, 0, 0, 0}}, deadline(), nil)
		if err != nil {
			return fmt.Errorf("registering a session: %w", err)
		}
		if f.session == 0 {
			return fmt.Errorf("registering a session: %w: session 0", errMalformedReply)
		}
		e.session = f.session
	}
	if e.cip != nil && time.Since(e.cip.lastUsed) < maxIdle {
		return nil
	}
	if e.cip != nil {
		// Close the idle connection. Ignore the status of the reply, because the device may have closed it already.
		if _, err := e.unconnected(ctx, e.forwardClose(), deadline()); err != nil {
			return fmt.Errorf("closing an idle connection: %w", err)
		}
		e.cip = nil
	}
	// Forget the kind, because the device at the end of the route may have been replaced while TCP stayed connected.
	e.kind = unknownKind
	return e.openConnection(ctx, deadline())
}
