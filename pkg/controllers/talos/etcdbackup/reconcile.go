package etcdbackup

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/backuploop"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

var (
	errNoControlPlane = errors.New("the cluster has no control plane that is approved and configured")
	errNoKeys         = errors.New("the machine that responds has no control plane keys of this cluster")
)

// reconcile takes a backup of a cluster, if one is due. It ignores spec.paused, because a backup changes no machine.
func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	cluster, err := c.LiveCluster(ctx, key.Namespace, key.Name)
	if cluster == nil {
		return work.Again{}, err
	}
	if cluster.Spec.Backup == nil {
		return work.Again{}, c.clearStatus(ctx, cluster)
	}
	now := c.Clock.Now()
	scheduled, expected := Due(cluster, now)
	if !expected {
		return work.Again{}, c.awaitBootstrap(ctx, cluster)
	}
	due, onRequest := nextBackup(cluster, scheduled, now)
	job := backuploop.Job{
		Due:     due,
		Subject: machines.Reference("TalosCluster", cluster),
		Begin:   func(ctx context.Context) error { return c.begin(ctx, cluster, now) },
		Open:    func(ctx context.Context) (backuploop.Source, error) { return c.open(ctx, cluster, onRequest) },
		Record:  func(ctx context.Context, result backuploop.Result) error { return c.record(ctx, cluster, result) },
	}
	if last := condition(cluster); last != nil {
		job.LastReason = last.Reason
	}
	return c.loop.Step(ctx, key, now, job)
}

// nextBackup returns when the next backup is due, and whether it is an extra one for a user's request.
func nextBackup(cluster *v1alpha1.TalosCluster, scheduled, now time.Time) (due time.Time, onRequest bool) {
	request := requestedAt(cluster)
	if !request.After(Last(cluster)) {
		return scheduled, false // No request is open.
	}
	if scheduled.After(now) && scheduled.After(request) {
		return request, true
	}
	// A scheduled backup is due anyway, and serves the request too.
	return scheduled, false
}

// open reads the Secrets of a cluster. It returns where the backup goes, and which machines can supply it.
func (c *Controller) open(ctx context.Context, cluster *v1alpha1.TalosCluster, onRequest bool) (backuploop.Source, error) {
	source := backuploop.Source{SecretName: cluster.Spec.Backup.SecretRef.Name, Keep: int(cluster.Spec.Backup.Keep)}
	data, problem, err := c.Bundles.Secret(ctx, cluster, source.SecretName)
	switch {
	case err != nil:
		return source, &backuploop.Failure{Reason: v1alpha1.ReasonBackupSecretInvalid, Message: err.Error()}
	case problem != nil:
		return source, &backuploop.Failure{Reason: v1alpha1.ReasonBackupSecretInvalid, Message: problem.Message}
	}
	keys, problem, err := c.Bundles.Load(ctx, cluster)
	switch {
	case err != nil:
		return source, err
	case problem != nil:
		return source, &backuploop.Failure{Reason: problem.Reason, Message: problem.Message}
	}
	hash, err := bundle.HashOf(keys)
	if err != nil {
		return source, &backuploop.Failure{Reason: v1alpha1.ReasonBundleInvalid, Message: err.Error()}
	}
	source.SecretData = data
	source.Dir = backup.ClusterDir(cluster.Namespace, cluster.Name, hash)
	if onRequest {
		// Keep requested backups in their own directory, with their own limit. Otherwise many requests would push out all scheduled
		// backups.
		source.Dir = backup.RequestedDir(source.Dir)
		source.Keep = keepRequested
	}
	source.Members = c.members(cluster, keys)
	if len(source.Members) == 0 {
		return source, errNoControlPlane
	}
	return source, nil
}

// members returns the control planes that can have an etcd, sorted by name.
func (c *Controller) members(cluster *v1alpha1.TalosCluster, keys *secrets.Bundle) []backuploop.Member {
	var members []backuploop.Member
	for _, m := range machines.Of(work.Key(cluster), c.Machines) {
		managed := machines.Approved(m) && v1alpha1.IsConfigured(m)
		if !managed || m.Spec.Role != v1alpha1.RoleControlPlane {
			continue
		}
		snapshot := func(ctx context.Context, w io.Writer) (backup.Origin, error) {
			index, err := c.snapshot(ctx, m, keys, w)
			if err != nil && !errors.Is(err, errNoKeys) {
				err = errors.New(machines.Explain(err, keys))
			}
			return backup.Origin{Position: index}, err
		}
		members = append(members, backuploop.Member{Name: "machine " + machinename.Of(m), Snapshot: snapshot})
	}
	slices.SortFunc(members, func(a, b backuploop.Member) int { return strings.Compare(a.Name, b.Name) })
	return members
}

// snapshot verifies a control plane, writes its snapshot, and returns its Raft index.
func (c *Controller) snapshot(ctx context.Context, m *v1alpha1.TalosMachine, keys *secrets.Bundle, w io.Writer) (uint64, error) {
	session, err := machines.Connect(ctx, c.Dial, m, machine.Access{Bundle: keys, Role: machine.RoleAdmin})
	if err != nil {
		return 0, err
	}
	defer session.Close()
	config, err := session.Configuration(ctx)
	if err != nil {
		return 0, err
	}
	// Require the keys that only control planes have. A compromised worker has a certificate of the cluster and can report any UUID, and
	// its forged snapshots would replace all real ones.
	if !render.HasKeys(config, keys) {
		return 0, errNoKeys
	}
	// List the members as a test of the quorum. That fails on a member that is cut off from the others, which would send old data.
	if _, err := session.EtcdMembers(ctx); err != nil {
		return 0, err
	}
	if err := session.EtcdSnapshot(ctx, w); err != nil {
		return 0, err
	}
	return session.EtcdIndex(ctx)
}
