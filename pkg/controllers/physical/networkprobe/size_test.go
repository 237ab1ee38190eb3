package networkprobe

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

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

// Req: P-10
func TestProbeIsResizedInPlace(t *testing.T) {
	p := outgrown(t)
	uid := p.pod(BaseName).UID
	assert.NotContains(t, p.settle(), "delete pod "+BaseName)
	pod := p.pod(BaseName)
	assert.Equal(t, uid, pod.UID)
	assert.Equal(t, "size m (125m CPU, 192Mi memory)", fieldpod.DescribeSize(pod))
	assert.Empty(t, p.events())

	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodResizePending, Status: corev1.ConditionTrue, Message: "Node is full"}}
	p.update(pod)
	p.expect("the kubelet has no room")
	assert.Contains(t, p.events(), "ProbeTooSmall The probe does not get size m (125m CPU, 192Mi memory) yet: Node is full")
}

// Req: P-10, P-11
func TestProbeWithoutResizeWaitsForItsNextPod(t *testing.T) {
	p := outgrown(t)
	p.host.PrependReactor("patch", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
		return action.GetSubresource() == "resize", nil, apierrors.NewNotFound(corev1.Resource("pods/resize"), "")
	})
	for range 3 {
		_, err := p.once()
		assert.NoError(t, err)
	}
	assert.NotContains(t, p.writes, "delete pod "+BaseName)
	assert.Equal(t, fieldpod.Smallest, fieldpod.SizeOf(p.pod(BaseName)))
	assert.Contains(t, p.events(), "ProbeTooSmall The probe keeps size xs. Its next pod gets size m")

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
