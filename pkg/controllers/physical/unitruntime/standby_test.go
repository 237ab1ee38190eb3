package unitruntime

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// cluster is a plant with one Unit, a scheduler and kubelets. All of its nodes look healthy.
type cluster struct {
	*plant
	unit  *v1alpha1.Unit
	nodes []string
	// dead nodes run no pods. On the others a pod starts within startTime.
	dead      map[string]bool
	startTime time.Duration
	hangs     map[types.UID]bool
	heard     map[types.UID]time.Time
	// maxSize is the largest size for which the nodes have capacity, or nil.
	maxSize *podspec.Size
	// switchesOver lets a standby runtime take over from an active runtime that responds.
	switchesOver bool
	// sent has all Events.
	sent string
}

func newCluster(t *testing.T, state v1alpha1.UnitState, nodes ...string) *cluster {
	c := &cluster{plant: newPlant(t), unit: unitNamed("mixer"), nodes: nodes, startTime: time.Second}
	c.dead = map[string]bool{}
	c.hangs = map[types.UID]bool{}
	c.heard = map[types.UID]time.Time{}
	for _, name := range nodes {
		require.NoError(t, c.host.Tracker().Add(node(name, nil, corev1.ConditionTrue, begin())))
	}
	c.contact = func(contact *runtimelink.Contact) { contact.UnresponsiveFor = c.clock.Since(c.heard[contact.UID]) }
	c.unit.Status.State = state
	c.put(c.unit)
	c.run(2 * time.Second)
	return c
}

func (c *cluster) pods() []*corev1.Pod {
	c.refresh()
	return c.c.podsOf(work.Key(c.unit))
}

// schedule binds a pod to the first of the best nodes.
func (c *cluster) schedule(pod *corev1.Pod) {
	without := func(nodes []string, term corev1.NodeSelectorTerm) []string {
		return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool {
			return slices.ContainsFunc(term.MatchFields, func(r corev1.NodeSelectorRequirement) bool { return r.Values[0] == node })
		})
	}
	nodes := c.nodes
	if affinity := pod.Spec.Affinity; affinity != nil {
		if required := affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution; required != nil {
			nodes = without(nodes, required.NodeSelectorTerms[0])
		}
		nodes = append(without(nodes, affinity.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution[0].Preference), nodes...)
	}
	message := ""
	if c.maxSize != nil && podspec.SizeOf(pod) > *c.maxSize {
		nodes = nil
		message = "0/1 nodes are available: 1 Insufficient cpu."
	}
	if len(nodes) > 0 {
		pod.Spec.NodeName = nodes[0]
		pod.Status.Conditions = nil
		return
	}
	pod.Status.Conditions = []corev1.PodCondition{
		{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable, Message: message},
	}
}

func (c *cluster) activeRuntimeResponds() bool {
	return c.clock.Since(c.heard[c.unit.Status.RuntimePodUID]) <= quiet
}

func (c *cluster) activeRuntimeCreated() time.Time {
	return c.pod(c.unit.Status.RuntimePodName).CreationTimestamp.Time
}

func (c *cluster) run(duration time.Duration) {
	for range duration / tick {
		c.clock.Step(tick)
		for _, pod := range c.pods() {
			if pod.Spec.NodeName == "" {
				c.schedule(pod)
			}
			started := pod.Spec.NodeName != "" && c.clock.Since(pod.CreationTimestamp.Time) >= c.startTime
			if started && !c.dead[pod.Spec.NodeName] && !c.hangs[pod.UID] {
				pod.Status.Phase = corev1.PodRunning
				c.heard[pod.UID] = c.clock.Now()
				if !c.activeRuntimeResponds() || (c.switchesOver && pod.CreationTimestamp.After(c.activeRuntimeCreated())) {
					c.unit = c.runs(c.unit, pod)
				}
			}
			c.update(pod)
		}
		c.settle("mixer")
		c.sent += c.events()
	}
}

func (c *cluster) hang() { c.hangs[c.unit.Status.RuntimePodUID] = true }

func (c *cluster) wantOneRuntime() {
	c.t.Helper()
	pods := c.pods()
	require.True(c.t, c.activeRuntimeResponds(), "want one pod that responds")
	require.Len(c.t, pods, 1)
}

// Req: S-17
func TestOnlyUnitsThatHoldGetEarlyStandbys(t *testing.T) {
	holds := []isa88.State{
		isa88.Holding, isa88.Held, isa88.Stopping, isa88.Stopped, isa88.Aborting, isa88.Aborted, isa88.Completing, isa88.Complete,
	}
	for _, state := range isa88.States() {
		c := newCluster(t, v1alpha1.UnitState(state), "a")
		c.hang()
		c.run(5 * time.Second)
		assert.Equal(t, slices.Contains(holds, state), c.activeRuntimeResponds(), state)
	}
}

// Req: E-06
func TestConditionsAreUnmonitoredForFiveSeconds(t *testing.T) {
	for name, tc := range map[string]struct {
		state v1alpha1.UnitState
		spec  v1alpha1.UnitSpec
		early bool
	}{
		"interlock":    {v1alpha1.UnitRunning, v1alpha1.UnitSpec{Interlocks: []v1alpha1.Interlock{{Name: "overfill"}}}, true},
		"completeWhen": {v1alpha1.UnitStarting, v1alpha1.UnitSpec{CompleteWhen: &v1alpha1.CompleteWhen{}}, true},
		"at rest":      {v1alpha1.UnitIdle, v1alpha1.UnitSpec{Interlocks: []v1alpha1.Interlock{{Name: "overfill"}}}, false},
		"neither":      {v1alpha1.UnitRunning, v1alpha1.UnitSpec{}, false},
	} {
		c := newCluster(t, tc.state, "a")
		c.unit = c.unit.DeepCopy()
		c.unit.Spec.Interlocks = tc.spec.Interlocks
		c.unit.Spec.CompleteWhen = tc.spec.CompleteWhen
		c.put(c.unit)
		c.hang()
		c.run(5 * time.Second)
		assert.Len(t, c.pods(), 1, name)
		c.run(2 * time.Second)
		assert.Equal(t, tc.early, c.activeRuntimeResponds(), name)
	}
}

// Req: S-17
func TestStandbyFindsLivingNodeInTime(t *testing.T) {
	for _, tc := range []struct{ nodes, dead []string }{
		{[]string{"a", "b"}, []string{"a"}},
		{[]string{"a", "b"}, []string{"b"}},
		{[]string{"a", "b", "c"}, []string{"a", "b"}},
	} {
		t.Run(fmt.Sprint(tc), func(t *testing.T) {
			c := newCluster(t, v1alpha1.UnitHolding, tc.nodes...)
			c.hang()
			for _, node := range tc.dead {
				c.dead[node] = true
			}
			c.run(8 * time.Second)
			c.wantOneRuntime()
		})
	}
}

// Req: S-17
func TestSlowStandbyIsNotGivenUp(t *testing.T) {
	c := newCluster(t, v1alpha1.UnitHolding, "a", "b")
	c.startTime = 40 * time.Second
	c.hang()
	before := c.made
	c.run(44 * time.Second)
	c.wantOneRuntime()
	assert.Equal(t, 2, c.made-before)
}

// Req: S-03, S-17
//
//test:extended
func TestRandomLossesEndWithOneRuntime(t *testing.T) {
	for seed := range testkit.Cases[uint64](4, 20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			c := newCluster(t, v1alpha1.UnitHolding, []string{"a", "b", "c"}[:1+seed%3]...)
			for range 10 {
				pods := c.pods()
				require.LessOrEqual(t, len(pods), 3)
				switch pod := pods[random.IntN(len(pods))]; random.IntN(3) {
				case 0:
					c.hang()
				case 1:
					c.dead[pod.Spec.NodeName] = !c.dead[pod.Spec.NodeName]
				case 2:
					require.NoError(t, c.host.CoreV1().Pods(ns).Delete(t.Context(), pod.Name, metav1.DeleteOptions{}))
				}
				c.run(time.Duration(1+random.IntN(8)) * time.Second)
			}
			clear(c.dead)
			c.run(failover.ResponseTimeout + 5*time.Second)
			c.wantOneRuntime()
		})
	}
}

func TestRuntimesThatKeepHangingCauseFewPods(t *testing.T) {
	c := newCluster(t, v1alpha1.UnitHolding, "a")
	before := c.made
	for range 50 {
		c.hang()
		c.run(time.Second)
	}
	assert.Equal(t, unitQuota, c.made-before)
}

func TestQuotaReservesCapacityForUrgentHolds(t *testing.T) {
	var q quota
	for _, step := range []struct {
		namespace string
		state     v1alpha1.UnitState
		after     time.Duration
		want      int
	}{
		{"north", v1alpha1.UnitHeld, 0, settledQuota},
		{"north", v1alpha1.UnitHolding, 0, namespaceQuota - settledQuota},
		{"south", v1alpha1.UnitAborting, 0, namespaceQuota},
		{"north", v1alpha1.UnitStopping, quotaPeriod, namespaceQuota},
	} {
		have := 0
		for i := range 1000 {
			unit := unitNamed(fmt.Sprint(i))
			unit.Namespace = step.namespace
			unit.Status.State = step.state
			if now := begin().Add(step.after); q.allows(unit, now) {
				q.use(unit, now)
				have++
			}
		}
		assert.Equal(t, step.want, have, step)
	}
}
