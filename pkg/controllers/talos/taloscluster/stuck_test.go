package taloscluster

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// runCase runs a case of a table in virtual time.
func runCase(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

func (s *site) setAPIDown(down bool) { s.locked(func() { s.apiDown = down }) }

// upgradeOnly starts an upgrade that only one machine needs.
func (s *site) upgradeOnly(n int) {
	for other := 1; other <= s.machines; other++ {
		if other != n {
			s.setTalos(other, func(status *machine.Status) { status.TalosVersion = newTalos })
			s.editStatus(other, func(status *v1alpha1.TalosMachineStatus) { status.TalosVersion = newTalos })
		}
	}
	s.start()
	s.upgrade()
	s.pass(time.Second)
}

func (s *site) editNode(n int, change func(*corev1.Node)) {
	node := s.kubeNode(nodeName(n))
	change(node)
	require.NoError(s.t, s.kube.Tracker().Update(corev1.SchemeGroupVersion.WithResource("nodes"), node, ""))
}

// The kubelet of a ready Node confirms the end of a pod, also after the grace period.
//
// Req: L-02
func TestDrainWaitsForTerminatingPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 1, midTalos)
		s.addPod("default", "database", 2, func(pod *corev1.Pod) { pod.DeletionTimestamp = new(metav1.Now()) })
		s.upgradeOnly(2)
		s.pass(time.Minute)
		assert.Empty(t, s.reboots())
		assert.Contains(t, s.operation(2).Message, "default/database")

		require.NoError(t, s.kube.CoreV1().Pods("default").Delete(t.Context(), "database", metav1.DeleteOptions{}))
		s.pass(time.Minute)
		assert.Equal(t, []int{2}, s.reboots())
	})
}

// A drain ends although the successor of an evicted pod returns to the Node (cluster-api#6894).
func TestPodThatToleratesTheCordonIsEvictedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 1, midTalos)
		created := 0
		create := func() {
			created++
			s.addPod("default", fmt.Sprint("operator-", created), 2, func(pod *corev1.Pod) {
				pod.CreationTimestamp = metav1.Now()
				pod.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
			})
		}
		create()
		s.kube.PrependReactor("create", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
			if strings.HasPrefix(action.(clienttesting.CreateAction).GetObject().(metav1.Object).GetName(), "operator") {
				create()
			}
			return false, nil, nil
		})
		s.pass(time.Minute)
		s.upgradeOnly(2)
		s.pass(time.Minute)
		assert.Equal(t, []int{2}, s.reboots())
		assert.Equal(t, 2, created)
	})
}

// The console tolerates the taint of the server's Node, but no cordon. Each evicted replica returns to the same Node once.
//
// Req: U-06
func TestConsoleStaysOnlyOnTheServersNode(t *testing.T) {
	for name, tc := range map[string]struct{ workers, evictions int }{
		"only machine": {workers: 0, evictions: 2},
		// The scheduler may have chosen the Node before its cordon.
		"cordoned worker": {workers: 1, evictions: 4},
	} {
		runCase(t, name, func(t *testing.T) {
			s := newSite(t, 1, tc.workers, midTalos)
			s.addServer(1)
			drained := s.machines
			addReplica := func(name string) {
				s.addPod(serverNamespace, name, drained, func(pod *corev1.Pod) {
					pod.CreationTimestamp = metav1.Now()
					pod.Spec.Tolerations = []corev1.Toleration{{
						Key: v1alpha1.MaintenanceLabel, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule,
					}}
				})
			}
			addReplica("console-a")
			addReplica("console-b")
			var evictions atomic.Int32
			s.kube.PrependReactor("create", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
				name := action.(clienttesting.CreateAction).GetObject().(metav1.Object).GetName()
				if !strings.HasPrefix(name, "console") {
					return false, nil, nil
				}
				evictions.Add(1)
				if tc.workers == 0 || !strings.HasSuffix(name, "-next") {
					addReplica(name + "-next")
				}
				return false, nil, nil
			})
			s.pass(time.Minute)
			s.upgradeOnly(drained)
			s.consent(drained)
			s.pass(time.Minute)
			assert.Equal(t, []int{drained}, s.reboots())
			assert.EqualValues(t, tc.evictions, evictions.Load())
		})
	}
}

// Req: L-03
func TestLongDrainShowsWhatToDo(t *testing.T) {
	t.Parallel()
	for advice, prepare := range map[string]func(*site){
		"Delete these pods": func(s *site) { s.addPod("default", "protected", 2, nil) },
		"Check these Units": func(s *site) { s.units = []*unit{{name: "mixer", node: nodeName(2), waitsFor: &unit{}}} },
		"Check their devices": func(s *site) {
			s.units = []*unit{{name: "mixer", node: nodeName(2), blocker: "pinned", holds: true, since: time.Now().Add(time.Hour)}}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 1, 1, midTalos)
			prepare(s)
			s.upgradeOnly(2)
			s.consent(2)
			s.pass(drainOverdueAfter + time.Minute)
			assert.Contains(t, s.operation(2).Message, advice)
			assert.Contains(t, s.operation(2).Message, "cluster pause c")
			assert.Empty(t, s.reboots())
		})
	}
}

// Req: L-02
func TestPauseEndsDrainWithoutKubernetesAPI(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 1, midTalos)
		s.addPod("default", "protected", 2, nil)
		s.upgradeOnly(2)
		s.untilMessage(2, "default/protected")
		s.setAPIDown(true)
		s.untilMessage(2, "cannot be drained")
		s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Upgrade.PauseBeforeNextMachine = true })
		s.consent(2)
		s.pass(time.Minute)
		assert.Empty(t, s.reboots())
		s.setAPIDown(false)
		s.pass(time.Minute)
		s.expectReleased(2)
	})
}

// The repair of the Kubernetes API may need the lock.
func TestLostKubernetesAPIFreesTheLock(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*site){
		"in the drain": func(s *site) {
			s.addPod("default", "protected", 2, nil)
			s.upgradeOnly(2)
			s.untilMessage(2, "default/protected")
			s.setAPIDown(true)
			s.setTalos(1, func(status *machine.Status) { status.Ready = false })
		},
		"in the reboot": func(s *site) {
			s.afterBoot[2] = func() { s.setAPIDown(true) }
			s.upgradeOnly(2)
		},
	} {
		runCase(t, name, func(t *testing.T) {
			s := newSite(t, 1, 1, midTalos)
			lose(s)
			s.pass(returnTimeout + time.Minute)
			assert.False(t, s.machine(2).Status.Operation.Underway())
			s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Upgrade.TalosVersion = "" })
			s.pass(time.Minute)
			s.setAPIDown(false)
			s.pass(time.Minute)
			s.expectInService(2)
		})
	}
}

// The server undoes its cordon even if no operation records it (kured#63).
func TestNodeIsUncordonedAfterItsOperationIsGone(t *testing.T) {
	t.Parallel()
	for name, forget := range map[string]func(*site){
		"the drain is skipped": func(s *site) {
			s.addPod("default", "protected", 2, nil)
			s.upgradeOnly(2)
			s.untilMessage(2, "default/protected")
			s.setAPIDown(true)
			s.untilMessage(2, "cannot be drained")
			s.consent(2)
			s.untilPhase(v1alpha1.UpgradeComplete)
			s.editStatus(2, func(status *v1alpha1.TalosMachineStatus) { status.TalosVersion = newTalos })
			s.pass(time.Minute)
			s.setAPIDown(false)
		},
		"an older store is restored": func(s *site) {
			s.editNode(2, func(node *corev1.Node) {
				node.Labels = map[string]string{v1alpha1.MaintenanceLabel: string(markCordoned)}
				node.Spec.Unschedulable = true
			})
			s.start()
		},
	} {
		runCase(t, name, func(t *testing.T) {
			s := newSite(t, 1, 1, midTalos)
			forget(s)
			s.pass(time.Minute)
			assert.False(t, s.kubeNode(nodeName(2)).Spec.Unschedulable)
		})
	}
}

// Req: L-03
func TestServerDoesNotRebootOnCordonedNode(t *testing.T) {
	t.Parallel()
	for _, apiDown := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 1, 1, midTalos)
			s.addServer(2)
			s.addUnit("mixer", 2, "no other node")
			s.editNode(2, func(node *corev1.Node) { node.Spec.Unschedulable = true })
			s.apiDown = apiDown
			s.upgradeOnly(2)
			s.consent(2)
			s.pass(time.Minute)
			assert.Contains(t, s.operation(2).Message, "kubectl uncordon node-2")
			assert.Empty(t, s.held, "the process stops for a reboot that cannot happen")
			assert.Empty(t, s.reboots())

			s.editNode(2, func(node *corev1.Node) { node.Spec.Unschedulable = false })
			s.untilPhase(v1alpha1.UpgradeComplete)
		})
	}
}

// Req: L-03
func TestConsentWithdrawnDuringObservationHoldsNoUnit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 1, midTalos)
		s.addUnit("mixer", 2, "no other node")
		s.kube.PrependReactor("list", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
			if action.GetNamespace() == serverNamespace && strings.Contains(s.operation(2).Message, "app-2") {
				s.editStatus(2, func(status *v1alpha1.TalosMachineStatus) { status.Operation.Consent = nil })
			}
			return false, nil, nil
		})
		s.upgradeOnly(2)
		s.consent(2)
		s.pass(time.Minute)
		assert.Nil(t, s.operation(2).Consent)
		assert.Empty(t, s.held)
	})
}

func TestMachineWithoutAVersionFailsTheUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 1, midTalos)
		s.afterBoot[2] = func() { s.setTalos(2, func(status *machine.Status) { status.TalosVersion = "" }) }
		s.upgradeOnly(2)
		s.pass(returnTimeout + time.Minute)
		assert.Contains(t, s.operation(2).Message, "reports no version")
	})
}

func TestNamesOfNodesAreBounded(t *testing.T) {
	for copies := 1; copies <= 2; copies++ {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 1, 0, midTalos)
			node := s.kubeNode(nodeName(1))
			require.NoError(t, s.kube.CoreV1().Nodes().Delete(t.Context(), node.Name, metav1.DeleteOptions{}))
			for i := range copies {
				node.Name = fmt.Sprint(i, strings.Repeat("n", 10*notice.Max))
				require.NoError(t, s.kube.Tracker().Add(node))
			}
			s.upgradeOnly(1)
			blockers := s.operation(1).Blockers
			require.NotEmpty(t, blockers)
			for _, blocker := range blockers {
				assert.LessOrEqual(t, len(blocker.Message), notice.Max)
			}
		})
	}
}

// Req: L-03
func TestUnitThatStartsAfterDrainStopsDelayedReboot(t *testing.T) {
	t.Parallel()
	for name, delay := range map[string]func(*site) (resume func()){
		"the cluster is paused": func(s *site) func() {
			s.node(2).Fail(machine.OpApply, nodeerror.Busy)
			return func() {
				s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Paused = true })
				s.pass(time.Hour)
				s.node(2).Recover(machine.OpApply)
				s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Paused = false })
			}
		},
		"the first request is lost": func(s *site) func() {
			s.node(2).Fail(machine.OpReboot, nodeerror.Busy)
			return func() { s.node(2).Before(machine.OpReboot, nil) }
		},
	} {
		runCase(t, name, func(t *testing.T) {
			s := newSite(t, 1, 1, newTalos)
			s.start()
			s.changeNeedsReboot(2, "a")
			resume := delay(s)
			s.request(2, v1alpha1.OperationReboot)
			s.pass(30 * time.Second)
			require.Equal(t, v1alpha1.StepRebooting, s.operation(2).Step)
			s.addUnit("mixer", 2, "no other node")
			resume()
			s.pass(5 * time.Minute)
			assert.Empty(t, s.reboots())
		})
	}
}

// Req: L-10, L-11
func TestRepairsPassAResetThatCannotDrain(t *testing.T) {
	t.Parallel()
	for title, repair := range map[string]func(*site){
		"a replacement": func(s *site) {
			s.switchOff(3)
			s.request(3, v1alpha1.OperationReplace)
		},
		"a reboot": func(s *site) {
			s.setNodeReady(3, false)
			s.request(3, v1alpha1.OperationReboot)
		},
		"a correction": func(s *site) {
			s.setNodeReady(3, false)
			s.node(3).Before(machine.OpApply, func(context.Context, machinetest.Call) error {
				s.setNodeReady(3, true)
				return nil
			})
			s.label(3, "a")
		},
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, 1, 2, newTalos)
			s.addPod("default", "protected", 2, nil)
			s.start()
			s.request(2, v1alpha1.OperationReset)
			s.untilMessage(2, "default/protected")
			repair(s)
			s.pass(3 * time.Minute)
			assert.Nil(t, s.machine(3).Status.Operation)
			assert.Contains(t, s.operation(2).Message, "default/protected")
		})
	}
}

// Req: L-11
func TestBlockedRepairDoesNotEndADrain(t *testing.T) {
	scenario(t, 1, 2, func(t *testing.T, s *site) {
		s.addPod("default", "protected", 2, nil)
		s.request(2, v1alpha1.OperationReset)
		s.untilMessage(2, "default/protected")
		s.switchOff(3)
		s.request(3, v1alpha1.OperationReboot)
		s.pass(3 * time.Minute)
		assert.Empty(t, s.events.With("the drain is undone"))
	})
}

// Req: L-06, L-11
func TestRequestForUnresponsiveMachineExpires(t *testing.T) {
	t.Parallel()
	for _, kind := range []v1alpha1.OperationType{v1alpha1.OperationReboot, v1alpha1.OperationReset} {
		runCase(t, string(kind), func(t *testing.T) {
			s := newSite(t, 1, 1, newTalos)
			s.switchOff(2)
			s.start()
			s.request(2, kind)
			s.pass(returnTimeout - time.Minute)
			require.Equal(t, v1alpha1.StepWaiting, s.operation(2).Step)
			s.pass(2 * time.Minute)
			s.switchOn(2)
			s.pass(time.Minute)
			assert.Empty(t, s.reboots())
			assert.Len(t, s.events.With("the request has expired"), 1)
			s.expectInService(2)
		})
	}
}

// Req: L-11
func TestOldRequestDoesNotBeginAfterAPause(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Paused = true })
		s.request(2, v1alpha1.OperationReboot)
		s.editStatus(2, func(status *v1alpha1.TalosMachineStatus) {
			status.Operation.CreatedAt = metav1.NewTime(time.Now().Add(-requestLifetime))
		})
		s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Paused = false })
		s.pass(time.Minute)
		assert.Empty(t, s.reboots())
		assert.Len(t, s.events.With("the request has expired"), 1)
	})
}

// An administrator changes the cordon between the observation and the patch.
//
// Req: L-03
func TestMarkKeepsTheCordonOfAnAdministrator(t *testing.T) {
	t.Parallel()
	for _, cordoned := range []bool{false, true} {
		runCase(t, fmt.Sprint(cordoned), func(t *testing.T) {
			s := newSite(t, 1, 1, newTalos)
			s.editNode(2, func(node *corev1.Node) {
				node.Labels = map[string]string{v1alpha1.MaintenanceLabel: string(markOnly)}
				node.Spec.Unschedulable = !cordoned
			})
			s.kube.PrependReactor("patch", "nodes", func(clienttesting.Action) (bool, runtime.Object, error) {
				s.editNode(2, func(node *corev1.Node) { node.Spec.Unschedulable = cordoned })
				return false, nil, nil
			})
			s.start()
			s.pass(time.Minute)
			assert.NotContains(t, s.kubeNode(nodeName(2)).Labels, v1alpha1.MaintenanceLabel)
			assert.Equal(t, cordoned, s.kubeNode(nodeName(2)).Spec.Unschedulable)
		})
	}
}
