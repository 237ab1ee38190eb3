package networkprobe

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/fieldpod"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/hosted"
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

// Req: L-03
func TestProbeLeavesWhenAnotherNodeHasItsImage(t *testing.T) {
	const image = "pod network-io-probe-image"
	mixer := types.NamespacedName{Namespace: ns, Name: "mixer"}
	p := newPlant(t, node("edge-1", nil, corev1.ConditionTrue, begin()))
	p.silent = 0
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
	p.expect("its turn", "delete pod network-io-probe", "create pod network-io-probe")
	affinity := p.pod(BaseName).Spec.Affinity.NodeAffinity
	assert.Equal(t, fieldpod.NodeTerm("edge-5"), affinity.PreferredDuringSchedulingIgnoredDuringExecution[0].Preference)
	assert.Equal(t, hosted.NotOn("edge-1", "edge-2", "edge-3"),
		affinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms[0])
	assert.False(t, p.c.Rollout.Begin("runtime", mixer), "a runtime may move while the probe is away")
	p.start(BaseName, "edge-5")
	p.expect("the probe is ready", "delete "+image)
	assert.True(t, p.c.Rollout.Begin("runtime", mixer))
}
