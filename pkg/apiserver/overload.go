package apiserver

import (
	"bytes"
	"io"
	"maps"
	"net/http"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/endpoints/handlers/responsewriters"
	"k8s.io/apiserver/pkg/endpoints/request"
)

const (
	// largeBody is the size in bytes from which the server processes requests one after the other.
	largeBody = 64 << 10
	// largeStrategicPatch is that size for a strategic merge patch, which compares all pairs of items in a list.
	largeStrategicPatch = 4 << 10
	// maxLarge is the number of large requests of one namespace that may wait. Each takes up to 3 MiB.
	maxLarge = 16
	// maxLockTime is the time after which the next large request does not wait any longer, for example for a slow client.
	maxLockTime = 2 * time.Second
)

// limitLargeBodies processes only one write with a large body at a time. Then it pauses for as long as the write took. To decode,
// validate and store an object of 500 kB takes a core for 100 ms. A client that writes many of them would take all cores from the requests
// of other tenants. The server's own writes do not wait: a fault must be stored at once.
func limitLargeBodies(handler http.Handler, codecs runtime.NegotiatedSerializer, maxBytes int64) http.Handler {
	var mu sync.Mutex
	waiting := map[string]int{}
	count := func(namespace string, change int) int {
		mu.Lock()
		defer mu.Unlock()
		waiting[namespace] += change
		maps.DeleteFunc(waiting, func(_ string, requests int) bool { return requests == 0 })
		return waiting[namespace]
	}
	lock := make(chan struct{}, 1)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		large := int64(largeBody)
		if mediaType(r) == string(types.StrategicMergePatchType) {
			large = largeStrategicPatch
		}
		// The length is negative if the client does not announce it.
		isSmall := r.ContentLength >= 0 && r.ContentLength < large
		if isSmall || !writesObject(r) {
			handler.ServeHTTP(w, r)
			return
		}
		// A slow client must not delay others: it gets the lock after the server has read the whole body.
		if body, err := readBody(r, maxBytes); err == nil && int64(len(body)) >= large {
			info, _ := request.RequestInfoFrom(r.Context())
			defer count(info.Namespace, -1)
			if count(info.Namespace, 1) > maxLarge {
				responsewriters.ErrorNegotiated(apierrors.NewTooManyRequests(
					"too many large objects are written in this namespace: try again", 1), codecs, schema.GroupVersion{}, w, r)
				return
			}
			select {
			case lock <- struct{}{}:
				began := time.Now()
				end := time.AfterFunc(maxLockTime, func() { <-lock })
				defer func() {
					// Caches, controllers and the garbage collector work on the object afterwards, for about as long again.
					if took := time.Since(began); end.Stop() {
						end.Reset(min(took, maxLockTime-took))
					}
				}()
			case <-r.Context().Done(): // The handler reports it.
			}
		}
		handler.ServeHTTP(w, r)
	})
}

// writesObject reports whether a user's request writes an object.
func writesObject(r *http.Request) bool {
	info, ok := request.RequestInfoFrom(r.Context())
	if !ok || !info.IsResourceRequest {
		return false
	}
	if info.Verb != "create" && info.Verb != "update" && info.Verb != "patch" {
		return false
	}
	return !isLoopback(r)
}

// isLoopback reports whether the server has sent a request to itself.
func isLoopback(r *http.Request) bool {
	user, ok := request.UserFrom(r.Context())
	return ok && user.GetName() == LoopbackUser
}

// readBody returns the first maxBytes+1 bytes of the body, and restores the body for the next handler, including a read error at its end.
func readBody(r *http.Request, maxBytes int64) ([]byte, error) {
	if r.Body == nil || r.Body == http.NoBody {
		return nil, nil
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBytes+1))
	var rest io.Reader = r.Body
	if err != nil {
		// A connection reports its error only once. The next handler would take the body for complete.
		rest = failedReader{err}
	}
	r.Body = &bufferedBody{Reader: io.MultiReader(bytes.NewReader(body), rest), Closer: r.Body}
	return body, err
}

type failedReader struct{ err error }

func (r failedReader) Read([]byte) (int, error) { return 0, r.err }

type bufferedBody struct {
	io.Reader
	io.Closer
}
