package apid

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/state"
	cosiclient "github.com/cosi-project/runtime/pkg/state/protobuf/client"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/stats"
)

// A caller first checks the identity of a node, and then sends it secrets. Both must happen on the same connection, because after a
// reconnect another device could have the address. So gRPC gets one established TLS connection, and cannot dial. The peer may be hostile,
// so the channel also limits how much it reads.

const (
	// maxSessionBytes limits the bytes that a session reads, compressed and uncompressed. A real node sends some tens of
	// kilobytes, but the peer may be hostile.
	maxSessionBytes = 16 << 20
	// maxMessageBytes limits one gRPC message.
	maxMessageBytes = 4 << 20
	// maxItems limits the length of a list of resources. It is more than any machine has disks or links, and few enough
	// to keep the lists of all candidates of a sweep in memory.
	maxItems = 1024
)

// Channel is a gRPC channel over a single connection. It never reconnects.
type Channel struct {
	*grpc.ClientConn

	conn *watchedConn
}

// Open returns a channel over conn. The channel owns the connection and closes it, even if Open fails.
func Open(address string, conn *tls.Conn) (*Channel, error) {
	watched := &watchedConn{Conn: conn}
	var dialed atomic.Bool
	channel, err := grpc.NewClient("passthrough:///"+address,
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			// Give gRPC the existing connection once, and refuse each attempt to reconnect.
			if dialed.Swap(true) {
				return nil, errSessionOver
			}
			return watched, nil
		}),
		grpc.WithTransportCredentials(establishedTLS{info: credentials.TLSInfo{
			State:          conn.ConnectionState(),
			CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity},
		}}),
		grpc.WithNoProxy(),
		grpc.WithDisableServiceConfig(),
		grpc.WithDisableRetry(),
		grpc.WithIdleTimeout(0), // idling would close the one connection
		grpc.WithStatsHandler(unpackCounter{watched}),
		grpc.WithUnaryInterceptor(typedGets),
		grpc.WithStreamInterceptor(typedLists),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessageBytes)),
	)
	if err != nil {
		watched.Close()
		return nil, err
	}
	return &Channel{ClientConn: channel, conn: watched}, nil
}

var errSessionOver = errors.New("the connection of the session has ended")

// Accepted waits until the peer has accepted the client's certificate. Call it before any other method.
//
// In TLS 1.3, the client's handshake succeeds before the server has checked that certificate. The result is the next thing that the server
// sends: its HTTP/2 settings, or a TLS alert, which Accepted returns as a typed error. gRPC cannot do this wait, because it writes before
// it reads. A peer that has already closed the connection responds to that write with a TCP reset, and the alert is lost.
func (c *Channel) Accepted(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() {
		_ = c.conn.SetReadDeadline(time.Unix(1, 0)) // A deadline in the past ends the read. This fails only if the connection is closed.
	})
	defer stop()
	head := make([]byte, 9) // a frame's header: RFC 9113, section 4.1
	n, err := c.conn.Read(head)
	if err != nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return err
	}
	c.conn.head = head[:n]
	return nil
}

// COSI returns a client for the node's resources. COSI is the API through which Talos shows its internal state.
func (c *Channel) COSI() state.State {
	return state.WrapCore(cosiclient.NewAdapter(cosiv1alpha1.NewStateClient(c.ClientConn)))
}

// Allow lets the session read more bytes, for a response that the caller does not keep in memory.
func (c *Channel) Allow(bytes int64) { c.conn.allowed.Add(bytes) }

// ReadError returns the first read error of the connection, with its type, or nil.
func (c *Channel) ReadError() error { return c.conn.readError() }

// Close ends the channel and its connection.
func (c *Channel) Close() error {
	err := c.ClientConn.Close()
	c.conn.Close()
	return err
}

// NotProvided reports whether an error means that a node does not have a resource or does not allow reading it.
func NotProvided(err error) bool {
	if state.IsNotFoundError(err) {
		return true
	}
	switch client.StatusCode(err) {
	case codes.NotFound, codes.PermissionDenied, codes.Unimplemented:
		return true
	}
	return false
}

// watchedConn limits the bytes that are read, and keeps the first read error with its type. gRPC returns it only as text.
type watchedConn struct {
	net.Conn

	// head has the bytes that Accepted has taken from the connection. Read returns them first, so that gRPC gets the complete stream.
	head     []byte
	read     atomic.Int64
	firstErr atomic.Pointer[error]

	// unpacked counts the bytes after decompression.
	unpacked atomic.Int64
	// allowed is added to maxSessionBytes.
	allowed atomic.Int64
}

var errTooMuch = fmt.Errorf("the peer sent more than %d bytes", maxSessionBytes)

func (c *watchedConn) limit() int64 { return maxSessionBytes + c.allowed.Load() }

func (c *watchedConn) Read(p []byte) (int, error) {
	if len(c.head) > 0 {
		n := copy(p, c.head)
		c.head = c.head[n:]
		return n, nil
	}
	n, err := c.Conn.Read(p)
	if err == nil && c.read.Add(int64(n)) > c.limit() {
		n = 0
		err = errTooMuch
	}
	if err != nil {
		c.firstErr.CompareAndSwap(nil, &err)
	}
	return n, err
}

// unpack counts a message, and closes the connection if there were too many bytes. A few compressed kilobytes can contain
// megabytes.
func (c *watchedConn) unpack(n int) {
	if c.unpacked.Add(int64(n)) > c.limit() {
		err := errTooMuch
		c.firstErr.CompareAndSwap(nil, &err)
		c.Close()
	}
}

func (c *watchedConn) readError() error {
	if err := c.firstErr.Load(); err != nil {
		return *err
	}
	return nil
}

// unpackCounter is a gRPC stats handler that reports the uncompressed length of messages.
type unpackCounter struct{ conn *watchedConn }

func (unpackCounter) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

func (u unpackCounter) HandleRPC(_ context.Context, event stats.RPCStats) {
	if in, ok := event.(*stats.InPayload); ok {
		u.conn.unpack(in.Length)
	}
}

func (unpackCounter) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

func (unpackCounter) HandleConn(context.Context, stats.ConnStats) {}

// establishedTLS are gRPC credentials for a connection whose TLS handshake is already done.
type establishedTLS struct {
	info credentials.TLSInfo
}

func (e establishedTLS) ClientHandshake(_ context.Context, _ string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return conn, e.info, nil
}

func (e establishedTLS) ServerHandshake(net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("client side only")
}

func (e establishedTLS) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

func (e establishedTLS) Clone() credentials.TransportCredentials { return e }

func (e establishedTLS) OverrideServerName(string) error { return nil }
