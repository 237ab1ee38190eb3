package networkprobe

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/pkg/controllers/physical/fieldpod"
)

// outgrown returns a plant whose probe runs with the smallest size, and has got 100 more modules since the last reconcile.
func outgrown(t *testing.T) *plant {
	p := newPlant(t, node("edge-1", nil, corev1.ConditionTrue, begin()))
	p.silent = 0
	p.add(modbus("flow", nil))
	p.settle()
	p.start(BaseName, "edge-1")
	for i := range 100 {
		p.add(modbus(fmt.Sprint("m", i), nil))
	}
	return p
}

// Req: P-10, P-11
func TestProbeKeepsItsSizeUntilItsNextPod(t *testing.T) {
	p := outgrown(t)
	assert.NotContains(t, p.settle(), "delete pod "+BaseName)
	assert.Equal(t, fieldpod.Smallest, fieldpod.SizeOf(p.pod(BaseName)))
	assert.Contains(t, p.events(), "ProbeTooSmall Pod "+BaseName+" has size xs, but needs size m (125m CPU, 192Mi memory)")

	assert.NoError(t, p.host.Tracker().Delete(corev1.SchemeGroupVersion.WithResource("pods"), ns, BaseName))
	p.expect("deleted pod", "create pod "+BaseName)
	pod := p.pod(BaseName)
	assert.Equal(t, "m", fieldpod.SizeOf(pod).String())

	pod.Status.Conditions = []corev1.PodCondition{{
		Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable, Message: "1 Insufficient memory.",
	}}
	p.update(pod)
	p.expect("no room", "delete pod "+BaseName, "create pod "+BaseName)
	smallest := p.pod(BaseName)
	assert.Equal(t, fieldpod.Smallest, fieldpod.SizeOf(smallest))

	smallest.Status = pod.Status
	p.update(smallest)
	p.expect("no room for the smallest size")
}
