package storebackup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/schedule"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

// The keys of the ConfigMap.
const (
	keyInstallation = "installation"
	keyEnabledAt    = "enabledAt"
	keySucceededAt  = "succeededAt"
	keyName         = "name"
	keySize         = "sizeBytes"
	keyChecksum     = "checksum"
	// keyProblem exists only if the last attempt had a problem.
	keyProblem = "problem"
)

// recordTimeout bounds the write of a result.
const recordTimeout = 10 * time.Second

// reconcile takes a backup, if one is due.
func (c *Controller) reconcile(ctx context.Context, _ types.NamespacedName) (work.Again, error) {
	// The backups of a wrong store would replace those of the right one.
	installation, err := c.Installation(ctx)
	if err != nil {
		return work.Again{}, err
	}
	now := c.Clock.Now()
	status, err := c.status(ctx, installation, now)
	if err != nil {
		return work.Again{}, fmt.Errorf("ConfigMap %s: %w", ConfigMapName, err)
	}
	last := timeIn(status, keySucceededAt)
	due := c.Schedule.Due(timeIn(status, keyEnabledAt), last, now)
	c.Metrics.set(last, due)
	if due.After(now) {
		return work.After(min(due.Sub(now), schedule.CheckPeriod)), nil
	}

	outcome := c.backUp(ctx, backup.StoreFolder(installation), now)
	switch {
	case outcome.saved != nil:
		return work.After(time.Second), c.record(ctx, status, outcome)
	case errors.Is(ctx.Err(), context.Canceled):
		return work.Again{}, nil // The next leader takes this backup.
	}
	return work.Backoff(), c.record(ctx, status, outcome)
}

// result has the new backup and the problem of an attempt. Either may be nil.
type result struct {
	saved   *backup.Backup
	problem error
	// reason is that of the problem's Event.
	reason string
}

// backUp takes one backup and deletes old ones.
func (c *Controller) backUp(ctx context.Context, folder string, now time.Time) result {
	settings, err := c.readSettings(ctx)
	if err != nil {
		return result{problem: fmt.Errorf("--store-backup-secret=%s: %w", c.Secret, err), reason: v1alpha1.ReasonBackupSecretInvalid}
	}
	saved, err := backup.Take(ctx, settings, folder, now, c.Keep, c.Snapshot)
	if saved != nil {
		return result{saved: saved, problem: err, reason: v1alpha1.ReasonRetentionFailed}
	}
	if _, ofTarget := errors.AsType[*backup.TargetError](err); ofTarget {
		return result{problem: err, reason: v1alpha1.ReasonTargetFailed}
	}
	return result{problem: err, reason: v1alpha1.ReasonSnapshotFailed}
}

func (c *Controller) readSettings(ctx context.Context) (backup.Settings, error) {
	secret, err := c.Secrets.Get(ctx, c.Secret, metav1.GetOptions{})
	if err != nil {
		return backup.Settings{}, err
	}
	return backup.ParseSettings(secret.Data, c.Volume)
}

// status returns the ConfigMap. It discards content that belongs to another installation or comes from a wrong clock.
func (c *Controller) status(ctx context.Context, installation string, now time.Time) (*corev1.ConfigMap, error) {
	fresh := map[string]string{keyInstallation: installation, keyEnabledAt: now.UTC().Format(time.RFC3339)}
	status, err := c.ConfigMaps.Get(ctx, ConfigMapName, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return c.ConfigMaps.Create(ctx, &corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Name: ConfigMapName, Labels: map[string]string{"app.kubernetes.io/part-of": "fieldplane"}},
			Data:       fresh,
		}, metav1.CreateOptions{})
	case err == nil && (status.Data[keyInstallation] != installation || timeIn(status, keyEnabledAt).After(now)):
		status.Data = fresh
		return c.ConfigMaps.Update(ctx, status, metav1.UpdateOptions{})
	}
	return status, err
}

// timeIn returns a time of the ConfigMap. It is zero if it is missing or unreadable, which makes a backup due.
func timeIn(status *corev1.ConfigMap, key string) time.Time {
	at, _ := time.Parse(time.RFC3339, status.Data[key])
	return at
}

// record stores the result of an attempt. It sends an Event for each backup, and for the first attempt that has a problem.
func (c *Controller) record(ctx context.Context, before *corev1.ConfigMap, r result) error {
	subject := notice.Reference("v1", "ConfigMap", before)
	status := before.DeepCopy()
	delete(status.Data, keyProblem)
	if saved := r.saved; saved != nil {
		status.Data[keySucceededAt] = saved.Time.Format(time.RFC3339)
		status.Data[keyName] = saved.Name
		status.Data[keySize] = strconv.FormatInt(saved.Size, 10)
		status.Data[keyChecksum] = saved.Checksum
		c.Recorder.Eventf(subject, corev1.EventTypeNormal, v1alpha1.ReasonBackedUp,
			"Saved %s with the SHA-256 %s", saved.Name, saved.Checksum)
	}
	if r.problem != nil {
		klog.FromContext(ctx).Error(r.problem, "The backup of the store has a problem")
		status.Data[keyProblem] = notice.Bounded(backup.Explain(r.problem))
		if before.Data[keyProblem] == "" {
			c.Recorder.Event(subject, corev1.EventTypeWarning, r.reason, status.Data[keyProblem])
		}
	}
	if maps.Equal(before.Data, status.Data) {
		return nil
	}
	// Store the result even when the controller stops.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	if _, err := c.ConfigMaps.Update(ctx, status, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("ConfigMap %s: %w", ConfigMapName, err)
	}
	return nil
}
