package apiserver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/utils/ptr"
)

// longestPoll is the longest time between two attempts of a follower to get the Lease.
const longestPoll = time.Duration((1 + leaderelection.JitterFactor) * float64(retryPeriod))

// replica is a server that takes part in the election. Its controllers need some time to stop.
type replica struct {
	name string
	// cut blocks all requests of this replica to the host cluster, late only its renewals.
	cut, late atomic.Bool
	stop      context.CancelFunc
	// gone is closed at the end of this replica's election.
	gone chan struct{}
}

// cluster is the host cluster with its replicas and the history of leaders.
type cluster struct {
	tracker clienttesting.ObjectTracker
	client  *fake.Clientset

	mu      sync.Mutex
	leaders []string
	history []string
}

func newCluster() *cluster {
	client := fake.NewSimpleClientset()
	return &cluster{tracker: client.Tracker(), client: client}
}

// join starts a replica whose controllers need the time dying to stop.
func (c *cluster) join(t *testing.T, name string, dying time.Duration) *replica {
	t.Helper()
	r := &replica{name: name, gone: make(chan struct{})}
	client := fake.NewSimpleClientset()
	client.ReactionChain = nil
	client.AddReactor("*", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
		if r.cut.Load() {
			return true, nil, errors.New("no route to host")
		}
		if update, ok := action.(clienttesting.UpdateAction); ok && r.late.Load() &&
			ptr.Deref(update.GetObject().(*coordinationv1.Lease).Spec.HolderIdentity, "") == name {
			return true, nil, errors.New("too slow")
		}
		return false, nil, nil
	})
	client.AddReactor("*", "*", clienttesting.ObjectReaction(c.tracker))
	election, err := newElection(client, "fieldplane-system", name)
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	r.stop = stop
	go func() {
		defer close(r.gone)
		election.run(ctx, func(ctx context.Context) {
			c.began(t, name)
			<-ctx.Done()
			time.Sleep(dying)
			c.ended(name)
		})
	}()
	return r
}

func (c *cluster) began(t *testing.T, name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	assert.Empty(t, c.leaders, "%s leads while %v still does", name, c.leaders)
	c.leaders = append(c.leaders, name)
	c.history = append(c.history, name)
}

func (c *cluster) ended(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leaders = slices.DeleteFunc(c.leaders, func(leader string) bool { return leader == name })
}

func (c *cluster) led() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprint(c.history)
}

func (c *cluster) lease(t *testing.T) *coordinationv1.Lease {
	t.Helper()
	lease, err := c.client.CoordinationV1().Leases("fieldplane-system").Get(t.Context(), LeaseName, metav1.GetOptions{})
	require.NoError(t, err)
	return lease
}

// pass advances the time and waits until all goroutines are idle.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// Req: A-06
func TestExactlyOneReplicaLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := newCluster()
		a := host.join(t, "a", 0)
		b := host.join(t, "b", 0)
		pass(5 * time.Minute)
		first := host.led()
		if first != "[a]" && first != "[b]" {
			t.Errorf("led %s, want one replica throughout", first)
		}
		a.stop()
		b.stop()
		<-a.gone
		<-b.gone
	})
}

// Req: A-06
func TestStoppingLeaderReleasesLeaseAfterControllers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := newCluster()
		a := host.join(t, "a", 15*time.Second) // longer than the Lease lives
		pass(time.Second)
		b := host.join(t, "b", 0)
		pass(time.Minute)
		a.stop()
		pass(14 * time.Second)
		require.Equal(t, "[a]", host.led())
		require.Equal(t, "a", ptr.Deref(host.lease(t).Spec.HolderIdentity, ""))
		<-a.gone
		pass(longestPoll)
		assert.Equal(t, "[a b]", host.led(), "want b soon after a")
		b.stop()
		<-b.gone
		assert.Empty(t, ptr.Deref(host.lease(t).Spec.HolderIdentity, ""))
	})
}

// Req: A-06, P-16. The library would release a Lease that it failed to renew before the controllers stop.
func TestDisconnectedLeaderStopsBeforeNextLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := newCluster()
		a := host.join(t, "a", 2*time.Second)
		pass(time.Second)
		b := host.join(t, "b", 0)
		pass(time.Minute)
		a.cut.Store(true)
		cutAt := time.Now()
		for host.led() == "[a]" && time.Since(cutAt) < time.Minute {
			pass(100 * time.Millisecond)
		}
		took := time.Since(cutAt)
		assert.Equal(t, "[a b]", host.led())
		assert.LessOrEqual(t, took, leaseDuration+2*longestPoll)
		a.cut.Store(false)
		pass(time.Minute)
		assert.Equal(t, "[a b]", host.led())
		b.stop()
		<-b.gone
		pass(time.Minute)
		assert.Equal(t, "[a b a]", host.led(), "want a after b has ended")
		a.stop()
		<-a.gone
	})
}

// Req: A-06. A host cluster that is too slow for renewals could still accept a release. Then another replica would lead
// before this one has stopped.
func TestLostLeaseIsNotReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := newCluster()
		a := host.join(t, "a", 2*time.Second)
		pass(time.Second)
		// The replicas try at different times, so one would try soon after a release.
		replicas := []*replica{a}
		for _, name := range []string{"b", "c", "d", "e", "f", "g"} {
			replicas = append(replicas, host.join(t, name, 0))
		}
		pass(time.Minute)
		a.late.Store(true)
		pass(time.Minute)
		host.mu.Lock()
		require.Len(t, host.history, 2)
		assert.Equal(t, "a", host.history[0])
		assert.NotEqual(t, "a", host.history[1])
		host.mu.Unlock()
		for _, r := range replicas {
			r.stop()
		}
		for _, r := range replicas {
			<-r.gone
		}
	})
}

func TestFollowerStopsImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := newCluster()
		a := host.join(t, "a", 0)
		pass(time.Second)
		b := host.join(t, "b", 0)
		pass(10 * time.Second)
		before := time.Now()
		b.stop()
		<-b.gone
		assert.LessOrEqual(t, time.Since(before), time.Second)
		assert.Equal(t, "a", ptr.Deref(host.lease(t).Spec.HolderIdentity, ""), "b released the Lease of a")
		a.stop()
		<-a.gone
	})
}

func TestKilledLeaderIsReplacedInTime(t *testing.T) {
	// Req: P-16. Even if the leader is lost, a fault leads to a HOLD within 20 s.
	assert.LessOrEqual(t, leaseDuration+2*longestPoll, 15*time.Second)
	assert.GreaterOrEqual(t, leaseDuration-renewDeadline-retryPeriod, 2*time.Second)
}
