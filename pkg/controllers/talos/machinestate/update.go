package machinestate

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

const (
	// settleTime is the time in which an attempt with an unknown result may still take effect.
	settleTime = 30 * time.Second
	// minHealthyTime is the time that a machine must run with a configuration before it counts as healthy.
	minHealthyTime = 10 * time.Second
)

// Messages for a machine that has taken its update.
const (
	notSeenYet  = "the server checks whether the machine runs the configuration"
	notReadyYet = "the machine runs the current configuration, but is not ready yet"
)

// dryRunResult is the result of a dry run.
type dryRunResult struct {
	mode machine.Mode
	// problem is set if the dry run failed or the machine refuses the configuration.
	problem *problem
}

func underway(u *v1alpha1.MachineUpdate) bool { return u != nil && u.IntendedAt != nil }

// perhapsSent reports whether an attempt has an unknown result.
func perhapsSent(u *v1alpha1.MachineUpdate) bool { return underway(u) && u.AppliedAt == nil }

// settle determines the result of an attempt from the running configuration.
func (d *decision) settle() {
	s := d.status
	d.recordComponents()
	s.ClusterNetwork = cmp.Or(d.observed.summary.Network, s.ClusterNetwork)
	switch u := s.Update; {
	case d.observed.configHash == "":
	case underway(u) && d.observed.configHash == u.Hash:
		d.updateApplied(u)
	case underway(u):
		d.updateNotApplied(u)
	case d.desired.hash != "" && d.observed.configHash == d.desired.hash:
		// A user applied it, or its record was lost.
		s.ConfigHash = d.desired.hash
	}
	if d.observed.configHash != "" && d.observed.configHash == d.desired.hash && s.Configuration.BundleHash == "" {
		s.Configuration.BundleHash = d.bundleHash
	}
	if s.Update != nil && !underway(s.Update) && d.desired.hash != "" && s.Update.Hash != d.desired.hash {
		s.Update = nil // The waiting update is no longer needed.
	}
	d.recordSource()
	d.settleReboot()
}

// updateApplied handles an update that the machine runs. The machine releases the lock when it is healthy.
func (d *decision) updateApplied(u *v1alpha1.MachineUpdate) {
	d.status.ConfigHash = u.Hash
	u.RebootRequired = false
	if u.AppliedAt == nil {
		u.AppliedAt = d.stamp()
	}
	if d.now.Sub(u.AppliedAt.Time) < minHealthyTime {
		return
	}
	ready := d.observed.healthy() && d.awaitedComponent() == ""
	awaitsBootstrap := d.observed.steady() && !machines.Bootstrapped(d.cluster)
	healthy := ready || awaitsBootstrap
	// The next update may repair an unhealthy machine. The other machines wait for it.
	superseded := d.desired.hash != "" && d.desired.hash != u.Hash
	if healthy || superseded {
		d.status.Update = nil
	}
}

// updateNotApplied handles an update that the machine does not run.
func (d *decision) updateNotApplied(u *v1alpha1.MachineUpdate) {
	switch {
	case rebooting(d.status):
		d.rebootSettles(u)
	case u.AppliedAt != nil && d.status.ConfigHash == u.Hash:
		// The machine ran it and was changed later. That is drift.
		replaced := d.desired.hash != "" && d.desired.hash != u.Hash
		if (replaced || d.driftAccepted()) && d.now.Sub(u.AppliedAt.Time) >= minHealthyTime {
			d.status.Update = nil
		}
	case d.observed.steady() && d.now.Sub(u.IntendedAt.Time) >= settleTime:
		d.releaseLock(u.RebootRequired)
	}
}

// releaseLock ends an attempt without effect. The lock is free, and the update waits again.
func (d *decision) releaseLock(rebootRequired bool) {
	u := d.status.Update
	d.status.Update = &v1alpha1.MachineUpdate{Hash: u.Hash, DetectedAt: u.DetectedAt, RebootRequired: rebootRequired}
}

// update checks each step up to sending the configuration and stops at the first blocker.
func (d *decision) update() {
	s := d.status
	switch {
	case underway(s.Update):
		d.underway(s.Update)
	case d.desired.problem != nil:
		d.set(d.desired.problem.reason, d.desired.problem.message)
	case d.desired.hash == d.observed.configHash && s.Drift == "":
		s.Update = nil
		d.current("the machine runs the current configuration")
	case d.desired.targetHash(s) == s.ConfigHash && d.observed.configHash == "":
		d.set(v1alpha1.ReasonNotObserved, "the server cannot read the machine's configuration")
	case s.Configuration.BundleHash != d.bundleHash:
		d.set(v1alpha1.ReasonBundleRotated, fmt.Sprintf(
			"the machine was configured with another bundle than that in Secret %s. Restore the former bundle",
			d.cluster.Spec.SecretsRef.Name))
	case d.desired.targetHash(s) == d.observed.configHash && s.Drift == "":
		d.renderingChanged()
	case d.observed.contactProblem != nil:
		d.set(v1alpha1.ReasonNotAnswering, "the update waits until the machine answers")
	case s.Drift != "" && !d.driftAccepted():
		s.Update = nil
		d.driftNotAccepted()
	case !d.observed.atEndpoint:
		d.set(v1alpha1.ReasonAnswersElsewhere, fmt.Sprintf(
			"the update waits: spec.endpoint is %q, but the machine answers at %s. Set spec.endpoint (talosmachines/endpoint)",
			d.machine.Spec.Endpoint, d.observed.address))
	case d.observed.configHash == "":
		d.set(v1alpha1.ReasonMachineBusy, "the update waits until the server can read the machine's configuration")
	case !d.observed.steady():
		d.set(v1alpha1.ReasonMachineBusy, "the update waits until the machine runs: its stage is "+stageOf(d.observed.status))
	default:
		d.advance()
	}
}

// advance starts the dry run, the pull of new images, and then the update.
func (d *decision) advance() {
	if err := render.CheckNetwork(d.observed.summary.Network, d.desired.summary.Network); err != nil && machines.Bootstrapped(d.cluster) {
		d.status.Update = nil
		d.set(v1alpha1.ReasonNetworkChanged, "the configuration is not sent: "+err.Error()+". Set it in a patch")
		return
	}
	if !d.versionsAllowed() || !d.dryRunPassed() || !d.imagesPulled() {
		return
	}
	if d.status.Update.RebootRequired {
		d.awaitReboot()
		return
	}
	if d.mayUpdate(false) {
		d.set(v1alpha1.ReasonUpdating, fmt.Sprintf("the server sends the configuration to %s", d.observed.address))
		d.step = stepApply
	}
}

// dryRunPassed reports whether the dry run succeeded, and in which mode.
func (d *decision) dryRunPassed() bool {
	s := d.status
	if d.dryRun == nil {
		// Try a refused configuration again: the machine may have changed.
		if s.Update != nil && reasonOf(s, v1alpha1.ConditionUpToDate) != v1alpha1.ReasonRefused {
			return true
		}
		d.step = stepDryRun
		return false
	}

	if problem := d.dryRun.problem; problem != nil && problem.reason != v1alpha1.ReasonRefused {
		d.set(problem.reason, problem.message)
		return false
	}
	since := d.stamp()
	if s.Update != nil && s.Update.DetectedAt != nil {
		since = s.Update.DetectedAt
	}

	s.Update = &v1alpha1.MachineUpdate{Hash: d.desired.hash, DetectedAt: since}
	if problem := d.dryRun.problem; problem != nil {
		d.set(problem.reason, problem.message)
		return false
	}
	switch d.dryRun.mode {
	case machine.ModeNoReboot, "": // Without a mode the machine refuses later if it needs a reboot.
	default:
		s.Update.RebootRequired = true
	}
	return true
}

// newImages returns the images that the machine needs only with the new configuration.
func (in input) newImages() []render.Image {
	return slices.DeleteFunc(slices.Clone(in.desired.summary.Images), func(image render.Image) bool {
		return slices.Contains(in.observed.summary.Images, image)
	})
}

// imagesPulled reports whether the machine has the new images. Without them, Talos would stop a component and could not start it again.
func (d *decision) imagesPulled() bool {
	switch {
	case len(d.newImages()) == 0:
		return true
	case d.pull == nil:
		d.step = stepPull
	case !d.pull.failed:
		return true
	case d.pull.failure == changeNotMade:
		d.set(v1alpha1.ReasonMachineBusy, "the update waits for its images: "+d.pull.message)
	default:
		d.set(v1alpha1.ReasonImagePullFailed,
			"the configuration is not sent, because the machine cannot pull a new image. Check the version and the registry: "+
				d.pull.message)
	}
	return false
}

// underway handles an update that has begun.
func (d *decision) underway(u *v1alpha1.MachineUpdate) {
	switch {
	case d.rebootResult != nil:
		d.afterReboot(u)
	case d.sendResult != nil:
		d.afterSending(u)
	case rebooting(d.status):
		d.whileRebooting(u)
	case perhapsSent(u):
		d.set(v1alpha1.ReasonUpdating, "the server checks whether the machine took the configuration")
	case d.desired.problem != nil:
		d.set(d.desired.problem.reason, d.desired.problem.message)
	case d.status.Drift != "" && !d.driftAccepted():
		d.driftNotAccepted()
	case d.desired.hash == u.Hash && d.observed.configHash == u.Hash && d.status.Drift == "":
		d.current(notReadyYet)
	case d.desired.hash == u.Hash:
		d.set(v1alpha1.ReasonUpdating, notSeenYet)
	default:
		d.set(v1alpha1.ReasonUpdating, "the next update waits until the machine is ready")
	}
}

// afterSending handles the result of sending an update.
func (d *decision) afterSending(u *v1alpha1.MachineUpdate) {
	switch {
	case !d.sendResult.failed && u.RebootRequired:
		d.set(v1alpha1.ReasonRebooting, "the machine reboots with the new configuration")
		d.step = stepReboot
	case !d.sendResult.failed && d.observed.configHash == u.Hash:
		d.current(notReadyYet)
	case !d.sendResult.failed:
		u.AppliedAt = d.stamp()
		d.status.ConfigHash = u.Hash
		d.recordSource()
		d.set(v1alpha1.ReasonUpdating, notSeenYet)
	case d.sendResult.failure == changeRefused:
		d.releaseLock(u.RebootRequired)
		d.set(v1alpha1.ReasonRefused, "the machine refuses the configuration: "+d.sendResult.message)
	case d.sendResult.failure == changeNotMade:
		d.releaseLock(u.RebootRequired)
		d.set(v1alpha1.ReasonMachineBusy, "the machine did not take the configuration: "+d.sendResult.message)
	default:
		d.set(v1alpha1.ReasonUpdating,
			"the server does not know whether the machine took the configuration, and checks it: "+d.sendResult.message)
	}
}
