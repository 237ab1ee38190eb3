package admissiontest

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/corefake"
)

// NewNamespaces returns Namespaces with one namespace in the informer, and one in the host cluster. Each may be nil.
// If liveErr is set, reads from the host cluster fail.
func NewNamespaces(t *testing.T, informed, live *corev1.Namespace, liveErr error) lookup.Namespaces {
	t.Helper()
	host := corefake.New()
	if live != nil {
		host = corefake.New(live)
	}
	if liveErr != nil {
		host.PrependReactor("get", "namespaces", func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, liveErr })
	}
	informer := cache.NewSharedIndexInformer(&cache.ListWatch{}, &corev1.Namespace{}, 0, cache.Indexers{})
	if informed != nil {
		require.NoError(t, informer.GetIndexer().Add(informed))
	}
	return lookup.NewNamespaces(host.CoreV1().Namespaces(), informer)
}
