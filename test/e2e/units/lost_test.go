//go:build extended

package units

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// replaceLimit is the time until a failed runtime is replaced. The cluster needs 20 s of it to notice a failed node.
const replaceLimit = 2 * time.Minute

// waitForNewRuntime waits until a Unit has a new runtime that is in contact.
func (s site) waitForNewRuntime(t *testing.T, unit string, previous *corev1.Pod) *v1alpha1.Unit {
	t.Helper()
	return harness.GetUntil(t, replaceLimit, unit, s.units().Get, func(u *v1alpha1.Unit) string {
		if u.Status.RuntimePodUID == previous.UID || u.Status.RuntimePodUID == "" ||
			condition(u.Status.Conditions, "RuntimeReady") != "True AsExpected" {
			return "has no other runtime that answers"
		}
		return ""
	})
}

// waitForHoldCause waits until a Unit is held for a cause with an object, and with a word in its message.
func (s site) waitForHoldCause(t *testing.T, limit time.Duration, unit string, cause v1alpha1.HoldCause, object, word string) {
	t.Helper()
	harness.GetUntil(t, limit, unit, s.units().Get, func(u *v1alpha1.Unit) string {
		return testkit.Unless(hasCause(u.Status.Hold, cause, object, word), "is not held by %s %s with %q", cause, object, word)
	})
}

// freeze stops a pod's process without ending it. The pod's node has no kubelet that could restart it.
func freeze(t *testing.T, pod *corev1.Pod) {
	t.Helper()
	pid := pidOf(t, pod)
	require.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))
	t.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGCONT) })
}

// Req: S-03, S-11. The kubelet of the only node stops, and its containers continue. Two runtimes do not respond: the server shows by a
// standby runtime that it has seen the failed node. Responsive pods are unchanged.
func TestHealthyPodsSurviveLossOfKubelet(t *testing.T) {
	pool := map[string]string{"pool": "silent"}
	require.NoError(t, env.Cluster.AddNode(t.Context(), "silent-1", pool))
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1, func(spec *v1alpha1.IOModuleSpec) { spec.ProbePlacement = &v1alpha1.ProbePlacement{NodeSelector: pool} })
	spec := v1alpha1.UnitSpec{NodeSelector: pool, UnknownHoldAfter: &scalar.Duration{Duration: 10 * time.Second}}
	s.addUnit(t, "well", spec, outputTag("speed", "pump", speed, "5"))
	s.addUnit(t, "stuck", spec, outputTag("valve", "pump", valve, "7"))
	// A Unit that holds gets its standby runtime before the server sees the failed node.
	s.addUnit(t, "idle", spec, readOnlyTag("temperature", "pump", temperature))
	s.ready(t, "idle")
	for _, unit := range []string{"well", "stuck"} {
		s.ready(t, unit)
		s.run(t, unit, v1alpha1.CommandStart)
	}
	env.MustKubectl(t, "", "taint", "node", "silent-1", "test.fieldplane.dev/full=:NoSchedule")
	t.Parallel()

	answering := []*corev1.Pod{
		s.runtimePod(t, "well"), s.pod(t, s.waitForModule(t, settleLimit, "pump", v1alpha1.ModuleOnline).Status.ProbePodName),
	}
	stuck := s.runtimePod(t, "stuck")
	idle := s.runtimePod(t, "idle")
	require.NoError(t, env.Cluster.LoseNode("silent-1"))
	freeze(t, idle)
	freeze(t, stuck)
	s.waitForHoldCause(t, replaceLimit, "stuck", v1alpha1.HoldCauseSystem, v1alpha1.ObjectRuntime, "")
	harness.Within(replaceLimit).Until(t, func() string {
		_, err := env.Host().CoreV1().Pods(s.name).Get(t.Context(), podspec.StandbyName("idle", idle.UID), metav1.GetOptions{})
		if err != nil {
			return "the runtime that does not answer has no standby runtime: " + err.Error()
		}
		return ""
	})

	for _, before := range answering {
		now := s.pod(t, before.Name)
		assert.Equal(t, before.UID, now.UID, before.Name)
		assert.Nil(t, now.DeletionTimestamp)
	}
	s.set(t, "well", "speed", "1300")
	unit := s.unit(t, "well")
	assert.Equal(t, v1alpha1.UnitRunning, unit.Status.State,
		"the Unit whose runtime answers is %s: %+v", unit.Status.State, unit.Status.Hold)
}

// Req: S-03. A finalizer keeps the pod of the runtime.
func TestRuntimeIsReplacedWhileOldPodTerminates(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	pump := newDevice(t, 1)
	other := newDevice(t, 1)
	s.addModule(t, "pump", pump, 1)
	s.addModule(t, "valve", other, 1)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, outputTag("speed", "pump", speed, "5"), outputTag("valve", "valve", valve, "7"))
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	s.set(t, "mixing", "valve", "50")

	pods := env.Host().CoreV1().Pods(s.name)
	previous := s.runtimePod(t, "mixing")
	finalizers := func(names string) {
		_, err := pods.Patch(t.Context(), previous.Name, types.MergePatchType, []byte(`{"metadata":{"finalizers":[`+names+`]}}`),
			metav1.PatchOptions{})
		require.NoError(t, err)
	}
	finalizers(`"test.fieldplane.dev/stuck"`)
	require.NoError(t, pods.Delete(t.Context(), previous.Name, metav1.DeleteOptions{}))
	unit := s.waitForNewRuntime(t, "mixing", previous)
	assert.Equal(t, v1alpha1.UnitRunning, unit.Status.State, unit.Status.Hold)
	assert.NotEqual(t, previous.Name, unit.Status.RuntimePodName)
	s.set(t, "mixing", "valve", "60")
	pump.cut(t, "closed")
	s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)
	assert.Equal(t, []string{"3=50", "3=60", "3=7"}, other.written(1))
	finalizers("")
}
