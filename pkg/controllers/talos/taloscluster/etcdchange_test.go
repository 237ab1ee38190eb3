package taloscluster

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

const (
	restartingTalos = "v1.15.0"
	etcdFlag        = "cluster: {etcd: {extraArgs: {election-timeout: '5000'}}}"
)

// stopEtcdWhile keeps the etcd of a machine from responding while it runs a configuration with a text.
func (s *site) stopEtcdWhile(n int, text string) {
	s.node(n).Before(machine.OpEtcdMembers, func(context.Context, machinetest.Call) error {
		if bytes.Contains(s.running(n), []byte(text)) {
			return &nodeerror.Error{Class: nodeerror.NodeError}
		}
		return nil
	})
}

// Req: L-11
func TestRestartOfEtcdKeepsTheQuorum(t *testing.T) {
	t.Parallel()
	for members := 1; members <= 3; members++ {
		runCase(t, fmt.Sprint(members), func(t *testing.T) {
			s := newSite(t, members, 0, restartingTalos)
			s.addUnit("mixer", 1, "")
			s.start()
			s.patch(etcdFlag)
			for n := 1; n <= members && members < redundantMembers; n++ {
				s.pass(5 * time.Minute)
				assert.Len(t, s.changes(), n-1)
				assert.Contains(t, s.condition(n, v1alpha1.ConditionUpToDate), "False QuorumLoss")
				assert.Equal(t, []string{namespace}, s.operation(n).RequiredConsent.Namespaces)
				s.consent(n)
				s.until("the change", func() bool { return len(s.changes()) == n })
				assert.False(t, s.startUnit("late", 1), "a Unit starts without the Kubernetes API")
			}
			s.untilUpToDate()
			assert.Len(t, s.changes(), members)
			assert.Equal(t, machine.ModeTry, s.node(1).Calls(machine.OpApply)[0].Mode)
			assert.Empty(t, s.reboots())
		})
	}
}

// Req: L-11
func TestRestartOfEtcdWaitsForOtherMembers(t *testing.T) {
	t.Parallel()
	runCase(t, "a member is down", func(t *testing.T) {
		s := newSite(t, 3, 0, restartingTalos)
		s.node(3).Fail(machine.OpEtcdMembers, nodeerror.NodeError)
		s.start()
		s.patch(etcdFlag)
		s.pass(20 * time.Minute)
		assert.Subset(t, []int{3}, s.changes())
	})
	runCase(t, "the flag stops etcd", func(t *testing.T) {
		s := newSite(t, 3, 0, restartingTalos)
		s.stopEtcdWhile(1, "election-timeout")
		s.start()
		s.patch(etcdFlag)
		s.pass(20 * time.Minute)
		assert.Equal(t, []int{1}, s.changes())
		assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "False RolledBack")
	})
}

// Req: L-11
func TestChangeRepairsEtcdWithoutAQuorum(t *testing.T) {
	t.Parallel()
	for members := 1; members <= 3; members++ {
		runCase(t, fmt.Sprint(members), func(t *testing.T) {
			s := newSite(t, members, 0, restartingTalos)
			for n := 1; n <= members; n++ {
				s.node(n).Fail(machine.OpEtcdMembers, nodeerror.NodeError)
				s.setTalos(n, func(status *machine.Status) { status.Ready = false })
			}
			s.start()
			s.patch(etcdFlag)
			s.until("the repair of all members", func() bool { return len(s.changes()) == members })
		})
	}
}

// Req: L-11
func TestChangeOfEtcdFollowsTheRunningTalos(t *testing.T) {
	t.Parallel()
	runCase(t, "mixed", func(t *testing.T) {
		s := newSite(t, 3, 0, "v1.14.9")
		s.start()
		s.patch(etcdFlag)
		s.pass(5 * time.Minute)
		assert.Empty(t, s.changes())

		s.setTalos(2, func(status *machine.Status) { status.TalosVersion = restartingTalos })
		s.pass(15 * time.Minute)
		assert.Equal(t, []int{2}, s.changes())
		assert.Contains(t, s.condition(2, v1alpha1.ConditionUpToDate), "True UpToDate")
		assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "False RebootRequired")
	})
}

// Talos 1.15 reaches the stage running without etcd.
//
// Req: L-11
func TestNewControlPlaneWaitsForEtcd(t *testing.T) {
	t.Parallel()
	notReady := func(status *machine.Status) { status.Ready = false }
	runCase(t, "the first", func(t *testing.T) {
		s := newSite(t, 1, 0, restartingTalos)
		s.forgetEtcd()
		s.setTalos(1, notReady)
		s.node(1).Fail(machine.OpBootstrap, nodeerror.Busy)
		s.start()
		s.pass(time.Minute)
		assert.Contains(t, s.condition(1, v1alpha1.ConditionReady), "False AwaitingBootstrap")
	})
	runCase(t, "a later one", func(t *testing.T) {
		s := newSite(t, 2, 0, restartingTalos)
		s.editStatus(2, func(status *v1alpha1.TalosMachineStatus) {
			status.Phase = v1alpha1.MachineInstalling
			status.Configuration.AppliedAt.Time = time.Now()
		})
		s.node(2).SetEtcd()
		s.setTalos(2, notReady)
		s.start()
		s.pass(time.Minute)
		assert.Contains(t, s.condition(2, v1alpha1.ConditionReady), "has not joined etcd")
		assert.Equal(t, v1alpha1.MachineInstalling, s.machine(2).Status.Phase)
	})
}

// Req: L-11
func TestSlowEtcdStillNeedsConsent(t *testing.T) {
	t.Parallel()
	runCase(t, "one member", func(t *testing.T) {
		s := newSite(t, 1, 0, restartingTalos)
		s.start()
		s.node(1).Fail(machine.OpEtcdMembers, nodeerror.NodeError)
		s.patch(etcdFlag)
		s.pass(5 * time.Minute)
		assert.Empty(t, s.changes())
		assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "False QuorumLoss")
	})
}

// Req: L-11
func TestWorkingEtcdWaitsForTrialOfOtherMember(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		talos                         string
		kind                          v1alpha1.OperationType
		restartsEtcd, responds, waits bool
	}{
		{restartingTalos, v1alpha1.OperationConfigure, true, true, true},
		{restartingTalos, v1alpha1.OperationConfigure, false, true, false},
		{restartingTalos, v1alpha1.OperationConfigure, true, false, false},
		{restartingTalos, v1alpha1.OperationReboot, false, true, true},
		{restartingTalos, v1alpha1.OperationReboot, false, false, false},
		{restartingTalos, v1alpha1.OperationUpgrade, false, true, true},
		{"v1.14.9", v1alpha1.OperationReboot, false, true, false},
	} {
		runCase(t, fmt.Sprint(c), func(t *testing.T) {
			s := newSite(t, 3, 0, c.talos)
			s.start()
			state, target, err := NewInspector(s.options).options.inspectMachine(t.Context(), namespace, name(2))
			require.NoError(t, err)
			state.members[0].Status.Trial = &v1alpha1.ConfigTrial{ExpiresAt: metav1.NewTime(state.now.Add(time.Minute))}
			target.reported.Ready = false
			target.change.effect.RestartsEtcd = c.restartsEtcd
			if !c.responds {
				target.etcdMembers = nil
			}
			blockers := state.clusterBlockers(target, &v1alpha1.MachineOperation{Type: c.kind})
			assert.Equal(t, c.waits, strings.Contains(fmt.Sprint(v1alpha1.Messages(blockers)), "tries a change"))
		})
	}
}
