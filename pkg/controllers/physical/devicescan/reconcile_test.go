package devicescan

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalfake "github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	physicalinformers "github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/hostfake"
)

const ns = "site-north"

// plant has a host cluster and a store with one namespace. Only step updates the caches.
type plant struct {
	t     *testing.T
	host  *hostfake.Clientset
	ours  *physicalfake.Clientset
	clock *clocktesting.FakeClock
	c     *Controller
	made  int
	// result and err are the response of the pod.
	result probeapi.Scan
	err    error
	asked  string
}

func newPlant(t *testing.T, objects ...runtime.Object) *plant {
	p := &plant{
		t:     t,
		host:  hostfake.New(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: ns}}),
		ours:  physicalfake.NewSimpleClientset(objects...),
		clock: clocktesting.NewFakeClock(time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)),
	}
	core := informers.NewSharedInformerFactory(p.host, 0).Core().V1()
	physical := physicalinformers.NewSharedInformerFactory(p.ours, 0).Physical().V1alpha1()
	p.c = New(Options{
		Dependencies: hostpods.Dependencies{
			Image:             "io-probe:v1",
			Host:              p.host,
			Pods:              caches.Of(core.Pods()),
			ConfigMaps:        caches.Of(core.ConfigMaps()),
			Nodes:             caches.Of(core.Nodes()),
			Namespaces:        caches.Of(core.Namespaces()),
			Profiles:          caches.Of(physical.DeviceProfiles()),
			Modules:           caches.Of(physical.IOModules()),
			Installation:      func(context.Context) (string, error) { return "ours", nil },
			EnsureCertificate: func(context.Context, string) error { return nil },
			Clock:             p.clock,
		},
		Client: p.ours.PhysicalV1alpha1(),
		Scans:  caches.Of(physical.DeviceScans()),
		Query: func(_ context.Context, namespace, address string) (*probeapi.Scan, error) {
			p.asked = namespace + " " + address
			return &p.result, p.err
		},
	})
	t.Cleanup(p.c.queue.ShutDown)
	p.host.PrependReactor("create", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
		p.made++
		object := action.(clienttesting.CreateAction).GetObject().(metav1.Object)
		object.SetUID(types.UID(fmt.Sprintf("uid-%d", p.made)))
		object.SetCreationTimestamp(metav1.NewTime(p.clock.Now()))
		return false, nil, nil
	})
	return p
}

// step updates the caches and reconciles the namespace once.
func (p *plant) step() {
	p.t.Helper()
	ctx := context.Background()
	all := metav1.ListOptions{}
	fill := func(informer cache.SharedIndexInformer, list runtime.Object, err error) {
		p.t.Helper()
		require.NoError(p.t, err)
		items, err := meta.ExtractList(list)
		require.NoError(p.t, err)
		objects := make([]any, len(items))
		for i := range items {
			objects[i] = items[i]
		}
		require.NoError(p.t, informer.GetIndexer().Replace(objects, ""))
	}
	core := p.host.CoreV1()
	physical := p.ours.PhysicalV1alpha1()
	pods, err := core.Pods(ns).List(ctx, all)
	fill(p.c.Pods, pods, err)
	configMaps, err := core.ConfigMaps(ns).List(ctx, all)
	fill(p.c.ConfigMaps, configMaps, err)
	nodes, err := core.Nodes().List(ctx, all)
	fill(p.c.Nodes, nodes, err)
	namespaces, err := core.Namespaces().List(ctx, all)
	fill(p.c.Namespaces, namespaces, err)
	scans, err := physical.DeviceScans(ns).List(ctx, all)
	fill(p.c.Scans, scans, err)
	profiles, err := physical.DeviceProfiles(ns).List(ctx, all)
	fill(p.c.Profiles, profiles, err)
	modules, err := physical.IOModules(metav1.NamespaceAll).List(ctx, all)
	fill(p.c.Modules, modules, err)
	_, err = p.c.reconcile(ctx, types.NamespacedName{Name: ns})
	require.NoError(p.t, err)
}

// pod returns the pod of the scan, or nil.
func (p *plant) pod() *corev1.Pod {
	p.t.Helper()
	pod, err := p.host.CoreV1().Pods(ns).Get(context.Background(), PodName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	require.NoError(p.t, err)
	return pod
}

func (p *plant) setPod(change func(*corev1.Pod)) {
	p.t.Helper()
	pod := p.pod()
	require.NotNil(p.t, pod, "there is no pod")
	change(pod)
	_, err := p.host.CoreV1().Pods(ns).Update(context.Background(), pod, metav1.UpdateOptions{})
	require.NoError(p.t, err)
}

func runs(pod *corev1.Pod) {
	pod.Status.Phase = corev1.PodRunning
	pod.Status.PodIP = "10.0.0.5"
}

// expect checks the phase of a scan, and a part of its message.
func (p *plant) expect(name string, phase v1alpha1.DeviceScanPhase, message string) *v1alpha1.DeviceScan {
	p.t.Helper()
	scan, err := p.ours.PhysicalV1alpha1().DeviceScans(ns).Get(context.Background(), name, metav1.GetOptions{})
	require.NoError(p.t, err)
	require.Equal(p.t, phase, scan.Status.Phase, name)
	require.Contains(p.t, scan.Status.Message, message, name)
	ready := meta.FindStatusCondition(scan.Status.Conditions, v1alpha1.ConditionReady)
	require.NotNil(p.t, ready, name)
	assert.Equal(p.t, string(phase), ready.Reason, name)
	assert.Equal(p.t, phase == v1alpha1.ScanComplete, ready.Status == metav1.ConditionTrue, name)
	return scan
}

func scan(name string) *v1alpha1.DeviceScan {
	scan := &v1alpha1.DeviceScan{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name, UID: types.UID(name)},
		Spec: v1alpha1.DeviceScanSpec{
			Cidrs:        []string{"192.0.2.0/24"},
			Protocols:    []v1alpha1.ScanProtocol{{Protocol: v1alpha1.ProtocolModbus}},
			NodeSelector: map[string]string{"zone": "a"},
		},
		Status: v1alpha1.DeviceScanStatus{Phase: v1alpha1.ScanPending},
	}
	v1alpha1.SetObjectDefaults_DeviceScan(scan)
	return scan
}

// Req: F-08
func TestScansRunOneAfterTheOther(t *testing.T) {
	p := newPlant(t, scan("a"), scan("b"))
	p.step()
	p.expect("a", v1alpha1.ScanPending, "The pod starts")
	p.expect("b", v1alpha1.ScanPending, "DeviceScan a runs first")
	pod := p.pod()
	require.NotNil(t, pod)
	require.True(t, metav1.IsControlledBy(pod, scan("a")), pod)
	require.Equal(t, "a", pod.Spec.NodeSelector["zone"])
	require.Equal(t, corev1.RestartPolicyNever, pod.Spec.RestartPolicy)
	require.NotNil(t, pod.Spec.ActiveDeadlineSeconds)
	configMap, err := p.host.CoreV1().ConfigMaps(ns).Get(context.Background(), PodName, metav1.GetOptions{})
	require.NoError(t, err)
	assert.Contains(t, configMap.Data["config.json"], `"cidrs":["192.0.2.0/24"]`)
	assert.True(t, metav1.IsControlledBy(configMap, scan("a")), configMap)

	p.setPod(runs)
	p.err = errors.New("connection refused")
	p.step()
	p.expect("a", v1alpha1.ScanPending, "The pod starts")
	p.clock.Step(startGrace)
	p.step()
	p.expect("a", v1alpha1.ScanPending, "connection refused")
	p.err = nil
	p.result = probeapi.Scan{Tried: 3, Message: "a gateway waits"}
	p.step()
	running := p.expect("a", v1alpha1.ScanRunning, "a gateway waits")
	assert.EqualValues(t, 3, running.Status.Tried)
	assert.NotNil(t, running.Status.StartedAt)
	assert.Equal(t, ns+" 10.0.0.5:9443", p.asked)
	p.err = errors.New("timeout")
	p.step()
	p.expect("a", v1alpha1.ScanRunning, "timeout")
	p.err = nil
	p.result = probeapi.Scan{
		Tried:   256,
		Done:    true,
		Devices: []v1alpha1.FoundDevice{{Protocol: v1alpha1.ProtocolModbus, Endpoint: "tcp://192.0.2.7:502", UnitID: ptr.To[int32](1)}},
	}
	p.step()
	done := p.expect("a", v1alpha1.ScanComplete, "1")
	assert.NotNil(t, done.Status.CompletedAt)
	assert.Len(t, done.Status.Devices, 1)
	p.step()
	assert.Nil(t, p.pod(), "the pod of the ended scan is still there")
	p.step()
	pod = p.pod()
	require.NotNil(t, pod, "want that of the next scan")
	assert.True(t, metav1.IsControlledBy(pod, scan("b")), pod)
	p.expect("b", v1alpha1.ScanPending, "The pod starts")
}

// Req: F-08
func TestLostPods(t *testing.T) {
	for _, tc := range []struct {
		name    string
		running bool
		lose    func(*plant)
		phase   v1alpha1.DeviceScanPhase
		message string
		again   bool
	}{
		{"failed before the scan began", false, func(p *plant) {
			p.setPod(func(pod *corev1.Pod) { pod.Status.Phase = corev1.PodFailed })
		}, v1alpha1.ScanPending, "", true},
		{"failed during the scan", true, func(p *plant) {
			p.setPod(func(pod *corev1.Pod) {
				pod.Status.Phase = corev1.PodFailed
				pod.Status.Reason = "Evicted"
			})
		}, v1alpha1.ScanFailed, "Evicted", false},
		{"deleted during the scan", true, func(p *plant) {
			require.NoError(p.t, p.host.CoreV1().Pods(ns).Delete(context.Background(), PodName, metav1.DeleteOptions{}))
		}, v1alpha1.ScanFailed, "the pod does not exist", false},
		{"on a lost node", true, func(p *plant) {
			p.err = errors.New("no route")
			p.setPod(func(pod *corev1.Pod) { pod.Spec.NodeName = "gone" })
		}, v1alpha1.ScanFailed, "node gone does not exist", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := newPlant(t, scan("a"))
			p.step()
			if tc.running {
				p.setPod(runs)
				p.result = probeapi.Scan{
					Tried: 3, Devices: []v1alpha1.FoundDevice{{Protocol: v1alpha1.ProtocolModbus, Endpoint: "tcp://192.0.2.7:502"}},
				}
				p.step()
				p.expect("a", v1alpha1.ScanRunning, "")
			}
			tc.lose(p)
			p.clock.Step(hostpods.RecreateInterval)
			p.step()
			if lost := p.expect("a", tc.phase, tc.message); tc.running {
				assert.Len(t, lost.Status.Devices, 1, "want what was found before")
			}
			p.step()
			p.step()
			assert.Equal(t, tc.again, p.pod() != nil, "there is a new pod")
		})
	}
}

// Req: F-08, P-12
func TestDeletedScanLeavesNothing(t *testing.T) {
	p := newPlant(t, scan("a"))
	p.step()
	require.NoError(t, p.ours.PhysicalV1alpha1().DeviceScans(ns).Delete(context.Background(), "a", metav1.DeleteOptions{}))
	p.step()
	configMaps, err := p.host.CoreV1().ConfigMaps(ns).List(context.Background(), metav1.ListOptions{})
	require.NoError(t, err)
	assert.Empty(t, configMaps.Items)
	assert.Nil(t, p.pod())

	terminating := newPlant(t, scan("a"))
	namespace := &corev1.Namespace{
		ObjectMeta: metav1.ObjectMeta{Name: ns, DeletionTimestamp: &metav1.Time{Time: p.clock.Now()}, Finalizers: []string{"kubernetes"}},
	}
	require.NoError(t, terminating.host.Tracker().Update(corev1.SchemeGroupVersion.WithResource("namespaces"), namespace, ""))
	terminating.step()
	assert.Nil(t, terminating.pod(), "a pod was created in a namespace that is being deleted")
}

// Req: F-08
func TestUnownedPodIsNotChanged(t *testing.T) {
	p := newPlant(t, scan("a"))
	foreign := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: PodName}}
	_, err := p.host.CoreV1().Pods(ns).Create(context.Background(), foreign, metav1.CreateOptions{})
	require.NoError(t, err)
	p.step()
	p.expect("a", v1alpha1.ScanPending, "does not belong to fieldplane")
	pod := p.pod()
	require.NotNil(t, pod)
	assert.Empty(t, pod.OwnerReferences)
}

// Profiles and IOModules that are created after the scan count too.
//
// Req: F-08
func TestFoundDevicesHaveProfileAndModule(t *testing.T) {
	profile := func(name string, protocol v1alpha1.Protocol, devices ...v1alpha1.DeviceIdentity) *v1alpha1.DeviceProfile {
		return &v1alpha1.DeviceProfile{
			ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name},
			Spec:       v1alpha1.DeviceProfileSpec{Protocol: protocol, Devices: devices},
		}
	}
	module := func(name, endpoint string, unit int32) *v1alpha1.IOModule {
		return &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name}, Spec: v1alpha1.IOModuleSpec{
			Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: endpoint, UnitID: new(unit)},
		}}
	}
	done := scan("a")
	done.Status.Phase = v1alpha1.ScanComplete
	meter := &v1alpha1.DeviceIdentity{Vendor: "Example", Product: "EM-100", Revision: "2.1"}
	for i, found := range []struct {
		endpoint string
		unit     int32
		identity *v1alpha1.DeviceIdentity
	}{
		{"tcp://192.0.2.7:502", 1, meter},
		{"tcp://192.0.2.7:502", 2, &v1alpha1.DeviceIdentity{Vendor: "Example", Product: "EM-200"}},
		{"tcp://192.0.2.8:502", 1, &v1alpha1.DeviceIdentity{Vendor: "Other", Product: "EM-100"}},
		{"tcp://192.0.2.9:502", 1, nil},
	} {
		done.Status.Devices = append(done.Status.Devices, v1alpha1.FoundDevice{
			Protocol: v1alpha1.ProtocolModbus,
			Endpoint: found.endpoint,
			UnitID:   new(found.unit),
			Identity: found.identity,
			Profile:  fmt.Sprintf("old-%d", i),
		})
	}
	p := newPlant(t, done,
		profile("any", v1alpha1.ProtocolModbus, v1alpha1.DeviceIdentity{Vendor: "Ex*"}),
		profile("em-100", v1alpha1.ProtocolModbus, v1alpha1.DeviceIdentity{Vendor: "Unmatched"}, v1alpha1.DeviceIdentity{
			Vendor: "Example", Product: "EM-1*",
		}),
		profile("em-100-copy", v1alpha1.ProtocolModbus, v1alpha1.DeviceIdentity{Vendor: "Example", Product: "EM-1*"}),
		profile("opcua", v1alpha1.ProtocolOPCUA, v1alpha1.DeviceIdentity{Vendor: "Example", Product: "EM-100"}),
		module("pump", "tcp://192.0.2.7", 2), module("valve", "tcp://192.0.2.8:1502", 1),
	)
	p.step()
	var have []string
	for _, device := range p.expect("a", v1alpha1.ScanComplete, "").Status.Devices {
		have = append(have, device.Profile+"/"+device.IOModule)
	}
	assert.Equal(t, "em-100/ any/pump / /", strings.Join(have, " "))
}

// Req: F-08, P-12
func TestReportedStringsAreLimited(t *testing.T) {
	long := strings.Repeat("x", 1000) + "\x1b"
	result := probeapi.Scan{Devices: make([]v1alpha1.FoundDevice, 2*probeapi.MaxFound)}
	result.Devices[0] = v1alpha1.FoundDevice{
		Endpoint: long, Identity: &v1alpha1.DeviceIdentity{Vendor: "a\x1b[31m", Product: long}, Security: make([]string, 100),
	}
	result.Devices[0].Security[0] = long
	have := reported(&result)
	first := have[0]
	assert.Len(t, have, probeapi.MaxFound)
	assert.LessOrEqual(t, len(first.Endpoint), 128)
	assert.Equal(t, "a[31m", first.Identity.Vendor)
	assert.LessOrEqual(t, len(first.Identity.Product), 128)
	require.Len(t, first.Security, maxSecurity)
	assert.LessOrEqual(t, len(first.Security[0]), 128)
}
