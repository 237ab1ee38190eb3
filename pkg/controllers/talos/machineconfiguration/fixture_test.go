package machineconfiguration

import (
	"context"
	"net/netip"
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
	"k8s.io/apimachinery/pkg/watch"
	clientretry "k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	talosmachine "github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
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
	endpoint  = "192.0.2.7"
	uuid      = "6f7a1c52-3b1e-4d8f-9a60-0cc47ab01056"
	// consoleFingerprint is a fingerprint in the format of the machine console.
	consoleFingerprint = "tgvfg7oOHTEAlYaVgZZhOJOa3rzZXNuFUQG44kyzB5o="
	otherPrint         = "AAvfg7oOHTEAlYaVgZZhOJOa3rzZXNuFUQG44kyzB5o="
)

// bundleYAML creates one bundle for all tests, because its keys take time.
func bundleYAML(t *testing.T) []byte {
	t.Helper()
	data, err := onceBundle()
	require.NoError(t, err)
	return data
}

var onceBundle = sync.OnceValues(rendertest.GenerateBundle)

func bundleOf(t *testing.T) *secrets.Bundle {
	t.Helper()
	bundle, err := render.ParseBundle(bundleYAML(t))
	require.NoError(t, err)
	return bundle
}

func cluster() *v1alpha1.TalosCluster {
	return &v1alpha1.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "c", Generation: 1},
		Spec: v1alpha1.TalosClusterSpec{
			ControlPlaneEndpoint: "https://192.0.2.100:6443",
			SecretsRef:           v1alpha1.SecretReference{Name: "c-bundle"},
			VersionContract:      "v1.13",
			KubernetesVersion:    "v1.36.2",
		},
	}
}

func machine(edits ...func(*v1alpha1.TalosMachine)) *v1alpha1.TalosMachine {
	m := &v1alpha1.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: uuid, Generation: 1},
		Spec: v1alpha1.TalosMachineSpec{
			ClusterRef: v1alpha1.ClusterReference{Name: "c"},
			Identity: v1alpha1.MachineIdentity{
				UUID: uuid, Serial: "SN-1-X", MACAddresses: []string{"b4:45:06:00:00:01", "b4:45:06:00:00:02"},
			},
			Role:     v1alpha1.RoleWorker,
			Approved: new(true),
			Endpoint: endpoint,
			Install:  &v1alpha1.MachineInstall{Disk: "/dev/sda"},
		},
		Status: v1alpha1.TalosMachineStatus{Phase: v1alpha1.MachinePending},
	}
	for _, edit := range edits {
		edit(m)
	}
	return m
}

func secret(data []byte, edits ...func(*corev1.Secret)) *corev1.Secret {
	s := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: own, Name: "c-bundle", Labels: map[string]string{bundle.ClusterLabel: namespace + ".c"}},
		Data:       map[string][]byte{bundle.Key: data},
	}
	for _, edit := range edits {
		edit(s)
	}
	return s
}

func hardwareOf(edits ...func(*maintenance.Hardware)) maintenance.Hardware {
	h := maintenance.Hardware{
		UUID: strings.ToUpper(uuid), Serial: "SN-1-X", Manufacturer: "Example Inc.", Stage: "maintenance",
		BootMedium: machinetest.PlainMedium("v1.13.9"),
		Links: []maintenance.Link{
			{Name: "eth1", Physical: true, PermanentAddr: "b4:45:06:00:00:02"},
			{Name: "eth0", Physical: true, PermanentAddr: "b4:45:06:00:00:01"},
		},
		Disks: []maintenance.Disk{
			{DevPath: "/dev/sda", SizeBytes: 4e12, Model: "ST4000NM", Serial: "S-A", Transport: "sata", Rotational: true},
			{DevPath: "/dev/sdb", SizeBytes: 960e9, Model: "PM893", Serial: "S-B", Transport: "sata"},
		},
	}
	for _, edit := range edits {
		edit(&h)
	}
	return h
}

// node is a simulated machine. It opens no socket (T-19).
type node struct {
	mu       sync.Mutex
	hardware maintenance.Hardware
	// dialErr, readErr and applyErr are the errors of each step.
	dialErr, readErr error
	applyErr         func(config []byte) error
	// onApply runs during the configuration request.
	onApply func()
	// accepted: the machine has its configuration, and requests a certificate from now on.
	accepted bool
	warnings []string

	dials int
	reads int
	sent  [][]byte
	open  int
	// odd has all forbidden calls.
	odd []string

	// configured has all machines with a configuration.
	configured *machinetest.Network
}

func newNode() *node { return &node{hardware: hardwareOf(), configured: machinetest.NewNetwork()} }

func (n *node) set(edit func(*node)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	edit(n)
}

func (n *node) sends() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.sent)
}

func (n *node) dialed() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dials
}

type session struct {
	node *node
	read bool
}

func maintenanceError(class nodeerror.Class, op string) error {
	return &nodeerror.Error{Class: class, Address: endpoint, Op: op}
}

func (n *node) Dial(_ context.Context, address string) (maintenance.Client, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dials++
	if target, err := netip.ParseAddrPort(address); err != nil || target.Port() != 50000 {
		n.odd = append(n.odd, "dialed "+address)
	} else if target.Addr().String() != endpoint {
		return nil, maintenanceError(nodeerror.Unreachable, "dial")
	}
	if n.dialErr != nil {
		return nil, n.dialErr
	}
	n.open++
	return &session{node: n}, nil
}

func (s *session) Identity(context.Context) (maintenance.Hardware, error) {
	s.node.mu.Lock()
	defer s.node.mu.Unlock()
	if s.node.accepted {
		return maintenance.Hardware{}, maintenanceError(nodeerror.NotInMaintenance, "read identity")
	}
	s.read = true
	s.node.reads++
	return s.node.hardware, s.node.readErr
}

func (s *session) ApplyConfiguration(_ context.Context, config []byte, options maintenance.ApplyOptions) (maintenance.ApplyResult, error) {
	s.node.mu.Lock()
	hook := s.node.onApply
	s.node.mu.Unlock()
	if hook != nil {
		hook()
	}
	s.node.mu.Lock()
	defer s.node.mu.Unlock()

	if !s.read || options.DryRun {
		s.node.odd = append(s.node.odd, "sent on a connection without a check of the identity")
	}
	if s.node.accepted {
		s.node.odd = append(s.node.odd, "sent again after it was accepted")
	}
	s.node.sent = append(s.node.sent, config)
	if s.node.applyErr != nil {
		if err := s.node.applyErr(config); err != nil {
			return maintenance.ApplyResult{}, err
		}
	}
	s.node.accepted = true
	return maintenance.ApplyResult{Mode: "NO_REBOOT", Warnings: s.node.warnings}, nil
}

func (s *session) Fingerprint() string { return consoleFingerprint }

func (s *session) Close() error {
	s.node.mu.Lock()
	defer s.node.mu.Unlock()
	s.node.open--
	return nil
}

// configuredSession is a session with a configured machine. It counts as open until it is closed.
type configuredSession struct {
	talosmachine.Client
	node *node
}

func (n *node) dialConfigured(ctx context.Context, address string, access talosmachine.Access) (talosmachine.Client, error) {
	client, err := n.configured.Dial(ctx, address, access)
	if err != nil {
		return nil, err
	}
	n.set(func(n *node) { n.open++ })
	return configuredSession{Client: client, node: n}, nil
}

func (s configuredSession) Close() error {
	s.node.set(func(n *node) { n.open-- })
	return s.Client.Close()
}

// fixture is a running controller with its environment, in a synctest bubble.
type fixture struct {
	t      *testing.T
	api    *fakeapi.API
	host   *corefake.Clientset
	node   *node
	events *kubekit.Events
	stop   func()

	mu   sync.Mutex
	logs []string
}

// start starts a controller with these objects. Secrets are in the host cluster.
func start(t *testing.T, n *node, objects ...runtime.Object) *fixture {
	t.Helper()
	var ours, host []runtime.Object
	for _, object := range objects {
		if _, ok := object.(*corev1.Secret); ok {
			host = append(host, object)
		} else {
			ours = append(ours, object)
		}
	}
	w := &fixture{t: t, api: fakeapi.New(ours...), host: corefake.New(host...), node: n, events: &kubekit.Events{}}
	w.run()
	t.Cleanup(func() {
		w.stop()
		assert.Empty(t, n.odd)
		assert.Zero(t, n.open)
	})
	return w
}

func (w *fixture) run() {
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
		Bundles:        bundles,
		Dial:           w.node.Dial,
		DialConfigured: w.node.dialConfigured,
	})
	factory.Start(ctx.Done())
	done := make(chan error, 1)
	go func() { done <- controller.Run(ctx) }()
	w.stop = sync.OnceFunc(func() {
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

func (w *fixture) machine() *v1alpha1.TalosMachine {
	w.t.Helper()
	m, err := w.api.Fake.TalosV1alpha1().TalosMachines(namespace).Get(context.Background(), uuid, metav1.GetOptions{})
	require.NoError(w.t, err)
	return m
}

// edit changes the machine, like a user.
func (w *fixture) edit(change func(*v1alpha1.TalosMachine)) {
	w.t.Helper()
	w.retried(func() error {
		m := w.machine()
		change(m)
		_, err := w.api.Fake.TalosV1alpha1().TalosMachines(namespace).Update(context.Background(), m, metav1.UpdateOptions{})
		return err
	})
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
		_, err = clusters.Update(context.Background(), c, metav1.UpdateOptions{})
		return err
	})
}

// retried repeats a write after a conflict, like kubectl.
func (w *fixture) retried(write func() error) {
	w.t.Helper()
	require.NoError(w.t, clientretry.RetryOnConflict(clientretry.DefaultRetry, write))
}

// expect checks the status of the machine: the reason of Configured, the only problem, and the phase.
func (w *fixture) expect(r string) {
	w.t.Helper()
	status := w.machine().Status
	meaning := outcomes()[r]
	configured := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionConfigured)
	require.NotNil(w.t, configured)
	assert.Equal(w.t, r, configured.Reason)
	assert.Equal(w.t, meaning.configured, configured.Status)
	assert.Equal(w.t, w.machine().Generation, status.ObservedGeneration)
	if ready := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionReady); r == v1alpha1.ReasonPaused {
		assert.Nil(w.t, ready)
	} else if assert.NotNil(w.t, ready) {
		assert.Equal(w.t, no, ready.Status)
		assert.Equal(w.t, r, ready.Reason)
	}
	if meaning.configured == yes {
		assert.Empty(w.t, status.Blockers)
	}
	assert.Equal(w.t, meaning.configured != yes, v1alpha1.FindBlocker(status.Blockers, r) != nil, "blockers %v", status.Blockers)
	for _, kind := range []string{v1alpha1.ConditionRenderFailed, v1alpha1.ConditionBundleNotForThisCluster} {
		assert.Equal(w.t, kind == r, meta.IsStatusConditionTrue(status.Conditions, kind), "condition %s: %s", kind, r)
	}
	if meaning.rendered != "" && !meta.IsStatusConditionPresentAndEqual(status.Conditions, v1alpha1.ConditionRendered, meaning.rendered) {
		w.t.Errorf("have Rendered %+v", meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionRendered))
	}
	if meaning.phase != "" {
		assert.Equal(w.t, meaning.phase, status.Phase)
	}
}

func (w *fixture) expectSends(want int) {
	w.t.Helper()
	assert.Equal(w.t, want, w.node.sends())
}
