package etcdbackup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/schedule"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// reconcile takes a backup of a cluster, if one is due. It ignores spec.paused, because a backup changes no machine.
func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	cluster, err := c.LiveCluster(ctx, key.Namespace, key.Name)
	if cluster == nil {
		return work.Again{}, err
	}
	if cluster.Spec.Backup == nil {
		return work.Again{}, c.clear(ctx, cluster)
	}
	now := c.Clock.Now()
	due, expected := Due(cluster, now)
	switch {
	case !expected:
		waiting := result{status: metav1.ConditionUnknown, reason: v1alpha1.ReasonAwaitingBootstrap, message: "the cluster has no etcd yet"}
		return work.Again{}, c.record(ctx, cluster, waiting)
	case due.After(now):
		return work.After(min(due.Sub(now), schedule.CheckPeriod)), nil
	}

	if err := c.begin(ctx, cluster, now); err != nil {
		return work.Again{}, err
	}
	outcome, err := c.backUp(ctx, cluster, now)
	switch {
	case err != nil:
		return work.Again{}, err
	case outcome.saved != nil:
		return work.After(time.Second), c.record(ctx, cluster, outcome)
	case errors.Is(ctx.Err(), context.Canceled):
		return work.Again{}, nil // The next leader takes this backup.
	}
	return work.Backoff(), c.record(ctx, cluster, outcome)
}

// backUp takes one backup and deletes old ones. It returns only the errors of the host cluster.
func (c *Controller) backUp(ctx context.Context, cluster *v1alpha1.TalosCluster, now time.Time) (result, error) {
	secretName := cluster.Spec.Backup.SecretRef.Name
	data, problem, err := c.Bundles.Secret(ctx, cluster, secretName)
	switch {
	case err != nil:
		return result{}, err
	case problem != nil:
		return failed(v1alpha1.ReasonBackupSecretInvalid, problem.Message), nil
	}
	settings, err := backup.ParseSettings(data, c.Volume)
	if err != nil {
		return failed(v1alpha1.ReasonBackupSecretInvalid, fmt.Sprintf("Secret %s: %v", secretName, err)), nil
	}
	loaded, problem, err := c.Bundles.Load(ctx, cluster)
	switch {
	case err != nil:
		return result{}, err
	case problem != nil:
		return failed(problem.Reason, problem.Message), nil
	}
	hash, err := bundle.HashOf(loaded)
	if err != nil {
		return failed(v1alpha1.ReasonBundleInvalid, err.Error()), nil
	}

	take := func(snapshot backup.Snapshot) (*backup.Backup, error) {
		folder := backup.ClusterFolder(cluster.Namespace, cluster.Name, hash)
		return backup.Take(ctx, settings, folder, now, int(cluster.Spec.Backup.Keep), snapshot)
	}
	var failures []string
	for _, controlPlane := range c.controlPlanes(cluster) {
		saved, err := takeFrom(ctx, c.Dial, controlPlane, loaded, take)
		if saved != nil {
			return succeeded(ctx, saved, err), nil
		}
		if _, ofTarget := errors.AsType[*backup.TargetError](err); ofTarget {
			return failed(v1alpha1.ReasonTargetFailed, logTargetError(ctx, err)), nil
		}
		text := machines.Explain(err, loaded)
		if errors.Is(err, backup.ErrIncomplete) || errors.Is(err, errNoKeys) {
			text = err.Error()
		}
		failures = append(failures, "machine "+controlPlane.Name+": "+text)
	}
	if len(failures) == 0 {
		return failed(v1alpha1.ReasonSnapshotFailed, "the cluster has no control plane that is approved and configured"), nil
	}
	slices.Sort(failures)
	return failed(v1alpha1.ReasonSnapshotFailed, strings.Join(failures, "; ")), nil
}

// controlPlanes returns the machines to ask. Each retry begins with another one, because a slow one can use all the time.
func (c *Controller) controlPlanes(cluster *v1alpha1.TalosCluster) []*v1alpha1.TalosMachine {
	found := slices.DeleteFunc(machines.Of(work.Key(cluster), c.Machines), func(m *v1alpha1.TalosMachine) bool {
		return m.Spec.Role != v1alpha1.RoleControlPlane || !machines.Approved(m) || !v1alpha1.IsConfigured(m)
	})
	slices.SortFunc(found, func(a, b *v1alpha1.TalosMachine) int { return strings.Compare(a.Name, b.Name) })
	first := c.queue.NumRequeues(work.Key(cluster)) % max(len(found), 1)
	return slices.Concat(found[first:], found[:first])
}

var errNoKeys = errors.New("the machine that answers has no control plane keys of this cluster")

// takeFrom verifies a control plane, and passes its snapshot to take.
func takeFrom(
	ctx context.Context, dial machine.Factory, controlPlane *v1alpha1.TalosMachine, loaded *secrets.Bundle,
	take func(backup.Snapshot) (*backup.Backup, error),
) (*backup.Backup, error) {
	session, err := machines.Connect(ctx, dial, controlPlane, machine.Access{Bundle: loaded, Role: machine.RoleAdmin})
	if err != nil {
		return nil, err
	}
	defer session.Close()
	config, err := session.Configuration(ctx)
	if err != nil {
		return nil, err
	}
	// A compromised worker has a certificate of the cluster and can report any UUID. Its snapshots would replace all real ones.
	if !render.HasKeys(config, loaded) {
		return nil, errNoKeys
	}
	// A member that is cut off from the others would send old data. It cannot list the members.
	if _, err := session.EtcdMembers(ctx); err != nil {
		return nil, err
	}
	return take(session.EtcdSnapshot)
}

// succeeded returns the result for a new backup. retentionErr is the error from the deletion of old ones, or nil.
func succeeded(ctx context.Context, saved *backup.Backup, retentionErr error) result {
	done := result{
		status: metav1.ConditionTrue, reason: v1alpha1.ReasonBackedUp, saved: saved,
		message: fmt.Sprintf("saved %s with the SHA-256 %s", saved.Name, saved.Checksum),
	}
	if retentionErr != nil {
		done.reason = v1alpha1.ReasonRetentionFailed
		done.message += ", but " + logTargetError(ctx, retentionErr)
	}
	return done
}

// logTargetError logs the details of an error, which have values of the Secret. It returns the text for the viewers of the cluster.
func logTargetError(ctx context.Context, err error) string {
	klog.FromContext(ctx).Error(err, "The target of backups failed")
	return backup.Explain(err)
}
