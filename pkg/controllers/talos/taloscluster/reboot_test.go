package taloscluster

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/talos/effect"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// changeNeedsReboot changes the configuration of a machine, and waits until the change waits for a reboot.
func (s *site) changeNeedsReboot(n int, value string) {
	s.node(n).NeedsReboot(func(running, next []byte) bool { return string(running) != string(next) })
	s.editSpec(n, func(spec *v1alpha1.TalosMachineSpec) { spec.NodeLabels = map[string]string{"line": value} })
	s.pass(15 * time.Second)
	require.NotEmpty(s.t, s.machine(n).Status.PendingConfigHash)
}

// Req: L-03, L-09
func TestRequestedRebootDrainsFirst(t *testing.T) {
	t.Parallel()
	for members := 1; members <= 3; members++ {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, members, 1, newTalos)
			s.addUnit("mixer", 1, "")
			s.start()
			s.changeNeedsReboot(1, "a")
			s.request(1, v1alpha1.OperationReboot)
			s.pass(time.Minute)
			if members < 3 {
				assert.Contains(t, s.operation(1).Message, "etcd would lose its quorum")
				assert.Empty(t, s.reboots())
				s.consent(1)
				s.pass(time.Minute)
			}
			assert.Equal(t, []int{1}, s.reboots())
			assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "True UpToDate")
			s.expectInService(1)
			assert.Empty(t, s.held)
		})
	}
}

func TestAnotherChangeEndsTheDrain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 1, newTalos)
		s.addPod("default", "protected", 2, nil)
		s.start()
		s.changeNeedsReboot(2, "a")
		s.request(2, v1alpha1.OperationReboot)
		s.untilMessage(2, "default/protected")
		s.changeNeedsReboot(2, "b")
		s.expectInService(2)
		assert.Empty(t, s.reboots())
	})
}

// Req: L-09
func TestRebootRepairsTheOnlyControlPlane(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 1, newTalos)
		s.start()
		s.locked(func() { s.apiDown = true })
		for n := 1; n <= 2; n++ {
			s.setTalos(n, func(status *machine.Status) { status.Ready = false })
		}
		// The first change does not repair it, and must not delay the second one.
		for i, value := range []string{"a", "b"} {
			s.changeNeedsReboot(1, value)
			s.pass(15 * time.Second)
			require.False(t, s.machine(1).Status.Operation.Underway())
			s.request(1, v1alpha1.OperationReboot)
			s.untilMessage(1, "cannot be drained")
			s.consent(1)
			s.pass(time.Minute)
			assert.Len(t, s.reboots(), i+1)
		}
	})
}

// A repair and a reset do not wait until the other control planes are healthy.
//
// Req: L-03, L-11
func TestLastAPIServerWaitsForUnits(t *testing.T) {
	t.Parallel()
	for _, kind := range []v1alpha1.OperationType{v1alpha1.OperationReboot, v1alpha1.OperationReset} {
		runCase(t, string(kind), func(t *testing.T) {
			s := newSite(t, 3, 0, newTalos)
			s.addUnit("mixer", 2, "no other node")
			s.setNodeReady(1, false)
			for n := 2; n <= 3; n++ {
				s.setTalos(n, func(status *machine.Status) { status.ControlPlaneImages = map[string]string{} })
			}
			s.start()
			s.request(1, kind)
			s.pass(time.Minute)
			assert.Equal(t, []string{v1alpha1.ReasonHoldUnavailable}, reasonsOf(s.operation(1).Blockers))
			assert.Empty(t, s.reboots())
		})
	}
}

// Req: L-11
func TestRebootRepairsEtcdWithoutAQuorum(t *testing.T) {
	scenario(t, 2, 0, func(t *testing.T, s *site) {
		for n := 1; n <= 2; n++ {
			s.node(n).Fail(machine.OpEtcdMembers, nodeerror.NodeError)
			s.setTalos(n, func(status *machine.Status) { status.Ready = false })
		}
		s.request(1, v1alpha1.OperationReboot)
		s.untilMessage(1, "waits for consent")
		s.consent(1)
		s.pass(time.Minute)
		assert.Equal(t, []int{1}, s.reboots())
	})
}

// Talos takes new flags of etcd without a reboot, but etcd does not.
//
// Req: L-11
func TestChangeOfEtcdWaitsForItsReboot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 0, newTalos)
		s.start()
		s.patch("cluster: {etcd: {extraArgs: {election-timeout: '5000'}}}")
		s.pass(5 * time.Minute)
		assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "False RebootRequired")
		assert.Contains(t, s.condition(1, v1alpha1.ConditionRebootRequired), "cluster.etcd.extraArgs")
		assert.Empty(t, s.node(1).Calls(machine.OpApply))

		s.request(1, v1alpha1.OperationReboot)
		s.pass(time.Minute)
		assert.Equal(t, []int{1}, s.reboots())
		assert.Equal(t, machine.ModeStaged, s.node(1).Calls(machine.OpApply)[0].Mode)
		assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), "True UpToDate")
		assert.Contains(t, s.condition(2, v1alpha1.ConditionUpToDate), "False RebootRequired")
	})
}

// Req: L-11, A-06
//
//test:extended
func TestKilledServerRebootsOnce(t *testing.T) {
	t.Parallel()
	for _, withChange := range []bool{false, true} {
		atEachEffect(t, func(t *testing.T, arm func(*site, func())) {
			s := newSite(t, 1, 1, newTalos)
			kill := s.restartOnKill()
			if withChange {
				s.changeNeedsReboot(2, "a")
			}
			arm(s, kill)
			s.request(2, v1alpha1.OperationReboot)
			s.until("the end", func() bool { return s.machine(2).Status.Operation == nil })
			s.pass(time.Minute)
			assert.Equal(t, []int{2}, s.reboots())
			assert.Equal(t, withChange, len(s.node(2).Calls(machine.OpApply)) > 0)
			assert.Contains(t, s.condition(2, v1alpha1.ConditionUpToDate), "True UpToDate")
			assert.Nil(t, s.cluster().Status.Lock)
			s.expectInService(2)
		})
	}
}

// Req: T-18a
func TestFailedRebootIsNotRepeated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 1, newTalos)
		previous, _ := s.node(2).Configuration()
		s.node(2).After(machine.OpReboot, func(context.Context, machinetest.Call) error {
			s.node(2).SetConfiguration(previous)
			return nil
		})
		s.start()
		s.changeNeedsReboot(2, "a")
		s.request(2, v1alpha1.OperationReboot)
		s.untilMessage(2, "does not run the changed configuration after its reboot")
		s.pass(30 * time.Minute)
		assert.Len(t, s.node(2).Calls(machine.OpReboot), 1)
		assert.Contains(t, s.condition(2, v1alpha1.ConditionUpToDate), "False RebootRequired")
		s.expectInService(2)
	})
}

// Req: L-11
func TestRebootWaitsForAStoredStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 1, newTalos)
		s.startWaits = true
		s.start()
		s.request(2, v1alpha1.OperationReboot)
		s.pass(time.Minute)
		assert.Equal(t, &v1alpha1.Outage{NodeName: nodeName(2)}, s.cluster().Outage())

		s.addUnit("mixer", 2, "no other node")
		s.locked(func() { s.startWaits = false })
		s.pass(time.Minute)
		assert.Empty(t, s.reboots())
		assert.Nil(t, s.cluster().Outage(), "other Units cannot start while the reboot waits")
	})
}

// If the server lost its pod during the drain, the next one could not start on a cordoned Node.
//
// Req: L-03
func TestServerNeverCordonsItsOwnNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 1, newTalos)
		s.addServer(2)
		s.addPod("default", "protected", 2, nil)
		s.onEffect = func() { assert.False(t, s.kubeNode(nodeName(2)).Spec.Unschedulable) }
		s.start()
		s.request(2, v1alpha1.OperationReboot)
		s.untilMessage(2, "default/protected")
		assert.Equal(t, []corev1.Taint{{Key: v1alpha1.MaintenanceLabel, Effect: corev1.TaintEffectNoSchedule}},
			s.kubeNode(nodeName(2)).Spec.Taints)

		require.NoError(t, s.kube.CoreV1().Pods("default").Delete(t.Context(), "protected", metav1.DeleteOptions{}))
		s.pass(time.Minute)
		assert.Equal(t, []int{2}, s.reboots())
		s.expectInService(2)
	})
}

// Req: L-09
func TestExternalStagedConfigurationNeverStarts(t *testing.T) {
	t.Parallel()
	for title, c := range map[string]struct {
		begin   func(*site)
		reboots []int
	}{
		"a reboot":   {func(s *site) { s.request(2, v1alpha1.OperationReboot) }, nil},
		"an upgrade": {(*site).upgrade, []int{2}},
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, 1, 1, midTalos)
			s.setTalos(1, func(status *machine.Status) { status.TalosVersion = newTalos })
			running, _ := s.node(2).Configuration()
			session, err := s.net.Dial(t.Context(), address(2)+":50000", machine.Access{Bundle: s.bundle, Role: machine.RoleAdmin})
			require.NoError(t, err)
			staged := bytes.Replace(running, []byte("wipe: false"), []byte("wipe: true"), 1)
			_, err = session.Apply(t.Context(), staged, machine.ModeStaged, false)
			require.NoError(t, err)
			s.start()
			c.begin(s)
			s.pass(time.Minute)
			assert.Equal(t, []string{v1alpha1.ReasonDriftNotAccepted}, reasonsOf(s.operation(2).Blockers))
			assert.Empty(t, s.reboots())

			drift := s.machine(2).Status.Drift
			s.editSpec(2, func(spec *v1alpha1.TalosMachineSpec) { spec.AcceptedDrift = drift })
			s.pass(2 * time.Minute)
			assert.Equal(t, c.reboots, s.reboots())
			assert.Contains(t, s.condition(2, v1alpha1.ConditionDrifted), "False AsExpected")
			s.expectInService(2)
		})
	}
}

// Req: L-11
func TestUnapprovedMachineKeepsLockDuringItsReboot(t *testing.T) {
	scenario(t, 1, 2, func(t *testing.T, s *site) {
		s.locked(func() { s.afterBoot[2] = func() { s.switchOff(2) } })
		s.request(2, v1alpha1.OperationReboot)
		s.until("the reboot", func() bool { return len(s.reboots()) == 1 })
		s.editSpec(2, func(spec *v1alpha1.TalosMachineSpec) { spec.Approved = nil })
		s.request(3, v1alpha1.OperationReboot)
		s.pass(2 * time.Minute)
		assert.Equal(t, []int{2}, s.reboots())
		assert.Equal(t, nodeName(2), s.expectLock(2).NodeName)

		s.switchOn(2)
		s.pass(time.Minute)
		assert.Equal(t, []int{2, 3}, s.reboots())
		s.expectInService(2)
	})
}

// Req: L-11
func TestRebootOfBusyMachineFails(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		s.node(2).Fail(machine.OpReboot, nodeerror.Busy)
		s.request(2, v1alpha1.OperationReboot)
		s.pass(retryTimeout + 2*reactionTimeout)
		assert.Greater(t, len(s.node(2).Calls(machine.OpReboot)), 1)
		assert.Len(t, s.events.With("does not take the request to reboot"), 1)
		assert.Nil(t, s.cluster().Status.Lock)
		s.expectReleased(2)
	})
}

func TestRebootThatCannotBeginReleasesTheNode(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		s.addPod("default", "protected", 2, nil)
		s.changeNeedsReboot(2, "a")
		s.request(2, v1alpha1.OperationReboot)
		s.untilMessage(2, "default/protected")
		s.rotateCAs()
		s.pass(2 * time.Minute)
		s.expectInService(2)
		assert.Empty(t, s.reboots())
		assert.Len(t, s.events.With("The reboot was cancelled"), 1)
	})
}

func TestMessageOfRebootEndsWithItsCommand(t *testing.T) {
	d := &decision{observedState: &observedState{cluster: &v1alpha1.TalosCluster{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a"}}}}
	for _, length := range []int{1, notice.Max / 2, 2 * notice.Max} {
		m := &member{TalosMachine: &v1alpha1.TalosMachine{ObjectMeta: metav1.ObjectMeta{Name: "mixer-1"}}}
		part := effect.Change{Path: "machine.env." + strings.Repeat("A", length), Class: kinds.NeedsReboot}
		m.change.effect = effect.Effect{Class: kinds.NeedsReboot, Changes: []effect.Change{part}}

		message := notice.Bounded(d.explainReboot(m))
		assert.Contains(t, message, "machine.env.A")
		assert.Regexp(t, `: kubectl fieldplane -n site-a machine reboot mixer-1$`, message)
	}
}

// After a boot, Talos is ready before the kubelet has started the control plane. The kubelet has deleted the previous mirror pods by then.
//
// Req: L-11
func TestRebootEndsWhenControlPlanePodsRun(t *testing.T) {
	scenario(t, 3, 0, func(t *testing.T, s *site) {
		s.request(1, v1alpha1.OperationReboot)
		s.until("the reboot", func() bool { return len(s.reboots()) == 1 })
		pods := corev1.SchemeGroupVersion.WithResource("pods")
		require.NoError(t, s.kube.Tracker().Delete(pods, metav1.NamespaceSystem, "kube-apiserver-"+nodeName(1)))
		s.request(2, v1alpha1.OperationReboot)
		s.pass(5 * time.Minute)
		require.Equal(t, []int{1}, s.reboots())
		assert.Contains(t, s.operation(1).Message, "does not see the pod of kube-apiserver")

		config, _ := s.node(1).Configuration()
		s.runAPIServer(1, config)
		s.until("the next reboot", func() bool { return len(s.reboots()) == 2 })
	})
}
