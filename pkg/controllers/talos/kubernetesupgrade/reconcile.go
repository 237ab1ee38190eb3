package kubernetesupgrade

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// reconcile works on the current step once, and stores the outcome.
func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	cluster, err := c.LiveCluster(ctx, key.Namespace, key.Name)
	if cluster == nil || !render.Upgrading(cluster) || !cluster.DeletionTimestamp.IsZero() {
		return work.Again{}, err
	}
	if isNew(cluster) {
		return work.After(runningInterval), c.record(ctx, cluster, begin(cluster, c.Clock.Now()))
	}

	var result outcome
	switch p := cluster.Status.Upgrade.Kubernetes; {
	case p.Phase == v1alpha1.UpgradeFailed && p.Attempt == cluster.Spec.Upgrade.Attempt:
		return work.Again{}, nil
	case p.Phase == v1alpha1.UpgradeFailed:
		result = running("", "the server repeats the step")
	case cluster.Spec.Paused:
		result = blockedBy(cluster.PauseBlocker())
	default:
		if result, err = c.work(ctx, cluster); err != nil {
			return work.Again{}, err
		}
	}
	// A call that the end of the controller has interrupted shows nothing about the cluster.
	if ctx.Err() != nil {
		return work.Again{}, ctx.Err()
	}

	status := advance(cluster, result, c.Clock.Now())
	again := work.After(waitingInterval)
	if status.Kubernetes.Phase == v1alpha1.UpgradeRunning {
		again = work.After(runningInterval)
	}
	return again, c.record(ctx, cluster, status)
}

// work runs the current step. Its errors come from API calls and have no secrets.
func (c *Controller) work(ctx context.Context, cluster *v1alpha1.TalosCluster) (outcome, error) {
	s, problem, err := c.gather(ctx, cluster, cluster.Spec.KubernetesVersion)
	if err != nil || !problem.done() {
		return problem, err
	}
	now := c.Clock.Now()
	progress := cluster.Status.Upgrade.Kubernetes
	elapsed := c.runningFor(progress, now)
	current := steps()[stepIndex(progress.Step)]
	blocked := blockedBy(cluster.UpgradeBlocker(now))
	var result outcome
	switch {
	case current.component != "":
		result = s.rollout(current.component, now, elapsed)
	case current.name == stepChecks && s.withdrawn():
		result = s.confirmWithdrawal(ctx, now, elapsed)
	case !blocked.done():
		result = blocked
	case current.name == stepChecks:
		result = s.checks(ctx)
	case current.name == stepImages:
		result = s.pullImages(ctx, progress.MachineName)
	default:
		result = s.syncManifests(ctx, elapsed)
	}
	result.message = render.Redact(result.message, s.bundle)
	return result, nil
}

// runningFor returns how long this process has seen a step run without a pause. The status of the machines is old after a restart.
func (c *Controller) runningFor(progress *v1alpha1.UpgradeProgress, now time.Time) time.Duration {
	if progress.Phase != v1alpha1.UpgradeRunning || progress.StepStartedAt == nil {
		return 0
	}
	return min(now.Sub(progress.StepStartedAt.Time), now.Sub(c.startedAt))
}

// record stores the progress, unless the spec or the upgrade has changed since it was read.
func (c *Controller) record(ctx context.Context, read *v1alpha1.TalosCluster, status *v1alpha1.ClusterUpgradeStatus) error {
	replaced, err := machines.UpdateStatus(ctx, c.Client.TalosV1alpha1().TalosClusters(read.Namespace), fieldManager, read,
		func(latest *v1alpha1.TalosCluster) (bool, error) {
			if latest.UID != read.UID || latest.Generation != read.Generation || !render.Upgrading(latest) ||
				*latest.Status.Upgrade.Components != *read.Status.Upgrade.Components ||
				!equality.Semantic.DeepEqual(latest.Status.Upgrade.Kubernetes, read.Status.Upgrade.Kubernetes) {
				return false, apierrors.NewConflict(v1alpha1.Resource("talosclusters"), read.Name,
					errors.New("it changed since it was read"))
			}
			latest.Status.Upgrade.Kubernetes = status.Kubernetes
			latest.Status.Upgrade.Components = status.Components
			return true, nil
		})
	if replaced != nil {
		c.sendEvent(replaced, status.Kubernetes)
	}
	return err
}

func (c *Controller) sendEvent(before *v1alpha1.TalosCluster, after *v1alpha1.UpgradeProgress) {
	subject := machines.Reference("TalosCluster", before)
	switch {
	case isNew(before):
		c.Recorder.Event(subject, corev1.EventTypeNormal, v1alpha1.ReasonKubernetesUpgradeStarted,
			"the upgrade to Kubernetes "+after.Version+" has started")
	case after.Phase == v1alpha1.UpgradeFailed:
		c.Recorder.Event(subject, corev1.EventTypeWarning, v1alpha1.ReasonKubernetesUpgradeFailed,
			fmt.Sprintf("step %s has failed: %s", after.Step, after.Message))
	case after.Phase == v1alpha1.UpgradeComplete:
		c.Recorder.Event(subject, corev1.EventTypeNormal, v1alpha1.ReasonKubernetesUpgradeComplete, after.Message)
	}
}
