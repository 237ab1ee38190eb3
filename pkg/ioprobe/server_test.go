package ioprobe

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/podapi/pod"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// network connects the clients and servers of these tests in memory, so that synctest controls their timeouts.
var network testnet.Network

func serveHTTP(t *testing.T, handler http.Handler) *httptest.Server {
	t.Helper()
	listener, err := network.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	server.Start()
	return server
}

func httpClient() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: network.Dial, DisableKeepAlives: true}}
}

func serverOf(t *testing.T, c clock.WithTicker) (*Probe, *prometheus.Registry, *httptest.Server) {
	t.Helper()
	registry := prometheus.NewRegistry()
	p := New(Options{
		Open:  func(v1alpha1.IOModuleSpec) (driver.Device, error) { return &fakeDevice{behave: answers}, nil },
		Clock: c, Seed: 1, BootID: "boot", Log: logr.Discard(), Registry: registry,
	})
	t.Cleanup(p.Stop)
	server := serveHTTP(t, p.Handler())
	t.Cleanup(server.Close)
	return p, registry, server
}

func get(t *testing.T, url string) (*http.Response, string) {
	t.Helper()
	response, err := httpClient().Get(url)
	require.NoError(t, err)
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	_ = response.Body.Close()
	return response, string(body)
}

// Req: P-11
func TestWatchSendsSnapshotChangesAndHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Only the heartbeat uses this clock, so the test controls all events.
		fake := clocktesting.NewFakeClock(time.Unix(1000, 0))
		p, _, server := serverOf(t, fake)
		p.Apply(&Config{Hash: "h1"})
		p.states.set(probeapi.ModuleState{Name: "b", Reason: "Measuring"}, time.Second)
		p.states.set(probeapi.ModuleState{Name: "a", Found: true, Connected: true, MeasuredAt: fake.Now()}, time.Second)

		response, err := httpClient().Get(server.URL + probeapi.ModulesPath + "?watch=true")
		require.NoError(t, err)
		defer func() { _ = response.Body.Close() }()
		lines := bufio.NewScanner(response.Body)
		read := func(want probeapi.EventType) probeapi.Event {
			t.Helper()
			require.True(t, lines.Scan(), "the stream ended")
			var e probeapi.Event
			require.NoError(t, json.Unmarshal(lines.Bytes(), &e))
			require.Equal(t, want, e.Type)
			require.Equal(t, "boot", e.Probe.BootID)
			require.Equal(t, "h1", e.Probe.ConfigHash)
			require.False(t, e.Probe.Time.IsZero())
			return e
		}

		e := read(probeapi.Snapshot)
		require.Len(t, e.Modules, 2, "want a and b")
		assert.Equal(t, "a", e.Modules[0].Name)
		p.states.set(probeapi.ModuleState{Name: "b", Found: true, Reason: "Timeout", MeasuredAt: fake.Now()}, time.Minute)
		e = read(probeapi.Change)
		require.Len(t, e.Modules, 1)
		assert.Equal(t, "b", e.Modules[0].Name)
		assert.True(t, e.Modules[0].Found)
		fake.Step(2 * time.Second)
		e = read(probeapi.Heartbeat)
		require.Len(t, e.Stale, 1)
		assert.Equal(t, "a", e.Stale[0])
		assert.Empty(t, e.Modules)
		p.states.remove("a")
		e = read(probeapi.Change)
		require.Len(t, e.Removed, 1)
		assert.Equal(t, "a", e.Removed[0])
	})
}

func TestInvalidRequestsAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, server := serverOf(t, clock.RealClock{})
		for _, c := range []struct {
			path string
			code int
		}{
			{"/", http.StatusNotFound},
			{"/v1/modules/../../etc/passwd", http.StatusNotFound},
			{"/v1/modules?watch=perhaps", http.StatusBadRequest},
			{"/v1/modules?watch=false", http.StatusOK},
			{"/v1/modules", http.StatusOK},
		} {
			response, body := get(t, server.URL+c.path)
			assert.Equal(t, c.code, response.StatusCode, "GET %s: %s", c.path, body)
		}
		response, err := httpClient().Post(server.URL+probeapi.ModulesPath, "application/json", strings.NewReader("{}"))
		require.NoError(t, err)
		_ = response.Body.Close()
		assert.Equal(t, http.StatusMethodNotAllowed, response.StatusCode, "POST")
	})
}

func TestNumberOfWatchesIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, server := serverOf(t, clock.RealClock{})
		for range wire.MaxWatches {
			response, err := httpClient().Get(server.URL + probeapi.ModulesPath + "?watch=1")
			require.NoError(t, err)
			defer func() { _ = response.Body.Close() }()
			require.Equal(t, http.StatusOK, response.StatusCode, "watch within the limit")
		}
		response, _ := get(t, server.URL+probeapi.ModulesPath+"?watch=1")
		assert.Equal(t, http.StatusServiceUnavailable, response.StatusCode, "additional watch")
	})
}

// Req: P-11
func TestReadyzReportsMissingConfig(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, registry, _ := serverOf(t, clock.RealClock{})
		var missing error
		health := serveHTTP(t, p.HealthHandler(registry, func() error { return missing }))
		defer health.Close()
		want := func(path string, code int, text string) {
			t.Helper()
			response, body := get(t, health.URL+path)
			assert.Equal(t, code, response.StatusCode, "GET %s", path)
			assert.Contains(t, body, text, "GET %s", path)
		}
		want("/livez", 200, "ok")
		want("/readyz", 503, "no valid config file")
		want("/metrics", 200, "fieldplane_probe_config_valid 0")
		p.Refuse(io.ErrUnexpectedEOF)
		want("/readyz", 503, "no valid config file")
		config, err := ParseConfig([]byte(`{"modules":[` + goodEntry + `]}`))
		require.NoError(t, err)
		p.Apply(config)
		want("/readyz", 200, "ok")
		want("/metrics", 200, `fieldplane_probe_modules{state="Unknown"} 1`)
		want("/metrics", 200, "fieldplane_probe_config_valid 1")
		// An invalid file later does not make the probe unready: it continues to measure.
		p.Refuse(io.ErrUnexpectedEOF)
		want("/readyz", 200, "ok")
		want("/metrics", 200, "fieldplane_probe_config_errors_total 2")
		want("/metrics", 200, "fieldplane_probe_config_valid 0")
		missing = io.EOF
		want("/readyz", 503, "EOF")
		want("/livez", 200, "ok")
	})
}

// Req: P-06
func TestProbeServesChannelsInPages(t *testing.T) {
	p, _, server := serverOf(t, clock.RealClock{})
	p.states.set(probeapi.ModuleState{Name: "mixer", UID: "u-1", Found: true, Connected: true}, time.Second)
	p.states.set(probeapi.ModuleState{Name: "dark", UID: "u-2", Reason: "Measuring"}, time.Second)
	p.catalogue.put(device.Module{Name: "mixer", UID: "u-1"}, 1, channelList(1200), time.Unix(1, 0))
	for _, c := range []struct {
		name, module, query string
		code, items         int
		more                bool
		reason              wire.ErrorReason
	}{
		{"by name", "mixer", "", 200, probeapi.DefaultPage, true, ""},
		{"by uid", "u-1", "?limit=1200", 200, probeapi.MaxPage, true, ""},
		{"with a limit", "mixer", "?limit=3", 200, 3, true, ""},
		{"unknown module", "unknown", "", 404, 0, false, wire.ErrorNotFound},
		{"not discovered", "dark", "", 409, 0, false, wire.ErrorNotDiscovered},
		{"invalid limit", "mixer", "?limit=many", 400, 0, false, wire.ErrorInvalid},
		{"limit 0", "mixer", "?limit=0", 400, 0, false, wire.ErrorInvalid},
		{"invalid token", "mixer", "?continue=%2F", 400, 0, false, wire.ErrorInvalid},
		{"expired token", "mixer", "?continue=" + tokenOf("other-1", 3), 410, 0, false, wire.ErrorExpired},
		{"path traversal", "..%2F..%2Fmixer", "", 404, 0, false, wire.ErrorNotFound},
	} {
		t.Run(c.name, func(t *testing.T) {
			response, body := get(t, server.URL+probeapi.ModulesPath+"/"+c.module+"/channels"+c.query)
			var decoded struct {
				probeapi.ChannelPage
				wire.Error
			}
			require.NoError(t, json.Unmarshal([]byte(body), &decoded), body)
			assert.Equal(t, c.code, response.StatusCode, "%.300s", body)
			assert.Len(t, decoded.Items, c.items, response.StatusCode)
			assert.Equal(t, c.more, decoded.Continue != "", response.StatusCode)
			assert.Equal(t, c.reason, decoded.Reason, response.StatusCode)
			assert.Equal(t, decoded.Message != "", c.reason != "", response.StatusCode)
			assert.Equal(t, "application/json", response.Header.Get("Content-Type"), response.StatusCode)
		})
	}
}

// Req: P-12
func TestModuleMetricsNeedCertificateAndEndWithModule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, registry, server := serverOf(t, clock.RealClock{})
		health := serveHTTP(t, p.HealthHandler(registry, func() error { return nil }))
		defer health.Close()
		c, err := ParseConfig([]byte(`{"modules":[` + entry("mixer", "tcp://a", 1) + `]}`))
		require.NoError(t, err)
		p.Apply(c)
		var metrics string
		testkit.Within(10*time.Second).Every(20*time.Millisecond).Until(t, func() string {
			_, metrics = get(t, server.URL+pod.MetricsPath)
			_, others := get(t, health.URL+pod.MetricsPath)
			connected := strings.Contains(metrics, `fieldplane_probe_module_connects_total{module="mixer"} 1`)
			discovered := strings.Contains(others, `fieldplane_probe_discoveries_total{reason="Discovered"} 1`)
			return testkit.Unless(connected && discovered, "have metrics:\n%s", metrics)
		})
		assert.Contains(t, metrics, `fieldplane_probe_module_check_duration_seconds_count{module="mixer"}`)
		p.modules.modules["mixer"].observe(&driver.Error{Reason: driver.ReasonTimeout}, time.Second)
		_, body := get(t, server.URL+pod.MetricsPath)
		assert.Contains(t, body, `fieldplane_probe_module_check_failures_total{module="mixer",reason="Timeout"} 1`)
		_, body = get(t, health.URL+pod.MetricsPath)
		assert.NotContains(t, body, "mixer", "without a certificate")
		assert.Contains(t, body, "fieldplane_probe_checks_total", "without a certificate")
		p.Apply(&Config{Hash: "h2"})
		_, body = get(t, server.URL+pod.MetricsPath)
		assert.NotContains(t, body, "mixer", "removed module")
	})
}

func TestModuleSeriesAreLimited(t *testing.T) {
	c := newPerModuleCollector()
	for i := range maxModuleSeries + 10 {
		c.put(fmt.Sprint(i), &moduleMetrics{})
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(c)
	families, err := registry.Gather()
	require.NoError(t, err)
	for _, f := range families {
		n := len(f.GetMetric())
		assert.LessOrEqual(t, n, maxModuleSeries, "%d series of %s", n, f.GetName())
	}
}
