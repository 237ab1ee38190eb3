package lookup

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
)

// Namespaces reads the namespaces of the host cluster. Plugins must not guard the objects of a terminating namespace against deletion,
// otherwise it would never finish terminating.
type Namespaces struct {
	// Synced reports whether the informer has synced.
	Synced cache.InformerSynced

	client corev1client.NamespaceInterface
	lister corelisters.NamespaceLister
}

// NewNamespaces returns the Namespaces of a client and its informer of namespaces.
func NewNamespaces(client corev1client.NamespaceInterface, informer cache.SharedIndexInformer) Namespaces {
	return Namespaces{Synced: informer.HasSynced, client: client, lister: corelisters.NewNamespaceLister(informer.GetIndexer())}
}

// IsTerminating reports whether the namespace is being deleted or no longer exists. Before it returns false, it reads the namespace live.
func (n *Namespaces) IsTerminating(ctx context.Context, name string) (bool, error) {
	if n.IsTerminatingCached(name) {
		return true, nil
	}
	namespace, err := n.client.Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return true, nil
	case err != nil:
		return false, err
	}
	return namespace.DeletionTimestamp != nil, nil
}

// IsTerminatingCached reports whether the namespace is being deleted according to the informer.
func (n *Namespaces) IsTerminatingCached(name string) bool {
	if !n.Synced() {
		return false
	}
	namespace, err := n.lister.Get(name)
	return err == nil && namespace.DeletionTimestamp != nil
}
