package iomodule

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	apiwatch "k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/informers"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalfake "github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	physicalinformers "github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/networkprobe"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/hostfake"
)

const ns = "site-north"

func nn(namespace, name string) types.NamespacedName {
	return types.NamespacedName{Namespace: namespace, Name: name}
}

// The fake API server panics when a watcher is more than 100 events behind. A thousand devices cause this.
func TestMain(m *testing.M) {
	apiwatch.DefaultChanSize = 100000
	m.Run()
}

// fakeProbe sends the states that a test sets, on one stream at a time. The client computes the differences.
type fakeProbe struct {
	mu           sync.Mutex
	modules      map[string]probeapi.ModuleState
	streams      map[string]func(probeclient.Update)
	breaks       map[string]chan struct{}
	opened       atomic.Int32
	open         atomic.Int32
	unresponsive bool
	// refuse is the error for new streams, or nil.
	refuse error
}

var errBroken = errors.New("the stream broke")

func (f *fakeProbe) follow(ctx context.Context, namespace, address string, handle func(probeclient.Update)) error {
	f.mu.Lock()
	if f.refuse != nil {
		defer f.mu.Unlock()
		return f.refuse
	}
	if f.unresponsive {
		f.mu.Unlock()
		<-ctx.Done()
		return ctx.Err()
	}
	f.opened.Add(1)
	f.open.Add(1)
	defer f.open.Add(-1)
	if f.streams == nil {
		f.streams = map[string]func(probeclient.Update){}
		f.breaks = map[string]chan struct{}{}
	}
	ends := make(chan struct{})
	f.streams[address] = handle
	f.breaks[address] = ends
	handle(f.update(f.names()...))
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.breaks[address] == ends {
			delete(f.streams, address)
			delete(f.breaks, address)
		}
	}()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-ends:
		return errBroken
	}
}

func (f *fakeProbe) names() []string {
	var all []string
	for name := range f.modules {
		all = append(all, name)
	}
	return all
}

func (f *fakeProbe) update(changed ...string) probeclient.Update {
	u := probeclient.Update{Modules: map[string]probeapi.ModuleState{}, Changed: changed}
	maps.Copy(u.Modules, f.modules)
	return u
}

// say sends changed IOModules to all followers. Without devices, it sends a heartbeat.
func (f *fakeProbe) say(changed ...probeapi.ModuleState) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.modules == nil {
		f.modules = map[string]probeapi.ModuleState{}
	}
	var names []string
	for _, m := range changed {
		f.modules[m.Name] = m
		names = append(names, m.Name)
	}
	for _, handle := range f.streams {
		handle(f.update(names...))
	}
}

func (f *fakeProbe) breakStreams(andStopResponding bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unresponsive = andStopResponding
	for address, ends := range f.breaks {
		close(ends)
		delete(f.streams, address)
		delete(f.breaks, address)
	}
}

// site is one namespace with its controllers.
type site struct {
	t      *testing.T
	ctx    context.Context
	host   *hostfake.Clientset
	ours   *physicalfake.Clientset
	probe  *fakeProbe
	events *kubekit.Events
	// writes is the number of stored statuses.
	writes atomic.Int32
	// refuse is the number of next writes that get a conflict. It is negative after the first write without one.
	refuse atomic.Int32
	// full: the store has no space for a status. noSpace is the number of writes that failed for this reason.
	full       atomic.Bool
	noSpace    atomic.Int32
	informs    physicalinformers.SharedInformerFactory
	kube       informers.SharedInformerFactory
	running    sync.WaitGroup
	stop       func()
	controller *Controller
	// untrusted is the number of reports of a refused certificate.
	untrusted       atomic.Int32
	unstoredChanges work.Topic[types.NamespacedName]
}

func (s *site) reportUntrusted(namespace string) {
	assert.Equal(s.t, ns, namespace)
	s.untrusted.Add(1)
}

func holdsNoUnit(types.NamespacedName) bool { return false }

// newSite starts the controller with these objects in the store.
func newSite(t *testing.T, c clock.WithTicker, hostObjects, objects []runtime.Object) *site {
	s, cancel := siteAtRest(t, c, hostObjects, objects)
	s.start(cancel, s.controller.Run)
	return s
}

// siteAtRest returns a site with a controller that does not run yet.
func siteAtRest(t *testing.T, c clock.WithTicker, hostObjects, objects []runtime.Object) (*site, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	s := &site{
		t:     t,
		ctx:   ctx,
		host:  hostfake.New(hostObjects...),
		ours:  physicalfake.NewSimpleClientset(objects...),
		probe: &fakeProbe{},
	}
	s.versionModules()
	s.informs = physicalinformers.NewSharedInformerFactory(s.ours, 0)
	s.kube = informers.NewSharedInformerFactory(s.host, 0)
	s.events = &kubekit.Events{}
	s.controller = New(Options{
		Recorder:        s.events,
		Client:          s.ours.PhysicalV1alpha1(),
		Modules:         caches.Of(s.informs.Physical().V1alpha1().IOModules()),
		Controllers:     caches.Of(s.informs.Physical().V1alpha1().Controllers()),
		Pods:            caches.Of(s.kube.Core().V1().Pods()),
		ConfigMaps:      caches.Of(s.kube.Core().V1().ConfigMaps()),
		Nodes:           caches.Of(s.kube.Core().V1().Nodes()),
		Follow:          s.probe.follow,
		Untrusted:       s.reportUntrusted,
		Clock:           c,
		UnstoredChanged: s.unstoredChanges.Publish,
		CanHold:         holdsNoUnit,
		Problems:        &networkprobe.Problems{},
	})
	return s, cancel
}

// versionModules gives IOModules resourceVersions and a status subresource, which the fake API server lacks. It ensures that
// a write of the status does not revert a change of the spec.
func (s *site) versionModules() {
	var mu sync.Mutex
	version := 0
	resource := v1alpha1.SchemeGroupVersion.WithResource("iomodules")
	s.ours.PrependReactor("update", "iomodules", func(action clienttesting.Action) (bool, runtime.Object, error) {
		mu.Lock()
		defer mu.Unlock()
		update := action.(clienttesting.UpdateAction).GetObject().(*v1alpha1.IOModule).DeepCopy()
		stored, err := s.ours.Tracker().Get(resource, update.Namespace, update.Name)
		if err != nil {
			return true, nil, err
		}
		is := stored.(*v1alpha1.IOModule)
		if action.GetSubresource() == "status" {
			if s.full.Load() {
				s.noSpace.Add(1)
				return true, nil, errors.New("etcdserver: mvcc: database space exceeded")
			}
			if s.refuse.Add(-1) >= 0 || update.ResourceVersion != is.ResourceVersion {
				return true, nil, apierrors.NewConflict(schema.GroupResource{Resource: "iomodules"}, update.Name, errors.New("it is newer"))
			}
			s.writes.Add(1)
			update.Spec = is.Spec
			update.ObjectMeta = is.ObjectMeta
		} else {
			update.Status = is.Status
		}
		version++
		update.ResourceVersion = strconv.Itoa(version)
		return true, update, s.ours.Tracker().Update(resource, update, update.Namespace)
	})
}

func (s *site) start(cancel context.CancelFunc, runs ...func(context.Context) error) {
	for _, run := range runs {
		s.running.Go(func() {
			assert.NoError(s.t, run(s.ctx))
		})
	}
	s.informs.Start(s.ctx.Done())
	s.kube.Start(s.ctx.Done())
	s.stop = func() {
		cancel()
		s.running.Wait()
		s.informs.Shutdown()
		s.kube.Shutdown()
	}
	s.t.Cleanup(func() {
		s.stop()
		assert.Zero(s.t, s.probe.open.Load())
	})
}

func (s *site) module(name string) *v1alpha1.IOModule {
	m, err := s.ours.PhysicalV1alpha1().IOModules(ns).Get(context.Background(), name, metav1.GetOptions{})
	require.NoError(s.t, err)
	return m
}

// await waits until a device has this state and reason.
func (s *site) await(name string, state v1alpha1.ModuleState, reason string) {
	s.t.Helper()
	testkit.Within(time.Minute).Until(s.t, func() string {
		have := s.module(name).Status
		return testkit.Unless(have.State == state && have.Reason == reason,
			"%s is %s (%s), want %s (%s)", name, have.State, have.Reason, state, reason)
	})
}

func (s *site) eventually(what string, done func() bool) {
	s.t.Helper()
	testkit.Within(time.Minute).For(s.t, what, done)
}

func modbus(name string) *v1alpha1.IOModule {
	return &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name, UID: types.UID("uid-" + name), Generation: 1},
		Spec: v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus,
			Modbus: &v1alpha1.ModbusConnection{Endpoint: "tcp://192.0.2.1:502"}},
	}
}

func listing(modules string) *corev1.ConfigMap {
	return &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: networkprobe.BaseName, Labels: podspec.Labels(podspec.Network)},
		Data:       map[string]string{podspec.ConfigKey: `{"modules":[` + modules + `]}`},
	}
}

func running(uid types.UID) *corev1.Pod {
	pod := podspec.Build(podspec.Pod{Namespace: ns, Name: networkprobe.BaseName, Kind: podspec.Network, Image: "v1"})
	pod.UID = uid
	pod.CreationTimestamp = metav1.NewTime(begin().Add(time.Hour))
	pod.Status.Phase = corev1.PodRunning
	pod.Status.PodIP = "192.0.2.100"
	return pod
}

func says(name string, found, connected bool, reason string) probeapi.ModuleState {
	m := probeapi.ModuleState{Name: name, UID: "uid-" + name, Generation: 1, Found: found, Connected: connected, Reason: reason}
	if connected {
		m.Health = driver.HealthNormal
	}
	return m
}

func (s *site) createPod(pod *corev1.Pod) {
	s.t.Helper()
	_, err := s.host.CoreV1().Pods(ns).Create(s.ctx, pod, metav1.CreateOptions{})
	require.NoError(s.t, err)
}

func (s *site) updatePod(pod *corev1.Pod) {
	s.t.Helper()
	_, err := s.host.CoreV1().Pods(ns).Update(s.ctx, pod, metav1.UpdateOptions{})
	require.NoError(s.t, err)
}

// Req: P-06, P-07
func TestModuleLifecycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clocktesting.NewFakeClock(begin())
		s := newSite(t, c, nil, []runtime.Object{modbus("flow")})
		s.await("flow", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbePending)

		_, err := s.host.CoreV1().ConfigMaps(ns).Create(s.ctx, listing(`{"name":"flow"}`), metav1.CreateOptions{})
		require.NoError(t, err)
		s.eventually("the probe lists it", func() bool { return strings.Contains(s.module("flow").Status.Message, "has no pod") })

		pod := running("p1")
		pod.Status = corev1.PodStatus{Phase: corev1.PodPending, Conditions: []corev1.PodCondition{
			{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable}}}
		s.createPod(pod)
		s.await("flow", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbeUnschedulable)

		s.updatePod(running("p1"))
		s.await("flow", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbePending)
		s.probe.say(says("flow", false, false, probeapi.ReasonMeasuring))
		s.await("flow", v1alpha1.ModuleUnknown, "NotMeasured")
		online := says("flow", true, true, probeapi.ReasonConnected)
		s.probe.say(online)
		s.await("flow", v1alpha1.ModuleOnline, probeapi.ReasonConnected)
		online.Identity = &driver.Identity{Vendor: "Acme", Serial: "7"}
		s.probe.say(online)
		s.eventually("identity in the status", func() bool {
			i := s.module("flow").Status.Identity
			return i != nil && i.Vendor == "Acme" && i.Serial == "7"
		})
		s.probe.say(says("flow", true, false, "Timeout"))
		s.await("flow", v1alpha1.ModuleFault, "Timeout")

		status := s.module("flow").Status
		assert.Equal(t, networkprobe.BaseName, status.ProbePodName)
		assert.EqualValues(t, 1, status.ObservedGeneration)
		assert.Equal(t, v1alpha1.HealthFailure, status.Health)
		assert.EqualValues(t, 1, s.probe.opened.Load())
	})
}

// online returns a site with an Online IOModule flow.
func online(t *testing.T, c clock.WithTicker) *site {
	s := newSite(t, c, []runtime.Object{listing(`{"name":"flow"}`), running("p1")}, []runtime.Object{modbus("flow")})
	s.probe.say(says("flow", true, true, probeapi.ReasonConnected))
	s.await("flow", v1alpha1.ModuleOnline, probeapi.ReasonConnected)
	return s
}

// Req: P-07
func TestUnresponsiveProbeMakesModulesUnknown(t *testing.T) {
	c := clocktesting.NewFakeClock(begin())
	s := online(t, c)
	s.probe.say(says("flow", true, false, "Timeout"))
	s.await("flow", v1alpha1.ModuleFault, "Timeout")

	s.probe.breakStreams(true)
	for range 7 {
		c.Step(responseCheck)
	}
	s.await("flow", v1alpha1.ModuleUnknown, "ProbeUnavailable")
	assert.Empty(t, s.module("flow").Status.Health)

	s.probe.breakStreams(false)
	s.probe.say(says("flow", true, true, probeapi.ReasonConnected))
	pod := running("p1")
	pod.Status.PodIP = "192.0.2.101"
	s.updatePod(pod)
	s.await("flow", v1alpha1.ModuleOnline, probeapi.ReasonConnected)
}

// Req: P-07
func TestShortInterruptionHasNoEffect(t *testing.T) {
	c := clocktesting.NewFakeClock(begin())
	s := online(t, c)
	before := s.writes.Load()
	for range 3 {
		opened := s.probe.opened.Load()
		s.probe.breakStreams(false)
		s.eventually("wait before the next stream", c.HasWaiters)
		s.eventually("new stream", func() bool {
			c.Step(wire.FirstDelay)
			return s.probe.opened.Load() > opened
		})
	}
	assert.Zero(t, s.writes.Load()-before)
	assert.Equal(t, v1alpha1.ModuleOnline, s.module("flow").Status.State)
}

// Req: P-07
func TestOldMeasurementIsUnknown(t *testing.T) {
	s := online(t, clocktesting.NewFakeClock(begin()))
	old := says("flow", true, true, probeapi.ReasonConnected)
	old.Stale = true
	s.probe.say(old)
	s.await("flow", v1alpha1.ModuleUnknown, "ProbeUnavailable")
	s.probe.say(says("flow", true, true, probeapi.ReasonConnected))
	s.await("flow", v1alpha1.ModuleOnline, probeapi.ReasonConnected)
}

// Req: P-07, P-11
func TestNewPodStartsWithoutHistory(t *testing.T) {
	s := online(t, clocktesting.NewFakeClock(begin()))
	require.NoError(t, s.host.CoreV1().Pods(ns).Delete(s.ctx, networkprobe.BaseName, metav1.DeleteOptions{}))
	s.await("flow", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbePending)
	s.eventually("stream closed", func() bool { return s.probe.open.Load() == 0 })
	s.probe.say(says("flow", false, false, probeapi.ReasonMeasuring))
	s.createPod(running("p2"))
	s.await("flow", v1alpha1.ModuleUnknown, "NotMeasured")
}

// Req: P-08, P-12
func TestUnownedPodIsNotContacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pod := running("p1")
		pod.Labels = nil
		cm := listing(`{"name":"flow"}`)
		s := newSite(t, clocktesting.NewFakeClock(begin()), []runtime.Object{cm, pod}, []runtime.Object{modbus("flow")})
		s.await("flow", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbePending)
		const problem = "Pod network-io-probe is not fieldplane's"
		synctest.Wait()
		s.controller.Problems.Set(nn(ns, cm.Name), problem)
		synctest.Wait()
		assert.Equal(t, problem, s.module("flow").Status.Message)
		assert.Zero(t, s.probe.opened.Load(), "stream opened to a foreign pod")
	})
}

// Req: P-06
func TestResultForPreviousSpec(t *testing.T) {
	s := online(t, clocktesting.NewFakeClock(begin()))
	change := func(generation int64, change func(*v1alpha1.IOModule)) {
		m := s.module("flow")
		m.Generation = generation
		change(m)
		_, err := s.ours.PhysicalV1alpha1().IOModules(ns).Update(s.ctx, m, metav1.UpdateOptions{})
		require.NoError(t, err)
	}
	change(2, func(m *v1alpha1.IOModule) { m.Spec.Channels = []v1alpha1.Channel{{Name: "c", Address: "holding:0"}} })
	s.eventually("number of channels in the status", func() bool { return *s.module("flow").Status.ChannelCount == 1 })
	got := s.module("flow").Status
	assert.Equal(t, v1alpha1.ModuleOnline, got.State, "other channels: want Online of 1")
	assert.EqualValues(t, 1, got.ObservedGeneration, "other channels")

	change(3, func(m *v1alpha1.IOModule) { m.Spec.Modbus.Endpoint = "tcp://192.0.2.2:502" })
	s.await("flow", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbePending)

	loaded := says("flow", true, true, probeapi.ReasonConnected)
	loaded.Generation = 3
	s.probe.say(loaded)
	s.await("flow", v1alpha1.ModuleOnline, probeapi.ReasonConnected)
	assert.EqualValues(t, 3, s.module("flow").Status.ObservedGeneration)

	previous := says("flow", true, false, "Timeout")
	previous.UID = "another"
	previous.Generation = 9
	s.probe.say(previous)
	s.await("flow", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbePending)
}

// Req: A-06, P-16c
func TestStatusSurvivesServerRestart(t *testing.T) {
	module := modbus("flow")
	module.Status = v1alpha1.IOModuleStatus{
		State: v1alpha1.ModuleFault, Reason: "Timeout", ProbePodName: networkprobe.BaseName, ObservedGeneration: 1,
	}
	old := running("p1")
	old.CreationTimestamp = metav1.NewTime(begin().Add(-time.Hour))
	for _, tc := range []struct {
		name   string
		change func(*v1alpha1.IOModule, *corev1.Pod)
		want   string
	}{
		{"same pod and specification: status stays", func(*v1alpha1.IOModule, *corev1.Pod) {}, "Timeout"},
		{"newer pod", func(_ *v1alpha1.IOModule, p *corev1.Pod) {
			p.CreationTimestamp = metav1.NewTime(begin().Add(time.Second))
		}, v1alpha1.ReasonProbePending},
		{"another probe", func(m *v1alpha1.IOModule, _ *corev1.Pod) { m.Status.ProbePodName = "network-io-probe-2" },
			v1alpha1.ReasonProbePending},
		{"changed specification", func(m *v1alpha1.IOModule, _ *corev1.Pod) { m.Generation = 2 }, v1alpha1.ReasonProbePending},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := module.DeepCopy()
				p := old.DeepCopy()
				tc.change(m, p)
				c := clocktesting.NewFakeClock(begin())
				// When IOModule zz has a status, the controller has processed all IOModules.
				s := newSite(t, c, []runtime.Object{listing(`{"name":"flow"}`), p}, []runtime.Object{m, modbus("zz")})
				s.probe.mu.Lock()
				s.probe.unresponsive = true
				s.probe.mu.Unlock()
				s.probe.breakStreams(true)
				s.await("zz", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbePending)
				if tc.want != "Timeout" {
					s.await("flow", v1alpha1.ModuleUnknown, tc.want)
					return
				}
				got := s.module("flow").Status
				require.Equal(t, v1alpha1.ModuleFault, got.State, got.Reason)
				s.eventually("silence of the probe reported", func() bool {
					c.Step(responseCheck)
					return s.module("flow").Status.Reason == "ProbeUnavailable"
				})
			})
		})
	}
}

// Req: P-04, P-05
func TestModuleStatusFollowsController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bound := func(name string, protocol v1alpha1.Protocol, controller string) *v1alpha1.IOModule {
			m := modbus(name)
			m.Spec.Protocol = protocol
			m.Spec.ControllerRef = &v1alpha1.ControllerReference{Name: controller}
			return m
		}
		controller := func(name string, phase v1alpha1.ControllerPhase, alive time.Duration) *v1alpha1.Controller {
			c := &v1alpha1.Controller{
				ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name}, Status: v1alpha1.ControllerStatus{Phase: phase},
			}
			if alive >= 0 {
				c.Status.LastAlive = &metav1.Time{Time: begin().Add(-alive)}
			}
			return c
		}
		const never = -1
		c := clocktesting.NewFakeClock(begin())
		stopped := bound("stopped", v1alpha1.ProtocolSimulation, "dead")
		stopped.Status.State = v1alpha1.ModuleOnline
		s := newSite(t, c, nil, []runtime.Object{
			controller("new", "", never), controller("awaiting", v1alpha1.ControllerAwaitingNode, never),
			controller("broken", v1alpha1.ControllerNotReady, never), controller("edge", v1alpha1.ControllerReady, never),
			controller("unborn", v1alpha1.ControllerSimulated, never), controller("sim", v1alpha1.ControllerSimulated, 29*time.Second),
			controller("dead", v1alpha1.ControllerSimulated, time.Hour),
			bound("a", v1alpha1.ProtocolModbus, "absent"), bound("b", v1alpha1.ProtocolModbus, "new"),
			bound("c", v1alpha1.ProtocolModbus, "awaiting"),
			bound("d", v1alpha1.ProtocolModbus, "broken"), bound("e", v1alpha1.ProtocolModbus, "edge"),
			bound("f", v1alpha1.ProtocolSimulation, "absent"), bound("g", v1alpha1.ProtocolSimulation, "unborn"),
			bound("h", v1alpha1.ProtocolSimulation, "sim"), stopped,
		})
		for name, want := range map[string]struct {
			state  v1alpha1.ModuleState
			reason string
			found  metav1.ConditionStatus
		}{
			"a":       {v1alpha1.ModuleUnknown, v1alpha1.ReasonControllerNotFound, metav1.ConditionFalse},
			"b":       {v1alpha1.ModuleUnknown, v1alpha1.ReasonAwaitingNode, metav1.ConditionTrue},
			"c":       {v1alpha1.ModuleUnknown, v1alpha1.ReasonAwaitingNode, metav1.ConditionTrue},
			"d":       {v1alpha1.ModuleUnknown, v1alpha1.ReasonControllerNotReady, metav1.ConditionTrue},
			"e":       {v1alpha1.ModuleUnknown, v1alpha1.ReasonProbePending, metav1.ConditionTrue},
			"f":       {v1alpha1.ModuleUnknown, v1alpha1.ReasonControllerNotFound, metav1.ConditionFalse},
			"g":       {v1alpha1.ModuleUnknown, v1alpha1.ReasonNeverSeen, metav1.ConditionTrue},
			"h":       {v1alpha1.ModuleOnline, v1alpha1.ReasonControllerAlive, metav1.ConditionTrue},
			"stopped": {v1alpha1.ModuleOnline, v1alpha1.ReasonControllerAlive, metav1.ConditionTrue},
		} {
			s.await(name, want.state, want.reason)
			found := meta.FindStatusCondition(s.module(name).Status.Conditions, v1alpha1.ConditionControllerFound)
			require.NotNil(t, found, name)
			assert.Equal(t, want.found, found.Status, name)
		}
		// IOModules of an unresponsive Controller become Offline one full period after the start, not earlier.
		c.Step(29 * time.Second)
		s.await("h", v1alpha1.ModuleOnline, v1alpha1.ReasonControllerAlive)
		s.await("stopped", v1alpha1.ModuleOnline, v1alpha1.ReasonControllerAlive)
		s.passes(c, "module that was Online at the start becomes Offline", s.is("stopped", v1alpha1.ReasonControllerUnresponsive))
		s.passes(c, "module with a heartbeat becomes Offline", s.is("h", v1alpha1.ReasonControllerUnresponsive))
		for _, name := range []string{"stopped", "h"} {
			assert.Equal(t, v1alpha1.ModuleOffline, s.module(name).Status.State, "module %s", name)
		}

		alive := controller("sim", v1alpha1.ControllerSimulated, -30*time.Second)
		alive.Status.LastAlive = &metav1.Time{Time: c.Now()}
		_, err := s.ours.PhysicalV1alpha1().Controllers(ns).Update(s.ctx, alive, metav1.UpdateOptions{})
		require.NoError(t, err)
		s.await("h", v1alpha1.ModuleOnline, v1alpha1.ReasonControllerAlive)

		// Without controllerRef the condition is removed.
		m := s.module("a")
		m.Spec.ControllerRef = nil
		_, err = s.ours.PhysicalV1alpha1().IOModules(ns).Update(s.ctx, m, metav1.UpdateOptions{})
		require.NoError(t, err)
		s.await("a", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbePending)
		assert.Nil(t, meta.FindStatusCondition(s.module("a").Status.Conditions, v1alpha1.ConditionControllerFound))
	})
}

// Req: A-06
func TestConflictIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, clock.RealClock{}, []runtime.Object{listing(`{"name":"flow"}`), running("p1")}, nil)
		s.refuse.Store(3)
		s.probe.say(says("flow", true, true, probeapi.ReasonConnected))
		_, err := s.ours.PhysicalV1alpha1().IOModules(ns).Create(s.ctx, modbus("flow"), metav1.CreateOptions{})
		require.NoError(t, err)
		s.await("flow", v1alpha1.ModuleOnline, probeapi.ReasonConnected)
		assert.Less(t, s.refuse.Load(), int32(0))
	})
}

// Both controllers together, from the creation of a thousand IOModules to their deletion.
//
// Req: P-06, P-08, P-16
func TestThousandModulesOfOneProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 1000
		ctx, cancel := context.WithCancel(context.Background())
		s := &site{t: t, ctx: ctx, host: hostfake.New(), ours: physicalfake.NewSimpleClientset(), probe: &fakeProbe{}}
		s.versionModules()
		s.host.PrependReactor("create", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
			pod := action.(clienttesting.CreateAction).GetObject().(*corev1.Pod)
			pod.UID = "p1"
			pod.CreationTimestamp = metav1.Now()
			return false, nil, nil
		})
		s.informs = physicalinformers.NewSharedInformerFactory(s.ours, 0)
		s.kube = informers.NewSharedInformerFactory(s.host, 0)
		core := s.kube.Core().V1()
		modules := s.informs.Physical().V1alpha1().IOModules()
		var certificateErrors work.Topic[string]
		var problems networkprobe.Problems
		probes := networkprobe.New(networkprobe.Options{
			Dependencies: hostpods.Dependencies{
				Image:             "io-probe:v1",
				Host:              s.host,
				Pods:              caches.Of(core.Pods()),
				ConfigMaps:        caches.Of(core.ConfigMaps()),
				Nodes:             caches.Of(core.Nodes()),
				Namespaces:        caches.Of(core.Namespaces()),
				Modules:           caches.Of(modules),
				Profiles:          caches.Of(s.informs.Physical().V1alpha1().DeviceProfiles()),
				EnsureCertificate: func(context.Context, string) error { return nil },
				Clock:             clock.RealClock{},
				Installation:      func(context.Context) (string, error) { return "installation", nil },
			},
			CertificateErrors: &certificateErrors,
			Problems:          &problems,
			Rollout:           hostpods.NewRollout(clock.RealClock{}),
			Controllers:       caches.Of(s.informs.Physical().V1alpha1().Controllers()),
			UnresponsiveFor:   func(*corev1.Pod) time.Duration { return 0 },
			Recorder:          &kubekit.Events{},
		})
		states := New(Options{
			Client:          s.ours.PhysicalV1alpha1(),
			Modules:         caches.Of(modules),
			Controllers:     caches.Of(s.informs.Physical().V1alpha1().Controllers()),
			Pods:            caches.Of(core.Pods()),
			ConfigMaps:      caches.Of(core.ConfigMaps()),
			Nodes:           caches.Of(core.Nodes()),
			Follow:          s.probe.follow,
			Untrusted:       certificateErrors.Publish,
			Clock:           clock.RealClock{},
			UnstoredChanged: s.unstoredChanges.Publish,
			CanHold:         holdsNoUnit,
			Problems:        &problems,
		})
		s.start(cancel, probes.Run, states.Run)

		var all []string
		for i := range count {
			all = append(all, fmt.Sprintf("m-%04d", i))
			_, err := s.ours.PhysicalV1alpha1().IOModules(ns).Create(ctx, modbus(all[i]), metav1.CreateOptions{})
			require.NoError(t, err)
		}
		s.eventually("all modules in the ConfigMap", func() bool {
			cm, err := s.host.CoreV1().ConfigMaps(ns).Get(ctx, networkprobe.BaseName, metav1.GetOptions{})
			return err == nil && slices.Equal(networkprobe.ListedModules(cm), all)
		})
		var pod *corev1.Pod
		s.eventually("probe pod created", func() (ok bool) {
			var err error
			pod, err = s.host.CoreV1().Pods(ns).Get(ctx, networkprobe.BaseName, metav1.GetOptions{})
			return err == nil
		})
		pod.Status.Phase = corev1.PodRunning
		pod.Status.PodIP = "192.0.2.100"
		s.updatePod(pod)

		everybody := func(connected bool, reason string) (list []probeapi.ModuleState) {
			for _, name := range all {
				list = append(list, says(name, true, connected, reason))
			}
			return list
		}
		lister := modules.Lister().IOModules(ns)
		allAre := func(state v1alpha1.ModuleState) func() bool {
			return func() bool {
				for _, name := range all {
					if m, err := lister.Get(name); err != nil || m.Status.State != state {
						return false
					}
				}
				return true
			}
		}
		s.probe.say(everybody(true, probeapi.ReasonConnected)...)
		s.running.Go(func() {
			heart := time.NewTicker(wire.Heartbeat / 2)
			defer heart.Stop()
			for {
				select {
				case <-ctx.Done():
					return
				case <-heart.C:
					s.probe.say()
				}
			}
		})
		s.eventually("all modules Online", allAre(v1alpha1.ModuleOnline))

		// Writes from an old cache have conflicts.
		s.eventually("no more writes", func() bool {
			settled := s.writes.Load()
			time.Sleep(100 * time.Millisecond)
			return s.writes.Load() == settled
		})
		before := s.writes.Load()
		const faults = 3
		for _, name := range all[500 : 500+faults] {
			s.probe.say(says(name, true, false, "Timeout"))
			s.await(name, v1alpha1.ModuleFault, "Timeout")
		}
		assert.EqualValues(t, faults, s.writes.Load()-before, "want one per fault")

		s.probe.say(everybody(false, "Refused")...)
		s.eventually("all modules at Fault", allAre(v1alpha1.ModuleFault))
		assert.EqualValues(t, 1, s.probe.opened.Load())

		for _, name := range all {
			require.NoError(t, s.ours.PhysicalV1alpha1().IOModules(ns).Delete(ctx, name, metav1.DeleteOptions{}))
		}
		s.eventually("pod and ConfigMap deleted", func() bool {
			pods, err1 := s.host.CoreV1().Pods(ns).List(ctx, metav1.ListOptions{})
			cms, err2 := s.host.CoreV1().ConfigMaps(ns).List(ctx, metav1.ListOptions{})
			return err1 == nil && err2 == nil && len(pods.Items)+len(cms.Items) == 0
		})
		s.eventually("stream closed", func() bool { return s.probe.open.Load() == 0 })
	})
}
