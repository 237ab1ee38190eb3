package networkprobe

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// edge returns a Controller with this node. With "", it waits for its node.
func edge(node string) *v1alpha1.Controller {
	c := &v1alpha1.Controller{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "edge", UID: "uid-of-edge"}}
	c.Spec.NodeName = "whatever the specification says"
	c.Status.Phase = v1alpha1.ControllerAwaitingNode
	if node != "" {
		c.Status.Phase = v1alpha1.ControllerReady
		c.Status.NodeName = node
	}
	return c
}

func bound(name, controller string) *v1alpha1.IOModule {
	module := modbus(name, nil)
	module.Spec.ControllerRef = &v1alpha1.ControllerReference{Name: controller}
	return module
}

func (p *plant) control(controllers ...*v1alpha1.Controller) {
	p.t.Helper()
	for _, c := range controllers {
		require.NoError(p.t, p.controllers.Add(c))
	}
}

// edgeProbe returns the name of the probe of edge.
func edgeProbe() string { return controllerBaseName("edge") }

// Req: P-04, P-08, P-10
func TestControllerProbeLifecycle(t *testing.T) {
	p := newPlant(t)
	name := edgeProbe()
	p.add(bound("flow", "edge"))
	p.expect("no Controller")
	p.control(edge(""))
	p.expect("Controller waits for its node")
	p.control(edge("edge-1"))
	p.expect("Controller with a node", "create configmap "+name, "create pod "+name)

	pod := p.pod(name)
	term := pod.Spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms[0]
	assert.Equal(t, "edge-1", term.MatchFields[0].Values[0])
	assert.True(t, podspec.IsOurs(pod, podspec.Controller), pod)
	cm, err := p.host.CoreV1().ConfigMaps(ns).Get(context.Background(), name, metav1.GetOptions{})
	require.NoError(t, err)
	for what, owners := range map[string][]metav1.OwnerReference{"pod": pod.OwnerReferences, "ConfigMap": cm.OwnerReferences} {
		require.Len(t, owners, 1, what)
		assert.Equal(t, "physical.fieldplane.dev/v1alpha1", owners[0].APIVersion, "%s, %+v", what, owners)
		assert.Equal(t, "Controller", owners[0].Kind, "%s, %+v", what, owners)
		assert.Equal(t, "edge", owners[0].Name, "%s, %+v", what, owners)
		assert.EqualValues(t, "uid-of-edge", owners[0].UID, "%s, %+v", what, owners)
		assert.Nil(t, owners[0].BlockOwnerDeletion, "%s, %+v", what, owners)
	}
	assert.Equal(t, "edge", ControllerOf(cm))
	assert.Equal(t, "flow", p.listed(name))

	p.add(bound("level", "edge"), bound("lost", "another"))
	p.expect("new module, same pod", "update configmap "+name, "patch pod "+name)
	moved := edge("edge-2")
	p.control(moved)
	p.expect("Controller on another node", "delete pod "+name, "create pod "+name)
	moved.Status.Phase = v1alpha1.ControllerNotReady
	p.control(moved)
	p.expect("node not ready")
	renewed := edge("edge-2")
	renewed.UID = "another"
	p.control(renewed)
	p.expect("new Controller with the same name", "update configmap "+name, "delete pod "+name, "create pod "+name)

	simulated := edge("edge-2")
	simulated.Spec.Simulation = true
	for what, change := range map[string]func(){
		"last modules deleted":      func() { p.remove(bound("flow", "edge")); p.remove(bound("level", "edge")) },
		"Controller deleted":        func() { _ = p.controllers.Delete(renewed) },
		"Controller without a node": func() { p.control(edge("")) },
		"Controller simulated":      func() { p.control(simulated) },
		"Controller being deleted": func() {
			going := edge("edge-2")
			going.DeletionTimestamp = &metav1.Time{Time: begin()}
			p.control(going)
		},
	} {
		p.control(renewed)
		p.add(bound("flow", "edge"), bound("level", "edge"))
		p.settle()
		change()
		p.expect("probe removed: "+what, "delete pod "+name, "delete configmap "+name)
	}
}

// Req: P-04, P-06, P-08
func TestModuleMovesBetweenProbes(t *testing.T) {
	p := newPlant(t)
	name := edgeProbe()
	p.control(edge("edge-1"))
	p.add(modbus("flow", nil), modbus("level", nil))
	p.settle()
	p.add(bound("flow", "edge"))
	p.expect("module moves to the probe of its Controller",
		"update configmap "+BaseName, "patch pod "+BaseName, "create configmap "+name, "create pod "+name)
	p.add(bound("level", "edge"))
	p.expect("last module leaves the shared probe",
		"delete pod "+BaseName, "delete configmap "+BaseName, "update configmap "+name, "patch pod "+name)
	p.add(modbus("flow", nil))
	p.expect("module moves back to the shared probe",
		"update configmap "+name, "patch pod "+name, "create configmap "+BaseName, "create pod "+BaseName)
}

// Req: P-04, P-09
func TestControllerProbeHasShards(t *testing.T) {
	p := newPlant(t)
	name := edgeProbe()
	p.control(edge("edge-1"))
	var all []*v1alpha1.IOModule
	for _, n := range names(1, MaxModules+1) {
		all = append(all, bound(n, "edge"))
	}
	p.add(all...)
	p.expect("maximum number of modules for one probe", "create configmap "+name, "create pod "+name)
	first := p.listed(name)
	p.add(bound("a", "edge"))
	p.expect("one module more than the maximum", "create configmap "+name+"-2", "create pod "+name+"-2")
	assert.Equal(t, first, p.listed(name))
	assert.Equal(t, "a", p.listed(name+"-2"))
	require.NoError(t, p.controllers.Delete(edge("edge-1")))
	p.settle()
	assert.Equal(t, "absentabsent", p.listed(name)+p.listed(name+"-2"), "without the Controller")
}

// Req: P-11
func TestControllerProbeStaysOnLostNode(t *testing.T) {
	p := newPlant(t, node("edge-1", nil, corev1.ConditionTrue, begin()))
	name := edgeProbe()
	p.control(edge("edge-1"))
	p.add(bound("flow", "edge"))
	p.settle()
	pod := p.pod(name)
	pod.Spec.NodeName = "edge-1"
	pod.Status.Phase = corev1.PodRunning
	p.update(pod)
	p.settle()
	require.NoError(t, p.host.Tracker().Update(schema.GroupVersionResource{Version: "v1", Resource: "nodes"},
		node("edge-1", nil, corev1.ConditionUnknown, p.clock.Now()), ""))
	after, err := p.once()
	require.NoError(t, err)
	require.Equal(t, work.After(hostpods.NodeLostAfter), after)
	require.Empty(t, p.writes)
	assert.Empty(t, p.events())
	p.clock.Step(hostpods.NodeLostAfter)
	p.expect("no other node for the probe")
	assert.Equal(t, 1, strings.Count(p.events(), "ProbeNodeLost Node edge-1 is unreachable. Probe "+name))

	pod.Spec.NodeName = ""
	pod.Status.Conditions = []corev1.PodCondition{{
		Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable,
	}}
	p.update(pod)
	p.expect("pod not schedulable on its node")
	assert.Contains(t, p.events(), "ProbeUnschedulable The probe needs node edge-1: node edge-1 is unreachable")
}

// Req: P-04, P-09
func TestNamesOfControllersProbes(t *testing.T) {
	seen := map[string]string{}
	for _, controller := range []string{
		"edge", "edge-2", "edge.2", "2", "network", "cell-1", "edge-0123456789", "edge-0123456789-2",
		strings.Repeat("a", 199) + "." + strings.Repeat("b", 53), strings.Repeat("a", 199) + "." + strings.Repeat("c", 53),
		strings.Repeat("a.", 126) + "a",
	} {
		for _, n := range []int{1, 2, 99999999} {
			name := shardName(controllerBaseName(controller), n)
			assert.Empty(t, validation.IsDNS1123Subdomain(name), name)
			base, gotN, ok := parseName(name)
			require.True(t, ok, name)
			assert.Equal(t, controllerBaseName(controller), base, name)
			assert.Equal(t, n, gotN, name)
			other, taken := seen[name]
			assert.False(t, taken, "have the same name %s for %s and %s", name, controller, other)
			seen[name] = fmt.Sprintf("%s, %d", controller, n)
		}
	}
	got := controllerBaseName("cell-1")
	assert.True(t, strings.HasPrefix(got, "controller-io-probe-cell-1-"), "have name %s, want the name of the Controller in it", got)
}

// Req: P-03, P-04
func TestNodeOfControllerProbe(t *testing.T) {
	with := func(change func(*v1alpha1.Controller)) *v1alpha1.Controller {
		c := edge("edge-1")
		change(c)
		return c
	}
	for name, tc := range map[string]struct {
		controller *v1alpha1.Controller
		want       string
	}{
		"no Controller": {nil, ""},
		"new Controller": {
			&v1alpha1.Controller{ObjectMeta: metav1.ObjectMeta{UID: types.UID("u")}, Spec: v1alpha1.ControllerSpec{NodeName: "n"}}, "",
		},
		"Controller that waits for its node": {edge(""), ""},
		"Controller ready":                   {edge("edge-1"), "edge-1"},
		"Controller not ready": {
			with(func(c *v1alpha1.Controller) { c.Status.Phase = v1alpha1.ControllerNotReady }), "edge-1",
		},
		"simulated Controller":     {with(func(c *v1alpha1.Controller) { c.Status.Phase = v1alpha1.ControllerSimulated }), ""},
		"Controller being deleted": {with(func(c *v1alpha1.Controller) { c.DeletionTimestamp = &metav1.Time{} }), ""},
		"Controller that waits, with the name of its previous node": {
			with(func(c *v1alpha1.Controller) { c.Status.Phase = v1alpha1.ControllerAwaitingNode }), ""},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, tc.want, NodeOf(tc.controller))
		})
	}
}
