package iomodule

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/networkprobe"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// edgeProbe is the name of the probe of Controller edge in these tests.
const edgeProbe = "controller-io-probe-edge"

// edge returns a Controller with this phase and node.
func edge(phase v1alpha1.ControllerPhase, node string) *v1alpha1.Controller {
	return &v1alpha1.Controller{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "edge", UID: "uid-of-edge"},
		Status:     v1alpha1.ControllerStatus{Phase: phase, NodeName: node},
	}
}

func ofEdge(name string) *v1alpha1.IOModule {
	m := modbus(name)
	m.Spec.ControllerRef = &v1alpha1.ControllerReference{Name: "edge"}
	return m
}

// edgeListing returns the ConfigMap of the probe of edge.
func edgeListing(modules string) *corev1.ConfigMap {
	cm := listing(modules)
	cm.Name = edgeProbe
	cm.Labels = podspec.Labels(podspec.Controller)
	cm.OwnerReferences = []metav1.OwnerReference{*hostpods.Owner("Controller", &metav1.ObjectMeta{Name: "edge"})}
	return cm
}

// edgePod returns the probe pod of edge on this node.
func edgePod(node string) *corev1.Pod {
	pod := running("p-edge")
	pod.Name = edgeProbe
	pod.Labels = podspec.Labels(podspec.Controller)
	pod.Spec.NodeName = node
	pod.Status.PodIP = "192.0.2.101"
	return pod
}

func (s *site) updateController(c *v1alpha1.Controller) {
	s.t.Helper()
	_, err := s.ours.PhysicalV1alpha1().Controllers(ns).Update(s.ctx, c, metav1.UpdateOptions{})
	require.NoError(s.t, err)
}

func (s *site) controllerFound(name string) string {
	c := meta.FindStatusCondition(s.module(name).Status.Conditions, v1alpha1.ConditionControllerFound)
	if c == nil {
		return ""
	}
	return string(c.Status) + " " + c.Reason
}

// Req: P-04, P-06, P-07, S-11
func TestControllerProbeDecidesState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clocktesting.NewFakeClock(begin())
		s := newSite(t, c,
			[]runtime.Object{edgeListing(`{"name":"flow"}`), edgePod("edge-1")},
			[]runtime.Object{edge(v1alpha1.ControllerReady, "edge-1"), ofEdge("flow")})
		s.await("flow", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbePending)
		s.probe.say(says("flow", false, false, probeapi.ReasonMeasuring))
		s.await("flow", v1alpha1.ModuleUnknown, "NotMeasured")
		s.probe.say(says("flow", true, true, probeapi.ReasonConnected))
		s.await("flow", v1alpha1.ModuleOnline, probeapi.ReasonConnected)
		assert.Equal(t, edgeProbe, s.module("flow").Status.ProbePodName)
		assert.Equal(t, "True AsExpected", s.controllerFound("flow"))
		s.probe.say(says("flow", true, false, "Timeout"))
		s.await("flow", v1alpha1.ModuleFault, "Timeout")

		// The node has no heartbeat. The results of a probe that responds still count. An unresponsive probe gets the reason
		// ControllerNotReady.
		s.updateController(edge(v1alpha1.ControllerNotReady, "edge-1"))
		s.probe.say(says("flow", true, true, probeapi.ReasonConnected))
		s.await("flow", v1alpha1.ModuleOnline, probeapi.ReasonConnected)
		s.probe.breakStreams(true)
		s.passes(c, "reason ControllerNotReady for the silent probe", s.is("flow", v1alpha1.ReasonControllerNotReady))
		assert.Equal(t, "True AsExpected", s.controllerFound("flow"))
		s.probe.breakStreams(false)
		s.updateController(edge(v1alpha1.ControllerReady, "edge-1"))
		s.probe.say(says("flow", true, false, "Timeout"))
		again := edgePod("edge-1")
		again.UID = "p-edge-again"
		s.updatePod(again)
		s.await("flow", v1alpha1.ModuleFault, "Timeout")

		// The Controller moves to another node. Results from the previous node no longer count.
		s.updateController(edge(v1alpha1.ControllerReady, "edge-2"))
		s.await("flow", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbePending)
		assert.Contains(t, s.module("flow").Status.Message, "edge-2")
		s.updatePod(edgePod("edge-2"))
		s.await("flow", v1alpha1.ModuleFault, "Timeout")

		unplaced := edgePod("")
		unplaced.Status = corev1.PodStatus{Phase: corev1.PodPending, Conditions: []corev1.PodCondition{
			{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable}}}
		s.updatePod(unplaced)
		s.await("flow", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbeUnschedulable)
		assert.Contains(t, s.module("flow").Status.Message, "node edge-2 does not take")

		require.NoError(t, s.ours.PhysicalV1alpha1().Controllers(ns).Delete(s.ctx, "edge", metav1.DeleteOptions{}))
		s.await("flow", v1alpha1.ModuleUnknown, v1alpha1.ReasonControllerNotFound)
		assert.Equal(t, "False ControllerNotFound", s.controllerFound("flow"))
		// Three pods: the first one, its replacement, and the one on the other node.
		assert.EqualValues(t, 3, s.probe.opened.Load(), "want one for each of three pods")
	})
}

// While an IOModule moves, first its previous probe still lists it, and then no probe does.
//
// Req: P-04, P-06, P-07
func TestResultOfPreviousProbeIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, clocktesting.NewFakeClock(begin()),
			[]runtime.Object{listing(`{"name":"flow"}`), running("p1")},
			[]runtime.Object{edge(v1alpha1.ControllerReady, "edge-1"), modbus("flow")})
		s.probe.say(says("flow", true, true, probeapi.ReasonConnected))
		s.await("flow", v1alpha1.ModuleOnline, probeapi.ReasonConnected)
		put := func(ref *v1alpha1.ControllerReference, generation int64) {
			t.Helper()
			m := s.module("flow")
			m.Spec.ControllerRef = ref
			m.Generation = generation
			_, err := s.ours.PhysicalV1alpha1().IOModules(ns).Update(s.ctx, m, metav1.UpdateOptions{})
			require.NoError(t, err)
		}
		put(&v1alpha1.ControllerReference{Name: "edge"}, 2)
		s.await("flow", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbePending)
		assert.Empty(t, s.module("flow").Status.ProbePodName)
		assert.Equal(t, "True AsExpected", s.controllerFound("flow"))
		_, err := s.host.CoreV1().ConfigMaps(ns).Create(s.ctx, edgeListing(`{"name":"flow"}`), metav1.CreateOptions{})
		require.NoError(t, err)
		s.createPod(edgePod("edge-1"))
		s.await("flow", v1alpha1.ModuleOnline, probeapi.ReasonConnected)
		assert.Equal(t, edgeProbe, s.module("flow").Status.ProbePodName)

		require.NoError(t, s.host.CoreV1().ConfigMaps(ns).Delete(s.ctx, networkprobe.BaseName, metav1.DeleteOptions{}))
		put(nil, 3)
		s.await("flow", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbePending)
		assert.Empty(t, s.controllerFound("flow"))
	})
}

// Req: A-06, P-04
func TestStatusWithControllerSurvivesServerRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		module := ofEdge("flow")
		old := edgePod("edge-1")
		module.Status = v1alpha1.IOModuleStatus{
			State: v1alpha1.ModuleFault, Reason: "Timeout", ProbePodName: edgeProbe, ObservedGeneration: 1,
		}
		old.CreationTimestamp = metav1.NewTime(begin().Add(-time.Hour))
		c := clocktesting.NewFakeClock(begin())
		s := newSite(t, c, []runtime.Object{edgeListing(`{"name":"flow"}`), old},
			[]runtime.Object{edge(v1alpha1.ControllerReady, "edge-1"), module, modbus("zz")})
		s.probe.mu.Lock()
		s.probe.unresponsive = true
		s.probe.mu.Unlock()
		s.probe.breakStreams(true)
		// When IOModule zz has a status, the controller has processed all IOModules.
		s.await("zz", v1alpha1.ModuleUnknown, v1alpha1.ReasonProbePending)
		got := s.module("flow").Status
		require.Equal(t, v1alpha1.ModuleFault, got.State, got.Reason)
		s.eventually("silence of the probe reported", func() bool {
			c.Step(responseCheck)
			return s.module("flow").Status.Reason == "ProbeUnavailable"
		})
	})
}

// Req: P-02, P-04
func TestSimulationHasNoProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, clocktesting.NewFakeClock(begin()), nil, []runtime.Object{edge(v1alpha1.ControllerSimulated, ""), ofEdge("flow")})
		s.await("flow", v1alpha1.ModuleUnknown, "ProbeUnavailable")
		assert.Contains(t, s.module("flow").Status.Message, "simulation")
		assert.Equal(t, "True AsExpected", s.controllerFound("flow"))
	})
}

// Req: P-05
func TestAgeOfHeartbeat(t *testing.T) {
	beating := func(c *v1alpha1.Controller, at time.Time) *v1alpha1.Controller {
		c = c.DeepCopy()
		c.Status.LastAlive = &metav1.Time{Time: at}
		return c
	}
	unresponsive := edge(v1alpha1.ControllerSimulated, "")
	another := unresponsive.DeepCopy()
	another.UID = "another"

	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		h := newHeartbeats(clock.RealClock{})
		h.observe(nil, unresponsive)
		expect := func(what string, c *v1alpha1.Controller, age time.Duration, known bool) {
			t.Helper()
			gotAge, gotKnown := h.age(c)
			assert.Equal(t, age, gotAge, what)
			assert.Equal(t, known, gotKnown, what)
		}
		beat := beating(unresponsive, now.Add(-2*time.Second))
		h.observe(unresponsive, beat)
		expect("heartbeat with a time in the past", beat, 2*time.Second, true)
		future := beating(unresponsive, now.Add(time.Hour))
		h.observe(beat, future)
		expect("heartbeat with a time in the future", future, 0, true)
		time.Sleep(40 * time.Second)
		expect("future heartbeat after 40 seconds", future, 40*time.Second, true)
		time.Sleep(time.Hour - 40*time.Second)
		expect("future heartbeat after one hour", future, time.Hour, true)
		next := beating(unresponsive, now.Add(2*time.Hour))
		h.observe(future, next)
		expect("next heartbeat", next, 0, true)

		h.observe(next, beating(another, now.Add(3*time.Hour)))
		expect("heartbeat of a new Controller with the same name", beating(another, now.Add(3*time.Hour)), 0, false)
		h.observe(beating(another, now), nil)
		assert.Empty(t, h.controllers, "deleted Controller still stored")
		expect("future heartbeat found at the start", next, 0, false)
		expect("past heartbeat found at the start", beat, time.Hour+2*time.Second, true)
	})
}

// Req: P-05
func TestFutureHeartbeatDoesNotHideDeadController(t *testing.T) {
	for _, tc := range []struct {
		name  string
		state v1alpha1.ModuleState
		// then is the state in the first 30 s after the server starts, later the state after that.
		then, later v1alpha1.ModuleState
	}{
		{"Online before the start", v1alpha1.ModuleOnline, v1alpha1.ModuleOnline, v1alpha1.ModuleOffline},
		{"Offline before the start", v1alpha1.ModuleOffline, v1alpha1.ModuleOffline, v1alpha1.ModuleOffline},
		{"no state before the start", "", v1alpha1.ModuleUnknown, v1alpha1.ModuleOffline},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clocktesting.NewFakeClock(begin())
				dead := edge(v1alpha1.ControllerSimulated, "")
				dead.Status.LastAlive = &metav1.Time{Time: begin().Add(time.Minute)}
				module := ofEdge("sim")
				module.Spec.Protocol = v1alpha1.ProtocolSimulation
				module.Spec.Modbus = nil
				module.Status.State = tc.state
				s := newSite(t, c, nil, []runtime.Object{dead, module})
				is := func(want v1alpha1.ModuleState) {
					t.Helper()
					s.eventually("state "+string(want), func() bool {
						return s.module("sim").Status.State == want && s.controllerFound("sim") != ""
					})
				}
				is(tc.then)
				c.Step(29 * time.Second)
				is(tc.then)
				s.passes(c, "state "+string(tc.later), func() bool { return s.module("sim").Status.State == tc.later })
				// The time of the future heartbeat passes.
				for range 10 {
					c.Step(5 * time.Second)
					time.Sleep(5 * time.Millisecond)
					is(tc.later)
				}
			})
		})
	}
}
