package probeclient

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/ioprobe/probetest"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// serve starts a server in the place of a probe of site-a, and returns its client.
func serve(t testing.TB, c clock.Clock, handler http.HandlerFunc) *Client {
	t.Helper()
	ca := probetest.NewAuthority(t)
	server := httptest.NewUnstartedServer(handler)
	server.Listener = tls.NewListener(server.Listener, wire.ServerConfig("site-a", ca.Credentials(t, ca.Namespace(t, "site-a"))))
	server.Start()
	t.Cleanup(server.Close)
	return New(server.Listener.Addr().String(), "site-a", ca.Controllers(t), (&net.Dialer{}).DialContext, c)
}

// stoppedClock keeps a watch from timing out on a busy machine.
func stoppedClock() clock.Clock { return clocktesting.NewFakeClock(time.Unix(0, 0)) }

func send(t *testing.T, w http.ResponseWriter, events ...probeapi.Event) {
	for _, e := range events {
		assert.NoError(t, json.NewEncoder(w).Encode(e))
	}
	assert.NoError(t, http.NewResponseController(w).Flush())
}

func module(name string, online bool) probeapi.ModuleState {
	return probeapi.ModuleState{Name: name, Found: true, Connected: online}
}

// Req: P-11
func TestWatchFailsAfterThreeMissedHeartbeats(t *testing.T) {
	fake := clocktesting.NewFakeClock(time.Unix(0, 0))
	c := serve(t, fake, func(w http.ResponseWriter, r *http.Request) {
		send(t, w, probeapi.Event{Type: probeapi.Snapshot})
		<-r.Context().Done()
	})
	err := c.Watch(t.Context(), func(Update) {
		// The timer was just set to three seconds.
		go fake.Step(3 * time.Second)
	})
	stale, ok := errors.AsType[*wire.StaleError](err)
	require.True(t, ok, err)
	assert.Equal(t, 3*time.Second, stale.Silence)
}

func TestWatchEndsWithStreamOrContext(t *testing.T) {
	c := serve(t, stoppedClock(), func(w http.ResponseWriter, _ *http.Request) {
		send(t, w, probeapi.Event{Type: probeapi.Snapshot})
	})
	assert.ErrorIs(t, c.Watch(t.Context(), func(Update) {}), io.EOF)

	c = serve(t, stoppedClock(), func(w http.ResponseWriter, r *http.Request) {
		send(t, w, probeapi.Event{Type: probeapi.Snapshot})
		<-r.Context().Done()
	})
	ctx, cancel := context.WithCancel(t.Context())
	assert.ErrorIs(t, c.Watch(ctx, func(Update) { cancel() }), context.Canceled)
}

func TestInvalidResponsesAreErrors(t *testing.T) {
	for _, c := range []struct {
		name     string
		response http.HandlerFunc
	}{
		{"a refusal", func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "too many", http.StatusServiceUnavailable) }},
		{"not JSON", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("hello\n")) }},
		{"a redirect", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/elsewhere", http.StatusFound) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			client := serve(t, stoppedClock(), c.response)
			assert.Error(t, client.Watch(t.Context(), func(u Update) { t.Errorf("update %+v", u) }), "have no error of the watch, want one")
			list, err := client.List(t.Context())
			assert.Error(t, err, "list %+v", list)
		})
	}
	client := serve(t, stoppedClock(), func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "too many", http.StatusServiceUnavailable)
	})
	_, err := client.List(t.Context())
	status, ok := errors.AsType[*wire.StatusError](err)
	require.True(t, ok, err)
	assert.Equal(t, http.StatusServiceUnavailable, status.Code)
}

// Req: P-11
func TestUpdatesAccumulateEvents(t *testing.T) {
	var got []Update
	state := Update{}
	for _, e := range []probeapi.Event{
		{Type: probeapi.Snapshot, Modules: []probeapi.ModuleState{module("a", true), module("b", true)}},
		{Type: probeapi.Heartbeat},
		{Type: probeapi.Change, Modules: []probeapi.ModuleState{module("b", false), module("c", true)}, Removed: []string{"a"}},
		{Type: probeapi.Heartbeat, Stale: []string{"c"}},
		{Type: probeapi.Heartbeat, Stale: []string{"c"}},
		{Type: probeapi.Heartbeat},
		{Type: probeapi.Change, Modules: []probeapi.ModuleState{{Name: "b", Found: true, Identity: &driver.Identity{Vendor: "Acme"}}}},
		{Type: probeapi.Snapshot, Modules: []probeapi.ModuleState{module("z", true)}},
	} {
		state = next(state, e)
		got = append(got, state)
	}
	for i, want := range []struct{ changed, removed []string }{
		{[]string{"a", "b"}, nil},
		{nil, nil},
		{[]string{"b", "c"}, []string{"a"}},
		{[]string{"c"}, nil},
		{nil, nil},
		{[]string{"c"}, nil},
		{[]string{"b"}, nil},
		{[]string{"z"}, []string{"b", "c"}},
	} {
		assert.Equal(t, want.changed, got[i].Changed, "update %d", i)
		assert.Equal(t, want.removed, got[i].Removed, "update %d", i)
	}
	m := got[1].Modules
	assert.True(t, m["a"].Connected, "want an update without later events")
	assert.True(t, m["b"].Connected)
	assert.True(t, got[4].Modules["c"].Stale, "want c to be stale")
}

func TestChangeWithoutSnapshot(t *testing.T) {
	u := next(Update{}, probeapi.Event{Type: probeapi.Change, Modules: []probeapi.ModuleState{module("a", true)}, Removed: []string{"b"}})
	assert.Len(t, u.Modules, 1)
}

// Req: P-12 (a compromised probe cannot exhaust the server's memory)
func TestWatchLimitsSizeOfAllModules(t *testing.T) {
	text := strings.Repeat("x", 1<<20)
	for name, endless := range map[string]func(i int) probeapi.ModuleState{
		"messages": func(i int) probeapi.ModuleState { return probeapi.ModuleState{Name: strconv.Itoa(i), Message: text} },
		"names":    func(i int) probeapi.ModuleState { return probeapi.ModuleState{Name: text + strconv.Itoa(i)} },
		"identities": func(i int) probeapi.ModuleState {
			return probeapi.ModuleState{Name: strconv.Itoa(i), Identity: &driver.Identity{Vendor: text}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := serve(t, stoppedClock(), func(w http.ResponseWriter, r *http.Request) {
				for i := 0; r.Context().Err() == nil && i < 100; i++ {
					if json.NewEncoder(w).Encode(probeapi.Event{
						Type: probeapi.Change, Modules: []probeapi.ModuleState{endless(i)},
					}) != nil {
						return
					}
				}
				<-r.Context().Done()
			})
			most := 0
			err := c.Watch(t.Context(), func(u Update) { most = max(most, len(u.Modules)) })
			assert.ErrorContains(t, err, "more than allowed")
			assert.Equal(t, 15, most)
		})
	}
}

// Req: P-06
func TestChannelsReturnsPagesAndTypedErrors(t *testing.T) {
	var asked string
	respond := func(w http.ResponseWriter) {
		_ = json.NewEncoder(w).Encode(probeapi.ChannelPage{Module: "a", Total: 7, Continue: "next"})
	}
	c := serve(t, stoppedClock(), func(w http.ResponseWriter, r *http.Request) {
		asked = r.URL.String()
		respond(w)
	})
	page, err := c.Channels(t.Context(), "a", probeapi.ChannelQuery{})
	require.NoError(t, err)
	assert.Equal(t, 7, page.Total)
	assert.Equal(t, "next", page.Continue)
	assert.False(t, asked != "/v1/modules/a/channels" && asked != "/v1/modules/a/channels?", asked)
	_, err = c.Channels(t.Context(), "a/b?", probeapi.ChannelQuery{Limit: 5, Continue: "x&y", Filter: "P*", Values: true})
	require.NoError(t, err)
	assert.Equal(t, "/v1/modules/a%2Fb%3F/channels?continue=x%26y&filter=P%2A&limit=5&values=true", asked)

	respond = func(w http.ResponseWriter) {
		w.WriteHeader(410)
		_ = json.NewEncoder(w).Encode(wire.Error{Code: 410, Reason: wire.ErrorExpired, Message: "start again"})
	}
	_, err = c.Channels(t.Context(), "a", probeapi.ChannelQuery{Continue: "old"})
	failure, ok := errors.AsType[*wire.Error](err)
	require.True(t, ok, err)
	assert.Equal(t, wire.ErrorExpired, failure.Reason)
	assert.Equal(t, "start again", failure.Message)
	respond = func(w http.ResponseWriter) {
		w.WriteHeader(404)
		_, _ = io.WriteString(w, "404 page not found"+strings.Repeat(" ", 10000))
	}
	_, err = c.Channels(t.Context(), "a", probeapi.ChannelQuery{})
	status, ok := errors.AsType[*wire.StatusError](err)
	require.True(t, ok, err)
	assert.Equal(t, 404, status.Code)
	assert.LessOrEqual(t, len(status.Body), 256)
	respond = func(w http.ResponseWriter) { _, _ = io.WriteString(w, "{") }
	_, err = c.Channels(t.Context(), "a", probeapi.ChannelQuery{})
	assert.Error(t, err, "have no error for an incomplete page, want one")
}
