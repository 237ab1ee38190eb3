package unitruntime

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// upgrade is a plant whose server has a new image for the runtime of the Unit mixer. That runtime cannot reach its broker.
type upgrade struct {
	*plant
	old *corev1.Pod
}

func newUpgrade(t *testing.T) upgrade {
	p := newPlant(t, node("edge-1", nil, corev1.ConditionTrue, begin()), node("edge-2", nil, corev1.ConditionTrue, begin()))
	mixer := unitNamed("mixer")
	p.put(mixer)
	p.settle("mixer")
	u := upgrade{p, p.pod("unit-runtime-mixer")}
	p.runs(mixer, u.old)
	u.old.Spec.NodeName = "edge-1"
	u.old.Status.Phase = corev1.PodRunning
	p.update(u.old)
	u.set(v1alpha1.ConditionRuntimeReady, metav1.ConditionTrue, v1alpha1.ReasonAsExpected)
	u.set(v1alpha1.ConditionPublishing, metav1.ConditionFalse, v1alpha1.ReasonBrokerUnreachable)
	p.c.Image = "unit-runtime:v2"
	return u
}

func (u upgrade) mixer() *v1alpha1.Unit { return u.known["units"]["mixer"].(*v1alpha1.Unit) }

func (u upgrade) edit(change func(*v1alpha1.Unit)) { u.put(next(u.mixer(), change)) }

func (u upgrade) set(kind string, status metav1.ConditionStatus, reason string) {
	condition := metav1.Condition{Type: kind, Status: status, Reason: reason, LastTransitionTime: metav1.NewTime(u.clock.Now())}
	u.edit(func(unit *v1alpha1.Unit) { meta.SetStatusCondition(&unit.Status.Conditions, condition) })
}

// movesAfter reports whether a standby runtime starts after some time.
func (u upgrade) movesAfter(d time.Duration) bool {
	u.clock.Step(d)
	writes := u.settle("mixer")
	require.NotContains(u.t, writes, "delete pod "+u.old.Name)
	return slices.Contains(writes, "create pod "+podspec.StandbyName("mixer", u.old.UID))
}

// Req: R-02
func TestUpgradeWaitsAnHourWithoutSlot(t *testing.T) {
	u := newUpgrade(t)
	require.True(t, u.c.tryAcquireSlot(u.mixer()))
	assert.False(t, u.movesAfter(0))
	probe := types.NamespacedName{Namespace: ns, Name: "network-io-probe"}
	assert.True(t, u.c.Rollout.Begin("probe", probe), "the probe must not wait for the runtime")
	u.c.Rollout.End("probe", probe)
	deployed, _ := u.deployed("mixer")
	assert.Empty(t, deployed, "the Unit must stay Ready")

	// A broker that returns only briefly does not prolong the wait.
	for range 59 {
		u.set(v1alpha1.ConditionPublishing, metav1.ConditionTrue, v1alpha1.ReasonBrokerConnected)
		require.False(t, u.movesAfter(time.Second))
		u.set(v1alpha1.ConditionPublishing, metav1.ConditionFalse, v1alpha1.ReasonBrokerUnreachable)
		require.False(t, u.movesAfter(59*time.Second))
	}
	again, err := u.c.reconcile(t.Context(), work.Key(u.mixer()))
	require.NoError(t, err)
	assert.Equal(t, work.After(time.Minute), again)
	assert.True(t, u.movesAfter(time.Minute))
}

// Req: R-02
func TestUpgradeWaitsForTheReplay(t *testing.T) {
	u := newUpgrade(t)
	assert.False(t, u.movesAfter(10*time.Minute))
	before := relevantStatusOf(u.mixer())
	u.set(v1alpha1.ConditionPublishing, metav1.ConditionTrue, v1alpha1.ReasonBrokerConnected)
	assert.NotEqual(t, before, relevantStatusOf(u.mixer()), "the change must wake the controller")
	assert.False(t, u.movesAfter(replayTime-time.Second))
	assert.True(t, u.movesAfter(time.Second))
}

// Req: R-02
func TestNoOtherMoveWaitsForTheBroker(t *testing.T) {
	for name, change := range map[string]func(upgrade){
		"no spec.publish": func(u upgrade) {
			u.edit(func(unit *v1alpha1.Unit) {
				meta.RemoveStatusCondition(&unit.Status.Conditions, v1alpha1.ConditionPublishing)
			})
		},
		"state unknown": func(u upgrade) {
			u.set(v1alpha1.ConditionPublishing, metav1.ConditionUnknown, v1alpha1.ReasonBrokerConnecting)
		},
		"image too old for spec.publish": func(u upgrade) {
			u.set(v1alpha1.ConditionPublishing, metav1.ConditionFalse, v1alpha1.ReasonRuntimeConfigRefused)
		},
		"image too old for the config": func(u upgrade) {
			u.set(v1alpha1.ConditionRuntimeReady, metav1.ConditionFalse, v1alpha1.ReasonRuntimeConfigRefused)
		},
		"another nodeSelector": func(u upgrade) {
			u.edit(func(unit *v1alpha1.Unit) { unit.Spec.NodeSelector = map[string]string{"zone": "b"} })
		},
		"other settings with the same image": func(u upgrade) {
			u.c.Image = "unit-runtime:v1"
			u.old.Annotations[podspec.SpecHashAnnotation] = "of another template"
			u.update(u.old)
		},
		"node drained": func(u upgrade) {
			cordoned := node("edge-1", nil, corev1.ConditionTrue, begin())
			cordoned.Spec.Unschedulable = true
			_, err := u.host.CoreV1().Nodes().Update(u.t.Context(), cordoned, metav1.UpdateOptions{})
			require.NoError(u.t, err)
		},
		"pod deleted by a user": func(u upgrade) {
			u.old.DeletionTimestamp = &metav1.Time{Time: u.clock.Now()}
			u.update(u.old)
		},
		"runtime unresponsive": func(u upgrade) { u.unresponsiveFor = time.Minute },
	} {
		t.Run(name, func(t *testing.T) {
			u := newUpgrade(t)
			require.False(t, u.movesAfter(time.Minute))
			change(u)
			assert.Contains(t, u.settle("mixer"), "create pod "+podspec.StandbyName("mixer", u.old.UID))
		})
	}
}
