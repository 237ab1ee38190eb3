// Package kubernetesupgrade has the steps of a Kubernetes upgrade, in the order of talosctl upgrade-k8s (requirement L-01). Package
// taloscluster runs them.
//
// It sends no configuration. A step releases a component by writing its new version into status.upgrade.components. The machines then get
// that as an ordinary change. The status has all progress, so another process can continue.
//
// Next computes the next status without using the network. The steps that need the network run in Work, which the caller executes in the
// background. The result of a step or check is an Outcome. An empty Outcome has "passed", and lets the upgrade go on.
package kubernetesupgrade

import (
	"context"
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/fleet"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

const (
	// runningPause and waitingPause are the times until Work is repeated for a step in the phase Running or Waiting.
	runningPause = 5 * time.Second
	waitingPause = 15 * time.Second
	// pullTimeout bounds the pulls on one machine.
	pullTimeout = 10 * time.Minute
)

// Options configure Work and Plan. Every field is required.
type Options struct {
	fleet.Dependencies
	// Bundles reads the clusters' secrets bundles.
	Bundles *bundle.Store
	// Dial opens sessions with configured machines.
	Dial          machine.Factory
	Render        func(render.Input) ([]byte, error)
	KubernetesAPI machines.KubernetesDialer
}

// Input is what Next decides from.
type Input struct {
	// Cluster has an upgrade that is not complete.
	Cluster *v1alpha1.TalosCluster
	// Machines are all its machines, with their newest status.
	Machines []Machine
	// PausedBy is why all work on the cluster is paused, or nil.
	PausedBy *v1alpha1.Blocker
	Now      time.Time
	// Work asks the caller to run the package-level function Work in the background, because Next itself must not use the network. It
	// returns the outcome of the last such run for the current step, or false if there is none yet.
	Work func() (Outcome, bool)
}

// Next returns the next status of an upgrade. It is pure.
func Next(in Input) *v1alpha1.ClusterUpgradeStatus {
	switch {
	case IsNew(in.Cluster):
		return begin(in.Cluster, in.Now)
	case render.UpgradeFailed(in.Cluster):
		return in.Cluster.Status.Upgrade
	}
	return advance(in.Cluster, in.outcome(), in.Now)
}

// outcome returns the state of the current step.
func (in Input) outcome() Outcome {
	if in.PausedBy != nil {
		return blockedBy(in.PausedBy)
	}
	progress := in.Cluster.Status.Upgrade.Kubernetes
	current := steps()[stepIndex(progress.Step)]
	precondition := blockedBy(in.Cluster.UpgradeBlocker(in.Now))
	switch {
	// A step that releases a component has no work of its own. It only waits until the machines run the new version.
	case current.component != "":
		return in.rollout(current.component)
	case current.name == stepChecks && withdrawn(in.Cluster):
		// A user has cancelled the upgrade. Wait until all components, up to the kubelet as the last, run their previous version again.
		precondition = in.rollout(render.Kubelet)
	}
	if !precondition.passed() {
		return precondition
	}
	if result, ok := in.Work(); ok {
		return result
	}
	// The work runs in the background and has no result yet, so show the step's description.
	return running(progress.MachineName, "%s", fmt.Sprintf(current.action, progress.Version))
}

// Work makes one attempt at the current step, which must be one that needs the network. uptime is the time for which this process has run.
// Work also returns the time until it should be repeated, or 0 for never.
func Work(ctx context.Context, o Options, cluster *v1alpha1.TalosCluster, uptime time.Duration) (Outcome, time.Duration) {
	result := o.runStep(ctx, cluster, uptime)

	switch result.phase {
	case v1alpha1.UpgradeRunning:
		return result, runningPause
	case v1alpha1.UpgradeWaiting:
		return result, waitingPause
	default:
		return result, 0
	}
}

// runStep reads the machines, renders their new configurations, and then runs the current step once.
func (o Options) runStep(ctx context.Context, cluster *v1alpha1.TalosCluster, uptime time.Duration) Outcome {
	s, check, err := o.gather(ctx, cluster, cluster.Spec.KubernetesVersion)
	if err == nil && check.passed() {
		check, err = s.renderTargets(ctx)
	}
	if err != nil {
		return retrying(noMachine, err)
	}
	if !check.passed() {
		return check
	}
	var result Outcome
	switch progress := cluster.Status.Upgrade.Kubernetes; {
	case progress.Step == stepChecks && withdrawn(cluster):
		result = s.confirmWithdrawal(ctx)
	case progress.Step == stepChecks:
		result = s.checks(ctx)
	case progress.Step == stepImages:
		result = s.pullImages(ctx, progress.MachineName)
	case progress.Step == stepManifests:
		// The time in which this process did not run does not count against the time limit of the step.
		elapsed := min(uptime, runningFor(progress, o.Clock.Now()))
		result = s.syncManifests(ctx, elapsed)
	}
	result.message = render.Redact(result.message, s.bundle)
	return result
}

// runningFor returns how long a step has run without a pause.
func runningFor(progress *v1alpha1.UpgradeProgress, now time.Time) time.Duration {
	if progress.Phase != v1alpha1.UpgradeRunning || progress.StepStartedAt == nil {
		return 0
	}
	return now.Sub(progress.StepStartedAt.Time)
}
