package taloscluster

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// This file decides whether the approved machines of a cluster have what the specs declare. It reads only the statuses that the plan
// has set. The health of a machine that has run does not count: its own condition Ready shows that.

// convergence is how far a cluster or a machine is from its specs. The greatest value of all parts applies to the cluster.
type convergence int

const (
	converged convergence = iota
	// progressing means that the server is working, or will continue without a user.
	progressing
	// suspended means that the work waits for a user or a maintenance window. It outranks progressing, because other machines often wait
	// for their turn behind the suspended one.
	suspended
	// stalled means that the work has failed.
	stalled
)

// finding is the convergence of one part of a cluster, with its cause. The zero value is converged.
type finding struct {
	state           convergence
	reason, message string
}

// convergenceByReason has the reasons of blockers, and those with which the conditions Bootstrapped, Configured, UpToDate and
// TaintsApplied show unfinished work.
func convergenceByReason() map[string]convergence {
	return map[string]convergence{
		v1alpha1.ReasonUpdating:             progressing,
		v1alpha1.ReasonWaitingForLock:       progressing,
		v1alpha1.ReasonWaitingForHealth:     progressing,
		v1alpha1.ReasonWaitingForUpgrade:    progressing, // The progress of the upgrade shows whether it needs a user.
		v1alpha1.ReasonTalosTooOld:          progressing,
		v1alpha1.ReasonRequestFailed:        progressing,
		v1alpha1.ReasonUnreachable:          progressing,
		v1alpha1.ReasonNodeError:            progressing,
		v1alpha1.ReasonMachineBusy:          progressing,
		v1alpha1.ReasonOutcomeUnknown:       progressing,
		v1alpha1.ReasonAwaitingControlPlane: progressing,
		v1alpha1.ReasonEtcdUnknown:          progressing,
		v1alpha1.ReasonBootstrapping:        progressing,
		// These repeat a problem of the cluster, which is checked first. So they count only after it has ended, until the next attempt.
		v1alpha1.ReasonPaused:                  progressing,
		v1alpha1.ReasonClusterNotFound:         progressing,
		v1alpha1.ReasonBundleNotFound:          progressing,
		v1alpha1.ReasonBundleInvalid:           progressing,
		v1alpha1.ReasonBundleNotForThisCluster: progressing,

		v1alpha1.ReasonRebootRequired:            suspended,
		v1alpha1.ReasonDriftNotAccepted:          suspended,
		v1alpha1.ReasonTalosDiffers:              suspended,
		v1alpha1.ReasonUpgradePaused:             suspended,
		v1alpha1.ReasonWindowClosed:              suspended,
		v1alpha1.ReasonChangeUnverified:          suspended,
		v1alpha1.ReasonBundleRotated:             suspended,
		v1alpha1.ReasonWaitingForDrain:           suspended,
		v1alpha1.ReasonOperationUnsafe:           suspended,
		v1alpha1.ReasonWaitingForUnits:           suspended,
		v1alpha1.ReasonUnitNeedsMachine:          suspended,
		v1alpha1.ReasonHoldUnavailable:           suspended,
		v1alpha1.ReasonQuorumLoss:                suspended,
		v1alpha1.ReasonDrainImpossible:           suspended,
		v1alpha1.ReasonHealthUnknown:             suspended,
		v1alpha1.ReasonAwaitingApproval:          suspended,
		v1alpha1.ReasonNoControlPlane:            suspended,
		v1alpha1.ReasonBackInMaintenance:         suspended,
		v1alpha1.ReasonNotInMaintenance:          suspended,
		v1alpha1.ReasonUntrusted:                 suspended,
		v1alpha1.ReasonIdentityMismatch:          suspended,
		v1alpha1.ReasonEndpointInvalid:           suspended,
		v1alpha1.ReasonFingerprintRequired:       suspended,
		v1alpha1.ReasonFingerprintMismatch:       suspended,
		v1alpha1.ReasonInstallDiskNotFound:       suspended,
		v1alpha1.ReasonInstallDiskChanged:        suspended,
		v1alpha1.ReasonRoleDiskNotFound:          suspended,
		v1alpha1.ReasonBootMediumChanged:         suspended,
		v1alpha1.ReasonNoMatchingInstaller:       suspended,
		v1alpha1.ReasonSharedHardwareNotAccepted: suspended,
		v1alpha1.ReasonDuplicateValue:            suspended,
		v1alpha1.ReasonTaintConflict:             suspended,

		v1alpha1.ReasonRenderFailed:    stalled,
		v1alpha1.ReasonRefused:         stalled,
		v1alpha1.ReasonChangeRefused:   stalled,
		v1alpha1.ReasonImagePullFailed: stalled,
		v1alpha1.ReasonRolledBack:      stalled,
		v1alpha1.ReasonOperationFailed: stalled,
		v1alpha1.ReasonUpgradeFailed:   stalled,
		v1alpha1.ReasonCannotUpgrade:   stalled,
	}
}

// findingOf returns the finding for a reason. A reason that the table lacks needs a user.
func findingOf(reason, message string) finding {
	state, known := convergenceByReason()[reason]
	if !known {
		state = suspended
	}
	return finding{state, reason, message}
}

// worst returns the first of the findings with the greatest state.
func worst(findings ...finding) finding {
	return slices.MaxFunc(findings, func(a, b finding) int { return cmp.Compare(a.state, b.state) })
}

// clusterFinding returns the worst finding of a cluster. conditions are the latest ones, which other controllers also write.
func (s *observedState) clusterFinding(conditions []metav1.Condition) finding {
	if found := s.bundleProblem; found != nil {
		return finding{stalled, found.Reason, found.Message}
	}
	var findings []finding
	if upgrades := s.cluster.Status.Upgrade; upgrades != nil {
		findings = append(findings, s.upgradeFinding("Talos", upgrades.Talos), s.upgradeFinding("Kubernetes", upgrades.Kubernetes))
	}
	declared := s.where(func(m *member) bool { return v1alpha1.SpecApproves(m.TalosMachine) })
	// Begin with the machine that the server works on, so that the message does not name one that only waits for it.
	for _, m := range slices.Concat(s.where(isUnderway), declared) {
		found := s.machineFinding(m)
		found.message = "TalosMachine " + m.title() + ": " + found.message
		findings = append(findings, found)
	}
	if s.first(isApproved) != nil {
		findings = append(findings, s.bootstrapFinding(conditions))
	}
	return worst(append(findings, s.discoveryFinding(conditions))...)
}

func isApproved(m *member) bool { return machines.Approved(m.TalosMachine) }

func (s *observedState) discoveryFinding(conditions []metav1.Condition) finding {
	ranges := &s.cluster.Spec.Discovery
	discovery := meta.FindStatusCondition(conditions, v1alpha1.ConditionDiscoveryReady)
	switch {
	case len(ranges.Addresses)+len(ranges.Cidrs) == 0:
		return finding{}
	// These two reasons describe a previous spec.
	case discovery == nil || discovery.Reason == v1alpha1.ReasonNoRanges || discovery.Reason == v1alpha1.ReasonPaused:
		return finding{progressing, v1alpha1.ReasonNotObserved, "the server has not searched the declared ranges yet"}
	case discovery.Status == yes:
		return finding{}
	}
	return finding{stalled, discovery.Reason, discovery.Message}
}

func (s *observedState) bootstrapFinding(conditions []metav1.Condition) finding {
	bootstrap := meta.FindStatusCondition(conditions, v1alpha1.ConditionBootstrapped)
	switch {
	case bootstrap == nil || bootstrap.Reason == v1alpha1.ReasonNoControlPlane && s.hasControlPlane():
		return finding{progressing, v1alpha1.ReasonAwaitingControlPlane, "the server has not examined the control planes yet"}
	case bootstrap.Status == yes:
		return finding{}
	}
	return findingOf(bootstrap.Reason, bootstrap.Message)
}

// upgradeFinding returns the finding for the progress of an upgrade, which may be nil.
func (s *observedState) upgradeFinding(software string, progress *v1alpha1.UpgradeProgress) finding {
	if progress == nil || progress.Phase == v1alpha1.UpgradeComplete {
		return finding{}
	}
	message := "upgrade to " + software + " " + progress.Version
	if progress.MachineName != "" {
		message += " on TalosMachine " + s.titleOf(progress.MachineName)
	}
	message += ": " + progress.Message
	switch {
	case progress.Phase == v1alpha1.UpgradeFailed:
		return findingOf(v1alpha1.ReasonUpgradeFailed, message)
	case progress.Phase == v1alpha1.UpgradePaused:
		return findingOf(v1alpha1.ReasonUpgradePaused, message)
	case progress.Blocker != nil:
		return findingOf(progress.Blocker.Reason, message)
	}
	return findingOf(v1alpha1.ReasonUpdating, message)
}

// machineFinding returns the worst finding of a machine whose spec approves it.
func (s *observedState) machineFinding(m *member) finding {
	op := m.operation()
	switch lapse := conditionOf(m, v1alpha1.ConditionApprovalLapsed); {
	// An erased or replaced machine counts as pending. But after a restore, users still want the machine, and it gets nothing.
	case lapse.Reason == v1alpha1.ReasonRestored:
		return finding{suspended, v1alpha1.ConditionApprovalLapsed, lapse.Message}
	case !isApproved(m):
		return finding{}
	case !v1alpha1.IsConfigured(m.TalosMachine):
		return s.firstConfigurationFinding(m)
	// A machine that is being erased returns to maintenance mode, which is no problem then.
	case op.Removes() && op.Underway():
		return operationFinding(op)
	}
	found := worst(installationFinding(m), configurationFinding(m), taintsFinding(m))
	// No spec declares a requested operation, so it counts only if the machine lacks something.
	if op == nil || op.Requested() && found.state == converged {
		return found
	}
	return worst(found, operationFinding(op))
}

// firstConfigurationFinding returns the finding for a machine that package machineconfiguration works on.
func (s *observedState) firstConfigurationFinding(m *member) finding {
	configured := meta.FindStatusCondition(m.Status.Conditions, v1alpha1.ConditionConfigured)
	current := configured != nil && configured.Status != yes && s.describesSpecs(m, configured)
	if !current || m.Status.Phase == v1alpha1.MachineConfiguring {
		return findingOf(v1alpha1.ReasonUpdating, "the server prepares the machine's first configuration")
	}
	found := findingOf(configured.Reason, configured.Message)
	// The machine only waits for its turn while another one still tries a change, or has just succeeded with it.
	awaitsTurn := s.cluster.Status.Lock != nil || s.cluster.Status.UnverifiedChange == nil
	if found.reason == v1alpha1.ReasonChangeUnverified && awaitsTurn {
		found.state = progressing
	}
	return found
}

// describesSpecs reports whether neither the machine's spec nor the cluster's has changed since a stored condition was checked.
func (s *observedState) describesSpecs(m *member, condition *metav1.Condition) bool {
	return condition.ObservedGeneration == m.Generation && s.cluster.Status.ObservedGeneration == s.cluster.Generation
}

// installationFinding follows the phase, because unlike the reason of Ready, it stays while a machine is unreachable.
func installationFinding(m *member) finding {
	ready := conditionOf(m, v1alpha1.ConditionReady)
	wiped := meta.FindStatusCondition(m.Status.Conditions, v1alpha1.ConditionBackInMaintenance)
	switch phase := m.Status.Phase; {
	case phase == v1alpha1.MachineRunning:
		return finding{}
	case ready.Reason == v1alpha1.ReasonNoControlPlane:
		return findingOf(ready.Reason, ready.Message)
	case phase != v1alpha1.MachineFailed:
		return finding{progressing, ready.Reason, ready.Message}
	// A machine that has run shows its components.
	case wiped != nil && (m.Status.Components != nil || ready.Reason == v1alpha1.ReasonBackInMaintenance):
		return findingOf(v1alpha1.ReasonBackInMaintenance, wiped.Message)
	}
	return finding{stalled, v1alpha1.ReasonInstallationFailed, ready.Message}
}

func configurationFinding(m *member) finding {
	upToDate := conditionOf(m, v1alpha1.ConditionUpToDate)
	switch upToDate.Reason {
	case v1alpha1.ReasonUpToDate, v1alpha1.ReasonRenderingChanged, v1alpha1.ReasonManifestsNotApplied:
		return finding{}
	case v1alpha1.ReasonNotObserved:
		return finding{} // No change is due, and the machine lacked nothing when it last responded (see keepsUpToDate).
	}
	found := findingOf(upToDate.Reason, upToDate.Message)
	// As a blocker, this reason means that the server refuses a change of the Kubernetes version.
	if v1alpha1.FindBlocker(m.Status.Blockers, v1alpha1.ReasonWaitingForUpgrade) != nil {
		found.state = max(found.state, suspended)
	}
	switch reboot := conditionOf(m, v1alpha1.ConditionRebootRequired); {
	case found.reason == v1alpha1.ReasonRebootRequired && m.operation().Is(v1alpha1.OperationReboot):
		return findingOf(v1alpha1.ReasonUpdating, m.operation().Message)
	case reboot.Status == yes && !m.operation().Is(v1alpha1.OperationReboot):
		return worst(found, findingOf(reboot.Reason, reboot.Message))
	}
	return found
}

// taintsFinding ignores a Node that the server cannot see, as it does an unreachable machine.
func taintsFinding(m *member) finding {
	if taints := conditionOf(m, v1alpha1.ConditionTaintsApplied); taints.Status == no || taints.Reason == v1alpha1.ReasonUpdating {
		return findingOf(taints.Reason, taints.Message)
	}
	return finding{}
}

func operationFinding(op *v1alpha1.MachineOperation) finding {
	switch consent := op.OverridableBlockers(); {
	case op.Step == v1alpha1.StepFailed:
		return findingOf(v1alpha1.ReasonOperationFailed, op.Message)
	case len(op.Blockers) == 0:
		return findingOf(v1alpha1.ReasonUpdating, op.Message)
	// The operation still needs consent when its machine returns.
	case op.Blockers[0].Reason == v1alpha1.ReasonUnreachable && len(consent) > 0:
		return findingOf(consent[0].Reason, op.Message)
	}
	return findingOf(op.Blockers[0].Reason, op.Message)
}

// conditionOf returns a condition of a machine. It is empty if the machine lacks it.
func conditionOf(m *member, kind string) metav1.Condition {
	return *cmp.Or(meta.FindStatusCondition(m.Status.Conditions, kind), &metav1.Condition{})
}
