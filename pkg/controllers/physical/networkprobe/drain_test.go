package networkprobe

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clienttesting "k8s.io/client-go/testing"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
)

func (p *plant) maintain(name string) {
	marked := node(name, map[string]string{talos.MaintenanceLabel: ""}, corev1.ConditionTrue, begin())
	_, err := p.host.CoreV1().Nodes().Update(p.t.Context(), marked, metav1.UpdateOptions{})
	require.NoError(p.t, err)
}

func (p *plant) pullOn(name string) {
	require.NoError(p.t, p.host.Tracker().Add(node(name, nil, corev1.ConditionTrue, begin())))
	p.settle()
	image := p.pod(ImagePodName(BaseName))
	image.Spec.NodeName = name
	image.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
	p.update(image)
}

// allowedNodes returns the nodes that the affinity of a pod requires.
func allowedNodes(pod *corev1.Pod) (nodes []string) {
	if pod.Spec.Affinity == nil {
		return nil
	}
	for _, term := range pod.Spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms {
		if field := term.MatchFields[0]; field.Operator == corev1.NodeSelectorOpIn {
			nodes = append(nodes, field.Values...)
		}
	}
	return nodes
}

// newDrain returns a plant whose probe must leave edge-1 for edge-2 or edge-3, and must reach a device there.
func newDrain(t *testing.T) *plant {
	ready := func(name string) *corev1.Node { return node(name, nil, corev1.ConditionTrue, begin()) }
	p := newPlant(t, ready("edge-1"), ready("edge-2"), ready("edge-3"))
	p.unresponsiveFor = 0
	p.move.Devices = []string{"192.0.2.1:502"}
	p.add(modbus("flow", nil))
	p.settle()
	p.start(BaseName, "edge-1")
	p.maintain("edge-1")
	return p
}

// check runs the image pod on a node. It returns the nodes that the pod could use.
func (p *plant) check(name string, phase corev1.PodPhase) []string {
	p.settle()
	image := p.pod(ImagePodName(BaseName))
	image.Spec.NodeName = name
	image.Status.Phase = phase
	image.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
	p.update(image)
	p.settle()
	return allowedNodes(image)
}

func (p *plant) moveProblem() string { return p.pod(BaseName).Annotations[MoveProblemAnnotation] }

// Req: L-03
func TestProbeMovesOnlyWhereItReachesDevices(t *testing.T) {
	p := newDrain(t)
	p.check("edge-2", corev1.PodRunning)
	assert.Equal(t, []string{"reach", "192.0.2.1:502"}, p.pod(ImagePodName(BaseName)).Spec.Containers[0].Args)
	assert.Equal(t, []string{"edge-2", "edge-3"}, p.check("edge-2", corev1.PodFailed))
	assert.Empty(t, p.moveProblem(), "edge-3 is not checked yet")
	assert.Equal(t, []string{"edge-3"}, p.check("edge-3", corev1.PodFailed))
	assert.Contains(t, p.moveProblem(), "no other node starts its image and reaches")

	p.clock.Step(retryNodesAfter)
	assert.Equal(t, []string{"edge-2", "edge-3"}, p.check("edge-3", corev1.PodFailed))
	assert.NotEmpty(t, p.moveProblem(), "no node has passed yet")
	assert.Equal(t, "edge-1", p.pod(BaseName).Spec.NodeName)

	p.check("edge-2", corev1.PodSucceeded)
	assert.Equal(t, []string{"edge-2"}, allowedNodes(p.pod(BaseName)))

	probe := p.pod(BaseName)
	probe.Status.Conditions = []corev1.PodCondition{
		{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable},
	}
	p.update(probe)
	p.expect("the node may get room")
	p.clock.Step(hostpods.RecreateInterval)
	p.settle()
	assert.Empty(t, allowedNodes(p.pod(BaseName)), "any probe is better than none")
}

// Req: L-03
func TestCheckCountsOnlyForItsDevices(t *testing.T) {
	const image = "pod network-io-probe-image"
	p := newDrain(t)
	p.c.Rollout.Begin("runtime", types.NamespacedName{Namespace: ns, Name: "mixer"})
	p.check("edge-2", corev1.PodSucceeded)
	p.move.Devices = append(p.move.Devices, "192.0.2.2:502")
	p.expect("another Unit starts", "delete "+image, "create "+image)
	p.check("edge-2", corev1.PodSucceeded)
	p.move.Node = "edge-3"
	assert.Equal(t, []string{"edge-3"}, p.check("edge-3", corev1.PodRunning))
	p.move.Node = "office"
	p.expect("the only known node does not take the probe", "delete "+image)
}

// Req: L-03
func TestProbeThatStaysKeepsItsImage(t *testing.T) {
	p := newDrain(t)
	p.needed = true
	p.c.Image = "io-probe:v2"
	p.expect("a new pod would start on a node that is not checked")
}

// Req: L-03
func TestRefusedImagePodIsAMoveProblem(t *testing.T) {
	p := newDrain(t)
	full := true
	p.host.PrependReactor("create", "pods", func(clienttesting.Action) (bool, runtime.Object, error) {
		return full, nil, apierrors.NewForbidden(corev1.Resource("pods"), "image", errors.New("exceeded quota"))
	})
	again, err := p.once()
	require.NoError(t, err)
	assert.NotZero(t, again)
	assert.Contains(t, p.moveProblem(), "exceeded quota")
	full = false
	p.settle()
	assert.Empty(t, p.moveProblem())
}

// Req: L-03
func TestKubeletThatRejectsImagePodIsAMoveProblem(t *testing.T) {
	p := newDrain(t)
	p.move = Move{Node: "edge-2"}
	p.settle()
	image := p.pod(ImagePodName(BaseName))
	image.Spec.NodeName = "edge-2"
	image.Status.Phase = corev1.PodFailed
	p.update(image)
	p.settle()
	assert.NotEmpty(t, p.moveProblem())
}

// Req: L-03
func TestMoveProblemEndsWithTheDrain(t *testing.T) {
	p := newDrain(t)
	p.check("edge-2", corev1.PodFailed)
	p.check("edge-3", corev1.PodFailed)
	require.NotEmpty(t, p.moveProblem())
	_, err := p.host.CoreV1().Nodes().Update(t.Context(), node("edge-1", nil, corev1.ConditionTrue, begin()), metav1.UpdateOptions{})
	require.NoError(t, err)
	p.settle()
	assert.Empty(t, p.moveProblem())
	assert.Empty(t, p.pod(BaseName).Annotations[failedNodesAnnotation])
}

// Req: L-03
func TestProbeLeavesWhenAnotherNodeHasItsImage(t *testing.T) {
	const image = "pod network-io-probe-image"
	mixer := types.NamespacedName{Namespace: ns, Name: "mixer"}
	p := newPlant(t, node("edge-1", nil, corev1.ConditionTrue, begin()))
	p.unresponsiveFor = 0
	p.add(modbus("flow", nil))
	p.settle()
	p.start(BaseName, "edge-1")
	p.maintain("edge-1")
	p.expect("no other node")
	again, err := p.once()
	require.NoError(t, err)
	assert.NotZero(t, again, "no event reports that the probe can move")

	p.pullOn("edge-2")
	p.needed = true
	p.expect("a Unit needs the probe", "delete "+image)
	p.needed = false
	p.expect("the Unit is held", "create "+image)

	p.maintain("edge-2")
	p.pullOn("edge-3")
	require.NoError(t, p.host.Tracker().Add(node("edge-4", nil, corev1.ConditionTrue, begin())))
	p.maintain("edge-3")
	p.expect("the node of the image is drained too", "delete "+image, "create "+image)

	p.pullOn("edge-5")
	p.c.Rollout.Begin("runtime", mixer)
	p.expect("a runtime moves")
	p.c.Rollout.End("runtime", mixer)
	p.expect("a free slot", "delete pod network-io-probe", "create pod network-io-probe")
	assert.Equal(t, []string{"edge-5"}, allowedNodes(p.pod(BaseName)))
	assert.False(t, p.c.Rollout.Begin("runtime", mixer), "a runtime may move while the probe is away")
	p.start(BaseName, "edge-5")
	p.expect("the probe is ready", "delete "+image)
	assert.True(t, p.c.Rollout.Begin("runtime", mixer))
}
