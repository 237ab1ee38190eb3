package apiserver

import (
	"context"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// readyz starts a server whose readiness the test controls. The server refuses credentials.
func readyz(t *testing.T) (loopback *rest.Config, ready *atomic.Bool) {
	t.Helper()
	ready = &atomic.Bool{}
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.Empty(t, r.Header.Get("Authorization"), "the readiness request has credentials")
		if r.URL.Path != "/readyz" || !ready.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	var network testnet.Network
	listener, err := network.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	server.StartTLS()
	t.Cleanup(server.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	return &rest.Config{
		Host:            server.URL,
		Dial:            network.Dial,
		BearerToken:     "secret",
		TLSClientConfig: rest.TLSClientConfig{CAData: ca, ServerName: "example.com"},
	}, ready
}

// Req: A-09, I-11
func TestServerIsPublishedOnlyWhenReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		loopback, ready := readyz(t)
		f := newRegistrationFixture(t)
		server := &Server{Loopback: loopback}

		unready, cancel := context.WithTimeout(t.Context(), 5*readyPollPeriod)
		defer cancel()
		server.publish(unready, f.Registration)
		assert.Empty(t, f.list(), "a server that is not ready was published")

		var running sync.WaitGroup
		running.Go(func() { server.publish(t.Context(), f.Registration) })
		t.Cleanup(running.Wait)
		ready.Store(true)
		testkit.Eventually(t, "published", func() bool { return len(f.list()) == len(APIServiceNames()) })
	})
}

// Req: A-09. The server verifies its own certificate too.
func TestReadyCheckVerifiesCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		loopback, ready := readyz(t)
		ready.Store(true)
		own, err := readyCheck(loopback)
		require.NoError(t, err)
		assert.True(t, own(t.Context()), "the server does not recognize itself as ready")
		stranger := rest.CopyConfig(loopback)
		stranger.ServerName = "apiserver-loopback-client"
		foreign, err := readyCheck(stranger)
		require.NoError(t, err)
		assert.False(t, foreign(t.Context()), "a server with another name is accepted")
	})
}
