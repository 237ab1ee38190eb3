package discovery

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

// sweepStep names the sweeps in failures.
const sweepStep = "sweep"

// runSweeps sweeps the clusters that are due, one at a time, until ctx ends.
func (c *Controller) runSweeps(ctx context.Context) {
	for {
		jobCtx, j := c.schedule.next(ctx)
		if j == nil {
			return
		}
		var (
			suspended    *sweep
			scheduleNext bool
		)
		err := failure.Guard(ctx, sweepStep, failure.TalosCluster.Named(j.key), func() error {
			suspended, scheduleNext = c.sweep(jobCtx, j)
			return nil
		})
		c.schedule.done(j, suspended)
		if scheduleNext || err != nil {
			c.schedule.addAfter(j.key, Interval)
		}
	}
}

// sweep queries all candidate addresses of a cluster once. If an urgent sweep of another cluster interrupts it, it returns the suspended
// sweep, to be continued later. scheduleNext is true if the sweep is complete, and the caller must schedule the next one.
func (c *Controller) sweep(ctx context.Context, j *job) (suspended *sweep, scheduleNext bool) {
	logger := klog.FromContext(ctx).WithValues("cluster", j.key)
	ctx = klog.NewContext(ctx, logger)
	cluster := c.Clusters.ByKey(j.key)
	if cluster == nil || !needsSweeps(cluster) {
		return nil, false // The cluster does not exist, or needs no sweep.
	}
	s := j.suspendedSweep
	if s == nil {
		candidates, _ := readiness(cluster)
		s = c.newSweep(cluster, candidates, j.urgent)
		c.findings.loadFromStatus(cluster, c.Clock.Now())
	}

	done := c.runWithProgress(ctx, s, j.suspend)
	if ctx.Err() != nil {
		return nil, false // Stopped. A change of the cluster has requested the next sweep.
	}
	if !done {
		logger.V(2).Info("Sweep suspended", "asked", s.queried.Load(), "candidates", s.candidates)
		return s, false
	}

	result := s.result()
	c.findings.dropExpired(s.cluster, c.Clock.Now())
	if result.Failure != nil {
		logger.Error(result.Failure, "Machines were found but not registered")
	}
	if err := c.writeResult(ctx, s, result); err != nil && ctx.Err() == nil {
		logger.Error(err, "Cannot write the result of a sweep")
	}
	logger.V(2).Info("Sweep ended", "candidates", s.candidates, "answered", result.Answered, "registered", result.Registered)
	return nil, true
}

func (c *Controller) runWithProgress(ctx context.Context, s *sweep, suspend <-chan struct{}) (done bool) {
	stop := c.showProgress(ctx, s)
	defer stop()
	return s.run(ctx, suspend)
}

// reconcileUnswept writes into a cluster's status why no sweep runs.
func (c *Controller) reconcileUnswept(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	cluster := c.Clusters.ByKey(key)
	if cluster == nil || !cluster.DeletionTimestamp.IsZero() {
		return work.Again{}, nil // deleted
	}
	failure.Clear(ctx, sweepStep, failure.TalosCluster.Named(key))
	return work.Again{}, c.writeStatus(ctx, cluster, func(cluster *v1alpha1.TalosCluster) {
		_, ready := readiness(cluster)
		if ready.Status == metav1.ConditionTrue {
			return // The next sweep writes the status.
		}
		c.setCondition(cluster, ready)
		// Remove the progress of a sweep that was stopped halfway, so that it does not seem to be running.
		if discovery := cluster.Status.Discovery; discovery != nil && discovery.CompletedAt == nil {
			discovery.StartedAt = nil
			discovery.Asked = 0
		}
	})
}

// reconcileSharing updates the condition SharesHardware of a machine that no sweep is registering.
func (c *Controller) reconcileSharing(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	machine := c.Machines.ByKey(key)
	if machine == nil {
		return work.Again{}, nil // deleted
	}
	sharing := sharers(machine, c.machinesWithPart)
	desired := machine.DeepCopy()
	c.setSharing(desired, sharing)
	if equality.Semantic.DeepEqual(machine.Status, desired.Status) {
		return work.Again{}, nil
	}

	_, err := c.Client.TalosV1alpha1().TalosMachines(key.Namespace).UpdateStatus(ctx, desired,
		metav1.UpdateOptions{FieldManager: fieldManager})
	switch {
	case apierrors.IsNotFound(err):
		return work.Again{}, nil
	case err != nil:
		return work.Again{}, fmt.Errorf("status of machine %s: %w", key, err)
	case len(sharing) == 0:
		return work.Again{}, nil
	}

	// Report the shared hardware in an Event of the cluster, as a sweep does.
	if cluster := c.Clusters.Get(key.Namespace, machine.Spec.ClusterRef.Name); cluster != nil {
		c.findings.loadFromStatus(cluster, c.Clock.Now())
		c.sendEvent(cluster, sharingFinding(machine, sharing))
	}
	return work.Again{}, nil
}
