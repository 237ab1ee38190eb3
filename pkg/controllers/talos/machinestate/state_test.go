package machinestate

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// Req: T-18a
func TestPhaseFollowsMachineFromInstallingToRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, newCluster(), worker(1, installing))
		w.node(1).Fail(machine.OpDial, nodeerror.Unreachable)
		w.run()
		w.pass(5 * time.Minute)
		w.expect(1, v1alpha1.ReasonUnreachable, v1alpha1.ReasonNotObserved)
		assert.Equal(t, v1alpha1.MachineInstalling, w.machine(1).Status.Phase)

		w.node(1).Recover(machine.OpDial).SetStatus(machine.Status{Stage: "booting", Unmet: []string{"services: kubelet"}})
		w.pass(lastRetry)
		w.expect(1, v1alpha1.ReasonNotRunning)
		w.node(1).SetStatus(machine.Status{Stage: "running", Unmet: []string{"nodeReady: no"}, TalosVersion: "v1.13.9"})
		w.pass(shortInterval)
		w.expect(1, v1alpha1.ReasonNotReady)
		w.node(1).SetStatus(machine.Status{Stage: "running", Ready: true, TalosVersion: "v1.13.9"})
		w.pass(longInterval)
		w.expect(1, v1alpha1.ReasonReady, v1alpha1.ReasonUpToDate, v1alpha1.ReasonAsSent, v1alpha1.ReasonNotRequired)
		status := w.machine(1).Status
		assert.Equal(t, v1alpha1.MachineRunning, status.Phase)
		assert.Equal(t, "v1.13.9", status.TalosVersion)

		w.expectEffects()
		// A reboot by a user changes only Ready. The phase stays Running.
		w.node(1).SetStatus(machine.Status{Stage: "rebooting"})
		w.pass(longInterval)
		w.expect(1, v1alpha1.ReasonNotRunning)
		assert.Equal(t, v1alpha1.MachineRunning, w.machine(1).Status.Phase)

		eventLines := strings.Join(w.events.Lines(), "\n")
		assert.Contains(t, eventLines, "Normal Ready")
		assert.NotContains(t, eventLines, "Unreachable")
	})
}

// Req: T-18a
func TestLongInstallationCountsAsFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, newCluster(), worker(1, installing))
		w.net.Put(target(1), nil)
		node := w.net
		w.run()
		w.pass(installTime - time.Minute)
		w.expect(1, v1alpha1.ReasonUnreachable)
		w.pass(3 * time.Minute)
		w.expect(1, v1alpha1.ReasonInstallTimedOut)
		assert.Equal(t, v1alpha1.MachineFailed, w.machine(1).Status.Phase)
		node.Node(target(1)).OfCluster(bundleOf(0)).SetHardware(maintenance.Hardware{UUID: name(1)}).
			SetConfiguration(renderFor(w.machine(1), newCluster(), bundleOf(0)).config)
		w.pass(lastRetry)
		w.expect(1, v1alpha1.ReasonReady)
		assert.Equal(t, v1alpha1.MachineRunning, w.machine(1).Status.Phase)
	})
}

// Req: T-09, T-18a
func TestSilentMachineIsAskedLessOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, newCluster(), worker(1))
		w.net.Put(target(1), nil)
		w.run()
		w.pass(2 * time.Minute)
		first := len(w.net.Dials())
		w.pass(time.Hour)
		rest := len(w.net.Dials()) - first
		assert.LessOrEqual(t, first, 10)
		assert.GreaterOrEqual(t, rest, 55)
		assert.LessOrEqual(t, rest, 62)
		assert.Len(t, w.api.Writes(), 1)
	})
}

// Req: T-18a
func TestUnchangedStatusIsNotWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), worker(1), controlPlane(2))
		w.pass(time.Minute)
		before := len(w.api.Writes())
		w.pass(time.Hour)
		assert.Len(t, w.api.Writes(), before)
		assert.Equal(t, 2, before)
		dials := len(w.net.Dials())
		assert.GreaterOrEqual(t, dials, 200)
		assert.LessOrEqual(t, dials, 260)
		w.expectEffects()
	})
}

// Req: T-12
func TestOnlyApprovedAndConfiguredMachinesAreChanged(t *testing.T) {
	for _, c := range []struct {
		name string
		edit func(*v1alpha1.TalosMachine)
	}{
		{"never approved", func(m *v1alpha1.TalosMachine) { m.Spec.Approved = nil }},
		{"un-approved", func(m *v1alpha1.TalosMachine) { m.Spec.Approved = ptr.To(false) }},
		{"rejected", func(m *v1alpha1.TalosMachine) { m.Spec.Rejected = &v1alpha1.MachineRejection{Reason: "no"} }},
		{"without a configuration", func(m *v1alpha1.TalosMachine) { m.Status.Configuration = nil }},
		{"being configured", func(m *v1alpha1.TalosMachine) { m.Status.Configuration.AppliedAt = nil }},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := start(t, newCluster(), worker(1, c.edit))
				w.pass(time.Hour)
				dials := w.net.Dials()
				writes := w.api.Writes()
				assert.Empty(t, dials)
				assert.Empty(t, writes)
				// Positive control: after the condition ends, the controller reads the machine.
				now := metav1.Now()
				w.edit(1, func(m *v1alpha1.TalosMachine) {
					m.Spec.Approved = ptr.To(true)
					m.Spec.Rejected = nil
				})
				w.editStatus(1, func(s *v1alpha1.TalosMachineStatus) {
					s.Configuration = &v1alpha1.MachineConfiguration{Hash: s.ConfigHash, AppliedAt: &now, BundleHash: bundleHash(0)}
				})
				w.settle()
				w.expect(1, v1alpha1.ReasonReady, v1alpha1.ReasonUpToDate)
			})
		})
	}
}

// Req: T-18a
func TestMachinesOfPausedClusterAreNotAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newCluster()
		cluster.Spec.Paused = true
		cluster.Spec.ConfigPatches = sysctl(1)
		w := start(t, cluster, worker(1))
		w.pass(time.Hour)
		w.expect(1, v1alpha1.ReasonPaused)
		assert.Empty(t, w.net.Dials())
		w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.Paused = false })
		w.settle()
		w.expect(1, v1alpha1.ReasonReady, v1alpha1.ReasonUpToDate)
		w.expectEffects("apply configuration NO_REBOOT 001")
	})
}

// Req: T-18
func TestAnotherMachineIsAskedOnlyForItsIdentity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, newCluster(), worker(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) }))
		w.node(1).SetHardware(maintenance.Hardware{UUID: name(2), Serial: "SN"})
		w.run()
		w.pass(10 * time.Minute)
		w.expect(1, v1alpha1.ReasonIdentityMismatch)
		status := w.machine(1).Status
		assert.True(t, meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionIdentityMismatch), status)
		assert.Equal(t, v1alpha1.MachineRunning, status.Phase)

		for _, call := range w.node(1).Calls() {
			assert.False(t, call.Op != machine.OpDial && call.Op != machine.OpIdentity, "%+v", call)
			assert.Equal(t, machine.RoleReader, call.Role)
		}
		w.node(1).SetHardware(maintenance.Hardware{UUID: name(1), Serial: "SN"})
		w.pass(longInterval)
		w.expect(1, v1alpha1.ReasonReady)
		assert.Nil(t, meta.FindStatusCondition(w.machine(1).Status.Conditions, v1alpha1.ConditionIdentityMismatch))
	})
}

// Another machine takes the address after the controller reads the status and before it sends the configuration.
// Req: T-18
func TestIdentityIsVerifiedOnTheSendingConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), worker(1))
		w.settle()
		// The fourth session from now sends the configuration. The first three read the status, read the configuration, and do the
		// dry run.
		identities := 0
		w.node(1).Before(machine.OpIdentity, func(context.Context, machinetest.Call) error {
			if identities++; identities == 4 {
				w.node(1).SetHardware(maintenance.Hardware{UUID: name(9), Serial: "SN"})
			}
			return nil
		})
		w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) })
		w.pass(10 * time.Minute)
		w.expectEffects()
		require.GreaterOrEqual(t, identities, 4, "the test did not replace the machine")
		require.Len(t, w.node(1).Calls(machine.OpTry), 1, "the test did not replace the machine")
	})
}

// Req: T-18
func TestMachineBackInMaintenanceHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, newCluster(), worker(1))
		w.node(1).Fail(machine.OpDial, nodeerror.InMaintenance)
		w.run()
		// The machine needs some time to leave maintenance mode.
		w.pass(maintenanceGrace - time.Second)
		w.expect(1, v1alpha1.ReasonLeavingMaintenance)
		w.pass(longInterval)
		w.expect(1, v1alpha1.ReasonBackInMaintenance)
		status := w.machine(1).Status
		back := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionBackInMaintenance)
		assert.Equal(t, v1alpha1.MachineFailed, status.Phase)
		require.NotNil(t, back)
		assert.Equal(t, yes, back.Status)
		assert.Equal(t, "AnswersInMaintenance", back.Reason)

		// Discovery has another message for the same condition. Neither replaces the other.
		w.editStatus(1, func(s *v1alpha1.TalosMachineStatus) {
			meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionBackInMaintenance).Message = "as discovery says"
		})
		writes := len(w.api.Writes())
		w.pass(time.Hour)
		assert.Len(t, w.api.Writes(), writes)

		w.node(1).Recover(machine.OpDial)
		w.pass(longInterval)
		w.expect(1, v1alpha1.ReasonReady)
		status = w.machine(1).Status
		assert.Equal(t, v1alpha1.MachineRunning, status.Phase)
		assert.Nil(t, meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionBackInMaintenance))
	})
}

// Req: T-18
func TestMachineHasTimeToLeaveMaintenance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, newCluster(), worker(1, installing))
		w.node(1).Fail(machine.OpDial, nodeerror.InMaintenance)
		w.run()
		w.pass(installTime - time.Minute)
		w.expect(1, v1alpha1.ReasonLeavingMaintenance)
		assert.Equal(t, v1alpha1.MachineInstalling, w.machine(1).Status.Phase)
		w.pass(2 * time.Minute)
		w.expect(1, v1alpha1.ReasonInstallationFailed)
	})
}

// If the controller reads the machine late, the condition Ready still has a reason from package machineconfiguration or from a
// missing bundle.
//
// Req: T-18
func TestInstallationFailsOnlyAfterAReboot(t *testing.T) {
	for _, last := range []string{"Applied", "AppliedUnconfirmed", "Adopted", "BundleNotFound", "BundleInvalid", "ClusterNotFound"} {
		t.Run(last, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := prepare(t, newCluster(), worker(1, installing, func(m *v1alpha1.TalosMachine) {
					m.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: no, Reason: last}}
				}))
				w.node(1).Fail(machine.OpDial, nodeerror.InMaintenance)
				w.pass(5 * time.Minute)
				w.run()
				w.pass(longInterval)
				w.expect(1, v1alpha1.ReasonLeavingMaintenance)
			})
		})
	}
}

// Req: T-18
func TestLostNetworkIsNoFailedInstallation(t *testing.T) {
	fingerprint := func(text string) string {
		sum := sha256.Sum256([]byte(text))
		return base64.StdEncoding.EncodeToString(sum[:])
	}
	for _, tc := range []struct {
		name, fingerprint string
		want              string
	}{
		{"same start", "first", v1alpha1.ReasonLeavingMaintenance},
		{"restarted", "second", v1alpha1.ReasonInstallationFailed},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := prepare(t, newCluster(), worker(1, installing, func(m *v1alpha1.TalosMachine) {
					m.Status.Configuration.Fingerprint = fingerprint("first")
				}))
				w.node(1).Fail(machine.OpDial, nodeerror.Unreachable)
				w.run()
				w.pass(2 * time.Minute)
				w.expect(1, v1alpha1.ReasonUnreachable)
				w.node(1).Before(machine.OpDial, func(_ context.Context, call machinetest.Call) error {
					return &nodeerror.Error{
						Class:       nodeerror.InMaintenance,
						Address:     call.Address,
						Op:          string(machine.OpDial),
						Fingerprint: fingerprint(tc.fingerprint),
					}
				})
				w.pass(longInterval)
				w.expect(1, tc.want)
			})
		})
	}
}

// Req: T-18
func TestFailedInstallationNamesProbableCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newCluster()
		cluster.Spec.InstallImage = "registry.example/installer:v1.13.9"
		w := prepare(t, cluster, worker(1, installing))
		w.node(1).Fail(machine.OpDial, nodeerror.Unreachable)
		w.run()
		w.pass(2 * time.Minute)
		w.node(1).Fail(machine.OpDial, nodeerror.InMaintenance)
		w.pass(longInterval)
		for range 2 {
			w.expect(1, v1alpha1.ReasonInstallationFailed)
			status := w.machine(1).Status
			ready := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionReady)
			assert.Contains(t, ready.Message, "installer image registry.example/installer:v1.13.9")
			// A user can approve it again, like a wiped machine.
			assert.Equal(t, v1alpha1.MachineFailed, status.Phase)
			assert.True(t, meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionBackInMaintenance), status)
			w.pass(time.Hour)
		}
	})
}

// Req: T-18
func TestAnotherMachineInMaintenanceIsRecognized(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pending := worker(2, func(m *v1alpha1.TalosMachine) {
			m.Spec.Approved = nil
			m.Spec.Endpoint = address(3)
			m.Status = v1alpha1.TalosMachineStatus{Phase: v1alpha1.MachinePending, ObservedEndpoint: address(1)}
		})
		w := prepare(t, newCluster(), worker(1), pending)
		w.node(1).Fail(machine.OpDial, nodeerror.InMaintenance)
		w.run()
		w.pass(10 * time.Minute)
		w.expect(1, v1alpha1.ReasonAnotherMachine)
		assert.Equal(t, v1alpha1.MachineRunning, w.machine(1).Status.Phase)
	})
}

// Req: T-06, T-18a
func TestUpdatesGoOnlyToSpecEndpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := worker(1, func(m *v1alpha1.TalosMachine) {
			m.Spec.Network = &v1alpha1.MachineNetwork{Links: []v1alpha1.MachineLinkConfig{
				{PermanentMAC: "b4:45:06:00:00:01", Addresses: []string{"198.51.100.7/24"}},
			}}
		})
		m.Status.ConfigHash = renderFor(m, newCluster(), bundleOf(0)).hash
		w := prepare(t, newCluster(), m)
		node := w.node(1)
		w.net.Put("198.51.100.7:50000", node)
		w.net.Put(target(1), nil)
		w.run()
		w.settle()
		w.expect(1, v1alpha1.ReasonReady, v1alpha1.ReasonUpToDate, v1alpha1.ReasonAsSent)
		w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) })
		w.pass(10 * time.Minute)
		w.expect(1, v1alpha1.ReasonReady, v1alpha1.ReasonAnswersElsewhere)
		w.expectEffects()
		assert.Empty(t, node.Calls(machine.OpTry))

		w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.Endpoint = "198.51.100.7" })
		w.settle()
		w.expectEffects("apply configuration NO_REBOOT 001")
	})
}

// Req: T-15, T-18a
func TestDriftIsReportedButNotCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), controlPlane(1))
		w.settle()
		w.expect(1, v1alpha1.ReasonAsSent)
		running, _ := w.node(1).Configuration()
		token := bundleOf(0).TrustdInfo.Token
		changed := strings.Replace(string(running), "machine:\n", "# by hand\nmachine:\n    sysctls:\n        vm.swappiness: \"7\"\n", 1)
		changed = strings.ReplaceAll(changed, token, "abcdef.0123456789abcdef")
		require.Contains(t, string(running), token, "the test did not change the configuration")

		w.node(1).SetConfiguration([]byte(changed))
		w.pass(time.Hour)
		w.expect(1, v1alpha1.ReasonChangedOnTheMachine, v1alpha1.ReasonDriftNotAccepted)
		w.expectEffects()
		message := meta.FindStatusCondition(w.machine(1).Status.Conditions, v1alpha1.ConditionDrifted).Message
		assert.Contains(t, message, "machine.sysctls.vm.swappiness, machine.token")
		assert.NotContains(t, message, "7")
		assert.NotContains(t, message, token)
		assert.NotContains(t, message, "0123456789abcdef")
		assert.LessOrEqual(t, len(message), notice.Max)

		// A different format of the same configuration is no drift.
		w.node(1).SetConfiguration([]byte("# a comment\n" + string(running)))
		w.pass(longInterval)
		w.expect(1, v1alpha1.ReasonAsSent)
	})
}

// Req: T-16
func TestInvalidBundlePreventsDialing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, newCluster(), worker(1))
		require.NoError(t, w.host.CoreV1().Secrets(own).Delete(context.Background(), "c-bundle", metav1.DeleteOptions{}))
		w.run()
		w.pass(time.Minute)
		w.expect(1, "BundleNotFound")
		assert.Empty(t, w.net.Dials())
	})
}

// Req: T-15, T-18a
func TestRotatedBundlePreventsUpdates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), worker(1))
		w.settle()
		secret, err := w.host.CoreV1().Secrets(own).Get(context.Background(), "c-bundle", metav1.GetOptions{})
		require.NoError(t, err)

		secret.Data["bundle"] = bundleYAML(1)
		_, err = w.host.CoreV1().Secrets(own).Update(context.Background(), secret, metav1.UpdateOptions{})
		require.NoError(t, err)
		// A rotation can replace all secrets of the bundle except the CA that the sessions need.
		for _, trusting := range []bool{false, true} {
			if trusting {
				w.node(1).OfCluster(nil)
			}
			w.pass(2 * longInterval)
			w.expect(1, v1alpha1.ReasonBundleRotated)
		}
		w.expect(1, v1alpha1.ReasonReady)
		w.expectEffects()
	})
}

// A control plane stays in stage booting until etcd runs. It counts as running before that.
func TestControlPlaneWaitingForEtcdIsRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newCluster()
		cluster.Status.Bootstrap = nil
		w := prepare(t, cluster, controlPlane(1, installing), worker(2, installing))
		for n := 1; n <= 2; n++ {
			w.node(n).SetEtcd().SetStatus(machine.Status{Stage: "booting", Unmet: []string{"services: etcd"}})
		}
		w.run()
		w.settle()
		w.expect(1, v1alpha1.ReasonAwaitingBootstrap)
		w.expect(2, v1alpha1.ReasonNotRunning)
		is := w.machine(1).Status.Phase
		other := w.machine(2).Status.Phase
		assert.Equal(t, v1alpha1.MachineRunning, is)
		assert.Equal(t, v1alpha1.MachineInstalling, other)
	})
}

// Req: T-18a
func TestDecideDoesNotChangeItsInput(t *testing.T) {
	m := worker(1, func(m *v1alpha1.TalosMachine) {
		m.Status.Update = &v1alpha1.MachineUpdate{Hash: "x", IntendedAt: ptr.To(metav1.NewTime(time.Unix(1, 0)))}
	})
	p := pictureOf(m, newCluster())
	before := m.DeepCopy()
	first, step := decide(p)
	testkit.Equal(t, before, m)
	second, secondStep := decide(p)
	testkit.Equal(t, first, second)
	assert.Equal(t, step, secondStep)
}
