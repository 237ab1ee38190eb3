package discovery

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/fakeapi"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

func key(name string) types.NamespacedName {
	return types.NamespacedName{Namespace: namespace, Name: name}
}

// Each script lists events and the expected next sweep. Only "+1s" moves the time. Each "take" ends at "done", or at
// "rest" if the sweep was suspended.
// Req: T-10
func TestNextJob(t *testing.T) {
	for _, c := range []struct{ name, script string }{
		{"no cluster", "none"},
		{"earliest due cluster first", "known a; +1s; known b; take a periodic; done; take b periodic"},
		{"same due time: order of names", "known b; known a; take a periodic"},
		{"cluster not due yet", "later a; none; +60s; take a periodic"},
		{"urgent sweep first", "known a; +1s; asked b; take b urgent; done; take a periodic"},
		{"urgent sweeps in order of request", "asked b; +1s; changed a; +1s; asked b; take b urgent; done; take a urgent"},
		{"change ends a periodic sweep of the same cluster", "known a; take a periodic; changed a; over; done; take a urgent"},
		{"change ends an urgent sweep of the same cluster", "changed a; take a urgent; changed a; over; done; take a urgent"},
		{"request ends a periodic sweep of the same cluster", "known a; take a periodic; asked a; over; done; take a urgent"},
		{"request does not end a requested sweep", "asked a; take a urgent; asked a; on; done; take a urgent; done; none"},
		{"urgent sweep suspends a periodic sweep of another cluster",
			"known a; take a periodic; asked b; suspended; rest; take b urgent; done; take a rest"},
		{"urgent sweep does not suspend an urgent sweep", "asked a; take a urgent; asked b; on; done; take b urgent"},
		{"sweep is suspended only once",
			"known a; take a periodic; asked b; suspended; rest; take b urgent; done; take a rest; asked d; on; done; take d urgent"},
		{"suspended sweep waits for every first request",
			"known a; take a periodic; asked b; rest; take b urgent; asked d; done; take d urgent; done; take a rest"},
		{"suspended sweep waits only once for each cluster",
			"known a; take a periodic; asked b; rest; take b urgent; asked b; on; done; take a rest; asked b; on; done; take b urgent"},
		{
			"due sweeps wait only once for each cluster",
			"known b; take b periodic; done; later b; +1s; known a; known d; asked b; take b urgent; asked b; done; take a periodic; " +
				"asked b; on; done; take d periodic; done; take b urgent",
		},
		{"change removes a suspended sweep of the same cluster",
			"known a; take a periodic; asked b; rest; +1s; changed a; take b urgent; done; take a urgent; done; none"},
		{"removed cluster has no sweep", "known a; drop a; none; known a; take a periodic; drop a; over; done; none"},
		{"removed cluster loses its suspended sweep",
			"known a; take a periodic; asked b; suspended; drop a; rest; take b urgent; done; none"},
		{"request at the end of a sweep starts a new one immediately",
			"known a; take a periodic; asked a; done; later a; take a urgent; done; none"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSchedule(clock.RealClock{})
				var (
					ctx   context.Context
					taken *job
				)
				for step := range strings.SplitSeq(c.script, "; ") {
					words := strings.Fields(step)
					have := ""
					switch words[0] {
					case "known":
						s.addPeriodic(key(words[1]))
					case "later":
						s.addAfter(key(words[1]), Interval)
					case "changed":
						s.restart(key(words[1]))
					case "asked":
						s.request(key(words[1]))
					case "drop":
						s.drop(key(words[1]))
					case "done":
						s.done(taken, nil)
					case "rest":
						s.done(taken, &sweep{})
					case "take", "none":
						ctx, taken, _ = s.begin(t.Context())
						have = "none"
						if taken != nil {
							kind := map[bool]string{true: "urgent", false: "periodic"}[taken.urgent]
							if taken.suspendedSweep != nil {
								kind = "rest"
							}
							have = fmt.Sprintf("take %s %s", taken.key.Name, kind)
						}
					case "over", "on", "suspended":
						have = "on"
						select {
						case <-taken.suspend:
							have = "suspended"
						case <-ctx.Done():
							have = "over"
						default:
						}
					default:
						d, err := time.ParseDuration(strings.TrimPrefix(words[0], "+"))
						require.NoError(t, err)
						time.Sleep(d)
					}
					if have != "" && have != step {
						t.Fatalf("have %s, want %s", have, step)
					}
				}
			})
		})
	}
}

// silentNet returns a cluster with 256 addresses without a machine. Its sweep takes 4 s.
func silentNet(name, net string) *v1alpha1.TalosCluster {
	return clusterOf(name, v1alpha1.TalosDiscovery{Cidrs: []string{net + ".0/24"}})
}

func (p *plant) askedIn(net string) (addresses, times int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for addr, n := range p.dials {
		if strings.HasPrefix(addr, net+".") {
			addresses++
			times += n
		}
	}
	return addresses, times
}

// Req: T-10
func TestRequestedSweepSuspendsPeriodicSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		for n := range 256 {
			p.put(fmt.Sprintf("198.51.100.%d", n), &node{dialErr: &nodeerror.Error{Class: nodeerror.Unreachable}})
		}
		w := start(t, p, silentNet("a", "192.0.2"), clusterOf("b", addresses("198.51.100.1")))
		w.pass(30 * time.Second) // both were swept; a is due again at 64 s, b at 60 s
		_, before := p.askedIn("192.0.2")
		w.pass(36 * time.Second) // two seconds of a's second sweep
		_, during := p.askedIn("192.0.2")
		require.NotEqual(t, before, during)
		require.NotEqual(t, 256, during-before)

		began := p.dialed("198.51.100.1")
		w.change("b", func(c *v1alpha1.TalosCluster) { c.Spec.Discovery = addresses("198.51.100.1", "198.51.100.2") })
		w.pass(noRouteAfter)
		assert.Equal(t, began+1, p.dialed("198.51.100.1"))
		assert.Equal(t, 1, p.dialed("198.51.100.2"))
		w.pass(5 * time.Second)
		addrs, after := p.askedIn("192.0.2")
		assert.Equal(t, 256, addrs, "second sweep of a")
		assert.Equal(t, 256, after-before, "second sweep of a")

		found := w.found("a")
		assert.NotNil(t, found.CompletedAt)
		assert.EqualValues(t, 256, found.Candidates)
		assert.Zero(t, found.Asked)
		assert.LessOrEqual(t, p.mostCall, Concurrency)
	})
}

// Req: T-10
func TestRepeatedRequestsDoNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		w := start(t, p, silentNet("a", "192.0.2"), silentNet("b", "198.51.100"), silentNet("d", "203.0.113"))
		ended := map[string]map[time.Time]bool{"b": {}, "d": {}}
		for n := range 6000 { // ten minutes
			if n%7 == 0 && n > 50 {
				w.query("a")
			}
			w.pass(100 * time.Millisecond)
			for name, at := range ended {
				if found := w.cluster(name).Status.Discovery; found != nil && found.CompletedAt != nil {
					at[found.CompletedAt.Time] = true
				}
			}
		}

		// Each sweep takes 4 s; without requests each would be swept every 64 s.
		for _, name := range []string{"b", "d"} {
			assert.GreaterOrEqual(t, len(ended[name]), 8, name)
		}
		// Cluster a gets the rest of the time.
		addrs, n := p.askedIn("192.0.2")
		assert.Equal(t, 256, addrs)
		assert.GreaterOrEqual(t, n, 100*256)
	})
}

// A user waits for a sweep that began after the request. Times in the API have whole seconds.
// Req: T-10
func TestRequestedSweepStartsAfterItsRequest(t *testing.T) {
	for _, after := range []time.Duration{
		0, 100 * time.Millisecond, 1500 * time.Millisecond, 4 * time.Second, 4200 * time.Millisecond, 30 * time.Second,
		64*time.Second + 800*time.Millisecond,
	} {
		t.Run(after.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPlant()
				w := start(t, p, silentNet("c", "192.0.2"))
				w.pass(250*time.Millisecond + after)
				_, before := p.askedIn("192.0.2")
				queried := w.query("c")
				at := time.Now()
				answered := func() bool {
					found := w.found("c")
					return found.CompletedAt != nil && !found.StartedAt.Time.Before(queried) && !found.CompletedAt.Before(found.StartedAt)
				}
				for !answered() {
					require.LessOrEqual(t, time.Since(at), 10*time.Second, "request has no completed sweep")
					w.pass(50 * time.Millisecond)
				}
				// The sweep for the request dials all 256 addresses after the request.
				_, n := p.askedIn("192.0.2")
				assert.GreaterOrEqual(t, n-before, 256)
				w.pass(5 * time.Second)
				_, n = p.askedIn("192.0.2")
				assert.LessOrEqual(t, n-before, 256, "want only one sweep")
			})
		})
	}
}

// Req: T-10
func TestStartTimeOfSweep(t *testing.T) {
	now := time.Unix(1000, 300e6)
	for _, c := range []struct {
		name string
		asks bool
		at   time.Time
		want time.Time
	}{
		{"no request", false, time.Time{}, now},
		{"request in the past", true, time.Unix(999, 0), now},
		{"request in the current second", true, time.Unix(1001, 0), time.Unix(1001, 0)},
		{"two requests in the current second", true, time.Unix(1002, 0), time.Unix(1002, 0)},
		{"request from a clock that was set back", true, time.Unix(5000, 0), now},
	} {
		cluster := clusterOf("c", addresses("192.0.2.1"))
		if c.asks {
			cluster.Status.Discovery = &v1alpha1.DiscoveryStatus{RequestedAt: &metav1.Time{Time: c.at}}
		}
		got := startOf(cluster, now)
		assert.True(t, got.Equal(c.want), "%s: have %s", c.name, got)
	}
}

// Req: T-10
func TestRequestSurvivesRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newPlant(), silentNet("a", "192.0.2"), silentNet("b", "198.51.100"), silentNet("c", "203.0.113"))
		w.pass(30 * time.Second)
		w.stop()
		queried := w.query("c")
		w.run()
		w.pass(noRouteAfter)
		// The requested sweep runs before the others, which are due too.
		found := w.found("c")
		require.Nil(t, found.CompletedAt)
		assert.False(t, found.StartedAt.Time.Before(queried), found)
		w.pass(5 * time.Second)
		assert.NotNil(t, w.found("c").CompletedAt)
	})
}

// Req: T-10
func TestRequestedSweepShowsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newPlant(), clusterOf("c", everyCandidate())) // 17 s
		w.pass(90 * time.Second)                                    // the second sweep is at 13 s
		w.pass(10 * time.Second)
		type sample struct {
			at      time.Duration
			queried int32
		}

		began := time.Now()
		w.query("c")
		var steps []sample
		written := len(w.api.Writes())
		for range 400 {
			w.pass(50 * time.Millisecond)
			found := w.found("c")
			if len(steps) == 0 || steps[len(steps)-1].queried != found.Asked {
				steps = append(steps, sample{time.Since(began), found.Asked})
			}
			assert.Equal(t, time.Since(began) < 17*time.Second, found.CompletedAt == nil)
			assert.NotNil(t, found.StartedAt)
			assert.EqualValues(t, 1088, found.Candidates)
		}

		last := steps[len(steps)-1]
		require.GreaterOrEqual(t, len(steps), 8)
		assert.Zero(t, last.queried)
		assert.LessOrEqual(t, steps[len(steps)-2].queried, int32(1088))
		for i := 1; i < len(steps)-1; i++ {
			assert.Greater(t, steps[i].queried, steps[i-1].queried)
			assert.GreaterOrEqual(t, steps[i].at-steps[i-1].at, progressInterval-100*time.Millisecond)
		}

		assert.LessOrEqual(t, len(w.api.Writes())-written, 10)
	})
}

// Req: T-10
func TestProgressHasCountsOfCurrentSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlant()
		p.put("192.0.2.7", &node{hardware: box(uuidOf(1), 1)})
		w := start(t, p, clusterOf("c", everyCandidate())) // 17 s
		w.pass(20 * time.Second)
		found := w.found("c")
		require.NotNil(t, found.CompletedAt, "first sweep")
		require.EqualValues(t, 1, found.Answered, "first sweep")
		require.EqualValues(t, 1, found.Registered, "first sweep")
		w.query("c")
		w.settle()
		found = w.found("c")
		require.Nil(t, found.CompletedAt, "running sweep")
		assert.Zero(t, found.Answered, "running sweep")
		assert.Zero(t, found.Registered, "running sweep")
		w.pass(20 * time.Second)
		found = w.found("c")
		assert.NotNil(t, found.CompletedAt, "end of the sweep")
		assert.EqualValues(t, 1, found.Answered, "end of the sweep")
		assert.Zero(t, found.Registered, "end of the sweep")
	})
}

// Req: T-10
func TestOnlyLongPeriodicSweepShowsProgress(t *testing.T) {
	for _, c := range []struct {
		name    string
		cluster *v1alpha1.TalosCluster
		writes  int
	}{
		{"sweep of half a second", clusterOf("c", addresses("192.0.2.1")), 1},
		// after two seconds, and at the end
		{"sweep of three seconds", clusterOf("c", v1alpha1.TalosDiscovery{Cidrs: []string{"192.0.2.0/25", "192.0.2.128/26"}}), 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := start(t, newPlant(), c.cluster)
				w.pass(30 * time.Second)
				before := len(w.api.Writes())
				w.pass(Interval)
				assert.Equal(t, c.writes, len(w.api.Writes())-before)
			})
		})
	}
}

// Req: T-10
func TestStoppedSweepIsNotShownAsRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newPlant(), clusterOf("c", everyCandidate()))
		w.pass(5 * time.Second)
		found := w.found("c")
		require.NotNil(t, found.StartedAt)
		require.NotZero(t, found.Asked)
		w.change("c", func(c *v1alpha1.TalosCluster) { c.Spec.Paused = true })
		w.settle()
		found = w.found("c")
		require.Nil(t, found.StartedAt)
		assert.Zero(t, found.Asked)
		condition := meta.FindStatusCondition(w.cluster("c").Status.Conditions, v1alpha1.ConditionDiscoveryReady)
		require.NotNil(t, condition)
		assert.Equal(t, "Paused", condition.Reason)
		assert.Equal(t, w.cluster("c").Generation, condition.ObservedGeneration)
		w.change("c", func(c *v1alpha1.TalosCluster) { c.Spec.Paused = false })
		w.settle()
		if !meta.IsStatusConditionTrue(w.cluster("c").Status.Conditions, v1alpha1.ConditionDiscoveryReady) {
			t.Errorf("have conditions %+v", w.cluster("c").Status.Conditions)
		}
	})
}

// Flux would take the condition Ready of a previous spec for current.
//
// Req: T-21
func TestSweepDoesNotWriteTheObservedGeneration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newPlant(), clusterOf("c", v1alpha1.TalosDiscovery{Addresses: []string{"192.0.2.1"}}))
		w.change("c", func(c *v1alpha1.TalosCluster) { c.Spec.KubernetesVersion = "v1.36.3" })
		w.pass(2 * Interval)
		require.NotNil(t, w.found("c").CompletedAt)
		require.NotZero(t, w.cluster("c").Generation)
		assert.Zero(t, w.cluster("c").Status.ObservedGeneration)
	})
}

// A user pauses the cluster while the last write of a sweep is in progress.
// Req: T-10
func TestPauseDuringLastWriteIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newPlant(), clusterOf("c", addresses("192.0.2.1")))
		paused := false
		w.api.Before(func(_ context.Context, call fakeapi.Call) error {
			if call.Verb == "updatestatus" && !paused {
				paused = true
				w.change("c", func(c *v1alpha1.TalosCluster) { c.Spec.Paused = true })
			}
			return nil
		})
		w.pass(10 * time.Second)
		condition := meta.FindStatusCondition(w.cluster("c").Status.Conditions, v1alpha1.ConditionDiscoveryReady)
		require.NotNil(t, condition)
		assert.Equal(t, "Paused", condition.Reason)
	})
}
