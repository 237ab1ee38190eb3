package app

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/component-base/metrics/legacyregistry"

	"github.com/fieldplane/fieldplane/pkg/apiserver"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// emptyHost is a host cluster that has no objects, accepts all writes, and takes each user for an administrator.
func emptyHost(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	answer := func(text string) { _, _ = io.WriteString(w, text) }
	switch last := path.Base(r.URL.Path); {
	case last == "tokenreviews":
		answer(`{"status": {"authenticated": true, "user": {"username": "admin", "groups": ["system:masters"]}}}`)
	case r.Method != http.MethodGet:
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		answer(string(body))
	case r.URL.Query().Has("sendInitialEvents"):
		w.WriteHeader(http.StatusBadRequest)
	case r.URL.Query().Has("watch"):
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	case r.URL.Path == "/apis/admissionregistration.k8s.io/v1":
		answer(`{"resources": [{"name": "validatingadmissionpolicies"}]}`)
	case strings.HasSuffix(last, "s") && !strings.Contains(last, "-"):
		answer(`{"metadata": {"resourceVersion": "1"}}`)
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

// testServer is the whole server in this process, with its store and admission, but without optional controllers.
type testServer struct {
	url    string
	client *http.Client
}

func startServer(t testing.TB, flags ...string) *testServer {
	t.Helper()
	host := httptest.NewServer(http.HandlerFunc(emptyHost))
	t.Cleanup(host.Close)
	t.Cleanup(host.CloseClientConnections)
	// The path of the store's socket must be short.
	dir, err := os.MkdirTemp("", "fieldplane-")
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(dir)) })
	kubeconfig := filepath.Join(dir, "kubeconfig")
	const current = `current-context: a, contexts: [{name: a, context: {cluster: a}}]`
	require.NoError(t, os.WriteFile(kubeconfig, []byte(`{`+current+`, clusters: [{name: a, cluster: {server: "`+host.URL+`"}}]}`), 0o600))

	// A process can register the metrics of only one server.
	global := legacyregistry.Registerer
	legacyregistry.Registerer = func() prometheus.Registerer { return prometheus.NewRegistry() }
	t.Cleanup(func() { legacyregistry.Registerer = global })
	components, err := apiserver.NewComponentGlobals()
	require.NoError(t, err)
	defaults := []string{
		"--kubeconfig=" + kubeconfig, "--data-dir=" + filepath.Join(dir, "store"), "--namespace=own",
		"--controllers=", "--authentication-skip-lookup", "--enable-priority-and-fairness=false",
		"--disable-admission-plugins=NamespaceLifecycle",
	}
	options := parse(t, components, append(defaults, flags...)...)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	options.Recommended.SecureServing.Listener = listener

	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, Run(ctx, options)) })
	t.Cleanup(running.Wait)
	t.Cleanup(stop)
	s := &testServer{
		url:    "https://" + listener.Addr().String(),
		client: &http.Client{Timeout: 2 * time.Minute, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}},
	}
	t.Cleanup(s.client.CloseIdleConnections)
	testkit.Within(time.Minute).Until(t, func() string {
		code, body := s.send(t, http.MethodGet, "/readyz", "", nil)
		return testkit.Unless(code == http.StatusOK, "%s", body)
	})
	return s
}

// send returns the status and the body of a response. A panic of the server breaks the connection, which fails the test.
func (s *testServer) send(t testing.TB, method, path, media string, body []byte) (int, []byte) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, s.url+path, bytes.NewReader(body))
	require.NoError(t, err)
	request.Header.Set("Authorization", "Bearer admin")
	request.Header.Set("Content-Type", media)
	request.Header.Set("Accept", "application/json")
	response, err := s.client.Do(request)
	require.NoError(t, err, "%.500s", body)
	defer func() { assert.NoError(t, response.Body.Close()) }()
	answer, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return response.StatusCode, answer
}
