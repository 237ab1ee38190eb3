package maintenance

import (
	"bytes"
	"context"
	"crypto/tls"
	stdx509 "crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/siderolabs/crypto/x509"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// These tests use net.Pipe and open no sockets (T-19). test/demo/plant tests the client with a complete simulated node.

func newCertificate(t *testing.T) tls.Certificate {
	t.Helper()
	ca, err := x509.NewSelfSignedCertificateAuthority(x509.ECDSA(true))
	require.NoError(t, err)
	pair, err := x509.NewKeyPair(ca)
	require.NoError(t, err)
	return *pair.Certificate
}

// Req: T-09
func TestDialClassifiesPeers(t *testing.T) {
	cert := newCertificate(t)
	serveTLS := func(config *tls.Config) func(net.Conn) {
		return func(conn net.Conn) {
			server := tls.Server(conn, config)
			if server.Handshake() == nil {
				io.Copy(io.Discard, server)
			}
			conn.Close()
		}
	}

	for _, tc := range []struct {
		name  string
		serve func(net.Conn)
		want  nodeerror.Class // empty: a session opens
	}{
		{"TLS 1.3 with HTTP/2", serveTLS(&tls.Config{Certificates: []tls.Certificate{cert}, NextProtos: []string{"h2"}}), ""},
		{"TLS without HTTP/2", serveTLS(&tls.Config{Certificates: []tls.Certificate{cert}}), nodeerror.NotTalos},
		{"TLS 1.2", serveTLS(&tls.Config{Certificates: []tls.Certificate{cert}, MaxVersion: tls.VersionTLS12, NextProtos: []string{"h2"}}),
			nodeerror.NotTalos},
		{"another application protocol", serveTLS(&tls.Config{Certificates: []tls.Certificate{cert}, NextProtos: []string{"spdy"}}),
			nodeerror.NotTalos},
		{"plain text", func(conn net.Conn) {
			go io.WriteString(conn, "SSH-2.0-OpenSSH_9.9\r\n")
			io.Copy(io.Discard, conn)
		}, nodeerror.NotTalos},
		{"no response", func(conn net.Conn) { io.Copy(io.Discard, conn) }, nodeerror.Unreachable},
	} {
		t.Run(tc.name, func(t *testing.T) {
			near, far := net.Pipe()
			defer near.Close()
			defer far.Close()
			go tc.serve(far)
			limit := 30 * time.Second
			if strings.HasPrefix(tc.name, "no response") {
				limit = 500 * time.Millisecond
			}
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			client, err := open(ctx, "192.0.2.1", near)
			require.Equal(t, tc.want, nodeerror.ClassOf(err))
			require.Equal(t, tc.want == "", err == nil)
			if err != nil {
				assert.ErrorContains(t, err, "192.0.2.1", "the error does not name the address")
				return
			}
			leaf, parseErr := stdx509.ParseCertificate(cert.Certificate[0])
			require.NoError(t, parseErr)
			want := x509.SPKIFingerprint(leaf).String()
			assert.True(t, SameFingerprint(client.Fingerprint(), want), "fingerprint %q, want %q", client.Fingerprint(), want)
			client.Close()
		})
	}
}

// Req: T-09
func TestHandshakeErrorsAreClassified(t *testing.T) {
	remote := func(code uint8) error { return &net.OpError{Op: "remote error", Err: alertError(code)} }
	for _, tc := range []struct {
		name string
		err  error
		want nodeerror.Class
	}{
		{"closed immediately", io.EOF, nodeerror.Unreachable},
		{"closed during the handshake", io.ErrUnexpectedEOF, nodeerror.Unreachable},
		{"reset", &net.OpError{Op: "read", Err: syscall.ECONNRESET}, nodeerror.Unreachable},
		{"timeout", context.DeadlineExceeded, nodeerror.Unreachable},
		{"cancelled", context.Canceled, nodeerror.Unreachable},
		{"certificate required", remote(116), nodeerror.NotInMaintenance},
		{"bad certificate", remote(42), nodeerror.NotInMaintenance},
		{"protocol version", remote(70), nodeerror.NotTalos},
		{"unknown application protocol", remote(120), nodeerror.NotTalos},
		{"no TLS record", tls.RecordHeaderError{Msg: "first record does not look like a TLS handshake"}, nodeerror.NotTalos},
		{"certificate missing", errNoLeaf, nodeerror.NotTalos},
	} {
		assert.Equal(t, tc.want, handshakeClass(fmt.Errorf("wrapped: %w", tc.err)), tc.name)
	}
}

// alertError has the same kind as the unexported type of crypto/tls for an alert of the peer.
type alertError uint8

func (alertError) Error() string { return "an alert" }

// Req: T-18
func TestPinRefusesOtherKey(t *testing.T) {
	leaf := func() *stdx509.Certificate {
		cert, err := stdx509.ParseCertificate(newCertificate(t).Certificate[0])
		require.NoError(t, err)
		return cert
	}

	first := leaf()
	second := leaf()
	pin := &leafPin{}
	for _, step := range []struct {
		name string
		show []*stdx509.Certificate
		want error
	}{
		{"certificate missing", nil, errNoLeaf},
		{"first key", []*stdx509.Certificate{first}, nil},
		{"first key again", []*stdx509.Certificate{first}, nil},
		{"another key", []*stdx509.Certificate{second}, errKeyChanged},
		{"another certificate before the first key", []*stdx509.Certificate{second, first}, errKeyChanged},
		{"first key after a refusal", []*stdx509.Certificate{first}, nil},
	} {
		assert.ErrorIs(t, pin.check(tls.ConnectionState{PeerCertificates: step.show}), step.want, step.name)
	}
}

func TestSameFingerprint(t *testing.T) {
	a := base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{1}, 32))
	b := base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{2}, 32))
	for _, tc := range []struct {
		a, b string
		want bool
	}{{a, a, true}, {a, a + "\n", true}, {a, b, false}, {"", "", false}, {a, "", false}, {"%", "%", false}} {
		assert.Equal(t, tc.want, SameFingerprint(tc.a, tc.b), "%q, %q", tc.a, tc.b)
	}
}

// Req: T-02
func TestDialRefusesNames(t *testing.T) {
	_, err := Dial(t.Context(), "node.example")
	assert.Equal(t, nodeerror.Unreachable, nodeerror.ClassOf(err), "a name was dialed")
}

// Req: T-15, T-18
func TestApplyErrorsAreClassified(t *testing.T) {
	for code, want := range map[codes.Code]struct{ apply, dryRun nodeerror.Class }{
		codes.InvalidArgument:    {nodeerror.Rejected, nodeerror.Rejected},
		codes.Unimplemented:      {nodeerror.Rejected, nodeerror.Rejected},
		codes.PermissionDenied:   {nodeerror.NotInMaintenance, nodeerror.NotInMaintenance},
		codes.Unauthenticated:    {nodeerror.NotInMaintenance, nodeerror.NotInMaintenance},
		codes.FailedPrecondition: {nodeerror.Busy, nodeerror.Busy},
		codes.Aborted:            {nodeerror.Busy, nodeerror.Busy},
		codes.Unavailable:        {nodeerror.OutcomeUnknown, nodeerror.Unreachable},
		codes.DeadlineExceeded:   {nodeerror.OutcomeUnknown, nodeerror.Unreachable},
		codes.Canceled:           {nodeerror.OutcomeUnknown, nodeerror.Unreachable},
		codes.Internal:           {nodeerror.NodeError, nodeerror.NodeError},
		codes.Unknown:            {nodeerror.Rejected, nodeerror.Rejected}, // Talos up to 1.12: "failed to parse config"
	} {
		s := &session{address: "192.0.2.1", pin: &leafPin{}}
		config := []byte("machine:\n  token: abcdef.0123456789abcdef\n")
		cause := fmt.Errorf("wrapped: %w", status.Error(code, "bad value abcdef.0123456789abcdef"))
		for options, class := range map[ApplyOptions]nodeerror.Class{{}: want.apply, {DryRun: true}: want.dryRun} {
			err := s.applyError(cause, config, options)
			assert.Equal(t, class, nodeerror.ClassOf(err), "%s, %+v", code, options)
			assert.NotContains(t, err.Error(), "abcdef", code)
			assert.NotErrorIs(t, err, cause, code)
		}
	}
}
