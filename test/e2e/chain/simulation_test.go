//go:build extended

package chain

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// staleAfter is the time without a heartbeat after which a simulation is Offline.
const staleAfter = 30 * time.Second

func (s site) addSimulated(t *testing.T, name, controller string) {
	t.Helper()
	_, err := s.modules.Create(t.Context(), &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: v1alpha1.IOModuleSpec{
			Protocol: v1alpha1.ProtocolSimulation, ControllerRef: &v1alpha1.ControllerReference{Name: controller},
			Channels: []v1alpha1.Channel{{Name: "level", Address: "level", DataType: v1alpha1.DataTypeFloat32}},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
}

// sendHeartbeat sets a Controller's lastAlive, like a simulator.
func (s site) sendHeartbeat(t *testing.T, name string, at time.Time) {
	t.Helper()
	require.Empty(t, s.trySendHeartbeat(t, name, at))
}

func (s site) trySendHeartbeat(t *testing.T, name string, at time.Time) string {
	t.Helper()
	_, err := s.client.PhysicalV1alpha1().Controllers(s.name).Patch(t.Context(), name, types.MergePatchType,
		fmt.Appendf(nil, `{"status":{"lastAlive":%q}}`, at.UTC().Format(time.RFC3339)), metav1.PatchOptions{}, "status")
	if err != nil {
		return err.Error()
	}
	return ""
}

func simulation(mode v1alpha1.HeartbeatMode) v1alpha1.ControllerSpec {
	return v1alpha1.ControllerSpec{Simulation: true, Heartbeat: mode}
}

// Req: P-05
func TestSimulationStaysOnlineAfterServerRestart(t *testing.T) {
	s := newSite(t)
	s.addController(t, "line", simulation(v1alpha1.HeartbeatExternal))
	s.addController(t, "managed", simulation(""))
	s.addSimulated(t, "level", "line")
	s.addSimulated(t, "flow", "managed")
	s.waitForState(t, onlineLimit, "flow", v1alpha1.ModuleOnline, "ControllerAlive")
	s.sendHeartbeat(t, "line", time.Now().Add(-staleAfter/2))
	s.waitForState(t, onlineLimit, "level", v1alpha1.ModuleOnline, "ControllerAlive")

	env.Installation.Kill()
	killed := time.Now()
	require.NoError(t, env.Installation.StartServer(t.Context()))
	require.NoError(t, env.Installation.WaitAvailable(t.Context()))
	level := s.recordStates(t, "level")
	flow := s.recordStates(t, "flow")
	// From here on, the test only waits, so others can run in parallel.
	t.Parallel()

	offline := s.waitForState(t, staleAfter+onlineLimit, "level", v1alpha1.ModuleOffline, "ControllerUnresponsive").Status
	// The stored time is in full seconds.
	assert.GreaterOrEqual(t, offline.LastTransitionTime.Sub(killed), staleAfter-time.Second)
	level.expectLines(t, "Online ControllerAlive", "Offline ControllerUnresponsive")
	flow.expectLines(t, "Online ControllerAlive")
}

// Req: P-02, P-05, P-07
func TestSimulationFollowsHeartbeatOfController(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*testing.T, site){
		"Managed: the server beats, at most once in 10 s, until it is suspended": func(t *testing.T, s site) {
			beats := record(t, "line", s.client.PhysicalV1alpha1().Controllers(s.name).Watch, func(c *v1alpha1.Controller) string {
				if c.Status.LastAlive == nil {
					return "never"
				}
				return c.Status.LastAlive.UTC().Format(time.RFC3339)
			})
			s.addController(t, "line", simulation(""))
			s.addSimulated(t, "level", "line")
			online := s.waitForState(t, onlineLimit, "level", v1alpha1.ModuleOnline, "ControllerAlive")
			module := online.Status
			assert.Equal(t, "True AsExpected", condition(module.Conditions, "ControllerFound"), "a simulation that lives")
			assert.Empty(t, module.ProbePodName, "a simulation that lives")
			assert.Equal(t, v1alpha1.HealthNormal, module.Health, "a simulation that lives")
			assert.EqualValues(t, 1, *module.ChannelCount, "a simulation that lives")
			assert.Empty(t, s.probePods(t), "a simulation has probes")
			states := s.recordStates(t, "level")
			time.Sleep(staleAfter)
			after, err := s.modules.Get(t.Context(), "level", metav1.GetOptions{})
			require.NoError(t, err)
			assert.Equal(t, online.ResourceVersion, after.ResourceVersion)
			s.changeController(t, "line", func(spec *v1alpha1.ControllerSpec) { spec.Heartbeat = v1alpha1.HeartbeatSuspended })
			s.waitForState(t, staleAfter+onlineLimit, "level", v1alpha1.ModuleOffline, "ControllerUnresponsive")
			s.changeController(t, "line", func(spec *v1alpha1.ControllerSpec) { spec.Heartbeat = v1alpha1.HeartbeatManaged })
			s.waitForState(t, onlineLimit, "level", v1alpha1.ModuleOnline, "ControllerAlive")
			states.expectLines(t, "Online ControllerAlive", "Offline ControllerUnresponsive", "Online ControllerAlive")

			var last time.Time
			seen := 0
			for _, line := range beats() {
				at, err := time.Parse(time.RFC3339, line)
				if err != nil {
					continue
				}
				if seen++; seen > 1 {
					assert.GreaterOrEqual(t, at.Sub(last), 10*time.Second, "two beats within 10 s")
				}
				last = at
			}
			assert.GreaterOrEqual(t, seen, 4)
		},
		"External: a simulator beats": func(t *testing.T, s site) {
			s.addSimulated(t, "level", "line")
			absent := s.waitForState(t, onlineLimit, "level", v1alpha1.ModuleUnknown, "ControllerNotFound").Status
			assert.Equal(t, "False ControllerNotFound", condition(absent.Conditions, "ControllerFound"))
			s.addController(t, "line", simulation(v1alpha1.HeartbeatExternal))
			s.waitForState(t, onlineLimit, "level", v1alpha1.ModuleUnknown, "NeverSeen")
			simulator := s
			simulator.client = bind(t, s.name, "simulator."+s.name, "fieldplane-simulator")
			harness.Within(onlineLimit).Until(t, func() string {
				// A new role takes effect after a moment.
				return simulator.trySendHeartbeat(t, "line", time.Now())
			})
			s.waitForState(t, onlineLimit, "level", v1alpha1.ModuleOnline, "ControllerAlive")
			_, err := simulator.client.PhysicalV1alpha1().Controllers(s.name).Patch(t.Context(), "line", types.MergePatchType,
				[]byte(`{"spec":{"heartbeat":"Managed"}}`), metav1.PatchOptions{})
			assert.True(t, apierrors.IsForbidden(err), "a simulator may change the specification: %v", err)
			// The simulator stops. The server must not send heartbeats instead.
			s.waitForState(t, staleAfter+onlineLimit, "level", v1alpha1.ModuleOffline, "ControllerUnresponsive")
			s.sendHeartbeat(t, "line", time.Now())
			s.waitForState(t, onlineLimit, "level", v1alpha1.ModuleOnline, "ControllerAlive")
			require.NoError(t, s.client.PhysicalV1alpha1().Controllers(s.name).Delete(t.Context(), "line", metav1.DeleteOptions{}))
			s.waitForState(t, onlineLimit, "level", v1alpha1.ModuleUnknown, "ControllerNotFound")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newSite(t))
		})
	}
}
