package wire_test

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// handshake connects client and server over loopback and sends one byte. It returns the error of each side.
func handshake(t *testing.T, server, client *tls.Config) (clientErr, serverErr error) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = listener.Close() }()
	served := make(chan error, 1)
	go func() {
		raw, err := listener.Accept()
		if err != nil {
			served <- err
			return
		}
		conn := tls.Server(raw, server)
		defer func() { _ = conn.Close() }()
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		if err = conn.Handshake(); err == nil {
			_, err = conn.Write([]byte("x"))
		}
		served <- err
	}()
	raw, err := net.Dial("tcp", listener.Addr().String())
	require.NoError(t, err)
	conn := tls.Client(raw, client)
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	// In TLS 1.3 a server rejects the client's certificate only after the client's handshake.
	_, clientErr = io.ReadFull(conn, make([]byte, 1))
	return clientErr, <-served
}

// Req: P-11, P-12
func TestServerAcceptsOnlyControllersAndItsNamespace(t *testing.T) {
	ca := probetest.NewAuthority(t)
	stranger := probetest.NewAuthority(t)
	server := wire.ServerConfig("site-a", ca.Credentials(t, ca.Namespace(t, "site-a")))
	for _, c := range []struct {
		name     string
		client   func() (*tls.Config, error)
		accepted bool
	}{
		{"the controllers", func() (*tls.Config, error) { return wire.ClientConfig("site-a", ca.Controllers(t)) }, true},
		{"a runtime of the namespace", func() (*tls.Config, error) {
			return wire.ClientConfig("site-a", ca.Credentials(t, ca.Namespace(t, "site-a")))
		}, true},
		{"a certificate of another namespace", func() (*tls.Config, error) {
			return wire.ClientConfig("site-a", ca.Credentials(t, ca.Namespace(t, "site-b")))
		}, false},
		{"a namespace with the same prefix", func() (*tls.Config, error) {
			return wire.ClientConfig("site-a", ca.Credentials(t, ca.Namespace(t, "site-a-2")))
		}, false},
		{"a certificate of another authority", func() (*tls.Config, error) {
			theirs := stranger.Issue(t, "", authority.ControllersURI, time.Hour)
			c, err := wire.ClientConfig("site-a", ca.Credentials(t, theirs))
			return c, err
		}, false},
		{"an expired certificate", func() (*tls.Config, error) {
			return wire.ClientConfig("site-a", ca.Credentials(t, ca.Issue(t, "", authority.ControllersURI, -time.Minute)))
		}, false},
		{"no certificate", func() (*tls.Config, error) {
			c, err := wire.ClientConfig("site-a", ca.Controllers(t))
			c.Certificates = nil
			return c, err
		}, false},
		{"TLS 1.2", func() (*tls.Config, error) {
			c, err := wire.ClientConfig("site-a", ca.Controllers(t))
			c.MinVersion = tls.VersionTLS12
			c.MaxVersion = tls.VersionTLS12
			return c, err
		}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			client, err := c.client()
			require.NoError(t, err)
			clientErr, serverErr := handshake(t, server, client)
			assert.Equal(t, c.accepted, clientErr == nil)
			assert.Equal(t, c.accepted, serverErr == nil)
		})
	}
}

// Req: P-12
func TestClientTrustsOnlyProbesOfItsNamespace(t *testing.T) {
	ca := probetest.NewAuthority(t)
	stranger := probetest.NewAuthority(t)
	for _, c := range []struct {
		name   string
		server wire.Credentials
	}{
		{"a probe of another namespace", ca.Credentials(t, ca.Namespace(t, "site-b"))},
		{"a probe of another authority", stranger.Credentials(t, stranger.Namespace(t, "site-a"))},
		{"server with the controllers' certificate", ca.Controllers(t)},
	} {
		t.Run(c.name, func(t *testing.T) {
			client, err := wire.ClientConfig("site-a", ca.Controllers(t))
			require.NoError(t, err)
			clientErr, _ := handshake(t, wire.ServerConfig("site-a", c.server), client)
			assert.Error(t, clientErr, "have a trusted connection, want an error")
		})
	}
}

// Req: P-11 (certificates change without restart)
func TestFileCredentialsFollowTheFiles(t *testing.T) {
	dir := t.TempDir()
	var reported []error
	credentials := wire.FileCredentials(dir, func(err error) { reported = append(reported, err) })
	_, _, err := credentials()
	require.Error(t, err, "have credentials without files, want an error")
	ca := probetest.NewAuthority(t)
	ca.Write(t, dir, ca.Namespace(t, "site-a"))
	server := wire.ServerConfig("site-a", credentials)
	connects := func(a *probetest.Authority) {
		t.Helper()
		client, err := wire.ClientConfig("site-a", a.Controllers(t))
		require.NoError(t, err)
		clientErr, serverErr := handshake(t, server, client)
		if assert.NoError(t, clientErr) {
			assert.NoError(t, serverErr)
		}
	}
	connects(ca)
	next := probetest.NewAuthority(t)
	next.Write(t, dir, next.Namespace(t, "site-a"))
	connects(next)
	assert.Empty(t, reported)

	require.NoError(t, os.WriteFile(filepath.Join(dir, "tls.key"), ca.Namespace(t, "site-a").Key, 0o600))
	connects(next)
	assert.Len(t, reported, 1)
}

func TestRejectedPeerIsPeerError(t *testing.T) {
	ca := probetest.NewAuthority(t)
	client, err := wire.ClientConfig("site-a", ca.Credentials(t, ca.Namespace(t, "site-b")))
	require.NoError(t, err)
	_, serverErr := handshake(t, wire.ServerConfig("site-a", ca.Credentials(t, ca.Namespace(t, "site-a"))), client)
	refused, ok := errors.AsType[*wire.PeerError](serverErr)
	require.True(t, ok, serverErr)
	assert.Len(t, refused.URIs, 1)
}
