package machinestate

import (
	"context"
	"fmt"
	"os"
	"slices"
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
	"k8s.io/apimachinery/pkg/watch"
	kubefake "k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/tools/cache"
	clientretry "k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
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

func bundleYAML(n int) []byte {
	data, err := onceBundles()
	if err != nil {
		panic(err)
	}
	return data[n]
}

// onceBundles creates two bundles for all tests, for the cluster and for another one.
var onceBundles = sync.OnceValues(func() (out [2][]byte, err error) {
	for n := range out {
		if out[n], err = rendertest.GenerateBundle(); err != nil {
			return out, err
		}
	}

	return out, nil
})

func bundleOf(n int) *secrets.Bundle {
	parsed, err := onceParsed()
	if err != nil {
		panic(err)
	}
	return parsed[n]
}

var onceParsed = sync.OnceValues(func() (out [2]*secrets.Bundle, err error) {
	for n := range out {
		if out[n], err = render.ParseBundle(bundleYAML(n)); err != nil {
			return out, err
		}
	}

	return out, nil
})

func bundleHash(n int) string {
	hashes, err := onceHashed()
	if err != nil {
		panic(err)
	}
	return hashes[n]
}

var onceHashed = sync.OnceValues(func() (out [2]string, err error) {
	for n := range out {
		if out[n], err = bundle.HashOf(bundleOf(n)); err != nil {
			return out, err
		}
	}

	return out, nil
})

// name and address return the name and address of machine n.
func name(n int) string    { return fmt.Sprintf("6f7a1c52-3b1e-4d8f-9a60-0cc47ab01%03d", n) }
func address(n int) string { return fmt.Sprintf("192.0.2.%d", n) }
func target(n int) string  { return address(n) + ":50000" }

func newCluster() *v1alpha1.TalosCluster {
	return &v1alpha1.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "c", Generation: 1},
		Spec: v1alpha1.TalosClusterSpec{
			ControlPlaneEndpoint: "https://192.0.2.100:6443",
			SecretsRef:           v1alpha1.SecretReference{Name: "c-bundle"},
			VersionContract:      "v1.13",
			KubernetesVersion:    "v1.36.2",
		},
		Status: v1alpha1.TalosClusterStatus{Bootstrap: &v1alpha1.ClusterBootstrap{CompletedAt: ptr.To(metav1.Now())}},
	}
}

// member returns machine n. It is approved, configured and running.
func member(n int, role v1alpha1.MachineRole, edits ...func(*v1alpha1.TalosMachine)) *v1alpha1.TalosMachine {
	now := metav1.Now()
	m := &v1alpha1.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name(n), Generation: 1},
		Spec: v1alpha1.TalosMachineSpec{
			ClusterRef: v1alpha1.ClusterReference{Name: "c"},
			Identity:   v1alpha1.MachineIdentity{UUID: name(n), Serial: "SN", MACAddresses: []string{"b4:45:06:00:00:01"}},
			Role:       role,
			Approved:   ptr.To(true),
			Endpoint:   address(n),
			Install:    &v1alpha1.MachineInstall{Disk: "/dev/sda"},
		},
		Status: v1alpha1.TalosMachineStatus{
			Phase:    v1alpha1.MachineRunning,
			Approval: &v1alpha1.MachineApproval{User: "ada", ApprovedAt: now},
			Configuration: &v1alpha1.MachineConfiguration{
				Endpoint: address(n), IntendedAt: &now, AppliedAt: &now, BundleHash: bundleHash(0),
			},
			Conditions: []metav1.Condition{{
				Type: v1alpha1.ConditionReady, Status: yes, Reason: v1alpha1.ReasonReady, LastTransitionTime: now,
			}},
		},
	}

	hash := renderFor(m, newCluster(), bundleOf(0)).hash
	m.Status.Configuration.Hash = hash
	m.Status.ConfigHash = hash
	for _, edit := range edits {
		edit(m)
	}
	return m
}

func worker(n int, edits ...func(*v1alpha1.TalosMachine)) *v1alpha1.TalosMachine {
	return member(n, v1alpha1.RoleWorker, edits...)
}

func controlPlane(n int, edits ...func(*v1alpha1.TalosMachine)) *v1alpha1.TalosMachine {
	return member(n, v1alpha1.RoleControlPlane, edits...)
}

func installing(m *v1alpha1.TalosMachine) {
	m.Status.Phase = v1alpha1.MachineInstalling
	m.Status.Conditions = nil
}

// sysctl returns a patch with this number in it.
func sysctl(value int) []v1alpha1.ConfigPatch {
	return []v1alpha1.ConfigPatch{{Inline: fmt.Sprintf("machine:\n  sysctls:\n    vm.swappiness: %q\n", fmt.Sprint(value))}}
}

// fixture is a running controller with its environment, in a synctest bubble.
type fixture struct {
	t      *testing.T
	api    *fakeapi.API
	host   *kubefake.Clientset
	net    *machinetest.Network
	events *kubekit.Events
	stop   func()
	// render is the rendering of the next controller.
	render func(render.Input) ([]byte, error)

	mu   sync.Mutex
	logs []string
	// begun has all configuration requests and reboots, in order.
	begun []string
}

// start starts a controller with a cluster and its machines. Each machine runs its last applied configuration.
func start(t *testing.T, objects ...runtime.Object) *fixture {
	t.Helper()
	w := prepare(t, objects...)
	w.run()
	return w
}

// prepare is like start, but does not start the controller.
func prepare(t *testing.T, objects ...runtime.Object) *fixture {
	t.Helper()
	w := &fixture{
		t: t, api: fakeapi.New(objects...), net: machinetest.NewNetwork(), events: &kubekit.Events{}, stop: func() {}, render: rendered,
		host: kubefake.NewSimpleClientset(&corev1.Secret{
			ObjectMeta: metav1.ObjectMeta{
				Namespace: own, Name: "c-bundle", Labels: map[string]string{bundle.ClusterLabel: namespace + ".c"},
			},
			Data: map[string][]byte{bundle.Key: bundleYAML(0)},
		}),
	}

	var etcd []machine.EtcdMember
	for _, object := range objects {
		if m, ok := object.(*v1alpha1.TalosMachine); ok && m.Spec.Role == v1alpha1.RoleControlPlane {
			etcd = append(etcd, machine.EtcdMember{ID: uint64(len(etcd) + 1), Hostname: m.Name})
		}
	}
	for _, object := range objects {
		m, ok := object.(*v1alpha1.TalosMachine)
		if !ok {
			continue
		}

		node := w.net.Node(m.Spec.Endpoint + ":50000").
			OfCluster(bundleOf(0)).
			SetHardware(maintenance.Hardware{UUID: strings.ToUpper(m.Name), Serial: "SN"}).
			SetConfiguration(renderFor(m, newCluster(), bundleOf(0)).config)
		if m.Spec.Role == v1alpha1.RoleControlPlane {
			node.SetEtcd(etcd...)
		}
		for _, op := range []machine.Op{machine.OpApply, machine.OpReboot} {
			node.After(op, func(_ context.Context, call machinetest.Call) error {
				w.note(fmt.Sprintf("%s %s %s", op, call.Mode, m.Name[len(m.Name)-3:]))
				return nil
			})
		}
	}
	t.Cleanup(func() { w.stop() })
	return w
}

func (w *fixture) note(line string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.begun = append(w.begun, strings.Join(strings.Fields(line), " "))
}

// effects returns all changes to machines, in order.
func (w *fixture) effects() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.begun)
}

func (w *fixture) run() {
	w.stop = w.controller()
	synctest.Wait()
}

// controller runs another controller, and returns a function that stops it.
func (w *fixture) controller() func() {
	logger := funcr.New(func(prefix, args string) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.logs = append(w.logs, prefix+" "+args)
	}, funcr.Options{Verbosity: 10})
	ctx, cancel := context.WithCancel(klog.NewContext(context.Background(), logger))
	factory := informers.NewSharedInformerFactory(w.api.Fake, 0)
	bundles, err := bundle.NewStore(w.host.CoreV1(), own)
	require.NoError(w.t, err)

	controller := New(Options{
		Dependencies: fleet.Dependencies{
			Client:   w.api,
			Clusters: caches.Of(factory.Talos().V1alpha1().TalosClusters()),
			Machines: caches.Of(factory.Talos().V1alpha1().TalosMachines()),
			Recorder: w.events,
			Clock:    clock.RealClock{},
		},
		Bundles: bundles,
		Dial:    w.net.Dial,
		Render:  w.render,
	})

	end := func(object any) { w.endOperations(nil, object) }
	_, err = factory.Talos().V1alpha1().TalosMachines().Informer().
		AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: end, UpdateFunc: w.endOperations})
	require.NoError(w.t, err)

	factory.Start(ctx.Done())
	done := make(chan error, 1)
	go func() { done <- controller.Run(ctx) }()
	return sync.OnceFunc(func() {
		cancel()
		assert.NoError(w.t, <-done, "Run")
		factory.Shutdown()
	})
}

func (w *fixture) settle() { w.pass(250 * time.Millisecond) }

func (w *fixture) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (w *fixture) node(n int) *machinetest.Node { return w.net.Node(target(n)) }

func (w *fixture) machine(n int) *v1alpha1.TalosMachine {
	w.t.Helper()
	m, err := w.api.Fake.TalosV1alpha1().TalosMachines(namespace).Get(context.Background(), name(n), metav1.GetOptions{})
	require.NoError(w.t, err)
	return m
}

// edit changes a machine, like a user.
func (w *fixture) edit(n int, change func(*v1alpha1.TalosMachine)) {
	w.t.Helper()
	w.retried(func() error {
		m := w.machine(n)
		change(m)
		_, err := w.api.Fake.TalosV1alpha1().TalosMachines(namespace).Update(context.Background(), m, metav1.UpdateOptions{})
		return err
	})
}

// editStatus changes the status of a machine, like another part of the server.
func (w *fixture) editStatus(n int, change func(*v1alpha1.TalosMachineStatus)) {
	w.t.Helper()
	w.retried(func() error {
		m := w.machine(n)
		change(&m.Status)
		_, err := w.api.Fake.TalosV1alpha1().TalosMachines(namespace).UpdateStatus(context.Background(), m, metav1.UpdateOptions{})
		return err
	})
}

func (w *fixture) retried(write func() error) {
	w.t.Helper()
	require.NoError(w.t, clientretry.RetryOnConflict(clientretry.DefaultRetry, write))
}

// drained returns the operation of a machine whose Node is drained for a requested reboot.
func drained() *v1alpha1.MachineOperation {
	return &v1alpha1.MachineOperation{Type: v1alpha1.OperationReboot, Step: v1alpha1.StepRebooting}
}

// askReboot requests a reboot into the waiting configuration, like the subresource. The Node is drained at once.
func (w *fixture) askReboot(n int) {
	w.t.Helper()
	w.editStatus(n, func(s *v1alpha1.TalosMachineStatus) {
		s.Reboot = &v1alpha1.MachineRebootStatus{RequestedAt: ptr.To(metav1.Now()), RequestedBy: "ada", Hash: s.Update.Hash}
		s.Operation = drained()
	})
}

// endOperations removes each operation whose request has ended, like package operation.
func (w *fixture) endOperations(_, object any) {
	if m := object.(*v1alpha1.TalosMachine).DeepCopy(); m.Status.Operation != nil && !m.RebootRequested() {
		m.Status.Operation = nil
		_, _ = w.api.Fake.TalosV1alpha1().TalosMachines(namespace).UpdateStatus(context.Background(), m, metav1.UpdateOptions{})
	}
}

// acceptDrift accepts the difference that the status shows, like an approver.
func (w *fixture) acceptDrift(n int) {
	w.t.Helper()
	w.edit(n, func(m *v1alpha1.TalosMachine) { m.Spec.AcceptedDrift = m.Status.Drift })
}

func (w *fixture) editCluster(change func(*v1alpha1.TalosCluster)) {
	w.t.Helper()
	clusters := w.api.Fake.TalosV1alpha1().TalosClusters(namespace)
	w.retried(func() error {
		c, err := clusters.Get(context.Background(), "c", metav1.GetOptions{})
		if err != nil {
			return err
		}
		change(c)
		c.Generation++
		_, err = clusters.Update(context.Background(), c, metav1.UpdateOptions{})
		return err
	})
}

// expect checks the reasons in the conditions of a machine.
func (w *fixture) expect(n int, reasons ...string) {
	w.t.Helper()
	expectReasons(w.t, &w.machine(n).Status, reasons...)
}

func expectReasons(t *testing.T, status *v1alpha1.TalosMachineStatus, reasons ...string) {
	t.Helper()
	for _, r := range reasons {
		want := meanings()[r]
		have := meta.FindStatusCondition(status.Conditions, want.condition)
		require.NotNil(t, have, "%s, %s", want.condition, r)
		assert.Equal(t, r, have.Reason)
		assert.Equal(t, want.status, have.Status, r)
	}
}

func (w *fixture) expectEffects(want ...string) {
	w.t.Helper()
	assert.Equal(w.t, want, w.effects())
}

// needsReboot reports that a machine needs a reboot for every change.
func needsReboot(running, next []byte) bool { return string(running) != string(next) }

// running reports whether a node runs the configuration that is rendered for its machine now.
func (w *fixture) running(n int) bool {
	w.t.Helper()
	cluster, err := w.api.Fake.TalosV1alpha1().TalosClusters(namespace).Get(context.Background(), "c", metav1.GetOptions{})
	require.NoError(w.t, err)
	running, _ := w.node(n).Configuration()
	return string(running) == string(renderFor(w.machine(n), cluster, bundleOf(0)).config)
}
