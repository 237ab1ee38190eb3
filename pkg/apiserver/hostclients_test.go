package apiserver

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	mutatingadmissionpolicy "k8s.io/apiserver/pkg/admission/plugin/policy/mutating"
	genericapiserver "k8s.io/apiserver/pkg/server"
	genericoptions "k8s.io/apiserver/pkg/server/options"
	"k8s.io/client-go/rest"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
)

// Req: R-01
func TestWatchesLeaveControllersTheirRateLimit(t *testing.T) {
	host := httptest.NewServer(http.NotFoundHandler())
	defer host.Close()
	settings := Settings{
		Host: &rest.Config{Host: host.URL, QPS: 0.001, Burst: 1}, Namespace: "fieldplane-system",
		Recommended: &genericoptions.RecommendedOptions{
			Admission: &genericoptions.AdmissionOptions{DisablePlugins: []string{mutatingadmissionpolicy.PluginName}},
		},
	}
	s := &Server{Client: fake.NewSimpleClientset(), index: &sharedindex.Index{}}
	require.NoError(t, s.connectHost(settings, &genericapiserver.RecommendedConfig{}))

	unit := &physical.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a"}, Status: physical.UnitStatus{RuntimePodName: "lost"}}
	require.ErrorContains(t, s.subresources(settings).Runtimes.FollowTags(t.Context(), unit, nil, nil), "no longer exists")
	assert.True(t, s.HostClient.CoreV1().RESTClient().GetRateLimiter().TryAccept())
}
