package apiserver

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
)

// Requests with large bodies run one at a time. Other requests do not wait for them.
//
// Req: I-08, I-15
func TestLargeBodiesRunOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var now, most atomic.Int32
		handler := limitLargeBodies(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			assert.NoError(t, err)
			if len(body) < largeBody {
				return
			}
			most.Store(max(most.Load(), now.Add(1)))
			time.Sleep(time.Second)
			now.Add(-1)
		}), serializer.NewCodecFactory(NewScheme()), 1<<20)
		namespace := "site-a"
		sendAs := func(name, verb string, size int) (time.Duration, int) {
			ctx := request.WithUser(t.Context(), &user.DefaultInfo{Name: name})
			ctx = request.WithRequestInfo(ctx, &request.RequestInfo{IsResourceRequest: true, Verb: verb, Namespace: namespace})
			began := time.Now()
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader(strings.Repeat("x", size))))
			return time.Since(began), w.Code
		}
		send := func(size int) time.Duration {
			took, _ := sendAs("alice", "update", size)
			return took
		}
		var clients sync.WaitGroup
		for range 5 {
			clients.Go(func() { send(largeBody) })
		}
		synctest.Wait()
		assert.Zero(t, send(largeBody-1))
		assert.Zero(t, send(0))
		began := time.Now()
		clients.Wait()
		assert.EqualValues(t, 1, most.Load())
		assert.Equal(t, 9*time.Second, time.Since(began), "five writes and four pauses")

		for range maxLarge {
			clients.Go(func() { send(largeBody) })
		}
		synctest.Wait()
		_, code := sendAs("alice", "create", largeBody)
		assert.Equal(t, http.StatusTooManyRequests, code, "too many large requests")
		namespace = "site-b"
		_, code = sendAs("bob", "create", largeBody)
		assert.Equal(t, http.StatusOK, code, "another namespace")
		for name, verb := range map[string]string{LoopbackUser: "update", "alice": "watch"} {
			took, code := sendAs(name, verb, largeBody)
			assert.LessOrEqual(t, took, time.Second, "%s by %s", verb, name)
			assert.Equal(t, http.StatusOK, code, "%s by %s", verb, name)
		}
		clients.Wait()
		time.Sleep(maxLockTime)
	})
}
