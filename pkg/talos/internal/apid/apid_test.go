package apid

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Req: T-02
func TestDefaultPortIsTalosPort(t *testing.T) {
	for in, want := range map[string]string{
		"192.0.2.1":       "192.0.2.1:50000",
		"192.0.2.1:50001": "192.0.2.1:50001",
		"node.example":    "",
		"":                "",
		"localhost:50000": "",
	} {
		have, err := addrPort(in)
		assert.Equal(t, want == "", err != nil, "%q", in)
		if err == nil {
			assert.Equal(t, want, have.String(), "%q", in)
		}
	}
}

// Req: T-02
func TestLinkLocalAddressesAreNeverDialed(t *testing.T) {
	for _, address := range []string{"169.254.169.254", "224.0.0.1:50000"} {
		_, err := DialTCP(t.Context(), address)
		assert.ErrorContains(t, err, "link-local or multicast", address)
	}
}

func TestSessionReadsLimitedBytes(t *testing.T) {
	near, far := net.Pipe()
	defer far.Close()
	go func() {
		for {
			if _, err := far.Write(make([]byte, 1<<20)); err != nil {
				return
			}
		}
	}()
	conn := &watchedConn{Conn: near}
	defer conn.Close()
	n, err := io.Copy(io.Discard, conn)
	assert.ErrorIs(t, err, errTooMuch, "read %d bytes", n)
	assert.LessOrEqual(t, n, int64(maxSessionBytes))
	assert.ErrorIs(t, conn.readError(), errTooMuch)
}

// Req: T-18
func TestHandshakeNeedsVerifiedCertificate(t *testing.T) {
	refusal := errors.New("wrong certificate")
	for name, tc := range map[string]struct {
		verify func(tls.ConnectionState) error
		want   error
	}{
		"wrong certificate": {func(tls.ConnectionState) error { return refusal }, refusal},
		"no verification":   {nil, errUnverified},
	} {
		server := httptest.NewUnstartedServer(nil)
		server.EnableHTTP2 = true
		server.Config.ErrorLog = log.New(io.Discard, "", 0)
		server.StartTLS()
		defer server.Close()

		tcp, err := DialTCP(t.Context(), server.Listener.Addr().String())
		require.NoError(t, err)
		defer tcp.Close()
		_, err = Handshake(t.Context(), tcp, tc.verify, func() *tls.Certificate { return &tls.Certificate{} })
		assert.ErrorIs(t, err, tc.want, name)
	}
}

func TestFailedHandshakesAreClassified(t *testing.T) {
	remote := func(code uint8) error { return &net.OpError{Op: "remote error", Err: alertError(code)} }
	for _, tc := range []struct {
		name    string
		err     error
		want    Failure
		refuses bool
	}{
		{"closed immediately", io.EOF, Unresponsive, false},
		{"closed during the handshake", io.ErrUnexpectedEOF, Unresponsive, false},
		{"reset", &net.OpError{Op: "read", Err: syscall.ECONNRESET}, Unresponsive, false},
		{"timeout", context.DeadlineExceeded, Unresponsive, false},
		{"cancelled", context.Canceled, Unresponsive, false},
		{"certificate required", remote(116), CertificateWanted, true},
		{"bad certificate", remote(42), CertificateWanted, true},
		{"expired certificate", remote(45), OtherProtocol, true},
		{"unknown CA", remote(48), OtherProtocol, true},
		{"protocol version", remote(70), OtherProtocol, false},
		{"no TLS record", tls.RecordHeaderError{Msg: "first record does not look like a TLS handshake"}, OtherProtocol, false},
		{"no HTTP/2", errNoHTTP2, OtherProtocol, false},
		{"another error", errors.New("else"), OtherProtocol, false},
	} {
		err := fmt.Errorf("wrapped: %w", tc.err)
		assert.Equal(t, tc.want, FailureOf(err), tc.name)

		assert.Equal(t, tc.refuses, RefusesCertificate(err), tc.name)
	}
}

// alertError has the same kind as the unexported type of crypto/tls for an alert of the peer.
type alertError uint8

func (alertError) Error() string { return "an alert" }
