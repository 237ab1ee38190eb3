package testnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// window is the number of unread bytes at which a writer waits.
const window = 256 << 10

// Reset closes a real TCP connection or one of a Network, so that its peer gets ECONNRESET.
func Reset(c net.Conn) {
	_ = c.(interface{ SetLinger(seconds int) error }).SetLinger(0)
	_ = c.Close()
}

// conn is one end of a connection. Unlike net.Pipe, it has a buffer and the errors of TCP.
type conn struct {
	network *Network
	address net.Addr
	peer    *conn

	// changed is shared with the peer. Its lock guards the fields below.
	changed                     *sync.Cond
	received                    bytes.Buffer
	readDeadline, writeDeadline time.Time
	closed, resetOnClose        bool
}

func (c *conn) Read(data []byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for {
		switch {
		case c.closed:
			return 0, opError("read", net.ErrClosed)
		case expired(c.readDeadline):
			return 0, opError("read", os.ErrDeadlineExceeded)
		case c.received.Len() > 0 || len(data) == 0:
			c.changed.Broadcast()
			return c.received.Read(data)
		case c.peer.closed && c.peer.resetOnClose:
			return 0, opError("read", syscall.ECONNRESET)
		case c.peer.closed:
			return 0, io.EOF
		}
		c.wait(c.readDeadline)
	}
}

func (c *conn) Write(data []byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for {
		switch {
		case c.closed:
			return 0, opError("write", net.ErrClosed)
		case expired(c.writeDeadline):
			return 0, opError("write", os.ErrDeadlineExceeded)
		case c.peer.closed && c.peer.resetOnClose:
			return 0, opError("write", syscall.ECONNRESET)
		case c.peer.closed && c.peer.received.Len() > 0:
			// As in TCP, the first write to a closed peer succeeds.
			return 0, opError("write", syscall.EPIPE)
		case c.peer.received.Len() < window:
			c.changed.Broadcast()
			return c.peer.received.Write(data)
		}
		c.wait(c.writeDeadline)
	}
}

func (c *conn) Close() error {
	return c.change(func() {
		c.closed = true
		c.network.open.Add(-1)
	})
}

func (c *conn) LocalAddr() net.Addr  { return c.address }
func (c *conn) RemoteAddr() net.Addr { return c.peer.address }

func (c *conn) SetLinger(seconds int) error {
	return c.change(func() { c.resetOnClose = seconds == 0 })
}

func (c *conn) SetReadDeadline(t time.Time) error  { return c.change(func() { c.readDeadline = t }) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.change(func() { c.writeDeadline = t }) }

func (c *conn) SetDeadline(t time.Time) error {
	return c.change(func() {
		c.readDeadline = t
		c.writeDeadline = t
	})
}

// change edits an open connection, and wakes the readers and writers of both ends.
func (c *conn) change(edit func()) error {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	edit()
	c.changed.Broadcast()
	return nil
}

// wait waits for a change or a deadline.
func (c *conn) wait(deadline time.Time) {
	if !deadline.IsZero() {
		timer := time.AfterFunc(time.Until(deadline), func() { _ = c.change(func() {}) })
		defer timer.Stop()
	}
	c.changed.Wait()
}

func expired(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

func opError(op string, err error) error { return &net.OpError{Op: op, Net: "tcp", Err: err} }
