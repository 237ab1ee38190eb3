package taloscluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/hostfake"
)

// withBothAPIs runs a test for an upgrade with each API of Talos.
func withBothAPIs(t *testing.T, test func(t *testing.T, talos string)) {
	t.Parallel()
	for _, talos := range []string{oldTalos, midTalos} {
		t.Run(talos, func(t *testing.T) {
			t.Parallel()
			test(t, talos)
		})
	}
}

// The server does not evict itself (tuppr#310), cordons workers itself (talos#14139), and reboots through the firmware (talos#14146).
//
// Req: L-02, L-03
func TestUpgradeHoldsNoUnitAndSparesTheServer(t *testing.T) {
	withBothAPIs(t, func(t *testing.T, talos string) {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 3, 5, talos)
			s.addServer(2)
			for i := range 10 {
				s.addUnit(fmt.Sprint("unit-", i), 4+i%5, "")
			}
			s.start()
			writes := s.api.Writes()
			plan, err := s.planUpgrade()
			require.NoError(t, err)
			require.Len(t, plan.Machines, 8)
			assert.Empty(t, plan.Blockers)
			assert.Equal(t, []string{v1alpha1.ReasonUnitMoves, v1alpha1.ReasonUnitMoves}, reasonsOf(plan.Machines[2].Warnings))
			assert.Equal(t, "unit-5", plan.Machines[2].Warnings[1].Object.Name)
			assert.Equal(t, "factory.talos.dev/metal-installer/"+schematic(2)+":"+newTalos, plan.Machines[7].Image)
			assert.Equal(t, []string{v1alpha1.ReasonHoldUnavailable}, reasonsOf(plan.Machines[7].Blockers))
			assert.Equal(t, writes, s.api.Writes())

			s.upgrade()
			s.until("seven machines", func() bool { return s.progress().Done == 7 })
			s.pass(10 * time.Minute)
			assert.Equal(t, []int{1, 3, 4, 5, 6, 7, 8}, s.reboots())
			assert.Equal(t, v1alpha1.UpgradeWaiting, s.progress().Phase)
			assert.Contains(t, s.progress().Message, "kubectl fieldplane -n site-a machine consent node-2")
			s.expectReleased(2)

			s.consent(2)
			s.untilPhase(v1alpha1.UpgradeComplete)
			s.expectUpgraded()
			assert.Empty(t, s.held)
			for n := 1; n <= s.machines; n++ {
				assert.Empty(t, s.node(n).Calls(machine.OpReboot, machine.OpRemoveEtcdMember), "omni#750")
				assert.Equal(t, n <= 3, len(s.node(n).Calls(machine.OpForfeitLeadership)) > 0)
			}
			s.pass(time.Minute)
			writes = s.api.Writes()
			s.pass(10 * time.Minute)
			assert.Equal(t, writes, s.api.Writes(), "an unchanged status is written")
		})
	})
}

// Req: L-02
func TestNothingHappensWithoutAVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 1, oldTalos)
		s.start()
		s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.InstallImage = "ghcr.io/siderolabs/installer:" + newTalos })
		s.pass(10 * time.Minute)
		assert.Empty(t, s.reboots())
		assert.Empty(t, s.node(2).Calls(machine.OpInstall, machine.OpPull))
		assert.Contains(t, s.condition(2, v1alpha1.ConditionUpToDate), "False TalosDiffers")
	})
}

// Req: L-03
func TestSmallClusterNamesTheOutageAndWaits(t *testing.T) {
	withBothAPIs(t, func(t *testing.T, talos string) {
		for members := 1; members <= 2; members++ {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, members, 0, talos)
				s.addServer(1)
				s.addUnit("mixer", 1, "no other node")
				s.start()
				s.upgrade()
				for n := members; n >= 1; n-- {
					s.untilMessage(n, "etcd would lose its quorum")
					s.pass(10 * time.Minute)
					assert.Contains(t, s.operation(n).Message, "could get no HOLD")
					assert.NotContains(t, s.operation(n).Message, "to rest", "Units at rest do not keep the quorum")
					assert.NotContains(t, s.reboots(), n)
					assert.Empty(t, s.held)
					s.consent(n)
				}
				s.untilPhase(v1alpha1.UpgradeComplete)
				s.expectUpgraded()
				assert.Equal(t, []string{"mixer"}, s.held)
			})
		}
	})
}

// Req: L-03
func TestUnitThatCannotMoveBlocksOnlyItsMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 2, midTalos)
		s.addUnit("mixer", 4, "its probe is pinned")
		s.start()
		s.upgrade()
		s.until("four machines", func() bool { return s.progress().Done == 4 })
		s.editStatus(4, func(status *v1alpha1.TalosMachineStatus) {
			status.Operation.Consent = &v1alpha1.Consent{Namespaces: []string{"site-b"}, AcceptQuorumLoss: true, SkipDrain: true}
		})
		s.pass(10 * time.Minute)
		assert.Contains(t, s.progress().Message, "site-a/mixer needs the machine: its probe is pinned")
		assert.Empty(t, s.node(4).Calls(machine.OpInstall))

		s.locked(func() { s.units = nil })
		s.untilPhase(v1alpha1.UpgradeComplete)
		assert.Empty(t, s.held)
	})
}

// At each moment, a Unit either cannot start, or stops the reboot.
//
// Req: L-03, L-11
func TestUnitThatStartsLateStopsTheReboot(t *testing.T) {
	t.Parallel()
	atEachEffect(t, func(t *testing.T, arm func(*site, func())) {
		s := newSite(t, 1, 1, midTalos)
		s.setTalos(1, func(status *machine.Status) { status.TalosVersion = newTalos })
		s.start()
		started := false
		arm(s, func() {
			started = len(s.reboots()) == 0 && s.startUnit("mixer", 2)
		})
		s.upgrade()
		s.pass(5 * time.Minute)
		assert.Equal(t, started, len(s.reboots()) == 0)
		assert.Empty(t, s.held)
	})
}

// Our drain ends before that of Talos begins (talos#9882). It names the pod, and resumes (tuppr#575).
//
// Req: L-02
func TestDrainRespectsBudgets(t *testing.T) {
	withBothAPIs(t, func(t *testing.T, talos string) {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 3, 0, talos)
			s.addPod("default", "protected", 2, nil)
			s.start()
			s.upgrade()
			s.pass(20 * time.Minute)
			assert.Equal(t, []int{1}, s.reboots())
			assert.Equal(t, v1alpha1.UpgradeWaiting, s.progress().Phase)
			assert.Contains(t, s.progress().Message, "default/protected (its PodDisruptionBudget forbids the eviction)")

			s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Upgrade.PauseBeforeNextMachine = true })
			s.untilPhase(v1alpha1.UpgradePaused)
			s.expectReleased(2)
			require.NoError(t, s.kube.CoreV1().Pods("default").Delete(t.Context(), "protected", metav1.DeleteOptions{}))
			s.pass(time.Minute)
			assert.Equal(t, []int{1}, s.reboots())

			s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Upgrade.PauseBeforeNextMachine = false })
			s.untilPhase(v1alpha1.UpgradeComplete)
			s.expectUpgraded()
			assert.Len(t, s.node(2).Calls(machine.OpInstall, machine.OpPull), 1)
		})
	})
}

// Req: L-02
func TestMachinesRebootOnlyInTheWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 0, midTalos)
		s.addPod("default", "protected", 2, nil)
		s.start()
		s.editCluster(func(spec *v1alpha1.TalosClusterSpec) {
			spec.Upgrade = v1alpha1.ClusterUpgrade{TalosVersion: newTalos, Windows: []v1alpha1.MaintenanceWindow{
				{Start: "00:10", Duration: scalar.Duration{Duration: 10 * time.Minute}},
				{Start: "00:30", Duration: scalar.Duration{Duration: 10 * time.Minute}},
			}}
		})
		s.pass(9 * time.Minute)
		assert.Contains(t, s.progress().Message, "opens on Saturday, 2000-01-01 00:10 UTC")
		assert.Empty(t, s.reboots())

		s.pass(13 * time.Minute)
		s.expectReleased(2)
		require.NoError(t, s.kube.CoreV1().Pods("default").Delete(t.Context(), "protected", metav1.DeleteOptions{}))
		s.pass(7 * time.Minute)
		assert.Equal(t, []int{1}, s.reboots())
		s.untilPhase(v1alpha1.UpgradeComplete)
	})
}

// Req: L-02
//
//test:extended
func TestKilledServerFinishesTheUpgrade(t *testing.T) {
	withBothAPIs(t, func(t *testing.T, talos string) {
		atEachEffect(t, func(t *testing.T, arm func(*site, func())) {
			s := newSite(t, 1, 1, talos)
			s.addServer(1)
			s.addUnit("mover", 2, "")
			s.addUnit("pinned", 1, "its probe is pinned")
			arm(s, s.restartOnKill())
			s.upgrade()
			s.untilMessage(1, "waits for consent")
			s.consent(1)
			s.untilPhase(v1alpha1.UpgradeComplete)
			s.expectUpgraded()
			assert.Equal(t, []int{2, 1}, s.reboots())
			assert.Equal(t, []string{"pinned"}, s.held)
		})
	})
}

// Req: L-02
//
//test:extended
func TestLostMachineStopsTheUpgradeUntilItReturns(t *testing.T) {
	withBothAPIs(t, func(t *testing.T, talos string) {
		// The first control plane is being upgraded, and the second one is not.
		for lost := 1; lost <= 2; lost++ {
			atEachEffect(t, func(t *testing.T, arm func(*site, func())) {
				s := newSite(t, 3, 0, talos)
				for n := 2; n <= 3; n++ {
					s.setTalos(n, func(status *machine.Status) { status.TalosVersion = newTalos })
				}
				s.start()
				var before []int
				arm(s, func() {
					// The observation cannot see a failure in the moment between the stored step and the reboot.
					before = s.reboots()
					if s.operation(1).Step == v1alpha1.StepRebooting {
						before = []int{1}
					}
					s.locked(func() { s.afterBoot[lost] = func() { s.switchOff(lost) } })
					s.switchOff(lost)
				})
				s.upgrade()
				s.pass(3 * time.Minute)
				if s.progress().Phase != v1alpha1.UpgradeComplete {
					assert.Subset(t, before, s.reboots())
					assert.NotEmpty(t, s.progress().Message)
				}
				s.locked(func() { delete(s.afterBoot, lost) })
				s.switchOn(lost)
				s.untilPhase(v1alpha1.UpgradeComplete)
				s.expectUpgraded()
				assert.Equal(t, []int{1}, s.reboots())
			})
		}
	})
}

// Req: L-02
//
//test:extended
func TestFailedStepStopsTheRollout(t *testing.T) {
	t.Parallel()
	boots := func(change func(*machine.Status)) func(*site) {
		return func(s *site) { s.afterBoot[2] = func() { s.setTalos(2, change) } }
	}
	for name, c := range map[string]struct {
		talos   string
		fault   func(*site)
		message string
	}{
		"the image does not exist": {
			midTalos, func(s *site) { s.node(2).Fail(machine.OpInstall, nodeerror.Rejected) }, "installation failed",
		},
		"the registry never responds": {
			oldTalos, func(s *site) { s.node(2).Fail(machine.OpPull, nodeerror.NodeError) }, "installation failed",
		},
		"the machine refuses": {oldTalos, func(s *site) { s.node(2).Fail(machine.OpUpgrade, nodeerror.NodeError) }, "refuses to reboot"},
		"fallback, or talos#8467: the install medium boots": {
			midTalos, boots(func(status *machine.Status) { status.TalosVersion = midTalos }), "its previous Talos v1.13.2, not v1.13.9",
		},
		"talos#10364: a still older version boots": {
			midTalos, boots(func(status *machine.Status) { status.TalosVersion = oldTalos }), "Talos v1.12.11 (it ran v1.13.2 before)",
		},
		"another schematic boots": {
			midTalos, boots(func(status *machine.Status) { status.Schematic = schematic(99) }), "not with its schematic",
		},
		"it is never ready": {midTalos, boots(func(status *machine.Status) { status.Ready = false }), "is not ready, 20m0s after"},
		"talos#14146: the cold boot hangs": {
			midTalos, func(s *site) { s.afterBoot[2] = func() { s.switchOff(2) } }, "does not respond, 20m0s after",
		},
		"it starts in maintenance mode": {
			oldTalos, func(s *site) { s.afterBoot[2] = func() { s.node(2).Fail(machine.OpDial, nodeerror.InMaintenance) } },
			"maintenance mode",
		},
		"talos#10999: the installer fails, and the new version runs": {midTalos, func(s *site) {
			s.node(2).After(machine.OpInstall, func(context.Context, machinetest.Call) error {
				s.node(2).Reboot()
				return &nodeerror.Error{Class: nodeerror.Rejected}
			})
		}, "runs Talos v1.13.9 now, and its upgrade has failed"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 3, 0, c.talos)
				c.fault(s)
				s.start()
				s.upgrade()
				s.untilPhase(v1alpha1.UpgradeFailed)
				reboots := s.reboots()
				s.pass(10 * time.Minute)
				assert.Contains(t, s.progress().Message, c.message)
				assert.Contains(t, s.progress().Message, "cluster resume c")
				assert.Equal(t, reboots, s.reboots())
				assert.NotContains(t, reboots, 3)
				assert.Len(t, s.events.WithReason(v1alpha1.ReasonOperationFailed), 1)

				s.locked(func() { delete(s.afterBoot, 2) })
				s.node(2).Before(machine.OpInstall, nil).Before(machine.OpPull, nil).Before(machine.OpUpgrade, nil)
				s.switchOn(2)
				s.setTalos(2, func(status *machine.Status) {
					status.Ready = true
					status.Schematic = schematic(2)
				})
				s.pass(time.Minute)
				s.expectReleased(2)
				s.resume()
				s.untilPhase(v1alpha1.UpgradeComplete)
				s.expectUpgraded()
			})
		})
	}
}

// Req: L-02
func TestUpgradeWaitsForEtcd(t *testing.T) {
	for message, fault := range map[string]func(*site){
		"cannot vote yet": func(s *site) { // talos#7903
			s.setEtcd([]machine.EtcdMember{{ID: 1}, {ID: 2}, {ID: 3, Learner: true}})
		},
		"etcd of TalosMachine node-3": func(s *site) { s.node(3).Fail(machine.OpEtcdMembers, nodeerror.NodeError) },
		"etcd has 4 members":          func(s *site) { s.setEtcd([]machine.EtcdMember{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 9}}) },
		"etcd remove-member 0000000000000009": func(s *site) {
			s.setEtcd([]machine.EtcdMember{
				{ID: 1, Hostname: nodeName(1)}, {ID: 2, Hostname: nodeName(2)}, {ID: 9, Hostname: "dead"}, {ID: 3, Hostname: nodeName(3)},
			})
		},
		"Node node-4 is not ready": func(s *site) { s.setNodeReady(4, false) },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 3, 1, midTalos)
			fault(s)
			s.upgradeOnly(1)
			s.pass(time.Minute)
			assert.Contains(t, s.progress().Message, message)
			assert.Empty(t, s.reboots())
		})
	}
}

// Another version of Talos may be the repair.
//
// Req: L-02
func TestOnlyBrokenMachineIsUpgradedFirst(t *testing.T) {
	t.Parallel()
	for _, broken := range [][]int{{2}, {4}, {2, 3}, {2, 4}} {
		runCase(t, fmt.Sprint(broken), func(t *testing.T) {
			s := newSite(t, 3, 1, midTalos)
			for _, n := range broken {
				s.setTalos(n, func(status *machine.Status) { status.Ready = false })
			}
			s.start()
			s.upgrade()
			s.pass(5 * time.Minute)
			if len(broken) > 1 {
				assert.Empty(t, s.reboots())
			} else {
				assert.Equal(t, broken[0], s.reboots()[0])
			}
		})
	}
}

// An upgrade goes by the version that a machine reports, not by the stored one (omni#3360).
func TestMachineDecidesWhichVersionItRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 0, oldTalos)
		s.editStatus(1, func(status *v1alpha1.TalosMachineStatus) { status.TalosVersion = newTalos })
		s.setTalos(2, func(status *machine.Status) { status.TalosVersion = newTalos })
		s.start()
		s.upgrade()
		s.untilPhase(v1alpha1.UpgradeComplete)
		assert.Equal(t, []int{1, 3}, s.reboots())
	})
}

// No upgrade begins with an installer that would drop the machine's extensions (turing-rk1-cluster#45).
func TestInstallerWithoutTheSchematicIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 0, oldTalos)
		s.start()
		s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.InstallImage = "ghcr.io/siderolabs/installer:" + oldTalos })
		s.upgrade()
		s.pass(time.Minute)
		assert.Contains(t, s.progress().Message, "lacks the machine's extensions")
		plan, err := s.planUpgrade()
		require.NoError(t, err)
		assert.Contains(t, reasonsOf(plan.Blockers), s.progress().Blocker.Reason)
		assert.Empty(t, s.reboots())
	})
}

// The Kubernetes API is unavailable while its virtual address moves (talos#7859, talos#6796).
//
// Req: L-03
func TestNoRebootWithoutADrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 0, midTalos)
		s.addUnit("mixer", 1, "")
		s.apiDown = true
		s.start()
		s.upgrade()
		s.pass(10 * time.Minute)
		assert.Contains(t, s.progress().Message, "the Node cannot be drained")
		assert.NotContains(t, s.progress().Message, "mixer")
		assert.Empty(t, s.reboots())

		s.consent(1)
		s.until("one machine", func() bool { return s.progress().Done == 1 })
		assert.Equal(t, []string{"mixer"}, s.held)
		s.locked(func() { s.apiDown = false })
		s.untilPhase(v1alpha1.UpgradeComplete)
	})
}

func TestSecondReplicaOfServerNeedsNoConsent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 0, midTalos)
		s.addUnit("mixer", 1, "")
		s.addServer(1)
		s.addServer(2)
		s.start()
		s.upgrade()
		// No Deployment replaces the first replica, so the second one is the only server afterwards.
		s.untilMessage(2, "fieldplane's server runs on this machine")
		s.pass(time.Minute)
		assert.Equal(t, []int{1, 3}, s.reboots())
	})
}

func TestCordonOfAdministratorStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 0, midTalos)
		_, err := s.kube.CoreV1().Nodes().Patch(t.Context(), nodeName(1), types.MergePatchType,
			[]byte(`{"spec":{"unschedulable":true}}`), metav1.PatchOptions{})
		require.NoError(t, err)
		s.start()
		s.upgrade()
		s.untilPhase(v1alpha1.UpgradeComplete)
		assert.True(t, s.kubeNode(nodeName(1)).Spec.Unschedulable)
		assert.NotContains(t, s.kubeNode(nodeName(1)).Labels, v1alpha1.MaintenanceLabel)
	})
}

func TestCancelledUpgradeReleasesTheNode(t *testing.T) {
	for name, cancel := range map[string]func(*site){
		"the version is removed": func(s *site) {
			s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Upgrade.TalosVersion = "" })
		},
		"the approval is withdrawn": func(s *site) { s.editSpec(1, func(spec *v1alpha1.TalosMachineSpec) { spec.Approved = nil }) },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 3, 0, midTalos)
			s.addPod("default", "protected", 1, nil)
			s.start()
			s.upgrade()
			s.untilMessage(1, "default/protected")
			cancel(s)
			s.pass(time.Minute)
			s.expectInService(1)
			assert.Empty(t, s.reboots(), name)
			assert.Len(t, s.events.With("may start Talos v1.13.9 at its next boot"), 1, name)
		})
	}
}

// A tenant's cluster can have Nodes with the names and UUIDs of the host's Nodes.
func TestOtherClusterCannotHoldUnitsOfHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 0, midTalos)
		s.addServer(1)
		s.addUnit("mixer", 1, "no other node")
		s.start()
		imitation := s.kubeNode(nodeName(1))
		imitation.UID = "other"
		pods, err := s.kube.CoreV1().Pods(metav1.NamespaceSystem).List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		s.options.Connect = (&site{kube: hostfake.New(imitation, pods)}).connect

		plan, err := s.planUpgrade()
		require.NoError(t, err)
		assert.Equal(t, []string{v1alpha1.ReasonQuorumLoss}, reasonsOf(plan.Machines[0].Blockers))
		assert.Equal(t, &v1alpha1.Consent{AcceptQuorumLoss: true}, plan.Machines[0].RequiredConsent)
	})
}

func TestTwoLeadersRebootOneMachineAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 1, midTalos)
		s.start()
		defer s.stop()
		s.start()
		s.upgrade()
		s.untilPhase(v1alpha1.UpgradeComplete)
		s.expectUpgraded()
		assert.Equal(t, []int{1, 2, 3, 4}, slices.Sorted(slices.Values(s.reboots())))
	})
}

// Req: L-03
func TestUnitMovesAfterAnotherOneIsHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 0, midTalos)
		s.addUnit("mixer", 1, "the runtime uses the probe's connection")
		s.addUnit("packer", 1, "")
		s.units[1].waitsFor = s.units[0]
		s.start()
		s.upgrade()
		s.untilMessage(1, "waits for consent")
		s.consent(1)
		s.untilPhase(v1alpha1.UpgradeComplete)
		assert.Equal(t, []string{"mixer"}, s.held)
	})
}

// Req: L-03
func TestMachineWithUnknownNodeIsNotRebooted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 0, midTalos)
		_, err := s.kube.CoreV1().Nodes().Patch(t.Context(), nodeName(2), types.MergePatchType,
			[]byte(`{"status":{"nodeInfo":{"systemUUID":""}}}`), metav1.PatchOptions{})
		require.NoError(t, err)
		s.start()
		s.upgrade()
		s.pass(5 * time.Minute)
		assert.Contains(t, s.progress().Message, "no Node has its UUID")
		assert.Empty(t, s.reboots(), "the health of machine 2 is unknown")
		s.consent(1)
		s.consent(3)
		s.pass(5 * time.Minute)
		assert.Equal(t, []int{1, 3}, s.reboots())
	})
}

// A user gives consent whenever the upgrade asks for it.
//
// Req: L-02
//
//test:extended
func TestPlannedOrderIsTheOrderOfTheReboots(t *testing.T) {
	t.Parallel()
	for seed := range testkit.Cases[uint64](3, 12) {
		runCase(t, fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			s := newSite(t, 1+random.IntN(3), random.IntN(3), midTalos)
			s.installerFollows = true
			s.addServer(1 + random.IntN(s.machines))
			for i := range random.IntN(3) {
				s.addUnit(fmt.Sprint("unit-", i), 1+random.IntN(s.machines), "no other node")
			}
			s.start()
			planned, err := s.planUpgrade()
			require.NoError(t, err)
			s.upgrade()
			s.until("complete", func() bool {
				for n := 1; n <= s.machines; n++ {
					if asked := s.progress(); asked.MachineName == name(n) && asked.Blocker != nil && asked.Blocker.Overridable {
						s.consent(n)
					}
				}
				return s.progress().Phase == v1alpha1.UpgradeComplete
			})
			require.Len(t, s.reboots(), len(planned.Machines))
			for i, n := range s.reboots() {
				assert.Equal(t, planned.Machines[i].Name, name(n), "reboot %d", i)
				assert.Contains(t, s.condition(n, v1alpha1.ConditionUpToDate), "True UpToDate")
			}
		})
	}
}

// Req: L-13
func TestPlanShowsWhatTheNewTalosChanges(t *testing.T) {
	const target = "v1.14.1"
	planOf := func(s *site) v1alpha1.UpgradePlanStatus {
		s.start()
		planned, err := NewInspector(s.options).PlanUpgrade(s.t.Context(), s.cluster(), v1alpha1.UpgradePlanSpec{TalosVersion: target})
		require.NoError(s.t, err)
		return planned
	}
	runCase(t, "each warning comes once, also during a pause", func(t *testing.T) {
		s := newSite(t, 3, 1, newTalos)
		s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Upgrade.PauseBeforeNextMachine = true })
		planned := planOf(s)
		want := []string{v1alpha1.WarningTalosChanges, v1alpha1.WarningTalosChanges, v1alpha1.ReasonUpgradePaused}
		assert.Equal(t, want, reasonsOf(planned.Warnings))
		for _, next := range planned.Machines {
			assert.NotContains(t, next.Image, "ghcr.io", "it has no installer of this version")
		}
	})
	runCase(t, "the configuration names no installer", func(t *testing.T) {
		s := newSite(t, 1, 0, newTalos)
		s.runWith(1, "machine: {install: {image: {$patch: delete}}}")
		assert.Regexp(t, `^factory\.talos\.dev/.*:`+target, planOf(s).Machines[0].Image)
	})
	runCase(t, "the cluster runs that minor version", func(t *testing.T) {
		assert.Empty(t, planOf(newSite(t, 1, 1, "v1.14.0")).Warnings)
	})
	runCase(t, "etcd would not start until a reboot removes its flag", func(t *testing.T) {
		s := newSite(t, 3, 0, newTalos)
		s.runWith(1, "cluster: {etcd: {extraArgs: {experimental-max-learners: '2'}}}")
		s.writeSpec(1, func(spec *v1alpha1.TalosMachineSpec) { spec.ConfigPatches = nil })
		assert.Contains(t, strings.Join(v1alpha1.Messages(planOf(s).Blockers), " "), "no experimental flags")
		s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Upgrade.TalosVersion = target })
		s.untilMessage(1, "no experimental flags")
		s.pass(10 * time.Minute)
		assert.NotContains(t, s.reboots(), 1)
	})
}
