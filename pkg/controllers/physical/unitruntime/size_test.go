package unitruntime

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// switchover is enough time for a standby runtime to start and take over.
const switchover = 2 * time.Second

func newSizedCluster(t *testing.T, state v1alpha1.UnitState) *cluster {
	c := newCluster(t, state, "a")
	c.switchesOver = true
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

func (c *cluster) activeRuntimeSize() string {
	return podspec.SizeOf(c.pod(c.unit.Status.RuntimePodName)).String()
}

// refuseLarge refuses pods that are larger than the smallest size.
func (c *cluster) refuseLarge(refusal error) {
	c.host.PrependReactor("create", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
		pod := action.(clienttesting.CreateAction).GetObject().(*corev1.Pod)
		return podspec.SizeOf(pod) > podspec.Smallest, nil, refusal
	})
}

// Req: P-15
func TestRuntimeGrowsOnlyInIdle(t *testing.T) {
	for _, state := range isa88.States() {
		c := newSizedCluster(t, v1alpha1.UnitState(state))
		first := c.pods()[0]
		c.queue(100)
		c.run(switchover)
		c.wantOneRuntime()
		if state == isa88.Idle {
			assert.NotContains(t, c.sent, v1alpha1.ReasonPodTooSmall)
		} else {
			assert.Equal(t, first.UID, c.unit.Status.RuntimePodUID, state)
			assert.Contains(t, c.sent, "PodTooSmall Pod "+first.Name+" has size xs, but needs size l (250m CPU, 256Mi memory)", state)
			c.become(v1alpha1.UnitIdle)
			c.run(switchover)
		}
		assert.Equal(t, "l", c.activeRuntimeSize(), state)
	}
}

func TestEditsAroundABoundaryMoveOnce(t *testing.T) {
	c := newSizedCluster(t, v1alpha1.UnitIdle)
	var sizes []string
	for _, mib := range []int64{20, 21, 20, 21, 1} {
		c.queue(mib)
		c.run(switchover)
		sizes = append(sizes, c.activeRuntimeSize())
	}
	assert.Equal(t, []string{"xs", "s", "s", "s", "s"}, sizes)
}

// With a standby runtime, the device has too few connections. The path through the probe makes the config some bytes longer.
//
// Req: P-15, S-17
func TestStandbyGetsTheSizeOfItsOwnConfig(t *testing.T) {
	c := newSizedCluster(t, v1alpha1.UnitIdle)
	c.put(modbusModule("plc", "tcp://192.0.2.1:502", 2), controlModule("valve", "mixer", "plc"))
	c.queue(19)
	pad := func(bytes int) func(*v1alpha1.Unit) {
		return func(u *v1alpha1.Unit) { u.Spec.Publish.Tags = []string{strings.Repeat("x", bytes)} }
	}
	firstTooLarge := sort.Search(1<<18, func(bytes int) bool {
		padded := next(c.unit, pad(bytes))
		rendered, err := c.c.configOf(t.Context(), padded, nil, false)
		require.NoError(t, err)
		return loadOf(padded, rendered, nil).Size() > podspec.Smallest
	})
	require.Positive(t, firstTooLarge)
	c.edit(pad(firstTooLarge - 1))
	c.run(switchover)
	require.Equal(t, "xs", c.activeRuntimeSize())

	c.hang()
	c.become(v1alpha1.UnitHolding)
	c.run(quiet + 2*switchover)
	require.True(t, c.activeRuntimeResponds())
	assert.Equal(t, "s", c.activeRuntimeSize())
}

// Req: P-15, S-03
func TestStartCancelsOnlyStandbyWithoutNode(t *testing.T) {
	for want, beforeStart := range map[string]time.Duration{"xs": tick, "l": 2 * tick} {
		c := newSizedCluster(t, v1alpha1.UnitIdle)
		c.queue(100)
		c.run(beforeStart)
		require.Len(t, c.pods(), 2)
		c.become(v1alpha1.UnitRunning)
		c.settle("mixer")
		c.run(switchover)
		c.wantOneRuntime()
		assert.Equal(t, want, c.activeRuntimeSize())
	}
}

// Req: P-15, S-17
func TestSizeWithoutCapacityLeavesTheUnitARuntime(t *testing.T) {
	const noCapacity = "No node has capacity for size l (250m CPU, 256Mi memory)"
	t.Run("a hold does not wait for room", func(t *testing.T) {
		c := newSizedCluster(t, v1alpha1.UnitRunning)
		c.maxSize = new(podspec.Smallest)
		c.queue(100)
		c.hang()
		c.run(quiet + tick)
		c.become(v1alpha1.UnitStopping)
		c.run(2 * switchover)
		assert.True(t, c.activeRuntimeResponds())
		assert.Contains(t, c.sent, "PodTooSmall The pod starts with size xs. "+noCapacity)
	})
	t.Run("a runtime grows as far as it can, once", func(t *testing.T) {
		c := newSizedCluster(t, v1alpha1.UnitIdle)
		c.maxSize = new(podspec.Smallest + 2)
		c.queue(100)
		c.run(2 * switchover)
		assert.Equal(t, "m", c.activeRuntimeSize())
		active := c.unit.Status.RuntimePodUID
		c.run(2 * switchover)
		c.wantOneRuntime()
		assert.Equal(t, active, c.unit.Status.RuntimePodUID)
	})
	t.Run("a move keeps the previous size", func(t *testing.T) {
		c := newSizedCluster(t, v1alpha1.UnitIdle)
		c.queue(32)
		c.run(switchover)
		c.become(v1alpha1.UnitRunning)
		c.maxSize = new(podspec.Smallest)
		c.queue(100)
		c.c.Image = "unit-runtime:v2"
		c.run(2 * switchover)
		require.Len(t, c.pods(), 2, "the standby runtime waits for room")
		c.maxSize = new(podspec.Smallest + 1)
		c.run(switchover)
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
			c.run(quiet + switchover)
			assert.True(t, c.activeRuntimeResponds())
			assert.Contains(t, c.sent, refusal.Error())
		})
	}
}

// Req: I-05
func TestRequestsOfTheTemplateCauseNoMove(t *testing.T) {
	c := newSizedCluster(t, v1alpha1.UnitIdle)
	requests := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("70m"), corev1.ResourceMemory: resource.MustParse("90Mi")}
	c.c.Template.Spec.Containers = []corev1.Container{
		{Name: podspec.RuntimeContainerName, Resources: corev1.ResourceRequirements{Requests: requests}},
	}
	c.c.sizer = hostpods.NewSizer(c.c.objects, c.c.Template, c.clock)
	c.run(switchover)
	active := c.unit.Status.RuntimePodUID
	c.queue(100)
	c.run(switchover)
	assert.Equal(t, active, c.unit.Status.RuntimePodUID)
	assert.NotContains(t, c.sent, v1alpha1.ReasonPodTooSmall)
	assert.Equal(t, requests, c.pods()[0].Spec.Containers[0].Resources.Requests)
}

// Random edits, commands, losses and full nodes. Outside Idle, a runtime that responds is not replaced. A hold always gets a runtime.
//
// Req: P-15, S-03, S-17
func TestRandomGrowthEndsWithOneRuntime(t *testing.T) {
	states := []v1alpha1.UnitState{v1alpha1.UnitIdle, v1alpha1.UnitRunning, v1alpha1.UnitHolding, v1alpha1.UnitStopped}
	for seed := range testkit.Cases[uint64](2, 8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			c := newSizedCluster(t, v1alpha1.UnitIdle)
			c.host.PrependReactor("create", "pods", func(clienttesting.Action) (bool, runtime.Object, error) {
				assert.True(t, isIdle(c.unit) || c.hangs[c.unit.Status.RuntimePodUID], "new pod in state %s", c.unit.Status.State)
				return false, nil, nil
			})
			for range 30 {
				switch random.IntN(10) {
				case 0:
					c.hang()
					c.become(v1alpha1.UnitHolding)
					c.run(quiet + 2*switchover)
					require.True(t, c.activeRuntimeResponds())
					// Early standby runtimes have a quota.
					c.c.quota.used = nil
				case 1, 2:
					c.maxSize = new(podspec.Size(random.IntN(5)))
				case 3, 4, 5:
					c.queue(1 + random.Int64N(200))
				default:
					c.become(states[random.IntN(len(states))])
				}
				c.run(time.Duration(1+random.IntN(5)) * tick)
				require.LessOrEqual(t, len(c.pods()), 2)
			}
			c.maxSize = nil
			c.become(v1alpha1.UnitIdle)
			c.run(3 * switchover)
			c.wantOneRuntime()
			load := podspec.Load{QueueBytes: v1alpha1.PublishQueueBytes(c.unit.Spec.Publish.QueueSize)}
			assert.GreaterOrEqual(t, podspec.WantedSizeOf(c.pods()[0]), load.Size())
		})
	}
}
