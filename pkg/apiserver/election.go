package apiserver

import (
	"context"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"
)

// LeaseName is the name of the Lease in the server's own namespace. Its holder runs the controllers.
const LeaseName = "fieldplane-apiserver"

// If the leader dies, another replica takes over within leaseDuration and two of its polls: one sees the last renewal, and one sees the
// expiry. With client-go's jitter, a poll takes up to 2.2 times retryPeriod. The values are short, because this failover and a HOLD by the
// new leader must together take less than 20 s. A leader that cannot renew the Lease notices that within renewDeadline + retryPeriod,
// which leaves it 3 s to stop before the Lease expires.
const (
	leaseDuration  = 10 * time.Second
	renewDeadline  = 6 * time.Second
	retryPeriod    = time.Second
	releaseTimeout = 2 * time.Second
)

// election elects the replica that runs the controllers.
type election struct{ lock resourcelock.Interface }

func newElection(client kubernetes.Interface, namespace, identity string) (*election, error) {
	lock, err := resourcelock.New(resourcelock.LeasesResourceLock, namespace, LeaseName,
		client.CoreV1(), client.CoordinationV1(), resourcelock.ResourceLockConfig{Identity: identity})
	if err != nil {
		return nil, fmt.Errorf("leader election: %w", err)
	}
	return &election{lock: lock}, nil
}

// run calls lead whenever this replica holds the Lease, until ctx ends. The context of
// lead ends when the Lease is lost. run releases the Lease only after lead has
// returned, so that there are never two leaders. A lost Lease expires, which gives
// lead time to return.
func (e *election) run(ctx context.Context, lead func(context.Context)) {
	// The elector must outlive ctx, because it renews the Lease until lead has returned.
	electing, stopElector := context.WithCancel(context.WithoutCancel(ctx))
	defer stopElector()
	// A term is one call of lead. client-go starts each term in a goroutine, and never waits for its end. So each term holds a lock, and
	// taking that lock means waiting until lead has returned.
	leading := make(chan struct{}, 1)
	lockTerm := func() { leading <- struct{}{} }
	unlockTerm := func() { <-leading }
	// When ctx ends, wait for the end of the current term, and then stop the elector.
	unregister := context.AfterFunc(ctx, func() {
		lockTerm()
		defer unlockTerm()
		stopElector()
	})
	defer unregister()

	// elector.Run returns when the Lease is lost. The next iteration makes this replica a candidate again.
	for electing.Err() == nil {
		elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
			Lock: e.lock, LeaseDuration: leaseDuration, RenewDeadline: renewDeadline, RetryPeriod: retryPeriod,
			// Otherwise the elector would release a Lease that it failed to renew before lead has stopped.
			ReleaseOnCancel: false, Name: LeaseName,
			Callbacks: leaderelection.LeaderCallbacks{
				OnStartedLeading: func(term context.Context) {
					lockTerm()
					defer unlockTerm()
					e.leadOneTerm(ctx, term, lead)
				},
				OnStoppedLeading: func() {},
			},
		})
		if err != nil {
			klog.ErrorS(err, "Leader election is misconfigured")
			return
		}
		elector.Run(electing)
	}
	// Wait for the end of the last term.
	lockTerm()
	e.release(context.WithoutCancel(ctx))
}

// leadOneTerm calls lead with a context that ends when the server stops (ctx) or the Lease is lost (term). It skips the call if one of
// these has already happened.
func (e *election) leadOneTerm(ctx, term context.Context, lead func(context.Context)) {
	term, end := context.WithCancel(term)
	defer end()
	unregisterEnd := context.AfterFunc(ctx, end)
	defer unregisterEnd()
	if ctx.Err() == nil && term.Err() == nil {
		klog.InfoS("Leading", "identity", e.lock.Identity())
		lead(term)
		klog.InfoS("No longer leading", "identity", e.lock.Identity())
	}
}

// release releases the Lease if this replica holds it, so that the next leader need
// not wait until it expires.
func (e *election) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	// Retry after a conflict, because the elector's last renewal may arrive between the read and the write.
	err := retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		record, _, err := e.lock.Get(ctx)
		if err != nil || record.HolderIdentity != e.lock.Identity() {
			return err
		}
		// A Lease without a HolderIdentity is free.
		now := metav1.Now()
		return e.lock.Update(ctx, resourcelock.LeaderElectionRecord{
			LeaderTransitions: record.LeaderTransitions, LeaseDurationSeconds: 1, AcquireTime: now, RenewTime: now,
		})
	})
	if err != nil {
		klog.ErrorS(err, "Cannot release the Lease; it will expire", "after", leaseDuration)
	}
}
