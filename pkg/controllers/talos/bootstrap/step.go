package bootstrap

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/siderolabs/gen/xslices"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
)

// A cluster must be bootstrapped only once, so the server queries the machines for an existing etcd first. Control planes that may have got
// a configuration are queried in every step. Machines that should have no etcd, such as unapproved ones, are queried only as a last
// precaution, when a machine for the bootstrap has been found.

// Step bootstraps the etcd of a cluster if all conditions are met, and stores the condition Bootstrapped. The argument all has the
// cluster's machines. failure describes a service that has failed on a control plane, or is "".
//
// Step returns the time until the next step, or 0 to wait for a change. Its errors come from API calls and have no secrets.
func (b *Bootstrapper) Step(
	ctx context.Context, key types.NamespacedName, all []*v1alpha1.TalosMachine, failure string,
) (time.Duration, error) {
	// Read the cluster live: a bootstrap cannot be undone.
	cluster, err := b.LiveCluster(ctx, key.Namespace, key.Name)
	if cluster == nil || !cluster.DeletionTimestamp.IsZero() {
		return 0, err
	}
	if machines.Bootstrapped(cluster) && meta.IsStatusConditionTrue(cluster.Status.Conditions, v1alpha1.ConditionBootstrapped) {
		return 0, nil
	}

	result, err := b.advance(ctx, cluster, subjects(cluster, all))
	if err != nil {
		return 0, err
	}
	outcome := outcomes()[result.reason]
	if failure != "" && outcome.status != metav1.ConditionTrue {
		result.message += ". " + failure
	}
	return outcome.retryAfter, b.record(ctx, cluster, result)
}

// advance checks each step up to the bootstrap and stops at the first blocker.
func (b *Bootstrapper) advance(ctx context.Context, cluster *v1alpha1.TalosCluster, all []subject) (progress, error) {
	switch {
	// With an intent, this server has bootstrapped etcd. Without one, it has found an existing etcd.
	case machines.Bootstrapped(cluster) && cluster.Status.Bootstrap.IntendedAt != nil:
		return progress{
			reason:  v1alpha1.ReasonBootstrapped,
			message: "etcd was bootstrapped on control plane " + recordedTitle(cluster.Status.Bootstrap, all),
		}, nil
	case machines.Bootstrapped(cluster):
		return progress{
			reason: v1alpha1.ReasonAdopted, message: "etcd was found on control plane " + recordedTitle(cluster.Status.Bootstrap, all),
		}, nil
	case cluster.Spec.Paused:
		return wait(v1alpha1.ReasonPaused, "spec.paused is true, so the server does not change the cluster").progress, nil
	}

	if blocker, blocked := candidateBlocker(all); blocked {
		return blocker, nil
	}

	keys, bundleProblem, err := b.Bundles.Load(ctx, cluster)
	if err != nil {
		return progress{}, err
	}
	if bundleProblem != nil {
		return progress{reason: bundleProblem.Reason, message: bundleProblem.Message}, nil
	}
	hash, err := bundle.HashOf(keys)
	if err != nil {
		return progress{}, err
	}

	decided, err := b.queryAndDecide(ctx, cluster, all, keys, hash)
	if err != nil || decided.target == nil {
		return decided.progress, err
	}

	if err := b.checkControlPlanesUnchanged(ctx, cluster, all); err != nil {
		return progress{}, err
	}
	return b.send(ctx, attempt{cluster: cluster, target: *decided.target, secrets: keys, hash: hash})
}

// checkControlPlanesUnchanged reads the machines again, because querying them takes time. It returns a conflict if a control plane was
// approved, edited or deleted meanwhile, which makes the decision void.
func (b *Bootstrapper) checkControlPlanesUnchanged(ctx context.Context, cluster *v1alpha1.TalosCluster, all []subject) error {
	current, err := b.Client.TalosV1alpha1().TalosMachines(cluster.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("TalosMachines of %s: %w", cluster.Namespace, err)
	}
	before, _ := split(all)
	after, _ := split(subjects(cluster, xslices.Map(current.Items, ptr.To)))
	if !reflect.DeepEqual(after, before) {
		return apierrors.NewConflict(v1alpha1.Resource("talosclusters"), cluster.Name,
			fmt.Errorf("its control planes changed during the check"))
	}
	return nil
}

// queryAndDecide queries the machines for their etcd, and decides from their responses. It fails only if ctx has ended, because interrupted
// calls would make the machines look unresponsive.
func (b *Bootstrapper) queryAndDecide(
	ctx context.Context, cluster *v1alpha1.TalosCluster, all []subject, keys *secrets.Bundle, hash string,
) (decision, error) {
	askedAlways, askedOnce := split(all)
	reports := b.query(ctx, askedAlways, keys, parallelQueries, queryTimeout)
	if ctx.Err() != nil {
		return decision{}, ctx.Err()
	}
	decided := b.decideNow(cluster, reports, hash)
	if decided.target == nil {
		return decided, nil
	}
	if _, queriedAll := b.queriedAll.Load(cluster.UID); queriedAll && intended(cluster.Status.Bootstrap) {
		return decided, nil // The remaining machines were queried for an earlier request.
	}

	// This is the first request for the cluster, or the first since this process started. Query the remaining machines too, because the
	// server's store may have been restored from an old backup, in which a running control plane still looks unconfigured.
	reports = append(reports, b.query(ctx, askedOnce, keys, parallelQueryOnce, queryOnceTimeout)...)
	if ctx.Err() != nil {
		return decision{}, ctx.Err()
	}
	decided = b.decideNow(cluster, reports, hash)
	if decided.target != nil {
		b.queriedAll.Store(cluster.UID, true)
	}
	return decided, nil
}

// decideNow calls the pure function decide. It adds the current time, and whether the stored intent has certainly had no effect, which
// allows an early retry.
func (b *Bootstrapper) decideNow(cluster *v1alpha1.TalosCluster, reports []etcdReport, hash string) decision {
	status := cluster.Status.Bootstrap
	intentFailed := false
	if failedIntentAt, ok := b.failedIntents.Load(cluster.UID); ok && intended(status) {
		// An intent is identified by its time. The failure of an older intent does not count.
		intentFailed = status.IntendedAt.Time.Equal(failedIntentAt.(time.Time))
	}
	return decide(status, reports, hash, b.Clock.Now(), intentFailed)
}

// split separates the machines that are queried each time from those that are queried once.
func split(all []subject) (askedAlways, askedOnce []subject) {
	askedAlways = xslices.Filter(all, func(s subject) bool { return s.policy != queryOnce })
	return askedAlways, xslices.Filter(all, func(s subject) bool { return s.policy == queryOnce })
}

// candidateBlocker returns true, with the progress to report, if the cluster has no candidate for the bootstrap. No machine needs to be
// queried then. A candidate is an approved control plane that may have got its configuration. The policy responseRequired marks the
// candidates.
func candidateBlocker(all []subject) (progress, bool) {
	var approved []etcdReport
	for _, s := range all {
		if s.policy == responseRequired {
			return progress{}, false
		}
		if s.approved {
			approved = append(approved, etcdReport{subject: s})
		}
	}
	if len(approved) == 0 {
		return wait(v1alpha1.ReasonNoControlPlane, "no control plane of this cluster is approved").progress, true
	}
	return wait(v1alpha1.ReasonAwaitingControlPlane, "no control plane has its configuration yet: %s", names(approved)).progress, true
}
