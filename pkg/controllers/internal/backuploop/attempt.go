package backuploop

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
)

// Source is an etcd, and the destination of its backups.
type Source struct {
	// SecretName and SecretData belong to the Secret with the target and the recipients.
	SecretName string
	SecretData map[string][]byte
	Dir        string
	// Keep is the number of backups to keep in the directory.
	Keep int
	// Members must not be empty. The first complete snapshot becomes the backup.
	Members []Member
}

// Member supplies snapshots of an etcd. Viewers see its name and its errors.
type Member struct {
	Name     string
	Snapshot backup.Source
}

// Failure is an error with a reason of the condition BackedUp.
type Failure struct{ Reason, Message string }

func (f *Failure) Error() string { return f.Message }

// Result is the result of an attempt. Saved is nil if it has failed.
type Result struct {
	Saved           *backup.Backup
	Reason, Message string
}

// attempt takes one backup and deletes old ones. If only the deletion fails, it returns both the backup and an error.
func (l *Loop) attempt(ctx context.Context, job Job, now time.Time, retries int) (*backup.Backup, error) {
	source, err := job.Open(ctx)
	if err != nil {
		return nil, err
	}
	settings, err := backup.ParseSettings(source.SecretData, l.volume)
	if err != nil {
		return nil, &Failure{v1alpha1.ReasonBackupSecretInvalid, fmt.Sprintf("Secret %s: %v", source.SecretName, err)}
	}
	var failures []string
	for i := range source.Members {
		// Each retry begins with another member, because a slow one can use all the time.
		member := source.Members[(retries+i)%len(source.Members)]
		saved, err := backup.Take(ctx, settings, source.Dir, now, source.Keep, member.Snapshot)
		// Try another member only if the snapshot has failed. It would not help against an error of the storage target.
		if _, ofTarget := errors.AsType[*backup.TargetError](err); saved != nil || ofTarget {
			return saved, err
		}
		failures = append(failures, fmt.Sprintf("%s: %v", member.Name, err))
	}
	slices.Sort(failures)
	return nil, errors.New(strings.Join(failures, "; "))
}

// resultOf names the result of an attempt. Only the log gets the details of a target's error, because they have values of the Secret.
func resultOf(ctx context.Context, saved *backup.Backup, err error) Result {
	result := Result{Saved: saved, Reason: reasonOf(saved, err)}
	var parts []string
	if saved != nil {
		parts = append(parts, fmt.Sprintf("saved %s with the SHA-256 %s", saved.Name, saved.Checksum))
	}
	if err != nil {
		klog.FromContext(ctx).Error(err, "The backup has a problem")
		parts = append(parts, backup.Explain(err))
	}
	result.Message = notice.Bounded(strings.Join(parts, ", but "))
	return result
}

func reasonOf(saved *backup.Backup, err error) string {
	failure, hasReason := errors.AsType[*Failure](err)
	_, ofTarget := errors.AsType[*backup.TargetError](err)
	switch {
	case err == nil:
		return v1alpha1.ReasonBackedUp
	case saved != nil:
		return v1alpha1.ReasonRetentionFailed
	case hasReason:
		return failure.Reason
	case ofTarget:
		return v1alpha1.ReasonTargetFailed
	default:
		return v1alpha1.ReasonSnapshotFailed
	}
}
