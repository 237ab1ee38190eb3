package etcdbackup

import (
	"cmp"
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/schedule"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// Due returns when the next backup of a cluster is or was due. It returns false if the cluster needs none. The result depends only on the
// stored object, so a restart of the server does not hide an old backup.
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

func condition(cluster *v1alpha1.TalosCluster) *metav1.Condition {
	return meta.FindStatusCondition(cluster.Status.Conditions, v1alpha1.ConditionBackedUp)
}

// result is the content of the condition BackedUp, and the new backup if there is one.
type result struct {
	status          metav1.ConditionStatus
	reason, message string
	saved           *backup.Backup
}

func failed(reason, message string) result {
	return result{status: metav1.ConditionFalse, reason: reason, message: message}
}

// begin stores the time of an attempt. The first attempt also sets the condition. Its time shows when the first backup was due.
func (c *Controller) begin(ctx context.Context, cluster *v1alpha1.TalosCluster, now time.Time) error {
	_, err := c.update(ctx, cluster, func(latest *v1alpha1.TalosCluster) {
		latest.Status.Backup = cmp.Or(latest.Status.Backup, &v1alpha1.BackupStatus{})
		latest.Status.Backup.AttemptedAt = new(metav1.NewTime(now).Rfc3339Copy())
		if current := condition(latest); current == nil || current.Status == metav1.ConditionUnknown {
			c.setCondition(latest, cluster.Generation, failed(v1alpha1.ReasonFirstBackup, "the server takes the first backup"))
		}
	})
	return err
}

// record stores a result. It sends an Event for each backup and for each new reason of a failure.
func (c *Controller) record(ctx context.Context, cluster *v1alpha1.TalosCluster, r result) error {
	replaced, err := c.update(ctx, cluster, func(latest *v1alpha1.TalosCluster) {
		c.setCondition(latest, cluster.Generation, r)
		if r.saved != nil {
			at := new(metav1.NewTime(r.saved.Time))
			latest.Status.Backup = &v1alpha1.BackupStatus{
				AttemptedAt: at, SucceededAt: at, Name: r.saved.Name, SizeBytes: r.saved.Size, Checksum: r.saved.Checksum,
			}
		}
	})
	if replaced == nil || r.status == metav1.ConditionUnknown {
		return err
	}
	eventType := corev1.EventTypeWarning
	if r.reason == v1alpha1.ReasonBackedUp {
		eventType = corev1.EventTypeNormal
	}
	if before := condition(replaced); r.saved != nil || before == nil || before.Reason != r.reason {
		c.Recorder.Event(machines.Reference("TalosCluster", cluster), eventType, r.reason, notice.Bounded(notice.Sentence(r.message)))
	}
	return nil
}

// clear removes the status of a cluster that no longer has backups. The backups stay in their target.
func (c *Controller) clear(ctx context.Context, cluster *v1alpha1.TalosCluster) error {
	_, err := c.update(ctx, cluster, func(latest *v1alpha1.TalosCluster) {
		latest.Status.Backup = nil
		meta.RemoveStatusCondition(&latest.Status.Conditions, v1alpha1.ConditionBackedUp)
	})
	return err
}

func (c *Controller) setCondition(cluster *v1alpha1.TalosCluster, generation int64, r result) {
	meta.SetStatusCondition(&cluster.Status.Conditions, metav1.Condition{
		Type:               v1alpha1.ConditionBackedUp,
		Status:             r.status,
		Reason:             r.reason,
		Message:            notice.Bounded(r.message),
		ObservedGeneration: generation,
		LastTransitionTime: metav1.NewTime(c.Clock.Now()),
	})
}

// update changes the status of a cluster, and returns the version that it replaced, if any.
func (c *Controller) update(
	ctx context.Context, read *v1alpha1.TalosCluster, change func(*v1alpha1.TalosCluster),
) (*v1alpha1.TalosCluster, error) {
	// Store a result even when the controller stops.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	current, err := c.LiveCluster(ctx, read.Namespace, read.Name)
	if current == nil {
		return nil, err
	}
	return machines.UpdateStatus(ctx, c.Client.TalosV1alpha1().TalosClusters(read.Namespace), fieldManager, current,
		func(latest *v1alpha1.TalosCluster) (bool, error) {
			change(latest)
			return latest.UID == read.UID, nil
		})
}
