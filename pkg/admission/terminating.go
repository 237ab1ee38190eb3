package admission

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubeinformers "k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
)

// Namespaces reads the namespaces of the host cluster. Plugins must not guard the objects of a terminating namespace against deletion,
// otherwise it would never finish terminating.
type Namespaces struct {
	// Synced reports whether the informer has synced.
	Synced cache.InformerSynced

	host   kubernetes.Interface
	lister corelisters.NamespaceLister
}

// NewNamespaces adds the informer of namespaces to the factory.
func NewNamespaces(host kubernetes.Interface, informers kubeinformers.SharedInformerFactory) Namespaces {
	namespaces := informers.Core().V1().Namespaces()
	return Namespaces{Synced: namespaces.Informer().HasSynced, host: host, lister: namespaces.Lister()}
}

// IsTerminating reports whether the namespace is being deleted or no longer exists. Before it returns false, it reads the namespace live.
func (n *Namespaces) IsTerminating(ctx context.Context, name string) (bool, error) {
	if n.IsTerminatingCached(name) {
		return true, nil
	}
	namespace, err := n.host.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{})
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
