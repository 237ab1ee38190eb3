package etcdbackup

import (
	"cmp"
	"context"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/backup/schedule"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/backuploop"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// Due returns when the next backup of a cluster is or was due. It returns false if the cluster needs none. The result depends only on the
// stored object, so a server restart does not hide an old backup.
func Due(cluster *v1alpha1.TalosCluster, now time.Time) (time.Time, bool) {
	last := Last(cluster)
	nothingToSave := last.IsZero() && !hasEtcd(cluster)
	if cluster.Spec.Backup == nil || nothingToSave {
		return time.Time{}, false
	}
	times, err := schedule.Parse(cluster.Spec.Backup.Schedule)
	if err != nil {
		return time.Time{}, false // Validation refuses it.
	}
	// The time at which backups were enabled is not stored. Use the time of the condition BackedUp, or else that of the cluster.
	enabled := cluster.CreationTimestamp
	if current := condition(cluster); current != nil {
		enabled = current.LastTransitionTime
	}
	return times.Due(enabled.Time, last, now), true
}

// Last returns the time of the newest backup of a cluster, or zero.
func Last(cluster *v1alpha1.TalosCluster) time.Time {
	if status := cluster.Status.Backup; status != nil && status.SucceededAt != nil {
		return status.SucceededAt.Time
	}
	return time.Time{}
}

// requestedAt returns the time of the last request by a user, or zero.
func requestedAt(cluster *v1alpha1.TalosCluster) time.Time {
	if status := cluster.Status.Backup; status != nil && status.RequestedAt != nil {
		return status.RequestedAt.Time
	}
	return time.Time{}
}

func condition(cluster *v1alpha1.TalosCluster) *metav1.Condition {
	return meta.FindStatusCondition(cluster.Status.Conditions, v1alpha1.ConditionBackedUp)
}

func (c *Controller) awaitBootstrap(ctx context.Context, cluster *v1alpha1.TalosCluster) error {
	return c.update(ctx, cluster, func(latest *v1alpha1.TalosCluster) {
		c.setCondition(latest, cluster.Generation, metav1.ConditionUnknown, v1alpha1.ReasonAwaitingBootstrap, "the cluster has no etcd yet")
	})
}

// begin stores the time of an attempt. The first attempt also sets the condition BackedUp. Due uses the time of that condition until a
// backup has succeeded.
func (c *Controller) begin(ctx context.Context, cluster *v1alpha1.TalosCluster, now time.Time) error {
	return c.update(ctx, cluster, func(latest *v1alpha1.TalosCluster) {
		latest.Status.Backup = cmp.Or(latest.Status.Backup, &v1alpha1.BackupStatus{})
		latest.Status.Backup.AttemptedAt = new(metav1.NewTime(now).Rfc3339Copy())
		switch current := condition(latest); {
		case current == nil || current.Status == metav1.ConditionUnknown:
			c.setCondition(latest, cluster.Generation, metav1.ConditionFalse, v1alpha1.ReasonFirstBackup,
				"the server takes the first backup")
		case current.LastTransitionTime.After(now):
			// Correct a time in the future. It comes from a wrong clock, and would hide that the backup is late.
			current.LastTransitionTime = metav1.NewTime(now)
		}
	})
}

// record stores the result of an attempt in status.backup and in the condition BackedUp.
func (c *Controller) record(ctx context.Context, cluster *v1alpha1.TalosCluster, result backuploop.Result) error {
	return c.update(ctx, cluster, func(latest *v1alpha1.TalosCluster) {
		latest.Status.Backup = cmp.Or(latest.Status.Backup, &v1alpha1.BackupStatus{})
		backups := latest.Status.Backup
		status := metav1.ConditionFalse
		backups.FailedAt = backups.AttemptedAt
		if saved := result.Saved; saved != nil {
			status = metav1.ConditionTrue
			backups.FailedAt = nil
			backups.SucceededAt = new(metav1.NewTime(saved.Time))
			backups.Name = saved.Name
			backups.SizeBytes = saved.Size
			backups.Checksum = saved.Checksum
		}
		c.setCondition(latest, cluster.Generation, status, result.Reason, result.Message)
	})
}

// clearStatus removes the status of a cluster that no longer has backups. The backups stay in their target.
func (c *Controller) clearStatus(ctx context.Context, cluster *v1alpha1.TalosCluster) error {
	return c.update(ctx, cluster, func(latest *v1alpha1.TalosCluster) {
		latest.Status.Backup = nil
		meta.RemoveStatusCondition(&latest.Status.Conditions, v1alpha1.ConditionBackedUp)
	})
}

func (c *Controller) setCondition(cluster *v1alpha1.TalosCluster, generation int64, status metav1.ConditionStatus, reason, message string) {
	meta.SetStatusCondition(&cluster.Status.Conditions, metav1.Condition{
		Type:               v1alpha1.ConditionBackedUp,
		Status:             status,
		Reason:             reason,
		Message:            message,
		ObservedGeneration: generation,
		LastTransitionTime: metav1.NewTime(c.Clock.Now()),
	})
}

// update changes the status of a cluster, but not that of a new one with the same name.
func (c *Controller) update(ctx context.Context, read *v1alpha1.TalosCluster, change func(*v1alpha1.TalosCluster)) error {
	current, err := c.LiveCluster(ctx, read.Namespace, read.Name)
	if current == nil {
		return err
	}
	_, err = machines.UpdateStatus(ctx, c.Client.TalosV1alpha1().TalosClusters(read.Namespace), fieldManager, current,
		func(latest *v1alpha1.TalosCluster) (bool, error) {
			change(latest)
			return latest.UID == read.UID, nil
		})
	return err
}
