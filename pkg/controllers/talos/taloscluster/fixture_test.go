package taloscluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apimachinery/pkg/watch"
	kubeinformers "k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/evacuation"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/hostfake"
)

func TestMain(m *testing.M) {
	// The watch of the fake clientset panics if more events than this wait.
	watch.DefaultChanSize = 1 << 12
	klog.SetLogger(klog.Logger{})
	golden.Main(m)
}

const (
	namespace       = "site-a"
	serverNamespace = "fieldplane-system"

	// The upgrade from oldTalos uses the previous API, and that from midTalos the new one.
	oldTalos = "v1.12.11"
	midTalos = "v1.13.2"
	newTalos = "v1.13.9"

	bootTime       = 5 * time.Second
	switchoverTime = 3 * time.Second
)

var bundleYAML = sync.OnceValues(rendertest.GenerateBundle)

func name(n int) string      { return fmt.Sprintf("6f7a1c52-3b1e-4d8f-9a60-0cc47ab01%03d", n) }
func address(n int) string   { return fmt.Sprint("192.0.2.", n) }
func nodeName(n int) string  { return fmt.Sprint("node-", n) }
func schematic(n int) string { return fmt.Sprintf("%064x", n) }

// site is a cluster that hosts fieldplane and a plant, in a synctest bubble. Its machines have the numbers from 1, control planes first.
// It checks the promises of the controller whenever a machine goes down.
type site struct {
	t                       *testing.T
	controlPlanes, machines int
	api                     *fakeapi.API
	kube                    *hostfake.Clientset
	net                     *machinetest.Network
	events                  *kubekit.Events
	bundle                  *secrets.Bundle
	// installerFollows is true if the installer image of the configurations follows spec.upgrade.talosVersion, as in the product.
	installerFollows bool
	// rendersMore changes all configurations, like a new version of fieldplane.
	rendersMore bool
	options     Options
	stop        func()
	timers      sync.WaitGroup

	mu    sync.Mutex
	units []*unit
	// startWaits is true while a START is stored, and not executed.
	startWaits bool
	// down has the machines that reboot now. rebooted lists all reboots, and held all Units that were held.
	down     map[int]bool
	rebooted []int
	held     []string
	// changed lists the machines that took a configuration without a reboot. restarting has those whose API server is not ready.
	changed    []int
	restarting map[int]bool
	// afterBoot changes a machine before it responds again.
	afterBoot map[int]func()
	// onDown is called when a machine reboots.
	onDown func(n int)
	// onEffect is called after each change that the controller makes.
	onEffect func()
	// apiDown applies to the Kubernetes API of the managed cluster.
	apiDown bool
	// hostHangs is true while the host cluster responds to no request for pods.
	hostHangs bool
}

// unit is an active Unit.
type unit struct {
	name, node, blocker string
	// since is the start of its move or its hold.
	since time.Time
	holds bool
	// waitsFor is a Unit that must be held before this one can move.
	waitsFor *unit
}

func newSite(t *testing.T, controlPlanes, workers int, talos string) *site {
	data, err := bundleYAML()
	require.NoError(t, err)
	s := &site{
		t: t, controlPlanes: controlPlanes, machines: controlPlanes + workers, net: machinetest.NewNetwork(), events: &kubekit.Events{},
		down: map[int]bool{}, restarting: map[int]bool{}, afterBoot: map[int]func(){}, stop: func() {},
		onDown: func(int) {},
	}
	s.bundle, err = render.ParseBundle(data)
	require.NoError(t, err)
	s.kube = hostfake.New(&corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: serverNamespace,
			Name:      "b",
			Labels:    map[string]string{bundle.ClusterLabel: namespace + ".c"},
		},
		Data: map[string][]byte{bundle.Key: data},
	})
	s.kube.PrependReactor("create", "pods", s.evict)
	s.kube.PrependReactor("patch", "nodes", func(action clienttesting.Action) (bool, runtime.Object, error) {
		defer s.effect()
		return clienttesting.ObjectReaction(s.kube.Tracker())(action)
	})

	past := new(metav1.NewTime(time.Now().Add(-time.Hour)))
	objects := []runtime.Object{&v1alpha1.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "c", Generation: 1},
		Spec: v1alpha1.TalosClusterSpec{
			ControlPlaneEndpoint: "https://192.0.2.100:6443", SecretsRef: v1alpha1.SecretReference{Name: "b"},
			VersionContract: "v1.12", KubernetesVersion: "v1.35.2",
		},
		Status: v1alpha1.TalosClusterStatus{
			Bootstrap:  &v1alpha1.ClusterBootstrap{CompletedAt: past},
			Conditions: []metav1.Condition{{Type: v1alpha1.ConditionBootstrapped, Status: metav1.ConditionTrue}},
		},
	}}
	var members []machine.EtcdMember
	for n := 1; n <= s.machines; n++ {
		role := v1alpha1.RoleWorker
		if n <= controlPlanes {
			role = v1alpha1.RoleControlPlane
			members = append(members, machine.EtcdMember{
				ID: uint64(n), Hostname: nodeName(n), Addresses: []netip.Addr{netip.MustParseAddr(address(n))},
			})
		}
		objects = append(objects, &v1alpha1.TalosMachine{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name(n), Generation: 1},
			Spec: v1alpha1.TalosMachineSpec{
				ClusterRef: v1alpha1.ClusterReference{Name: "c"}, Identity: v1alpha1.MachineIdentity{UUID: name(n)},
				Role: role, Approved: new(true), Endpoint: address(n), Install: &v1alpha1.MachineInstall{Disk: "/dev/sda"},
			},
			Status: v1alpha1.TalosMachineStatus{
				Phase: v1alpha1.MachineRunning, TalosVersion: talos, NodeName: nodeName(n),
				Configuration: &v1alpha1.MachineConfiguration{AppliedAt: past},
			},
		})
		s.addMachine(n, talos)
	}
	s.setEtcd(members)
	s.api = fakeapi.New(objects...)
	s.api.After(func(_ context.Context, call fakeapi.Call) error {
		if call.Verb == "updatestatus" {
			s.effect()
		}
		return nil
	})
	for n := 1; n <= s.machines; n++ {
		s.install(n)
	}
	t.Cleanup(func() {
		for n := 1; n <= s.machines; n++ {
			s.node(n).OnRollback(func() {})
		}
		s.timers.Wait()
		s.stop()
		s.timers.Wait()
	})
	return s
}

// renderings caches configurations by their sources, because the tests render the same few ones thousands of times.
var renderings sync.Map

func (s *site) render(in render.Input) ([]byte, error) {
	in.Cluster = in.Cluster.DeepCopy()
	if !s.installerFollows {
		in.Cluster.Spec.Upgrade.TalosVersion = ""
	}
	if s.rendersMore {
		in.Cluster.Spec.ConfigPatches = append(in.Cluster.Spec.ConfigPatches, v1alpha1.ConfigPatch{Inline: harmless("99")})
	}
	// The running Talos does not change a configuration, but decides whether it is valid.
	key := fmt.Sprint(render.SourceHash(in), in.Machine.Status.TalosVersion, v1alpha1.IsConfigured(in.Machine))
	if config, ok := renderings.Load(key); ok {
		return config.([]byte), nil
	}
	config, err := render.Render(in)
	if err == nil {
		renderings.Store(key, config)
	}
	return config, err
}

func (s *site) addMachine(n int, talos string) {
	node := s.node(n).SetHardware(maintenance.Hardware{UUID: name(n)}).SetStatus(machine.Status{
		Stage: machine.StageRunning, Ready: true, TalosVersion: talos, Schematic: schematic(n), Hostname: nodeName(n),
	})
	for _, op := range []machine.Op{machine.OpPowerCycle, machine.OpUpgrade, machine.OpReboot, machine.OpReset} {
		node.After(op, func(context.Context, machinetest.Call) error {
			s.checkPromises(n, op)
			s.onDown(n)
			s.reboot(n)
			s.effect()
			return nil
		})
	}
	for _, op := range []machine.Op{machine.OpInstall, machine.OpPull} {
		node.After(op, func(context.Context, machinetest.Call) error {
			s.effect()
			return nil
		})
	}
	node.After(machine.OpRemoveEtcdMember, func(_ context.Context, call machinetest.Call) error {
		session, err := s.net.Dial(context.Background(), call.Address, machine.Access{Bundle: s.bundle, Role: machine.RoleReader})
		require.NoError(s.t, err)
		members, _ := session.EtcdMembers(context.Background())
		s.setEtcd(members)
		s.node(int(call.Member)).Fail(machine.OpEtcdMembers, nodeerror.NodeError)
		s.effect()
		return nil
	})
	require.NoError(s.t, s.kube.Tracker().Add(&corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: nodeName(n), UID: types.UID(nodeName(n))},
		Status: corev1.NodeStatus{
			NodeInfo:  corev1.NodeSystemInfo{SystemUUID: name(n)},
			Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: address(n)}},
		},
	}))
	s.setNodeReady(n, true)
	s.addPod("default", fmt.Sprint("app-", n), n, nil)
	s.addPod("kube-system", fmt.Sprint("daemon-", n), n, func(pod *corev1.Pod) {
		pod.OwnerReferences = []metav1.OwnerReference{{Kind: "DaemonSet", Controller: new(true)}}
	})
}

func (s *site) setEtcd(members []machine.EtcdMember) {
	for _, member := range members {
		s.node(int(member.ID)).SetEtcd(members...)
	}
}

func (s *site) addPod(namespace, name string, n int, edit func(*corev1.Pod)) {
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
		Spec:       corev1.PodSpec{NodeName: nodeName(n)},
		Status:     corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}},
	}
	if edit != nil {
		edit(pod)
	}
	require.NoError(s.t, s.kube.Tracker().Add(pod))
}

// addServer puts a replica of fieldplane's server on a machine.
func (s *site) addServer(n int) {
	s.addPod(serverNamespace, fmt.Sprint("server-", n), n, func(pod *corev1.Pod) {
		pod.Labels = map[string]string{"app.kubernetes.io/name": "fieldplane-apiserver"}
	})
}

func (s *site) addUnit(name string, n int, blocker string) {
	s.locked(func() { s.units = append(s.units, &unit{name: name, node: nodeName(n), blocker: blocker}) })
}

func (s *site) locked(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
}

func (s *site) effect() {
	var hook func()
	s.locked(func() { hook = s.onEffect })
	if hook != nil {
		hook()
	}
}

// evict deletes a pod, unless its name shows that a budget protects it.
func (s *site) evict(action clienttesting.Action) (bool, runtime.Object, error) {
	eviction := action.(clienttesting.CreateAction).GetObject().(*policyv1.Eviction)
	if strings.HasPrefix(eviction.Name, "protected") {
		return true, nil, apierrors.NewTooManyRequests("budget", 0)
	}
	assert.NotContains(s.t, eviction.Name, "daemon")
	return true, nil, s.kube.Tracker().Delete(action.GetResource(), eviction.Namespace, eviction.Name)
}

func (s *site) kubeNode(name string) *corev1.Node {
	object, _ := s.kube.Tracker().Get(corev1.SchemeGroupVersion.WithResource("nodes"), "", name)
	node, _ := object.(*corev1.Node)
	return node
}

func (s *site) setNodeReady(n int, ready bool) {
	status := map[bool]string{true: "True", false: "Unknown"}[ready]
	patch := fmt.Appendf(nil, `{"status":{"conditions":[{"type":"Ready","status":%q}]}}`, status)
	_, _, _ = clienttesting.ObjectReaction(s.kube.Tracker())(
		clienttesting.NewRootPatchAction(corev1.SchemeGroupVersion.WithResource("nodes"), nodeName(n), types.MergePatchType, patch))
}

// podsOn returns the pods that a drain can keep away from a Node.
func (s *site) podsOn(n int) []string {
	list, err := s.kube.CoreV1().Pods("").List(context.Background(), metav1.ListOptions{})
	require.NoError(s.t, err)
	var names []string
	for _, pod := range list.Items {
		if pod.Spec.NodeName == nodeName(n) && !strings.HasPrefix(pod.Name, "daemon") && len(pod.Spec.Tolerations) == 0 {
			names = append(names, pod.Name)
		}
	}
	return names
}

// checkPromises checks that a machine may go down now.
func (s *site) checkPromises(n int, op machine.Op) {
	operation := s.machine(n).Status.Operation
	if !assert.True(s.t, operation.Underway(), "%s of machine %d has no stored intent", op, n) {
		return
	}
	assert.Equal(s.t, nodeName(n), s.expectLock(n).NodeName, "Units can start on machine %d", n)
	consent := cmp.Or(operation.Consent, &v1alpha1.Consent{})
	for _, u := range s.On(nodeName(n)).Units {
		assert.True(s.t, u.Safe, "machine %d goes down under Unit %s", n, u.Name)
	}
	s.locked(func() { assert.Empty(s.t, s.down, "machine %d goes down while others are down", n) })
	if n <= s.controlPlanes && s.controlPlanes < 3 && op != machine.OpReset {
		assert.True(s.t, consent.AcceptQuorumLoss, "etcd loses its quorum")
	}
	if consent.SkipDrain {
		return
	}
	node := s.kubeNode(nodeName(n))
	assert.Contains(s.t, node.Labels, v1alpha1.MaintenanceLabel)
	if pods := s.podsOn(n); slices.Equal(pods, []string{fmt.Sprint("server-", n)}) {
		assert.False(s.t, node.Spec.Unschedulable, "the server cannot start on a cordoned Node")
		assert.Empty(s.t, node.Spec.Taints)
		assert.True(s.t, len(s.Active()) == 0 || slices.Contains(consent.Namespaces, namespace), "Units lose the server")
	} else {
		assert.Empty(s.t, pods, "machine %d is not drained", n)
		assert.True(s.t, node.Spec.Unschedulable)
	}
}

// expectLock checks that a machine has the lock, and returns its outage.
func (s *site) expectLock(n int) v1alpha1.Outage {
	lock := cmp.Or(s.cluster().Status.Lock, &v1alpha1.ClusterLock{})
	assert.Equal(s.t, name(n), lock.MachineName)
	assert.Equal(s.t, s.operation(n).ID, lock.OperationID)
	return *cmp.Or(lock.Outage, &v1alpha1.Outage{})
}

// startUnit starts a Unit that cannot move, unless an outage refuses that.
func (s *site) startUnit(name string, n int) (started bool) {
	if outage := s.cluster().Outage(); outage != nil && (outage.HoldUnavailable || outage.NodeName == nodeName(n)) {
		return false
	}
	s.addUnit(name, n, "no other node")
	return true
}

// reboot keeps a machine away for bootTime.
func (s *site) reboot(n int) {
	s.locked(func() {
		s.down[n] = true
		s.rebooted = append(s.rebooted, n)
	})
	s.switchOff(n)
	s.timers.Go(func() {
		time.Sleep(bootTime)
		s.switchOn(n)
		var hook func()
		s.locked(func() {
			delete(s.down, n)
			hook = s.afterBoot[n]
		})
		if hook != nil {
			hook()
		}
	})
}

func (s *site) switchOff(n int) {
	s.node(n).Fail(machine.OpDial, nodeerror.Unreachable)
	s.setNodeReady(n, false)
}

func (s *site) switchOn(n int) {
	s.node(n).Recover(machine.OpDial)
	s.setNodeReady(n, true)
}

func (s *site) Synced() bool { return true }

func (s *site) Settled(context.Context) (settled bool, err error) {
	s.locked(func() { settled = !s.startWaits })
	return settled, nil
}

// On moves each Unit that can move, switchoverTime after its Node got the label.
func (s *site) On(node string) (usage evacuation.Usage) {
	object := s.kubeNode(node)
	marked := object != nil && object.Labels[v1alpha1.MaintenanceLabel] != ""
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range s.units {
		moves := u.node == node && marked && u.blocker == "" && (u.waitsFor == nil || u.waitsFor.holds)
		if moves && u.since.IsZero() {
			u.since = time.Now()
		}
		if moves && time.Since(u.since) >= switchoverTime {
			*u = unit{name: u.name, node: nodeName(s.machines)}
			if node == u.node {
				u.node = nodeName(1)
			}
		}
		if u.node == node {
			usage.Units = append(usage.Units, evacuation.Unit{
				NamespacedName: types.NamespacedName{Namespace: namespace, Name: u.name},
				Blocker:        u.blocker, Safe: u.holds && time.Since(u.since) >= switchoverTime,
			})
		}
	}
	return usage
}

func (s *site) Active() (names []types.NamespacedName) {
	s.locked(func() {
		for _, u := range s.units {
			names = append(names, types.NamespacedName{Namespace: namespace, Name: u.name})
		}
	})
	return names
}

func (s *site) Hold(_ context.Context, name types.NamespacedName, _ string) error {
	s.locked(func() {
		for _, u := range s.units {
			if u.name == name.Name && !u.holds {
				u.holds = true
				u.since = time.Now()
				s.held = append(s.held, u.name)
			}
		}
	})
	s.effect()
	return nil
}

func (s *site) connect(
	context.Context, *v1alpha1.TalosCluster, []*v1alpha1.TalosMachine, *secrets.Bundle, time.Time,
) (client kubernetes.Interface, err error) {
	s.locked(func() {
		if s.apiDown {
			err = errors.New("the Kubernetes API does not respond")
		}
	})
	return s.kube, err
}

// noManifests keeps the comparison of manifests from the network. The tests of kubernetesupgrade cover it.
func noManifests(context.Context, *v1alpha1.TalosCluster, []*v1alpha1.TalosMachine, *secrets.Bundle, time.Time) (*rest.Config, error) {
	return nil, errors.New("the site has no manifests")
}

// dial opens a session whose reboots begin after the current reconcile. Otherwise that could see the new boot before the machine is down.
func (s *site) dial(ctx context.Context, address string, access machine.Access) (machine.Client, error) {
	session, err := s.net.Dial(ctx, address, access)
	if err != nil {
		return nil, err
	}
	return slowReboots{session}, nil
}

type slowReboots struct{ machine.Client }

func (s slowReboots) later() machine.Client {
	time.Sleep(time.Millisecond)
	return s.Client
}

func (s slowReboots) Reboot(ctx context.Context) error     { return s.later().Reboot(ctx) }
func (s slowReboots) PowerCycle(ctx context.Context) error { return s.later().PowerCycle(ctx) }
func (s slowReboots) Reset(ctx context.Context) error      { return s.later().Reset(ctx) }

func (s slowReboots) Upgrade(ctx context.Context, image string, force bool) error {
	return s.later().Upgrade(ctx, image, force)
}

// slowHost, slowCore and slowPods follow hostHangs. The reactors of a fake client get no context.
type (
	slowHost struct {
		kubernetes.Interface
		site *site
	}
	slowCore struct {
		corev1client.CoreV1Interface
		site *site
	}
	slowPods struct {
		corev1client.PodInterface
		site *site
	}
)

func (h slowHost) CoreV1() corev1client.CoreV1Interface {
	return slowCore{h.Interface.CoreV1(), h.site}
}

func (c slowCore) Pods(namespace string) corev1client.PodInterface {
	return slowPods{c.CoreV1Interface.Pods(namespace), c.site}
}

func (p slowPods) List(ctx context.Context, options metav1.ListOptions) (*corev1.PodList, error) {
	var hangs bool
	p.site.locked(func() { hangs = p.site.hostHangs })
	if hangs {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return p.PodInterface.List(ctx, options)
}

func (s *site) start() {
	s.launch()
	synctest.Wait()
}

// launch starts a server, and returns a function that kills it without waiting.
func (s *site) launch() (kill func()) {
	ctx, cancel := context.WithCancel(context.Background())
	factory := informers.NewSharedInformerFactory(s.api.Fake, 0)
	hostFactory := kubeinformers.NewSharedInformerFactory(s.kube, 0)
	bundles, err := bundle.NewStore(s.kube.CoreV1(), serverNamespace)
	require.NoError(s.t, err)
	s.options = Options{
		Dependencies: fleet.Dependencies{
			Client:   s.api,
			Recorder: s.events,
			Clock:    clock.RealClock{},
			Clusters: caches.Of(
				factory.Talos().V1alpha1().TalosClusters(),
			),
			Machines: caches.Of(factory.Talos().V1alpha1().TalosMachines()),
		},
		Bundles: bundles, Dial: s.dial, Connect: s.connect, Plant: s, NewID: newID, Render: s.render,
		KubernetesAPI: noManifests,
		OutageChanged: func(types.NamespacedName) {},
		Host:          slowHost{s.kube, s}, HostNodes: caches.Of(hostFactory.Core().V1().Nodes()), Namespace: serverNamespace,
	}
	controller := New(s.options)
	factory.Start(ctx.Done())
	hostFactory.Start(ctx.Done())
	var running sync.WaitGroup
	running.Go(func() {
		if err := controller.Run(ctx); ctx.Err() == nil {
			assert.Fail(s.t, "the controller has ended", err)
		}
	})
	s.stop = func() {
		cancel()
		running.Wait()
		factory.Shutdown()
		hostFactory.Shutdown()
	}
	return cancel
}

func (s *site) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// until lets time pass until a condition is true, for at most two hours.
func (s *site) until(what string, done func() bool) {
	s.t.Helper()
	for end := time.Now().Add(2 * time.Hour); !done(); s.pass(time.Second) {
		require.True(s.t, time.Now().Before(end), "%s: %+v\n%s", what, s.progress(), strings.Join(s.events.Lines(), "\n"))
	}
}

func (s *site) untilPhase(phase v1alpha1.UpgradePhase) {
	s.t.Helper()
	s.until(string(phase), func() bool { return s.progress().Phase == phase })
}

// untilMessage waits until the operation of a machine has a text in its message.
func (s *site) untilMessage(n int, text string) {
	s.t.Helper()
	s.until(text, func() bool { return strings.Contains(s.operation(n).Message, text) })
}

func (s *site) node(n int) *machinetest.Node { return s.net.Node(address(n) + ":50000") }

func (s *site) machine(n int) *v1alpha1.TalosMachine {
	m, err := s.api.Fake.TalosV1alpha1().TalosMachines(namespace).Get(context.Background(), name(n), metav1.GetOptions{})
	require.NoError(s.t, err)
	return m
}

func (s *site) operation(n int) v1alpha1.MachineOperation {
	return *cmp.Or(s.machine(n).Status.Operation, &v1alpha1.MachineOperation{})
}

func (s *site) cluster() *v1alpha1.TalosCluster {
	cluster, err := s.api.Fake.TalosV1alpha1().TalosClusters(namespace).Get(context.Background(), "c", metav1.GetOptions{})
	require.NoError(s.t, err)
	return cluster
}

func (s *site) progress() v1alpha1.UpgradeProgress {
	return *cmp.Or(talosProgress(s.cluster()), &v1alpha1.UpgradeProgress{})
}

func (s *site) planUpgrade() (v1alpha1.UpgradePlanStatus, error) {
	return NewInspector(s.options).PlanUpgrade(s.t.Context(), s.cluster(), v1alpha1.UpgradePlanSpec{TalosVersion: newTalos})
}

// condition returns a condition of a machine as "Status Reason: message", or "".
func (s *site) condition(n int, kind string) string {
	return describeCondition(s.machine(n).Status.Conditions, kind)
}

func describeCondition(conditions []metav1.Condition, kind string) string {
	found := meta.FindStatusCondition(conditions, kind)
	if found == nil {
		return ""
	}
	return fmt.Sprintf("%s %s: %s", found.Status, found.Reason, found.Message)
}

func (s *site) editClusterStatus(edit func(*v1alpha1.TalosClusterStatus)) {
	require.NoError(s.t, retry.RetryOnConflict(retry.DefaultRetry, func() error {
		cluster := s.cluster()
		edit(&cluster.Status)
		_, err := s.api.Fake.TalosV1alpha1().TalosClusters(namespace).UpdateStatus(context.Background(), cluster, metav1.UpdateOptions{})
		return err
	}))
}

func (s *site) reboots() (numbers []int) {
	s.locked(func() { numbers = slices.Clone(s.rebooted) })
	return numbers
}

func (s *site) editCluster(change func(*v1alpha1.TalosClusterSpec)) {
	require.NoError(s.t, retry.RetryOnConflict(retry.DefaultRetry, func() error {
		cluster := s.cluster()
		change(&cluster.Spec)
		_, err := s.api.Fake.TalosV1alpha1().TalosClusters(namespace).Update(context.Background(), cluster, metav1.UpdateOptions{})
		return err
	}))
	synctest.Wait()
}

func (s *site) upgrade() {
	s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Upgrade.TalosVersion = newTalos })
}

// resume resumes a failed upgrade like the registry.
func (s *site) resume() {
	s.editClusterStatus(func(status *v1alpha1.TalosClusterStatus) { status.Upgrade.Talos.Phase = v1alpha1.UpgradeWaiting })
}

func (s *site) editSpec(n int, change func(*v1alpha1.TalosMachineSpec)) {
	s.writeSpec(n, change)
	synctest.Wait()
}

func (s *site) writeSpec(n int, change func(*v1alpha1.TalosMachineSpec)) {
	require.NoError(s.t, retry.RetryOnConflict(retry.DefaultRetry, func() error {
		m := s.machine(n)
		change(&m.Spec)
		_, err := s.api.Fake.TalosV1alpha1().TalosMachines(namespace).Update(context.Background(), m, metav1.UpdateOptions{})
		return err
	}))
}

func (s *site) editStatus(n int, change func(*v1alpha1.TalosMachineStatus)) {
	require.NoError(s.t, retry.RetryOnConflict(retry.DefaultRetry, func() error {
		m := s.machine(n)
		change(&m.Status)
		_, err := s.api.Fake.TalosV1alpha1().TalosMachines(namespace).UpdateStatus(context.Background(), m, metav1.UpdateOptions{})
		return err
	}))
}

// consent accepts what the operation of a machine shows, like the plugin.
func (s *site) consent(n int) {
	s.editStatus(n, func(status *v1alpha1.TalosMachineStatus) {
		status.Operation.Consent = cmp.Or(status.Operation.RequiredConsent.DeepCopy(), &v1alpha1.Consent{})
		status.Operation.Consent.User = "ada"
	})
}

func newID() string { return string(uuid.NewUUID()) }

// request requests an operation, like its subresource.
func (s *site) request(n int, kind v1alpha1.OperationType) {
	s.editStatus(n, func(status *v1alpha1.TalosMachineStatus) {
		now := metav1.Now().Rfc3339Copy()
		status.Operation = &v1alpha1.MachineOperation{
			ID: newID(), Type: kind, Step: v1alpha1.StepWaiting, CreatedAt: now, RequestedBy: "ada",
		}
		if kind == v1alpha1.OperationReboot && status.PendingConfigHash != "" {
			status.Operation.Change = &v1alpha1.MachineChange{ConfigHash: status.PendingConfigHash}
		}
	})
}

// setTalos changes the status that a machine reports.
func (s *site) setTalos(n int, change func(*machine.Status)) {
	status := s.node(n).Status()
	change(&status)
	s.node(n).SetStatus(status)
}

// expectUpgraded checks that each machine runs the new Talos with its schematic, and is in service.
func (s *site) expectUpgraded() {
	s.t.Helper()
	for n := 1; n <= s.machines; n++ {
		assert.Equal(s.t, newTalos, s.node(n).Status().TalosVersion, "machine %d", n)
		assert.Equal(s.t, schematic(n), s.node(n).Status().Schematic, "machine %d", n)
		s.expectInService(n)
	}
}

func (s *site) expectInService(n int) {
	s.t.Helper()
	assert.Nil(s.t, s.machine(n).Status.Operation, "machine %d", n)
	s.expectReleased(n)
}

func (s *site) expectReleased(n int) {
	s.t.Helper()
	assert.False(s.t, s.kubeNode(nodeName(n)).Spec.Unschedulable, "Node %d", n)
	assert.NotContains(s.t, s.kubeNode(nodeName(n)).Labels, v1alpha1.MaintenanceLabel, "Node %d", n)
}

// atEachEffect runs a scenario once for each change that the controller makes in it. After that change it calls interrupt. It ends with
// the first scenario that has fewer changes. With -short, it tries each third change.
func atEachEffect(t *testing.T, scenario func(t *testing.T, arm func(s *site, interrupt func()))) {
	for at := int64(1); ; at += testkit.Cases[int64](3, 1) {
		var count atomic.Int64
		ok := t.Run(fmt.Sprint(at), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				scenario(t, func(s *site, interrupt func()) {
					s.locked(func() {
						s.onEffect = func() {
							if count.Add(1) == at {
								interrupt()
							}
						}
					})
				})
			})
		})
		require.True(t, ok)
		if count.Load() < at {
			require.Greater(t, at, int64(3), "the scenario has nearly no effects")
			return
		}
	}
}

// restartOnKill starts a server, and returns a function that kills it. Another server starts some seconds later.
func (s *site) restartOnKill() func() { return s.restartAfter(3 * time.Second) }

func (s *site) restartAfter(absence time.Duration) func() {
	kill := s.launch()
	synctest.Wait()
	return func() {
		kill()
		s.timers.Go(func() {
			s.stop()
			time.Sleep(absence)
			s.launch()
		})
	}
}
