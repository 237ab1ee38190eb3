package discovery

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
	"github.com/fieldplane/fieldplane/pkg/util/ranges"
)

// writeTimeout bounds the write of a status, with all attempts.
const writeTimeout = 10 * time.Second

// readiness returns the addresses that a sweep of a cluster queries, and the condition DiscoveryReady.
func readiness(cluster *v1alpha1.TalosCluster) ([]netip.Addr, metav1.Condition) {
	notReady := func(reason, message string) ([]netip.Addr, metav1.Condition) {
		return nil, metav1.Condition{Status: metav1.ConditionFalse, Reason: reason, Message: message}
	}
	set, err := ranges.Parse(cluster.Spec.Discovery.Addresses, cluster.Spec.Discovery.Cidrs)
	switch {
	case err != nil:
		// Admission refuses such ranges, but do not rely on it before opening connections.
		return notReady(v1alpha1.ReasonInvalidRanges, fmt.Sprintf("spec.discovery.%v", err))
	case set.Empty():
		return notReady(v1alpha1.ReasonNoRanges, "spec.discovery declares nothing: no connection is ever opened")
	case cluster.Spec.Paused:
		return notReady(v1alpha1.ReasonPaused, "spec.paused stops discovery")
	}
	return set.Candidates(), metav1.Condition{
		Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonAsExpected, Message: "the server sweeps the declared ranges",
	}
}

// needsSweeps reports whether a cluster has valid ranges, and is neither paused nor being deleted.
func needsSweeps(cluster *v1alpha1.TalosCluster) bool {
	_, ready := readiness(cluster)
	return ready.Status == metav1.ConditionTrue && cluster.DeletionTimestamp.IsZero()
}

func (c *Controller) setCondition(cluster *v1alpha1.TalosCluster, condition metav1.Condition) {
	condition.Type = v1alpha1.ConditionDiscoveryReady
	condition.ObservedGeneration = cluster.Generation
	condition.LastTransitionTime = metav1.NewTime(c.Clock.Now())
	condition.Message = notice.Bounded(condition.Message)
	meta.SetStatusCondition(&cluster.Status.Conditions, condition)
}

// progressInterval is the minimum time between two writes of the progress. A shorter periodic sweep writes only its result.
const progressInterval = 2 * time.Second

// requestedAt returns the time of the last request by a user, or zero.
func requestedAt(cluster *v1alpha1.TalosCluster) time.Time {
	if discovery := cluster.Status.Discovery; discovery != nil && discovery.RequestedAt != nil {
		return discovery.RequestedAt.Time
	}
	return time.Time{}
}

// hasOpenRequest reports whether a user has requested a sweep that is not complete yet.
func hasOpenRequest(cluster *v1alpha1.TalosCluster) bool {
	requested := requestedAt(cluster)
	if requested.IsZero() {
		return false
	}
	discovery := cluster.Status.Discovery
	completed := discovery.StartedAt != nil && discovery.CompletedAt != nil
	return !completed || discovery.StartedAt.Time.Before(requested)
}

// startOf returns the start time of a sweep for the status. A request counts as served only by a sweep that did not start before it (see
// hasOpenRequest). But the API rounds the time of a request up: a request at 12:00:00.3 is stored as 12:00:01. So a sweep that starts at
// 12:00:00.4 reports 12:00:01 too. A request that is a minute or more ahead comes from a wrong clock, and is ignored.
func startOf(cluster *v1alpha1.TalosCluster, now time.Time) time.Time {
	if ahead := requestedAt(cluster).Sub(now); ahead > 0 && ahead < time.Minute {
		return now.Add(ahead)
	}
	return now
}

// showProgress writes the progress of a sweep until the returned function is called: at once if a user requested the sweep, otherwise only
// if it takes long. It does not delay the sweep.
func (c *Controller) showProgress(ctx context.Context, s *sweep) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var writer panics.Group
	writer.Go(func() {
		if s.urgent {
			c.writeProgress(ctx, s)
		}
		work.Every(ctx, c.Clock, progressInterval, func() { c.writeProgress(ctx, s) })
	})
	return func() {
		cancel()
		writer.Wait()
	}
}

// writeProgress writes the progress of a sweep.
func (c *Controller) writeProgress(ctx context.Context, s *sweep) {
	counts := s.counts()
	err := c.writeStatus(ctx, s.cluster, func(cluster *v1alpha1.TalosCluster) {
		discovery := discoveryOf(&cluster.Status)
		discovery.StartedAt = new(metav1.NewTime(s.startTime))
		discovery.CompletedAt = nil
		discovery.Candidates = int32(s.candidates)
		discovery.Asked = s.queried.Load()
		// Replace the counts of the previous sweep already now, because users who requested this sweep watch them.
		discovery.Answered = counts.Answered
		discovery.Registered = counts.Registered
		// Keep the failure of the last sweep until this one ends.
		previous := meta.FindStatusCondition(cluster.Status.Conditions, v1alpha1.ConditionDiscoveryReady)
		if previous == nil || previous.Reason != v1alpha1.ReasonRegistrationFailed {
			_, ready := readiness(cluster)
			c.setCondition(cluster, ready)
		}
	})
	if err != nil && ctx.Err() == nil {
		klog.FromContext(ctx).Error(err, "Cannot write the progress of a sweep")
	}
}

// writeResult writes the result of a sweep.
func (c *Controller) writeResult(ctx context.Context, s *sweep, result Result) error {
	ended := c.Clock.Now()
	if ended.Before(s.startTime) {
		ended = s.startTime // by less than a second, see startOf
	}
	return c.writeStatus(ctx, s.cluster, func(cluster *v1alpha1.TalosCluster) {
		discovery := discoveryOf(&cluster.Status)
		discovery.StartedAt = new(metav1.NewTime(s.startTime))
		discovery.CompletedAt = new(metav1.NewTime(ended))
		discovery.Candidates = int32(s.candidates)
		discovery.Asked = 0 // This field shows only the progress of a running sweep.
		discovery.Answered = result.Answered
		discovery.Registered = result.Registered
		discovery.Weak = result.Weak
		discovery.Collisions = result.Collisions
		// Compute the condition again, because a user may have paused the cluster during the sweep.
		_, condition := readiness(cluster)
		if condition.Status == metav1.ConditionTrue && result.Failure != nil {
			condition = metav1.Condition{
				Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonRegistrationFailed, Message: result.Failure.Error(),
			}
		}
		c.setCondition(cluster, condition)
	})
}

func discoveryOf(status *v1alpha1.TalosClusterStatus) *v1alpha1.DiscoveryStatus {
	status.Discovery = cmp.Or(status.Discovery, &v1alpha1.DiscoveryStatus{})
	return status.Discovery
}

// writeStatus changes a cluster's status.
func (c *Controller) writeStatus(ctx context.Context, cluster *v1alpha1.TalosCluster, change func(*v1alpha1.TalosCluster)) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	// Prefer the cached cluster to avoid a conflict: it may be newer than the one that the sweep began with.
	current := cmp.Or(c.Clusters.ByKey(work.Key(cluster)), cluster)
	_, err := machines.UpdateStatus(ctx, c.Client.TalosV1alpha1().TalosClusters(cluster.Namespace), fieldManager, current,
		func(latest *v1alpha1.TalosCluster) (bool, error) {
			change(latest)
			// Write nothing if the cluster was deleted and created again.
			return latest.UID == cluster.UID, nil
		})
	return err
}
