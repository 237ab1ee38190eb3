package taloscluster

import (
	"testing"

	"github.com/stretchr/testify/assert"
	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// Req: L-11
func TestMirrorPodCountsOnlyIfTalosShowsNoPod(t *testing.T) {
	const program = string(render.APIServer)
	for name, tc := range map[string]struct {
		edit  func(*member)
		image string
	}{
		"Talos shows no pod":     {func(*member) {}, "mirror"},
		"Talos shows the pod":    {func(m *member) { m.reported.ControlPlaneImages = map[string]string{program: "talos"} }, "talos"},
		"Talos shows other pods": {func(m *member) { m.reported.ControlPlaneImages = map[string]string{"kube-scheduler": "talos"} }, ""},
		"Talos is not ready":     {func(m *member) { m.reported.Ready = false }, ""},
		"the Node is not ready":  {func(m *member) { m.node.Status.Conditions = nil }, ""},
		"the pod is not ready":   {func(m *member) { m.mirrorPods[program].Status.Conditions = nil }, ""},
		"there is no mirror pod": {func(m *member) { m.mirrorPods = nil }, ""},
	} {
		m := &member{}
		m.reported = machine.Status{Stage: machine.StageRunning, Ready: true}
		m.node = &corev1.Node{}
		m.node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		m.mirrorPods = map[string]*corev1.Pod{program: {
			Spec:   corev1.PodSpec{Containers: []corev1.Container{{Image: "mirror"}}},
			Status: corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}},
		}}
		tc.edit(m)
		assert.Equal(t, tc.image, m.runningImage(render.APIServer), name)
	}
}
