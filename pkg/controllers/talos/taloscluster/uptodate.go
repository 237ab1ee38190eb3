package taloscluster

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// setUpToDate sets the conditions UpToDate and RebootRequired, which show users whether a machine runs what the specs ask for. Several
// explanations can apply at once, and the first matching case wins: failures come first, then changes that wait or are in progress, and
// last the versions of the software.
func (d *decision) setUpToDate(m *member) {
	if reboot := v1alpha1.FindBlocker(m.Status.Blockers, v1alpha1.ReasonRebootRequired); reboot != nil {
		d.setCondition(m, v1alpha1.ConditionRebootRequired, yes, reboot.Reason, reboot.Message)
	} else {
		d.setCondition(m, v1alpha1.ConditionRebootRequired, no, v1alpha1.ReasonAsExpected, "no change needs a reboot")
	}

	setOutdated := func(reason, message string) { d.setCondition(m, v1alpha1.ConditionUpToDate, no, reason, message) }
	op := m.operation()
	sendsConfig := op.ConfigHash() != ""
	changeFailed := sendsConfig && op.Step == v1alpha1.StepFailed
	switch {
	case hasRolledBack(m):
		setOutdated(v1alpha1.ReasonRolledBack, m.Status.Rollback.Message+d.adviceAfterRollback())
	// The operation has failed, and the machine may still run the configuration that caused the failure.
	case changeFailed && !m.runsOtherConfig():
		setOutdated(v1alpha1.ReasonOperationFailed, op.Message)
	case sendsConfig && op.Step == v1alpha1.StepRebooting:
		setOutdated(v1alpha1.ReasonUpdating, op.Message)
	case d.keepsUpToDate(m):
		last := conditionOf(m, v1alpha1.ConditionUpToDate)
		setOutdated(last.Reason, last.Message)
	// Blockers explain why a configuration cannot be sent. In the step Applying it is already sent, so the next case shows the progress.
	case len(m.Status.Blockers) > 0 && !op.In(v1alpha1.StepApplying):
		setOutdated(m.Status.Blockers[0].Reason, m.Status.Blockers[0].Message)
	case op.Is(v1alpha1.OperationConfigure):
		setOutdated(reasonOfChange(op), op.Message)
	// A machine has one operation at a time, and another operation, such as an upgrade, is in the way of the change.
	case m.change.needed:
		setOutdated(v1alpha1.ReasonWaitingForLock, "the change waits for the end of the machine's operation")
	case m.running.hash == "":
		d.setCondition(m, v1alpha1.ConditionUpToDate, unknown, v1alpha1.ReasonNotObserved, cannotRead)
	default:
		d.compareSoftware(m)
	}
}

// keepsUpToDate reports whether UpToDate keeps its reason while the server cannot read the machine. Otherwise a cluster would
// become ready when its drifted machine is switched off.
func (s *observedState) keepsUpToDate(m *member) bool {
	if m.running.hash != "" || m.desired.problem != "" {
		return false
	}
	switch last := conditionOf(m, v1alpha1.ConditionUpToDate); last.Reason {
	case v1alpha1.ReasonDriftNotAccepted:
		return true
	case v1alpha1.ReasonTalosDiffers:
		return !m.change.needed
	case v1alpha1.ReasonRefused, v1alpha1.ReasonChangeRefused, v1alpha1.ReasonImagePullFailed, v1alpha1.ReasonWaitingForUnits,
		v1alpha1.ReasonRoleDiskNotFound, v1alpha1.ReasonQuorumLoss:
		return m.change.needed && s.describesSpecs(m, &last)
	}
	return false
}

// reasonOfChange returns the reason of UpToDate for an operation Configure.
func reasonOfChange(op *v1alpha1.MachineOperation) string {
	switch {
	case op.Step == v1alpha1.StepFailed:
		return v1alpha1.ReasonOperationFailed
	case len(op.Blockers) == 0:
		return v1alpha1.ReasonUpdating
	case op.Blockers[0].Reason == v1alpha1.ReasonHealthUnknown:
		return v1alpha1.ReasonWaitingForHealth
	case op.Blockers[0].Overridable && op.Blockers[0].Reason != v1alpha1.ReasonQuorumLoss:
		return v1alpha1.ReasonWaitingForUnits
	}
	return op.Blockers[0].Reason
}

// compareSoftware sets UpToDate for a machine that needs no change. It is True only if the machine also runs the software that the
// configuration names.
func (d *decision) compareSoftware(m *member) {
	const kind = v1alpha1.ConditionUpToDate
	manifests := d.checkManifests(m)
	awaited := d.awaitedComponent(m)
	difference := d.talosDifference(m)
	switch {
	case awaited != "":
		d.setCondition(m, kind, no, v1alpha1.ReasonUpdating, awaited)
	case difference != "" && d.cluster.Spec.Upgrade.TalosVersion != "":
		d.setCondition(m, kind, no, v1alpha1.ReasonWaitingForUpgrade, difference)
	case difference != "":
		d.setCondition(m, kind, no, v1alpha1.ReasonTalosDiffers, difference)
	case manifests != nil:
		d.setCondition(m, kind, manifests.Status, manifests.Reason, manifests.Message)
	// No user has changed anything, so the difference comes from a new version of fieldplane. That still counts as up to date.
	case m.running.hash != m.desired.hash:
		d.setCondition(m, kind, yes, v1alpha1.ReasonRenderingChanged, "this version of fieldplane renders the configuration differently. "+
			"The machine gets that with its next change. See the difference: "+d.command("machine config "+m.title())+" --diff")
	default:
		d.setCondition(m, kind, yes, v1alpha1.ReasonUpToDate, "the machine runs the current configuration")
	}
}

// talosDifference returns how the running Talos differs from the one that a user has chosen, and what to do, or "". A new installer image
// has no effect on an installed machine.
func (s *observedState) talosDifference(m *member) string {
	image := m.desired.summary.InstallImage
	spec := &s.cluster.Spec
	target := spec.Upgrade.TalosVersion
	switch {
	case knownToDiffer(m.reported.TalosVersion, target):
		return fmt.Sprintf("the machine runs Talos %s, not %s yet. See status.operation", m.reported.TalosVersion, target)
	// spec.upgrade.talosVersion takes precedence over the installer image, so the image is not compared.
	case target != "":
		return ""
	case spec.InstallImage == "" && image == render.InstallerOf(spec, render.MediumOf(m.TalosMachine)):
		return "" // No user has chosen this image: it is the default.
	case m.hasInheritedInstaller():
		return ""
	case knownToDiffer(m.reported.TalosVersion, render.ImageVersion(image)):
		return fmt.Sprintf("the machine runs Talos %s, but its installer image has %s. Set spec.upgrade.talosVersion, or correct the image",
			m.reported.TalosVersion, render.ImageVersion(image))
	case knownToDiffer(m.reported.Schematic, render.ImageSchematic(image)):
		return "the machine runs another schematic of Talos than its installer image has. Use talosctl upgrade, or correct the image"
	}
	return ""
}

// hasInheritedInstaller reports whether the installer image of an adopted machine is left from the time before its adoption: the machine
// is unchanged since then, or runs a newer Talos. That is common, because talosctl upgrade does not change the image in a configuration.
func (m *member) hasInheritedInstaller() bool {
	unchanged := m.Status.ConfigHash == m.Status.Configuration.Hash
	running, err := version.ParseSemantic(m.reported.TalosVersion)
	named, namedErr := version.ParseSemantic(render.ImageVersion(m.desired.summary.InstallImage))
	upgraded := err == nil && namedErr == nil && named.LessThan(running)
	return m.Spec.Trust.HasMode(v1alpha1.TrustAdopt) && (unchanged || upgraded)
}

// withdrawObservations sets Drifted to Unknown, and also UpToDate if it is True. The server does not query the machine during a pause.
func (d *decision) withdrawObservations(m *member) {
	if meta.IsStatusConditionTrue(m.Status.Conditions, v1alpha1.ConditionUpToDate) {
		d.setCondition(m, v1alpha1.ConditionUpToDate, unknown, v1alpha1.ReasonNotObserved, d.pausedBy.Message)
	}
	if meta.FindStatusCondition(m.Status.Conditions, v1alpha1.ConditionDrifted) != nil {
		d.setUnknownDrift(m, d.pausedBy.Message)
	}
}
