package driver

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"
)

// Req: P-16b (abandoned data does not arrive later)
func TestAbandonedConnectionIsClosed(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	conn, err := Dial(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	peer, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = peer.Close() }()
	// Write more than the peer's receive window, so that some data is still undelivered.
	sent := 0
	for err == nil || sent == 0 {
		_ = conn.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
		var n int
		n, err = conn.Write(make([]byte, 64<<10))
		sent += n
	}
	_ = conn.Close()
	received, err := io.Copy(io.Discard, peer)
	if !errors.Is(err, syscall.ECONNRESET) || received >= int64(sent) {
		t.Errorf("have %d of %d bytes delivered and error %v, want fewer bytes and ECONNRESET", received, sent, err)
	}
	if _, err := Dial(t.Context(), "tcp", "127.0.0.1:1"); err == nil {
		t.Error("have a connection to a port without a listener, want an error")
	}
}
