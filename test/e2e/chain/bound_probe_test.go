//go:build extended

package chain

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

func (s site) addController(t *testing.T, name string, spec v1alpha1.ControllerSpec) *v1alpha1.Controller {
	t.Helper()
	c, err := s.client.PhysicalV1alpha1().Controllers(s.name).Create(t.Context(), &v1alpha1.Controller{
		ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec,
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	return c
}

// changeController edits a Controller's spec and tries again after a conflict.
func (s site) changeController(t *testing.T, name string, edit func(*v1alpha1.ControllerSpec)) {
	t.Helper()
	client := s.client.PhysicalV1alpha1().Controllers(s.name)
	for {
		c, err := client.Get(t.Context(), name, metav1.GetOptions{})
		require.NoError(t, err)
		edit(&c.Spec)
		if _, err = client.Update(t.Context(), c, metav1.UpdateOptions{}); err == nil {
			return
		} else if !isConflict(err) {
			t.Fatal(err)
		}
	}
}

// boundTo binds an IOModule to a Controller.
func boundTo(controller string) func(*v1alpha1.IOModuleSpec) {
	return func(spec *v1alpha1.IOModuleSpec) {
		spec.ControllerRef = &v1alpha1.ControllerReference{Name: controller}
	}
}

// waitForCleanup waits until all pods and ConfigMaps of probes are deleted.
func (s site) waitForCleanup(t *testing.T, limit time.Duration) {
	t.Helper()
	harness.Within(limit).Until(t, func() string {
		selector := metav1.ListOptions{LabelSelector: podspec.KindLabel}
		pods, err := env.Host().CoreV1().Pods(s.name).List(t.Context(), selector)
		require.NoError(t, err)
		configMaps, err := env.Host().CoreV1().ConfigMaps(s.name).List(t.Context(), selector)
		require.NoError(t, err)
		if len(pods.Items)+len(configMaps.Items) > 0 {
			return fmt.Sprintf("%d pods and %d ConfigMaps are left", len(pods.Items), len(configMaps.Items))
		}
		return ""
	})
}

// waitForProbeOn waits until an IOModule is Online and measured from a node. It returns the probe's pod.
func (s site) waitForProbeOn(t *testing.T, name, node string) *corev1.Pod {
	t.Helper()
	var pod *corev1.Pod
	kubekit.WatchUntil(t, firstLimit, name, s.modules.Watch, func(m *v1alpha1.IOModule) string {
		if m.Status.State != v1alpha1.ModuleOnline || m.Status.ObservedGeneration != m.Generation {
			return "is " + stateOf(m)
		}
		var err error
		if pod, err = env.Host().CoreV1().Pods(s.name).Get(t.Context(), m.Status.ProbePodName, metav1.GetOptions{}); err != nil {
			return err.Error()
		}
		if pod.Spec.NodeName != node {
			return fmt.Sprintf("is measured on %s, not on %s", pod.Spec.NodeName, node)
		}
		return ""
	})
	return pod
}

// Req: P-03, P-04, P-06, P-10
func TestBoundModuleIsMeasuredOnControllersNode(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1, 2, 3)
	// The node accepts no other pods: it is cordoned and tainted.
	own := "cell-of-" + s.name
	require.NoError(t, env.Cluster.AddNode(t.Context(), own, nil))
	env.MustKubectl(t, "", "taint", "node", own, "example.com/cell=1:NoSchedule")
	env.MustKubectl(t, "", "cordon", own)

	s.addController(t, "cell-1", v1alpha1.ControllerSpec{NodeName: own})
	s.addController(t, "cell-2", v1alpha1.ControllerSpec{NodeName: "node-b"})
	s.addModule(t, "pump", d, 1, boundTo("cell-1"))
	s.addModule(t, "valve", d, 2, boundTo("cell-1"))
	s.addModule(t, "mixer", d, 3, boundTo("cell-2"))
	pod := s.waitForProbeOn(t, "pump", own)
	again := s.waitForProbeOn(t, "valve", own)
	assert.Equal(t, pod.UID, again.UID, "two modules of a Controller have two probes: %s, %s", pod.Name, again.Name)
	assert.NotEqual(t, pod.Name, s.waitForProbeOn(t, "mixer", "node-b").Name, "two Controllers have one probe")
	pump := s.waitForOnline(t, onlineLimit, "pump").Status
	assert.Equal(t, "True AsExpected", condition(pump.Conditions, "ControllerFound"))
	owner := metav1.GetControllerOf(pod)
	require.NotNil(t, owner, pod.OwnerReferences)
	assert.Equal(t, "Controller", owner.Kind)
	assert.Equal(t, "cell-1", owner.Name)
	assert.Len(t, s.probePods(t), 2)

	// Move the IOModule to another Controller, to another node, and to no Controller. No old probe may remain.
	states := s.recordStates(t, "pump")
	s.change(t, "pump", boundTo("cell-2"))
	s.waitForProbeOn(t, "pump", "node-b")
	s.changeController(t, "cell-2", func(spec *v1alpha1.ControllerSpec) { spec.NodeName = "node-a" })
	s.waitForProbeOn(t, "pump", "node-a")
	s.waitForProbeOn(t, "mixer", "node-a")
	s.change(t, "pump", func(spec *v1alpha1.IOModuleSpec) { spec.ControllerRef = nil })
	free := kubekit.WatchUntil(t, firstLimit, "pump", s.modules.Watch, func(m *v1alpha1.IOModule) string {
		if m.Status.State != v1alpha1.ModuleOnline || m.Status.ProbePodName != probeName {
			return fmt.Sprintf("is %s, measured by %s", stateOf(m), m.Status.ProbePodName)
		}
		return ""
	}).Status
	assert.Empty(t, condition(free.Conditions, "ControllerFound"), "a stale ControllerFound is left")
	states.expectNoFault(t)

	require.NoError(t, env.Cluster.RemoveNode(t.Context(), own))
	s.waitForState(t, onlineLimit, "valve", v1alpha1.ModuleUnknown, "AwaitingNode")
	untilGone(t, onlineLimit, "the probe of a Controller that awaits its node", func() error {
		_, err := env.Host().CoreV1().Pods(s.name).Get(t.Context(), pod.Name, metav1.GetOptions{})
		return err
	})
	require.NoError(t, s.modules.DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{}))
	s.waitForCleanup(t, 2*onlineLimit)
}

// Req: P-04, P-07, P-11
func TestProbeOfLostControllerNodeWaitsForNode(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	own := "cell-of-" + s.name
	require.NoError(t, env.Cluster.AddNode(t.Context(), own, nil))
	// Keep other pods off the node, because it will be lost.
	env.MustKubectl(t, "", "cordon", own)
	s.addController(t, "cell-1", v1alpha1.ControllerSpec{NodeName: own})
	s.addModule(t, "pump", d, 1, boundTo("cell-1"))
	pod := s.waitForProbeOn(t, "pump", own)
	states := s.recordStates(t, "pump")

	require.NoError(t, env.Cluster.LoseNode(own))
	// Otherwise the probe would continue to measure.
	resume := freeze(t, pod)
	lost := s.waitForState(t, time.Minute, "pump", v1alpha1.ModuleUnknown, "ControllerNotReady").Status
	assert.Equal(t, "True AsExpected", condition(lost.Conditions, "ControllerFound"), "a module without a probe")
	assert.Empty(t, lost.Health, "a module without a probe")
	assert.Contains(t, lost.Message, "cell-1", "a module without a probe")
	// This is longer than the delay after which a shared probe is replaced on another node (15 s).
	harness.Within(2*onlineLimit).Until(t, func() string {
		events := harness.WithReason(env.Events(t, s.name, "Controller", "cell-1"), corev1.EventTypeWarning, "ProbeNodeLost")
		if len(events) != 1 || !strings.Contains(events[0], own) {
			return fmt.Sprintf("unexpected Events for the loss: %q", events)
		}
		return ""
	})
	resume()
	require.NoError(t, env.Cluster.RestoreNode(t.Context(), own))
	s.waitForOnline(t, onlineLimit, "pump")
	assert.Equal(t, pod.UID, podOf(t, s.name, pod.Name).UID, "the probe was recreated, though it can run nowhere else")
	states.expectNoFault(t)
}

// Req: P-04, P-08, P-12
func TestControllersProbeIsRemovedInAnyDeletionOrder(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(*testing.T, site){
		"the Controller first": func(t *testing.T, s site) {
			require.NoError(t, s.client.PhysicalV1alpha1().Controllers(s.name).Delete(t.Context(), "cell-1", metav1.DeleteOptions{}))
			unbound := s.waitForState(t, onlineLimit, "pump", v1alpha1.ModuleUnknown, "ControllerNotFound").Status
			c := condition(unbound.Conditions, "ControllerFound")
			assert.Equal(t, "False ControllerNotFound", c, "a module whose Controller is gone")
			assert.Empty(t, unbound.ProbePodName, "a module whose Controller is gone")
			s.waitForCleanup(t, 2*onlineLimit)
			require.NoError(t, s.modules.Delete(t.Context(), "pump", metav1.DeleteOptions{}))
		},
		"the module first": func(t *testing.T, s site) {
			require.NoError(t, s.modules.Delete(t.Context(), "pump", metav1.DeleteOptions{}))
			s.waitForCleanup(t, 2*onlineLimit)
			require.NoError(t, s.client.PhysicalV1alpha1().Controllers(s.name).Delete(t.Context(), "cell-1", metav1.DeleteOptions{}))
		},
		"a Controller that waits for what it owns": func(t *testing.T, s site) {
			foreground := metav1.DeletePropagationForeground
			require.NoError(t, s.client.PhysicalV1alpha1().Controllers(s.name).Delete(t.Context(), "cell-1",
				metav1.DeleteOptions{PropagationPolicy: &foreground}))
			untilGone(t, time.Minute, "the Controller", func() error {
				_, err := s.client.PhysicalV1alpha1().Controllers(s.name).Get(t.Context(), "cell-1", metav1.GetOptions{})
				return err
			})
		},
		"both at once": func(t *testing.T, s site) {
			require.NoError(t, s.client.PhysicalV1alpha1().Controllers(s.name).Delete(t.Context(), "cell-1", metav1.DeleteOptions{}))
			require.NoError(t, s.modules.Delete(t.Context(), "pump", metav1.DeleteOptions{}))
		},
		"a Controller of that name comes again": func(t *testing.T, s site) {
			controllers := s.client.PhysicalV1alpha1().Controllers(s.name)
			require.NoError(t, controllers.Delete(t.Context(), "cell-1", metav1.DeleteOptions{}))
			again := s.addController(t, "cell-1", v1alpha1.ControllerSpec{NodeName: "node-a"})
			harness.Within(firstLimit).Until(t, func() string {
				pods, err := env.Host().CoreV1().Pods(s.name).List(t.Context(), metav1.ListOptions{LabelSelector: podspec.KindLabel})
				require.NoError(t, err)
				if len(pods.Items) != 1 || metav1.GetControllerOf(&pods.Items[0]).UID != again.UID {
					return "no pod is the new Controller's"
				}
				return ""
			})
			s.waitForProbeOn(t, "pump", "node-a")
			require.NoError(t, controllers.Delete(t.Context(), "cell-1", metav1.DeleteOptions{}))
		},
		"the namespace": func(t *testing.T, s site) {
			require.NoError(t, env.DeleteNamespace(s.name))
			untilGone(t, 3*time.Minute, "the namespace", func() error {
				_, err := env.Host().CoreV1().Namespaces().Get(t.Context(), s.name, metav1.GetOptions{})
				return err
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			d := newDevice(t, 1)
			s.addController(t, "cell-1", v1alpha1.ControllerSpec{NodeName: "node-a"})
			s.addModule(t, "pump", d, 1, boundTo("cell-1"))
			s.waitForProbeOn(t, "pump", "node-a")
			remove(t, s)
			s.waitForCleanup(t, 2*onlineLimit)
			harness.Within(onlineLimit).Until(t, func() string {
				if d.Open() > 0 {
					return "the device is still connected"
				}
				return ""
			})
		})
	}
}

// The host cluster removes the objects that a deleted Controller owned, even while this server is unavailable. To do so, it must know
// our kinds through the aggregation layer.
//
// Req: P-04
func TestGarbageCollectorRemovesObjectsOfDeletedController(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	configMaps := env.Host().CoreV1().ConfigMaps(s.name)
	owned := map[string]*v1alpha1.Controller{}
	for _, name := range []string{"stays", "goes"} {
		owned[name] = s.addController(t, name, v1alpha1.ControllerSpec{})
		_, err := configMaps.Create(t.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{
			Name: name,
			OwnerReferences: []metav1.OwnerReference{{
				APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: "Controller", Name: name, UID: owned[name].UID,
			}},
		}}, metav1.CreateOptions{})
		require.NoError(t, err)
	}
	require.NoError(t, s.client.PhysicalV1alpha1().Controllers(s.name).Delete(t.Context(), "goes", metav1.DeleteOptions{}))
	// The garbage collector looks for new kinds every 30 s.
	untilGone(t, time.Minute, "what the deleted Controller owned", func() error {
		_, err := configMaps.Get(t.Context(), "goes", metav1.GetOptions{})
		return err
	})
	if _, err := configMaps.Get(context.WithoutCancel(t.Context()), "stays", metav1.GetOptions{}); err != nil {
		if apierrors.IsNotFound(err) {
			t.Error("what a living Controller owns is removed too")
		} else {
			t.Error(err)
		}
	}
}
