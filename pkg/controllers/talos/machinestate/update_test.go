package machinestate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// Req: T-18a, A-06
func TestUpdateIsTriedRecordedAndAppliedWithoutReboot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), worker(1))
		w.settle()
		var recorded *v1alpha1.MachineUpdate
		w.node(1).Before(machine.OpApply, func(context.Context, machinetest.Call) error {
			recorded = w.machine(1).Status.Update
			return nil
		})

		before := w.machine(1).Status.ConfigHash
		w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) })
		w.settle()
		require.NotNil(t, recorded)
		assert.NotNil(t, recorded.IntendedAt)
		assert.Nil(t, recorded.AppliedAt)
		assert.NotEqual(t, before, recorded.Hash)
		status := w.machine(1).Status
		require.NotNil(t, status.Update)
		assert.NotNil(t, status.Update.AppliedAt)
		assert.Equal(t, recorded.Hash, status.ConfigHash)
		assert.True(t, w.running(1))

		w.pass(shortInterval)
		w.expect(1, v1alpha1.ReasonReady, v1alpha1.ReasonUpToDate, v1alpha1.ReasonAsSent, v1alpha1.ReasonNotRequired)
		assert.Nil(t, w.machine(1).Status.Update)
		w.pass(time.Hour)
		w.expectEffects("apply configuration NO_REBOOT 001")
		var ops []string
		for _, call := range w.node(1).Calls(machine.OpTry, machine.OpApply) {
			ops = append(ops, fmt.Sprintf("%s %s %s", call.Op, call.Mode, call.Role))
		}

		assert.Equal(t, []string{"try configuration AUTO os:admin", "apply configuration NO_REBOOT os:admin"}, ops)
	})
}

// Req: T-18 (each worker has a certificate of the cluster, and a compromised worker can report any UUID)
func TestControlPlaneKeysGoOnlyToTheirOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), controlPlane(1), worker(2))
		w.settle()
		w.node(1).SetConfiguration(renderFor(worker(2), newCluster(), bundleOf(0)).config)
		w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) })
		w.settle()
		w.acceptDrift(1)
		w.pass(time.Hour)
		assert.Empty(t, w.node(1).Calls(machine.OpTry, machine.OpApply))
		upToDate := meta.FindStatusCondition(w.machine(1).Status.Conditions, v1alpha1.ConditionUpToDate)
		require.NotNil(t, upToDate)
		assert.Equal(t, no, upToDate.Status)
		assert.Equal(t, v1alpha1.ReasonNoControlPlane, upToDate.Reason)
		assert.Contains(t, upToDate.Message, address(1))
		// The control plane responds again.
		w.node(1).SetConfiguration(renderFor(controlPlane(1), newCluster(), bundleOf(0)).config)
		w.pass(time.Hour)
		w.expectEffects("apply configuration NO_REBOOT 001")
	})
}

// Req: T-18a
func TestUpdateThatNeedsRebootWaitsForItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), worker(1))
		w.node(1).NeedsReboot(needsReboot)
		w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) })
		w.pass(time.Hour)
		w.expect(1, v1alpha1.ReasonReady, v1alpha1.ReasonRebootRequired, v1alpha1.ReasonAsSent)
		w.expectEffects()
		required := meta.FindStatusCondition(w.machine(1).Status.Conditions, v1alpha1.ConditionRebootRequired)
		require.NotNil(t, required)
		assert.Equal(t, yes, required.Status)
		assert.Contains(t, required.Message, " reboot machine "+name(1))

		// A request for another configuration does not count.
		w.editStatus(1, func(s *v1alpha1.TalosMachineStatus) {
			s.Reboot = &v1alpha1.MachineRebootStatus{RequestedAt: ptr.To(metav1.Now()), Hash: strings.Repeat("0", 64)}
		})
		w.pass(time.Hour)
		w.expectEffects()
		w.askReboot(1)
		w.pass(time.Minute)
		w.expectEffects("apply configuration STAGED 001", "reboot 001")
		w.expect(1, v1alpha1.ReasonReady, v1alpha1.ReasonUpToDate, v1alpha1.ReasonAsSent, v1alpha1.ReasonNotRequired)
		status := w.machine(1).Status
		assert.Nil(t, status.Update)
		assert.NotNil(t, status.Reboot.IntendedAt)
		assert.NotNil(t, status.Reboot.CompletedAt)
		assert.True(t, w.running(1))

		for _, call := range w.node(1).Calls(machine.OpReboot) {
			assert.Equal(t, machine.RoleOperator, call.Role)
		}
		// Each request counts only once. The next change waits again.
		w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(2) })
		w.pass(time.Hour)
		w.expect(1, v1alpha1.ReasonRebootRequired)
		w.expectEffects("apply configuration STAGED 001", "reboot 001")
	})
}

// Req: T-18a
func TestFailedRebootIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), worker(1), worker(2))
		running, _ := w.node(1).Configuration()
		w.node(1).NeedsReboot(needsReboot).After(machine.OpReboot, func(context.Context, machinetest.Call) error {
			w.note("reboot")
			w.node(1).SetConfiguration(running)
			return nil
		})
		w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) })
		w.settle()
		w.askReboot(1)
		w.pass(rebootTime)
		w.expect(1, v1alpha1.ReasonRebooting)

		// The machine keeps the lock until then.
		w.edit(2, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) })
		w.settle()
		w.expect(2, v1alpha1.ReasonWaitingForLock)
		w.pass(time.Hour)
		w.expect(1, v1alpha1.ReasonRebootFailed)
		w.expectEffects("apply configuration STAGED 001", "reboot", "apply configuration NO_REBOOT 002")
		w.node(1).After(machine.OpReboot, nil)
		w.askReboot(1)
		w.pass(time.Minute)
		w.expect(1, v1alpha1.ReasonUpToDate)
		assert.True(t, w.running(1))
		assert.NotNil(t, w.machine(1).Status.Reboot.CompletedAt)
	})
}

// Req: T-18a
func TestRefusedUpdateLeavesMachineRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), worker(1))
		w.node(1).Fail(machine.OpTry, nodeerror.Rejected)
		w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) })
		w.pass(10 * time.Minute)
		w.expect(1, v1alpha1.ReasonReady, v1alpha1.ReasonRefused)
		w.expectEffects()
		assert.Equal(t, v1alpha1.MachineRunning, w.machine(1).Status.Phase)
		assert.Equal(t, 1, strings.Count(strings.Join(w.events.Lines(), "\n"), "Warning Refused"))
		w.node(1).Recover(machine.OpTry)
		w.pass(longInterval)
		w.expect(1, v1alpha1.ReasonUpToDate)
	})
}

// Req: T-15, T-18a
func TestRenderErrorIsReportedAndMachineContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), worker(1))
		w.edit(1, func(m *v1alpha1.TalosMachine) {
			m.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine: [1]"}}
		})
		w.pass(10 * time.Minute)
		w.expect(1, v1alpha1.ReasonReady, v1alpha1.ReasonRenderFailed, v1alpha1.ReasonAsSent)
		w.expectEffects()
	})
}

// Req: T-12, T-18a, A-06
func TestWithdrawnApprovalStopsUpdate(t *testing.T) {
	for _, c := range []struct {
		name string
		// when is the call during which the approval is withdrawn.
		when machine.Op
		want []string
	}{
		{"while its status is read", machine.OpStatus, nil},
		{"during the dry run", machine.OpTry, nil},
		{"during staging", machine.OpApply, []string{"apply configuration STAGED 001"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := start(t, newCluster(), worker(1))
				w.settle()
				unapprove := func() {
					w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.Approved = ptr.To(false) })
				}
				if c.when == machine.OpApply {
					w.node(1).NeedsReboot(needsReboot)
				}
				w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) })
				w.node(1).Before(c.when, func(context.Context, machinetest.Call) error {
					w.node(1).Before(c.when, nil)
					unapprove()
					return nil
				})
				if c.when == machine.OpApply {
					w.settle()
					w.askReboot(1)
				}
				w.pass(time.Hour)
				w.expectEffects(c.want...)
				require.False(t, ptr.Deref(w.machine(1).Spec.Approved, true), "the test withdrew no approval")
			})
		})
	}
}

// Req: T-18a
func TestPauseStopsRollout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), worker(1), worker(2), worker(3))
		w.settle()
		w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.ConfigPatches = sysctl(1) })
		w.pass(2 * time.Second)
		w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.Paused = true })
		w.pass(time.Hour)
		assert.Len(t, w.effects(), 1)
		w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.Paused = false })
		w.pass(10 * time.Minute)
		assert.Len(t, w.effects(), 3)
	})
}

// cluster of three control planes and three workers.
func six() []runtime.Object {
	return []runtime.Object{newCluster(), controlPlane(1), controlPlane(2), controlPlane(3), worker(4), worker(5), worker(6)}
}

// oneAtATime checks that each update starts only after the previous one has finished.
func (w *fixture) oneAtATime(machines ...int) {
	var (
		mu   sync.Mutex
		sent = map[int]bool{}
	)
	for _, n := range machines {
		w.node(n).Before(machine.OpApply, func(context.Context, machinetest.Call) error {
			mu.Lock()
			defer mu.Unlock()
			for other := range sent {
				if other != n && underway(w.machine(other).Status.Update) {
					w.t.Errorf("machine %d: have a configuration request while machine %d has the lock", n, other)
				}
			}
			sent[n] = true
			return nil
		})
	}
}

// Req: T-18a
func TestRolloutUpdatesWorkersFirstOneByOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := start(t, six()...)
		w.oneAtATime(1, 2, 3, 4, 5, 6)
		w.settle()
		var times []time.Time
		for n := 1; n <= 6; n++ {
			w.node(n).After(machine.OpApply, func(context.Context, machinetest.Call) error {
				times = append(times, time.Now())
				w.note(fmt.Sprint(n))
				return nil
			})
		}

		w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.ConfigPatches = sysctl(1) })
		w.pass(10 * time.Minute)
		order := w.effects()
		require.Len(t, order, 6)
		assert.LessOrEqual(t, slices.Max(order[3:]), "3", "%q", order)
		assert.GreaterOrEqual(t, slices.Min(order[:3]), "4")

		for i := 1; i < len(times); i++ {
			pause := times[i].Sub(times[i-1])
			assert.GreaterOrEqual(t, pause, minHealthyTime)
			assert.LessOrEqual(t, pause, 3*shortInterval)
		}
		for n := 1; n <= 6; n++ {
			w.expect(n, v1alpha1.ReasonReady, v1alpha1.ReasonUpToDate, v1alpha1.ReasonAsSent)
		}
	})
}

// Req: T-18a
func TestRolloutWaitsForUnhealthyMachine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := start(t, six()...)
		w.oneAtATime(1, 2, 3, 4, 5, 6)
		bad := func(config []byte) bool { return bytes.Contains(config, []byte(`vm.swappiness: "13"`)) }
		for n := 1; n <= 6; n++ {
			w.node(n).After(machine.OpApply, func(_ context.Context, call machinetest.Call) error {
				w.note("apply")
				w.node(n).SetStatus(machine.Status{Stage: "running", Ready: !bad(call.Config), Unmet: []string{"services: kubelet"}})
				return nil
			})
		}

		w.settle()
		w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.ConfigPatches = sysctl(13) })
		w.pass(10 * time.Minute)
		assert.Len(t, w.effects(), 1)
		// The unhealthy machine gets the correction first, because the others wait for it.
		w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.ConfigPatches = sysctl(1) })
		w.pass(15 * time.Minute)
		assert.Len(t, w.effects(), 7)

		for n := 1; n <= 6; n++ {
			assert.True(t, w.running(n), "machine %d: have another configuration, want the corrected one", n)
		}
	})
}

// Req: T-18a
func TestUpdateWaitsForHealthyCluster(t *testing.T) {
	for _, c := range []struct {
		name string
		harm func(w *fixture)
		mend func(w *fixture)
	}{
		{
			"other machine not ready",
			func(w *fixture) { w.node(5).SetStatus(machine.Status{Stage: "running"}) },
			func(w *fixture) { w.node(5).SetStatus(machine.Status{Stage: "running", Ready: true}) },
		},
		{
			"other machine does not respond",
			func(w *fixture) { w.node(5).Fail(machine.OpDial, nodeerror.Unreachable) },
			func(w *fixture) { w.node(5).Recover(machine.OpDial) },
		},
		{
			"no response from etcd",
			func(w *fixture) { w.node(2).Fail(machine.OpEtcdMembers, nodeerror.NodeError) },
			func(w *fixture) { w.node(2).Recover(machine.OpEtcdMembers) },
		},
		{
			"etcd member missing",
			func(w *fixture) {
				for n := 1; n <= 3; n++ {
					w.node(n).SetEtcd(machine.EtcdMember{ID: 1}, machine.EtcdMember{ID: 2})
				}
			},
			func(w *fixture) {
				for n := 1; n <= 3; n++ {
					w.node(n).SetEtcd(machine.EtcdMember{ID: 1}, machine.EtcdMember{ID: 2}, machine.EtcdMember{ID: 3})
				}
			},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := start(t, six()...)
				w.settle()
				// This problem is new. The status is one minute old and does not show it.
				c.harm(w)
				w.edit(4, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) })
				w.pass(5 * time.Minute)
				w.expect(4, v1alpha1.ReasonReady, v1alpha1.ReasonWaitingForHealth)
				w.expectEffects()
				c.mend(w)
				w.pass(2 * longInterval)
				w.expect(4, v1alpha1.ReasonReady, v1alpha1.ReasonUpToDate)
				w.expectEffects("apply configuration NO_REBOOT 004")
			})
		})
	}
}

// crashAt returns a hook that fails every API call from this one on, and sets reached.
func crashAt(call int64, reached *atomic.Bool) func(context.Context, fakeapi.Call) error {
	var count atomic.Int64
	return func(context.Context, fakeapi.Call) error {
		if count.Add(1) < call {
			return nil
		}
		reached.Store(true)
		return errors.New("the process has ended")
	}
}

// stride is the distance between two calls at which the process ends.
func stride() int64 {
	if testing.Short() {
		return 7
	}
	return 1
}

// The process ends at each API call in turn, before or after the effect of the call, and a new process continues.
// Req: A-06, T-18a
func TestCrashNeverRepeatsAnUpdate(t *testing.T) {
	t.Parallel()
	for _, side := range []string{"before", "behind"} {
		for call := int64(1); ; call += stride() {
			var reached atomic.Bool
			t.Run(fmt.Sprintf("%s call %d", side, call), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := prepare(t, newCluster(), worker(1), worker(2))
					w.oneAtATime(1, 2)
					cluster := newCluster()
					cluster.Spec.ConfigPatches = sysctl(1)
					w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec = cluster.Spec })
					hook := crashAt(call, &reached)
					if side == "before" {
						w.api.Before(hook)
					} else {
						w.api.After(hook)
					}
					w.run()
					w.pass(30 * time.Second)
					w.stop()
					w.api.Before(nil)
					w.api.After(nil)
					w.run()
					w.pass(5 * time.Minute)
					have := w.effects()
					slices.Sort(have)
					assert.Equal(t, []string{"apply configuration NO_REBOOT 001", "apply configuration NO_REBOOT 002"}, have)
					for n := 1; n <= 2; n++ {
						w.expect(n, v1alpha1.ReasonReady, v1alpha1.ReasonUpToDate, v1alpha1.ReasonAsSent)
						assert.True(t, w.running(n), "machine %d", n)
						assert.Nil(t, w.machine(n).Status.Update, "machine %d", n)
					}
				})
			})
			if !reached.Load() {
				assert.GreaterOrEqual(t, call, int64(10))
				break
			}
		}
	}
}

// Req: A-06, T-18a
func TestCrashNeverRepeatsAReboot(t *testing.T) {
	t.Parallel()
	for _, side := range []string{"before", "behind"} {
		for call := int64(1); ; call += stride() {
			var reached atomic.Bool
			t.Run(fmt.Sprintf("%s call %d", side, call), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := start(t, newCluster(), worker(1), worker(2))
					w.node(1).NeedsReboot(needsReboot)
					w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) })
					w.settle()
					w.stop()
					w.askReboot(1)
					hook := crashAt(call, &reached)
					if side == "before" {
						w.api.Before(hook)
					} else {
						w.api.After(hook)
					}
					w.run()
					w.pass(30 * time.Second)
					w.stop()
					w.api.Before(nil)
					w.api.After(nil)
					w.run()
					w.pass(rebootTime)
					assert.Equal(t, 1, w.node(1).Boots())
					assert.True(t, w.running(1))
					w.expect(1, v1alpha1.ReasonReady, v1alpha1.ReasonUpToDate, v1alpha1.ReasonAsSent, v1alpha1.ReasonNotRequired)
					status := w.machine(1).Status
					require.Nil(t, status.Update)
					assert.NotNil(t, status.Reboot.CompletedAt)
				})
			})
			if !reached.Load() {
				assert.GreaterOrEqual(t, call, int64(5))
				break
			}
		}
	}
}

// Req: A-06, T-18a
func TestUnknownResultIsCheckedBeforeNextUpdate(t *testing.T) {
	lost := func(op machine.Op) error { return &nodeerror.Error{Class: nodeerror.OutcomeUnknown, Op: string(op)} }
	t.Run("configuration applied", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := start(t, newCluster(), worker(1))
			w.node(1).After(machine.OpApply, func(context.Context, machinetest.Call) error {
				w.note("applied")
				return lost(machine.OpApply)
			})
			w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) })
			w.settle()
			w.expect(1, v1alpha1.ReasonUpdating)
			w.pass(10 * time.Minute)
			w.expect(1, v1alpha1.ReasonUpToDate)
			w.expectEffects("applied")
		})
	})

	t.Run("configuration not applied", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := start(t, newCluster(), worker(1))
			w.node(1).Before(machine.OpApply, func(context.Context, machinetest.Call) error {
				w.note("lost")
				w.node(1).Before(machine.OpApply, nil)
				return lost(machine.OpApply)
			})
			w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) })
			w.pass(settleTime - time.Second)
			w.expect(1, v1alpha1.ReasonUpdating)
			w.expectEffects("lost")
			w.pass(2 * shortInterval)
			w.expect(1, v1alpha1.ReasonUpToDate)
			w.expectEffects("lost", "apply configuration NO_REBOOT 001")
		})
	})

	t.Run("machine reboots before it responds", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := start(t, newCluster(), worker(1))
			w.node(1).NeedsReboot(needsReboot).After(machine.OpReboot, func(context.Context, machinetest.Call) error {
				return lost(machine.OpReboot)
			})
			w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) })
			w.settle()
			w.askReboot(1)
			w.pass(2 * rebootTime)
			w.expect(1, v1alpha1.ReasonUpToDate)
			assert.Equal(t, 1, w.node(1).Boots())
		})
	})
}

// Two leaders overlap, for example because one was suspended and does not know yet that it lost its lease.
// Req: A-06, T-18a
func TestTwoLeadersUpdateOneMachineAtATime(t *testing.T) {
	t.Parallel()
	for seed := range int64(5) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := prepare(t, newCluster(), worker(1), worker(2), worker(3), worker(4))
				w.oneAtATime(1, 2, 3, 4)
				var (
					mu     sync.Mutex
					random = rand.New(rand.NewSource(seed))
				)
				w.api.Before(func(context.Context, fakeapi.Call) error {
					mu.Lock()
					pause := time.Duration(random.Intn(50)) * time.Millisecond
					mu.Unlock()
					time.Sleep(pause)
					return nil
				})
				w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.ConfigPatches = sysctl(1) })
				first := w.controller()
				second := w.controller()
				w.stop = func() { first(); second() }
				w.pass(4 * time.Minute)
				have := w.effects()
				slices.Sort(have)
				assert.Len(t, slices.Compact(slices.Clone(have)), 4)
				assert.Len(t, have, 4)
			})
		})
	}
}

// Req: A-06
func TestRunReturnsAfterCurrentUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newCluster(), worker(1))
		w.settle()
		w.node(1).Before(machine.OpApply, func(context.Context, machinetest.Call) error {
			time.Sleep(time.Second)
			return nil
		})
		w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) })
		w.settle()
		w.stop()
		w.expectEffects("apply configuration NO_REBOOT 001")
		update := w.machine(1).Status.Update
		require.NotNil(t, update)
		assert.NotNil(t, update.AppliedAt)
	})
}

// Talos 1.14 has documents that this version cannot read.
//
// Req: T-18a
func TestUpdateKeepsDocumentsOfNewerTalos(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const newer = "apiVersion: v1alpha1\nkind: SysctlConfig\nsysctls:\n    vm.swappiness: \"10\"\n"
		w := prepare(t, newCluster(), controlPlane(1))
		running, _ := w.node(1).Configuration()
		w.node(1).SetConfiguration(fmt.Appendf(running, "---\n%s", newer))
		w.run()
		w.settle()
		w.expect(1, v1alpha1.ReasonReady, v1alpha1.ReasonUpToDate, v1alpha1.ReasonAsSent)
		w.edit(1, func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = sysctl(1) })
		w.pass(time.Hour)
		w.expect(1, v1alpha1.ReasonReady, v1alpha1.ReasonUpToDate, v1alpha1.ReasonAsSent)
		w.expectEffects("apply configuration NO_REBOOT 001")
		running, _ = w.node(1).Configuration()
		assert.True(t, bytes.HasSuffix(running, []byte("---\n"+newer)))
		assert.Contains(t, string(running), "vm.swappiness: \"1\"")
	})
}
