package storebackup

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/backuploop"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
)

const (
	// journalKey is the key of the journal's backups in the queue. They have their own retries, so that a database that is unavailable does
	// not fail or repeat the backups of the store.
	journalKey = "journal"
	// journalPrefix is the beginning of their keys in the ConfigMap.
	journalPrefix = "journal."
	// journalKeep is the number of the journal's backups to keep. Records never change, so the newest one and the kept ones have them all.
	journalKeep = 3
)

// journalJob returns the next backup of the journal.
func (c *Controller) journalJob(status *corev1.ConfigMap, installation string, now time.Time) backuploop.Job {
	due := c.Schedule.Due(timeIn(status, keyEnabledAt), timeIn(status, journalPrefix+keySucceededAt), now)
	c.Metrics.journalDue.WithLabelValues().Set(float64(due.Unix()))
	lastReason := status.Data[journalPrefix+keyReason]
	return backuploop.Job{
		Due:        due,
		Subject:    notice.Reference("v1", "ConfigMap", status),
		LastReason: lastReason,
		Begin: func(ctx context.Context) error {
			status.Data[journalPrefix+keyAttemptedAt] = now.UTC().Format(time.RFC3339)
			return c.update(ctx, status)
		},
		Open: func(ctx context.Context) (backuploop.Source, error) {
			member := backuploop.Member{Name: "the journal", Snapshot: c.JournalSnapshot}
			return c.open(ctx, backup.JournalDir(installation), journalKeep, member)
		},
		Record: func(ctx context.Context, result backuploop.Result) error {
			// Record only failures. Each namespace shows these records, and the backup of the store already records a success.
			if result.Saved == nil {
				c.record("journal", lastReason, result)
			}
			setResult(status.Data, journalPrefix, result)
			c.report(status)
			return c.update(ctx, status)
		},
	}
}

// record records a backup, or a new reason of a failure. It omits the details, because they name the server's Secret.
func (c *Controller) record(what, lastReason string, result backuploop.Result) {
	switch {
	case result.Saved != nil:
		c.Journal.Record(&v1alpha1.JournalRecord{Type: v1alpha1.RecordBackup, Action: v1alpha1.ActionTaken, Subject: result.Saved.Name})
	case result.Reason != lastReason:
		c.Journal.Record(&v1alpha1.JournalRecord{
			Type:    v1alpha1.RecordBackup,
			Action:  v1alpha1.ActionFailed,
			Message: fmt.Sprintf("no backup of the %s: %s", what, result.Reason),
		})
	}
}
