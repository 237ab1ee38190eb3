package networkprobe

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// outgrown returns a plant whose probe runs with the smallest size, and has got 100 more IOModules since the last reconcile.
func outgrown(t *testing.T) *plant {
	p := newPlant(t, node("edge-1", nil, corev1.ConditionTrue, begin()), node("edge-2", nil, corev1.ConditionTrue, begin()))
	p.unresponsiveFor = 0
	p.add(modbus("flow", nil))
	p.settle()
	p.start(BaseName, "edge-1")
	for i := range 100 {
		p.add(modbus(fmt.Sprint("m", i), nil))
	}
	return p
}

func (p *plant) size() string { return podspec.SizeOf(p.pod(BaseName)).String() }

// findNoCapacity lets the scheduler refuse the probe because of its size.
func (p *plant) findNoCapacity() {
	pod := p.pod(BaseName)
	pod.Status.Phase = corev1.PodPending
	pod.Status.Conditions = []corev1.PodCondition{{
		Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable, Message: "1 Insufficient memory.",
	}}
	p.update(pod)
	p.settle()
}

// Req: P-10, P-11
func TestProbeGrowsOnItsNodeAndNeverShrinks(t *testing.T) {
	p := outgrown(t)
	p.check("edge-1", corev1.PodSucceeded)
	assert.Equal(t, "m", p.size())
	assert.Equal(t, []string{"edge-1"}, allowedNodes(p.pod(BaseName)))
	p.start(BaseName, "edge-1")
	p.expect("the replacement ends", "delete pod "+ImagePodName(BaseName))
	assert.Empty(t, p.events())

	for i := range 100 {
		p.remove(modbus(fmt.Sprint("m", i), nil))
	}
	p.expect("fewer modules", "update configmap "+BaseName, "patch pod "+BaseName)
}

// Req: P-10, P-11
func TestProbeGrowsOnlyIfUnitsCanSpareIt(t *testing.T) {
	p := outgrown(t)
	p.needed = true
	p.expect("a Unit needs the probe", "update configmap "+BaseName, "patch pod "+BaseName)
	assert.Contains(t, p.events(), "PodTooSmall Pod "+BaseName+" has size xs, but needs size m (125m CPU, 192Mi memory). The server")
	_, after := p.c.checkSize(p.pod(BaseName), podspec.Build(podspec.Pod{Kind: podspec.Network, Size: podspec.Smallest + 2}))
	assert.Equal(t, growthCheck, after, "no event reports that the Units can spare the probe")

	p.needed = false
	p.expect("no Unit needs it", "create pod "+ImagePodName(BaseName))
	p.needed = true
	p.expect("a Unit starts in time", "delete pod "+ImagePodName(BaseName))
	assert.Equal(t, "xs", p.size())
}

// Req: P-10
func TestProbeKeepsItsSizeWhileItPreempts(t *testing.T) {
	p := outgrown(t)
	p.check("edge-1", corev1.PodSucceeded)
	pod := p.pod(BaseName)
	pod.Status.NominatedNodeName = "edge-1"
	p.update(pod)
	p.findNoCapacity()
	assert.Equal(t, pod.UID, p.pod(BaseName).UID)
	assert.Equal(t, "m", p.size())
}

// Req: P-10, P-11
func TestProbeWithoutCapacityIsReplacedOnce(t *testing.T) {
	for refusals, want := range []string{"m", "s", "xs", "xs"} {
		p := outgrown(t)
		p.check("edge-1", corev1.PodSucceeded)
		for range refusals {
			p.findNoCapacity()
		}
		require.Equal(t, want, p.size(), "after %d refusals", refusals)
		p.start(BaseName, "edge-1")
		p.settle()
		p.clock.Step(hostpods.RepeatEventAfter)
		p.events()
		p.expect("the probe stays")
		if want != "m" {
			assert.Contains(t, p.events(), "has size "+want+", but needs size m (125m CPU, 192Mi memory). Free capacity")
		}
	}
}

// Req: P-10
func TestProbeGetsLargestSizeThatQuotaAllows(t *testing.T) {
	p := outgrown(t)
	p.host.PrependReactor("create", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
		pod := action.(clienttesting.CreateAction).GetObject().(*corev1.Pod)
		refused := podspec.SizeOf(pod) > podspec.Smallest+1
		return refused, nil, apierrors.NewForbidden(corev1.Resource("pods"), pod.Name, errors.New("exceeded quota"))
	})
	p.check("edge-1", corev1.PodSucceeded)
	assert.Equal(t, "s", p.size())
}
