//go:build extended

package units

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// away is the time without a server.
const away = 15 * time.Second

// Two Units run while the server is unavailable. Unit "lost" loses a device, Unit "well" does not.
//
// Req: P-16, P-16b, A-06
func TestRuntimeHoldsWithoutServerAfterDeviceLoss(t *testing.T) {
	for _, test := range []struct {
		name string
		end  func(*testing.T)
	}{
		{"the server is stopped", func(t *testing.T) {
			assert.Zero(t, env.Installation.Stop(t.Context()))
		}},
		{"the server is killed", func(*testing.T) { env.Installation.Kill() }},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSite(t)
			pump := newDevice(t, 1)
			other := newDevice(t, 1, 2)
			s.addModule(t, "pump", pump, 1)
			s.addModule(t, "valve", other, 1)
			s.addModule(t, "tank", other, 2)
			s.addUnit(t, "lost", v1alpha1.UnitSpec{}, outputTag("speed", "pump", speed, "5"), outputTag("valve", "valve", valve, "7"))
			s.addUnit(t, "well", v1alpha1.UnitSpec{}, outputTag("valve", "tank", valve, "9"))
			for _, unit := range []string{"lost", "well"} {
				s.ready(t, unit)
				s.run(t, unit, v1alpha1.CommandStart)
				s.set(t, unit, "valve", "50")
			}
			s.set(t, "lost", "speed", "1200")
			well := harness.RecordObject[*v1alpha1.Unit](t, "well", s.units().Watch)
			// Wait until the runtimes have measured their devices and received another desired state.
			time.Sleep(3 * runtimeapi.KeepAlive)
			pods := map[string]*corev1.Pod{}
			for _, unit := range []string{"lost", "well"} {
				pods[unit] = s.runtimePod(t, unit)
			}

			ended := time.Now()
			test.end(t)
			gone := time.Now()
			pump.cut(t, "silent")
			var held time.Time
			harness.Within(runtimeapi.ContactTimeout+faultLimit+settleLimit).Until(t, func() string {
				writes := other.Unit(1).Writes()
				if last := writes[len(writes)-1]; !slices.Equal(last.Values, []uint16{7}) {
					return fmt.Sprintf("the other device was written %q", other.written(1))
				}
				held = writes[len(writes)-1].At
				return ""
			})
			t.Logf("server gone and device cut -> safe value in the other device %v", held.Sub(gone).Round(time.Millisecond))
			assert.LessOrEqual(t, held.Sub(gone), runtimeapi.ContactTimeout+faultLimit)
			// The runtime counts from the last report that the server has confirmed, which is less than a lease before its end.
			assert.GreaterOrEqual(t, held.Sub(ended), runtimeapi.ContactTimeout-runtimeapi.Lease)
			// The runtime restarts, and must still know that it holds.
			require.NoError(t, syscall.Kill(pidOf(t, pods["lost"]), syscall.SIGKILL))
			time.Sleep(time.Until(gone.Add(away)))
			assert.Equal(t, []string{"3=50"}, other.written(2))

			back := time.Now()
			require.NoError(t, env.Installation.StartServer(t.Context()))
			require.NoError(t, env.Installation.WaitAvailable(t.Context()))
			unit := harness.GetUntil(t, contactLimit, "lost", s.units().Get, func(u *v1alpha1.Unit) string {
				if u.Status.State != v1alpha1.UnitHeld {
					return "is " + string(u.Status.State)
				}
				if !hasCause(u.Status.Hold, v1alpha1.HoldCauseDevice, "pump", "") {
					return "is not held by the pump"
				}
				return ""
			})
			t.Logf("server started -> seen Held %v, by %+v", time.Since(back).Round(time.Millisecond), unit.Status.Hold)
			hold := unit.Status.Hold
			assert.Equal(t, v1alpha1.UnitRunning, hold.PreviousState)
			assert.Equal(t, []string{"pump"}, hold.Modules())
			s.waitForModule(t, settleLimit, "pump", v1alpha1.ModuleFault)
			have := other.written(1)
			assert.False(t, slices.ContainsFunc(have[1:], func(line string) bool { return line != "3=7" }),
				"the other device was written %q", have)

			// The other Unit keeps running and accepts writes.
			s.waitForConditions(t, contactLimit, "well", "RuntimeReady True AsExpected", "EquipmentHealthy True AsExpected")
			assert.Equal(t, []v1alpha1.UnitState{v1alpha1.UnitRunning}, states(well.All()))
			assert.Equal(t, []string{"3=50"}, other.written(2))
			s.set(t, "well", "valve", "60")
			assert.Equal(t, []string{"3=50", "3=60"}, other.written(2))
			for unit, before := range pods {
				assert.Equal(t, before.UID, s.pod(t, before.Name).UID, "the runtime of %s was recreated", unit)
			}

			// After a restart by the operator, the runtime no longer holds.
			pump.heal(t)
			s.ready(t, "lost")
			have = pump.written(1)
			require.GreaterOrEqual(t, len(have), 2)
			assert.False(t, slices.ContainsFunc(have[1:], func(line string) bool { return line != "2=5" }), "%q", have)
			s.run(t, "lost", v1alpha1.CommandRestart)
			s.set(t, "lost", "valve", "60")
			time.Sleep(2 * time.Second)
			assert.Equal(t, v1alpha1.UnitRunning, s.unit(t, "lost").Status.State)
		})
	}
}

// runtimePod returns the pod of a Unit's runtime. Its name changes when another runtime takes over.
func (s site) runtimePod(t *testing.T, unit string) *corev1.Pod {
	t.Helper()
	return s.pod(t, s.unit(t, unit).Status.RuntimePodName)
}

// pod returns a pod that must exist.
func (s site) pod(t *testing.T, name string) *corev1.Pod {
	t.Helper()
	pod, err := env.Host().CoreV1().Pods(s.name).Get(t.Context(), name, metav1.GetOptions{})
	require.NoError(t, err)
	return pod
}

// A server without these controllers stores the Fault, but does not act on it. This extends the moment between Fault and HOLD.
//
// Req: P-16, A-06
func TestServerKilledBeforeHoldHoldsAfterRestart(t *testing.T) {
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, outputTag("speed", "pump", speed, "5"))
	// This Unit has no runtime, so only the stored Fault can hold it.
	s.addUnit(t, "bare", v1alpha1.UnitSpec{NodeSelector: map[string]string{"nowhere": "true"}},
		readOnlyTag("temperature", "pump", temperature))
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	require.NoError(t, s.override(t, "bare", v1alpha1.CommandStart))

	env.Installation.Kill()
	require.NoError(t, env.Installation.StartServer(t.Context(), "--controllers=*,-unit,-iomodule"))
	require.NoError(t, env.Installation.WaitAvailable(t.Context()))
	d.cut(t, "silent")
	server, err := versioned.NewForConfig(env.ServerConfig())
	require.NoError(t, err)
	harness.Within(settleLimit).Until(t, func() string {
		m, err := s.modules().Get(t.Context(), "pump", metav1.GetOptions{})
		require.NoError(t, err)
		at := metav1.Now()
		m.Status.State = v1alpha1.ModuleFault
		m.Status.Reason = "Timeout"
		m.Status.LastTransitionTime = &at
		meta.RemoveStatusCondition(&m.Status.Conditions, "Ready")
		if _, err := server.PhysicalV1alpha1().IOModules(s.name).UpdateStatus(t.Context(), m, metav1.UpdateOptions{}); err != nil {
			return err.Error()
		}
		return ""
	})
	stored := time.Now()
	s.waitForState(t, settleLimit, "bare", v1alpha1.UnitRunning)
	env.Installation.Kill()

	require.NoError(t, env.Installation.StartServer(t.Context()))
	require.NoError(t, env.Installation.WaitAvailable(t.Context()))
	bare := s.waitForState(t, settleLimit, "bare", v1alpha1.UnitHolding)
	t.Logf("Fault stored -> Holding seen %v, after a kill and a start of the server", time.Since(stored).Round(time.Millisecond))
	hold := bare.Status.Hold
	expectDeviceHold(t, hold, "pump", "Fault")
	assert.Equal(t, v1alpha1.UnitRunning, hold.PreviousState)
	mixing := s.waitForState(t, contactLimit, "mixing", v1alpha1.UnitHeld)
	hold = mixing.Status.Hold
	assert.True(t, hasCause(hold, v1alpha1.HoldCauseDevice, "pump", ""), "the hold is %+v", hold)
	assert.Len(t, waitForEvents(t, s.name, "bare", corev1.EventTypeWarning, "Held"), 1, "unexpected Events")
}
