package fast

import (
	"errors"
	"strconv"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/hostfake"
)

// counter provides ids and resourceVersions.
type counter struct{ last atomic.Int64 }

func (c *counter) next() string { return strconv.FormatInt(c.last.Add(1), 10) }

// hostObjects adds UIDs, resourceVersions and the graceful deletion of pods to the fake API of the host cluster.
type hostObjects struct {
	clienttesting.ObjectTracker
	versions counter
}

func newHost() *hostfake.Clientset {
	host := hostfake.New()
	host.PrependReactor("*", "*", clienttesting.ObjectReaction(&hostObjects{ObjectTracker: host.Tracker()}))
	return host
}

func (h *hostObjects) Create(resource schema.GroupVersionResource, object runtime.Object, ns string, _ ...metav1.CreateOptions) error {
	metadata := object.(metav1.Object)
	metadata.SetResourceVersion(h.versions.next())
	metadata.SetUID(types.UID("uid-" + metadata.GetResourceVersion()))
	metadata.SetCreationTimestamp(metav1.Now().Rfc3339Copy())
	return h.ObjectTracker.Create(resource, object, ns)
}

func (h *hostObjects) Update(resource schema.GroupVersionResource, object runtime.Object, ns string, _ ...metav1.UpdateOptions) error {
	metadata := object.(metav1.Object)
	stored, err := h.Get(resource, ns, metadata.GetName())
	if err != nil {
		return err
	}
	if version := metadata.GetResourceVersion(); version != "" && version != stored.(metav1.Object).GetResourceVersion() {
		return apierrors.NewConflict(resource.GroupResource(), metadata.GetName(), errors.New("the object has changed"))
	}
	metadata.SetResourceVersion(h.versions.next())
	return h.ObjectTracker.Update(resource, object, ns)
}

func (h *hostObjects) Patch(resource schema.GroupVersionResource, object runtime.Object, ns string, _ ...metav1.PatchOptions) error {
	return h.Update(resource, object, ns)
}

func (h *hostObjects) Delete(resource schema.GroupVersionResource, ns, name string, all ...metav1.DeleteOptions) error {
	options := all[0]
	stored, err := h.Get(resource, ns, name)
	if err != nil {
		return err
	}
	if want := options.Preconditions; want != nil && want.UID != nil && *want.UID != stored.(metav1.Object).GetUID() {
		return apierrors.NewConflict(resource.GroupResource(), name, errors.New("the object has another UID"))
	}
	pod, isPod := stored.(*corev1.Pod)
	if !isPod || pod.Spec.NodeName == "" || ptr.Deref(options.GracePeriodSeconds, 1) == 0 {
		return h.ObjectTracker.Delete(resource, ns, name)
	}
	if pod.DeletionTimestamp != nil {
		return nil
	}
	grace := ptr.Deref(options.GracePeriodSeconds, *pod.Spec.TerminationGracePeriodSeconds)
	pod.DeletionGracePeriodSeconds = &grace
	pod.DeletionTimestamp = &metav1.Time{Time: time.Now().Add(time.Duration(grace) * time.Second)}
	return h.Update(resource, pod, ns)
}
