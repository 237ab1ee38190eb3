package unitruntime_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/server"
)

// network connects the clients and servers of these tests in memory, so that synctest controls their timeouts.
var network testnet.Network

// testServer is a runtime behind its server.
type testServer struct {
	*Site
	address                string
	controllers, namespace *http.Client
	ca                     *probetest.Authority
}

func serve(t *testing.T) *testServer {
	t.Helper()
	s := &testServer{Site: NewSite(t), ca: probetest.NewAuthority(t)}
	pair := s.ca.Namespace(t, "site-a")
	l, err := network.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := &http.Server{Handler: s.Handler(), TLSNextProto: map[string]func(*http.Server, *tls.Conn, http.Handler){}}
	ended := make(chan error, 1)
	go func() {
		ended <- server.Serve(tls.NewListener(l, wire.ServerConfig("site-a", s.ca.Credentials(t, pair))))
	}()
	t.Cleanup(func() {
		_ = server.Close()
		<-ended
		s.Shutdown()
		// After an unread body, net/http sleeps before it closes the connection.
		time.Sleep(time.Second)
	})
	s.address = "https://" + l.Addr().String()
	s.controllers = wire.HTTPClient("site-a", s.ca.Controllers(t), network.Dial, wire.HTTPOptions{})
	s.namespace = wire.HTTPClient("site-a", s.ca.Credentials(t, pair), network.Dial, wire.HTTPOptions{})
	return s
}

func (s *testServer) do(t *testing.T, client *http.Client, method, path string, body io.Reader) (int, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, s.address+path, body)
	require.NoError(t, err)
	response, err := client.Do(request)
	require.NoError(t, err)
	defer func() { _ = response.Body.Close() }()
	reply, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return response.StatusCode, string(reply)
}

// Req: P-15, P-16b
func TestAccessToAPI(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/a", "io", "")))
		desired := InJSON(runtimeapi.DesiredState{UID: "unit-1", Revision: 1, State: isa88.Running, LeaseStart: s.Info().Uptime})
		writes := InJSON(runtimeapi.WriteRequest{
			UID: "unit-1", Writes: []runtimeapi.TagWrite{{TagKey: runtimeapi.TagKey{ControlModule: "m", Name: "a"}, Value: "1"}},
		})
		for _, c := range []struct {
			name         string
			client       *http.Client
			method, path string
			body         string
			code         int
		}{
			{"the namespace reads the reported state", s.namespace, "GET", runtimeapi.UnitPath, "", 200},
			{"the namespace reads the tags", s.namespace, "GET", runtimeapi.TagsPath, "", 200},
			{"the namespace sends no desired state", s.namespace, "PUT", runtimeapi.UnitPath, desired, 403},
			{"the namespace does not write", s.namespace, "PUT", runtimeapi.TagsPath, writes, 403},
			{"writes before a desired state", s.controllers, "PUT", runtimeapi.TagsPath, writes, 409},
			{"the controllers send the desired state", s.controllers, "PUT", runtimeapi.UnitPath, desired, 200},
			{"the controllers write", s.controllers, "PUT", runtimeapi.TagsPath, writes, 200},
			{"the controllers read", s.controllers, "GET", runtimeapi.TagsPath, "", 200},
			{"invalid desired state", s.controllers, "PUT", runtimeapi.UnitPath, `{"uid":`, 400},
			{"a newer protocol", s.controllers, "PUT", runtimeapi.UnitPath, strings.Replace(desired, "{", `{"more":1,`, 1), 200},
			{"two desired states", s.controllers, "PUT", runtimeapi.UnitPath, desired + desired, 400},
			{"another Unit", s.controllers, "PUT", runtimeapi.UnitPath, strings.Replace(desired, "unit-1", "unit-2", 1), 409},
			{"a very long body", s.controllers, "PUT", runtimeapi.UnitPath, `{"uid":"` + strings.Repeat("x", wire.MaxRequest) + `"}`, 413},
			{"too many writes", s.controllers, "PUT", runtimeapi.TagsPath,
				`{"uid":"unit-1","writes":[` + strings.Repeat(`{},`, server.MaxWrites) + `{}]}`, 400},
			{"invalid watch", s.namespace, "GET", runtimeapi.UnitPath + "?watch=perhaps", "", 400},
			{"invalid selection", s.namespace, "POST", runtimeapi.TagWatchPath, `{"tags":1}`, 400},
			{"invalid method", s.namespace, "DELETE", runtimeapi.TagsPath, "", 405},
			{"invalid path", s.namespace, "GET", "/v1/secrets", "", 404},
		} {
			code, reply := s.do(t, c.client, c.method, c.path, strings.NewReader(c.body))
			assert.Equal(t, c.code, code, "%s: %.200s", c.name, reply)
		}
		stranger := wire.HTTPClient("site-a", s.ca.Credentials(t, s.ca.Namespace(t, "site-b")), network.Dial, wire.HTTPOptions{})
		request, _ := http.NewRequestWithContext(t.Context(), "GET", s.address+runtimeapi.TagsPath, nil)
		if response, err := stranger.Do(request); err == nil {
			_ = response.Body.Close()
			t.Errorf("have %d for another namespace, want an error", response.StatusCode)
		}
		plain := httptest.NewRecorder()
		s.Handler().ServeHTTP(plain, httptest.NewRequest("PUT", runtimeapi.UnitPath, strings.NewReader(desired)))
		assert.Equal(t, http.StatusForbidden, plain.Code, "desired state without a certificate")
	})
}

// Req: P-15
func TestTagQueryRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		var tags []string
		for i := range runtimeapi.MaxPatterns + 1 {
			tags = append(tags, TagEntry(fmt.Sprintf("m/t%d", i), "io", ""))
		}
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, tags...))
		for _, c := range []struct {
			query      string
			code, tags int
		}{
			{"", 200, 65},
			{"tags=m/t1*", 200, 11},
			{"tags=m/t1&tags=m/t2&tags=m/t2", 200, 2},
			{"tags=other/*", 200, 0},
			{"limit=10", 200, 10},
			{"limit=10&continue=m/t7", 200, 3},
			{"limit=30001", 400, 0},
			{"since=1h&tags=m/t1*", 200, 11},
			{"since=1h&tags=m/t?", 200, 0},
			{"since=2h", 400, 0},
			{"since=10", 400, 0},
			{"since=-5m", 400, 0},
			{"since=10m", 400, 0},
			{strings.Repeat("tags=a&", 65), 400, 0},
			{"tags=" + strings.Repeat("a", 508), 400, 0},
			{"tags=m/**t", 400, 0},
		} {
			code, reply := s.do(t, s.controllers, "GET", runtimeapi.TagsPath+"?"+c.query, nil)
			assert.Equal(t, c.code, code, "%.60s", c.query)
			assert.Equal(t, c.tags, strings.Count(reply, `"name"`), "%.60s", c.query)
			if code != http.StatusOK {
				golden.Record(t, reply)
			}
		}
	})
}

func (s *testServer) watch(t *testing.T, method, path, body string) *bufio.Scanner {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, s.address+path, strings.NewReader(body))
	require.NoError(t, err)
	response, err := s.namespace.Do(request)
	require.NoError(t, err)
	t.Cleanup(func() { _ = response.Body.Close() })
	require.Equal(t, http.StatusOK, response.StatusCode, "watch")
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, 64<<20)
	return lines
}

// Req: P-16b
func TestWatchUnitReportsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		s.Configure(ConfigFile(nil))
		lines := s.watch(t, "GET", runtimeapi.UnitPath+"?watch=true", "")
		next := func(condition func(runtimeapi.ReportedState) bool) {
			t.Helper()
			for end := time.Now().Add(30 * time.Second); time.Now().Before(end) && lines.Scan(); {
				var reported runtimeapi.ReportedState
				require.NoError(t, json.Unmarshal(lines.Bytes(), &reported))
				if condition(reported) {
					return
				}
			}
			t.Fatalf("not reported: %v", lines.Err())
		}
		next(func(r runtimeapi.ReportedState) bool { return r.Desired == nil && r.Runtime.UID == "unit-1" })
		next(func(runtimeapi.ReportedState) bool { return true })
		var slowest time.Duration
		for revision := range int64(5) {
			s.PutState(3+revision, isa88.Holding, "e")
			began := time.Now()
			next(func(r runtimeapi.ReportedState) bool {
				return r.Desired != nil && r.Desired.Revision == 3+revision && r.Applied
			})
			slowest = max(slowest, time.Since(began))
		}
		assert.LessOrEqual(t, slowest, wire.Heartbeat/2, "want at most half a heartbeat")
	})
}

// Req: P-15
func TestNumberOfWatchesIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		s.Configure(ConfigFile(nil))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for i := range wire.MaxWatches + 1 {
			request, _ := http.NewRequestWithContext(ctx, "GET", s.address+runtimeapi.UnitPath+"?watch=true", nil)
			response, err := s.namespace.Do(request)
			require.NoError(t, err)
			defer func() { _ = response.Body.Close() }()
			require.Equal(t, map[bool]int{false: 200, true: 503}[i == wire.MaxWatches], response.StatusCode, "watch %d", i)
		}
	})
}

// Req: R-01
func TestTagWatchesLeaveCapacityForControllers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		s.Configure(ConfigFile(nil))
		open := func(method, path string) int {
			request, _ := http.NewRequestWithContext(t.Context(), method, s.address+path, strings.NewReader("{}"))
			response, err := s.namespace.Do(request)
			require.NoError(t, err)
			t.Cleanup(func() { _ = response.Body.Close() })
			return response.StatusCode
		}
		for range wire.MaxWatches {
			require.Equal(t, http.StatusOK, open("POST", runtimeapi.TagWatchPath))
		}
		assert.Equal(t, http.StatusServiceUnavailable, open("POST", runtimeapi.TagWatchPath))
		assert.Equal(t, http.StatusOK, open("GET", runtimeapi.UnitPath+"?watch=true"))
	})
}

// Req: P-16b (no body makes the runtime panic or apply an invalid desired state)
//
//test:extended
func FuzzRequestsNeverPanic(f *testing.F) {
	f.Add([]byte(InJSON(runtimeapi.DesiredState{UID: "unit-1", Revision: 1, State: isa88.Holding})), true)
	f.Add([]byte(InJSON(runtimeapi.WriteRequest{
		UID: "unit-1", Writes: []runtimeapi.TagWrite{{TagKey: runtimeapi.TagKey{ControlModule: "m", Name: "a"}, Value: "1"}},
	})), false)
	f.Add([]byte(`{"uid":"unit-1","writes":null}`), false)
	s := &Site{StatePath: f.TempDir() + "/state.json", Devices: map[string]*FakeDevice{}, Opened: map[string]int{}}
	s.Boot()
	f.Cleanup(func() { s.Shutdown() })
	c, err := config.Parse([]byte(
		ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/a", "io", `"access":"ReadWrite","dataType":"int16","safeValue":"0"`))))
	require.NoError(f, err)
	s.Apply(c)
	handler := s.Handler()
	ca := probetest.NewAuthority(f)
	certificate, _, err := ca.Controllers(f)()
	require.NoError(f, err)
	state := &tls.ConnectionState{PeerCertificates: append(tls.ConnectionState{}.PeerCertificates, certificate.Leaf)}
	f.Fuzz(func(t *testing.T, data []byte, desired bool) {
		path := runtimeapi.TagsPath
		if desired {
			path = runtimeapi.UnitPath
		}
		request := httptest.NewRequest("PUT", path, bytes.NewReader(data))
		request.TLS = state
		reply := httptest.NewRecorder()
		handler.ServeHTTP(reply, request)
		switch reply.Code {
		case 200, 400, 409, 413:
		default:
			t.Fatalf("%d %s", reply.Code, reply.Body)
		}
		if reply.Code == 200 && desired {
			var d runtimeapi.DesiredState
			require.NoError(t, json.Unmarshal(data, &d), "%q", data)
			require.Equal(t, "unit-1", d.UID)
		}
	})
}

// Req: R-05
func TestOnlyControllersSendStoredAlarms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		s.RunWith(ModuleEntry("io", 1), OutputEntry("pump", ""))
		flood := make([]runtimeapi.Alarm, 5000)
		for i := range flood {
			flood[i] = runtimeapi.Alarm{
				TagKey: runtimeapi.TagKey{Name: fmt.Sprint(i)}, Reason: "ValueLost", Instruction: strings.Repeat("r", 256),
			}
		}
		stored := InJSON(runtimeapi.StoredAlarms{Previous: flood})
		require.Greater(t, len(stored), wire.MaxRequest)
		code, _ := s.do(t, s.namespace, http.MethodPut, runtimeapi.AlarmsPath, strings.NewReader("{}"))
		assert.Equal(t, http.StatusForbidden, code)
		code, _ = s.do(t, s.controllers, http.MethodPut, runtimeapi.AlarmsPath, strings.NewReader(stored))
		require.Equal(t, http.StatusOK, code)

		_, text := s.do(t, s.controllers, http.MethodGet, runtimeapi.AlarmsPath, nil)
		var all runtimeapi.AlarmList
		require.NoError(t, json.Unmarshal([]byte(text), &all))
		assert.Len(t, all.Alarms, len(flood))
		assert.Less(t, len(InJSON(s.ReportedState())), 20<<10, "a heartbeat stays small")
	})
}
