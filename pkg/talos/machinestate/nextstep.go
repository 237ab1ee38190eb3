package machinestate

import (
	"strings"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// Next steps have no full stop, because some end with a command that users copy. They name a field wherever one exists.

const (
	toUnreject = "To undo that, remove spec.rejected through the approval subresource"
	toCorrect  = "Correct the TalosMachine or its TalosCluster"
)

// WithNextStep returns the message for a reason of the conditions Configured, Ready or BackInMaintenance, followed by its next step.
func WithNextStep(machine *talos.TalosMachine, reason, message string) string {
	step := NextStep(machine, reason)
	if step == "" {
		return message
	}
	return prose.WithFullStop(message) + " " + step
}

// NextStep returns what a user does about a reason. It is empty if the user only waits, or if the step depends on details that only the
// author of the message has, such as the name of a missing Secret.
func NextStep(machine *talos.TalosMachine, reason string) string {
	installing := machine.Status.Phase == talos.MachineInstalling && isExpectedAtStart(reason)
	switch {
	case installing || PlannedOutage(machine):
		return ""
	case talos.IsWiped(machine) && reason == talos.ReasonInstallationFailed:
		return "Read its console, and correct the cause. " + talos.HowToStartOver + ". " + talos.HowToRenew
	case talos.IsWiped(machine) && isContactProblem(reason):
		return "It was last seen in maintenance mode. " + talos.HowToRenew
	case hasMoved(machine) && (isContactProblem(reason) || reason == talos.ReasonNotInMaintenance):
		return toFollowMove(machine)
	case reason == talos.ReasonIdentityMismatch && !talos.IsConfigured(machine):
		return "Check spec.endpoint. If it is right, spec.identity is wrong: withdraw the approval, delete the TalosMachine, " +
			"and register the machine again"
	case reason == talos.ReasonFingerprintMismatch && machine.Spec.Trust.HasMode(talos.TrustAdopt):
		return "Check spec.endpoint. To install the machine instead, set spec.install and another mode in spec.trust"
	}
	return nextSteps()[reason]
}

// nextSteps returns the usual step for each reason.
func nextSteps() map[string]string {
	const (
		toSetEndpoint = "Set spec.endpoint to the machine's address"
		toCheckDisk   = "Select the approved disk in spec.install, also in Git. To erase the new disk, the machine needs a new approval. "
		toReach       = "Check the machine's power, network and console, and spec.endpoint"
	)
	return map[string]string{
		talos.ReasonSharesHardware: "If both are one machine, delete the earlier TalosMachine. " +
			"Otherwise approve this one with spec.acceptSharedHardware",

		talos.ReasonClusterNotFound:     "Create the cluster, or withdraw the approval and delete the TalosMachine",
		talos.ReasonRefused:             toCorrect,
		talos.ReasonEndpointInvalid:     toSetEndpoint,
		talos.ReasonNotInMaintenance:    "Check spec.endpoint and the cluster's secrets bundle. Wipe the machine only to reinstall it",
		talos.ReasonFingerprintMismatch: `Set spec.trust.fingerprint from the last line "server certificate issued" on its console`,
		talos.ReasonInstallDiskNotFound: "Compare spec.install with status.hardware.disks",
		talos.ReasonInstallDiskChanged:  toCheckDisk + talos.HowToRenew,
		talos.ReasonBootMediumChanged:   "Check the machine. " + talos.HowToRenew,

		talos.ReasonNotReady:           "If that lasts, read the machine's console or the logs of its services",
		talos.ReasonUnreachable:        toReach,
		talos.ReasonNodeError:          toReach,
		talos.ReasonIdentityMismatch:   toSetEndpoint,
		talos.ReasonUntrusted:          "Check spec.endpoint. If the cluster's secrets bundle was replaced, restore it",
		talos.ReasonClockSkew:          "Check the clocks and time servers of the machine and of fieldplane's server",
		talos.ReasonInstallationFailed: "Read its console. " + talos.HowToStartOver,
		talos.ReasonBackInMaintenance:  talos.HowToRenew,
	}
}

// toFollowMove asks for a comparison, because any machine in maintenance mode can report the identity of this one.
func toFollowMove(machine *talos.TalosMachine) string {
	return "It last responded at " + machine.Status.ObservedEndpoint + ". If its console shows that address, set spec.endpoint to it"
}

// AfterFailure returns the next step for a machine whose operation has failed, and the command with which that step ends.
func AfterFailure(machine *talos.TalosMachine) (step, command string) {
	operation := machine.Status.Operation
	name := machinename.Of(machine)
	switch operation.Type {
	case talos.OperationUpgrade:
		cluster := machine.Spec.ClusterRef.Name
		return "Fix the problem. To continue, " + HowToResume(machine.Namespace, cluster), ResumeCommand(machine.Namespace, cluster)
	case talos.OperationConfigure:
		command = prose.PluginCommand(machine.Namespace, "machine config "+name)
		return toCorrect + ". The server then sends the correction. To see it: " + command, command
	case talos.OperationReset:
		command = prose.PluginCommand(machine.Namespace, "machine erase "+name)
	default:
		command = prose.PluginCommand(machine.Namespace, "machine "+strings.ToLower(string(operation.Type))+" "+name)
	}
	return "Fix the problem, then run: " + command, command
}

// HowToResume returns the end of a sentence on how to continue a cluster's failed upgrade or change.
func HowToResume(namespace, cluster string) string {
	return "set the cluster's spec.upgrade.pauseBeforeNextMachine to true and back to false, or run: " + ResumeCommand(namespace, cluster)
}

// ResumeCommand returns the command line that lets the upgrades of a cluster continue.
func ResumeCommand(namespace, cluster string) string {
	return prose.PluginCommand(namespace, "cluster resume "+cluster)
}
