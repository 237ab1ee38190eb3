package apiserver

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
)

// cutBody ends with an error that it reports only once, like a connection.
type cutBody struct{ reported bool }

func (b *cutBody) Read([]byte) (int, error) {
	if b.reported {
		return 0, io.EOF
	}
	b.reported = true
	return 0, io.ErrUnexpectedEOF
}

// Req: I-12
func TestNoUncheckedBodyReachesADecoder(t *testing.T) {
	const limit = 1 << 20
	scheme := NewScheme()
	codecs := serializer.NewCodecFactory(scheme)
	handler := checkRequests(http.NotFoundHandler(), scheme, nil, codecs, limit)
	spaces := func(count int) io.Reader { return strings.NewReader(strings.Repeat(" ", count)) }
	for name, tc := range map[string]struct {
		method     string
		isResource bool
		body       io.Reader
		want       int
	}{
		"cut":                     {http.MethodPost, true, io.MultiReader(spaces(largeBody), &cutBody{}), http.StatusBadRequest},
		"too large":               {http.MethodPost, true, spaces(limit + 1), http.StatusRequestEntityTooLarge},
		"large options":           {http.MethodDelete, true, spaces(maxDeleteBytes + 1), http.StatusRequestEntityTooLarge},
		"health checks ignore it": {http.MethodPost, false, strings.NewReader("a: &a [*a]"), http.StatusNotFound},
	} {
		ctx := request.WithRequestInfo(t.Context(), &request.RequestInfo{IsResourceRequest: tc.isResource, Verb: "create"})
		r := httptest.NewRequestWithContext(ctx, tc.method, "/", tc.body)
		r.Header.Set("Content-Type", runtime.ContentTypeYAML)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		assert.Equal(t, tc.want, w.Code, name)
	}
}

// Req: I-08, I-15. Small requests, such as HOLD, and the server's own writes do not wait for them.
func TestLargeBodiesRunOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheme := NewScheme()
		takeOneSecond := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(time.Second) })
		handler := checkRequests(takeOneSecond, scheme, nil, serializer.NewCodecFactory(scheme), 1<<20)
		send := func(name string, size int) time.Duration {
			ctx := request.WithUser(t.Context(), &user.DefaultInfo{Name: name})
			ctx = request.WithRequestInfo(ctx, &request.RequestInfo{IsResourceRequest: true, Verb: "create"})
			body := strings.NewReader(strings.Repeat("x", size))
			began := time.Now()
			handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/", body))
			return time.Since(began)
		}
		began := time.Now()
		var clients sync.WaitGroup
		for range maxLargeRequests {
			clients.Go(func() { send("alice", largeBody) })
		}
		synctest.Wait()
		assert.Zero(t, send("alice", largeBody), "a full queue refuses at once")
		assert.Equal(t, time.Second, send("alice", largeBody-1))
		assert.Equal(t, time.Second, send(LoopbackUser, largeBody))
		clients.Wait()
		assert.Equal(t, maxLargeRequests*time.Second, time.Since(began))
		assert.Equal(t, time.Second, send("alice", largeBody))
	})
}
