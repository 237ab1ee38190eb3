// Package etcdbackup takes the backups that spec.backup of a TalosCluster defines (requirement L-07).
//
// It writes status.backup and the condition BackedUp of TalosClusters.
package etcdbackup

import (
	"context"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/backuploop"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
)

// Name identifies the controller in flags, logs and metrics.
const Name = "etcdbackup"

const (
	// workers is the number of backups that run at the same time.
	workers = 4
	// keepRequested is the number of requested backups that stay.
	keepRequested = 3

	fieldManager = "fieldplane-etcdbackup"
)

// Options configure the controller. Every field is required, except Volume.
type Options struct {
	fleet.Dependencies
	// Bundles reads the clusters' Secrets.
	Bundles *bundle.Store
	Dial    machine.Factory
	// Volume is the directory of the server's volume for backups.
	Volume string
}

// Controller takes backups of clusters.
type Controller struct {
	Options

	sources []work.Source
	loop    *backuploop.Loop
}

// New returns a controller. The caller starts the informers.
func New(o Options) *Controller {
	c := &Controller{Options: o, loop: backuploop.New(Name, o.Volume, o.Recorder, o.Clock)}
	c.sources = []work.Source{
		work.OnChange(o.Clusters, c.clusterChanged),
		// Changes of machines need no action. This source only makes the workers wait until the cache has the machines.
		work.OnChange(o.Machines, func(_, _ *v1alpha1.TalosMachine) {}),
	}
	return c
}

// Run reconciles until ctx ends, and returns when all its goroutines have ended. It can run once.
func (c *Controller) Run(ctx context.Context) error {
	return work.Run(ctx, c.loop.Queue, c.sources,
		work.Workers{Object: failure.TalosCluster.Named, Count: workers, Timeout: backuploop.Timeout, Reconcile: c.reconcile})
}

func (c *Controller) clusterChanged(before, after *v1alpha1.TalosCluster) {
	if after == nil {
		return
	}
	backupsInSpec := wantsBackups(before) || wantsBackups(after)
	// Skip a cluster without backups, unless it still has the condition BackedUp, which reconcile must remove.
	if !backupsInSpec && condition(after) == nil {
		return
	}
	if !work.SameSpec(before, after) || mayBecomeDue(before, after) {
		c.loop.Queue.Add(work.Key(after))
	}
}

func wantsBackups(cluster *v1alpha1.TalosCluster) bool {
	return cluster != nil && cluster.Spec.Backup != nil
}

// mayBecomeDue reports whether a change of the status can make a backup due.
func mayBecomeDue(before, after *v1alpha1.TalosCluster) bool {
	return hasEtcd(before) != hasEtcd(after) || !requestedAt(before).Equal(requestedAt(after))
}

func hasEtcd(cluster *v1alpha1.TalosCluster) bool {
	return meta.IsStatusConditionTrue(cluster.Status.Conditions, v1alpha1.ConditionBootstrapped)
}
