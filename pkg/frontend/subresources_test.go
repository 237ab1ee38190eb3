package frontend

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest/fake"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/scheme"
)

// Req: P-06
func TestChannelsAreReadInPages(t *testing.T) {
	have := ""
	client := answering(http.StatusOK, "application/json",
		`{"kind":"IOModuleChannels","apiVersion":"physical.fieldplane.dev/v1alpha1","items":[{"name":"a","address":"b"}]}`, &have)
	client.GroupVersion = physical.SchemeGroupVersion
	page, err := newChannelsReader(client)(context.Background(), "site-a", "mixer", physical.ChannelListOptions{
		Continue: "x y", Filter: "P*", Values: true,
	})
	require.NoError(t, err)
	assert.Len(t, page.Items, 1)
	assert.True(t, strings.HasSuffix(have, "/namespaces/site-a/iomodules/mixer/channels?continue=x+y&filter=P%2A&limit=1000&values=true"),
		have)
}

const uuid = "4c4c4544-004d-4b10-8056-b4c04f4a3133"

// answering returns a REST client with one fixed response. It stores the request in asked.
func answering(code int, contentType, body string, asked *string) *fake.RESTClient {
	return &fake.RESTClient{
		NegotiatedSerializer: scheme.Codecs.WithoutConversion(),
		GroupVersion:         v1alpha1.SchemeGroupVersion,
		Client: fake.CreateHTTPClient(func(req *http.Request) (*http.Response, error) {
			*asked = req.Method + " " + req.URL.RequestURI()
			return &http.Response{
				StatusCode: code, Header: http.Header{"Content-Type": {contentType}}, Body: io.NopCloser(bytes.NewBufferString(body)),
			}, nil
		}),
	}
}

// Req: T-15
func TestConfigurationIsReadFromSubresource(t *testing.T) {
	for diff, want := range map[bool]string{
		false: "/namespaces/site-a/talosmachines/" + uuid + "/config",
		true:  "/namespaces/site-a/talosmachines/" + uuid + "/config?diff=running",
	} {
		have := ""
		client := answering(http.StatusOK, "text/yaml; charset=utf-8", "machine: {}\n", &have)
		text, err := newConfigurationReader(client)(context.Background(), "site-a", uuid, diff)
		require.NoError(t, err)
		assert.Equal(t, "machine: {}\n", string(text))
		assert.True(t, strings.HasPrefix(have, "GET "), have)
		assert.True(t, strings.HasSuffix(have, want), "%s, %s", have, want)
	}
}

// Req: T-11, T-15
func TestConfigurationErrorsKeepServerMessage(t *testing.T) {
	const status = `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"%s","code":%d,"message":"render: ` +
		`machine role is not set","details":{"name":"a"}}`
	for _, test := range []struct {
		code   int
		reason metav1.StatusReason
	}{
		{http.StatusConflict, metav1.StatusReasonConflict},
		{http.StatusNotFound, metav1.StatusReasonNotFound},
		{http.StatusForbidden, metav1.StatusReasonForbidden},
		{http.StatusServiceUnavailable, metav1.StatusReasonServiceUnavailable},
	} {
		client := answering(test.code, "application/json", fmt.Sprintf(status, test.reason, test.code), new(string))
		_, err := newConfigurationReader(client)(context.Background(), "site-a", uuid, false)
		assert.Equal(t, test.reason, apierrors.ReasonForError(err), test.code)
		assert.EqualError(t, err, "render: machine role is not set", test.code)
		assert.False(t, NotServed(err), "%d: %v", test.code, err)
	}
	// Kubernetes 1.37 sends the first response for an unknown path, and 1.38 the second.
	for mediaType, body := range map[string]string{
		"text/plain":       "404 page not found",
		"application/json": `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"NotFound","code":404}`,
	} {
		_, err := newConfigurationReader(answering(http.StatusNotFound, mediaType, body, new(string)))(t.Context(), "site-a", uuid, false)
		assert.True(t, NotServed(err), "have %v, want an error for a path that is not served", err)
	}
}

// Req: I-05
func TestServerNamespaceIsThatOfTheAPIService(t *testing.T) {
	for _, test := range []struct {
		code       int
		body, want string
	}{
		{http.StatusOK, `{"kind":"APIService","spec":{"service":{"namespace":"plant","name":"fieldplane-apiserver"}}}`, "plant"},
		{http.StatusNotFound, `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"NotFound","code":404}`, ""},
	} {
		asked := ""
		have, err := newServerNamespaceReader(answering(test.code, "application/json", test.body, &asked))(t.Context())
		require.NoError(t, err)
		assert.Equal(t, test.want, have)
		assert.Equal(t, "GET /apis/apiregistration.k8s.io/v1/apiservices/"+PhysicalAPIService, asked)
	}
}
