package clusterinit

import (
	"cmp"
	"context"
	"time"

	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// Reasons to wait, which the progress line shows.
const (
	talosInstalls = "the machine installs Talos"
	etcdStarts    = "etcd starts"
)

// advanceEtcd takes the next step towards a running etcd on a configured machine. It returns the reason to wait, or "" if etcd runs.
// A bootstrap creates an empty etcd, so a second one would split the cluster. advanceEtcd therefore bootstraps only if the machine
// reports on the same connection that it has never had an etcd.
func (r *run) advanceEtcd(ctx context.Context, session machine.Client) (string, error) {
	if r.request.Reinstall {
		// --reinstall has no effect, because the machine is not in maintenance mode and keeps its configuration. So check now that the
		// flags still match that configuration; load has skipped this check.
		r.request.Reinstall = false
		if err := r.checkUnchanged(); err != nil {
			return "", err
		}
	}
	if !r.record.Started {
		if err := r.save(func(saved *record) { saved.Started = true }); err != nil {
			return "", err
		}
	}

	status, err := session.Status(ctx)
	if err != nil {
		return r.explain(err), nil
	}
	// Wait for the end of the installation. Talos 1.14 already responds during it, but can neither pull images nor bootstrap.
	if status.Stage == machine.StageInstalling {
		return cmp.Or(status.InstallProblem, talosInstalls), nil
	}

	_, err = session.EtcdMembers(ctx)
	switch {
	case err == nil:
		return "", r.save(func(saved *record) { saved.EtcdSeen = true })
	case nodeerror.ClassOf(err) != nodeerror.NotBootstrapped:
		// Wait and do not bootstrap, because the machine may have an etcd that is not running at the moment.
		return cmp.Or(r.failures(ctx, session), r.explain(err)), nil
	case r.record.EtcdSeen:
		return "", frontend.NewError("the machine has lost its etcd; init does not bootstrap a cluster twice",
			"Restore etcd from a snapshot with talosctl. For a new cluster, wipe the machine and use another --dir.")
	case r.Clock.Since(r.record.BootstrapAt) < settleTime:
		// A recent bootstrap request may still take effect, so do not send another one yet.
		return cmp.Or(r.failures(ctx, session), etcdStarts), nil
	}
	// Read the failures first, because a bootstrap restarts etcd and so hides its last failure.
	failures := r.failures(ctx, session)
	blocker, err := r.bootstrap(ctx, session, status.TalosVersion)
	return cmp.Or(failures, blocker), err
}

// failures returns the programs that have failed on the machine, or "". They only explain a wait, so an error is ignored.
func (r *run) failures(ctx context.Context, session machine.Client) string {
	programs, _ := session.Programs(ctx)
	return render.Redact(programs.DescribeFailures(), r.bundle)
}

func (r *run) bootstrap(ctx context.Context, session machine.Client, talosVersion string) (string, error) {
	// Pull the images first, so that etcd starts well within settleTime. Otherwise a slow download would look like a lost request.
	summary, err := render.Preview(r.recordedPlan().input())
	if err != nil {
		return "", err
	}
	const advice = "Copy the image to the mirror, and run the command again. To change a version, wipe the machine and add --reinstall."
	images := render.ImagesToPull(talosVersion, summary.Images)
	if blocker, err := r.pull(ctx, session, images, advice); blocker != "" || err != nil {
		return blocker, err
	}

	if err := r.save(func(saved *record) { saved.BootstrapAt = r.Clock.Now() }); err != nil {
		return "", err
	}
	err = session.Bootstrap(ctx)
	switch nodeerror.ClassOf(err) {
	case nodeerror.Busy:
		// The machine has not begun the bootstrap. Clear the time, so that the next attempt does not wait for settleTime.
		return r.explain(err), r.save(func(saved *record) { saved.BootstrapAt = time.Time{} })
	case nodeerror.Rejected, nodeerror.Denied:
		return "", frontend.NewUnfinished("the machine refuses to bootstrap etcd: "+r.explain(err),
			"Read its console, and run the command again.")
	}
	// Wait, whatever the response was. The bootstrap counts as done only when advanceEtcd sees the members of etcd.
	return etcdStarts, nil
}
