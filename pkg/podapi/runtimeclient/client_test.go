package runtimeclient

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// serve starts a server in the place of a runtime of site-a, and returns its client.
func serve(t *testing.T, c clock.Clock, handler http.HandlerFunc) *Client {
	t.Helper()
	client, _ := serveCounting(t, c, handler)
	return client
}

// serveCounting also returns the number of connections.
func serveCounting(t *testing.T, c clock.Clock, handler http.HandlerFunc) (*Client, *atomic.Int32) {
	t.Helper()
	ca := probetest.NewAuthority(t)
	server := httptest.NewUnstartedServer(handler)
	server.Listener = tls.NewListener(server.Listener, wire.ServerConfig("site-a", ca.Credentials(t, ca.Namespace(t, "site-a"))))
	server.Start()
	t.Cleanup(server.Close)
	var dials atomic.Int32
	client := New(server.Listener.Addr().String(), "site-a", ca.Controllers(t),
		func(ctx context.Context, network, address string) (net.Conn, error) {
			dials.Add(1)
			return (&net.Dialer{}).DialContext(ctx, network, address)
		}, c)
	t.Cleanup(client.Close)
	return client, &dials
}

func send(t *testing.T, w http.ResponseWriter, documents ...any) {
	for _, d := range documents {
		assert.NoError(t, json.NewEncoder(w).Encode(d))
	}
	assert.NoError(t, http.NewResponseController(w).Flush())
}

// Req: P-16b, P-15
func TestRequestsOfClient(t *testing.T) {
	var request string
	c := serve(t, clock.RealClock{}, func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		assert.NoError(t, err)
		request = r.Method + " " + r.URL.String() + " " + string(body)
		switch {
		case r.URL.Path == runtimeapi.UnitPath:
			send(t, w, runtimeapi.ReportedState{Applied: true})
		case r.Method == http.MethodPut:
			send(t, w, runtimeapi.WriteResponse{Results: []runtimeapi.WriteResult{{Done: true}}})
		default:
			send(t, w, runtimeapi.TagList{Tags: []runtimeapi.TagValue{{Name: "level"}}})
		}
	})
	for _, tc := range []struct {
		name string
		call func() (bool, error)
		want string
	}{
		{"a reported state", func() (bool, error) {
			r, err := c.ReportedState(t.Context())
			return r != nil && r.Applied, err
		}, `GET /v1/unit `},
		{"a desired state", func() (bool, error) {
			r, err := c.Put(t.Context(), runtimeapi.DesiredState{UID: "u", Revision: 7, State: isa88.Holding})
			return r != nil && r.Applied, err
		}, `PUT /v1/unit {"uid":"u","revision":7,"state":"Holding"}`},
		{"the tags", func() (bool, error) {
			l, err := c.Tags(t.Context(), runtimeapi.TagQuery{})
			return l != nil && len(l.Tags) == 1, err
		}, `GET /v1/tags `},
		{"the trend of some tags", func() (bool, error) {
			l, err := c.Tags(t.Context(), runtimeapi.TagQuery{Since: 10 * time.Minute, Tags: []string{"drive/a b", "m/*"}})
			return l != nil, err
		}, `GET /v1/tags?since=10m0s&tags=drive%2Fa+b&tags=m%2F%2A `},
		{"a write", func() (bool, error) {
			r, err := c.WriteTags(t.Context(), runtimeapi.WriteRequest{
				UID: "u", Writes: []runtimeapi.TagWrite{{TagKey: runtimeapi.TagKey{ControlModule: "m", Name: "n"}, Value: "1"}},
			})
			return r != nil && r.Results[0].Done, err
		}, `PUT /v1/tags {"uid":"u","writes":[{"controlModule":"m","name":"n","value":"1"}]}`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			ok, err := tc.call()
			require.NoError(t, err)
			assert.True(t, ok)
			assert.Equal(t, tc.want, request)
		})
	}
}

// Req: P-16b
func TestDesiredStatesShareOneConnection(t *testing.T) {
	c, dials := serveCounting(t, clock.RealClock{}, func(w http.ResponseWriter, _ *http.Request) { send(t, w, runtimeapi.ReportedState{}) })
	for i := range 5 {
		_, err := c.Put(t.Context(), runtimeapi.DesiredState{Revision: int64(i)})
		require.NoError(t, err)
	}
	assert.EqualValues(t, 1, dials.Load())
}

// Req: P-16b
func TestClientReturnsTypedErrors(t *testing.T) {
	respond := func(http.ResponseWriter) {}
	c := serve(t, clock.RealClock{}, func(w http.ResponseWriter, _ *http.Request) { respond(w) })
	put := func() error {
		_, err := c.Put(t.Context(), runtimeapi.DesiredState{})
		return err
	}
	respond = func(w http.ResponseWriter) {
		w.WriteHeader(http.StatusConflict)
		send(t, w, wire.Error{Code: http.StatusConflict, Message: "revision 3 is older than 4"})
	}
	refused, ok := errors.AsType[*wire.Error](put())
	require.True(t, ok)
	assert.Equal(t, http.StatusConflict, refused.Code)
	assert.Equal(t, "revision 3 is older than 4", refused.Message)
	respond = func(w http.ResponseWriter) { http.Error(w, strings.Repeat("x", 5000), http.StatusServiceUnavailable) }
	status, ok := errors.AsType[*wire.StatusError](put())
	require.True(t, ok)
	assert.Equal(t, http.StatusServiceUnavailable, status.Code)
	assert.LessOrEqual(t, len(status.Body), 256)
	respond = func(w http.ResponseWriter) {
		http.Redirect(w, &http.Request{Method: http.MethodPut}, "https://elsewhere/", http.StatusFound)
	}
	status, ok = errors.AsType[*wire.StatusError](put())
	require.True(t, ok, "want a StatusError 302")
	assert.Equal(t, http.StatusFound, status.Code)
	respond = func(w http.ResponseWriter) { _, _ = io.WriteString(w, `{"applied":`) }
	assert.Error(t, put(), "have no error for an incomplete response, want one")
	respond = func(w http.ResponseWriter) {
		_, _ = io.WriteString(w, `{"applied":true}`+strings.Repeat(" ", maxReportedState))
	}
	assert.ErrorContains(t, put(), "exceeds 4 MiB", "endless response")
}

// Req: A-06 (a write is recorded as failed or as uncertain)
func TestConnectErrorMeansNothingWasSent(t *testing.T) {
	c := serve(t, clock.RealClock{}, func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		_ = conn.Close()
	})
	_, err := c.WriteTags(t.Context(), runtimeapi.WriteRequest{})
	_, never := errors.AsType[*wire.ConnectError](err)
	assert.Error(t, err, "want another error than ConnectError")
	assert.False(t, never)
	nobody := New("127.0.0.1:1", "site-a", probetest.NewAuthority(t).Controllers(t), (&net.Dialer{}).DialContext, clock.RealClock{})
	_, err = nobody.WriteTags(t.Context(), runtimeapi.WriteRequest{})
	_, never = errors.AsType[*wire.ConnectError](err)
	assert.True(t, never, "a refused connection returns %v, want a ConnectError", err)
	stranger := New(strings.TrimPrefix(c.requests.URL, "https://"), "site-a", probetest.NewAuthority(t).Controllers(t),
		(&net.Dialer{}).DialContext, clock.RealClock{})
	_, err = stranger.WriteTags(t.Context(), runtimeapi.WriteRequest{})
	_, never = errors.AsType[*wire.ConnectError](err)
	assert.True(t, never, "an untrusted certificate returns %v, want a ConnectError", err)
}

// Req: P-16b
func TestWatchFailsAfterThreeMissedHeartbeats(t *testing.T) {
	fake := clocktesting.NewFakeClock(time.Unix(0, 0))
	c := serve(t, fake, func(w http.ResponseWriter, r *http.Request) {
		send(t, w, runtimeapi.ReportedState{})
		<-r.Context().Done()
	})
	err := c.WatchReportedState(t.Context(), func(runtimeapi.ReportedState) {
		// The timer was just set to three seconds.
		go fake.Step(3 * time.Second)
	})
	stale, ok := errors.AsType[*wire.StaleError](err)
	require.True(t, ok, err)
	assert.Equal(t, 3*time.Second, stale.Silence)
}

// Req: P-15
func TestWatchTagsReturnsAllEvents(t *testing.T) {
	c := serve(t, clock.RealClock{}, func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "POST /v1/tags/watch", r.Method+" "+r.URL.String())
		body, _ := io.ReadAll(r.Body)
		assert.JSONEq(t, `{"tags":["pump/*"]}`, string(body))
		send(t, w, runtimeapi.TagEvent{Type: runtimeapi.TagSnapshot}, runtimeapi.TagEvent{Type: runtimeapi.TagHeartbeat},
			runtimeapi.TagEvent{Type: runtimeapi.TagChange})
	})
	var got []runtimeapi.TagEventType
	err := c.WatchTags(t.Context(), []string{"pump/*"}, func(e runtimeapi.TagEvent) error {
		got = append(got, e.Type)
		return nil
	})
	assert.ErrorIs(t, err, io.EOF)
	assert.Equal(t, []runtimeapi.TagEventType{runtimeapi.TagSnapshot, runtimeapi.TagHeartbeat, runtimeapi.TagChange}, got)
}

func TestWatchEndsWithContextOrLongMessage(t *testing.T) {
	c := serve(t, clock.RealClock{}, func(w http.ResponseWriter, r *http.Request) {
		send(t, w, runtimeapi.ReportedState{})
		_, _ = fmt.Fprintf(w, "%q\n", strings.Repeat("x", maxReportedState))
		<-r.Context().Done()
	})
	ctx, cancel := context.WithCancel(t.Context())
	assert.ErrorIs(t, c.WatchReportedState(ctx, func(runtimeapi.ReportedState) { cancel() }), context.Canceled)
	received := 0
	assert.Error(t, c.WatchReportedState(t.Context(), func(runtimeapi.ReportedState) { received++ }))
	assert.Equal(t, 1, received)
}

// Req: S-09
func TestAlarmsAndEventsNeedNoNewConnection(t *testing.T) {
	c, dials := serveCounting(t, clock.RealClock{}, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{}") })
	_, err := c.Put(t.Context(), runtimeapi.DesiredState{})
	require.NoError(t, err)
	_, err = c.Events(t.Context(), runtimeapi.EventCursor{})
	require.NoError(t, err)
	_, err = c.Alarms(t.Context())
	require.NoError(t, err)
	require.NoError(t, c.PutAlarms(t.Context(), runtimeapi.StoredAlarms{}))
	assert.EqualValues(t, 1, dials.Load())
}
