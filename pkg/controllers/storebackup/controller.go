// Package storebackup takes the backups of fieldplane's own store and journal (requirements L-07, R-04). It reports them in a ConfigMap in
// the server's namespace.
//
// RBAC in the host cluster: secrets get; configmaps get, create, update.
package storebackup

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/types"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/schedule"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/backuploop"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "storebackup"

// ConfigMapName is the name of the ConfigMap with the status.
const ConfigMapName = "fieldplane-store-backup"

// Settings are the administrator's settings. Without a Secret, the controller does nothing.
type Settings struct {
	// Secret is the name of the Secret with the target and the recipients.
	Secret   string
	Schedule schedule.Schedule
	// Keep is the number of backups of the store to keep.
	Keep int
	// Snapshot reads the store, and JournalSnapshot the journal.
	Snapshot, JournalSnapshot backup.Source
	// Journal records the results.
	Journal journal.Recorder
}

// Options configure the controller. Every field is required, except Volume.
type Options struct {
	Settings
	// Volume is the directory of the server's volume for backups.
	Volume string
	// Secrets and ConfigMaps are the clients for the server's namespace.
	Secrets    typedcorev1.SecretInterface
	ConfigMaps typedcorev1.ConfigMapInterface
	// Installation returns the id of the installation, or an error if the store no longer belongs to it.
	Installation func(context.Context) (string, error)
	Metrics      *Metrics
	Recorder     record.EventRecorder
	Clock        clock.WithTicker
	// Report gets the problem of the last attempt, or "".
	Report func(problem string)
}

// Controller takes backups of the store and of the journal.
type Controller struct {
	Options

	loop *backuploop.Loop
}

// New returns a controller.
func New(o Options) *Controller {
	return &Controller{Options: o, loop: backuploop.New(Name, o.Volume, o.Recorder, o.Clock)}
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	if c.Secret != "" {
		// Remove the samples at the end, so that a replica that is no longer the leader exports no stale times.
		defer c.Metrics.reset()
		// Export "due now" until the status is read, so that the alert for overdue backups also fires if that read keeps failing.
		c.Metrics.set(time.Time{}, c.Clock.Now())
		c.loop.Queue.Add(types.NamespacedName{Name: ConfigMapName})
		c.loop.Queue.Add(types.NamespacedName{Name: journalKey})
	}
	return work.Run(ctx, c.loop.Queue, nil,
		work.Workers{Object: failure.ConfigMap.Named, Count: 1, Timeout: backuploop.Timeout, Reconcile: c.reconcile})
}
