package bootstrap

import (
	"context"
	"slices"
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

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// Req: L-05
func TestAdoptedClusterIsNeverBootstrapped(t *testing.T) {
	adopted := func(m *v1alpha1.TalosMachine) { m.Spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustAdopt} }
	for name, objects := range map[string][]runtime.Object{
		"the members of etcd are not stored yet": {cluster(), controlPlane(1, adopted)},
		"a new control plane is faster":          {cluster(), controlPlane(1), controlPlane(2, adopted, unconfigured)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := start(t, objects...)
				w.pass(time.Minute)
				w.expect(v1alpha1.ReasonEtcdUnknown, "was adopted")
				w.expectSends(map[int]int{})
			})
		})
	}
}

// Req: A-06, T-18
func TestClusterIsBootstrappedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, cluster(), controlPlane(1))
		w.node(1).Before(machine.OpBootstrap, func(context.Context, machineCall) error {
			got := w.cluster().Status.Bootstrap
			if assert.NotNil(t, got, "bootstrap request sent before the intent was recorded") {
				assert.Equal(t, uuid(1), got.MachineName, "bootstrap request sent before the intent was recorded")
				assert.Equal(t, address(1), got.Endpoint, "bootstrap request sent before the intent was recorded")
				assert.NotNil(t, got.IntendedAt, "bootstrap request sent before the intent was recorded")
				assert.Nil(t, got.CompletedAt, "bootstrap request sent before the intent was recorded")
			}
			return nil
		})
		w.run()
		w.pass(10 * time.Second)
		w.expectDone(v1alpha1.ReasonBootstrapped, 1)
		w.expectSends(map[int]int{1: 1})
		eventLines := w.events.Take()
		require.Len(t, eventLines, 2, "unexpected events")
		assert.True(t, strings.HasPrefix(eventLines[0], "Normal Bootstrapping "), "unexpected events: %q", eventLines)
		assert.True(t, strings.HasPrefix(eventLines[1], "Normal Bootstrapped "), "unexpected events: %q", eventLines)

		// Each call uses the lowest sufficient role. Identity, etcd members and bootstrap use one connection.
		calls := w.node(1).Calls()
		at := slices.IndexFunc(calls, func(c machineCall) bool { return c.Op == machine.OpBootstrap })
		for i, call := range calls {
			if want := machine.RoleReader; call.Role != want {
				assert.GreaterOrEqual(t, i, at-3, "%s: %s", call.Op, call.Role)
				assert.LessOrEqual(t, i, at, "%s: %s", call.Op, call.Role)
			}
		}

		var last []machine.Op
		for _, call := range calls[at-3 : at+1] {
			last = append(last, call.Op)
		}
		assert.Equal(t, []machine.Op{machine.OpDial, machine.OpIdentity, machine.OpEtcdMembers, machine.OpBootstrap}, last)
		// The result is permanent.
		w.node(1).ForgetCalls()
		w.edit(1, func(m *v1alpha1.TalosMachine) { m.Status.Phase = v1alpha1.MachineFailed })
		w.restart()
		w.pass(10 * time.Minute)
		assert.Empty(t, w.node(1).Calls(), "calls to the machine of a bootstrapped cluster")
	})
}

// Req: A-06
func TestOnlyOneControlPlaneIsBootstrapped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, cluster(), controlPlane(3), controlPlane(2), controlPlane(4), controlPlane(5, worker))
		w.pass(10 * time.Second)
		w.expectDone(v1alpha1.ReasonBootstrapped, 2)
		w.expectSends(map[int]int{2: 1})
		assert.Empty(t, w.node(5).Calls(), "etcd calls to a worker")
	})
}

// Req: A-06
func TestLaterControlPlanesAreNotBootstrapped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, cluster(), controlPlane(2), controlPlane(1, unconfigured))
		w.node(2).Before(machine.OpBootstrap, func(context.Context, machineCall) error {
			w.edit(1, func(m *v1alpha1.TalosMachine) { *m = withStatusOf(m, controlPlane(1)) })
			return nil
		})
		w.run()
		w.pass(10 * time.Minute)
		w.expectDone(v1alpha1.ReasonBootstrapped, 2)
		w.expectSends(map[int]int{2: 1})
	})
}

func withStatusOf(m, other *v1alpha1.TalosMachine) v1alpha1.TalosMachine {
	out := *m.DeepCopy()
	out.Status = other.Status
	return out
}

// Req: A-02
func TestExistingEtcdPreventsBootstrap(t *testing.T) {
	running := machine.EtcdMember{ID: 7, Hostname: "cp-2"}
	at := metav1.NewTime(time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC))
	for _, test := range []struct {
		name     string
		recorded *v1alpha1.ClusterBootstrap
		has      int
		machines []runtime.Object
		reason   string
		on       int
	}{
		{
			name:     "etcd on the only control plane",
			has:      2,
			machines: []runtime.Object{controlPlane(2)},
			reason:   v1alpha1.ReasonAdopted,
			on:       2,
		},
		{
			name:     "etcd on the second control plane",
			has:      2,
			machines: []runtime.Object{controlPlane(1), controlPlane(2)},
			reason:   v1alpha1.ReasonAdopted,
			on:       2,
		},
		{
			name:     "etcd on the recorded control plane, result not recorded",
			recorded: &v1alpha1.ClusterBootstrap{MachineName: uuid(2), Endpoint: address(2), IntendedAt: &at},
			has:      2,
			machines: []runtime.Object{controlPlane(1), controlPlane(2)},
			reason:   v1alpha1.ReasonBootstrapped,
			on:       2,
		},
		{
			name:     "etcd on another control plane than recorded",
			recorded: &v1alpha1.ClusterBootstrap{MachineName: uuid(1), Endpoint: address(1), IntendedAt: &at},
			has:      2,
			machines: []runtime.Object{controlPlane(1), controlPlane(2)},
			reason:   v1alpha1.ReasonAdopted,
			on:       2,
		},
		{
			name:     "etcd on a control plane with withdrawn approval",
			has:      2,
			machines: []runtime.Object{controlPlane(1), controlPlane(2, unapproved)},
			reason:   v1alpha1.ReasonAdopted,
			on:       2,
		},
		{
			name:     "etcd on the recorded control plane, machine deleted",
			recorded: &v1alpha1.ClusterBootstrap{MachineName: uuid(2), Endpoint: address(2), IntendedAt: &at},
			has:      2,
			machines: []runtime.Object{controlPlane(1)},
			reason:   v1alpha1.ReasonBootstrapped,
			on:       2,
		},
		{
			name:     "etcd on a control plane without recorded configuration",
			has:      2,
			machines: []runtime.Object{controlPlane(1), controlPlane(2, unconfigured)},
			reason:   v1alpha1.ReasonAdopted,
			on:       2,
		},
		{
			name:     "etcd on a control plane without recorded approval",
			has:      2,
			machines: []runtime.Object{controlPlane(1), controlPlane(2, pending)},
			reason:   v1alpha1.ReasonAdopted,
			on:       2,
		},
		{
			name:     "etcd on the replacement, its approval not recorded",
			recorded: &v1alpha1.ClusterBootstrap{MachineName: uuid(1), Endpoint: address(1), IntendedAt: &at},
			has:      2, machines: []runtime.Object{controlPlane(1), controlPlane(2, pending)}, reason: v1alpha1.ReasonAdopted, on: 2,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := prepare(t, append(test.machines, cluster(func(c *v1alpha1.TalosCluster) { c.Status.Bootstrap = test.recorded }))...)
				w.node(test.has).OfCluster(bundleOf(t, 0)).SetHardware(hardwareOf(test.has)).SetEtcd(running)
				w.run()
				w.pass(5 * time.Minute)
				w.expectDone(test.reason, test.on)
				w.expectSends(nil)
				// With a recorded bootstrap the result is unknown.
				switch {
				case test.reason != v1alpha1.ReasonAdopted:
				case test.recorded == nil:
					w.expect(test.reason, "did not bootstrap it")
				default:
					w.expect(test.reason, "bootstrap of control plane "+serial(1)+" is unknown")
				}
			})
		})
	}
}

// Req: A-02
func TestSplitClusterIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, cluster(), controlPlane(1), controlPlane(2), controlPlane(3))
		w.node(1).SetEtcd(machine.EtcdMember{ID: 1}, machine.EtcdMember{ID: 3})
		w.node(2).SetEtcd(machine.EtcdMember{ID: 2})
		w.node(3).SetEtcd(machine.EtcdMember{ID: 1}, machine.EtcdMember{ID: 3})
		w.run()
		w.pass(time.Second)
		w.expectDone(v1alpha1.ReasonAdopted, 1)
		eventLines := w.events.Take()
		require.Len(t, eventLines, 2, "unexpected events")
		assert.True(t, strings.HasPrefix(eventLines[0], "Warning SeveralEtcdClusters "), "unexpected events: %q", eventLines)
		assert.Contains(t, eventLines[0], serial(2), "unexpected events")
	})
}

// Req, T-12, T-18
func TestBootstrapWaitsForAllPossibleEtcds(t *testing.T) {
	for _, test := range []struct {
		name      string
		second    *v1alpha1.TalosMachine
		is        func(*fixture)
		reason    string
		inMessage string
		warns     bool
	}{
		{
			name: "no response", second: controlPlane(2), is: func(w *fixture) { w.network.Put(address(2)+":50000", nil) },
			reason: v1alpha1.ReasonUnreachable, inMessage: serial(2) + " does not respond and may have an etcd", warns: true,
		},
		{
			name:      "connection lost",
			second:    controlPlane(2),
			is:        func(w *fixture) { w.node(2).Fail(machine.OpEtcdMembers, nodeerror.Unreachable) },
			reason:    v1alpha1.ReasonEtcdUnknown,
			inMessage: serial(2),
		},
		{
			name:      "no response from etcd",
			second:    controlPlane(2),
			is:        func(w *fixture) { w.node(2).Fail(machine.OpEtcdMembers, nodeerror.NodeError) },
			reason:    v1alpha1.ReasonEtcdUnknown,
			inMessage: serial(2),
		},
		{
			name:      "installation in progress",
			second:    controlPlane(2, installing),
			is:        func(w *fixture) { w.network.Put(address(2)+":50000", nil) },
			reason:    v1alpha1.ReasonAwaitingControlPlane,
			inMessage: serial(2) + " is being configured or installed",
		},
		{
			name: "configured, still in maintenance mode", second: controlPlane(2, installing),
			is:     func(w *fixture) { w.node(2).Fail(machine.OpDial, nodeerror.InMaintenance) },
			reason: v1alpha1.ReasonAwaitingControlPlane, inMessage: serial(2),
		},
		{
			name: "result of configuration unknown", second: controlPlane(2, func(m *v1alpha1.TalosMachine) {
				m.Status.Configuration.AppliedAt = nil
				m.Status.Phase = v1alpha1.MachineConfiguring
			}), is: func(w *fixture) { w.network.Put(address(2)+":50000", nil) },
			reason: v1alpha1.ReasonAwaitingControlPlane, inMessage: serial(2),
		},
		{
			name:      "machine wiped",
			second:    controlPlane(2),
			is:        func(w *fixture) { w.node(2).Fail(machine.OpDial, nodeerror.InMaintenance) },
			reason:    v1alpha1.ReasonBackInMaintenance,
			inMessage: serial(2),
			warns:     true,
		},
		{
			name:      "address used by another machine of the cluster",
			second:    controlPlane(2),
			is:        func(w *fixture) { w.node(2).SetHardware(hardwareOf(9)) },
			reason:    v1alpha1.ReasonIdentityMismatch,
			inMessage: uuid(9),
			warns:     true,
		},
		{
			name:      "identity not available yet",
			second:    controlPlane(2),
			is:        func(w *fixture) { w.node(2).Fail(machine.OpIdentity, nodeerror.IdentityAbsent) },
			reason:    v1alpha1.ReasonEtcdUnknown,
			inMessage: serial(2),
		},
		{
			name: "member of another cluster", second: controlPlane(2), is: func(w *fixture) { w.node(2).OfCluster(bundleOf(w.t, 1)) },
			reason: v1alpha1.ReasonUntrusted, inMessage: serial(2), warns: true,
		},
		{
			name: "no address", second: controlPlane(2, func(m *v1alpha1.TalosMachine) { m.Spec.Endpoint = "" }), is: func(*fixture) {},
			reason: v1alpha1.ReasonUnreachable, inMessage: serial(2), warns: true,
		},
		{
			name: "approval withdrawn, data of a stopped etcd", second: controlPlane(2, unapproved),
			is:     func(w *fixture) { w.node(2).Fail(machine.OpEtcdMembers, nodeerror.NodeError) },
			reason: v1alpha1.ReasonEtcdUnknown, inMessage: serial(2),
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := prepare(t, cluster(), controlPlane(1), test.second)
				test.is(w)
				w.run()
				w.pass(time.Minute)
				w.expect(test.reason, test.inMessage)
				w.expectSends(nil)
				assert.Nil(t, w.cluster().Status.Bootstrap, "intent recorded, want none")
				assert.Equal(t, test.warns, len(w.events.Take()) > 0, "unexpected events")
				// The controller writes nothing while it waits.
				before := len(w.api.Writes())
				// an installation is reported as late after some time
				w.pass(10 * time.Minute)
				assert.LessOrEqual(t, len(w.api.Writes())-before, 2)
				w.expectSends(nil)
				// When the second control plane reports that it has no etcd, the first one is bootstrapped.
				w.node(2).OfCluster(bundleOf(t, 0)).SetHardware(hardwareOf(2)).
					Recover(machine.OpDial).Recover(machine.OpIdentity).Recover(machine.OpEtcdMembers)
				if test.second.Spec.Endpoint == "" {
					w.edit(2, func(m *v1alpha1.TalosMachine) { m.Spec.Endpoint = address(2) })
				}
				w.pass(time.Minute)
				w.expectDone(v1alpha1.ReasonBootstrapped, 1)
				w.expectSends(map[int]int{1: 1})
			})
		})
	}
}

// Req: A-06, T-12
func TestWithdrawnApprovalReleasesLostControlPlane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, cluster(), controlPlane(1), controlPlane(2))
		w.network.Put(address(1)+":50000", nil)
		w.run()
		w.pass(time.Minute)
		w.expect(v1alpha1.ReasonUnreachable)
		w.edit(1, unapproved)
		w.pass(time.Minute)
		w.expectDone(v1alpha1.ReasonBootstrapped, 2)
		w.expectSends(map[int]int{2: 1})
	})
}

// Req: A-06 (lost requests and responses never cause a bootstrap of a second control plane)
func TestInterruptedBootstrapContinuesOnSameMachine(t *testing.T) {
	lost := func(context.Context, machineCall) error {
		return &nodeerror.Error{Class: nodeerror.OutcomeUnknown, Op: string(machine.OpBootstrap), Detail: "as the test has it"}
	}
	for _, test := range []struct {
		name string
		// arrange is called before the first attempt, during the first Bootstrap ends it.
		before, after func(w *fixture) func(context.Context, machineCall) error
		sends         int
		restart       bool
	}{
		{name: "response lost", after: func(*fixture) func(context.Context, machineCall) error { return lost }, sends: 1},
		{name: "request lost", before: func(*fixture) func(context.Context, machineCall) error { return lost }, sends: 2},
		{
			name:    "process ended after the request",
			after:   func(*fixture) func(context.Context, machineCall) error { return lost },
			sends:   1,
			restart: true,
		},
		{
			name:    "process ended before the request arrived",
			before:  func(*fixture) func(context.Context, machineCall) error { return lost },
			sends:   2,
			restart: true,
		},
		{
			name: "machine rebooted before etcd wrote data",
			after: func(w *fixture) func(context.Context, machineCall) error {
				return func(context.Context, machineCall) error {
					w.node(1).SetEtcd()
					return nil
				}
			},
			sends: 2,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := prepare(t, cluster(), controlPlane(1), controlPlane(2))
				once := func(hook func(context.Context, machineCall) error) func(context.Context, machineCall) error {
					first := true
					return func(ctx context.Context, call machineCall) error {
						if !first {
							return nil
						}
						first = false
						return hook(ctx, call)
					}
				}
				if test.before != nil {
					w.node(1).Before(machine.OpBootstrap, once(test.before(w)))
				}
				if test.after != nil {
					w.node(1).After(machine.OpBootstrap, once(test.after(w)))
				}
				w.run()
				w.pass(time.Second)
				w.expectSends(map[int]int{1: 1})
				if test.restart {
					w.restart()
				}
				// Without the recorded intent, the controller would now choose control plane 0.
				_, err := w.api.Fake.TalosV1alpha1().TalosMachines(namespace).Create(context.Background(), controlPlane(0),
					metav1.CreateOptions{})
				require.NoError(t, err)
				w.node(0).OfCluster(bundleOf(t, 0)).SetHardware(hardwareOf(0))
				w.edit(0, func(m *v1alpha1.TalosMachine) { m.Status = controlPlane(0).Status })
				w.pass(5 * time.Minute)
				w.expectDone(v1alpha1.ReasonBootstrapped, 1)
				w.expectSends(map[int]int{1: test.sends})
			})
		})
	}
}

// Req: A-06 (the process crashes at each API request in turn, and the next process continues)
func TestCrashNeverRepeatsBootstrap(t *testing.T) {
	crashAt := func(t *testing.T, n int) (reached bool) {
		synctest.Test(t, func(t *testing.T) {
			w := prepare(t, cluster(), controlPlane(1), controlPlane(2))
			seen := 0
			crashed := make(chan struct{})
			w.api.After(func(ctx context.Context, _ apiCall) error {
				if seen++; seen == n {
					close(crashed)
				}
				if seen >= n {
					<-ctx.Done() // this process does nothing more
				}
				return ctx.Err()
			})
			w.run()
			w.pass(time.Minute)
			if seen < n {
				return
			}
			reached = true
			<-crashed
			w.stop()
			w.api.After(nil)
			w.run()
			w.pass(5 * time.Minute)
			w.expectDone(v1alpha1.ReasonBootstrapped, 1)
			got := len(w.node(1).Calls(machine.OpBootstrap)) + len(w.node(2).Calls(machine.OpBootstrap))
			assert.Equal(t, 1, got, "crash at API request %d", n)
		})
		return reached
	}

	n := 1
	for crashAt(t, n) {
		n++
	}
	assert.GreaterOrEqual(t, n, 6, "want at least 5")
}

// Req: A-06 (two processes that both act as leader record one intent)
func TestTwoLeadersBootstrapOneControlPlaneOnce(t *testing.T) {
	for delay := range 40 {
		synctest.Test(t, func(t *testing.T) {
			w := prepare(t, cluster(), controlPlane(1), controlPlane(2))
			var requests atomic.Int64
			w.api.Before(func(ctx context.Context, _ apiCall) error {
				time.Sleep(time.Duration((int(requests.Add(1))*7+delay*3)%11) * 10 * time.Millisecond)
				return ctx.Err()
			})
			w.run()
			time.Sleep(time.Duration(delay) * 7 * time.Millisecond)
			w.run()
			w.pass(5 * time.Minute)
			w.expectDone(v1alpha1.ReasonBootstrapped, 1)
			w.expectSends(map[int]int{1: 1})
		})
	}
}

// Req: A-06
func TestSuspendedProcessSendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, cluster(), controlPlane(1))
		slept := false
		w.api.After(func(_ context.Context, call apiCall) error {
			if call.Verb == "updatestatus" && !slept {
				slept = true
				time.Sleep(2 * sendWindow)
			}
			return nil
		})
		w.run()
		w.pass(2*sendWindow + 5*time.Second)
		w.expectSends(nil)
		w.pass(5 * time.Minute)
		w.expectDone(v1alpha1.ReasonBootstrapped, 1)
	})
}

// Req: A-06, T-12
func TestRemovedControlPlaneIsReplaced(t *testing.T) {
	for _, test := range []struct {
		name string
		gone func(*fixture)
	}{
		{"approval withdrawn", func(w *fixture) { w.edit(1, unapproved) }},
		{"approval withdrawn, machine responds", func(w *fixture) {
			w.node(1).Recover(machine.OpDial)
			w.edit(1, unapproved)
		}},
		{"machine deleted", func(w *fixture) { w.delete(1) }},
		{"role changed", func(w *fixture) {
			w.node(1).Recover(machine.OpDial)
			w.edit(1, worker)
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := prepare(t, cluster(), controlPlane(1), controlPlane(2))
				w.node(1).Before(machine.OpBootstrap, func(context.Context, machineCall) error {
					w.node(1).Fail(machine.OpDial, nodeerror.InMaintenance) // wiped before it was bootstrapped
					return &nodeerror.Error{Class: nodeerror.OutcomeUnknown, Op: string(machine.OpBootstrap)}
				})
				w.run()
				w.pass(2 * time.Minute)
				w.expect(v1alpha1.ReasonBackInMaintenance, serial(1))
				w.expectSends(map[int]int{1: 1})
				w.events.Take()
				test.gone(w)
				w.pass(2 * time.Minute)
				w.expectDone(v1alpha1.ReasonBootstrapped, 2)
				w.expectSends(map[int]int{1: 1, 2: 1})
				eventLines := w.events.Take()
				require.NotEmpty(t, eventLines, "unexpected events")
				assert.True(t, strings.HasPrefix(eventLines[0], "Normal Bootstrapping "), "unexpected events: %q", eventLines)
				assert.Contains(t, eventLines[0], serial(2), "unexpected events")
			})
		})
	}
}

// Req: A-06
func TestReplacementWaitsForPossibleEtcd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, cluster(), controlPlane(1), controlPlane(2))
		w.node(1).Before(machine.OpBootstrap, func(context.Context, machineCall) error {
			w.edit(1, unapproved)
			w.network.Put(address(1)+":50000", nil)
			return &nodeerror.Error{Class: nodeerror.OutcomeUnknown, Op: string(machine.OpBootstrap)}
		})
		w.run()
		w.pass(settleTime - 2*time.Second)
		got := w.cluster().Status.Bootstrap
		assert.Equal(t, uuid(1), got.MachineName, "replacement chosen without delay")
		w.pass(time.Minute)
		w.expectDone(v1alpha1.ReasonBootstrapped, 2)
	})
}

// Req: A-06
func TestBootstrapWaitsForNewConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, cluster(), controlPlane(1), controlPlane(2))
		w.node(1).Before(machine.OpBootstrap, func(context.Context, machineCall) error {
			w.node(1).Fail(machine.OpDial, nodeerror.InMaintenance).Recover(machine.OpBootstrap)
			w.edit(1, unconfigured) // wiped, and approved again
			return &nodeerror.Error{Class: nodeerror.OutcomeUnknown, Op: string(machine.OpBootstrap)}
		})
		w.run()
		w.pass(10 * time.Minute)
		w.expect(v1alpha1.ReasonAwaitingControlPlane, serial(1))
		w.node(1).Recover(machine.OpDial)
		w.edit(1, func(m *v1alpha1.TalosMachine) { m.Status = controlPlane(1).Status })
		w.pass(time.Minute)
		w.expectDone(v1alpha1.ReasonBootstrapped, 1)
		w.expectSends(map[int]int{1: 2})
	})
}

// Req: A-06, T-12
func TestWithdrawnApprovalStopsBootstrap(t *testing.T) {
	for _, test := range []struct {
		name   string
		change func(*fixture)
		// later reports whether the change comes after the intent is recorded.
		later bool
	}{
		{name: "approval withdrawn during the etcd check", change: func(w *fixture) { w.edit(1, unapproved) }},
		{name: "approval withdrawn after the intent is recorded", change: func(w *fixture) { w.edit(1, unapproved) }, later: true},
		{name: "machine deleted", change: func(w *fixture) { w.delete(1) }},
		{name: "cluster paused", change: func(w *fixture) { w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.Paused = true }) }},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := prepare(t, cluster(), controlPlane(1))
				once := false
				if test.later {
					w.api.After(func(_ context.Context, call apiCall) error {
						if call.Verb == "updatestatus" && !once {
							once = true
							test.change(w)
						}
						return nil
					})
				} else {
					w.node(1).Before(machine.OpEtcdMembers, func(_ context.Context, call machineCall) error {
						if call.Role == machine.RoleAdmin && !once {
							once = true
							test.change(w)
						}
						return nil
					})
				}
				w.run()
				w.pass(10 * time.Minute)
				w.expectSends(nil)
				assert.True(t, once, "the test made no change")
			})
		})
	}
}

// Req: A-06
func TestNewControlPlaneIsAskedBeforeBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, cluster(), controlPlane(1), controlPlane(2, unconfigured))
		w.network.Put(address(2)+":50000", nil)
		first := true
		w.node(1).Before(machine.OpEtcdMembers, func(context.Context, machineCall) error {
			if first {
				first = false
				w.edit(2, func(m *v1alpha1.TalosMachine) { m.Status = controlPlane(2).Status })
			}
			return nil
		})
		w.run()
		w.pass(5 * time.Minute)
		w.expect(v1alpha1.ReasonUnreachable, serial(2))
		w.expectSends(nil)
	})
}

// Req: A-06
func TestRetryDependsOnError(t *testing.T) {
	for _, test := range []struct {
		name  string
		class nodeerror.Class
		while string
		least int
		most  int
		event string
	}{
		{"machine busy", nodeerror.Busy, v1alpha1.ReasonMachineBusy, 8, 13, ""},
		{"request rejected", nodeerror.Rejected, v1alpha1.ReasonRefused, 2, 3, "Warning Refused "},
		{"etcd data exists", nodeerror.AlreadyBootstrapped, v1alpha1.ReasonBootstrapping, 1, 3, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := prepare(t, cluster(), controlPlane(1), controlPlane(2))
				w.node(1).Fail(machine.OpBootstrap, test.class)
				w.run()
				w.pass(time.Second)
				w.expect(test.while, serial(1))
				w.pass(2*time.Minute - time.Second)
				got := len(w.node(1).Calls(machine.OpBootstrap))
				assert.GreaterOrEqual(t, got, test.least)
				assert.LessOrEqual(t, got, test.most)
				eventLines := w.events.Take()
				require.NotEmpty(t, eventLines, "unexpected events")
				assert.True(t, strings.HasPrefix(eventLines[0], "Normal Bootstrapping "), "unexpected events: %q", eventLines)
				assert.Equal(t, len(eventLines) == 1, test.event == "", "unexpected events")
				if test.event != "" {
					assert.True(t, strings.HasPrefix(eventLines[1], test.event), "unexpected events: %q", eventLines)
				}
				w.node(1).Recover(machine.OpBootstrap)
				w.pass(2 * time.Minute)
				w.expectDone(v1alpha1.ReasonBootstrapped, 1)
			})
		})
	}
}

// Req: T-16, T-18a
func TestWrongBundlePreventsBootstrap(t *testing.T) {
	with := func(hash string) func(*v1alpha1.TalosMachine) {
		return func(m *v1alpha1.TalosMachine) { m.Status.Configuration.BundleHash = hash }
	}
	none := secret(nil)
	none.Name = "another"
	foreign := secret(bundleData(t, 0))
	foreign.Labels = nil
	for _, test := range []struct {
		name    string
		secret  *corev1.Secret
		machine *v1alpha1.TalosMachine
		trusts  int
		reason  string
		dials   bool
	}{
		{"no bundle", none, controlPlane(1), 0, v1alpha1.ReasonBundleNotFound, false},
		{"invalid bundle", secret([]byte("{}")), controlPlane(1), 0, v1alpha1.ReasonBundleInvalid, false},
		{"bundle of another cluster", foreign, controlPlane(1), 0, v1alpha1.ReasonBundleNotForThisCluster, false},
		{"bundle replaced, not trusted by the machine", secret(bundleData(t, 0)), controlPlane(1, with(hashOf(t, 1))), 1,
			v1alpha1.ReasonBundleRotated, true},
		{"bundle partly replaced", secret(bundleData(t, 0)), controlPlane(1, with(hashOf(t, 1))), 0, v1alpha1.ReasonBundleRotated, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := prepare(t, cluster(), test.machine, test.secret)
				w.node(1).OfCluster(bundleOf(t, test.trusts))
				w.run()
				w.pass(5 * time.Minute)
				w.expect(test.reason)
				w.expectSends(nil)
				assert.Equal(t, test.dials, len(w.network.Dials()) > 0, "dialed")
				// The controller sees changes of the Secret.
				if test.dials {
					return
				}
				good := secret(bundleData(t, 0))
				if _, err := w.host.CoreV1().Secrets(own).Update(context.Background(), good, metav1.UpdateOptions{}); err != nil {
					_, err := w.host.CoreV1().Secrets(own).Create(context.Background(), good, metav1.CreateOptions{})
					require.NoError(t, err)
				}
				w.pass(time.Minute)
				w.expectDone(v1alpha1.ReasonBootstrapped, 1)
			})
		})
	}
}

// Req: T-12, T-18a
func TestMachinesThatAreNotDialed(t *testing.T) {
	for _, test := range []struct {
		name    string
		objects []runtime.Object
		reason  string
	}{
		{"cluster without machines", []runtime.Object{cluster()}, v1alpha1.ReasonNoControlPlane},
		{"workers", []runtime.Object{cluster(), controlPlane(1, worker)}, v1alpha1.ReasonNoControlPlane},
		{"approval pending", []runtime.Object{cluster(), controlPlane(1, pending)}, v1alpha1.ReasonNoControlPlane},
		{"approval withdrawn", []runtime.Object{cluster(), controlPlane(1, unapproved)}, v1alpha1.ReasonNoControlPlane},
		{"control plane without configuration", []runtime.Object{cluster(), controlPlane(1, unconfigured)},
			v1alpha1.ReasonAwaitingControlPlane},
		{
			"control plane of another cluster",
			[]runtime.Object{cluster(), controlPlane(1, func(m *v1alpha1.TalosMachine) { m.Spec.ClusterRef.Name = "other" })},
			v1alpha1.ReasonNoControlPlane,
		},
		{"cluster paused", []runtime.Object{cluster(func(c *v1alpha1.TalosCluster) { c.Spec.Paused = true }), controlPlane(1)},
			v1alpha1.ReasonPaused},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := start(t, test.objects...)
				w.pass(10 * time.Minute)
				w.expect(test.reason)
				assert.Empty(t, w.network.Dials())
				assert.Len(t, w.api.Writes(), 1)
			})
		})
	}
}

// Req: T-18a
func TestPauseDelaysBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, cluster(func(c *v1alpha1.TalosCluster) { c.Spec.Paused = true }), controlPlane(1))
		w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.Paused = false })
		w.pass(10 * time.Second)
		w.expectDone(v1alpha1.ReasonBootstrapped, 1)
		// A completed bootstrap is not reported as paused.
		w.editCluster(func(c *v1alpha1.TalosCluster) { c.Spec.Paused = true })
		w.restart()
		w.expectDone(v1alpha1.ReasonBootstrapped, 1)
	})
}

// Req: T-06, T-18
func TestMachineIsFoundAtApprovedAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, cluster(), controlPlane(1, func(m *v1alpha1.TalosMachine) {
			m.Spec.Network = &v1alpha1.MachineNetwork{Links: []v1alpha1.MachineLinkConfig{{Addresses: []string{"192.0.2.41/24"}}}}
		}))
		w.network.Put("192.0.2.41:50000", w.node(1))
		w.network.Put(address(1)+":50000", nil)
		w.node(1).OfCluster(bundleOf(t, 0)).SetHardware(hardwareOf(9)) // another machine has the previous address
		w.run()
		w.pass(10 * time.Second)
		w.expect(v1alpha1.ReasonBootstrapped)
		got := w.cluster().Status.Bootstrap
		require.NotNil(t, got)
		assert.Equal(t, "192.0.2.41", got.Endpoint)
		w.expectSends(nil) // at the previous address
	})
}

// Req: A-06
func TestOtherStatusWritesDoNotStopBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, cluster(), controlPlane(1))
		w.api.Before(func(ctx context.Context, call apiCall) error {
			if call.Verb == "updatestatus" && call.Resource == "talosclusters" && len(w.api.Writes())%2 == 0 {
				c := w.cluster()
				c.Status.Machines.Total++
				_, err := w.api.Fake.TalosV1alpha1().TalosClusters(namespace).UpdateStatus(ctx, c, metav1.UpdateOptions{})
				assert.NoError(t, err)
			}
			return nil
		})
		w.run()
		w.pass(time.Minute)
		w.expectDone(v1alpha1.ReasonBootstrapped, 1)
		w.expectSends(map[int]int{1: 1})
		assert.NotZero(t, w.cluster().Status.Machines.Total)
	})
}

// Req: A-06
func TestStoppedControllerWritesNoVerdict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, cluster(), controlPlane(1))
		asked := make(chan struct{})
		w.node(1).Before(machine.OpIdentity, func(ctx context.Context, call machineCall) error {
			close(asked)
			<-ctx.Done()
			return &nodeerror.Error{Class: nodeerror.Unreachable, Address: call.Address, Op: string(call.Op)}
		})
		w.run()
		<-asked
		w.stop()
		assert.Empty(t, w.api.Writes())
		assert.Empty(t, w.events.Take())
	})
}

// Req: A-06
func TestStoppedControllerStoresResultOfRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := prepare(t, cluster(), controlPlane(1))
		sent := make(chan struct{})
		w.node(1).After(machine.OpBootstrap, func(ctx context.Context, _ machineCall) error {
			close(sent)
			<-ctx.Done()
			return nil
		})
		w.run()
		<-sent
		w.stop()
		w.expect(v1alpha1.ReasonBootstrapping, serial(1))
		w.restart()
		w.pass(time.Minute)
		w.expectDone(v1alpha1.ReasonBootstrapped, 1)
		w.expectSends(map[int]int{1: 1})
	})
}

// Req: A-02, T-18
func TestLastResponseOnSameConnectionCounts(t *testing.T) {
	for _, test := range []struct {
		name   string
		op     machine.Op
		change func(*fixture) error
		expect func(*fixture)
	}{
		{"etcd now exists", machine.OpEtcdMembers, func(w *fixture) error {
			w.node(1).SetEtcd(machine.EtcdMember{ID: 7})
			return nil
		}, func(w *fixture) { w.expectDone(v1alpha1.ReasonAdopted, 1) }},
		{"etcd state no longer available", machine.OpEtcdMembers, func(*fixture) error {
			return &nodeerror.Error{Class: nodeerror.NodeError, Op: string(machine.OpEtcdMembers)}
		}, func(w *fixture) { w.expect(v1alpha1.ReasonEtcdUnknown) }},
		{"different machine at the address", machine.OpIdentity, func(w *fixture) error {
			w.node(1).SetHardware(hardwareOf(9))
			return nil
		}, func(w *fixture) { w.expect(v1alpha1.ReasonIdentityMismatch) }},
		{"admin role refused", machine.OpDial, func(*fixture) error {
			return &nodeerror.Error{Class: nodeerror.Denied, Op: string(machine.OpDial)}
		}, func(w *fixture) { w.expect(v1alpha1.ReasonUntrusted) }},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := prepare(t, cluster(), controlPlane(1))
				w.node(1).Before(test.op, func(_ context.Context, call machineCall) error {
					if call.Role != machine.RoleAdmin {
						return nil
					}
					return test.change(w)
				})
				w.run()
				w.pass(10 * time.Minute)
				w.expectSends(nil)
				test.expect(w)
				if got := w.cluster().Status.Bootstrap; got != nil && got.IntendedAt != nil {
					t.Errorf("have intent %+v, want none", got)
				}
			})
		})
	}
}

// Req: T-15
func TestSecretsAppearNowhere(t *testing.T) {
	for _, op := range []machine.Op{machine.OpDial, machine.OpIdentity, machine.OpEtcdMembers, machine.OpBootstrap} {
		for _, class := range []nodeerror.Class{
			nodeerror.Unreachable, nodeerror.Untrusted, nodeerror.Denied, nodeerror.Rejected, nodeerror.Busy,
			nodeerror.NodeError, nodeerror.OutcomeUnknown, nodeerror.IdentityAbsent,
		} {
			t.Run(string(op)+" "+string(class), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					material := render.BundleMaterial(bundleOf(t, 0))
					w := prepare(t, cluster(), controlPlane(1))
					w.node(1).Before(op, func(_ context.Context, call machineCall) error {
						return &nodeerror.Error{Class: class, Address: call.Address, Op: string(op), Detail: strings.Join(material, " ")}
					})
					w.run()
					w.pass(2 * time.Minute)
					w.mu.Lock()
					defer w.mu.Unlock()
					said := strings.Join(append(append(w.logs, w.events.Take()...), conditionsOf(w.cluster())...), "\n")
					for _, value := range material {
						require.NotContains(t, said, value, "secret found in")
					}
				})
			})
		}
	}
}

func conditionsOf(c *v1alpha1.TalosCluster) []string {
	var out []string
	for _, condition := range c.Status.Conditions {
		out = append(out, condition.Message)
	}
	return out
}
