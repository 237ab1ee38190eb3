package nodetaints

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	kubefake "k8s.io/client-go/kubernetes/fake"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
)

const (
	namespace = "site-a"
	uuid      = "6f7a1c52-3b1e-4d8f-9a60-0cc47ab01056"
)

var (
	bundleYAML = sync.OnceValues(rendertest.GenerateBundle)
	errSilent  = errors.New("no answer")
)

func TestMain(m *testing.M) {
	// The watch of the fake clientset panics if more events than this wait.
	watch.DefaultChanSize = 1 << 12
	os.Exit(m.Run())
}

// managedCluster is the Kubernetes API of the workers. Unlike the fake clientset, it checks the resourceVersion of a patch.
type managedCluster struct {
	mu       sync.Mutex
	nodes    []corev1.Node
	version  int
	requests int
	// listErr fails each list, and patchErr each patch before it is stored. lostAnswer fails it afterwards.
	listErr, patchErr, lostAnswer error
	// beforePatch runs once, when the next patch arrives.
	beforePatch func()
}

// change changes the cluster, and the resourceVersion of all its Nodes.
func (m *managedCluster) change(do func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	do()
	m.version++
}

// join adds a Node with the machine's UUID. Call it in change.
func (m *managedCluster) join(name string, taints ...corev1.Taint) {
	m.nodes = append(m.nodes, corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       corev1.NodeSpec{Taints: taints},
		Status:     corev1.NodeStatus{NodeInfo: corev1.NodeSystemInfo{SystemUUID: uuid}},
	})
}

func (m *managedCluster) taints() []corev1.Taint {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.nodes[0].Spec.Taints)
}

func (m *managedCluster) List(context.Context, metav1.ListOptions) (*corev1.NodeList, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.requests++
	list := (&corev1.NodeList{Items: m.nodes}).DeepCopy()
	for i := range list.Items {
		list.Items[i].ResourceVersion = strconv.Itoa(m.version)
	}
	return list, m.listErr
}

func (m *managedCluster) Patch(
	_ context.Context, name string, _ types.PatchType, data []byte, _ metav1.PatchOptions, _ ...string,
) (*corev1.Node, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.requests++
	if m.beforePatch != nil {
		m.beforePatch()
		m.beforePatch = nil
		m.version++
	}
	var patch corev1.Node
	if err := errors.Join(m.patchErr, json.Unmarshal(data, &patch)); err != nil {
		return nil, err
	}
	if patch.ResourceVersion != "" && patch.ResourceVersion != strconv.Itoa(m.version) {
		return nil, apierrors.NewConflict(corev1.Resource("nodes"), name, errors.New("changed"))
	}
	node := &m.nodes[slices.IndexFunc(m.nodes, func(node corev1.Node) bool { return node.Name == name })]
	node.Spec.Taints = patch.Spec.Taints
	m.version++
	return node.DeepCopy(), m.lostAnswer
}

// fixture is a running controller with one worker, in a synctest bubble.
type fixture struct {
	t       *testing.T
	api     *fakeapi.API
	managed *managedCluster
}

func start(t *testing.T, edits ...func(*v1alpha1.TalosCluster, *v1alpha1.TalosMachine)) *fixture {
	t.Helper()
	cluster := &v1alpha1.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "plant"},
		Spec:       v1alpha1.TalosClusterSpec{SecretsRef: v1alpha1.SecretReference{Name: "bundle"}},
	}
	machine := &v1alpha1.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: uuid},
		Spec: v1alpha1.TalosMachineSpec{
			ClusterRef: v1alpha1.ClusterReference{Name: cluster.Name},
			Identity:   v1alpha1.MachineIdentity{UUID: uuid},
			Role:       v1alpha1.RoleWorker,
			Approved:   new(true),
		},
		Status: v1alpha1.TalosMachineStatus{Configuration: &v1alpha1.MachineConfiguration{AppliedAt: new(metav1.Now())}},
	}
	for _, edit := range edits {
		edit(cluster, machine)
	}
	data, err := bundleYAML()
	require.NoError(t, err)
	host := kubefake.NewSimpleClientset(&corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "server", Name: "bundle", Labels: map[string]string{bundle.ClusterLabel: bundle.LabelOf(cluster)},
		},
		Data: map[string][]byte{bundle.Key: data},
	})
	bundles, err := bundle.NewStore(host.CoreV1(), "server")
	require.NoError(t, err)

	f := &fixture{t: t, api: fakeapi.New(cluster, machine), managed: &managedCluster{}}
	factory := informers.NewSharedInformerFactory(f.api.Fake, 0)
	controller := New(Options{
		Dependencies: fleet.Dependencies{
			Client: f.api, Recorder: &kubekit.Events{}, Clock: clock.RealClock{},
			Clusters: caches.Of(factory.Talos().V1alpha1().TalosClusters()),
			Machines: caches.Of(factory.Talos().V1alpha1().TalosMachines()),
		},
		Bundles: bundles,
		Connect: func(*secrets.Bundle, string, time.Time) (Nodes, error) { return f.managed, nil },
	})
	ctx, cancel := context.WithCancel(context.Background())
	factory.Start(ctx.Done())
	done := make(chan error, 1)
	go func() { done <- controller.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		assert.NoError(t, <-done)
		factory.Shutdown()
	})
	f.pass(time.Second)
	return f
}

func (f *fixture) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (f *fixture) machine() *v1alpha1.TalosMachine {
	f.t.Helper()
	machine, err := f.api.Fake.TalosV1alpha1().TalosMachines(namespace).Get(context.Background(), uuid, metav1.GetOptions{})
	require.NoError(f.t, err)
	return machine
}

func (f *fixture) edit(change func(*v1alpha1.TalosMachineSpec)) {
	f.t.Helper()
	machine := f.machine()
	change(&machine.Spec)
	_, err := f.api.Fake.TalosV1alpha1().TalosMachines(namespace).Update(context.Background(), machine, metav1.UpdateOptions{})
	require.NoError(f.t, err)
}

// want replaces the taints of the spec, and lets the controller work.
func (f *fixture) want(taints ...corev1.Taint) {
	f.t.Helper()
	f.edit(func(spec *v1alpha1.TalosMachineSpec) {
		spec.NodeTaints = nil
		for _, taint := range taints {
			spec.NodeTaints = append(spec.NodeTaints, specOf(taint))
		}
	})
	f.pass(500 * time.Millisecond)
}

// condition returns TaintsApplied as "Status Reason", or "" if it is not set.
func (f *fixture) condition() string {
	found := meta.FindStatusCondition(f.machine().Status.Conditions, v1alpha1.ConditionTaintsApplied)
	if found == nil {
		return ""
	}
	return string(found.Status) + " " + found.Reason
}

func taint(key, value string) corev1.Taint {
	return corev1.Taint{Key: key, Value: value, Effect: corev1.TaintEffectNoSchedule}
}
