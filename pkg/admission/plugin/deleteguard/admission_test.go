package deleteguard

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

const namespace = admissiontest.Namespace

func activeNamespace() *corev1.Namespace {
	return &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}
}

func terminatingNamespace() *corev1.Namespace {
	ns := activeNamespace()
	ns.DeletionTimestamp = new(metav1.NewTime(time.Unix(0, 0)))
	return ns
}

// deletionPlant contains the objects that the plugin can read.
type deletionPlant struct {
	informed *corev1.Namespace // what the informer shows
	unsynced bool              // the informer has not synced
	live     *corev1.Namespace // what is stored
	liveErr  error
	machines []runtime.Object
	listErr  error
}

func (p deletionPlant) plugin(t *testing.T) (*Plugin, *fake.Clientset) {
	t.Helper()
	client := fake.NewSimpleClientset(p.machines...)
	if p.listErr != nil {
		client.PrependReactor("list", "talosmachines", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, p.listErr
		})
	}
	guard := New(client, admissiontest.NewNamespaces(t, p.informed, p.live, p.liveErr))
	guard.Synced = func() bool { return !p.unsynced }
	return guard, client
}

func deletion(old runtime.Object, resource, name string, dryRun bool) admission.Attributes {
	group := talos.GroupName
	if resource == "deviceprofiles" {
		group = physical.GroupName
	}
	return admission.NewAttributesRecord(nil, old, schema.GroupVersionKind{}, namespace, name,
		schema.GroupVersionResource{Group: group, Version: "v1alpha1", Resource: resource}, "", admission.Delete, &metav1.DeleteOptions{},
		dryRun, nil)
}

// The test covers every guarded object in every state of its namespace, by delete and deletecollection, with and without dry run.
//
// Req: T-17, F-05
func TestDeleteOfObjectsInUseIsRefused(t *testing.T) {
	machine := func(approved *bool) runtime.Object {
		return &talos.TalosMachine{
			ObjectMeta: metav1.ObjectMeta{Name: "x", Namespace: namespace}, Spec: talos.TalosMachineSpec{Approved: approved},
		}
	}
	member := machine(new(true)).(*talos.TalosMachine)
	member.Status.Configuration = &talos.MachineConfiguration{AppliedAt: &metav1.Time{}}
	cluster := &talos.TalosCluster{ObjectMeta: metav1.ObjectMeta{Name: "x", Namespace: namespace}}
	served := func(namespace, name, cluster string, approved *bool) runtime.Object {
		return &talos.TalosMachine{ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: namespace},
			Spec: talos.TalosMachineSpec{ClusterRef: talos.ClusterReference{Name: cluster}, Approved: approved}}
	}

	profile := &physical.DeviceProfile{ObjectMeta: metav1.ObjectMeta{Name: "x", Namespace: namespace}}
	metered := func(namespace, name, profile string) runtime.Object {
		module := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: namespace}}
		if profile != "" {
			module.Spec.ProfileRef = &physical.DeviceProfileReference{Name: profile}
		}
		return module
	}

	objects := []struct {
		name     string
		resource string
		old      runtime.Object
		machines []runtime.Object
		listErr  error
		code     int32 // in a namespace that stays
	}{
		{name: "approved machine", resource: "talosmachines", old: machine(new(true)), code: http.StatusForbidden},
		{name: "member of a cluster", resource: "talosmachines", old: member, code: http.StatusForbidden},
		{name: "machine with approved: false", resource: "talosmachines", old: machine(new(false)), code: http.StatusOK},
		{name: "machine without spec.approved", resource: "talosmachines", old: machine(nil), code: http.StatusOK},
		{name: "cluster without machines", resource: "talosclusters", old: cluster, code: http.StatusOK},
		{
			name: "cluster with unapproved machines", resource: "talosclusters", old: cluster,
			machines: []runtime.Object{served(namespace, "m1", "x", nil), served(namespace, "m2", "x", new(false))}, code: http.StatusOK,
		},
		{
			name: "approved machines of other clusters", resource: "talosclusters", old: cluster,
			machines: []runtime.Object{served(namespace, "m1", "y", new(true)), served("site-b", "m2", "x", new(true))},
			code:     http.StatusOK,
		},
		{
			name: "cluster with an approved machine", resource: "talosclusters", old: cluster,
			machines: []runtime.Object{served(namespace, "m1", "x", nil), served(namespace, "m2", "x", new(true))},
			code:     http.StatusForbidden,
		},
		{name: "cluster with many approved machines", resource: "talosclusters", old: cluster, machines: []runtime.Object{
			served(namespace, "m5", "x", new(true)), served(namespace, "m4", "x", new(true)),
			served(namespace, "m2", "x", new(true)), served(namespace, "m1", "x", new(true)),
		}, code: http.StatusForbidden},
		{
			name: "profile without users", resource: "deviceprofiles", old: profile,
			machines: []runtime.Object{metered(namespace, "m1", "other"), metered(namespace, "m2", ""), metered("site-b", "m3", "x")},
			code:     http.StatusOK,
		},
		{
			name: "profile in use", resource: "deviceprofiles", old: profile,
			machines: []runtime.Object{metered(namespace, "m1", "x"), metered(namespace, "m2", "other")}, code: http.StatusForbidden,
		},
		{
			name: "machines that cannot be listed", resource: "talosclusters", old: cluster, listErr: errors.New("etcd is away"),
			code: http.StatusServiceUnavailable,
		},
	}
	namespaces := []struct {
		name  string
		plant deletionPlant
		going bool
		fails bool // the namespace cannot be read
	}{
		{"active namespace", deletionPlant{informed: activeNamespace(), live: activeNamespace()}, false, false},
		{"terminating namespace", deletionPlant{informed: terminatingNamespace(), live: terminatingNamespace()}, true, false},
		{"terminating namespace, outdated informer", deletionPlant{informed: activeNamespace(), live: terminatingNamespace()}, true, false},
		{"deleted namespace, outdated informer", deletionPlant{informed: activeNamespace()}, true, false},
		{"deleted namespace", deletionPlant{}, true, false},
		{"active namespace, informer not synced", deletionPlant{unsynced: true, live: activeNamespace()}, false, false},
		{"unreadable namespace", deletionPlant{informed: activeNamespace(), liveErr: errors.New("host is away")}, false, true},
	}

	for _, o := range objects {
		for _, n := range namespaces {
			for _, name := range []string{"x", ""} { // deletecollection has no name
				for _, dryRun := range []bool{false, true} {
					t.Run(fmt.Sprintf("%s/%s/name=%q/dryRun=%v", o.name, n.name, name, dryRun), func(t *testing.T) {
						p := n.plant
						p.machines = o.machines
						p.listErr = o.listErr
						guard, _ := p.plugin(t)
						err := guard.Validate(context.Background(), deletion(o.old, o.resource, name, dryRun), nil)

						want := o.code
						switch {
						case want == http.StatusForbidden && n.going:
							want = http.StatusOK
						case want == http.StatusForbidden && n.fails:
							want = http.StatusServiceUnavailable
						case want == http.StatusServiceUnavailable && n.going && p.informed != nil && p.informed.DeletionTimestamp != nil:
							want = http.StatusOK // nothing needs to be listed
						}
						require.Equal(t, want, admissiontest.Code(err), err)
						if err != nil && n.name == "active namespace" && !dryRun {
							golden.Record(t, err.Error())
						}
					})
				}
			}
		}
	}
}

// An informer may lack the latest approval. Therefore the plugin lists the machines live, with a field selector.
//
// Req: T-17
func TestApprovedMachinesAreListedLive(t *testing.T) {
	guard, client := deletionPlant{informed: activeNamespace(), live: activeNamespace()}.plugin(t)
	cluster := &talos.TalosCluster{ObjectMeta: metav1.ObjectMeta{Name: "c1", Namespace: namespace}}
	require.NoError(t, guard.Validate(context.Background(), deletion(cluster, "talosclusters", "c1", false), nil))
	actions := client.Actions()
	require.Len(t, actions, 1)
	list, ok := actions[0].(clienttesting.ListActionImpl)
	require.True(t, ok)
	assert.Equal(t, namespace, list.GetNamespace())
	assert.Equal(t, "spec.approved=true,spec.clusterRef.name=c1", list.GetListRestrictions().Fields.String())
}

func TestDeleteGuardRefusesOnlyUnexpectedObjects(t *testing.T) {
	guard, _ := deletionPlant{informed: activeNamespace(), live: activeNamespace()}.plugin(t)
	assert.NoError(t, guard.Validate(context.Background(), deletion(&metav1.Status{}, "others", "x", false), nil), "another resource")
	for _, resource := range []string{"talosmachines", "talosclusters"} {
		for _, old := range []runtime.Object{nil, &metav1.Status{}} {
			err := guard.Validate(context.Background(), deletion(old, resource, "x", false), nil)
			assert.True(t, apierrors.IsInternalError(err), "%s with %T: have %v", resource, old, err)
		}
	}
}

// Req: L-03
func TestMachineInOperationCannotBeDeleted(t *testing.T) {
	guard, _ := deletionPlant{informed: activeNamespace(), live: activeNamespace(), machines: []runtime.Object{
		&talos.TalosCluster{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "c"}},
	}}.plugin(t)
	remove := func(cluster string, step talos.OperationStep) error {
		return guard.Validate(t.Context(), deletion(&talos.TalosMachine{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "x"},
			Spec:       talos.TalosMachineSpec{ClusterRef: talos.ClusterReference{Name: cluster}},
			Status:     talos.TalosMachineStatus{Operation: &talos.MachineOperation{Type: talos.OperationUpgrade, Step: step}},
		}, "talosmachines", "x", false), nil)
	}
	err := remove("c", talos.StepDraining)
	require.True(t, apierrors.IsForbidden(err), err)
	golden.Record(t, err.Error())
	assert.NoError(t, remove("c", talos.StepFailed))
	assert.NoError(t, remove("deleted", talos.StepDraining))
}
