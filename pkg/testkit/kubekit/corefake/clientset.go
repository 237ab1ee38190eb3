// Package corefake is a fake clientset for the core and RBAC groups of Kubernetes. The fake clientset of client-go has all groups, which
// makes each test binary much slower to link. For code that needs a kubernetes.Interface, use package hostfake.
package corefake

import (
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes/scheme"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	fakecorev1 "k8s.io/client-go/kubernetes/typed/core/v1/fake"
	rbacv1client "k8s.io/client-go/kubernetes/typed/rbac/v1"
	fakerbacv1 "k8s.io/client-go/kubernetes/typed/rbac/v1/fake"
	clienttesting "k8s.io/client-go/testing"
)

// Clientset stores objects in memory, without defaults, validation or managed fields. It records all requests.
type Clientset struct {
	clienttesting.Fake
	tracker clienttesting.ObjectTracker
}

// New returns a clientset that has the given objects. It panics if it cannot store one.
func New(objects ...runtime.Object) *Clientset {
	c := &Clientset{tracker: clienttesting.NewObjectTracker(scheme.Scheme, scheme.Codecs.UniversalDecoder())}
	for _, object := range objects {
		utilruntime.Must(c.tracker.Add(object))
	}
	c.AddReactor("*", "*", clienttesting.ObjectReaction(c.tracker))
	c.AddWatchReactor("*", func(action clienttesting.Action) (bool, watch.Interface, error) {
		watcher, err := c.tracker.Watch(action.GetResource(), action.GetNamespace(), action.(clienttesting.WatchActionImpl).ListOptions)
		return true, watcher, err
	})
	return c
}

// Tracker returns the stored objects. Its calls bypass the reactors, and are not recorded.
func (c *Clientset) Tracker() clienttesting.ObjectTracker { return c.tracker }

// CoreV1 returns the client of the core group.
func (c *Clientset) CoreV1() corev1client.CoreV1Interface {
	return &fakecorev1.FakeCoreV1{Fake: &c.Fake}
}

// RbacV1 returns the client of the RBAC group.
func (c *Clientset) RbacV1() rbacv1client.RbacV1Interface {
	return &fakerbacv1.FakeRbacV1{Fake: &c.Fake}
}
