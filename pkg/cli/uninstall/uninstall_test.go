package uninstall

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/metadata/fake"
	clienttesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

const own = "fieldplane-system"

// object returns the metadata of an object. The labels are pairs of key and value.
func object(apiVersion, kind, namespace, name string, labels ...string) *metav1.PartialObjectMetadata {
	o := &metav1.PartialObjectMetadata{
		TypeMeta: metav1.TypeMeta{APIVersion: apiVersion, Kind: kind}, ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
	}
	for i := 0; i < len(labels); i += 2 {
		metav1.SetMetaDataLabel(&o.ObjectMeta, labels[i], labels[i+1])
	}
	return o
}

// manifests returns the objects of both installations.
func manifests(t *testing.T) (objects []runtime.Object) {
	t.Helper()
	files, err := filepath.Glob("../../../artifacts/deploy/base/*.yaml")
	require.NoError(t, err)
	for _, file := range append(files, "../../../artifacts/deploy/ha/poddisruptionbudget.yaml") {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		if filepath.Base(file) == "kustomization.yaml" {
			continue
		}
		for manifest := range strings.SplitSeq(string(text), "\n---\n") {
			o := &metav1.PartialObjectMetadata{}
			require.NoError(t, yaml.Unmarshal([]byte(manifest), o))
			objects = append(objects, o)
		}
	}
	return objects
}

// cluster is a fake cluster with fieldplane.
type cluster struct {
	*plugintest.Session
	objects *fake.FakeMetadataClient
}

func newCluster(t *testing.T, objects []runtime.Object, ours ...runtime.Object) cluster {
	t.Helper()
	scheme := runtime.NewScheme()
	require.NoError(t, metav1.AddMetaToScheme(scheme))
	c := cluster{
		Session: plugintest.NewSession(
			plugintest.Root(func(env connection.Environment) []*cobra.Command { return []*cobra.Command{NewCommand(env)} }), ours...),
		objects: fake.NewSimpleMetadataClient(scheme, objects...),
	}
	c.Session.Objects = c.objects
	// The fake ignores field selectors.
	c.objects.PrependReactor("list", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
		_, found, err := clienttesting.ObjectReaction(c.objects.Tracker())(action)
		list := found.(*metav1.List)
		selector := action.(clienttesting.ListAction).GetListRestrictions().Fields
		if err == nil && !selector.Empty() {
			list.Items = slices.DeleteFunc(list.Items, func(item runtime.RawExtension) bool {
				return !selector.Matches(fields.Set{"metadata.name": item.Object.(*metav1.PartialObjectMetadata).Name})
			})
		}
		return true, list, err
	})
	return c
}

// fail makes a request fail, counted from 1.
func (c cluster) fail(verb string, number int) {
	count := 0
	c.objects.PrependReactor(verb, "*", func(clienttesting.Action) (bool, runtime.Object, error) {
		count++
		return count == number, nil, errors.New("interrupted")
	})
}

// left returns the kinds and names of the objects that are left.
func (c cluster) left(t *testing.T, objects []runtime.Object) []string {
	t.Helper()
	var left []string
	for _, o := range objects {
		o := o.(*metav1.PartialObjectMetadata)
		gvr, _ := meta.UnsafeGuessKindToResource(o.GroupVersionKind())
		_, err := c.objects.Tracker().Get(gvr, o.Namespace, o.Name)
		if err == nil {
			left = append(left, o.Kind+" "+o.Name)
		} else if !apierrors.IsNotFound(err) {
			t.Fatal(err)
		}
	}
	slices.Sort(left)
	return left
}

// apiService returns an APIService as the server creates it.
func apiService() runtime.Object {
	return object("apiregistration.k8s.io/v1", "APIService", "", frontend.PhysicalAPIService, "app.kubernetes.io/part-of", "fieldplane")
}

// installed returns everything that an installation with one site has.
func installed(t *testing.T) []runtime.Object {
	t.Helper()
	managed := []string{"app.kubernetes.io/managed-by", "fieldplane"}
	probe := append([]string{"app.kubernetes.io/name", "io-probe"}, managed...)
	unit := append([]string{"app.kubernetes.io/name", "unit-runtime"}, managed...)
	console := []string{"app.kubernetes.io/name", "fieldplane-console", "app.kubernetes.io/part-of", "fieldplane"}
	return append(manifests(t),
		apiService(),
		object("v1", "Pod", own, "fieldplane-apiserver-x", "app.kubernetes.io/name", "fieldplane-apiserver"),
		object("v1", "ConfigMap", own, "fieldplane-installation", "app.kubernetes.io/part-of", "fieldplane"),
		object("v1", "ConfigMap", own, activeUnits, "app.kubernetes.io/part-of", "fieldplane"),
		object("v1", "Secret", own, "fieldplane-apiserver-tls", managed...),
		object("coordination.k8s.io/v1", "Lease", own, "fieldplane-apiserver"),
		object("v1", "Pod", "site", "network-io-probe", probe...),
		object("v1", "ConfigMap", "site", "network-io-probe", probe...),
		object("v1", "Pod", "site", "unit-runtime-mixer", unit...),
		object("v1", "ConfigMap", "site", "unit-runtime-mixer", unit...),
		object("policy/v1", "PodDisruptionBudget", "site", "unit-runtime-mixer", unit...),
		object("v1", "Secret", "site", "fieldplane-tls", managed...),
		object("v1", "Secret", "site", "fieldplane-pull", managed...),
		object("v1", "Secret", "site", "fieldplane-client-certificate", managed...),
		object("v1", "ConfigMap", "site", "fieldplane-client-certificate", managed...),
		object("apps/v1", "Deployment", own, "fieldplane-console", console...),
		object("policy/v1", "PodDisruptionBudget", own, "fieldplane-console", console...),
		object("v1", "Service", own, "fieldplane-console", console...),
		object("networking.k8s.io/v1", "Ingress", own, "fieldplane-console", console...),
		object("networking.k8s.io/v1", "NetworkPolicy", own, "fieldplane-console", console...),
		object("v1", "Secret", own, "fieldplane-console-generated-tls", console...),
		// These belong to users.
		object("v1", "Secret", own, "users-bundle"),
		object("v1", "Secret", "site", "fieldplane-device-credentials"),
		object("v1", "Pod", "site", "users-pod", "app.kubernetes.io/name", "io-probe"),
	)
}

var alwaysKept = []string{
	"Namespace fieldplane-system", "Pod users-pod", "Secret fieldplane-device-credentials", "Secret users-bundle",
	"ValidatingAdmissionPolicy " + activeUnits, "ValidatingAdmissionPolicyBinding " + activeUnits,
}

// Req: I-05
func TestUninstallLeavesOnlyWhatUsersMade(t *testing.T) {
	for args, data := range map[string][]string{
		"--yes":               {"PersistentVolumeClaim fieldplane-apiserver", "Secret fieldplane-client-certificate"},
		"--yes --delete-data": nil,
	} {
		t.Run(args, func(t *testing.T) {
			objects := installed(t)
			c := newCluster(t, objects)
			c.Run(t, append([]string{"uninstall"}, strings.Fields(args)...)...).WantOK(t)
			assert.ElementsMatch(t, slices.Concat(alwaysKept, data), c.left(t, objects))
		})
	}
}

// An APIService without a server keeps namespaces from being deleted. A server would create probes and runtimes again.
//
// Req: I-05
func TestAPIServicesGoFirstAndFieldPodsAfterTheServer(t *testing.T) {
	c := newCluster(t, installed(t))
	c.RunUnrecorded("uninstall", "--yes").WantOK(t)
	var order []string
	for _, action := range c.objects.Actions() {
		if deletion, ok := action.(clienttesting.DeleteAction); ok {
			order = append(order, deletion.GetResource().Resource+" "+deletion.GetName())
		}
	}
	var have []int
	for _, name := range []string{
		"apiservices v1alpha1.physical.fieldplane.dev", "deployments fieldplane-apiserver", "pods fieldplane-apiserver-x",
		"pods unit-runtime-mixer", "configmaps " + activeUnits,
	} {
		have = append(have, slices.Index(order, name))
	}
	assert.NotContains(t, have, -1, "%q", order)
	assert.True(t, slices.IsSorted(have), have)
}

// Req: I-05
//
//test:extended
func TestUninstallContinuesAfterEachInterruption(t *testing.T) {
	for _, verb := range []string{"list", "delete"} {
		number := 1
		for ; ; number++ {
			objects := installed(t)
			c := newCluster(t, objects)
			c.fail(verb, number)
			if c.RunUnrecorded("uninstall", "--yes", "--delete-data"); c.Code == 0 {
				break
			}
			c.RunUnrecorded("uninstall", "--yes", "--delete-data").WantOK(t)
			assert.Equal(t, alwaysKept, c.left(t, objects), "%s %d failed", verb, number)
		}
		assert.GreaterOrEqual(t, number, 20, verb)
	}
}

func unit(name string, state physical.UnitState) *physical.Unit {
	return &physical.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: "site", Name: name}, Status: physical.UnitStatus{State: state}}
}

// Req: I-05, A-13
func TestUninstallRefusesWhileUnitsAreNotAtRest(t *testing.T) {
	notSafe := unit("mixer", physical.UnitStopped)
	notSafe.Status.FailedStop = &physical.FailedStop{}
	slowing := unit("mixer", physical.UnitStopped)
	slowing.Spec.SafeWhen = []physical.TagCondition{{Tag: "drive/speed", Below: new(1.)}}
	slowing.Status.Conditions = []metav1.Condition{{Type: physical.ConditionSafeState, Status: metav1.ConditionUnknown}}
	owing := unit("mixer", physical.UnitIdle)
	owing.Status.OutOfService = []physical.DeviceOutOfService{{Name: "pump", PendingStop: physical.PendingStopPending}}
	away := apierrors.NewServiceUnavailable("no server")
	for _, tc := range []struct {
		name   string
		units  []runtime.Object
		away   error
		listed map[string]string
		args   []string
	}{
		{name: "running", units: []runtime.Object{unit("mixer", physical.UnitRunning), unit("press", physical.UnitIdle)}},
		{name: "stopped, but not safe", units: []runtime.Object{notSafe}},
		{name: "stopped, but not safe yet", units: []runtime.Object{slowing}},
		{name: "idle, with a pending stop", units: []runtime.Object{owing}},
		{name: "held, with --delete-data", units: []runtime.Object{unit("mixer", physical.UnitHeld)}, args: []string{"--delete-data"}},
		{name: "running, and the server is away", away: away, listed: map[string]string{"site": "mixer, press"}},
		{name: "units that the user may not list", away: apierrors.NewForbidden(schema.GroupResource{Resource: "units"}, "", nil)},
		{name: "server in another namespace", args: []string{"--server-namespace=other"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t, installed(t), tc.units...)
			if tc.away != nil {
				c.Deny("units", tc.away)
			}
			if tc.listed != nil {
				err := c.Core.Tracker().Add(&corev1.ConfigMap{
					ObjectMeta: metav1.ObjectMeta{Namespace: own, Name: activeUnits}, Data: tc.listed,
				})
				require.NoError(t, err)
			}
			c.Run(t, append([]string{"uninstall", "--yes"}, tc.args...)...).WantRefused(t)
			for _, action := range c.objects.Actions() {
				assert.NotEqual(t, "delete", action.GetVerb(), "have %v, want no change", action)
			}
		})
	}
}

// Req: I-05
func TestUninstallAsksFirst(t *testing.T) {
	c := newCluster(t, installed(t))
	c.Input = "n\n"
	c.Run(t, "uninstall", "--delete-data").WantRefused(t)
	c.Input = "y\n"
	c.Run(t, "uninstall", "--delete-data").WantOK(t)
}

// The store may be an etcd that is not deleted.
//
// Req: I-05
func TestDeleteDataDeletesTheObjectsOfTheServer(t *testing.T) {
	ours := []runtime.Object{
		object("physical.fieldplane.dev/v1alpha1", "Unit", "site", "mixer"),
		object("physical.fieldplane.dev/v1alpha1", "IOModule", "site", "drive"),
		object("physical.fieldplane.dev/v1alpha1", "ControlModule", "site", "drive"),
		object("physical.fieldplane.dev/v1alpha1", "Controller", "site", "edge"),
		object("talos.fieldplane.dev/v1alpha1", "TalosCluster", "site", "plant"),
		object("talos.fieldplane.dev/v1alpha1", "TalosMachine", "site", "m"),
	}
	approved := &talos.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site", Name: "m"}, Spec: talos.TalosMachineSpec{Approved: new(true)},
	}
	for _, served := range []bool{true, false} {
		c := newCluster(t, append(installed(t), ours...), approved)
		if !served {
			c.Deny("units", apierrors.NewServiceUnavailable("no server"))
		}
		c.Run(t, "uninstall", "--yes", "--delete-data").WantOK(t)
		machine, err := c.Client.TalosV1alpha1().TalosMachines("site").Get(t.Context(), "m", metav1.GetOptions{})
		require.NoError(t, err)
		left := c.left(t, ours)
		gone := len(left) == 0 && !*machine.Spec.Approved
		assert.Equal(t, served, gone)
	}
}

// Req: I-05
func TestPodOfLostNodeIsDeletedByForce(t *testing.T) {
	objects := installed(t)
	c := newCluster(t, objects)
	begin := c.Clock.Now()
	pods := schema.GroupVersionResource{Version: "v1", Resource: "pods"}
	c.objects.PrependReactor("delete", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
		deletion := action.(clienttesting.DeleteActionImpl)
		if deletion.Name != "unit-runtime-mixer" || deletion.DeleteOptions.GracePeriodSeconds != nil {
			return false, nil, nil
		}
		found, err := c.objects.Tracker().Get(pods, "site", deletion.Name)
		if err != nil {
			return true, nil, err
		}
		pod := found.(*metav1.PartialObjectMetadata).DeepCopy()
		pod.DeletionTimestamp = &metav1.Time{Time: c.Clock.Now().Add(40 * time.Second)}
		return true, nil, c.objects.Tracker().Update(pods, pod, "site")
	})
	c.Run(t, "uninstall", "--yes").WantOK(t)
	assert.NotContains(t, c.left(t, objects), "Pod unit-runtime-mixer")
	assert.GreaterOrEqual(t, c.Clock.Since(begin), 40*time.Second+forceAfter, "want the grace period to pass first")
}

// Req: I-05
func TestAPIServiceOfEndingServerIsDeleted(t *testing.T) {
	c := newCluster(t, installed(t))
	c.objects.PrependReactor("delete", "deployments", func(action clienttesting.Action) (bool, runtime.Object, error) {
		if action.(clienttesting.DeleteAction).GetName() != server {
			return false, nil, nil
		}
		err := c.objects.Tracker().Add(apiService())
		return err != nil, nil, err
	})
	c.RunUnrecorded("uninstall", "--yes").WantOK(t)
	assert.Empty(t, c.left(t, []runtime.Object{apiService()}))
}

// Req: I-05, I-11
func TestUnregisteredServerIsFoundByItsDeployment(t *testing.T) {
	c := newCluster(t, installed(t))
	c.Unregistered = true
	c.Run(t, "uninstall", "--yes", "--server-namespace=other").WantRefused(t)
}
