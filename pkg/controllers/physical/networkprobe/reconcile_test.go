package networkprobe

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalfake "github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	physicalinformers "github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/hostfake"
)

const ns = "site-north"

func begin() time.Time { return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC) }

// plant has a host cluster with one namespace. Only refresh updates the caches. The fake API server has
// no resourceVersions, preconditions or grace periods: deletions are immediate.
type plant struct {
	t            testing.TB
	host         *hostfake.Clientset
	clock        *clocktesting.FakeClock
	recorder     *kubekit.Events
	c            *Controller
	modules      cache.Indexer
	profiles     cache.Indexer
	controllers  cache.Indexer
	hostIndexers map[string]cache.Indexer
	writes       []string
	certificates int
	certificate  error
	made         int
	// unresponsiveFor is the time since a probe last responded.
	unresponsiveFor time.Duration
	// needed is true while the Units cannot do without their probes.
	needed bool
	move   Move
}

func newPlant(t testing.TB, objects ...runtime.Object) *plant {
	p := &plant{
		t:               t,
		host:            hostfake.New(append(objects, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: ns}})...),
		clock:           clocktesting.NewFakeClock(begin()),
		recorder:        &kubekit.Events{},
		unresponsiveFor: time.Hour,
	}
	hostInformers := informers.NewSharedInformerFactory(p.host, 0)
	ours := physicalinformers.NewSharedInformerFactory(physicalfake.NewSimpleClientset(), 0)
	core := hostInformers.Core().V1()
	p.c = New(Options{
		Dependencies: hostpods.Dependencies{
			Image:        "io-probe:v1",
			Host:         p.host,
			Pods:         caches.Of(core.Pods()),
			ConfigMaps:   caches.Of(core.ConfigMaps()),
			Nodes:        caches.Of(core.Nodes()),
			Namespaces:   caches.Of(core.Namespaces()),
			Modules:      caches.Of(ours.Physical().V1alpha1().IOModules()),
			Profiles:     caches.Of(ours.Physical().V1alpha1().DeviceProfiles()),
			Installation: func(context.Context) (string, error) { return "ours", nil },
			EnsureCertificate: func(context.Context, string) error {
				p.certificates++
				return p.certificate
			},
			Clock: p.clock,
		},
		Controllers:       caches.Of(ours.Physical().V1alpha1().Controllers()),
		UnresponsiveFor:   func(*corev1.Pod) time.Duration { return p.unresponsiveFor },
		CertificateErrors: &work.Topic[string]{},
		Problems:          &Problems{},
		Rollout:           hostpods.NewRollout(p.clock),
		PlanMove:          func(*corev1.Pod) (Move, bool) { return p.move, !p.needed },
		Recorder:          p.recorder,
	})
	t.Cleanup(p.c.queue.ShutDown)
	p.modules = ours.Physical().V1alpha1().IOModules().Informer().GetIndexer()
	p.profiles = ours.Physical().V1alpha1().DeviceProfiles().Informer().GetIndexer()
	p.controllers = ours.Physical().V1alpha1().Controllers().Informer().GetIndexer()
	p.hostIndexers = map[string]cache.Indexer{
		"pods": core.Pods().Informer().GetIndexer(), "configmaps": core.ConfigMaps().Informer().GetIndexer(),
		"nodes": core.Nodes().Informer().GetIndexer(), "namespaces": core.Namespaces().Informer().GetIndexer(),
	}
	p.host.PrependReactor("create", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
		p.made++
		object := action.(clienttesting.CreateAction).GetObject().(metav1.Object)
		object.SetUID(types.UID(fmt.Sprintf("uid-%d", p.made)))
		object.SetCreationTimestamp(metav1.NewTime(p.clock.Now()))
		return false, nil, nil
	})
	return p
}

// refresh updates the caches.
func (p *plant) refresh() {
	p.t.Helper()
	ctx := context.Background()
	core := p.host.CoreV1()
	pods, err1 := core.Pods("").List(ctx, metav1.ListOptions{})
	configMaps, err2 := core.ConfigMaps("").List(ctx, metav1.ListOptions{})
	nodes, err3 := core.Nodes().List(ctx, metav1.ListOptions{})
	namespaces, err4 := core.Namespaces().List(ctx, metav1.ListOptions{})
	require.NoError(p.t, errors.Join(err1, err2, err3, err4))
	lists := map[string][]any{}
	for i := range pods.Items {
		lists["pods"] = append(lists["pods"], &pods.Items[i])
	}
	for i := range configMaps.Items {
		lists["configmaps"] = append(lists["configmaps"], &configMaps.Items[i])
	}
	for i := range nodes.Items {
		lists["nodes"] = append(lists["nodes"], &nodes.Items[i])
	}
	for i := range namespaces.Items {
		lists["namespaces"] = append(lists["namespaces"], &namespaces.Items[i])
	}
	for name, indexer := range p.hostIndexers {
		require.NoError(p.t, indexer.Replace(lists[name], ""))
	}
}

// once reconciles the namespace once.
func (p *plant) once() (work.Again, error) {
	p.t.Helper()
	p.refresh()
	p.host.ClearActions()
	after, err := p.c.reconcile(context.Background(), types.NamespacedName{Name: ns})
	for _, a := range p.host.Actions() {
		if slices.Contains([]string{"create", "update", "patch", "delete"}, a.GetVerb()) {
			name := ""
			switch named := a.(type) {
			case clienttesting.CreateAction: // An update also implements this interface.
				name = named.GetObject().(metav1.Object).GetName()
			case clienttesting.PatchAction:
				name = named.GetName()
			case clienttesting.DeleteAction:
				name = named.GetName()
			}
			p.writes = append(p.writes, a.GetVerb()+" "+strings.TrimSuffix(a.GetResource().Resource, "s")+" "+name)
		}
	}
	return after, err
}

// settle reconciles until there are no more writes, and returns all writes.
func (p *plant) settle() []string {
	p.t.Helper()
	p.writes = nil
	for range 10 {
		before := len(p.writes)
		_, err := p.once()
		require.NoError(p.t, err)
		if len(p.writes) == before {
			return p.writes
		}
	}
	p.t.Fatalf("have endless writes: %q", p.writes)
	return nil
}

func (p *plant) add(modules ...*v1alpha1.IOModule) {
	p.t.Helper()
	for _, m := range modules {
		require.NoError(p.t, p.modules.Add(m))
	}
}

func (p *plant) remove(module *v1alpha1.IOModule) {
	p.t.Helper()
	require.NoError(p.t, p.modules.Delete(module))
}

func (p *plant) pod(name string) *corev1.Pod {
	pod, err := p.host.CoreV1().Pods(ns).Get(context.Background(), name, metav1.GetOptions{})
	if err != nil {
		p.t.Helper()
		p.t.Fatal(err)
	}
	return pod
}

func (p *plant) update(pod *corev1.Pod) {
	p.t.Helper()
	_, err := p.host.CoreV1().Pods(ns).Update(context.Background(), pod, metav1.UpdateOptions{})
	require.NoError(p.t, err)
}

func (p *plant) listed(configMap string) string {
	cm, err := p.host.CoreV1().ConfigMaps(ns).Get(context.Background(), configMap, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return "absent"
	}
	require.NoError(p.t, err)
	return strings.Join(ListedModules(cm), ",")
}

func (p *plant) events() string {
	return strings.Join(p.recorder.Take(), "\n")
}

func (p *plant) expect(what string, want ...string) {
	p.t.Helper()
	require.Equal(p.t, want, p.settle(), what)
}

func node(name string, labels map[string]string, ready corev1.ConditionStatus, since time.Time) *corev1.Node {
	return &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels},
		Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{
			{Type: corev1.NodeReady, Status: ready, LastTransitionTime: metav1.NewTime(since)},
		}},
	}
}

// Req: P-08, P-11
func TestSharedProbeLifecycle(t *testing.T) {
	p := newPlant(t)
	flow := modbus("flow", nil)
	level := modbus("level", nil)
	p.expect("no modules")

	foreign := modbus("foreign", nil)
	foreign.Namespace = "site-south"
	p.add(foreign)
	p.expect("module of another namespace")

	p.add(flow)
	p.expect("first module", "create configmap network-io-probe", "create pod network-io-probe")
	assert.NotZero(t, p.certificates)
	pod := p.pod(BaseName)
	assert.Empty(t, pod.OwnerReferences)
	assert.Empty(t, pod.Spec.NodeSelector)

	p.add(level)
	p.expect("second module", "update configmap network-io-probe", "patch pod network-io-probe")
	assert.Equal(t, "flow,level", p.listed(BaseName))
	again := p.pod(BaseName)
	assert.Equal(t, pod.UID, again.UID, "want the same pod with a new hash")
	assert.NotEqual(t, pod.Annotations[podspec.ConfigHashAnnotation], again.Annotations[podspec.ConfigHashAnnotation])

	changed := flow.DeepCopy()
	changed.Generation = 2
	changed.Spec.Modbus.Endpoint = "tcp://192.0.2.9:502"
	p.add(changed)
	p.expect("changed module", "update configmap network-io-probe", "patch pod network-io-probe")

	p.remove(changed)
	p.expect("deleted module", "update configmap network-io-probe", "patch pod network-io-probe")
	assert.Equal(t, "level", p.listed(BaseName))

	p.remove(level)
	p.expect("last module deleted", "delete pod network-io-probe", "delete configmap network-io-probe")
}

// start lets a pod run, on a node and with a condition Ready.
func (p *plant) start(name, node string) {
	pod := p.pod(name)
	pod.Spec.NodeName = node
	pod.Status = corev1.PodStatus{
		Phase: corev1.PodRunning, Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
	}
	p.update(pod)
}

// Req: P-08, P-10, I-05
func TestProbeIsReplacedWhenItsNewImageIsPulled(t *testing.T) {
	p := newPlant(t, node("edge-1", nil, corev1.ConditionTrue, begin()))
	p.unresponsiveFor = 0
	p.add(modbus("flow", nil))
	p.settle()
	p.start(BaseName, "edge-1")
	p.c.Image = "io-probe:v2"
	p.expect("new image", "create pod network-io-probe-image")
	image := p.pod(BaseName + "-image")
	spec := image.Spec
	assert.Equal(t, "edge-1", spec.NodeName)
	assert.Equal(t, "io-probe:v2", spec.Containers[0].Image)
	assert.Empty(t, spec.Volumes)
	assert.False(t, podspec.IsProbe(image), image)

	image.Status = corev1.PodStatus{Phase: corev1.PodPending, ContainerStatuses: []corev1.ContainerStatus{{
		State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ImagePullBackOff", Message: "not found"}},
	}}}
	p.update(image)
	p.expect("image that cannot be pulled")
	assert.Contains(t, p.events(), "ProbeImageNotPulled The probe keeps its image. Node edge-1 cannot pull io-probe:v2: not found")

	// The probe still gets new configurations.
	p.add(modbus("level", nil))
	p.expect("new module", "update configmap network-io-probe", "patch pod network-io-probe")

	// The node has no capacity for the image pod.
	image.Status = corev1.PodStatus{Phase: corev1.PodFailed, Reason: "OutOfpods", Message: "too many pods"}
	p.update(image)
	p.expect("image pod that the kubelet refuses")
	p.clock.Step(time.Minute)
	p.expect("another attempt", "delete pod network-io-probe-image", "create pod network-io-probe-image")

	image = p.pod(BaseName + "-image")
	image.Status = corev1.PodStatus{
		Phase:             corev1.PodSucceeded,
		ContainerStatuses: []corev1.ContainerStatus{{State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}}},
	}
	p.update(image)
	p.c.Rollout.Begin("runtime", types.NamespacedName{Namespace: ns, Name: "mixer"})
	p.expect("a runtime of the namespace is being replaced")
	p.c.Rollout.End("runtime", types.NamespacedName{Namespace: ns, Name: "mixer"})
	p.expect("a free slot", "delete pod network-io-probe", "create pod network-io-probe")
	probe := p.pod(BaseName)
	assert.Equal(t, "io-probe:v2", probe.Spec.Containers[0].Image)
	assert.Equal(t, []string{"edge-1"}, allowedNodes(probe))
	assert.False(t, p.c.Rollout.Begin("runtime", types.NamespacedName{Namespace: ns, Name: "mixer"}),
		"a runtime may be replaced before the probe is ready")
	p.start(BaseName, "edge-1")
	p.expect("new probe ready", "delete pod network-io-probe-image")
	assert.True(t, p.c.Rollout.Begin("runtime", types.NamespacedName{Namespace: ns, Name: "mixer"}),
		"no runtime may be replaced after the probe")
}

// Req: I-05
func TestImageThatChangesAgainIsPulled(t *testing.T) {
	p := newPlant(t, node("edge-1", nil, corev1.ConditionTrue, begin()))
	p.unresponsiveFor = 0
	p.add(modbus("flow", nil))
	p.settle()
	p.start(BaseName, "edge-1")
	p.c.Image = "io-probe:wrong"
	p.settle()
	p.c.Image = "io-probe:v2"
	p.expect("corrected image", "delete pod network-io-probe-image", "create pod network-io-probe-image")
	p.c.Image = "io-probe:v1"
	p.expect("the old image again", "delete pod network-io-probe-image")
}

// Req: P-09
func TestOneProbeForEachSelector(t *testing.T) {
	p := newPlant(t)
	zoneA := map[string]string{"zone": "a"}
	zoneB := map[string]string{"zone": "b"}
	a := baseName(zoneA)
	b := baseName(zoneB)
	p.add(modbus("flow", zoneA), modbus("level", zoneB), modbus("other", map[string]string{}))
	p.settle()
	for name, want := range map[string]string{a: "flow", b: "level", BaseName: "other"} {
		assert.Equal(t, want, p.listed(name), name)
	}
	assert.Equal(t, "a", p.pod(a).Spec.NodeSelector["zone"])
	assert.Equal(t, "b", p.pod(b).Spec.NodeSelector["zone"])
	assert.Empty(t, p.pod(BaseName).Spec.NodeSelector)

	moved := modbus("flow", zoneB)
	moved.Generation = 2
	p.add(moved)
	p.expect("module moves, previous probe empty", "delete pod "+a, "delete configmap "+a, "update configmap "+b, "patch pod "+b)
	assert.Equal(t, "flow,level", p.listed(b))

	back := modbus("flow", nil)
	back.Generation = 3
	p.add(back)
	p.expect("module moves, previous probe not empty",
		"update configmap "+b, "patch pod "+b, "update configmap "+BaseName, "patch pod "+BaseName)
}

// Req: P-09
func TestShardsOpenAndClose(t *testing.T) {
	p := newPlant(t)
	var all []*v1alpha1.IOModule
	for _, name := range names(1, MaxModules+1) {
		all = append(all, modbus(name, nil))
	}
	p.add(all...)
	p.expect("maximum number of modules for one probe", "create configmap "+BaseName, "create pod "+BaseName)
	first := p.listed(BaseName)

	// The name sorts before all others, but the IOModule still goes into the second shard.
	newcomer := modbus("a", nil)
	p.add(newcomer)
	p.expect("one module more than the maximum", "create configmap "+BaseName+"-2", "create pod "+BaseName+"-2")
	assert.Equal(t, first, p.listed(BaseName))
	assert.Equal(t, "a", p.listed(BaseName+"-2"))

	for _, m := range all {
		p.remove(m)
	}
	p.expect("first shard empty",
		"delete pod "+BaseName+"-2", "delete configmap "+BaseName+"-2", "update configmap "+BaseName, "patch pod "+BaseName)
	assert.Equal(t, "a", p.listed(BaseName))
}

// Req: P-09
func TestTooLargeModuleIsReported(t *testing.T) {
	p := newPlant(t)
	huge := modbus("huge", nil)
	for i := range 1200 {
		huge.Spec.Channels = append(huge.Spec.Channels, v1alpha1.Channel{Name: fmt.Sprintf("c%d", i), Address: strings.Repeat("a", 1000)})
	}
	p.add(huge, modbus("flow", nil))
	p.settle()
	assert.Equal(t, "flow", p.listed(BaseName))
	assert.Equal(t, 1, strings.Count(p.events(), "ConfigTooLarge"))
}

// Req: P-08
func TestUnownedObjectsAreNotChanged(t *testing.T) {
	foreign := metav1.ObjectMeta{Namespace: ns, Name: BaseName, UID: "foreign", Labels: map[string]string{"app": "theirs"}}
	for _, tc := range []struct {
		name    string
		object  runtime.Object
		kind    string
		problem bool
		writes  []string
	}{
		{"foreign pod", &corev1.Pod{ObjectMeta: foreign}, "Pod", true,
			[]string{"create configmap " + BaseName, "create pod " + BaseName}},
		{"foreign ConfigMap", &corev1.ConfigMap{ObjectMeta: foreign, Data: map[string]string{"k": "v"}}, "ConfigMap", false,
			[]string{"create configmap " + BaseName}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := newPlant(t, tc.object)
			p.add(modbus("flow", nil))
			after, err := p.once()
			require.NoError(t, err)
			assert.Equal(t, work.After(hostpods.NameConflictRetry), after)
			assert.Equal(t, tc.writes, p.writes)
			for range 3 {
				_, err := p.once()
				require.NoError(t, err)
			}
			for _, w := range p.writes {
				assert.False(t, strings.HasPrefix(w, "delete"), "%q", w)
				assert.False(t, strings.HasPrefix(w, "patch"), "%q", w)
			}
			assert.Equal(t, 1, strings.Count(p.events(), "NameConflict "+tc.kind+" "+BaseName))
			if tc.problem {
				assert.Contains(t, p.problem(), "does not belong to fieldplane")
				require.NoError(t, p.host.CoreV1().Pods(ns).Delete(context.Background(), BaseName, metav1.DeleteOptions{}))
				p.expect("foreign pod deleted", "create pod "+BaseName)
				assert.Empty(t, p.problem())
			}
			p.remove(modbus("flow", nil))
			if writes := p.settle(); tc.kind == "ConfigMap" {
				assert.Empty(t, writes)
			}
		})
	}
}

// Req: P-11
func TestPodThatCannotBeDeletedIsReported(t *testing.T) {
	p := newPlant(t)
	p.add(modbus("flow", nil))
	p.settle()
	pod, err := p.host.CoreV1().Pods(ns).Get(context.Background(), BaseName, metav1.GetOptions{})
	require.NoError(t, err)
	pod.DeletionTimestamp = &metav1.Time{Time: p.clock.Now()}
	pod.Finalizers = []string{"example.com/stuck"}
	_, err = p.host.CoreV1().Pods(ns).Update(context.Background(), pod, metav1.UpdateOptions{})
	require.NoError(t, err)
	p.expect("within the time limit")
	p.clock.Step(hostpods.NodeLostAfter)
	p.expect("after the time limit")
	assert.Contains(t, p.problem(), `remove its finalizers ["example.com/stuck"]`)
}

// Req: P-12
func TestTerminatingNamespaceIsIgnored(t *testing.T) {
	p := newPlant(t)
	p.add(modbus("flow", nil))
	p.settle()
	namespace, err := p.host.CoreV1().Namespaces().Get(context.Background(), ns, metav1.GetOptions{})
	require.NoError(t, err)
	namespace.Status.Phase = corev1.NamespaceTerminating
	namespace.DeletionTimestamp = &metav1.Time{Time: p.clock.Now()}
	_, err = p.host.CoreV1().Namespaces().UpdateStatus(context.Background(), namespace, metav1.UpdateOptions{})
	require.NoError(t, err)
	p.add(modbus("level", nil))
	p.expect("terminating")
	p.remove(modbus("level", nil))
	p.remove(modbus("flow", nil))
	p.expect("namespace being deleted, no modules")

	t.Run("deletion not in the cache yet", func(t *testing.T) {
		p := newPlant(t)
		p.host.PrependReactor("create", "configmaps", func(clienttesting.Action) (bool, runtime.Object, error) {
			err := apierrors.NewForbidden(schema.GroupResource{Resource: "configmaps"}, BaseName, errors.New("going"))
			err.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: corev1.NamespaceTerminatingCause}}
			return true, nil, err
		})
		p.add(modbus("flow", nil))
		_, err := p.once()
		assert.NoError(t, err)
	})
}

// Req: P-11
func TestEndedProbeIsReplaced(t *testing.T) {
	p := newPlant(t)
	p.add(modbus("flow", nil))
	p.settle()
	pod := p.pod(BaseName)
	pod.Status.Phase = corev1.PodFailed
	pod.Status.Reason = "Evicted"
	p.update(pod)
	p.expect("evicted immediately after its creation")
	p.clock.Step(hostpods.RecreateInterval)
	p.expect("evicted some time ago", "delete pod "+BaseName, "create pod "+BaseName)
}

// Req: P-11, S-11
func TestUnresponsiveProbeLeavesLostNode(t *testing.T) {
	p := newPlant(t, node("edge-1", map[string]string{"zone": "a"}, corev1.ConditionTrue, begin()))
	zone := map[string]string{"zone": "a"}
	name := baseName(zone)
	p.add(modbus("flow", zone))
	p.settle()
	pod := p.pod(name)
	pod.Spec.NodeName = "edge-1"
	pod.Status.Phase = corev1.PodRunning
	p.update(pod)
	p.clock.Step(time.Hour)
	p.expect("healthy node")

	require.NoError(t, p.host.Tracker().Update(schema.GroupVersionResource{Version: "v1", Resource: "nodes"},
		node("edge-1", zone, corev1.ConditionUnknown, p.clock.Now()), ""))
	after, err := p.once()
	require.NoError(t, err)
	require.Equal(t, work.After(hostpods.NodeLostAfter), after)
	p.clock.Step(hostpods.NodeLostAfter)
	p.unresponsiveFor = time.Second
	p.expect("node lost, probe responds")
	p.unresponsiveFor = time.Hour
	var forced []int64
	p.host.PrependReactor("delete", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
		if grace := action.(clienttesting.DeleteActionImpl).DeleteOptions.GracePeriodSeconds; grace != nil {
			forced = append(forced, *grace)
		}
		return false, nil, nil
	})
	p.expect("node lost, no response for 15 s", "delete pod "+name, "create pod "+name)
	assert.Equal(t, []int64{0}, forced, "want a forced deletion")
	assert.Contains(t, p.events(), "ProbeNodeLost Node edge-1 is unreachable")

	pod = p.pod(name)
	pod.Status.Conditions = []corev1.PodCondition{{
		Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable,
	}}
	p.update(pod)
	p.expect("pod with a selector and no suitable node")
	got := p.events()
	assert.Equal(t, 1, strings.Count(got, "Warning ProbeUnschedulable"))
	assert.Contains(t, got, "zone=a")
	assert.Contains(t, got, "node edge-1 is unreachable")
	p.clock.Step(hostpods.RepeatEventAfter)
	p.expect("an hour later")
	assert.Equal(t, 1, strings.Count(p.events(), "Warning ProbeUnschedulable"))
}

// Req: P-11
func TestCertificateIsEnsuredFirst(t *testing.T) {
	p := newPlant(t)
	p.certificate = errors.New("no CA")
	p.add(modbus("flow", nil))
	_, err := p.once()
	require.Error(t, err)
	require.Empty(t, p.writes)
	p.certificate = nil
	p.settle()
	p.certificate = errors.New("no CA")
	p.writes = nil
	p.add(modbus("level", nil))
	_, err = p.once()
	assert.Error(t, err, "running probe without a certificate: want an updated config")
	assert.Equal(t, []string{"update configmap " + BaseName, "patch pod " + BaseName}, p.writes, "running probe without a certificate")
}

func (p *plant) problem() string {
	return p.c.Problems.Of(types.NamespacedName{Namespace: ns, Name: BaseName})
}

func TestProblemEndsWithItsProbe(t *testing.T) {
	p := newPlant(t)
	configMap := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: BaseName}}
	p.c.Problems.Set(work.Key(configMap), "name taken")
	p.c.deployedChanged(configMap, nil)
	assert.Empty(t, p.problem())
}

// Each edit of an IOModule can cause a reconcile of its namespace.
//
// Req: I-08
func BenchmarkCostModulesWithoutProbe(b *testing.B) {
	const modules = 1000
	p := newPlant(b)
	for i := range modules {
		module := modbus(fmt.Sprint("module-", i), nil)
		module.Spec.ControllerRef = &v1alpha1.ControllerReference{Name: "absent"}
		p.add(module)
	}
	require.Empty(b, p.settle())
	allocations := testing.AllocsPerRun(10, func() {
		_, err := p.c.reconcile(b.Context(), types.NamespacedName{Name: ns})
		require.NoError(b, err)
	})
	testkit.Report(b, allocations/modules, 0.1, "allocs/module")
}
