package discovery

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// everyCandidate declares the maximum number of addresses, 1088.
func everyCandidate() v1alpha1.TalosDiscovery {
	d := v1alpha1.TalosDiscovery{Cidrs: []string{"198.51.100.0/24", "203.0.113.0/24", "192.0.2.0/24", "198.18.0.0/24"}}
	for n := range 64 {
		d.Addresses = append(d.Addresses, fmt.Sprintf("198.18.1.%d", n))
	}
	return d
}

func lasted(t *testing.T, found v1alpha1.DiscoveryStatus) time.Duration {
	t.Helper()
	require.NotNil(t, found.StartedAt)
	require.NotNil(t, found.CompletedAt)
	return found.CompletedAt.Sub(found.StartedAt.Time)
}

// Req: T-02, T-08
func TestLongestSweepIsBounded(t *testing.T) {
	for _, c := range []struct {
		name     string
		node     *node
		least    time.Duration
		longest  time.Duration
		answered int32
	}{
		{"the router reports every address as unused", nil, 16 * time.Second, 18 * time.Second, 0},
		{"every candidate accepts and sends nothing", &node{silent: true}, 67 * time.Second, 69 * time.Second, 0},
		{"every dial hangs", &node{dialTakes: time.Hour}, 67 * time.Second, 69 * time.Second, 0},
		{"every candidate without a serial", &node{hardware: maintenance.Hardware{UUID: uuidA}}, 0, time.Second, 1088},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPlant()
				d := everyCandidate()
				for n := range 256 {
					for _, net := range []string{"198.51.100.", "203.0.113.", "192.0.2.", "198.18.0.", "198.18.1."} {
						p.put(net+fmt.Sprint(n), c.node)
					}
				}
				w := start(t, p, clusterOf("c", d))
				w.pass(72 * time.Second) // only the first sweep
				found := w.found("c")
				took := lasted(t, found)
				assert.GreaterOrEqual(t, took, c.least)
				assert.LessOrEqual(t, took, c.longest)
				assert.EqualValues(t, 1088, found.Candidates)
				assert.Equal(t, c.answered, found.Answered)
				most := max(p.mostCall, p.mostOpen)
				assert.LessOrEqual(t, most, Concurrency, "%d, %d", p.mostCall, p.mostOpen)
				if c.answered == 0 {
					assert.Equal(t, Concurrency, most)
				}
			})
		})
	}
}

// Req: T-08
func TestNewAddressHasTwoSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		p.put("192.0.2.1", &node{hardware: box(uuidOf(1), 1), dialTakes: 1990 * time.Millisecond})
		p.put("192.0.2.2", &node{hardware: box(uuidOf(2), 2), readTakes: 1990 * time.Millisecond})
		p.put("192.0.2.3", &node{hardware: box(uuidOf(3), 3), dialTakes: time.Second, readTakes: 1010 * time.Millisecond})
		w := start(t, p, clusterOf("c", addresses("192.0.2.1", "192.0.2.2", "192.0.2.3")))
		w.pass(Interval / 2)
		w.machine(uuidOf(1))
		w.machine(uuidOf(2))
		assert.Len(t, w.machines(), 2)
	})
}

// With the largest ranges, a sweep takes longer than the Interval.
// Req: T-08, T-10
func TestEverySweepAsksAllUnusedAddresses(t *testing.T) {
	const longestSweep = 68 * time.Second
	for name, unused := range map[string]*node{"packets are dropped": {dialTakes: time.Hour}, "silent after TCP": {silent: true}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPlant()
				cluster := clusterOf("c", everyCandidate())
				candidates := candidatesOf(cluster)
				for _, addr := range candidates {
					p.put(addr.String(), unused)
				}
				w := start(t, p, cluster)
				w.pass(longestSweep + Interval/2)
				for sweeps := 2; sweeps <= 6; sweeps++ {
					w.pass(Interval + longestSweep)
					for _, addr := range candidates {
						require.Equal(t, sweeps, p.dialed(addr.String()), addr)
					}
				}

				last := candidates[len(candidates)-1]
				p.put(last.String(), &node{hardware: box(uuidA, 1), dialTakes: 1500 * time.Millisecond})
				w.pass(Interval + longestSweep)
				w.machine(uuidA)
			})
		})
	}
}

// latency delays each API call, and returns early when its context ends, like the real client.
func latency(before, after time.Duration) (func(context.Context, fakeapi.Call) error, func(context.Context, fakeapi.Call) error) {
	sleep := func(d time.Duration) func(context.Context, fakeapi.Call) error {
		return func(ctx context.Context, call fakeapi.Call) error {
			if call.Resource == "talosclusters" {
				return nil
			}
			return wait(ctx, d)
		}
	}
	return sleep(before), sleep(after)
}

// Req: T-08
func TestSlowAPILosesNoMachine(t *testing.T) {
	for _, c := range []struct {
		name          string
		before, after time.Duration
		node          node
	}{
		{"one second before each call", time.Second, 0, node{}},
		{"one second after each call", 0, time.Second, node{}},
		{"half a second before and after each call", 500 * time.Millisecond, 500 * time.Millisecond, node{}},
		{"one second, slow machines", time.Second, 0, node{readTakes: time.Second}},
		{"one second, machines close to the timeout", 0, time.Second, node{dialTakes: time.Second, readTakes: 900 * time.Millisecond}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const machines = 128 // four times the number of parallel dials
				p := newPlant()
				for n := range machines {
					one := c.node
					one.hardware = box(uuidOf(n), n)
					p.put(fmt.Sprintf("192.0.2.%d", n), &one)
				}
				w := start(t, p, clusterOf("c", v1alpha1.TalosDiscovery{Cidrs: []string{"192.0.2.0/25"}}))
				before, after := latency(c.before, c.after)
				w.api.Before(before)
				w.api.After(after)
				w.pass(50 * time.Second) // only the first sweep
				found := w.found("c")
				assert.NotNil(t, found.CompletedAt)
				assert.EqualValues(t, machines, found.Answered)
				assert.EqualValues(t, machines, found.Registered)
				assert.Empty(t, found.Weak)
				assert.Empty(t, found.Collisions)
				if !meta.IsStatusConditionTrue(w.cluster("c").Status.Conditions, v1alpha1.ConditionDiscoveryReady) {
					t.Errorf("have conditions %+v", w.cluster("c").Status.Conditions)
				}
				complete := 0
				for _, machine := range w.machines() {
					if machine.Status.ObservedEndpoint == machine.Spec.Endpoint && machine.Status.Hardware != nil {
						complete++
					}
				}
				assert.Equal(t, machines, complete)
				assert.Len(t, w.machines(), machines)
				for n := range machines {
					require.Equal(t, 1, p.dialed(fmt.Sprintf("192.0.2.%d", n)), "machine %d", n)
				}
			})
		})
	}
}

// Req: T-08, T-09
func TestRefusedRegistrationIsReportedAndRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		p.put("192.0.2.7", &node{hardware: box(uuidA, 1)})
		w := start(t, p, clusterOf("c", addresses("192.0.2.7")))
		w.api.Before(func(_ context.Context, call fakeapi.Call) error {
			if call.Verb == "create" {
				return apierrors.NewForbidden(v1alpha1.Resource("talosmachines"), call.Name, fmt.Errorf("quota"))
			}
			return nil
		})
		w.settle()
		condition := meta.FindStatusCondition(w.cluster("c").Status.Conditions, v1alpha1.ConditionDiscoveryReady)
		require.NotNil(t, condition)
		assert.Equal(t, "RegistrationFailed", condition.Reason)
		assert.Contains(t, condition.Message, "quota")

		w.api.Before(nil)
		w.pass(Interval)
		w.machine(uuidA)
		assert.True(t, meta.IsStatusConditionTrue(w.cluster("c").Status.Conditions, v1alpha1.ConditionDiscoveryReady),
			"have another status of DiscoveryReady after the registration, want True")
	})
}

// One sweep finds two machines with the same UUID. Each of their steps has one of three delays, so that every order of the
// steps happens.
// Req: T-05, T-07
func TestTwoMachinesWithOneUUIDAreACollision(t *testing.T) {
	steps := []time.Duration{0, 3 * time.Millisecond, 7 * time.Millisecond}
	winners := make(map[string]int)
	for order := 0; order < 729; order += testkit.Cases(7, 1) {
		var delay [6]time.Duration
		for i, rest := 0, order; i < len(delay); i, rest = i+1, rest/len(steps) {
			delay[i] = steps[rest%len(steps)]
		}

		synctest.Test(t, func(t *testing.T) {
			p := newPlant()
			p.put("192.0.2.1", &node{hardware: box(uuidA, 1), readTakes: delay[0]})
			p.put("192.0.2.2", &node{hardware: box(uuidA, 2), readTakes: delay[1]})
			w := start(t, p, clusterOf("c", addresses("192.0.2.1", "192.0.2.2")))
			hook := func(at int) func(context.Context, fakeapi.Call) error {
				return func(ctx context.Context, call fakeapi.Call) error {
					switch call.Endpoint {
					case "192.0.2.1":
						return wait(ctx, delay[at])
					case "192.0.2.2":
						return wait(ctx, delay[at+1])
					}
					return nil
				}
			}
			w.api.Before(hook(2))
			w.api.After(hook(4))
			w.settle()
			machines := w.machines()
			require.Len(t, machines, 1, "order %v", delay)
			winner := machines[0].Spec.Endpoint
			winners[winner]++
			assert.Equal(t, winner, machines[0].Status.ObservedEndpoint, "order %v", delay)
			assert.Equal(t, machines[0].Spec.Identity.Serial == "SN-0001-X", winner == "192.0.2.1", "order %v", delay)
			for range 2 {
				found := w.found("c")
				require.Len(t, found.Collisions, 1, "order %v", delay)
				assert.NotEqual(t, winner, found.Collisions[0].Address, "order %v", delay)
				assert.Len(t, w.events.Lines(), 1, "order %v", delay)
				w.pass(Interval)
			}
			testkit.Equal(t, machines[0].Spec, w.machine(uuidA).Spec)
			assert.Equal(t, winner, w.machine(uuidA).Status.ObservedEndpoint, "order %v", delay)
		})
	}
	assert.Len(t, winners, 2, "want each machine at least once")
}

// Req: T-10
func TestChangeStartsSweepAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		p.put("192.0.2.7", &node{readErr: &nodeerror.Error{Class: nodeerror.NodeError}, readTakes: time.Second})
		p.put("192.0.2.8", &node{readErr: &nodeerror.Error{Class: nodeerror.NodeError}})
		w := start(t, p, clusterOf("c", addresses("192.0.2.7")))
		dialed := func(addr string, want int) {
			t.Helper()
			got := p.dialed(addr)
			assert.Equal(t, want, got, "at %s: %s: have %d dials, want %d", time.Now().Format("04:05.0"), addr, got, want)
		}

		w.settle()
		dialed("192.0.2.7", 1)
		w.pass(60 * time.Second) // a second of reading, then the interval, is 61
		dialed("192.0.2.7", 1)
		w.pass(time.Second)
		dialed("192.0.2.7", 2)
		// The ranges change in the middle of the interval.
		w.pass(30 * time.Second)
		w.change("c", func(c *v1alpha1.TalosCluster) { c.Spec.Discovery = addresses("192.0.2.8") })
		w.settle()
		dialed("192.0.2.8", 1)
		w.pass(59 * time.Second)
		dialed("192.0.2.8", 1)
		w.pass(time.Second)
		dialed("192.0.2.8", 2)
		dialed("192.0.2.7", 2)

		// Another field changes: no sweep.
		w.change("c", func(c *v1alpha1.TalosCluster) { c.Spec.KubernetesVersion = "v1.36.2" })
		w.settle()
		dialed("192.0.2.8", 2)
		// A user requests a sweep.
		w.query("c")
		w.settle()
		dialed("192.0.2.8", 3)
		found := w.found("c")
		require.NotNil(t, found.RequestedAt)
		require.NotNil(t, found.CompletedAt)
		assert.False(t, found.CompletedAt.Before(found.RequestedAt), found)

		// Paused, and no longer paused.
		w.change("c", func(c *v1alpha1.TalosCluster) { c.Spec.Paused = true })
		w.pass(10 * time.Minute)
		dialed("192.0.2.8", 3)
		w.change("c", func(c *v1alpha1.TalosCluster) { c.Spec.Paused = false })
		w.settle()
		dialed("192.0.2.8", 4)
		// Deleted.
		require.NoError(t, w.api.Fake.TalosV1alpha1().TalosClusters(namespace).Delete(context.Background(), "c", metav1.DeleteOptions{}))
		w.pass(10 * time.Minute)
		dialed("192.0.2.8", 4)
	})
}

// Req: T-10
func TestChangedRangesEndRunningSweep(t *testing.T) {
	for name, change := range map[string]func(*v1alpha1.TalosCluster){
		"other ranges": func(c *v1alpha1.TalosCluster) { c.Spec.Discovery = addresses("198.51.100.1") },
		"no ranges":    func(c *v1alpha1.TalosCluster) { c.Spec.Discovery = v1alpha1.TalosDiscovery{} },
		"paused":       func(c *v1alpha1.TalosCluster) { c.Spec.Paused = true },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := start(t, newPlant(), clusterOf("c", v1alpha1.TalosDiscovery{Cidrs: []string{"192.0.2.0/24"}}))
				w.pass(2 * time.Second)
				w.change("c", change)
				w.settle()
				ofOldRange := func() (n int) {
					for addr := range w.plant.dials {
						if strings.HasPrefix(addr, "192.0.2.") {
							n++
						}
					}
					return n
				}
				queried := ofOldRange()
				require.NotZero(t, queried)
				require.Less(t, queried, 256)
				if name == "other ranges" {
					assert.Equal(t, 1, w.plant.dials["198.51.100.1"])
				}
				w.pass(50 * time.Second)
				assert.Equal(t, queried, ofOldRange())
			})
		})
	}
}

// Req: T-10, A-06
func TestClustersAreSweptOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		w := start(t, p,
			clusterOf("a", v1alpha1.TalosDiscovery{Cidrs: []string{"192.0.2.0/24"}}),
			clusterOf("b", v1alpha1.TalosDiscovery{Cidrs: []string{"198.51.100.0/24"}}),
			clusterOf("d", v1alpha1.TalosDiscovery{Cidrs: []string{"203.0.113.0/24"}}),
		)
		w.pass(5 * time.Minute)
		type span struct{ from, to time.Time }
		var spans []span
		for _, name := range []string{"a", "b", "d"} {
			found := w.found(name)
			require.NotNil(t, found.CompletedAt, "cluster %s", name)
			spans = append(spans, span{found.StartedAt.Time, found.CompletedAt.Time})
		}

		slices.SortFunc(spans, func(a, b span) int { return a.from.Compare(b.from) })
		for i := 1; i < len(spans); i++ {
			assert.False(t, spans[i].from.Before(spans[i-1].to), "have parallel sweeps: %v", spans)
		}
		assert.Equal(t, Concurrency, p.mostCall)
	})
}

// Req: T-10
func TestPeriodicSweepWritesStatusOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		p.put("192.0.2.7", &node{hardware: box(uuidA, 1)})
		w := start(t, p, clusterOf("c", addresses("192.0.2.7", "192.0.2.8")))
		w.pass(5 * time.Second)
		before := len(w.api.Writes())
		first := w.found("c")
		w.pass(10*Interval + 20*time.Second)
		assert.Equal(t, 10, len(w.api.Writes())-before)
		last := w.found("c")
		assert.True(t, last.CompletedAt.After(first.CompletedAt.Time), last)
		assert.Zero(t, last.Registered)
		assert.EqualValues(t, 1, last.Answered)
	})
}

// Status changes from other clients during a sweep are kept.
// Req: T-10
func TestOtherStatusWritesAreKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		p.put("192.0.2.7", &node{hardware: box(uuidA, 1)})
		w := start(t, p, clusterOf("c", addresses("192.0.2.7")))
		var cluster, machine sync.Once
		w.api.Before(func(ctx context.Context, call fakeapi.Call) error {
			if call.Verb != "updatestatus" {
				return nil
			}
			talos := w.api.Fake.TalosV1alpha1()
			if call.Resource == "talosclusters" {
				cluster.Do(func() {
					c, _ := talos.TalosClusters(namespace).Get(ctx, "c", metav1.GetOptions{})
					c.Status.Machines.Total = 7
					_, _ = talos.TalosClusters(namespace).UpdateStatus(ctx, c, metav1.UpdateOptions{})
				})
				return nil
			}
			machine.Do(func() {
				m, _ := talos.TalosMachines(namespace).Get(ctx, uuidA, metav1.GetOptions{})
				m.Status.Phase = v1alpha1.MachineConfiguring
				_, _ = talos.TalosMachines(namespace).UpdateStatus(ctx, m, metav1.UpdateOptions{})
			})
			return nil
		})
		w.pass(time.Second)
		got := w.cluster("c").Status
		assert.EqualValues(t, 7, got.Machines.Total)
		require.NotNil(t, got.Discovery)
		assert.NotNil(t, got.Discovery.CompletedAt)

		status := w.machine(uuidA).Status
		assert.Equal(t, v1alpha1.MachineConfiguring, status.Phase)
		assert.Equal(t, "192.0.2.7", status.ObservedEndpoint)
	})
}

// Each dial adds a line to the log of a configured node.
// Req: T-10
func TestConfiguredNodeIsAskedLessOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		p.put("192.0.2.7", &node{readErr: &nodeerror.Error{Class: nodeerror.NotInMaintenance}})
		w := start(t, p, clusterOf("c", addresses("192.0.2.7")))
		w.pass(time.Hour)
		got := p.dialed("192.0.2.7")
		assert.GreaterOrEqual(t, got, 11)
		assert.LessOrEqual(t, got, 20)

		// When the node is wiped, discovery finds it within five minutes.
		p.put("192.0.2.7", &node{hardware: box(uuidA, 1)})
		w.pass(maxSkip + Interval)
		w.machine(uuidA)
		// After a change of the ranges, discovery dials every address.
		p.put("192.0.2.7", &node{readErr: &nodeerror.Error{Class: nodeerror.NotInMaintenance}})
		w.pass(time.Hour)
		before := p.dialed("192.0.2.7")
		w.change("c", func(c *v1alpha1.TalosCluster) { c.Spec.Discovery = addresses("192.0.2.7", "192.0.2.9") })
		w.settle()
		assert.Equal(t, before+1, p.dialed("192.0.2.7"))
	})
}

// Req: A-06
func TestRunReturnsAfterRunningSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newPlant(), clusterOf("c", everyCandidate()))
		w.pass(2 * time.Second)
		before := time.Now()
		w.stop() // waits for Run; synctest fails the test when a goroutine is left
		assert.LessOrEqual(t, time.Since(before), time.Duration(0))
		queried := len(w.plant.dials)
		w.pass(10 * time.Minute)
		assert.Len(t, w.plant.dials, queried)
	})
}
