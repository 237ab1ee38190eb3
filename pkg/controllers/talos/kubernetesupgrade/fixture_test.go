package kubernetesupgrade_test

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apimachinery/pkg/watch"
	kubeinformers "k8s.io/client-go/informers"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/evacuation"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/kubernetesupgrade"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/taloscluster"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/hostfake"
)

func TestMain(m *testing.M) {
	// The watch of the fake clientset panics if more events than this wait.
	watch.DefaultChanSize = 1 << 12
	os.Exit(m.Run())
}

const (
	namespace = "site-a"
	own       = "fieldplane-system"
	previous  = "v1.35.3"
	target    = "v1.36.2"

	stepChecks    = "Checks"
	stepImages    = "Images"
	stepManifests = "Manifests"

	inventoryAnnotation = "config.k8s.io/owning-inventory"

	controlPlane = v1alpha1.RoleControlPlane
	worker       = v1alpha1.RoleWorker
)

var bundleYAML = sync.OnceValues(rendertest.GenerateBundle)

// renderings caches configurations by their sources, because the tests render the same few ones thousands of times.
var renderings sync.Map

func rendered(in render.Input) ([]byte, error) {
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

func name(n int) string { return fmt.Sprintf("6f7a1c52-3b1e-4d8f-9a60-0cc47ab01%03d", n) }

// fixture is a cluster at the previous version with its controller, in a synctest bubble. Machines are numbered from 1.
type fixture struct {
	t          *testing.T
	api        *fakeapi.API
	net        *machinetest.Network
	kubernetes *kubernetesAPI
	events     *kubekit.Events
	bundle     *secrets.Bundle
	host       *hostfake.Clientset
	options    kubernetesupgrade.Options
	roles      []v1alpha1.MachineRole
	stop       func()
	edits      int

	mu sync.Mutex
	// changes has a line for each configuration that a machine took, with its number and the components that changed.
	changes []string
}

// scenario runs a test in parallel and in virtual time.
func scenario(t *testing.T, patches []v1alpha1.ConfigPatch, roles []v1alpha1.MachineRole, test func(*testing.T, *fixture)) {
	t.Helper()
	scenarioIn(t, "v1.13", patches, roles, test)
}

// scenarioIn runs a scenario with the format of a contract.
func scenarioIn(
	t *testing.T, contract string, patches []v1alpha1.ConfigPatch, roles []v1alpha1.MachineRole, test func(*testing.T, *fixture),
) {
	t.Helper()
	t.Parallel()
	data, err := bundleYAML()
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, data, contract, patches)
		for _, role := range roles {
			f.addMachine(role)
		}
		f.run()
		defer func() { f.stop() }()
		f.pass(time.Second)
		test(t, f)
	})
}

func newFixture(t *testing.T, data []byte, contract string, patches []v1alpha1.ConfigPatch) *fixture {
	t.Helper()
	f := &fixture{
		t: t, net: machinetest.NewNetwork(), events: &kubekit.Events{},
		kubernetes: &kubernetesAPI{kubelets: map[string]*kubelet{}, objects: map[string]*unstructured.Unstructured{}},
		api: fakeapi.New(&v1alpha1.TalosCluster{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "c", Generation: 1},
			Spec: v1alpha1.TalosClusterSpec{
				ControlPlaneEndpoint: "https://192.0.2.100:6443", SecretsRef: v1alpha1.SecretReference{Name: "c-bundle"},
				VersionContract: contract, KubernetesVersion: previous, ConfigPatches: patches,
			},
			Status: v1alpha1.TalosClusterStatus{
				Bootstrap:  &v1alpha1.ClusterBootstrap{CompletedAt: new(metav1.Now())},
				Conditions: []metav1.Condition{{Type: v1alpha1.ConditionBootstrapped, Status: metav1.ConditionTrue}},
			},
		}),
	}
	var err error
	f.bundle, err = render.ParseBundle(data)
	require.NoError(t, err)
	f.host = hostfake.New(&corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: own, Name: "c-bundle", Labels: map[string]string{bundle.ClusterLabel: namespace + ".c"}},
		Data:       map[string][]byte{bundle.Key: data},
	})
	bundles, err := bundle.NewStore(f.host.CoreV1(), own)
	require.NoError(t, err)
	f.options = kubernetesupgrade.Options{
		Dependencies: fleet.Dependencies{Client: f.api, Recorder: f.events, Clock: clock.RealClock{}},
		Bundles:      bundles, Dial: f.net.Dial, Render: rendered, KubernetesAPI: f.kubernetes.dial,
	}
	return f
}

// addMachine adds a machine that runs the configuration that is rendered now.
func (f *fixture) addMachine(role v1alpha1.MachineRole) {
	f.roles = append(f.roles, role)
	n := len(f.roles)
	now := metav1.Now()
	bundleHash, err := bundle.HashOf(f.bundle)
	require.NoError(f.t, err)
	m := &v1alpha1.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name(n), Generation: 1, ResourceVersion: "new"},
		Spec: v1alpha1.TalosMachineSpec{
			ClusterRef: v1alpha1.ClusterReference{Name: "c"}, Identity: v1alpha1.MachineIdentity{UUID: name(n)},
			Role: role, Approved: new(true), Endpoint: fmt.Sprintf("192.0.2.%d", n), Install: &v1alpha1.MachineInstall{Disk: "/dev/sda"},
		},
		Status: v1alpha1.TalosMachineStatus{
			Phase:         v1alpha1.MachineRunning,
			Configuration: &v1alpha1.MachineConfiguration{IntendedAt: &now, AppliedAt: &now, BundleHash: bundleHash},
		},
	}
	config, err := rendered(render.Input{Cluster: f.cluster(), Machine: m, Bundle: f.bundle})
	require.NoError(f.t, err)
	m.Status.ConfigHash = render.HashOf(config)
	before := render.Summarize(config)
	node := f.node(n).OfCluster(f.bundle).SetHardware(maintenance.Hardware{UUID: name(n)}).SetConfiguration(config)
	// A change that is rolled back does not count.
	node.OnRollback(func() {
		running, _ := node.Configuration()
		f.mu.Lock()
		defer f.mu.Unlock()
		before = render.Summarize(running)
		f.changes = f.changes[:len(f.changes)-1]
	})
	var last string
	node.After(machine.OpApply, func(_ context.Context, call machinetest.Call) error {
		f.mu.Lock()
		defer f.mu.Unlock()
		confirms := call.Mode == machine.ModeNoReboot && string(call.Config) == last
		last = string(call.Config)
		if confirms {
			return nil
		}
		after := render.Summarize(call.Config)
		line := strconv.Itoa(n)
		for _, component := range render.Components() {
			if before.Components[component] != after.Components[component] {
				line += " " + string(component)
			}
		}
		before = after
		f.changes = append(f.changes, line)
		return nil
	})
	f.kubernetes.locked(func() {
		version := before.Version(render.Kubelet)
		f.kubernetes.kubelets[name(n)] = &kubelet{node: node, next: version}
	})
	if role == controlPlane {
		f.joinEtcd()
		versions := map[string]string{}
		for _, program := range staticPods {
			versions[program] = machine.PodVersion(nil)
		}
		node.SetPrograms(machine.Programs{PodVersions: versions})
	}
	if n == 1 {
		f.createManifests()
	}
	require.NoError(f.t, f.api.Fake.Tracker().Add(m))
}

func (f *fixture) joinEtcd() {
	var members []machine.EtcdMember
	for i, role := range f.roles {
		if role == controlPlane {
			address := netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})
			members = append(members, machine.EtcdMember{ID: uint64(i + 1), Addresses: []netip.Addr{address}})
		}
	}
	for _, member := range members {
		f.node(int(member.ID)).SetEtcd(members...)
	}
}

// createManifests creates the objects of the first control plane like Talos 1.12, without an annotation.
func (f *fixture) createManifests() {
	session, err := f.net.Dial(f.t.Context(), "192.0.2.1:50000", machine.Access{Bundle: f.bundle, Role: machine.RoleAdmin})
	require.NoError(f.t, err)
	objects, err := session.Manifests(f.t.Context())
	require.NoError(f.t, err)
	f.kubernetes.objects[accountPath] = &unstructured.Unstructured{Object: objects[0]}
	f.kubernetes.objects[proxyPath] = &unstructured.Unstructured{Object: objects[1]}
}

// noPlant is the plant of a host cluster to which no machine belongs.
type noPlant struct{ evacuation.Plant }

func (noPlant) Synced() bool { return true }

// run starts a server.
func (f *fixture) run() {
	ctx, cancel := context.WithCancel(klog.NewContext(context.Background(), logr.Discard()))
	factory := informers.NewSharedInformerFactory(f.api.Fake, 0)
	hostFactory := kubeinformers.NewSharedInformerFactory(f.host, 0)
	o := f.options
	o.Clusters = caches.Of(factory.Talos().V1alpha1().TalosClusters())
	o.Machines = caches.Of(factory.Talos().V1alpha1().TalosMachines())
	controller := taloscluster.New(taloscluster.Options{
		Dependencies: o.Dependencies, Bundles: o.Bundles, Dial: o.Dial, Render: o.Render, KubernetesAPI: o.KubernetesAPI,
		Host: f.host, HostNodes: caches.Of(hostFactory.Core().V1().Nodes()), Plant: noPlant{},
		NewID: func() string { return string(uuid.NewUUID()) },
	})
	factory.Start(ctx.Done())
	hostFactory.Start(ctx.Done())
	var group sync.WaitGroup
	group.Go(func() { assert.NoError(f.t, controller.Run(ctx)) })
	f.stop = func() {
		cancel()
		group.Wait()
		factory.Shutdown()
		hostFactory.Shutdown()
	}
}

// work works once on a step of an upgrade that is not stored, and has run for an hour.
func (f *fixture) work(step, from, to string) kubernetesupgrade.Outcome {
	cluster := f.cluster()
	cluster.Spec.KubernetesVersion = from
	cluster.Status.Upgrade = &v1alpha1.ClusterUpgradeStatus{
		Components: new(render.VersionsOf(cluster)),
		Kubernetes: &v1alpha1.UpgradeProgress{
			Version: to, Step: step, Phase: v1alpha1.UpgradeRunning, StepStartedAt: new(metav1.NewTime(time.Now().Add(-time.Hour))),
		},
	}
	cluster.Spec.KubernetesVersion = to
	outcome, _ := kubernetesupgrade.Work(f.t.Context(), f.options, cluster, time.Hour)
	return outcome
}

func (f *fixture) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (f *fixture) node(n int) *machinetest.Node {
	return f.net.Node(fmt.Sprintf("192.0.2.%d:50000", n))
}

func (f *fixture) machine(n int) *v1alpha1.TalosMachine {
	m, err := f.api.Fake.TalosV1alpha1().TalosMachines(namespace).Get(f.t.Context(), name(n), metav1.GetOptions{})
	require.NoError(f.t, err)
	return m
}

func (f *fixture) cluster() *v1alpha1.TalosCluster {
	cluster, err := f.api.Fake.TalosV1alpha1().TalosClusters(namespace).Get(f.t.Context(), "c", metav1.GetOptions{})
	require.NoError(f.t, err)
	return cluster
}

// edit changes the spec and the status of the cluster in one write. Call it while the controllers are idle.
func (f *fixture) edit(change func(*v1alpha1.TalosCluster)) {
	cluster := f.cluster()
	change(cluster)
	f.edits++
	cluster.Generation++
	cluster.ResourceVersion = fmt.Sprintf("edit-%d", f.edits)
	require.NoError(f.t, f.api.Fake.Tracker().Update(v1alpha1.SchemeGroupVersion.WithResource("talosclusters"), cluster, namespace))
	synctest.Wait()
}

func (f *fixture) editMachine(n int, change func(*v1alpha1.TalosMachine)) {
	m := f.machine(n)
	change(m)
	f.edits++
	m.Generation++
	m.ResourceVersion = fmt.Sprintf("edit-%d", f.edits)
	require.NoError(f.t, f.api.Fake.Tracker().Update(v1alpha1.SchemeGroupVersion.WithResource("talosmachines"), m, namespace))
	synctest.Wait()
}

// upgradeTo changes spec.kubernetesVersion, and holds the components like the registry.
func (f *fixture) upgradeTo(version string) {
	f.edit(func(c *v1alpha1.TalosCluster) {
		held := render.VersionsOf(c)
		if version == held.ControllerManager {
			held.APIServer = version
		}
		if c.Status.Upgrade == nil {
			c.Status.Upgrade = &v1alpha1.ClusterUpgradeStatus{}
		}
		c.Status.Upgrade.Components = &held
		c.Spec.KubernetesVersion = version
	})
}

// retry resumes a failed upgrade like the registry.
func (f *fixture) retry() {
	f.edit(func(c *v1alpha1.TalosCluster) {
		c.Status.Upgrade.Kubernetes.Phase = v1alpha1.UpgradeWaiting
		c.Status.UnverifiedChange = nil
		c.Status.ResumeCount++
	})
}

func (f *fixture) pause(paused bool) {
	f.edit(func(c *v1alpha1.TalosCluster) { c.Spec.Upgrade.PauseBeforeNextMachine = paused })
}

func (f *fixture) progress() v1alpha1.UpgradeProgress {
	if status := f.cluster().Status.Upgrade; status != nil && status.Kubernetes != nil {
		return *status.Kubernetes
	}
	return v1alpha1.UpgradeProgress{}
}

// until waits for a condition, for at most an hour.
func (f *fixture) until(what string, reached func() bool) {
	f.t.Helper()
	for end := time.Now().Add(time.Hour); !reached(); f.pass(time.Second) {
		require.True(f.t, time.Now().Before(end), "%s is not reached: %+v, %v", what, f.progress(), f.sent())
	}
}

// reach waits for a phase in a step, and returns the progress.
func (f *fixture) reach(step string, phase v1alpha1.UpgradePhase) v1alpha1.UpgradeProgress {
	f.t.Helper()
	f.until(step+" "+string(phase), func() bool { return f.progress().Step == step && f.progress().Phase == phase })
	return f.progress()
}

func (f *fixture) sent() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.changes)
}

// expectComplete waits for the end of the upgrade, and checks that everything runs a version.
func (f *fixture) expectComplete(version string) {
	f.t.Helper()
	progress := f.reach("", v1alpha1.UpgradeComplete)
	assert.Equal(f.t, version, progress.Version)
	assert.Equal(f.t, progress.Total, progress.Done)
	assert.Nil(f.t, f.cluster().Status.Upgrade.Components)
	assert.Equal(f.t, version, f.kubernetes.proxyVersion())
	for i, role := range f.roles {
		want := &v1alpha1.KubernetesComponents{Kubelet: version}
		if role == controlPlane {
			want = new(render.VersionsOf(f.cluster()))
		}
		assert.Equal(f.t, want, f.machine(i+1).Status.Components, "machine %d", i+1)
		assert.Equal(f.t, version, f.machine(i+1).Status.KubernetesVersion, "machine %d", i+1)
	}
}

// expectOrder checks that each machine got each of its components once and separately, in the order of the steps.
func (f *fixture) expectOrder() {
	f.t.Helper()
	sent := f.sent()
	for _, component := range render.Components() {
		var want []string
		for i, role := range f.roles {
			if role == controlPlane || component == render.Kubelet {
				want = append(want, fmt.Sprintf("%d %s", i+1, component))
			}
		}
		require.GreaterOrEqual(f.t, len(sent), len(want), f.sent())
		assert.ElementsMatch(f.t, want, sent[:len(want)], f.sent())
		sent = sent[len(want):]
	}
	assert.Empty(f.t, sent)
}

// upgradeEvents returns the reasons of the cluster's Events.
func (f *fixture) upgradeEvents() []string {
	var reasons []string
	for _, event := range f.events.All() {
		if event.Object.Kind == "TalosCluster" {
			reasons = append(reasons, event.Reason)
		}
	}
	return reasons
}
