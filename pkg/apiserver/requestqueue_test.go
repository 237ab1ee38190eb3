package apiserver

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/util/flowcontrol"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/generated/informers"
)

// queueWith returns a queue whose caches have some Units.
func queueWith(t *testing.T, units ...*physical.Unit) *requestQueue {
	factory := informers.NewSharedInformerFactory(fake.NewSimpleClientset(), 0)
	queue, err := newRequestQueue(factory)
	require.NoError(t, err)
	for _, unit := range units {
		require.NoError(t, factory.Physical().V1alpha1().Units().Informer().GetIndexer().Add(unit))
	}
	return queue
}

// call is a request. Its path begins after the version of the group.
type call struct {
	// user can end with a space and a User-Agent.
	user, method, path string
	bodyBytes          int
}

// slowServer takes one second for each request. Like the library, it returns at once if the client gives up.
type slowServer struct {
	*testing.T
	queue   *requestQueue
	handler http.Handler
	started atomic.Int64
	// initializesWatches makes the server report at once that it has sent the initial events.
	initializesWatches bool
}

// newSlowServer returns a server with Units of several sizes. Those in the namespace many are only large together.
func newSlowServer(t *testing.T) *slowServer {
	unit := func(namespace, name string, bytes int) *physical.Unit {
		return &physical.Unit{ObjectMeta: metav1.ObjectMeta{
			Namespace: namespace, Name: name, Annotations: map[string]string{"note": strings.Repeat("x", bytes)},
		}}
	}
	s := &slowServer{T: t, queue: queueWith(t,
		unit("a", "large", largeBytes), unit("a", "medium", largeBytes/4-1024), unit("a", "small", 0),
		unit("b", "large", largeBytes), unit("few", "small", 0), unit("many", "one", largeBytes/2), unit("many", "two", largeBytes/2),
	)}
	scheme := NewScheme()
	s.handler = checkRequests(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		s.started.Add(1)
		if s.initializesWatches {
			flowcontrol.WatchInitialized(r.Context())
		}
		select {
		case <-time.After(time.Second):
		case <-r.Context().Done():
		}
	}), s.queue, scheme, nil, serializer.NewCodecFactory(scheme), 1<<20)
	return s
}

// send returns the status code and the duration of a request.
func (s *slowServer) send(ctx context.Context, c call) (int, time.Duration) {
	body := strings.NewReader(strings.Repeat("x", c.bodyBytes))
	r := httptest.NewRequest(c.method, fmt.Sprintf("/apis/%s/%s", physical.SchemeGroupVersion, c.path), body)
	info, err := (&request.RequestInfoFactory{APIPrefixes: sets.NewString("apis")}).NewRequestInfo(r)
	assert.NoError(s, err)
	name, userAgent, _ := strings.Cut(c.user, " ")
	r.Header.Set("User-Agent", userAgent)
	ctx = request.WithRequestInfo(request.WithUser(ctx, &user.DefaultInfo{Name: name}), info)
	w := httptest.NewRecorder()
	began := time.Now()
	s.handler.ServeHTTP(w, r.WithContext(ctx))
	return w.Code, time.Since(began)
}

// flood sends a request from many clients. It returns when all of them run or wait.
func (s *slowServer) flood(ctx context.Context, clients int, c call) (wait func()) {
	var running sync.WaitGroup
	for range clients {
		running.Go(func() { s.send(ctx, c) })
	}
	synctest.Wait()
	return running.Wait
}

// Req: I-08
func TestSizeDecidesHowManyRequestsRun(t *testing.T) {
	const all = 20
	for _, tc := range []struct {
		method, path    string
		bodyBytes, want int
	}{
		{"POST", "namespaces/a/units", largeBytes, 1},
		{"POST", "namespaces/a/units", largeBytes / 2, 2},
		{"POST", "namespaces/a/units", 100, 16},
		{"PATCH", "namespaces/a/units/large", 100, 1},
		{"PATCH", "namespaces/a/units/large/status?dryRun=All", 100, 1},
		{"PATCH", "namespaces/a/units/medium", 100, 4},
		{"PUT", "namespaces/a/units/medium", largeBytes / 4, 2},
		{"PATCH", "namespaces/a/units/small", 100, 16},
		{"PATCH", "namespaces/a/units/missing", 100, 16},
		{"DELETE", "namespaces/a/units/large", 0, 1},
		{"GET", "namespaces/a/units/large", 0, 1},
		{"GET", "namespaces/a/units/small/tags", 0, 16},
		{"GET", "namespaces/few/units", 0, 16},
		{"GET", "namespaces/a/units?fieldSelector=metadata.name%3Dsmall", 0, 16},
		{"GET", "namespaces/a/journalrecords", 0, 16},
		{"GET", "namespaces/few/units?watch=true", 0, all},
		{"GET", "namespaces/a/units?watch=true&fieldSelector=metadata.name%3Dlarge", 0, all},
		{"GET", "watch/namespaces/a/units/large/tags", 0, all},
		{"POST", "namespaces/a/units/large/command", 100, all},
		{"POST", "namespaces/a/units/large/command", largeBytes, 1},
		{"POST", "namespaces/a/units/large/override", 100, all},
		{"PUT", "namespaces/a/units/large/tags", 100, all},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSlowServer(t)
			wait := s.flood(t.Context(), all, call{"alice", tc.method, tc.path, tc.bodyBytes})
			assert.EqualValues(t, tc.want, s.started.Load(), "at once: %v", tc)
			wait()
			assert.EqualValues(t, all, s.started.Load(), "in the end: %v", tc)
			assert.Empty(t, s.queue.flows)
		})
	}
}

// Req: I-08
func TestFewRequestsWaitForALargeCollection(t *testing.T) {
	for _, c := range []call{
		{"alice", "GET", "namespaces/many/units", 0},
		{"alice", "GET", "units?labelSelector=a", 0},
		{"alice", "GET", "namespaces/many/units?watch=true", 0},
		{"alice", "DELETE", "namespaces/many/units", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSlowServer(t)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			wait := s.flood(ctx, maxLargeCollections, c)
			assert.EqualValues(t, 1, s.started.Load(), "at once: %v", c)
			code, _ := s.send(ctx, c)
			assert.Equal(t, http.StatusTooManyRequests, code, c)
			wait()
			assert.EqualValues(t, maxLargeCollections, s.started.Load(), "in the end: %v", c)
			assert.Empty(t, s.queue.flows)
		})
	}
}

// Req: I-08
func TestWatchEndsItsTurnAfterInitialEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlowServer(t)
		s.initializesWatches = true
		fairness := flowcontrol.NewInitializationSignal()
		for range 2 * maxLargeCollections {
			defer s.flood(flowcontrol.WithInitializationSignal(t.Context(), fairness), 1, call{"alice", "GET", "units?watch=true", 0})()
		}
		assert.EqualValues(t, 2*maxLargeCollections, s.started.Load())
		fairness.Wait()
	})
}

// Req: I-08, I-15
func TestFloodDelaysFewOtherRequests(t *testing.T) {
	const large = "namespaces/a/units/large"
	patch := call{"alice", "PATCH", large, 100}
	list := call{"alice", "GET", "namespaces/a/units", 0}
	for name, tc := range map[string]struct {
		flood, other call
		// turns is the number of requests for which the other request waits.
		turns time.Duration
	}{
		"a command":                {patch, call{"alice", "POST", large + "/command", 100}, 0},
		"the server's own write":   {patch, call{LoopbackUser, "PUT", large + "/status", largeBytes}, 0},
		"a read":                   {patch, call{"alice", "GET", large, 0}, 0},
		"a deletion":               {patch, call{"bob", "DELETE", large, 0}, 0},
		"a small write":            {patch, call{"bob", "PATCH", "namespaces/a/units/small", 100}, 0},
		"a write of another kind":  {patch, call{"alice", "PATCH", "namespaces/a/iomodules/large", 100}, 0},
		"a large object":           {patch, call{"bob", "PATCH", large, 100}, 1},
		"a large body":             {patch, call{"bob", "POST", "namespaces/a/units", largeBytes}, 1},
		"another namespace":        {patch, call{"alice", "PUT", "namespaces/b/units/large", 100}, 1},
		"another user's list":      {list, call{"bob", "GET", list.path, 0}, 0},
		"a list with kubectl":      {list, call{"alice kubectl/v1.34.1 (linux/amd64)", "GET", list.path, 0}, 0},
		"a list from Windows":      {list, call{"alice kubectl.exe/v1.34.1", "GET", list.path, 0}, 0},
		"a list with the plugin":   {list, call{"alice fieldplane", "GET", list.path, 0}, 0},
		"another User-Agent":       {patch, call{"alice client-2", "PATCH", large, 100}, 200},
		"a list elsewhere":         {list, call{"alice", "GET", "namespaces/b/units", 0}, 0},
		"a write beside lists":     {list, patch, 0},
		"the tags of another Unit": {call{"alice", "GET", large + "/tags", 0}, call{"alice", "GET", "namespaces/a/units/small/tags", 0}, 0},
		"the status of another Unit": {
			call{"alice", "GET", large + "/status", 0}, call{"alice", "GET", "namespaces/a/units/small/status", 0}, 200,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSlowServer(t)
			defer s.flood(t.Context(), 200, tc.flood)()
			code, took := s.send(t.Context(), tc.other)
			assert.Equal(t, http.StatusOK, code, name)
			assert.Equal(t, (tc.turns+1)*time.Second, took, name)
		})
	}
}

// Req: I-08
func TestWaitingLargeBodiesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlowServer(t)
		create := call{"alice", "POST", "namespaces/a/units", largeBytes}
		wait := s.flood(t.Context(), maxLargeBodies, create)
		code, took := s.send(t.Context(), create)
		assert.Equal(t, http.StatusTooManyRequests, code)
		assert.Zero(t, took)
		wait()
		code, _ = s.send(t.Context(), create)
		assert.Equal(t, http.StatusOK, code)
	})
}

// Req: I-08
func TestAbandonedWriteKeepsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 100 * time.Millisecond
		s := newSlowServer(t)
		impatient, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		defer s.flood(impatient, 5, call{"alice", "PATCH", "namespaces/a/units/large", 100})()
		defer s.flood(impatient, 5, call{"bob", "PATCH", "namespaces/a/units/large", 100})()
		_, took := s.send(t.Context(), call{"carol", "PATCH", "namespaces/a/units/large", 100})
		assert.Equal(t, timeout+abandonedWriteTime+time.Second, took)
		assert.EqualValues(t, 2, s.started.Load(), "requests that end while they wait do not run")
	})
}
