package bootstrap

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr/funcr"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	clientretry "k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/corefake"
)

func TestMain(m *testing.M) {
	// The watch of the fake clientset panics if more events than this wait.
	watch.DefaultChanSize = 1 << 12
	os.Exit(m.Run())
}

const (
	namespace = "site-a"
	own       = "fieldplane-system"
)

// material has two bundles.
var material = sync.OnceValues(func() ([2][]byte, error) {
	var both [2][]byte

	for i := range both {
		data, err := rendertest.GenerateBundle()
		if err != nil {
			return both, err
		}

		both[i] = data
	}

	return both, nil
})

func bundleData(t *testing.T, i int) []byte {
	t.Helper()
	both, err := material()
	require.NoError(t, err)
	return both[i]
}

func bundleOf(t *testing.T, i int) *secrets.Bundle {
	t.Helper()
	parsed, err := render.ParseBundle(bundleData(t, i))
	require.NoError(t, err)
	return parsed
}

func hashOf(t *testing.T, i int) string {
	t.Helper()
	hash, err := bundle.HashOf(bundleOf(t, i))
	require.NoError(t, err)
	return hash
}

func secret(data []byte) *corev1.Secret {
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: own, Name: "c-bundle", Labels: map[string]string{bundle.ClusterLabel: namespace + ".c"}},
		Data:       map[string][]byte{bundle.Key: data},
	}
}

func cluster(edits ...func(*v1alpha1.TalosCluster)) *v1alpha1.TalosCluster {
	c := &v1alpha1.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "c", Generation: 1},
		Spec:       v1alpha1.TalosClusterSpec{SecretsRef: v1alpha1.SecretReference{Name: "c-bundle"}},
	}
	for _, edit := range edits {
		edit(c)
	}
	return c
}

func uuid(n int) string { return fmt.Sprintf("6f7a1c52-3b1e-4d8f-9a60-0cc47ab0100%d", n) }

// serial is also the name of a machine in messages.
func serial(n int) string { return fmt.Sprint("SN-", n) }

func address(n int) string { return fmt.Sprintf("192.0.2.%d", n) }

// controlPlane returns an approved and configured control plane that was installed long ago.
func controlPlane(n int, edits ...func(*v1alpha1.TalosMachine)) *v1alpha1.TalosMachine {
	// Test tables are created outside the bubble. The time in the bubble starts in the year 2000.
	long := metav1.NewTime(time.Date(1999, 12, 31, 0, 0, 0, 0, time.UTC))
	m := &v1alpha1.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: uuid(n), Generation: 1},
		Spec: v1alpha1.TalosMachineSpec{
			ClusterRef: v1alpha1.ClusterReference{Name: "c"},
			Identity:   v1alpha1.MachineIdentity{UUID: uuid(n), Serial: serial(n), MACAddresses: []string{"b4:45:06:00:00:01"}},
			Role:       v1alpha1.RoleControlPlane,
			Approved:   new(true),
			Endpoint:   address(n),
		},
		Status: v1alpha1.TalosMachineStatus{
			Phase:         v1alpha1.MachineRunning,
			Configuration: &v1alpha1.MachineConfiguration{IntendedAt: &long, AppliedAt: &long, Endpoint: address(n)},
		},
	}
	for _, edit := range edits {
		edit(m)
	}
	return m
}

func worker(m *v1alpha1.TalosMachine) { m.Spec.Role = v1alpha1.RoleWorker }

func unapproved(m *v1alpha1.TalosMachine) { m.Spec.Approved = new(false) }

func unconfigured(m *v1alpha1.TalosMachine) {
	m.Status.Configuration = nil
	m.Status.Phase = v1alpha1.MachineApproved
}

func pending(m *v1alpha1.TalosMachine) {
	m.Spec.Approved = nil
	m.Spec.Role = ""
	m.Status = v1alpha1.TalosMachineStatus{Phase: v1alpha1.MachinePending}
}

func installing(m *v1alpha1.TalosMachine) {
	now := metav1.NewTime(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC))
	m.Status.Phase = v1alpha1.MachineInstalling
	m.Status.Configuration.AppliedAt = &now
}

func hardwareOf(n int) maintenance.Hardware {
	return maintenance.Hardware{
		UUID: strings.ToUpper(uuid(n)), Serial: serial(n),
		Links: []maintenance.Link{{Name: "eth0", Physical: true, PermanentAddr: "b4:45:06:00:00:01"}},
	}
}

// fixture is a running controller with its environment, in a synctest bubble.
type fixture struct {
	t       *testing.T
	api     *fakeapi.API
	host    *corefake.Clientset
	network *machinetest.Network
	events  *kubekit.Events
	stops   []func()

	mu   sync.Mutex
	logs []string
}

// prepare creates these objects, and a control plane without etcd at the address of each machine. It does not start the
// controller. Secrets are in the host cluster.
func prepare(t *testing.T, objects ...runtime.Object) *fixture {
	t.Helper()
	var ours, host []runtime.Object
	for _, object := range objects {
		if _, ok := object.(*corev1.Secret); ok {
			host = append(host, object)
		} else {
			ours = append(ours, object)
		}
	}

	if host == nil {
		host = []runtime.Object{secret(bundleData(t, 0))}
	}
	w := &fixture{
		t: t, api: fakeapi.New(ours...), host: corefake.New(host...),
		network: machinetest.NewNetwork(), events: &kubekit.Events{},
	}
	for _, object := range ours {
		if m, ok := object.(*v1alpha1.TalosMachine); ok {
			var n int
			_, err := fmt.Sscanf(m.Name[len(m.Name)-1:], "%d", &n)
			require.NoError(t, err)
			w.node(n).OfCluster(bundleOf(t, 0)).SetHardware(hardwareOf(n)).
				SetStatus(machine.Status{Stage: "booting", Hostname: fmt.Sprint("cp-", n)})
		}
	}
	t.Cleanup(w.stop)
	return w
}

func start(t *testing.T, objects ...runtime.Object) *fixture {
	t.Helper()
	w := prepare(t, objects...)
	w.run()
	w.pass(time.Second)
	return w
}

// node returns the control plane at the address of machine n.
func (w *fixture) node(n int) *machinetest.Node { return w.network.Node(address(n) + ":50000") }

// run starts a controller, like a process that becomes the leader.
func (w *fixture) run() {
	logger := funcr.New(func(prefix, args string) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.logs = append(w.logs, prefix+" "+args)
	}, funcr.Options{Verbosity: 10})
	bundles, err := bundle.NewStore(w.host.CoreV1(), own)
	require.NoError(w.t, err)

	ctx, cancel := context.WithCancel(klog.NewContext(context.Background(), logger))
	factory := informers.NewSharedInformerFactory(w.api.Fake, 0)
	bootstrapper := New(Options{
		Dependencies: fleet.Dependencies{
			Client:   w.api,
			Clusters: caches.Of(factory.Talos().V1alpha1().TalosClusters()),
			Machines: caches.Of(factory.Talos().V1alpha1().TalosMachines()),
			Recorder: w.events,
			Clock:    clock.RealClock{},
		},
		Bundles: bundles,
		Dial:    w.network.Dial,
	})

	factory.Start(ctx.Done())
	done := make(chan error, 1)
	go func() { done <- runSteps(ctx, bootstrapper) }()
	w.stops = append(w.stops, sync.OnceFunc(func() {
		cancel()
		assert.NoError(w.t, <-done, "Run")
		factory.Shutdown()
	}))
}

// runSteps stands in for package taloscluster. It repeats a step after its pause, and when the spec of a cluster or a machine changes.
func runSteps(ctx context.Context, b *Bootstrapper) error {
	queue := work.NewQueue("bootstrap", time.Second, 30*time.Second, b.Clock)
	sources := []work.Source{
		work.OnChange(b.Clusters, func(before, after *v1alpha1.TalosCluster) {
			if after != nil && (!work.SameSpec(before, after) || before.Status.BundleHash != after.Status.BundleHash) {
				queue.Add(work.Key(after))
			}
		}),
		work.OnChange(b.Machines, func(before, after *v1alpha1.TalosMachine) {
			m := cmp.Or(after, before)
			queue.Add(types.NamespacedName{Namespace: m.Namespace, Name: m.Spec.ClusterRef.Name})
		}),
	}
	step := func(ctx context.Context, key types.NamespacedName) (work.Again, error) {
		pause, err := b.Step(ctx, key, b.Machines.In(key.Namespace), "")
		return work.After(pause), err
	}
	return work.Run(ctx, queue, sources,
		work.Workers{Object: failure.TalosCluster.Named, Count: 1, Timeout: 5 * time.Minute, Reconcile: step})
}

func (w *fixture) stop() {
	for _, stop := range w.stops {
		stop()
	}
	w.stops = nil
}

func (w *fixture) restart() {
	w.stop()
	w.run()
	w.pass(time.Second)
}

func (w *fixture) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (w *fixture) cluster() *v1alpha1.TalosCluster {
	w.t.Helper()
	c, err := w.api.Fake.TalosV1alpha1().TalosClusters(namespace).Get(context.Background(), "c", metav1.GetOptions{})
	require.NoError(w.t, err)
	return c
}

func (w *fixture) editCluster(change func(*v1alpha1.TalosCluster)) {
	w.t.Helper()
	w.retried(func() error {
		c := w.cluster()
		change(c)
		_, err := w.api.Fake.TalosV1alpha1().TalosClusters(namespace).Update(context.Background(), c, metav1.UpdateOptions{})
		return err
	})
}

// retried repeats a write after a conflict, like kubectl.
func (w *fixture) retried(write func() error) {
	w.t.Helper()
	require.NoError(w.t, clientretry.RetryOnConflict(clientretry.DefaultRetry, write))
}

// edit changes the spec and status of a machine.
func (w *fixture) edit(n int, change func(*v1alpha1.TalosMachine)) {
	w.t.Helper()
	machines := w.api.Fake.TalosV1alpha1().TalosMachines(namespace)
	for _, write := range []func(context.Context, *v1alpha1.TalosMachine, metav1.UpdateOptions) (*v1alpha1.TalosMachine, error){
		machines.Update, machines.UpdateStatus,
	} {
		w.retried(func() error {
			m, err := machines.Get(context.Background(), uuid(n), metav1.GetOptions{})
			if err != nil {
				return err
			}
			change(m)
			_, err = write(context.Background(), m, metav1.UpdateOptions{})
			return err
		})
	}
}

func (w *fixture) delete(n int) {
	w.t.Helper()
	require.NoError(w.t, w.api.Fake.TalosV1alpha1().TalosMachines(namespace).Delete(context.Background(), uuid(n), metav1.DeleteOptions{}))
}

// expect checks the reason of the condition, and that its message contains these words.
func (w *fixture) expect(r string, inMessage ...string) {
	w.t.Helper()
	got := meta.FindStatusCondition(w.cluster().Status.Conditions, v1alpha1.ConditionBootstrapped)
	if got == nil || got.Reason != r || got.Status != outcomes()[r].status {
		w.t.Errorf("have Bootstrapped %+v, want %s", got, r)
		return
	}
	for _, words := range inMessage {
		assert.Contains(w.t, got.Message, words)
	}
}

// expectDone checks the control plane with etcd in the status, and the reason.
func (w *fixture) expectDone(r string, n int) {
	w.t.Helper()
	w.expect(r)
	got := w.cluster().Status.Bootstrap
	require.NotNil(w.t, got)
	assert.NotNil(w.t, got.CompletedAt)
	assert.Equal(w.t, uuid(n), got.MachineName)
	assert.Equal(w.t, address(n), got.Endpoint)
	assert.Equal(w.t, r == v1alpha1.ReasonBootstrapped, got.IntendedAt != nil)
}

// expectSends checks the number of bootstrap requests to each control plane.
func (w *fixture) expectSends(want map[int]int) {
	w.t.Helper()
	for n := range 10 {
		assert.Equal(w.t, want[n], len(w.node(n).Calls(machine.OpBootstrap)), "control plane %d", n)
	}
}

type (
	machineCall = machinetest.Call
	apiCall     = fakeapi.Call
)
