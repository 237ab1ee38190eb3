package storebackup

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/backuploop"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

// The server backs up two things: its store (etcd) and its journal. No API object stands for them, so a ConfigMap keeps the status of both
// backups. The keys for the journal begin with journalPrefix.

// storePrefix begins the keys for the backups of the store.
const storePrefix = ""

// The keys of the ConfigMap.
const (
	keyInstallation = "installation"
	keyEnabledAt    = "enabledAt"
	keyAttemptedAt  = "attemptedAt"
	keySucceededAt  = "succeededAt"
	keyName         = "name"
	keySize         = "sizeBytes"
	keyChecksum     = "checksum"
	keyReason       = "reason"
	// keyProblem exists only if the last attempt had a problem.
	keyProblem = "problem"
)

// reconcile takes a backup of the store or of the journal, if one is due.
func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	// Stop if the store no longer belongs to this installation, because its backups would replace those of the right store.
	installation, err := c.Installation(ctx)
	if err != nil {
		return work.Again{}, err
	}
	now := c.Clock.Now()
	status, err := c.loadStatus(ctx, installation, now)
	if err != nil {
		return work.Again{}, fmt.Errorf("ConfigMap %s: %w", ConfigMapName, err)
	}
	c.report(status)
	if key.Name == journalKey {
		return c.loop.Step(ctx, key, now, c.journalJob(status, installation, now))
	}
	last := timeIn(status, keySucceededAt)
	due := c.Schedule.Due(timeIn(status, keyEnabledAt), last, now)
	c.Metrics.set(last, due)
	// If the backup is due, Step calls Begin and Open, takes the backup, and passes the result to Record.
	return c.loop.Step(ctx, key, now, backuploop.Job{
		Due:        due,
		Subject:    notice.Reference("v1", "ConfigMap", status),
		LastReason: status.Data[keyReason],
		Begin: func(ctx context.Context) error {
			status.Data[keyAttemptedAt] = now.UTC().Format(time.RFC3339)
			return c.update(ctx, status)
		},
		Open: func(ctx context.Context) (backuploop.Source, error) {
			return c.open(ctx, backup.StoreDir(installation), c.Keep, backuploop.Member{Name: "the store", Snapshot: c.Snapshot})
		},
		Record: func(ctx context.Context, result backuploop.Result) error {
			// Add the result to the journal first, while the status still has the previous reason to compare with.
			c.record("store", status.Data[keyReason], result)
			setResult(status.Data, storePrefix, result)
			c.report(status)
			return c.update(ctx, status)
		},
	})
}

// report reports the problem of the store's backups, or else that of the journal's.
func (c *Controller) report(status *corev1.ConfigMap) {
	c.Report(cmp.Or(status.Data[keyProblem], status.Data[journalPrefix+keyProblem]))
}

// open returns what to back up (member), and where: the Secret describes the destination, and directory keeps the last keep backups.
func (c *Controller) open(ctx context.Context, dir string, keep int, member backuploop.Member) (backuploop.Source, error) {
	secret, err := c.Secrets.Get(ctx, c.Secret, metav1.GetOptions{})
	if err != nil {
		message := fmt.Sprintf("--store-backup-secret=%s: %v", c.Secret, err)
		return backuploop.Source{}, &backuploop.Failure{Reason: v1alpha1.ReasonBackupSecretInvalid, Message: message}
	}
	return backuploop.Source{
		SecretName: c.Secret, SecretData: secret.Data, Dir: dir, Keep: keep, Members: []backuploop.Member{member},
	}, nil
}

// loadStatus returns the ConfigMap, and creates it if needed. It discards content that belongs to another installation, or that a wrong
// clock has dated in the future.
func (c *Controller) loadStatus(ctx context.Context, installation string, now time.Time) (*corev1.ConfigMap, error) {
	fresh := map[string]string{keyInstallation: installation, keyEnabledAt: now.UTC().Format(time.RFC3339)}
	status, err := c.ConfigMaps.Get(ctx, ConfigMapName, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return c.ConfigMaps.Create(ctx, &corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Name: ConfigMapName, Labels: map[string]string{"app.kubernetes.io/part-of": "fieldplane"}},
			Data:       fresh,
		}, metav1.CreateOptions{})
	case err != nil:
		return nil, err
	case status.Data[keyInstallation] != installation || timeIn(status, keyEnabledAt).After(now):
		status.Data = fresh
		return c.ConfigMaps.Update(ctx, status, metav1.UpdateOptions{})
	}
	return status, nil
}

// update stores the ConfigMap, and gives it the new resourceVersion.
func (c *Controller) update(ctx context.Context, status *corev1.ConfigMap) error {
	stored, err := c.ConfigMaps.Update(ctx, status, metav1.UpdateOptions{})
	if err != nil {
		return fmt.Errorf("ConfigMap %s: %w", ConfigMapName, err)
	}
	status.ResourceVersion = stored.ResourceVersion
	return nil
}

// timeIn returns a time of the ConfigMap. It is zero if it is missing or unreadable, which makes a backup due.
func timeIn(status *corev1.ConfigMap, key string) time.Time {
	at, _ := time.Parse(time.RFC3339, status.Data[key])
	return at
}

// setResult writes a result into the keys with a prefix.
func setResult(data map[string]string, prefix string, result backuploop.Result) {
	data[prefix+keyReason] = result.Reason
	data[prefix+keyProblem] = result.Message
	if result.Reason == v1alpha1.ReasonBackedUp {
		delete(data, prefix+keyProblem)
	}
	if saved := result.Saved; saved != nil {
		data[prefix+keySucceededAt] = saved.Time.Format(time.RFC3339)
		data[prefix+keyName] = saved.Name
		data[prefix+keySize] = strconv.FormatInt(saved.Size, 10)
		data[prefix+keyChecksum] = saved.Checksum
	}
}
