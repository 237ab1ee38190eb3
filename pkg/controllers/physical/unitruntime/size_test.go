package unitruntime

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/fieldpod"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/hosted"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// handover is enough time for a standby runtime to start and take over.
const handover = 2 * time.Second

func newSizedCluster(t *testing.T, state v1alpha1.UnitState) *cluster {
	c := newCluster(t, state, "a")
	c.handsOver = true
	return c
}

func (c *cluster) edit(change func(*v1alpha1.Unit)) {
	c.unit = next(c.unit, change)
	c.put(c.unit)
}

// queue sets the queue for MQTT. Up to 20 MiB need size xs, 57 s, 93 m, 130 l, and more xl.
func (c *cluster) queue(mib int64) {
	c.edit(func(u *v1alpha1.Unit) {
		u.Spec.Publish = &v1alpha1.UnitPublish{Broker: "mqtt://192.0.2.9:1883", QueueSize: fmt.Sprintf("%dMi", mib)}
	})
}

func (c *cluster) become(state v1alpha1.UnitState) {
	c.edit(func(u *v1alpha1.Unit) { u.Status.State = state })
}

// upgrade moves the runtime to a pod with another image.
func (c *cluster) upgrade() {
	c.c.Image += ".1"
	c.run(2 * handover)
}

func (c *cluster) activeRuntimeSize() string {
	return fieldpod.SizeOf(c.pod(c.unit.Status.RuntimePodName)).String()
}

// refuseLarge refuses pods that are larger than the smallest size.
func (c *cluster) refuseLarge(refusal error) {
	c.host.PrependReactor("create", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
		pod := action.(clienttesting.CreateAction).GetObject().(*corev1.Pod)
		return fieldpod.SizeOf(pod) > fieldpod.Smallest, nil, refusal
	})
}

// Req: P-15
func TestFirstPodWaitsForTheControlModules(t *testing.T) {
	for name, tc := range map[string]struct {
		status v1alpha1.UnitStatus
		waits  bool
	}{
		"new":            {waits: true},
		"with a command": {status: v1alpha1.UnitStatus{LastCommand: &v1alpha1.UnitCommandRecord{Command: v1alpha1.CommandStop}}},
		"pod is lost":    {status: v1alpha1.UnitStatus{RuntimePodUID: "former"}},
	} {
		p := newPlant(t)
		hasPod := func() bool {
			p.settle("mixer")
			pods, err := p.host.CoreV1().Pods(ns).List(t.Context(), metav1.ListOptions{})
			require.NoError(t, err)
			return len(pods.Items) > 0
		}
		unit := unitNamed("mixer")
		unit.Status = tc.status
		unit.CreationTimestamp = metav1.NewTime(p.clock.Now())
		p.put(unit, modbusModule("drive", "tcp://192.0.2.1", 0))
		for i := range 5 {
			tank := controlModule(fmt.Sprint("tank-", i), "mixer", "drive")
			tank.CreationTimestamp = metav1.NewTime(p.clock.Now())
			p.put(tank)
			p.clock.Step(settleTime / 2)
			assert.Equal(t, !tc.waits, hasPod(), name)
		}
		p.clock.Step(settleTime / 2)
		assert.True(t, hasPod(), name)
	}
}

// Req: P-15
func TestRuntimeKeepsItsSizeUntilItsNextPod(t *testing.T) {
	for _, state := range isa88.States() {
		c := newSizedCluster(t, v1alpha1.UnitState(state))
		first := c.pods()[0]
		c.queue(100)
		c.run(handover)
		c.wantOneRuntime()
		assert.Equal(t, first.UID, c.unit.Status.RuntimePodUID, state)
		assert.Contains(t, c.sent, "RuntimeTooSmall Pod "+first.Name+" has size xs, but needs size l (250m CPU, 256Mi memory)", state)
		c.upgrade()
		assert.Equal(t, "l", c.activeRuntimeSize(), state)
	}
}

// Req: P-15, S-17
func TestSizeWithoutRoomLeavesTheUnitARuntime(t *testing.T) {
	const noRoom = "No node has room for size l (250m CPU, 256Mi memory)"
	t.Run("a hold does not wait for room", func(t *testing.T) {
		c := newSizedCluster(t, v1alpha1.UnitIdle)
		c.maxSize = new(fieldpod.Smallest)
		c.queue(100)
		c.run(handover)
		c.hang()
		c.run(quiet + overdueCheck)
		c.become(v1alpha1.UnitStopping)
		c.run(handover)
		assert.True(t, c.activeRuntimeAnswers())
		assert.Contains(t, c.sent, "RuntimeTooSmall The pod starts with size xs. "+noRoom)
	})
	t.Run("a move keeps the former size", func(t *testing.T) {
		c := newSizedCluster(t, v1alpha1.UnitIdle)
		c.queue(32)
		c.upgrade()
		c.become(v1alpha1.UnitRunning)
		c.maxSize = new(fieldpod.Smallest + 1)
		c.queue(100)
		c.c.Image = "unit-runtime:v2"
		c.run(2 * handover)
		c.wantOneRuntime()
		assert.Equal(t, "unit-runtime:v2", c.pods()[0].Spec.Containers[0].Image)
		assert.Equal(t, "s", c.activeRuntimeSize())
	})
}

// Req: P-15, S-17
func TestRefusedSizeLeavesTheUnitARuntime(t *testing.T) {
	aboveLimit := field.Invalid(field.NewPath("requests"), "250m", "the limit is 200m")
	for name, refusal := range map[string]error{
		"quota":      apierrors.NewForbidden(corev1.Resource("pods"), "mixer", errors.New("exceeded quota")),
		"LimitRange": apierrors.NewInvalid(schema.GroupKind{Kind: "Pod"}, "mixer", field.ErrorList{aboveLimit}),
		"webhook":    apierrors.NewBadRequest("too much CPU"),
	} {
		t.Run(name+" does not delay a hold", func(t *testing.T) {
			c := newSizedCluster(t, v1alpha1.UnitHolding)
			c.refuseLarge(refusal)
			c.queue(100)
			c.hang()
			c.run(quiet + handover)
			assert.True(t, c.activeRuntimeAnswers())
			assert.Contains(t, c.sent, refusal.Error())
		})
	}
}

// Req: I-05
func TestRequestsOfTheTemplateCauseNoWarning(t *testing.T) {
	c := newSizedCluster(t, v1alpha1.UnitIdle)
	requests := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("70m"), corev1.ResourceMemory: resource.MustParse("90Mi")}
	c.c.Template.Spec.Containers = []corev1.Container{
		{Name: fieldpod.RuntimeContainerName, Resources: corev1.ResourceRequirements{Requests: requests}},
	}
	c.c.room = hosted.NewRoom(c.c.objects, c.c.Template, c.clock)
	c.run(handover)
	c.queue(100)
	c.run(handover)
	assert.NotContains(t, c.sent, v1alpha1.ReasonRuntimeTooSmall)
	assert.Equal(t, requests, c.pods()[0].Spec.Containers[0].Resources.Requests)
}

// Random edits, commands, losses and full nodes. A runtime that answers is not replaced. A hold always gets a runtime.
//
// Req: P-15, S-03, S-17
func TestRandomSizesNeverMoveARuntime(t *testing.T) {
	states := []v1alpha1.UnitState{v1alpha1.UnitIdle, v1alpha1.UnitRunning, v1alpha1.UnitHolding, v1alpha1.UnitStopped}
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			c := newSizedCluster(t, v1alpha1.UnitIdle)
			c.host.PrependReactor("create", "pods", func(clienttesting.Action) (bool, runtime.Object, error) {
				assert.True(t, c.hangs[c.unit.Status.RuntimePodUID], "new pod in state %s", c.unit.Status.State)
				return false, nil, nil
			})
			for range 30 {
				switch random.IntN(10) {
				case 0:
					c.hang()
					c.become(v1alpha1.UnitHolding)
					c.run(quiet + 2*handover)
					require.True(t, c.activeRuntimeAnswers())
					// Early standby runtimes have a quota.
					c.c.quota.used = nil
				case 1, 2:
					c.maxSize = new(fieldpod.Size(random.IntN(5)))
				case 3, 4, 5:
					c.queue(1 + random.Int64N(200))
				default:
					c.become(states[random.IntN(len(states))])
				}
				c.run(time.Duration(1+random.IntN(5)) * overdueCheck)
				require.LessOrEqual(t, len(c.pods()), 2)
			}
			c.wantOneRuntime()
		})
	}
}
