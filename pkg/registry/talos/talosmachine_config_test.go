package talos

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// configurations returns err and records the calls.
type configurations struct {
	err     error
	asked   []string
	patient bool
}

func (c *configurations) respond(ctx context.Context, what, namespace, name string) (string, error) {
	c.asked = append(c.asked, what+" "+namespace+"/"+name)
	deadline, bounded := ctx.Deadline()
	c.patient = !bounded || time.Until(deadline) > configTimeout
	return what + "\n", c.err
}

func (c *configurations) Rendered(ctx context.Context, namespace, name string) ([]byte, error) {
	text, err := c.respond(ctx, "rendered", namespace, name)
	return []byte(text), err
}

func (c *configurations) Difference(ctx context.Context, namespace, name string) (string, error) {
	return c.respond(ctx, "difference", namespace, name)
}

// one is a store that contains one machine.
type one struct{}

func (one) Get(_ context.Context, name string, _ *metav1.GetOptions) (runtime.Object, error) {
	if name != uuid {
		return nil, apierrors.NewNotFound(talos.Resource("talosmachines"), name)
	}
	return pending(), nil
}

// responder records the error of the response.
type responder struct{ err error }

func (*responder) Object(int, runtime.Object) {}
func (r *responder) Error(err error)          { r.err = err }

// Req: T-15, T-18a
func TestConfigReturnsConfigurationOrDifference(t *testing.T) {
	refusal := apierrors.NewConflict(talos.Resource("talosmachines"), uuid, context.Canceled)
	for _, tc := range []struct {
		name, query string
		err         error
		asked, text string
		fits        func(error) bool
	}{
		{name: "rendered configuration", asked: "rendered plant/" + uuid, text: "rendered\n"},
		{name: "difference to the running configuration", query: "?diff=running", asked: "difference plant/" + uuid, text: "difference\n"},
		{name: "other query parameters", query: "?timeout=5s", asked: "rendered plant/" + uuid, text: "rendered\n"},
		{name: "difference to something else", query: "?diff=yesterday", fits: apierrors.IsBadRequest},
		{name: "two differences", query: "?diff=running&diff=running", fits: apierrors.IsBadRequest},
		{name: "empty difference", query: "?diff=", fits: apierrors.IsBadRequest},
		{name: "configuration cannot be rendered", err: refusal, asked: "rendered plant/" + uuid, fits: apierrors.IsConflict},
		{
			name:  "machine not available",
			query: "?diff=running",
			err:   apierrors.NewServiceUnavailable("away"),
			asked: "difference plant/" + uuid,
			fits:  apierrors.IsServiceUnavailable,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			source := &configurations{err: tc.err}
			responded := &responder{}
			config := &Config{machines: one{}, configurations: source}
			handler, err := config.Connect(as("ada", "get", "config"), uuid, nil, responded)
			require.NoError(t, err)
			recorder := httptest.NewRecorder()
			handler.ServeHTTP(recorder, httptest.NewRequest(http.MethodGet, "/"+tc.query, nil))
			have := strings.Join(source.asked, ",")
			assert.Equal(t, tc.asked, have)
			assert.False(t, source.patient, "asked %q, want %q; without a limit", have, tc.asked)
			if tc.fits != nil {
				assert.True(t, tc.fits(responded.err))
				assert.LessOrEqual(t, recorder.Body.Len(), 0)
				return
			}
			require.NoError(t, responded.err)
			assert.Equal(t, http.StatusOK, recorder.Code)
			assert.Equal(t, tc.text, recorder.Body.String())
			assert.True(t, strings.HasPrefix(recorder.Header().Get("Content-Type"), "text/yaml"))
			assert.Equal(t, "no-store", recorder.Header().Get("Cache-Control"))
		})
	}
	_, err := (&Config{machines: one{}}).Connect(as("ada", "get", "config"), "other", nil, &responder{})
	assert.True(t, apierrors.IsNotFound(err), "a machine that does not exist: %v", err)
}
