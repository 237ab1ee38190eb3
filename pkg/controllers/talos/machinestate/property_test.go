package machinestate

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// history is a cluster with random events, and checks its rules at all times.
type history struct {
	*fixture
	random   *rand.Rand
	machines []int
	// commands is the number of requested reboots of each machine.
	commands map[int]int
	// value is the value in the last patch.
	value int
}

func (h *history) one() int { return h.machines[h.random.Intn(len(h.machines))] }

// watch compares each request to a machine with the API objects at that moment.
func (h *history) watch(n int) {
	node := h.node(n)
	node.Before(machine.OpApply, func(_ context.Context, call machinetest.Call) error {
		m := h.machine(n)
		switch update := m.Status.Update; {
		case !isManaged(m):
			h.t.Errorf("machine %d: have a configuration request without an approval", n)
		case update == nil || update.IntendedAt == nil || update.AppliedAt != nil || update.Hash != render.HashOf(call.Config):
			h.t.Errorf("machine %d: have a configuration request with recorded update %+v", n, update)
		case call.Mode == machine.ModeStaged && !update.RebootRequired,
			call.Mode != machine.ModeStaged && call.Mode != machine.ModeNoReboot:
			h.t.Errorf("machine %d: have a configuration request with mode %s and recorded update %+v", n, call.Mode, update)
		case render.HashOf(renderFor(m, h.cluster(), bundleOf(0)).config) != render.HashOf(call.Config):
			h.t.Errorf("machine %d: have another configuration in the request than the rendered one", n)
		}
		if running, _ := node.Configuration(); render.HashOf(running) != m.Status.ConfigHash {
			assert.True(h.t, m.Status.Drift != "" && m.Status.Drift == m.Spec.AcceptedDrift, "machine %d: drift is overwritten", n)
		}

		assert.False(h.t, h.cluster().Spec.Paused, "machine %d: have a configuration request while the cluster is paused", n)
		for _, other := range h.machines {
			if other != n && machines.HoldsLock(h.machine(other)) {
				h.t.Errorf("machine %d: have a configuration request while machine %d has the lock", n, other)
			}
		}
		return nil
	})
	node.Before(machine.OpReboot, func(context.Context, machinetest.Call) error {
		m := h.machine(n)
		_, staged := h.node(n).Configuration()
		switch reboot := m.Status.Reboot; {
		case !isManaged(m):
			h.t.Errorf("machine %d: have a reboot without an approval", n)
		case reboot == nil || reboot.IntendedAt == nil || reboot.CompletedAt != nil:
			h.t.Errorf("machine %d: have a reboot with recorded reboot %+v", n, reboot)
		case staged != nil && reboot.Hash != render.HashOf(staged):
			h.t.Errorf("machine %d: have a reboot into another configuration than requested", n)
		}
		return nil
	})
}

func (h *history) cluster() *v1alpha1.TalosCluster {
	h.t.Helper()
	c, err := h.api.Fake.TalosV1alpha1().TalosClusters(namespace).Get(context.Background(), "c", metav1.GetOptions{})
	require.NoError(h.t, err)
	return c
}

func (h *history) command(n int) {
	// Package operation drains one Node at a time.
	if slices.ContainsFunc(h.machines, func(other int) bool { return other != n && h.machine(other).Status.Operation != nil }) {
		return
	}
	if update := h.machine(n).Status.Update; update != nil && update.RebootRequired {
		h.commands[n]++
		h.askReboot(n)
	}
}

func (h *history) approve(n int, approved bool) {
	h.edit(n, func(m *v1alpha1.TalosMachine) { m.Spec.Approved = ptr.To(approved) })
	if approved {
		h.editStatus(n, func(s *v1alpha1.TalosMachineStatus) {
			s.Approval = &v1alpha1.MachineApproval{User: "ada", ApprovedAt: metav1.Now()}
		})
	}
}

// happen causes one random event.
func (h *history) happen() {
	n := h.one()
	lost := func(op machine.Op) func(context.Context, machinetest.Call) error {
		return func(context.Context, machinetest.Call) error {
			return &nodeerror.Error{Class: nodeerror.OutcomeUnknown, Op: string(op)}
		}
	}
	switch h.random.Intn(17) {
	case 0, 1:
		h.value++
		h.edit(n, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(h.value) })
	case 2:
		h.value++
		h.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.ConfigPatches = sysctl(h.value) })
	case 3:
		h.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.Paused = !c.Spec.Paused })
	case 4:
		h.approve(n, !ptr.Deref(h.machine(n).Spec.Approved, false))
	case 5:
		h.node(n).Fail(machine.OpDial,
			[]nodeerror.Class{nodeerror.Unreachable, nodeerror.InMaintenance, nodeerror.Untrusted}[h.random.Intn(3)])
	case 6:
		h.node(n).Recover(machine.OpDial)
	case 7:
		h.node(n).SetStatus(machine.Status{Stage: []string{"running", "booting", "rebooting", ""}[h.random.Intn(4)]})
	case 8:
		h.node(n).SetStatus(machine.Status{Stage: "running", Ready: true})
	case 9:
		h.node(n).After(machine.OpApply, lost(machine.OpApply)).After(machine.OpReboot, lost(machine.OpReboot))
	case 10:
		h.node(n).NeedsReboot(func([]byte, []byte) bool { return h.value%2 == 0 })
	case 11, 12:
		h.command(n)
	case 13:
		h.stop()
		h.run()
	case 14:
		h.crash()
	case 15:
		h.node(n).SetConfiguration(renderFor(h.machine(n), newCluster(), bundleOf(0)).config)
	case 16:
		h.acceptDrift(n)
	}
}

// heal ends all failures.
func (h *history) heal() {
	h.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.Paused = false })
	for _, n := range h.machines {
		h.node(n).Recover(machine.OpDial).SetStatus(machine.Status{Stage: "running", Ready: true}).
			After(machine.OpApply, nil).After(machine.OpReboot, nil)
		if !ptr.Deref(h.machine(n).Spec.Approved, false) {
			h.approve(n, true)
		}
	}
}

// crash ends the process during an API call, and starts a new one.
func (h *history) crash() {
	left := h.random.Intn(12)
	gone := func(context.Context, fakeapi.Call) error {
		if left--; left < 0 {
			return errors.New("the process has ended")
		}
		return nil
	}
	if h.random.Intn(2) == 0 {
		h.api.Before(gone)
	} else {
		h.api.After(gone)
	}
	h.pass(time.Duration(h.random.Intn(20)) * time.Second)
	h.stop()
	h.api.Before(nil)
	h.api.After(nil)
	h.run()
}

// With random events, only approved machines get requests, only one machine of the cluster changes at a time, and machines
// reboot only on request. Drift is overwritten only if it is accepted.
// When all failures end, every machine gets its desired configuration.
// Req: T-12, T-18a, A-06
func TestInvariantsHoldForRandomEvents(t *testing.T) {
	t.Parallel()
	seeds := int64(6)
	if testing.Short() {
		seeds = 1
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &history{
					fixture:  prepare(t, newCluster(), worker(1), worker(2), controlPlane(3)),
					random:   rand.New(rand.NewSource(seed)),
					machines: []int{1, 2, 3}, commands: map[int]int{}, value: 1,
				}
				for _, n := range h.machines {
					h.watch(n)
				}
				h.run()
				for range 100 {
					h.happen()
					h.pass(time.Duration(h.random.Intn(40)) * time.Second)
					// Without this, there would soon be too many failures for any update.
					if h.random.Intn(6) == 0 {
						h.heal()
						h.pass(time.Duration(h.random.Intn(90)) * time.Second)
					}
				}
				h.heal()
				h.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.ConfigPatches = sysctl(1000000) })
				for _, n := range h.machines {
					h.edit(n, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = nil })
				}
				for range 40 {
					h.pass(time.Minute)
					for _, n := range h.machines {
						h.acceptDrift(n)
						status := h.machine(n).Status
						if slices.Contains([]string{v1alpha1.ReasonRebootRequired, v1alpha1.ReasonRebootFailed},
							reasonOf(&status, v1alpha1.ConditionUpToDate)) {
							h.command(n)
						}
					}
				}
				sent := 0
				boots := 0
				for _, n := range h.machines {
					h.expect(n, v1alpha1.ReasonReady, v1alpha1.ReasonUpToDate, v1alpha1.ReasonAsSent, v1alpha1.ReasonNotRequired)
					status := h.machine(n).Status
					assert.True(t, h.running(n), "machine %d", n)
					assert.Nil(t, status.Update, "machine %d", n)
					assert.Equal(t, v1alpha1.MachineRunning, status.Phase, "machine %d", n)
					assert.Nil(t, meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionBackInMaintenance), "machine %d", n)
					assert.LessOrEqual(t, h.node(n).Boots(), h.commands[n], "machine %d", n)
					boots += h.node(n).Boots()
					sent += len(h.node(n).Calls(machine.OpApply))
				}
				t.Logf("%d configuration requests, %d reboots", sent, boots)
				assert.GreaterOrEqual(t, sent, 6, "want at least 6")
			})
		})
	}
}
