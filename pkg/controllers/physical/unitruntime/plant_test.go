package unitruntime

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	physicalfake "github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	physicalinformers "github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/hostfake"
)

const (
	ns    = "site-north"
	quiet = wire.StaleAfter
	// tick is the step of the time in a cluster.
	tick = 250 * time.Millisecond
)

func begin() time.Time { return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC) }

// plant has a host cluster with one namespace, and our own API. Only refresh updates the caches. The fake API servers
// have no resourceVersions, preconditions or grace periods: deletions are immediate.
type plant struct {
	certificateErrors work.Topic[string]

	t            *testing.T
	host         *hostfake.Clientset
	ours         *physicalfake.Clientset
	clock        *clocktesting.FakeClock
	recorder     *kubekit.Events
	c            *Controller
	hostIndexers map[string]cache.Indexer
	indexers     map[string]cache.Indexer
	// known has our own objects, as the handlers of the controller received them.
	known        map[string]map[string]metav1.Object
	writes       []string
	certificates int
	certificate  error
	// lostStore is the error of the check of the store's identity.
	lostStore error
	made      int
	// writing: the runtime of a deleted Unit still writes safe values.
	writing bool
	// unresponsiveFor is the time since a runtime last responded.
	unresponsiveFor time.Duration
	// contact completes the contact of a running pod. Without it, all have unresponsive.
	contact func(*runtimelink.Contact)
}

func newPlant(t *testing.T, objects ...runtime.Object) *plant {
	t.Helper()
	p := &plant{
		t:        t,
		host:     hostfake.New(append(objects, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: ns}})...),
		ours:     physicalfake.NewSimpleClientset(),
		clock:    clocktesting.NewFakeClock(begin()),
		recorder: &kubekit.Events{},
		known:    map[string]map[string]metav1.Object{"units": {}, "controlmodules": {}, "iomodules": {}, "deviceprofiles": {}},
	}
	hostInformers := informers.NewSharedInformerFactory(p.host, 0)
	probes := informers.NewSharedInformerFactory(p.host, 0)
	ours := physicalinformers.NewSharedInformerFactory(p.ours, 0)
	core := hostInformers.Core().V1()
	physical := ours.Physical().V1alpha1()
	index, err := sharedindex.New(ours)
	require.NoError(t, err)
	p.c = New(Options{
		Dependencies: hostpods.Dependencies{
			Image:        "unit-runtime:v1",
			Host:         p.host,
			Pods:         caches.Of(core.Pods()),
			ConfigMaps:   caches.Of(core.ConfigMaps()),
			Nodes:        caches.Of(core.Nodes()),
			Namespaces:   caches.Of(core.Namespaces()),
			Modules:      caches.Of(physical.IOModules()),
			Profiles:     caches.Of(physical.DeviceProfiles()),
			Installation: func(context.Context) (string, error) { return "ours", p.lostStore },
			EnsureCertificate: func(context.Context, string) error {
				p.certificates++
				return p.certificate
			},
			Clock: p.clock,
		},
		Client:            p.ours.PhysicalV1alpha1(),
		Budgets:           caches.Of(hostInformers.Policy().V1().PodDisruptionBudgets()),
		ProbePods:         caches.Of(probes.Core().V1().Pods()),
		Units:             caches.Of(physical.Units()),
		Index:             index,
		End:               func(types.NamespacedName, types.UID) bool { return !p.writing },
		Failover:          failover.NewOwner(p.contacts, func() time.Duration { return failover.StartGrace + p.clock.Since(begin()) }),
		CertificateErrors: &p.certificateErrors,
		Rollout:           hostpods.NewRollout(p.clock),
		Recorder:          p.recorder,
	})
	t.Cleanup(p.c.queue.ShutDown)
	index.Subscribe(p.c.indexChanged)
	p.indexers = map[string]cache.Indexer{
		"units": physical.Units().Informer().GetIndexer(), "controlmodules": physical.ControlModules().Informer().GetIndexer(),
		"iomodules": physical.IOModules().Informer().GetIndexer(), "deviceprofiles": physical.DeviceProfiles().Informer().GetIndexer(),
	}
	p.hostIndexers = map[string]cache.Indexer{
		"pods": core.Pods().Informer().GetIndexer(), "configmaps": core.ConfigMaps().Informer().GetIndexer(),
		"probes": probes.Core().V1().Pods().Informer().GetIndexer(),
		"nodes":  core.Nodes().Informer().GetIndexer(), "namespaces": core.Namespaces().Informer().GetIndexer(),
		"budgets": hostInformers.Policy().V1().PodDisruptionBudgets().Informer().GetIndexer(),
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

func (p *plant) contacts(unit types.NamespacedName) (all []runtimelink.Contact) {
	for _, pod := range p.c.podsOf(unit) {
		if pod.Status.Phase != corev1.PodRunning {
			continue
		}
		c := runtimelink.Contact{Pod: pod.Name, UID: pod.UID, Created: pod.CreationTimestamp.Time, UnresponsiveFor: p.unresponsiveFor}
		if p.contact != nil {
			p.contact(&c)
		}
		c.InContact = c.UnresponsiveFor <= quiet
		all = append(all, c)
	}
	return all
}

// put creates or changes an object.
func (p *plant) put(objects ...metav1.Object) {
	p.t.Helper()
	for _, object := range objects {
		kind, handler := p.kind(object)
		before := p.known[kind][object.GetName()]
		require.NoError(p.t, p.indexers[kind].Add(object))
		p.known[kind][object.GetName()] = object
		if before == nil {
			handler.OnAdd(object, false)
		} else {
			handler.OnUpdate(before, object)
		}
		// Writes of the status need the object in the API.
		if unit, ok := object.(*v1alpha1.Unit); ok {
			var err error
			if before == nil {
				err = p.ours.Tracker().Add(unit.DeepCopy())
			} else {
				err = p.ours.Tracker().Update(v1alpha1.SchemeGroupVersion.WithResource("units"), unit.DeepCopy(), ns)
			}
			require.NoError(p.t, err)
		}
	}
}

func (p *plant) remove(objects ...metav1.Object) {
	p.t.Helper()
	for _, object := range objects {
		kind, handler := p.kind(object)
		require.NoError(p.t, p.indexers[kind].Delete(object))
		delete(p.known[kind], object.GetName())
		handler.OnDelete(object)
		if kind == "units" {
			require.NoError(p.t, p.ours.Tracker().Delete(v1alpha1.SchemeGroupVersion.WithResource("units"), ns, object.GetName()))
		}
	}
}

func (p *plant) kind(object metav1.Object) (string, cache.ResourceEventHandler) {
	switch object.(type) {
	case *v1alpha1.Unit:
		return "units", p.handler(0)
	case *v1alpha1.ControlModule:
		return "controlmodules", p.handler(1)
	case *v1alpha1.DeviceProfile:
		return "deviceprofiles", p.handler(1)
	default:
		return "iomodules", p.handler(2)
	}
}

// handler returns the handler of a source. The index gets the events of source 1, and also those of the devices.
func (p *plant) handler(source int) cache.ResourceEventHandler {
	switch source {
	case 1:
		return work.OnChange(nil, p.c.Index.Update).Handler
	case 2:
		return work.OnChange(nil, func(before, after metav1.Object) {
			previous, _ := before.(*v1alpha1.IOModule)
			current, _ := after.(*v1alpha1.IOModule)
			p.c.moduleChanged(previous, current)
			p.c.Index.Update(before, after)
		}).Handler
	default:
		return p.c.sources[source].Handler
	}
}

// refresh updates the caches of the host cluster.
func (p *plant) refresh() {
	p.t.Helper()
	ctx := context.Background()
	core := p.host.CoreV1()
	pods, err1 := core.Pods("").List(ctx, metav1.ListOptions{})
	configMaps, err2 := core.ConfigMaps("").List(ctx, metav1.ListOptions{})
	nodes, err3 := core.Nodes().List(ctx, metav1.ListOptions{})
	namespaces, err4 := core.Namespaces().List(ctx, metav1.ListOptions{})
	budgets, err5 := p.host.PolicyV1().PodDisruptionBudgets("").List(ctx, metav1.ListOptions{})
	require.NoError(p.t, errors.Join(err1, err2, err3, err4, err5))
	lists := map[string][]any{}
	for i := range pods.Items {
		lists["pods"] = append(lists["pods"], &pods.Items[i])
		lists["probes"] = append(lists["probes"], &pods.Items[i])
	}
	for i := range configMaps.Items {
		lists["configmaps"] = append(lists["configmaps"], &configMaps.Items[i])
	}
	for i := range budgets.Items {
		lists["budgets"] = append(lists["budgets"], &budgets.Items[i])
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
	units, err := p.ours.PhysicalV1alpha1().Units(ns).List(ctx, metav1.ListOptions{})
	require.NoError(p.t, err)
	// Only the status of our own objects can have changed.
	for i := range units.Items {
		if p.known["units"][units.Items[i].Name] != nil {
			require.NoError(p.t, p.indexers["units"].Update(&units.Items[i]))
		}
	}
}

// once reconciles each Unit once, and returns the first error.
func (p *plant) once(units ...string) error {
	p.t.Helper()
	var first error
	for _, unit := range units {
		p.refresh()
		p.host.ClearActions()
		p.ours.ClearActions()
		_, err := p.c.reconcile(context.Background(), types.NamespacedName{Namespace: ns, Name: unit})
		if err != nil && first == nil {
			first = err
		}
		for _, a := range slices.Concat(p.host.Actions(), p.ours.Actions()) {
			if slices.Contains([]string{"create", "update", "patch", "delete"}, a.GetVerb()) {
				p.writes = append(p.writes, a.GetVerb()+" "+strings.TrimSuffix(a.GetResource().Resource, "s")+" "+nameOf(a))
			}
		}
	}
	return first
}

func nameOf(a clienttesting.Action) string {
	switch named := a.(type) {
	case clienttesting.CreateAction: // An update also implements this interface.
		return named.GetObject().(metav1.Object).GetName()
	case clienttesting.PatchAction:
		return named.GetName()
	case clienttesting.DeleteAction:
		return named.GetName()
	default:
		return ""
	}
}

// settle reconciles until there are no more writes, and returns all writes.
func (p *plant) settle(units ...string) []string {
	p.t.Helper()
	p.writes = nil
	for range 10 {
		before := len(p.writes)
		require.NoError(p.t, p.once(units...))
		if len(p.writes) == before {
			return p.writes
		}
	}
	p.t.Fatalf("have endless writes: %q", p.writes)
	return nil
}

func (p *plant) expect(what, unit string, want ...string) {
	p.t.Helper()
	require.Equal(p.t, want, p.settle(unit), what)
}

func (p *plant) pod(name string) *corev1.Pod {
	p.t.Helper()
	pod, err := p.host.CoreV1().Pods(ns).Get(context.Background(), name, metav1.GetOptions{})
	require.NoError(p.t, err)
	return pod
}

func (p *plant) update(pod *corev1.Pod) {
	p.t.Helper()
	_, err := p.host.CoreV1().Pods(ns).Update(context.Background(), pod, metav1.UpdateOptions{})
	require.NoError(p.t, err)
}

func (p *plant) config(unit string) string {
	p.t.Helper()
	configMap, err := p.host.CoreV1().ConfigMaps(ns).Get(context.Background(), podspec.RuntimeName(unit), metav1.GetOptions{})
	require.NoError(p.t, err)
	return configMap.Data[podspec.ConfigKey]
}

// deployed returns the condition RuntimeDeployed as "Status Reason", or "", and its message.
func (p *plant) deployed(unit string) (string, string) {
	p.t.Helper()
	u, err := p.ours.PhysicalV1alpha1().Units(ns).Get(context.Background(), unit, metav1.GetOptions{})
	require.NoError(p.t, err)
	condition := meta.FindStatusCondition(u.Status.Conditions, v1alpha1.ConditionRuntimeDeployed)
	if condition == nil {
		return "", ""
	}
	return string(condition.Status) + " " + condition.Reason, condition.Message
}

func (p *plant) events() string {
	return strings.Join(p.recorder.Take(), "\n")
}

func unitNamed(name string) *v1alpha1.Unit {
	return &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name, UID: types.UID("uid-of-" + name), Generation: 1}}
}

// controlModule returns a ControlModule with one tag for each IOModule.
func controlModule(name, unit string, modules ...string) *v1alpha1.ControlModule {
	c := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name, UID: types.UID("uid-of-" + name), Generation: 1}}
	c.Spec.UnitRef.Name = unit
	for _, module := range modules {
		c.Spec.Tags = append(c.Spec.Tags, v1alpha1.Tag{
			Name:        "of-" + module,
			IOModuleRef: v1alpha1.IOModuleReference{Name: module},
			Address:     "holding:1",
			DataType:    v1alpha1.DataTypeUint16,
			Access:      v1alpha1.AccessRead,
			Period:      &scalar.Duration{Duration: time.Second},
		})
	}
	return c
}

func modbusModule(name, endpoint string, connections int32) *v1alpha1.IOModule {
	m := &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name, UID: types.UID("uid-of-" + name), Generation: 1}}
	m.Spec = v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: endpoint}}
	if connections > 0 {
		m.Spec.Modbus.MaxConnections = new(connections)
	}
	m.Status.ProbePodName = "network-io-probe"
	return m
}

func node(name string, labels map[string]string, ready corev1.ConditionStatus, since time.Time) *corev1.Node {
	return &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels},
		Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{
			{Type: corev1.NodeReady, Status: ready, LastTransitionTime: metav1.NewTime(since)},
		}},
	}
}

func probeAt(ip string) *corev1.Pod {
	pod := podspec.Build(podspec.Pod{Namespace: ns, Name: "network-io-probe", Kind: podspec.Network})
	pod.Status = corev1.PodStatus{Phase: corev1.PodRunning, PodIP: ip}
	return pod
}

// next returns a changed copy of the object, with a new generation and resourceVersion.
func next[T interface {
	metav1.Object
	DeepCopy() T
}](object T, change func(T)) T {
	copied := object.DeepCopy()
	change(copied)
	copied.SetGeneration(object.GetGeneration() + 1)
	copied.SetResourceVersion(fmt.Sprint(copied.GetGeneration()))
	return copied
}
