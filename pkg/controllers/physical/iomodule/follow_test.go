package iomodule

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// pipes is a listener without sockets.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	conn, ok := <-p
	if !ok {
		return nil, net.ErrClosed
	}
	return conn, nil
}

func (p pipes) Close() error {
	close(p)
	return nil
}

func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }

func (p pipes) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	p <- server
	return client, nil
}

// Req: P-11, P-12
func TestProbeMustBelongToItsNamespace(t *testing.T) {
	now := time.Now()
	ca, err := authority.New(now)
	require.NoError(t, err)
	pair, err := ca.Issue(now, authority.Namespace("site-north"))
	require.NoError(t, err)
	credentials, err := wire.StaticCredentials(ca.CertificatePEM(), pair.CertPEM, pair.KeyPEM)
	require.NoError(t, err)
	listener := make(pipes)
	server := &http.Server{ReadHeaderTimeout: time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != probeapi.ModulesPath || r.URL.Query().Get("watch") != "true" {
			http.NotFound(w, r)
			return
		}
		_ = json.NewEncoder(w).Encode(probeapi.Event{
			Type: probeapi.Snapshot, Modules: []probeapi.ModuleState{says("flow", true, true, probeapi.ReasonConnected)},
		})
	})}
	served := make(chan error, 1)
	go func() {
		served <- server.Serve(tls.NewListener(listener, wire.ServerConfig("site-north", credentials)))
	}()
	t.Cleanup(func() {
		_ = server.Close()
		assert.ErrorIs(t, <-served, http.ErrServerClosed)
	})

	follow := FollowProbes(authority.NewControllerClient(ca, clock.RealClock{}), listener.dial, clock.RealClock{})
	var received []probeclient.Update
	collect := func(u probeclient.Update) { received = append(received, u) }
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	assert.Error(t, follow(ctx, "site-north", "192.0.2.1:9443", collect), "ended stream")
	require.Len(t, received, 1, "want one with module flow connected")
	assert.True(t, received[0].Modules["flow"].Connected)
	var wrongName *tls.CertificateVerificationError
	assert.ErrorAs(t, follow(ctx, "site-south", "192.0.2.1:9443", collect), &wrongName,
		"probe of another namespace: want a certificate error")
	assert.Len(t, received, 1)
}
