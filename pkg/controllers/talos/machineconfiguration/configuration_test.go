package machineconfiguration

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// Req: T-12
func TestOtherMachinesAreNotChanged(t *testing.T) {
	data := bundleYAML(t)
	for name, edit := range map[string]func(*v1alpha1.TalosMachine){
		"never approved":     func(m *v1alpha1.TalosMachine) { m.Spec.Approved = nil },
		"approval withdrawn": func(m *v1alpha1.TalosMachine) { m.Spec.Approved = new(false) },
		"rejected":           func(m *v1alpha1.TalosMachine) { m.Spec.Rejected = &v1alpha1.MachineRejection{Reason: "no"} },
		"being deleted":      func(m *v1alpha1.TalosMachine) { m.DeletionTimestamp = &metav1.Time{Time: time.Now()} },
		"already configured": func(m *v1alpha1.TalosMachine) {
			m.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: &metav1.Time{Time: time.Now()}}
		},
		"never approved, no role": func(m *v1alpha1.TalosMachine) {
			m.Spec.Approved = nil
			m.Spec.Role = ""
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode()
				w := start(t, n, cluster(), machine(edit), secret(data))
				w.pass(10 * time.Minute)
				assert.Zero(t, n.dialed())
				assert.Empty(t, w.api.Calls())
				assert.Empty(t, w.host.Actions())
				assert.Empty(t, w.events.Lines())
			})
		})
	}
}

// Req: T-15, T-18, A-06
func TestApprovedMachineIsConfiguredOnce(t *testing.T) {
	data := bundleYAML(t)
	for _, role := range []v1alpha1.MachineRole{v1alpha1.RoleWorker, v1alpha1.RoleControlPlane} {
		t.Run(string(role), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode()
				n.warnings = []string{"mind the gap"}
				w := start(t, n, cluster(), secret(data), machine(func(m *v1alpha1.TalosMachine) {
					m.Spec.Role = role
					m.Spec.Trust = v1alpha1.NewFingerprintTrust(consoleFingerprint)
				}))
				var recorded v1alpha1.TalosMachineStatus
				n.set(func(n *node) { n.onApply = func() { recorded = w.machine().Status } })
				w.pass(time.Hour)
				w.expectSends(1)
				w.expect(v1alpha1.ReasonApplied)
				sum := sha256.Sum256(n.sent[0])
				hash := hex.EncodeToString(sum[:])
				c := recorded.Configuration
				require.NotNil(t, c)
				assert.Equal(t, hash, c.Hash)
				assert.Equal(t, endpoint, c.Endpoint)
				assert.Equal(t, consoleFingerprint, c.Fingerprint)
				assert.Equal(t, inventory.Describe(n.hardware), recorded.Hardware, "the approval takes its disk from it before the request")
				assert.NotNil(t, c.IntendedAt)
				require.Nil(t, c.AppliedAt)
				assert.Equal(t, v1alpha1.MachineConfiguring, recorded.Phase)
				status := w.machine().Status
				c = status.Configuration
				require.NotNil(t, c)
				assert.NotNil(t, c.AppliedAt)
				assert.Equal(t, hash, c.Hash)
				assert.Equal(t, hash, status.ConfigHash)
				assert.Equal(t, 1, n.dials, "want identity and configuration on one connection")
				assert.Equal(t, 1, n.reads)
				provider, err := configloader.NewFromBytes(n.sent[0])
				require.NoError(t, err)
				assert.Equal(t, string(role), provider.Machine().Type().String())
				eventLines := w.events.Lines()
				require.Len(t, eventLines, 1)
				assert.True(t, strings.HasPrefix(eventLines[0], "TalosMachine site-a/"+uuid+" Normal Applied: "), eventLines)
				assert.Contains(t, eventLines[0], "mind the gap")
			})
		})
	}
}

func TestFirstConfigurationRecordsTaintsOfWorkers(t *testing.T) {
	data := bundleYAML(t)
	for name, test := range map[string]struct {
		role       v1alpha1.MachineRole
		conditions []metav1.Condition
		want       []string
	}{
		"worker":        {role: v1alpha1.RoleWorker, want: []string{"line"}},
		"control plane": {role: v1alpha1.RoleControlPlane},
		"wiped worker":  {role: v1alpha1.RoleWorker, conditions: []metav1.Condition{{Type: v1alpha1.ConditionTaintsApplied}}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := start(t, newNode(), cluster(), secret(data), machine(func(m *v1alpha1.TalosMachine) {
					m.Spec.Role = test.role
					m.Spec.Trust = v1alpha1.NewFingerprintTrust(consoleFingerprint)
					m.Spec.NodeTaints = []v1alpha1.NodeTaint{{Key: "line", Effect: v1alpha1.TaintNoSchedule}}
					m.Status.Conditions = test.conditions
				}))
				w.pass(time.Minute)
				w.expectSends(1)
				assert.Equal(t, test.want, w.machine().Status.ManagedTaints)
			})
		})
	}
}

// Req: T-15
func TestPatchInSecretReachesTheMachine(t *testing.T) {
	data := bundleYAML(t)
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		withPatch := secret(data, func(s *corev1.Secret) { s.Data["patch"] = []byte("machine: {env: {TOKEN: hunter2}}") })
		w := start(t, n, cluster(), withPatch, machine(func(m *v1alpha1.TalosMachine) {
			m.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{SecretRef: &v1alpha1.SecretKeyReference{Name: withPatch.Name, Key: "patch"}}}
		}))
		w.settle()
		require.Equal(t, 1, n.sends())
		assert.Contains(t, string(n.sent[0]), "TOKEN: hunter2")
	})
}

// Admission sees neither a later edit of the Secret, nor the medium of a machine that is approved before its discovery.
//
// Req: L-13
func TestPassphraseForStateIsNotSent(t *testing.T) {
	data := bundleYAML(t)
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		withPatch := secret(data, func(s *corev1.Secret) {
			s.Data["patch"] = []byte("machine: {systemDiskEncryption: {state: {provider: luks2, keys: [{static: {passphrase: hunter2}}]}}}")
		})
		w := start(t, n, cluster(), withPatch, machine(func(m *v1alpha1.TalosMachine) {
			m.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{SecretRef: &v1alpha1.SecretKeyReference{Name: withPatch.Name, Key: "patch"}}}
		}))
		w.pass(10 * time.Minute)
		w.expect(v1alpha1.ReasonRenderFailed)
		w.expectSends(0)
		failed := meta.FindStatusCondition(w.machine().Status.Conditions, v1alpha1.ConditionRenderFailed)
		assert.Contains(t, failed.Message, "STATE must not have a static key")
	})
}

// Req: T-11
func TestMissingRoleCausesRenderFailed(t *testing.T) {
	data := bundleYAML(t)
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		w := start(t, n, cluster(), secret(data), machine(func(m *v1alpha1.TalosMachine) { m.Spec.Role = "" }))
		w.pass(10 * time.Minute)
		w.expect(v1alpha1.ReasonRenderFailed)
		c := meta.FindStatusCondition(w.machine().Status.Conditions, v1alpha1.ConditionRenderFailed)
		require.NotNil(t, c)
		assert.Equal(t, "render: machine role is not set", c.Message)
		assert.Zero(t, n.dialed())
		assert.Len(t, w.api.Writes(), 1)
		w.edit(func(m *v1alpha1.TalosMachine) { m.Spec.Role = v1alpha1.RoleWorker })
		w.settle()
		w.expect(v1alpha1.ReasonApplied)
		w.expectSends(1)
	})
}

// Req: T-16
func TestBundleMustBelongToCluster(t *testing.T) {
	data := bundleYAML(t)
	for _, c := range []struct {
		name   string
		secret *corev1.Secret
		want   string
	}{
		{"no Secret", secret(data, func(s *corev1.Secret) { s.Name = "another" }), v1alpha1.ReasonBundleNotFound},
		{"Secret in the namespace of the cluster", secret(data, func(s *corev1.Secret) { s.Namespace = namespace }),
			v1alpha1.ReasonBundleNotFound},
		{"no label", secret(data, func(s *corev1.Secret) { s.Labels = nil }), v1alpha1.ReasonBundleNotForThisCluster},
		{"label of another cluster", secret(data, func(s *corev1.Secret) { s.Labels[bundle.ClusterLabel] = "site-b.c" }),
			v1alpha1.ReasonBundleNotForThisCluster},
		{"label of another cluster, no bundle", secret(nil, func(s *corev1.Secret) { s.Labels[bundle.ClusterLabel] = "site-b.c" }),
			v1alpha1.ReasonBundleNotForThisCluster},
		{"no key", secret(data, func(s *corev1.Secret) { s.Data = map[string][]byte{"other": data} }), v1alpha1.ReasonBundleInvalid},
		{"no YAML", secret([]byte("{")), v1alpha1.ReasonBundleInvalid},
		{"half a bundle", secret(data[:len(data)/2]), v1alpha1.ReasonBundleInvalid},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode()
				w := start(t, n, cluster(), machine(), c.secret)
				w.pass(time.Minute)
				w.expect(c.want)
				w.expectSends(0)
				assert.Zero(t, n.dialed())
				for _, action := range w.host.Actions() {
					assert.Equal(t, own, action.GetNamespace())
					assert.Equal(t, "get", action.GetVerb())
				}
				// A user corrects the Secret.
				right := secret(data)
				if _, err := w.host.CoreV1().Secrets(own).Update(context.Background(), right, metav1.UpdateOptions{}); err != nil {
					_, err := w.host.CoreV1().Secrets(own).Create(context.Background(), right, metav1.CreateOptions{})
					require.NoError(t, err)
				}
				w.pass(pollInterval + time.Second)
				w.expect(v1alpha1.ReasonApplied)
			})
		})
	}
}

// Req: T-06, T-18
func TestOnlyApprovedMachineGetsConfiguration(t *testing.T) {
	approvedDisk := &v1alpha1.MachineDisk{Path: "/dev/sda", SizeBytes: 4e12, Model: "ST4000NM", Serial: "S-A"}
	data := bundleYAML(t)
	none := func(*v1alpha1.TalosMachine) {}
	controlPlane := func(m *v1alpha1.TalosMachine) { m.Spec.Role = v1alpha1.RoleControlPlane }
	for _, c := range []struct {
		name string
		edit func(*v1alpha1.TalosMachine)
		node func(*node)
		want string
	}{
		{"another UUID", none, func(n *node) { n.hardware.UUID = "0c1d2e3f-8899-4aab-bccd-ddeeff001122" }, v1alpha1.ReasonIdentityMismatch},
		{"another serial", none, func(n *node) { n.hardware.Serial = "SN-2-X" }, v1alpha1.ReasonIdentityMismatch},
		{"no serial", none, func(n *node) { n.hardware.Serial = "" }, v1alpha1.ReasonIdentityMismatch},
		{"missing MAC address", none, func(n *node) { n.hardware.Links = n.hardware.Links[:1] }, v1alpha1.ReasonIdentityMismatch},
		{"no identity", none, func(n *node) { n.hardware = maintenance.Hardware{} }, v1alpha1.ReasonIdentityMismatch},
		{"no system information", none, func(n *node) { n.readErr = maintenanceError(nodeerror.IdentityAbsent, "read identity") },
			v1alpha1.ReasonNodeError},
		{"no machine", none, func(n *node) { n.dialErr = maintenanceError(nodeerror.Unreachable, "dial") }, v1alpha1.ReasonUnreachable},
		{"unknown error", none, func(n *node) { n.dialErr = fmt.Errorf("boom") }, v1alpha1.ReasonUnreachable},
		{"not Talos", none, func(n *node) { n.dialErr = maintenanceError(nodeerror.NotTalos, "dial") }, v1alpha1.ReasonNodeError},
		{"machine already configured", none, func(n *node) { n.readErr = maintenanceError(nodeerror.NotInMaintenance, "read identity") },
			v1alpha1.ReasonNotInMaintenance},
		{"machine error", none, func(n *node) { n.readErr = maintenanceError(nodeerror.NodeError, "read identity") },
			v1alpha1.ReasonNodeError},
		{"installation in progress", none, func(n *node) { n.hardware.Stage = "installing" }, v1alpha1.ReasonMachineBusy},
		{"no endpoint", func(m *v1alpha1.TalosMachine) { m.Spec.Endpoint = "" }, func(*node) {}, v1alpha1.ReasonEndpointInvalid},
		{"host name as endpoint", func(m *v1alpha1.TalosMachine) { m.Spec.Endpoint = "node.example" }, func(*node) {},
			v1alpha1.ReasonEndpointInvalid},
		{"another fingerprint", func(m *v1alpha1.TalosMachine) { m.Spec.Trust = v1alpha1.NewFingerprintTrust(otherPrint) }, func(*node) {},
			v1alpha1.ReasonFingerprintMismatch},
		{"invalid fingerprint", func(m *v1alpha1.TalosMachine) { m.Spec.Trust = v1alpha1.NewFingerprintTrust("yes") }, func(*node) {},
			v1alpha1.ReasonFingerprintMismatch},
		{
			"mode Adopt in maintenance mode",
			func(m *v1alpha1.TalosMachine) { m.Spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustAdopt} },
			func(*node) {}, v1alpha1.ReasonFingerprintMismatch,
		},
		{"control plane without a fingerprint", controlPlane, func(*node) {}, v1alpha1.ReasonFingerprintRequired},
		{"no disks", none, func(n *node) { n.hardware.Disks = nil }, v1alpha1.ReasonInstallDiskNotFound},
		{"no such disk", none, func(n *node) { n.hardware.Disks[0].DevPath = "/dev/sdc" }, v1alpha1.ReasonInstallDiskNotFound},
		{"second matching disk, not listed in the object", func(m *v1alpha1.TalosMachine) {
			m.Spec.Install = &v1alpha1.MachineInstall{DiskSelector: &v1alpha1.DiskSelector{Type: v1alpha1.DiskTypeHDD}}
		}, func(n *node) {
			for i := range 64 {
				n.hardware.Disks = append(n.hardware.Disks, maintenance.Disk{DevPath: fmt.Sprintf("/dev/sdb%03d", i), Transport: "sata"})
			}
			n.hardware.Disks = append(n.hardware.Disks, maintenance.Disk{DevPath: "/dev/sdz", Transport: "sata", Rotational: true})
		}, v1alpha1.ReasonInstallDiskNotFound},
		{"two disks that match the selector", func(m *v1alpha1.TalosMachine) {
			m.Spec.Install = &v1alpha1.MachineInstall{DiskSelector: &v1alpha1.DiskSelector{Type: v1alpha1.DiskTypeHDD}}
		}, func(n *node) { n.hardware.Disks[1].Rotational = true }, v1alpha1.ReasonInstallDiskNotFound},
		{"different disk at the approved path", func(m *v1alpha1.TalosMachine) {
			m.Status.Approval = &v1alpha1.MachineApproval{InstallDisk: approvedDisk}
		}, func(n *node) { n.hardware.Disks[0].Serial = "S-C" }, v1alpha1.ReasonInstallDiskChanged},
		{"larger disk with the approved identifier", func(m *v1alpha1.TalosMachine) {
			m.Status.Approval = &v1alpha1.MachineApproval{InstallDisk: approvedDisk}
		}, func(n *node) { n.hardware.Disks[0].SizeBytes *= 2 }, v1alpha1.ReasonInstallDiskChanged},
		{"two disks for a role", func(m *v1alpha1.TalosMachine) {
			m.Spec.DiskRoles = []v1alpha1.DiskRole{{Role: "history", DiskSelector: v1alpha1.DiskSelector{Serial: "S-B"}}}
		}, func(n *node) {
			n.hardware.Disks = append(n.hardware.Disks, maintenance.Disk{DevPath: "/dev/sdc", Serial: "S-B", Transport: "usb"})
		}, v1alpha1.ReasonRoleDiskNotFound},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode()
				c.node(n)
				w := start(t, n, cluster(), secret(data), machine(c.edit))
				w.pass(10 * time.Minute)
				w.expect(c.want)
				w.expectSends(0)
				// While nothing changes, there is one write, one event, and a limited number of dials.
				assert.Len(t, w.api.Writes(), 1)
				eventLines := w.events.Lines()
				require.Len(t, eventLines, 1)
				assert.Contains(t, eventLines[0], " "+c.want+": ")
				assert.Contains(t, eventLines[0], machinestate.NextStep(w.machine(), c.want))
				assert.LessOrEqual(t, n.dialed(), 30, "want at most 30")
				// Now the approved machine responds, and its fingerprint is accepted.
				n.set(func(n *node) {
					n.hardware = hardwareOf()
					n.dialErr = nil
					n.readErr = nil
				})
				w.edit(func(m *v1alpha1.TalosMachine) {
					m.Spec.Endpoint = endpoint
					m.Spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustUnverified}
				})
				w.pass(time.Minute)
				w.expect(v1alpha1.ReasonApplied)
				w.expectSends(1)
			})
		})
	}
}

// Req: T-15
func TestRefusalIsFinalUntilNewDecision(t *testing.T) {
	data := bundleYAML(t)
	refuse := func([]byte) error { return maintenanceError(nodeerror.Rejected, "apply configuration") }
	for name, decide := range map[string]func(*fixture){
		"another configuration": func(w *fixture) {
			w.edit(func(m *v1alpha1.TalosMachine) { m.Spec.Install.Disk = "/dev/sdb" })
		},
		"renewed approval": func(w *fixture) {
			m := w.machine()
			m.Status.Approval = &v1alpha1.MachineApproval{User: "alice", ApprovedAt: metav1.NewTime(time.Now())}
			_, err := w.api.Fake.TalosV1alpha1().TalosMachines(namespace).UpdateStatus(context.Background(), m, metav1.UpdateOptions{})
			require.NoError(w.t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode()
				n.applyErr = refuse
				w := start(t, n, cluster(), secret(data), machine())
				w.pass(time.Hour)
				w.expect(v1alpha1.ReasonRefused)
				w.expectSends(1)
				// A restart or an unrelated change does not send the configuration again.
				w.stop()
				w.run()
				w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.Discovery.Addresses = []string{endpoint} })
				w.pass(time.Hour)
				w.expect(v1alpha1.ReasonRefused)
				w.expectSends(1)
				n.set(func(n *node) { n.applyErr = nil })
				decide(w)
				w.pass(time.Minute)
				w.expectSends(2)
				w.expect(v1alpha1.ReasonApplied)
			})
		})
	}
}

// Req: T-13, T-15
func TestSecondRefusalIsFinalToo(t *testing.T) {
	data := bundleYAML(t)
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		n.applyErr = func([]byte) error { return maintenanceError(nodeerror.Rejected, "apply configuration") }
		w := start(t, n, cluster(), secret(data), machine())
		w.pass(time.Hour)
		w.expectSends(1)
		setStatus := func(edit func(*v1alpha1.TalosMachineStatus)) {
			m := w.machine()
			edit(&m.Status)
			_, err := w.api.Fake.TalosV1alpha1().TalosMachines(namespace).UpdateStatus(context.Background(), m, metav1.UpdateOptions{})
			require.NoError(t, err)
			w.pass(time.Minute)
		}

		setStatus(func(s *v1alpha1.TalosMachineStatus) {
			s.Approval = &v1alpha1.MachineApproval{User: "alice", ApprovedAt: metav1.NewTime(time.Now())}
		})
		w.expectSends(2)
		w.pass(time.Hour)
		// The approval is newer than the first refusal, and older than the second.
		setStatus(func(s *v1alpha1.TalosMachineStatus) { s.Hardware = &v1alpha1.MachineHardware{Product: "seen again"} })
		w.expect(v1alpha1.ReasonRefused)
		w.expectSends(2)
	})
}

// Req: T-15
func TestBusyMachineIsRetriedLessOften(t *testing.T) {
	data := bundleYAML(t)
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		n.applyErr = func([]byte) error { return maintenanceError(nodeerror.Busy, "apply configuration") }
		w := start(t, n, cluster(), secret(data), machine())
		w.pass(10 * time.Minute)
		w.expect(v1alpha1.ReasonMachineBusy)
		sends := n.sends()
		assert.GreaterOrEqual(t, sends, 10, "want 10 to 30")
		assert.LessOrEqual(t, sends, 30)
		c := w.machine().Status.Configuration
		require.NotNil(t, c, "want no intent after the refusal")
		assert.Nil(t, c.IntendedAt)
		n.set(func(n *node) { n.applyErr = nil })
		w.pass(lastRetry)
		w.expect(v1alpha1.ReasonApplied)
	})
}

// Req: T-12, T-13
func TestWithdrawnApprovalStopsConfiguration(t *testing.T) {
	data := bundleYAML(t)
	unapprove := func(w *fixture) func() {
		return func() { w.edit(func(m *v1alpha1.TalosMachine) { m.Spec.Approved = new(false) }) }
	}
	t.Run("before the intent is recorded", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := newNode()
			w := start(t, n, cluster(), secret(data), machine())
			done := false
			w.api.Before(func(_ context.Context, call fakeapi.Call) error {
				if call.Verb == "updatestatus" && !done {
					done = true
					unapprove(w)()
				}
				return nil
			})
			w.pass(10 * time.Minute)
			w.expectSends(0)
			status := w.machine().Status
			require.Nil(t, status.Configuration)
			assert.Empty(t, status.Conditions)
		})
	})

	t.Run("while the machine does not respond", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := newNode()
			n.dialErr = maintenanceError(nodeerror.Unreachable, "dial")
			w := start(t, n, cluster(), secret(data), machine())
			w.pass(time.Minute)
			unapprove(w)()
			w.settle()
			before := w.machine()
			n.set(func(n *node) { n.dialErr = nil })
			w.pass(10 * time.Minute)
			w.expectSends(0)
			assert.Equal(t, before.ResourceVersion, w.machine().ResourceVersion, "status of an unapproved machine written")
		})
	})

	t.Run("during the request", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := newNode()
			w := start(t, n, cluster(), secret(data), machine())
			var version string
			n.set(func(n *node) {
				n.onApply = func() {
					unapprove(w)()
					version = w.machine().ResourceVersion
				}
			})
			w.pass(10 * time.Minute)
			w.expectSends(1)
			assert.Equal(t, version, w.machine().ResourceVersion, "status of an unapproved machine written")
			// After a new approval, the controller finds out the result and does not send the configuration again.
			n.set(func(n *node) { n.onApply = nil })
			w.edit(func(m *v1alpha1.TalosMachine) { m.Spec.Approved = new(true) })
			w.pass(10 * time.Minute)
			w.expectSends(1)
			w.expect(v1alpha1.ReasonApplied)
		})
	})
}

// Req: T-15
func TestPausedOrMissingClusterStopsConfiguration(t *testing.T) {
	data := bundleYAML(t)
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		paused := cluster()
		paused.Spec.Paused = true
		w := start(t, n, paused, secret(data), machine(func(m *v1alpha1.TalosMachine) {
			m.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: no, Reason: v1alpha1.ReasonUnreachable}}
		}))
		w.pass(10 * time.Minute)
		w.expect(v1alpha1.ReasonPaused)
		assert.Zero(t, n.dialed())
		assert.Empty(t, w.host.Actions())

		w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.Paused = false })
		w.settle()
		w.expect(v1alpha1.ReasonApplied)
	})
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newNode(), secret(data), machine())
		w.pass(time.Minute)
		w.expect(v1alpha1.ReasonClusterNotFound)
		_, err := w.api.Fake.TalosV1alpha1().TalosClusters(namespace).Create(context.Background(), cluster(), metav1.CreateOptions{})
		require.NoError(t, err)
		w.settle()
		w.expect(v1alpha1.ReasonApplied)
	})
}

// Discovery writes to the same status while the controller configures the machine.
// Req: A-06
func TestOtherStatusWritesAreKept(t *testing.T) {
	data := bundleYAML(t)
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		w := start(t, n, cluster(), secret(data), machine())
		n.set(func(n *node) {
			n.onApply = func() {
				m := w.machine()
				m.Status.ObservedEndpoint = "192.0.2.99"
				_, err := w.api.Fake.TalosV1alpha1().TalosMachines(namespace).UpdateStatus(context.Background(), m, metav1.UpdateOptions{})
				assert.NoError(t, err)
			}
		})
		w.pass(time.Minute)
		w.expect(v1alpha1.ReasonApplied)
		w.expectSends(1)
		assert.Equal(t, "192.0.2.99", w.machine().Status.ObservedEndpoint)
	})
}

// The controller uses spec.endpoint, not the observed endpoint.
// Req: T-06
func TestObservedEndpointIsNotDialed(t *testing.T) {
	data := bundleYAML(t)
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		w := start(t, n, cluster(), secret(data), machine(func(m *v1alpha1.TalosMachine) {
			m.Spec.Endpoint = "198.51.100.1" // no machine at this address
			m.Status.ObservedEndpoint = endpoint
		}))
		w.pass(10 * time.Minute)
		w.expect(v1alpha1.ReasonUnreachable)
		w.expectSends(0)
		assert.Zero(t, n.reads)
	})
}

// Req: T-05, T-18
func TestSharedHardwareMustBeAccepted(t *testing.T) {
	data := bundleYAML(t)
	synctest.Test(t, func(t *testing.T) {
		older := machine(func(m *v1alpha1.TalosMachine) {
			m.Name = "0c1d2e3f-8899-4aab-bccd-ddeeff001122"
			m.Spec.Identity.UUID = "0c1d2e3f-8899-4aab-bccd-ddeeff001122"
			m.Spec.Identity.Serial = "SN-OLD"
			m.Spec.Approved = nil
			m.CreationTimestamp = metav1.NewTime(time.Now().Add(-time.Hour))
		})
		n := newNode()
		w := start(t, n, cluster(), secret(data), older, machine(func(m *v1alpha1.TalosMachine) {
			m.CreationTimestamp = metav1.NewTime(time.Now())
		}))
		w.pass(10 * time.Minute)
		w.expect(v1alpha1.ReasonSharedHardwareNotAccepted)
		w.expectSends(0)
		assert.Zero(t, n.dialed())

		eventLines := w.events.Lines()
		require.Len(t, eventLines, 1)
		assert.Contains(t, eventLines[0], older.Name)
		w.edit(func(m *v1alpha1.TalosMachine) { m.Spec.AcceptSharedHardware = true })
		w.pass(time.Minute)
		w.expect(v1alpha1.ReasonApplied)
		w.expectSends(1)
	})
}

// Req: L-11
func TestUnverifiedChangeReachesOnlyAReplacement(t *testing.T) {
	const controlPlane, worker = v1alpha1.RoleControlPlane, v1alpha1.RoleWorker
	// The change was sent an hour ago. A machine of age 0 has no configuration.
	const old, recent = 2 * time.Hour, time.Minute
	type other struct {
		name string
		role v1alpha1.MachineRole
		age  time.Duration
	}
	for title, c := range map[string]struct {
		role    v1alpha1.MachineRole
		changed string
		others  []other
		waits   bool
	}{
		"a worker":                       {worker, "0a", []other{{"0a", worker, old}}, true},
		"a worker after the removal":     {worker, "0a", nil, true},
		"the machine of the change":      {worker, uuid, nil, false},
		"a second control plane":         {controlPlane, "0a", []other{{"0a", controlPlane, old}}, true},
		"a control plane after a worker": {controlPlane, "0a", []other{{"0a", worker, old}}, false},
		"a replacement":                  {controlPlane, "0a", []other{{"0b", controlPlane, old}}, false},
		"a second replacement":           {controlPlane, "0a", []other{{"0b", controlPlane, recent}}, true},
		"two replacements at once":       {controlPlane, "0a", []other{{"0b", controlPlane, 0}}, true},
	} {
		t.Run(title, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stopped := cluster()
				stopped.Status.UnverifiedChange = &v1alpha1.UnverifiedChange{
					MachineName: c.changed, SentAt: metav1.NewTime(time.Now().Add(-time.Hour)),
				}
				objects := []runtime.Object{stopped, secret(bundleYAML(t)), machine(func(m *v1alpha1.TalosMachine) {
					m.Spec.Role = c.role
					m.Spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustFingerprint, Fingerprint: consoleFingerprint}
				})}
				for _, o := range c.others {
					objects = append(objects, machine(func(m *v1alpha1.TalosMachine) {
						m.Name = o.name
						m.Spec.Identity = v1alpha1.MachineIdentity{UUID: o.name}
						m.Status.NodeName = "node-" + o.name
						m.Spec.Role = o.role
						m.Spec.Endpoint = ""
						if o.age > 0 {
							m.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: new(metav1.NewTime(time.Now().Add(-o.age)))}
						}
					}))
				}
				w := start(t, newNode(), objects...)
				w.pass(time.Minute)
				if c.waits {
					w.expect(v1alpha1.ReasonChangeUnverified)
					w.expectSends(0)
					shown := c.changed
					if len(c.others) > 0 && c.others[0].name == c.changed {
						shown = "node-" + c.changed
					}
					assert.Contains(t, w.machine().Status.Blockers[0].Message, "TalosMachine "+shown+" ")
					clusters := w.api.Fake.TalosV1alpha1().TalosClusters(namespace)
					_, err := clusters.UpdateStatus(t.Context(), cluster(), metav1.UpdateOptions{})
					require.NoError(t, err)
					w.settle()
				}
				w.expect(v1alpha1.ReasonApplied)
			})
		})
	}
}

// Req: L-14
func TestRolledBackChangeReachesNoNewControlPlane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stopped := cluster()
		stopped.Status.UnverifiedChange = &v1alpha1.UnverifiedChange{MachineName: "0a", SentAt: metav1.Now(), RolledBack: true}
		w := start(t, newNode(), stopped, secret(bundleYAML(t)), machine(func(m *v1alpha1.TalosMachine) {
			m.Spec.Role = v1alpha1.RoleControlPlane
			m.Spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustFingerprint, Fingerprint: consoleFingerprint}
		}))
		w.pass(time.Minute)
		w.expect(v1alpha1.ReasonChangeUnverified)
		w.expectSends(0)
	})
}
