package admissiontest

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	corefake "k8s.io/client-go/kubernetes/typed/core/v1/fake"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
)

// NewHost returns a fake of the host cluster's core API group. The fake of all groups would slow down the linker.
func NewHost(t *testing.T, objects ...runtime.Object) *corefake.FakeCoreV1 {
	t.Helper()
	tracker := clienttesting.NewObjectTracker(scheme.Scheme, scheme.Codecs.UniversalDecoder())
	for _, object := range objects {
		require.NoError(t, tracker.Add(object))
	}
	host := &corefake.FakeCoreV1{Fake: &clienttesting.Fake{}}
	host.AddReactor("*", "*", clienttesting.ObjectReaction(tracker))
	return host
}

// NewNamespaces returns Namespaces with one namespace in the informer, and one in the host cluster. Each may be nil.
// If liveErr is set, reads from the host cluster fail.
func NewNamespaces(t *testing.T, informed, live *corev1.Namespace, liveErr error) lookup.Namespaces {
	t.Helper()
	host := NewHost(t)
	if live != nil {
		host = NewHost(t, live)
	}
	if liveErr != nil {
		host.PrependReactor("get", "namespaces", func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, liveErr })
	}
	informer := cache.NewSharedIndexInformer(&cache.ListWatch{}, &corev1.Namespace{}, 0, cache.Indexers{})
	if informed != nil {
		require.NoError(t, informer.GetIndexer().Add(informed))
	}
	return lookup.NewNamespaces(host.Namespaces(), informer)
}
