package harness

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/controllers/physical/activeunits"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// Namespace creates a namespace for one test. Its objects are deleted after the test.
func (e *Env) Namespace(t testing.TB) string {
	t.Helper()
	name := fmt.Sprintf("site-%d", e.namespaces.Add(1))
	_, err := e.Host().CoreV1().Namespaces().Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}},
		metav1.CreateOptions{})
	require.NoError(t, err, "create namespace %s", name)
	t.Cleanup(func() { e.emptyNamespace(name) })
	return name
}

// DeleteNamespace deletes a namespace even if it has active Units. It does not wait until the deletion is complete.
func (e *Env) DeleteNamespace(name string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	host := e.Host().CoreV1()
	for {
		err := host.Namespaces().Delete(ctx, name, metav1.DeleteOptions{})
		if !apierrors.IsForbidden(err) {
			return err
		}
		// The server adds the namespace again whenever a Unit changes.
		forget := fmt.Appendf(nil, `{"data":{%q:null}}`, name)
		_, err = host.ConfigMaps(installation.Namespace).Patch(ctx, activeunits.ConfigMapName, types.MergePatchType, forget,
			metav1.PatchOptions{})
		if err != nil {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// emptyNamespace deletes fieldplane's objects and the pods in a namespace, and leaves it Terminating.
//
// The namespace controller would send hundreds of requests for that, more than most tests. It ignores a namespace
// without spec.finalizers, so it gets the namespace only if this function fails, for example without a server.
func (e *Env) emptyNamespace(name string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	namespaces := e.Host().CoreV1().Namespaces()
	namespace, err := namespaces.Get(ctx, name, metav1.GetOptions{})
	if err != nil || namespace.DeletionTimestamp != nil {
		return
	}
	namespace.ResourceVersion = ""
	ignored := namespace.DeepCopy()
	ignored.Finalizers = []string{"test.fieldplane.dev/kept"}
	ignored.Spec.Finalizers = nil
	_, _ = namespaces.Finalize(ctx, ignored, metav1.UpdateOptions{})
	// In a Terminating namespace, active Units need no unlock, and approved machines can be deleted.
	_ = e.DeleteNamespace(name)
	if err := e.deleteContents(ctx, name); err != nil {
		_, _ = namespaces.Finalize(ctx, namespace, metav1.UpdateOptions{})
	}
}

func (e *Env) deleteContents(ctx context.Context, namespace string) error {
	for _, group := range []struct {
		path      string
		resources []string
	}{
		{"/apis/physical.fieldplane.dev/v1alpha1",
			[]string{"units", "controlmodules", "iomodules", "controllers", "devicescans", "deviceprofiles"}},
		{"/apis/talos.fieldplane.dev/v1alpha1", []string{"talosclusters", "talosmachines"}},
		{"/apis/physical.fieldplane.dev/v1alpha1", []string{"alarms"}},
		{"/api/v1", []string{"pods"}},
	} {
		for _, resource := range group.resources {
			request := e.Host().CoreV1().RESTClient().Delete().AbsPath(group.path, "namespaces", namespace, resource)
			if err := request.MaxRetries(0).Do(ctx).Error(); err != nil {
				return err
			}
		}
	}
	return nil
}
