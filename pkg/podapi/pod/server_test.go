package pod

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// network connects the clients and servers of these tests in memory, so that synctest controls their timeouts.
var network testnet.Network

const namespace = "site-a"

// program returns a Program whose API and health endpoints have an endless /stream.
func program(t *testing.T, work ...func(context.Context)) Program {
	t.Helper()
	ca := probetest.NewAuthority(t)
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/stream" {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		}
	})
	return Program{
		Namespace: namespace, Credentials: ca.Credentials(t, ca.Namespace(t, namespace)), Log: logr.Discard(), Work: work,
		API: handler,
		Health: func(ready func() error) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/readyz" {
					if err := ready(); err != nil {
						http.Error(w, err.Error(), http.StatusServiceUnavailable)
					}
					return
				}
				handler(w, r)
			})
		},
	}
}

func serve(t *testing.T, p Program) (s *Server, stop func() error) {
	t.Helper()
	listen := func() net.Listener {
		listener, err := network.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		return listener
	}
	s = &Server{api: listen(), health: listen()}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(ctx, p) }()
	stop = sync.OnceValue(func() error {
		cancel()
		select {
		case err := <-ended:
			return err
		case <-time.After(3 * shutdownTimeout):
			return errors.New("still serving")
		}
	})
	t.Cleanup(func() { _ = stop() })
	return s, stop
}

func TestListenErrorNamesFlag(t *testing.T) {
	inUse, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = inUse.Close() }()
	for flag, addresses := range map[string][2]string{
		"--listen":        {inUse.Addr().String(), "127.0.0.1:0"},
		"--health-listen": {"127.0.0.1:0", inUse.Addr().String()},
	} {
		_, err := Listen(addresses[0], addresses[1])
		require.Error(t, err, flag)
		assert.True(t, strings.HasPrefix(err.Error(), flag+": "), "%v, %s", err, flag)
	}
}

// Req: P-11
func TestProgramIsNotReadyWithoutValidCertificate(t *testing.T) {
	ca := probetest.NewAuthority(t)
	dir := t.TempDir()
	credentials := wire.FileCredentials(dir, func(error) {})
	assert.ErrorIs(t, checkCredentials(credentials, namespace), os.ErrNotExist, "without files: want that they do not exist")
	ca.Write(t, dir, ca.Namespace(t, "site-b"))
	assert.Error(t, checkCredentials(credentials, namespace), "have no error with the certificate of another namespace, want one")
	ca.Write(t, dir, ca.Namespace(t, namespace))
	assert.NoError(t, checkCredentials(credentials, namespace), "certificate of the same namespace")
}

// Req: P-11
func TestServeStopsInOrderWithOpenStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := &http.Client{Transport: &http.Transport{DialContext: network.Dial}}
		var readyAtTheEnd atomic.Int64
		health := make(chan string, 1)
		p := program(t, func(ctx context.Context) {
			<-ctx.Done()
			response, err := client.Get(<-health + "/readyz")
			if err == nil {
				readyAtTheEnd.Store(int64(response.StatusCode))
				_ = response.Body.Close()
			}
		})
		s, stop := serve(t, p)
		url := "http://" + s.health.Addr().String()
		response, err := client.Get(url + "/readyz")
		require.NoError(t, err, "ready")
		require.Equal(t, http.StatusOK, response.StatusCode, "ready")
		stream, err := client.Get(url + "/stream")
		require.NoError(t, err)
		defer func() { _ = stream.Body.Close() }()
		health <- url
		began := time.Now()
		assert.NoError(t, stop())
		assert.Less(t, time.Since(began), shutdownTimeout, "want less than shutdownTimeout")
		assert.EqualValues(t, http.StatusServiceUnavailable, readyAtTheEnd.Load())
	})
}

func TestServeReturnsWhenListenerFails(t *testing.T) {
	s, err := Listen("127.0.0.1:0", "127.0.0.1:0")
	require.NoError(t, err)
	_ = s.api.Close()
	err = s.Serve(t.Context(), program(t))
	require.Error(t, err)
	assert.True(t, strings.HasPrefix(err.Error(), "--listen: "), err)
}

// Req: P-11 (clients cannot block the health checks of the pod)
func TestIdleClientsAreDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := serve(t, program(t))
		var all sync.WaitGroup
		for name, sent := range map[string]string{
			"nothing":              "",
			"half a header":        "GET /livez HTTP/1.1\r\nHost: x\r\n",
			"a body that is late":  "GET /livez HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n",
			"a chunk that is late": "POST /livez HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nab",
		} {
			for _, to := range []net.Listener{s.api, s.health} {
				all.Go(func() {
					assert.NoError(t, sendAndWait(to.Addr().String(), sent), "a client that sends %s", name)
				})
			}
		}
		all.Wait()
	})
}

// sendAndWait sends a text and then nothing. It returns an error if the connection stays open.
func sendAndWait(address, sent string) error {
	conn, err := network.Dial(context.Background(), "tcp", address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	_, _ = io.WriteString(conn, sent)
	_ = conn.SetDeadline(time.Now().Add(2 * BodyTimeout))
	if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("still connected after %s", 2*BodyTimeout)
	}
	return nil
}

// Req: I-06
func TestMetricsCollectorReadsOnlyMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := probetest.NewAuthority(t)
		p := program(t)
		p.Credentials = ca.Credentials(t, ca.Namespace(t, namespace))
		s, _ := serve(t, p)
		get := func(uri, path string) string {
			t.Helper()
			client := wire.HTTPClient(namespace, ca.Credentials(t, ca.Issue(t, "", uri, time.Hour)), network.Dial, wire.HTTPOptions{})
			response, err := client.Get("https://" + s.api.Addr().String() + path)
			if err != nil {
				return "refused"
			}
			_ = response.Body.Close()
			return response.Status
		}
		for _, tc := range []struct{ uri, path, want string }{
			{authority.CollectorURI(namespace), MetricsPath, "200 OK"},
			{authority.CollectorURI(namespace), "/v1/tags", "403 Forbidden"},
			{authority.CollectorURI(namespace), "/v1/metrics", "403 Forbidden"},
			{authority.CollectorURI("site-b"), MetricsPath, "refused"},
			{authority.NamespaceURI(namespace), "/v1/tags", "200 OK"},
		} {
			assert.Equal(t, tc.want, get(tc.uri, tc.path), "%s with %s", tc.path, tc.uri)
		}
	})
}
