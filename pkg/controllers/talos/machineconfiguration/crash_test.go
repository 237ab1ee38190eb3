package machineconfiguration

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// The process crashes at each API call in turn, before or after the effect of the call, and a new process continues.
// Req: A-06, T-18
func TestCrashNeverRepeatsConfiguration(t *testing.T) {
	data := bundleYAML(t)
	crash := errors.New("the process has ended")
	for _, side := range []string{"before", "behind"} {
		for call := 1; ; call++ {
			reached := false
			t.Run(fmt.Sprintf("%s call %d", side, call), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := newNode()
					w := start(t, n, cluster(), secret(data), machine())
					count := 0
					hook := func(context.Context, fakeapi.Call) error {
						if count++; count >= call {
							reached = true
							return crash
						}
						return nil
					}
					if side == "before" {
						w.api.Before(hook)
					} else {
						w.api.After(hook)
					}
					w.settle()
					w.stop()
					w.api.Before(nil)
					w.api.After(nil)
					assert.LessOrEqual(t, n.sends(), 1)
					w.run()
					w.pass(5 * time.Minute)
					w.expectSends(1)
					status := w.machine().Status
					assert.Equal(t, v1alpha1.MachineInstalling, status.Phase)
					assert.NotNil(t, status.Configuration.AppliedAt)
					assert.NotEmpty(t, status.ConfigHash)
				})
			})
			if !reached {
				break
			}
		}
	}
}

// Req: A-06, T-18
func TestUnknownResultIsDetermined(t *testing.T) {
	data := bundleYAML(t)
	begun := func(m *v1alpha1.TalosMachine) {
		m.Status.Phase = v1alpha1.MachineConfiguring
		m.Status.Configuration = &v1alpha1.MachineConfiguration{
			Hash: "0123", Endpoint: endpoint, IntendedAt: &metav1.Time{Time: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)},
		}
	}

	for _, c := range []struct {
		name string
		edit func(*v1alpha1.TalosMachine)
		node func(*node)
		// soon and later are the reasons within the settling time and after it.
		soon, later string
		sends       int
	}{
		{"machine requests a certificate: configured", nil, func(n *node) { n.accepted = true }, v1alpha1.ReasonApplied,
			v1alpha1.ReasonApplied, 0},
		{"machine in maintenance mode: not configured", nil, func(*node) {}, v1alpha1.ReasonOutcomeUnknown, v1alpha1.ReasonApplied, 1},
		{"no response: possibly installing", nil, func(n *node) { n.dialErr = maintenanceError(nodeerror.Unreachable, "dial") },
			v1alpha1.ReasonOutcomeUnknown, v1alpha1.ReasonOutcomeUnknown, 0},
		{"machine booting", nil, func(n *node) { n.readErr = maintenanceError(nodeerror.IdentityAbsent, "read identity") },
			v1alpha1.ReasonOutcomeUnknown, v1alpha1.ReasonOutcomeUnknown, 0},
		{"installation in progress", nil, func(n *node) { n.hardware.Stage = "installing" }, v1alpha1.ReasonOutcomeUnknown,
			v1alpha1.ReasonOutcomeUnknown, 0},
		{"another machine at the address", nil, func(n *node) { n.hardware.Serial = "SN-9" }, v1alpha1.ReasonIdentityMismatch,
			v1alpha1.ReasonIdentityMismatch, 0},
		{
			"configured, configuration can no longer be rendered",
			func(m *v1alpha1.TalosMachine) { m.Spec.Role = "" },
			func(n *node) { n.accepted = true }, v1alpha1.ReasonApplied, v1alpha1.ReasonApplied, 0,
		},
		{
			"configured, endpoint changed in the meantime",
			func(m *v1alpha1.TalosMachine) { m.Spec.Endpoint = "198.51.100.9" },
			func(n *node) { n.accepted = true }, v1alpha1.ReasonApplied, v1alpha1.ReasonApplied, 0,
		},
		{
			"machine busy with the configuration",
			nil,
			func(n *node) {
				n.applyErr = func([]byte) error { return maintenanceError(nodeerror.Busy, "apply configuration") }
			},
			v1alpha1.ReasonOutcomeUnknown, v1alpha1.ReasonOutcomeUnknown, 2, // each attempt has its own settling time
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode()
				c.node(n)
				m := machine(begun)
				if c.edit != nil {
					c.edit(m)
				}
				w := start(t, n, cluster(), secret(data), m)
				w.pass(resendDelay - time.Second)
				w.expect(c.soon)
				assert.Zero(t, n.sends())
				w.pass(2 * lastRetry)
				w.expect(c.later)
				w.expectSends(c.sends)
			})
		})
	}
}

// Req: A-06, T-18
func TestLostConnectionIsResolvedInSameProcess(t *testing.T) {
	data := bundleYAML(t)
	lost := func([]byte) error { return maintenanceError(nodeerror.OutcomeUnknown, "apply configuration") }
	t.Run("configuration received", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := newNode()
			n.applyErr = lost
			w := start(t, n, cluster(), secret(data), machine())
			n.set(func(n *node) { n.onApply = func() { w.node.set(func(n *node) { n.dialErr = nil }) } })
			w.settle()
			w.expect(v1alpha1.ReasonOutcomeUnknown)
			// The machine installs and restarts.
			n.set(func(n *node) { n.dialErr = maintenanceError(nodeerror.Unreachable, "dial") })
			w.pass(10 * time.Minute)
			w.expect(v1alpha1.ReasonOutcomeUnknown)
			assert.Contains(t, w.machine().Status.Blockers[0].Message, "does not know whether "+endpoint)
			n.set(func(n *node) {
				n.dialErr = nil
				n.accepted = true
			})
			w.pass(lastRetry)
			w.expect(v1alpha1.ReasonApplied)
			w.expectSends(1)
		})
	})

	t.Run("configuration not received", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := newNode()
			n.applyErr = lost
			w := start(t, n, cluster(), secret(data), machine())
			w.settle()
			n.set(func(n *node) { n.applyErr = nil })
			w.pass(resendDelay - time.Second)
			w.expectSends(1)
			w.pass(2 * lastRetry)
			w.expectSends(2)
			w.expect(v1alpha1.ReasonApplied)
		})
	})
}

// If a configured machine is in maintenance mode again, its disks are not changed until a user decides.
// Req: T-18
func TestConfiguredMachineNeedsNewApproval(t *testing.T) {
	data := bundleYAML(t)
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		w := start(t, n, cluster(), secret(data), machine())
		w.pass(time.Minute)
		w.expectSends(1)
		n.set(func(n *node) { n.accepted = false })
		w.edit(func(m *v1alpha1.TalosMachine) { m.Spec.Install.Disk = "/dev/sdb" })
		w.stop()
		w.run()
		w.pass(time.Hour)
		w.expectSends(1)
	})
}

// Req: A-06
func TestRunReturnsAfterCurrentConfiguration(t *testing.T) {
	data := bundleYAML(t)
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		w := start(t, n, cluster(), secret(data), machine())
		n.set(func(n *node) { n.onApply = func() { time.Sleep(time.Second) } })
		w.settle()
		w.stop()
		w.expectSends(1)
		w.expect(v1alpha1.ReasonApplied)
	})
}
