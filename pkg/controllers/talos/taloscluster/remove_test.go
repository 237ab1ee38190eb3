package taloscluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
)

// removedMembers returns the ids of the members that any machine has removed from etcd.
func (s *site) removedMembers() (ids []uint64) {
	for n := 1; n <= s.controlPlanes; n++ {
		for _, call := range s.node(n).Calls(machine.OpRemoveEtcdMember) {
			ids = append(ids, call.Member)
		}
	}
	return ids
}

func (s *site) untilRemoved(n int) {
	s.t.Helper()
	s.until("removed", func() bool { return s.machine(n).Status.Operation == nil })
	m := s.machine(n)
	assert.False(s.t, *m.Spec.Approved)
	assert.True(s.t, v1alpha1.HasLapsed(m))
	assert.Equal(s.t, v1alpha1.MachinePending, m.Status.Phase)
	assert.Nil(s.t, m.Status.Configuration)
	assert.Nil(s.t, s.kubeNode(nodeName(n)))
}

// Req: L-06, L-10
//
//test:extended
func TestKilledServerFinishesTheRemoval(t *testing.T) {
	t.Parallel()
	for _, kind := range []v1alpha1.OperationType{v1alpha1.OperationReset, v1alpha1.OperationReplace} {
		atEachEffect(t, func(t *testing.T, arm func(*site, func())) {
			s := newSite(t, 3, 1, newTalos)
			s.addUnit("mixer", 2, "")
			if kind == v1alpha1.OperationReplace {
				s.switchOff(2)
			}
			arm(s, s.restartOnKill())
			s.request(2, kind)
			s.untilRemoved(2)
			assert.Equal(t, []uint64{2}, s.removedMembers())
			assert.Equal(t, kind == v1alpha1.OperationReset, len(s.reboots()) == 1)
			assert.Empty(t, s.held)
		})
	}
}

// Req: L-06, L-10
func TestNeededMachineIsNotRemoved(t *testing.T) {
	t.Parallel()
	const reset, replace = v1alpha1.OperationReset, v1alpha1.OperationReplace
	for _, c := range []struct {
		refusal string
		kind    v1alpha1.OperationType
		members int
		prepare func(*site)
	}{
		{"site-a/mixer needs the machine: no other node", reset, 3, func(s *site) { s.addUnit("mixer", 1, "no other node") }},
		{"its store", reset, 3, func(s *site) { s.addServer(1) }},
		{"no other control plane", reset, 1, func(*site) {}},
		{"no quorum", reset, 3, func(s *site) { s.switchOff(2) }},
		{"does not respond", reset, 3, func(s *site) { s.switchOff(1) }},
		{"still responds", replace, 3, func(*site) {}},
		{"still ready", replace, 3, func(s *site) { s.node(1).Fail(machine.OpDial, nodeerror.Unreachable) }},
		{"no quorum", replace, 2, func(s *site) { s.switchOff(1) }},
		{"cannot check", replace, 3, func(s *site) {
			s.switchOff(1)
			s.apiDown = true
		}},
		{"no quorum", replace, 3, func(s *site) { // talos#7903
			s.switchOff(1)
			s.setEtcd([]machine.EtcdMember{
				{ID: 1, Hostname: "node-1"}, {ID: 2, Hostname: "node-2"}, {ID: 3, Hostname: "node-3", Learner: true},
			})
		}},
		{"no member of etcd has", replace, 3, func(s *site) { // omni#750
			s.switchOff(1)
			s.setEtcd([]machine.EtcdMember{{ID: 1, Hostname: "stranger"}, {ID: 2, Hostname: "node-2"}, {ID: 3, Hostname: "node-3"}})
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, c.members, 1, newTalos)
			c.prepare(s)
			s.start()
			check, err := NewInspector(s.options).CheckRemoval(t.Context(), namespace, name(1), c.kind)
			require.NoError(t, err)
			assert.Contains(t, strings.Join(v1alpha1.Messages(check.FinalBlockers()), "\n"), c.refusal)

			// The state may change after the check of the request.
			s.request(1, c.kind)
			s.pass(time.Minute)
			if c.refusal != "still responds" { // See TestReplacementEndsWhenMachineReturns.
				assert.Contains(t, s.operation(1).Message, c.refusal)
				assert.Equal(t, check.Assessment, s.operation(1).Assessment)
			}
			assert.Empty(t, s.reboots())
			assert.Empty(t, s.removedMembers())
			s.expectReleased(1)
		})
	}
}

// Req: L-10
func TestRemovalKeepsAQuorumInEveryCluster(t *testing.T) {
	t.Parallel()
	for members := 1; members <= 5; members++ {
		for dead := 1; dead <= members; dead++ {
			t.Run(fmt.Sprint(dead, " of ", members), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newSite(t, members, 0, newTalos)
					for n := 1; n <= dead; n++ {
						s.switchOff(n)
					}
					s.start()
					s.request(1, v1alpha1.OperationReplace)
					s.pass(time.Minute)
					hasQuorum := 2*(members-dead) > members
					assert.Equal(t, hasQuorum, len(s.removedMembers()) == 1)
					assert.Equal(t, hasQuorum, s.machine(1).Status.Operation == nil)
				})
			})
		}
	}
}

// Another control plane removes the member if the machine's own etcd does not respond (omni#1995).
//
// Req: L-06
func TestMemberWithBrokenEtcdLeavesThroughAPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 0, newTalos)
		s.node(1).Fail(machine.OpEtcdMembers, nodeerror.NodeError)
		s.setTalos(1, func(status *machine.Status) { status.Ready = false })
		s.start()
		s.request(1, v1alpha1.OperationReset)
		s.untilRemoved(1)
		assert.Equal(t, []uint64{1}, s.removedMembers())
	})
}

// Req: L-06
func TestResetCountsOnlyWhenMachineIsErased(t *testing.T) {
	for message, after := range map[string]func(*site){
		"still has its configuration": func(s *site) { s.node(2).Reboot() },
		"is not in maintenance mode":  func(s *site) { s.switchOff(2) },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 1, 1, newTalos)
			s.node(2).Before(machine.OpReset, func(context.Context, machinetest.Call) error {
				after(s)
				return &nodeerror.Error{Class: nodeerror.OutcomeUnknown}
			})
			s.start()
			s.request(2, v1alpha1.OperationReset)
			s.untilMessage(2, message)
			assert.Equal(t, v1alpha1.StepFailed, s.operation(2).Step)
			assert.True(t, *s.machine(2).Spec.Approved)
		})
	}
}

// Req: L-13
func TestResetMachineHasNoStaleBootMedium(t *testing.T) {
	stored := &v1alpha1.TalosMachine{Status: v1alpha1.TalosMachineStatus{
		Operation: &v1alpha1.MachineOperation{Type: v1alpha1.OperationReset},
		Hardware:  &v1alpha1.MachineHardware{Product: "R650", BootMedium: rendertest.PlainMedium("v1.13.9")},
	}}
	m := &member{TalosMachine: stored, stored: stored}
	(&decision{observedState: &observedState{}}).forget(m)
	assert.Equal(t, &v1alpha1.MachineHardware{Product: "R650"}, m.Status.Hardware)
}

// The new version may have broken the machine. So only a user who may resume the upgrade lets the next machine begin.
//
// Req: L-02, L-10
func TestMachineThatDiesInAnUpgradeIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 2, midTalos)
		s.afterBoot[4] = func() { s.switchOff(4) }
		s.start()
		s.upgrade()
		s.untilPhase(v1alpha1.UpgradeFailed)
		s.request(4, v1alpha1.OperationReplace)
		s.untilRemoved(4)
		s.pass(5 * time.Minute)
		assert.Equal(t, v1alpha1.UpgradeFailed, s.progress().Phase)
		assert.Equal(t, []int{1, 2, 3, 4}, s.reboots())

		s.resume()
		s.untilPhase(v1alpha1.UpgradeComplete)
		assert.Equal(t, []int{1, 2, 3, 4, 5}, s.reboots())
	})
}

// Req: L-02, L-10
func TestEarlyReplacementStopsTheUpgrade(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 2, midTalos)
		s.afterBoot[4] = func() { s.switchOff(4) }
		s.start()
		s.upgrade()
		s.until("four reboots", func() bool { return len(s.reboots()) == 4 })
		s.pass(time.Minute)
		s.request(4, v1alpha1.OperationReplace)
		s.untilRemoved(4)
		s.pass(5 * time.Minute)
		assert.Equal(t, v1alpha1.UpgradeFailed, s.progress().Phase)
		assert.Equal(t, []int{1, 2, 3, 4}, s.reboots())

		s.resume()
		s.untilPhase(v1alpha1.UpgradeComplete)
	})
}

// delayRemoval starts a removal of the first control plane, and keeps it in step Removing until the test calls resume.
func (s *site) delayRemoval(kind v1alpha1.OperationType) (resume func()) {
	s.node(2).Fail(machine.OpRemoveEtcdMember, nodeerror.NodeError)
	s.start()
	s.request(1, kind)
	s.untilMessage(1, "etcd has not removed")
	return func() { s.node(2).Before(machine.OpRemoveEtcdMember, nil) }
}

// Req: L-06, L-10
func TestDelayedRemovalRepeatsItsChecks(t *testing.T) {
	t.Parallel()
	const reset, replace = v1alpha1.OperationReset, v1alpha1.OperationReplace
	unapprove := func(s *site) { s.editSpec(1, func(spec *v1alpha1.TalosMachineSpec) { spec.Approved = new(false) }) }
	for name, c := range map[string]struct {
		kind   v1alpha1.OperationType
		change func(*site)
	}{
		"a user stops the reset":       {reset, unapprove},
		"a user stops the replacement": {replace, unapprove},
		"a Unit starts":                {reset, func(s *site) { s.addUnit("mixer", 1, "no other node") }},
		"the Node is ready again":      {replace, func(s *site) { s.setNodeReady(1, true) }},
	} {
		runCase(t, name, func(t *testing.T) {
			s := newSite(t, 3, 0, newTalos)
			if c.kind == replace {
				s.switchOff(1)
			}
			resume := s.delayRemoval(c.kind)
			c.change(s)
			attempts := s.removedMembers()
			resume()
			s.pass(time.Minute)
			assert.Equal(t, attempts, s.removedMembers())
			assert.Empty(t, s.reboots())
			assert.NotNil(t, s.kubeNode(nodeName(1)))
			if !*s.machine(1).Spec.Approved {
				s.expectInService(1)
			}
		})
	}
}

// Req: L-06, L-11
func TestPausedResetRepeatsItsLastCheck(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 0, newTalos)
		resume := s.delayRemoval(v1alpha1.OperationReset)
		s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Paused = true })
		s.pass(returnTimeout + time.Minute)
		require.Nil(t, s.cluster().Outage())
		resume()
		s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Paused = false })
		s.untilRemoved(1)
	})
}

// Req: L-10, L-11
func TestRemovalWithoutKubernetesFreesTheLock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 0, newTalos)
		s.switchOff(1)
		resume := s.delayRemoval(v1alpha1.OperationReplace)
		s.setAPIDown(true)
		resume()
		s.pass(returnTimeout + time.Minute)
		assert.Equal(t, v1alpha1.StepFailed, s.operation(1).Step)
		assert.Nil(t, s.cluster().Status.Lock)

		s.setAPIDown(false)
		s.request(1, v1alpha1.OperationReplace)
		s.untilRemoved(1)
	})
}

// Req: L-06
func TestTimeOfResetBeginsWithItsRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 0, newTalos)
		resume := s.delayRemoval(v1alpha1.OperationReset)
		s.pass(returnTimeout)
		resume()
		s.pass(time.Minute)
		require.Empty(t, s.events.WithReason(v1alpha1.ReasonOperationFailed))
		s.untilRemoved(1)
	})
}

// Req: A-12, L-06
func TestTimeOfResetIgnoresItsMessage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 1, newTalos)
		s.node(2).Fail(machine.OpReset, nodeerror.Busy)
		s.start()
		s.request(2, v1alpha1.OperationReset)
		s.pass(returnTimeout - time.Minute)
		require.Equal(t, v1alpha1.StepErasing, s.operation(2).Step)
		s.editStatus(2, func(status *v1alpha1.TalosMachineStatus) { status.Operation.Message = "the wording of another version" })
		s.pass(2 * time.Minute)
		assert.Equal(t, v1alpha1.StepFailed, s.operation(2).Step)
	})
}

// Otherwise the next power failure would remove the machine, maybe months later.
//
// Req: L-10
func TestReplacementEndsWhenMachineReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 0, newTalos)
		s.start()
		s.request(1, v1alpha1.OperationReplace)
		s.pass(time.Minute)
		s.expectInService(1)
		assert.Len(t, s.events.With("the machine responds again"), 1)
		s.switchOff(1)
		s.pass(time.Minute)
		assert.Empty(t, s.removedMembers())
	})
}
