package sandbox

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	core "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physical "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
)

const (
	// label marks the namespaces of the sandbox. Cluster changes no others, and policy.yaml protects them.
	label = "demo.fieldplane.dev/simulated"
	// waitLimit limits each wait for the cluster.
	waitLimit = 2 * time.Minute
)

// Cluster is the cluster of the demo.
type Cluster struct {
	namespaces core.NamespaceInterface
	objects    physical.PhysicalV1alpha1Interface
}

// NewCluster returns a client that does not connect yet. config is that of an administrator.
func NewCluster(config *rest.Config) (Cluster, error) {
	config = rest.CopyConfig(config)
	config.Impersonate = rest.ImpersonationConfig{UserName: userName, Groups: []string{user.SystemPrivilegedGroup}}
	config.QPS = -1
	config.Timeout = waitLimit
	// The validation of the files has shown the warnings already.
	config.WarningHandler = rest.NoWarnings{}
	host, err := core.NewForConfig(config)
	if err != nil {
		return Cluster{}, err
	}
	objects, err := physical.NewForConfig(config)
	return Cluster{host.Namespaces(), objects}, err
}

// Create creates the namespaces and objects of Sandbox.Sites, and waits until they are ready.
func (c Cluster) Create(ctx context.Context, sites []*Site) error {
	for _, site := range sites {
		if err := c.createSite(ctx, site); err != nil {
			return err
		}
	}
	for _, site := range sites {
		if err := retry(ctx, func() error { return c.checkReady(ctx, site.Namespace) }); err != nil {
			return fmt.Errorf("%w. See: kubectl fieldplane status -n %s", err, site.Namespace)
		}
	}
	return nil
}

func (c Cluster) createSite(ctx context.Context, site *Site) error {
	name := site.Namespace
	err := create(ctx, c.namespaces.Create, &corev1.Namespace{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{label: "true"}},
	})
	if apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("namespace %s exists, and plant has not created it: move your objects elsewhere, and delete it", name)
	}
	if err != nil {
		return err
	}
	if slices.ContainsFunc(site.IOModules, func(m *v1alpha1.IOModule) bool { return m.Spec.ControllerRef != nil }) {
		controller := &v1alpha1.Controller{
			ObjectMeta: metav1.ObjectMeta{Name: simulatedController}, Spec: v1alpha1.ControllerSpec{Simulation: true},
		}
		if err := create(ctx, c.objects.Controllers(name).Create, controller); err != nil {
			return err
		}
	}
	if err := create(ctx, c.objects.DeviceProfiles(name).Create, site.Profiles...); err != nil {
		return err
	}
	if err := create(ctx, c.objects.IOModules(name).Create, site.IOModules...); err != nil {
		return err
	}
	if err := create(ctx, c.objects.ControlModules(name).Create, site.ControlModules...); err != nil {
		return err
	}
	return create(ctx, c.objects.Units(name).Create, site.Units...)
}

func create[T metav1.Object](ctx context.Context, send func(context.Context, T, metav1.CreateOptions) (T, error), objects ...T) error {
	for _, object := range objects {
		if _, err := send(ctx, object, metav1.CreateOptions{}); err != nil {
			return fmt.Errorf("create %s %s: %w", reflect.TypeOf(object).Elem().Name(), object.GetName(), err)
		}
	}
	return nil
}

func (c Cluster) checkReady(ctx context.Context, namespace string) error {
	modules, err := c.objects.IOModules(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, module := range modules.Items {
		if module.Status.State != v1alpha1.ModuleOnline {
			return fmt.Errorf("IOModule %s is not Online", module.Name)
		}
	}
	units, err := c.objects.Units(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, unit := range units.Items {
		ready := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionReady)
		if ready == nil {
			return fmt.Errorf("the Unit %s has no status", unit.Name)
		}
		if ready.Status != metav1.ConditionTrue {
			return fmt.Errorf("the Unit %s is not Ready: %s", unit.Name, ready.Message)
		}
	}
	return nil
}

// Delete deletes the namespaces of the sandbox, and waits until they are gone.
func (c Cluster) Delete(ctx context.Context) error {
	return retry(ctx, func() error {
		namespaces, err := c.namespaces.List(ctx, metav1.ListOptions{LabelSelector: label})
		if err != nil || len(namespaces.Items) == 0 {
			return err
		}
		for _, namespace := range namespaces.Items {
			if err := c.deleteNamespace(ctx, namespace.Name); err != nil {
				return err
			}
		}
		return fmt.Errorf("the previous simulation does not end. See: kubectl describe namespace %s", namespaces.Items[0].Name)
	})
}

// deleteNamespace deletes the Units of a namespace in any state, or the namespace if it has none.
func (c Cluster) deleteNamespace(ctx context.Context, name string) error {
	units := c.objects.Units(name)
	all, err := units.List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	if len(all.Items) == 0 {
		return c.namespaces.Delete(ctx, name, metav1.DeleteOptions{})
	}
	unlock := &v1alpha1.OverrideRequest{Spec: v1alpha1.OverrideRequestSpec{
		Type: v1alpha1.OverrideUnlock, Duration: &metav1.Duration{Duration: waitLimit}, Reason: "end of the simulation",
	}}
	for _, unit := range all.Items {
		if unit.DeletionTimestamp != nil {
			continue
		}
		if _, err := units.Override(ctx, unit.Name, unlock, metav1.CreateOptions{}); err != nil {
			return err
		}
		if err := units.Delete(ctx, unit.Name, metav1.DeleteOptions{}); err != nil {
			return err
		}
	}
	return nil
}

// retry repeats try until it succeeds. After waitLimit, it returns the last error.
func retry(ctx context.Context, try func() error) error {
	for limit := time.Now().Add(waitLimit); ; {
		if err := try(); err == nil || time.Now().After(limit) {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(250 * time.Millisecond):
		}
	}
}
