package machinestate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// byHand has a VIP, another CNI and a password, like a configuration that a user has made with talosctl.
const byHand = `machine:
  network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 192.0.2.100}}]}
  registries: {config: {r.example: {auth: {username: u, password: hunter2}}}}
cluster: {network: {cni: {name: none}}}`

// changeByHand makes a node run its configuration with another patch, and returns that configuration.
func (w *fixture) changeByHand(n int, patch string) []byte {
	w.t.Helper()
	m := w.machine(n)
	m.Spec.ConfigPatches = append(m.Spec.ConfigPatches, v1alpha1.ConfigPatch{Inline: patch})
	config := renderFor(m, newCluster(), bundleOf(0)).config
	require.NotEmpty(w.t, config)
	w.node(n).SetConfiguration(config)
	return config
}

func label(m *v1alpha1.TalosMachine) { m.Spec.NodeLabels = map[string]string{"line": "a"} }

// published returns all texts that viewers can read about a machine.
func (w *fixture) published(n int) string {
	w.t.Helper()
	object, err := json.Marshal(w.machine(n))
	require.NoError(w.t, err)
	return string(object) + strings.Join(w.events.Lines(), "\n")
}

// Req: L-09
func TestDriftedMachineGetsNothingUntilAccepted(t *testing.T) {
	for _, reboot := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := start(t, newCluster(), controlPlane(1))
			w.node(1).NeedsReboot(func([]byte, []byte) bool { return reboot })
			w.changeByHand(1, byHand)
			w.pass(longInterval)
			// This acceptance is for another difference than the one with the label.
			stale := w.machine(1).Status.Drift
			w.edit(1, func(m *v1alpha1.TalosMachine) {
				label(m)
				m.Spec.AcceptedDrift = stale
			})
			w.pass(10 * time.Minute)
			w.expect(1, v1alpha1.ReasonChangedOnTheMachine, v1alpha1.ReasonDriftNotAccepted)
			assert.Empty(t, w.node(1).Calls(machine.OpTry, machine.OpApply))
			assert.Contains(t, w.published(1), "machine.registries.config.r.example.auth.password")
			assert.NotContains(t, w.published(1), "hunter2")
			assert.NotContains(t, w.published(1), "192.0.2.100")

			w.acceptDrift(1)
			w.pass(longInterval)
			if reboot {
				w.askReboot(1)
				w.pass(longInterval)
			}
			w.expect(1, v1alpha1.ReasonAsSent, v1alpha1.ReasonUpToDate)
			assert.True(t, w.running(1))
			assert.Empty(t, w.machine(1).Status.Drift)
		})
	}
}

// Req: L-09
func TestAcceptanceOfDriftIsValidOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), controlPlane(1))
		w.changeByHand(1, byHand)
		w.pass(longInterval)
		w.acceptDrift(1)
		w.pass(time.Second)
		require.True(t, w.running(1))

		w.changeByHand(1, byHand)
		w.pass(10 * time.Minute)
		w.expect(1, v1alpha1.ReasonDriftNotAccepted)
		assert.Len(t, w.effects(), 1)
		w.acceptDrift(1)
		w.pass(longInterval)
		assert.True(t, w.running(1))
	})
}

// Req: L-09
func TestStagedConfigurationIsDrift(t *testing.T) {
	for _, edit := range []func(*v1alpha1.TalosMachine){func(*v1alpha1.TalosMachine) {}, label} {
		synctest.Test(t, func(t *testing.T) {
			w := start(t, newCluster(), worker(1))
			session, err := w.net.Dial(t.Context(), target(1), machine.Access{Bundle: bundleOf(0), Role: machine.RoleAdmin})
			require.NoError(t, err)
			other := worker(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(7) })
			_, err = session.Apply(t.Context(), renderFor(other, newCluster(), bundleOf(0)).config, machine.ModeStaged, false)
			require.NoError(t, errors.Join(err, session.Close()))
			w.edit(1, edit)
			w.pass(5 * time.Minute)
			w.expect(1, v1alpha1.ReasonChangedOnTheMachine, v1alpha1.ReasonDriftNotAccepted)
			assert.Contains(t, w.published(1), "machine.sysctls.vm.swappiness")
			w.expectEffects("apply configuration STAGED 001")

			w.acceptDrift(1)
			w.pass(longInterval)
			w.expect(1, v1alpha1.ReasonAsSent, v1alpha1.ReasonUpToDate)
			_, staged := w.node(1).Configuration()
			assert.Nil(t, staged)
			assert.True(t, w.running(1))
		})
	}
}

// Req: L-09
func TestChangeJustBeforeSendingIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), controlPlane(1))
		w.node(1).After(machine.OpTry, func(context.Context, machinetest.Call) error {
			w.changeByHand(1, byHand)
			return nil
		})
		w.edit(1, label)
		w.pass(10 * time.Minute)
		w.expect(1, v1alpha1.ReasonDriftNotAccepted)
		w.expectEffects()
	})
}

// Req: L-05, L-09
func TestPatchFromSecretEndsDrift(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), controlPlane(1), worker(2))
		before := w.changeByHand(1, byHand)
		w.editCluster(func(c *v1alpha1.TalosCluster) {
			c.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{
				SecretRef:       &v1alpha1.SecretKeyReference{Name: "patches", Key: "a"},
				MachineSelector: &metav1.LabelSelector{MatchLabels: map[string]string{"vip": "yes"}},
			}}
		})
		w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.NodeLabels = map[string]string{"vip": "yes"} })
		w.settle()
		w.expect(1, v1alpha1.ReasonRenderFailed)
		w.expect(2, v1alpha1.ReasonUpToDate)

		secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "patches"}, Data: map[string][]byte{"a": []byte(byHand)}}
		_, err := w.host.CoreV1().Secrets(own).Create(t.Context(), secret, metav1.CreateOptions{})
		require.NoError(t, err)
		w.pass(longInterval)
		assert.Contains(t, w.published(1), "needs the label "+bundle.ClusterLabel)

		secret.Labels = map[string]string{bundle.ClusterLabel: namespace + ".c"}
		_, err = w.host.CoreV1().Secrets(own).Update(t.Context(), secret, metav1.UpdateOptions{})
		require.NoError(t, err)
		w.pass(longInterval)
		w.expect(1, v1alpha1.ReasonAsSent, v1alpha1.ReasonUpToDate)
		w.expectEffects()

		w.edit(1, label)
		w.pass(longInterval)
		after, _ := w.node(1).Configuration()
		changed, err := setting.ChangedPaths(before, after)
		require.NoError(t, err)
		assert.Equal(t, []string{"machine.nodeLabels.line"}, changed)
		assert.NotContains(t, w.published(1), "hunter2")
	})
}

// Req: L-09
func TestAcceptedDriftCannotMoveTheNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), controlPlane(1))
		w.changeByHand(1, "cluster: {network: {serviceSubnets: [10.200.0.0/16]}}")
		w.pass(longInterval)
		w.acceptDrift(1)
		w.pass(10 * time.Minute)
		w.expect(1, v1alpha1.ReasonNetworkChanged)
		assert.Equal(t, []string{"10.200.0.0/16"}, w.machine(1).Status.ClusterNetwork.ServiceSubnets)
		w.expectEffects()
	})
}

// Req: L-09
func TestVersionWithoutImagesIsNotSent(t *testing.T) {
	for _, section := range []string{"apiServer", "controllerManager", "scheduler"} {
		synctest.Test(t, func(t *testing.T) {
			w := start(t, newCluster(), controlPlane(1))
			w.node(1).SetMissingImages("r.example/image:v1.36.33")
			choose := func(version string) {
				w.edit(1, func(m *v1alpha1.TalosMachine) {
					m.Spec.ConfigPatches = []v1alpha1.ConfigPatch{
						{Inline: fmt.Sprintf("cluster: {%s: {image: 'r.example/image:%s'}}", section, version)},
					}
				})
				w.pass(2 * time.Minute)
			}
			choose("v1.36.33")
			w.expect(1, v1alpha1.ReasonImagePullFailed)
			w.expectEffects()

			choose("v1.36.3")
			w.expect(1, v1alpha1.ReasonUpToDate)
			assert.Contains(t, fmt.Sprint(*w.machine(1).Status.Components), "v1.36.3")
		})
	}
}

// Req: L-09
func TestMachinesThatOneMistakeBrokeAreRepaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, newCluster(), worker(1), controlPlane(2), controlPlane(3), worker(4))
		var order []int
		for n := 1; n <= 4; n++ {
			w.node(n).SetStatus(machine.Status{Stage: "running"}).After(machine.OpApply, func(context.Context, machinetest.Call) error {
				order = append(order, n)
				w.node(n).SetStatus(machine.Status{Stage: "running", Ready: true})
				return nil
			})
		}
		w.run()
		w.settle()
		w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.ConfigPatches = sysctl(1) })
		w.pass(10 * time.Minute)
		w.stop()
		require.Len(t, order, 4)
		assert.ElementsMatch(t, []int{2, 3}, order[:2])
	})
}

// Req: L-09
func TestUpToDateShowsOnlyWhatIsObserved(t *testing.T) {
	schematic := strings.Repeat("a", 64)
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), worker(1))
		for _, tc := range []struct{ version, schematic, want string }{
			{"v1.13.9", schematic, v1alpha1.ReasonTalosDiffers},
			{"v1.13.10", strings.Repeat("b", 64), v1alpha1.ReasonTalosDiffers},
			{"v1.13.10", schematic, v1alpha1.ReasonUpToDate},
		} {
			w.node(1).SetStatus(machine.Status{Stage: "running", Ready: true, TalosVersion: tc.version, Schematic: tc.schematic})
			w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.InstallImage = "r.example/installer/" + schematic + ":v1.13.10" })
			w.pass(2 * longInterval)
			w.expect(1, tc.want)
		}

		w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.Paused = true })
		w.settle()
		w.expect(1, v1alpha1.ReasonNotObserved, v1alpha1.ReasonUnreadable)
		w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.Paused = false })
		w.settle()
		w.expect(1, v1alpha1.ReasonUpToDate, v1alpha1.ReasonAsSent)
		w.node(1).Fail(machine.OpDial, nodeerror.Unreachable)
		w.pass(longInterval)
		w.expect(1, v1alpha1.ReasonUnreachable, v1alpha1.ReasonNotObserved, v1alpha1.ReasonUnreadable)
	})
}

// Req: L-03
func TestRebootWaitsForTheDrain(t *testing.T) {
	for _, op := range []*v1alpha1.MachineOperation{
		nil,
		{Type: v1alpha1.OperationReboot, Step: v1alpha1.StepWaiting},
		{Type: v1alpha1.OperationReboot, Step: v1alpha1.StepDraining},
		{Type: v1alpha1.OperationReboot, Step: v1alpha1.StepFailed},
		{Type: v1alpha1.OperationUpgrade, Step: v1alpha1.StepRebooting},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := start(t, controlPlanes(3)...)
			w.node(1).NeedsReboot(needsReboot)
			w.edit(1, label)
			w.settle()
			w.editStatus(1, func(s *v1alpha1.TalosMachineStatus) {
				s.Reboot = &v1alpha1.MachineRebootStatus{RequestedAt: new(metav1.Now()), Hash: s.Update.Hash}
				s.Operation = op
			})
			w.pass(time.Minute)
			w.expect(1, v1alpha1.ReasonWaitingForDrain)
			w.expectEffects()

			w.editStatus(1, func(s *v1alpha1.TalosMachineStatus) { s.Operation = drained() })
			w.pass(shortInterval)
			assert.Equal(t, 1, w.node(1).Boots())
		})
	}
}

// controlPlanes returns a cluster with control planes that have the numbers from 1.
func controlPlanes(count int) []runtime.Object {
	objects := []runtime.Object{newCluster()}
	for n := 1; n <= count; n++ {
		objects = append(objects, controlPlane(n))
	}
	return objects
}

// Req: L-09
func TestControlPlaneWithBrokenEtcdIsRepaired(t *testing.T) {
	for _, tc := range []struct {
		name    string
		members int
		// silent is the number of control planes whose etcd does not answer.
		silent        int
		ready, reboot bool
		want          bool
	}{
		{name: "only member", members: 1, silent: 1, want: true},
		{name: "only member, with a reboot", members: 1, silent: 1, reboot: true, want: true},
		{name: "one of three, with a reboot", members: 3, silent: 1, reboot: true, want: true},
		{name: "another member is silent too", members: 3, silent: 2, reboot: true},
		{name: "the machine is ready", members: 3, silent: 1, ready: true, reboot: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			const workerNumber = 9
			w := start(t, append(controlPlanes(tc.members), worker(workerNumber))...)
			for n := 1; n <= tc.silent; n++ {
				w.node(n).Fail(machine.OpEtcdMembers, nodeerror.Unreachable)
			}
			w.node(1).SetStatus(machine.Status{Stage: "running", Ready: tc.ready})
			w.node(1).NeedsReboot(func([]byte, []byte) bool { return tc.reboot })
			// A worker is not ready without an API server.
			w.node(workerNumber).SetStatus(machine.Status{Stage: "running", Ready: tc.members > 1})
			w.edit(1, label)
			w.pass(longInterval)
			if tc.reboot {
				w.askReboot(1)
			}
			w.pass(5 * time.Minute)
			assert.Equal(t, tc.want, w.running(1), tc.name)
		})
	}
}

// Req: L-09
func TestRepeatedRebootRequestIsCheckedAgain(t *testing.T) {
	for name, meanwhile := range map[string]func(*fixture){
		"another member fails": func(w *fixture) { w.node(2).Fail(machine.OpDial, nodeerror.Unreachable) },
		"the machine drifts":   func(w *fixture) { w.changeByHand(1, byHand) },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := start(t, controlPlanes(3)...)
			w.node(1).NeedsReboot(needsReboot).Fail(machine.OpReboot, nodeerror.Busy)
			w.edit(1, label)
			w.settle()
			w.askReboot(1)
			w.pass(time.Minute)
			require.Len(t, w.node(1).Calls(machine.OpReboot), 1)

			meanwhile(w)
			w.node(1).Recover(machine.OpReboot)
			w.pass(2 * rebootTime)
			assert.Zero(t, w.node(1).Boots(), name)
		})
	}
}
