package fast

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/pkg/podapi/skewtest"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// skew adds a field of a later version to JSON documents while a disturbance lasts.
type skew struct {
	current atomic.Pointer[history.Disturbance]
}

// apply returns a document from or for a pod. The disturbance's variant selects the object that gets the field.
func (s *skew) apply(pod *corev1.Pod, data []byte) []byte {
	d := s.current.Load()
	if d == nil || !affects(*d, pod) || !json.Valid(data) {
		return data
	}
	variants := skewtest.Variants(data)
	// The bypasses are a map of times, so no version can add a field to them.
	paths := slices.DeleteFunc(slices.Sorted(maps.Keys(variants)), func(path string) bool { return strings.HasSuffix(path, ".bypasses") })
	return append(variants[paths[d.Variant%len(paths)]], '\n')
}

// wrap applies the skew to the requests and responses of a pod.
func (s *skew) wrap(pod *corev1.Pod, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Body != http.NoBody {
			data, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(s.apply(pod, data)))
		}
		next.ServeHTTP(skewedResponse{ResponseWriter: w, skew: s, pod: pod}, r)
	})
}

type skewedResponse struct {
	http.ResponseWriter
	skew *skew
	pod  *corev1.Pod
}

func (r skewedResponse) Unwrap() http.ResponseWriter { return r.ResponseWriter }

func (r skewedResponse) Write(data []byte) (int, error) {
	_, err := r.ResponseWriter.Write(r.skew.apply(r.pod, data))
	return len(data), err
}
