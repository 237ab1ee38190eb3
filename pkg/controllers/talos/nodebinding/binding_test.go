package nodebinding

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: P-03, T-12
func TestNodeIsFoundByUUID(t *testing.T) {
	const ready = corev1.ConditionTrue
	for _, test := range []struct {
		name     string
		machine  *v1alpha1.TalosMachine
		others   []*v1alpha1.TalosMachine
		nodes    []*corev1.Node
		resolved string
	}{
		{
			name:     "UUID in upper case",
			machine:  machine(uuid),
			nodes:    []*corev1.Node{node("n1", strings.ToUpper(uuid), ready), node("n2", other, ready)},
			resolved: "n1",
		},
		{
			name:     "UUID in the other byte order",
			machine:  machine(uuid),
			nodes:    []*corev1.Node{node("n1", swapped, ready)},
			resolved: "n1",
		},
		{
			name:     "both byte orders: normal order first",
			machine:  machine(uuid),
			nodes:    []*corev1.Node{node("n1", swapped, ready), node("n2", uuid, ready)},
			resolved: "n2",
		},
		{
			name: "Node belongs to another machine in normal byte order", machine: machine(uuid),
			others: []*v1alpha1.TalosMachine{machine(swapped)}, nodes: []*corev1.Node{node("n1", swapped, ready)},
		},
		{
			name:     "UUID in the other byte order, other machine not approved",
			machine:  machine(uuid),
			others:   []*v1alpha1.TalosMachine{machine(swapped, unapproved, unconfigured)},
			nodes:    []*corev1.Node{node("n1", swapped, ready)},
			resolved: "n1",
		},
		{
			name:    "two Nodes with the same UUID",
			machine: machine(uuid, bound("n1")),
			nodes:   []*corev1.Node{node("n1", uuid, ready), node("n2", uuid, ready)},
		},
		{name: "Node in another cluster", machine: machine(uuid), nodes: []*corev1.Node{node("n1", other, ready)}},
		{name: "Node without a UUID", machine: machine(uuid), nodes: []*corev1.Node{node("n1", "", ready)}},
		{
			name: "placeholder UUID", machine: machine("03000200-0400-0500-0006-000700080009"),
			nodes: []*corev1.Node{node("n1", "03000200-0400-0500-0006-000700080009", ready)},
		},
		{name: "machine not configured", machine: machine(uuid, unconfigured), nodes: []*corev1.Node{node("n1", uuid, ready)}},
		{
			name:    "machine no longer configured",
			machine: machine(uuid, unconfigured, bound("n1")),
			nodes:   []*corev1.Node{node("n1", uuid, ready)},
		},
		{name: "machine not approved", machine: machine(uuid, unapproved), nodes: []*corev1.Node{node("n1", uuid, ready)}},
		{
			name:     "machine no longer approved keeps its Node",
			machine:  machine(uuid, unapproved, bound("n1")),
			nodes:    []*corev1.Node{node("n1", uuid, ready)},
			resolved: "n1",
		},
		{
			name:    "machine no longer approved, new Node with the same name",
			machine: machine(uuid, unapproved, bound("n1")),
			nodes:   []*corev1.Node{node("n1", other, ready)},
		},
		{name: "Node deleted", machine: machine(uuid, bound("n1")), nodes: []*corev1.Node{node("n2", other, ready)}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				objects := []runtime.Object{test.machine, controller(onMachine(test.machine.Name))}
				for _, m := range test.others {
					objects = append(objects, m)
				}
				for _, n := range test.nodes {
					objects = append(objects, n)
				}
				w := start(t, objects...)
				assert.Equal(t, test.resolved, w.controller().Status.NodeName)
			})
		})
	}
}

// Req: P-03, P-04
func TestControllerStatus(t *testing.T) {
	const (
		yes     = metav1.ConditionTrue
		no      = metav1.ConditionFalse
		unknown = metav1.ConditionUnknown
	)
	for _, test := range []struct {
		name       string
		controller *physicalv1alpha1.Controller
		objects    []runtime.Object
		phase      physicalv1alpha1.ControllerPhase
		nodeName   string
		ready      metav1.ConditionStatus
		reason     string
		inMessage  string
	}{
		{"Node not found", controller(onNode("n1")), nil, physicalv1alpha1.ControllerAwaitingNode, "", no,
			physicalv1alpha1.ReasonNodeNotFound, "Node n1 does not exist"},
		{"no Node and no machine set", controller(), []runtime.Object{node("edge", uuid, corev1.ConditionTrue)},
			physicalv1alpha1.ControllerAwaitingNode, "", no, physicalv1alpha1.ReasonNodeNotFound, "names neither"},
		{"Node ready", controller(onNode("n1")), []runtime.Object{node("n1", "", corev1.ConditionTrue)}, physicalv1alpha1.ControllerReady,
			"n1", yes, physicalv1alpha1.ReasonAsExpected, "n1"},
		{"Node not ready", controller(onNode("n1")), []runtime.Object{node("n1", "", corev1.ConditionFalse)},
			physicalv1alpha1.ControllerNotReady, "n1", no, physicalv1alpha1.ReasonNodeNotReady, "n1"},
		{"Node lost", controller(onNode("n1")), []runtime.Object{node("n1", "", corev1.ConditionUnknown)},
			physicalv1alpha1.ControllerNotReady, "n1", unknown, physicalv1alpha1.ReasonNodeNotReady, "n1"},
		{"Node without a status", controller(onNode("n1")), []runtime.Object{node("n1", "", "")}, physicalv1alpha1.ControllerNotReady,
			"n1", unknown, physicalv1alpha1.ReasonNodeNotReady, "n1"},
		{"machine not found", controller(onMachine(uuid)), nil, physicalv1alpha1.ControllerAwaitingNode, "", no,
			physicalv1alpha1.ReasonNodeNotFound, uuid},
		{
			"machine in another namespace", controller(onMachine(uuid)),
			[]runtime.Object{
				machine(uuid, func(m *v1alpha1.TalosMachine) { m.Namespace = "site-b" }), node("n1", uuid, corev1.ConditionTrue),
			},
			physicalv1alpha1.ControllerAwaitingNode, "", no, physicalv1alpha1.ReasonNodeNotFound, uuid,
		},
		{"machine not approved", controller(onMachine(uuid)), []runtime.Object{machine(uuid, unapproved)},
			physicalv1alpha1.ControllerAwaitingNode, "", no, physicalv1alpha1.ReasonNodeNotFound, "not approved"},
		{"machine not configured", controller(onMachine(uuid)), []runtime.Object{machine(uuid, unconfigured)},
			physicalv1alpha1.ControllerAwaitingNode, "", no, physicalv1alpha1.ReasonNodeNotFound, "not been configured"},
		{"machine without a Node in this cluster", controller(onMachine(uuid)), []runtime.Object{machine(uuid)},
			physicalv1alpha1.ControllerAwaitingNode, "", no, physicalv1alpha1.ReasonNodeNotFound, "no Node in this cluster"},
		{
			"machine with two possible Nodes", controller(onMachine(uuid)),
			[]runtime.Object{machine(uuid), node("n1", uuid, corev1.ConditionTrue), node("n2", uuid, corev1.ConditionTrue)},
			physicalv1alpha1.ControllerAwaitingNode, "", no, physicalv1alpha1.ReasonNodeNotFound, "n1, n2",
		},
		{
			"machine with a ready Node", controller(onMachine(uuid)),
			[]runtime.Object{machine(uuid), node("n1", uuid, corev1.ConditionTrue)},
			physicalv1alpha1.ControllerReady, "n1", yes, physicalv1alpha1.ReasonAsExpected, "n1",
		},
		{"simulation", controller(simulated), nil, physicalv1alpha1.ControllerSimulated, "", yes, physicalv1alpha1.ReasonAsExpected,
			"lastAlive"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := start(t, append(test.objects, test.controller)...)
				status := w.controller().Status
				assert.Equal(t, test.phase, status.Phase)
				assert.Equal(t, test.nodeName, status.NodeName)
				assert.EqualValues(t, 3, status.ObservedGeneration)
				ready := meta.FindStatusCondition(status.Conditions, physicalv1alpha1.ConditionReady)
				require.NotNil(t, ready)
				assert.Equal(t, test.ready, ready.Status)
				assert.Equal(t, test.reason, ready.Reason)
				assert.EqualValues(t, 3, ready.ObservedGeneration)
				assert.Contains(t, ready.Message, test.inMessage)
				assert.NotContains(t, ready.Message, "said by the machine")
				// An unchanged status is not written again, and the controller never creates an object.
				before := w.writes()
				w.pass(time.Minute)
				assert.Equal(t, before, w.writes())
				for _, action := range append(w.api.Fake.Actions(), w.host.Actions()...) {
					assert.NotEqual(t, "create", action.GetVerb())
					assert.NotEqual(t, "delete", action.GetVerb())
				}
			})
		})
	}
}

// Req: P-03, P-04
func TestControllerFollowsNodeOfMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, machine(uuid), controller(onMachine(uuid)))
		expect := func(phase physicalv1alpha1.ControllerPhase, nodeName string) {
			t.Helper()
			got := w.controller().Status
			assert.Equal(t, phase, got.Phase)
			assert.Equal(t, nodeName, got.NodeName)
		}

		expect(physicalv1alpha1.ControllerAwaitingNode, "")
		w.putNode(node("n1", "", ""))
		expect(physicalv1alpha1.ControllerAwaitingNode, "")
		w.putNode(node("n1", uuid, corev1.ConditionFalse))
		expect(physicalv1alpha1.ControllerNotReady, "n1")
		w.putNode(node("n1", uuid, corev1.ConditionTrue))
		expect(physicalv1alpha1.ControllerReady, "n1")
		w.putNode(node("n1", uuid, corev1.ConditionUnknown))
		expect(physicalv1alpha1.ControllerNotReady, "n1")

		// The machine joins again with another name before the old Node is deleted.
		w.putNode(node("n2", uuid, corev1.ConditionTrue))
		expect(physicalv1alpha1.ControllerAwaitingNode, "")

		w.deleteNode("n1")
		expect(physicalv1alpha1.ControllerReady, "n2")
		w.deleteNode("n2")
		expect(physicalv1alpha1.ControllerAwaitingNode, "")
	})
}

// Req: P-03
func TestHeartbeatsCauseNoWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, machine(uuid), controller(onMachine(uuid)), node("n1", uuid, corev1.ConditionTrue))
		before := w.writes()
		for n := range 100 {
			beat := node("n1", uuid, corev1.ConditionTrue)
			beat.Status.Conditions[1].LastHeartbeatTime = metav1.Now()
			beat.Status.Images = make([]corev1.ContainerImage, n)
			w.putNode(beat)
		}
		assert.Equal(t, before, w.writes())
	})
}

// Req: P-03, P-05
func TestLastAliveIsNotChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		alive := metav1.NewTime(time.Now().Truncate(time.Second))
		w := start(t, controller(simulated, func(c *physicalv1alpha1.Controller) { c.Status.LastAlive = &alive }))
		got := w.controller().Status
		require.NotNil(t, got.LastAlive)
		assert.True(t, got.LastAlive.Equal(&alive), got)
		assert.Equal(t, physicalv1alpha1.ControllerSimulated, got.Phase)
	})
}

// Req: P-03
func TestExternalStatusChangeIsCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, controller(onNode("n1")))
		wrong := w.controller()
		wrong.Status.Phase = physicalv1alpha1.ControllerReady
		wrong.Status.NodeName = "n9"
		_, err := w.api.Fake.PhysicalV1alpha1().Controllers(namespace).UpdateStatus(context.Background(), wrong, metav1.UpdateOptions{})
		require.NoError(t, err)
		w.pass(time.Second)
		got := w.controller().Status
		assert.Equal(t, physicalv1alpha1.ControllerAwaitingNode, got.Phase)
		assert.Empty(t, got.NodeName)
	})
}
