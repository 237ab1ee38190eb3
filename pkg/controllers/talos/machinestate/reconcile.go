package machinestate

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// reconcile checks a machine and updates it if possible. Its errors come from API calls and have no secrets.
func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	cached := c.Machines.ByKey(key)
	if cached == nil || !isManaged(cached) {
		return work.Again{}, nil // It does not exist, or is not configured.
	}
	// Read the machine live, because the reconcile may change it.
	m, err := c.LiveMachine(ctx, key.Namespace, key.Name)
	if m == nil || !isManaged(m) {
		return work.Again{}, err
	}
	in, secrets, err := c.gather(ctx, m)
	if err != nil {
		return work.Again{}, err
	}
	return c.proceed(ctx, in, secrets)
}

// gather collects the input of decide.
func (c *Controller) gather(ctx context.Context, m *v1alpha1.TalosMachine) (input, *secrets.Bundle, error) {
	in := input{machine: m, now: c.Clock.Now()}
	cluster, err := c.LiveCluster(ctx, m.Namespace, m.Spec.ClusterRef.Name)
	if err != nil {
		return in, nil, err
	}
	if in.blocker = blockerOf(m, cluster); in.blocker != nil {
		return in, nil, nil
	}

	in.cluster = cluster
	secrets, bundleProblem, err := c.Bundles.Load(ctx, cluster)
	if err != nil {
		return in, nil, err
	}
	if bundleProblem != nil {
		in.blocker = &problem{bundleProblem.Reason, bundleProblem.Message}
		return in, nil, nil
	}

	if in.bundleHash, err = bundle.HashOf(secrets); err != nil {
		in.blocker = &problem{v1alpha1.ReasonBundleInvalid, err.Error()}
		return in, nil, nil
	}
	source := render.Input{Cluster: cluster, Machine: m, Bundle: secrets}
	if source.Secrets, err = c.Bundles.Patches(ctx, cluster, m); err != nil {
		return in, nil, err
	}
	in.desired = c.renderDesired(source)
	in.observed = c.observe(ctx, m, secrets)
	in.compare(secrets)
	if in.needsNode() {
		in.node = c.readNode(ctx, in, secrets)
	}

	// Only a control plane with a change waits for workers.
	all := c.Machines.In(m.Namespace)
	waitsForWorkers := m.Spec.Role == v1alpha1.RoleControlPlane && in.desired.hash != in.observed.configHash
	if waitsForWorkers {
		if source.Secrets, err = c.Bundles.Patches(ctx, cluster, all...); err != nil {
			return in, nil, err
		}
	}
	in.peers = peersAmong(all, m, func(other *v1alpha1.TalosMachine) string {
		if !waitsForWorkers || other.Spec.Role == v1alpha1.RoleControlPlane {
			return ""
		}
		source.Machine = other
		return c.renderDesired(source).targetHash(&other.Status)
	})
	in.now = c.Clock.Now()
	return in, secrets, nil
}

// blockerOf returns the problem that stops all work on a cluster's machines, if any.
func blockerOf(m *v1alpha1.TalosMachine, cluster *v1alpha1.TalosCluster) *problem {
	switch {
	case cluster == nil:
		return &problem{
			v1alpha1.ReasonClusterNotFound, fmt.Sprintf("TalosCluster %s does not exist in this namespace", m.Spec.ClusterRef.Name),
		}
	case !cluster.DeletionTimestamp.IsZero():
		return &problem{v1alpha1.ReasonClusterNotFound, fmt.Sprintf("TalosCluster %s is being deleted", cluster.Name)}
	case cluster.Spec.Paused:
		return &problem{
			v1alpha1.ReasonPaused,
			fmt.Sprintf("spec.paused is true in TalosCluster %s, so the server does not check the machine", cluster.Name),
		}
	}
	return nil
}

func (c *Controller) renderDesired(source render.Input) desiredConfig {
	config, err := c.Render(source)
	if err != nil {
		return desiredConfig{problem: &problem{v1alpha1.ReasonRenderFailed, notice.Redacted(err.Error(), source.Bundle)}}
	}
	return desiredConfig{
		config: config, hash: render.HashOf(config), summary: render.Summarize(config), sourceHash: render.SourceHash(source),
	}
}

// proceed decides and acts until no step is left.
func (c *Controller) proceed(ctx context.Context, in input, secrets *secrets.Bundle) (work.Again, error) {
	for {
		status, next := decide(in)
		var err error
		// Each step adds its result to the input and runs only once, so the loop ends.
		switch next {
		case stepNone:
			return nextReconcile(status, in.now), c.record(ctx, in)
		case stepDryRun:
			in.dryRun = c.dryRun(ctx, in, secrets)
		case stepPull:
			in.pull = c.pullImages(ctx, in, secrets)
		case stepAskPeers:
			in.peerHealth = c.askPeers(ctx, in, secrets)
		case stepApply, stepStage:
			err = c.send(ctx, &in, status, next, secrets)
		case stepReboot:
			err = c.reboot(ctx, &in, status, secrets)
		}
		if err != nil {
			return work.Again{}, err
		}
		in.now = c.Clock.Now()
	}
}

// nextReconcile checks a machine as soon as it can release the lock, because all other machines wait for that.
func nextReconcile(status *v1alpha1.TalosMachineStatus, now time.Time) work.Again {
	next := nextRetry(status)
	if u := status.Update; next == retrySoon && underway(u) && u.AppliedAt != nil {
		if remaining := u.AppliedAt.Add(minHealthyTime).Sub(now); remaining > 0 {
			return work.After(min(remaining, shortInterval))
		}
	}
	return next.work()
}

// peersAmong returns the other configured machines of the cluster, sorted by name.
func peersAmong(machines []*v1alpha1.TalosMachine, m *v1alpha1.TalosMachine, want func(*v1alpha1.TalosMachine) string) []peer {
	var out []peer
	for _, other := range machines {
		if other.Name != m.Name && other.Spec.ClusterRef.Name == m.Spec.ClusterRef.Name && isManaged(other) {
			out = append(out, peer{machine: other, desiredHash: want(other)})
		}
	}
	slices.SortFunc(out, func(a, b peer) int { return strings.Compare(a.machine.Name, b.machine.Name) })
	return out
}
