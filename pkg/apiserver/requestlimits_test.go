package apiserver

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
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
	handler := checkRequests(http.NotFoundHandler(), queueWith(t), scheme, nil, codecs, limit)
	spaces := func(count int) io.Reader { return strings.NewReader(strings.Repeat(" ", count)) }
	for name, tc := range map[string]struct {
		method     string
		isResource bool
		body       io.Reader
		want       int
	}{
		"cut":                     {http.MethodPost, true, io.MultiReader(spaces(largeBytes), &cutBody{}), http.StatusBadRequest},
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
