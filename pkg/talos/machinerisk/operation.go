package machinerisk

import (
	"slices"
	"strings"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// OfReboot returns the warnings about a request to reboot a machine. machine has the operation that the request has set.
func OfReboot(machine *talos.TalosMachine, request talos.RebootRequestSpec, assessment *talos.Assessment) []string {
	var warnings []string
	if machine.Spec.Role == talos.RoleControlPlane {
		warnings = append(warnings, "this is a control plane. Its etcd member and its Kubernetes API are down during the reboot.")
	}
	// A client that sends the hash knows of the configuration.
	if request.Hash == "" && machine.Status.Operation.ConfigHash() != "" {
		warnings = append(warnings, "the reboot applies the configuration of status.pendingConfigHash. There is no rollback.")
	}
	warnings = append(warnings, Effects(assessment)...)
	for _, blocker := range assessment.Blockers {
		warnings = append(warnings, "the reboot will wait: "+blocker.Message)
	}
	return warnings
}

// OfRemoval returns the warnings about a reset or a replacement.
func OfRemoval(kind talos.OperationType, assessment *talos.Assessment) []string {
	loss := "the erased data cannot be restored. The machine joins a cluster again only with a new approval."
	if kind == talos.OperationReplace {
		loss = "erase the machine's disks before you switch it on again. It still has the cluster's keys and its addresses."
	}
	return append([]string{loss}, AllEffects(assessment)...)
}

// OfConsent returns what a consent allows an operation to do. The result is empty for a consent that allows nothing.
func OfConsent(operation *talos.MachineOperation, consent talos.Consent) []string {
	// A configuration change holds no Unit and drains no Node, because the machine stays up.
	machineGoesDown := operation.Type != talos.OperationConfigure
	var warnings []string
	if namespaces := strings.Join(consent.Namespaces, ", "); namespaces != "" {
		if machineGoesDown {
			warnings = append(warnings, "the server holds the active Units that need the machine, in these namespaces: "+namespaces+
				". This includes Units that start later.")
		}
		if talos.FindBlocker(slices.Concat(operation.Blockers, operation.Warnings), talos.ReasonHoldUnavailable) != nil {
			warnings = append(warnings, "Units that are not held keep running, but no user can hold them until the operation ends.")
		}
	}
	if consent.AcceptQuorumLoss && machineGoesDown {
		warnings = append(warnings, "the machine goes down although etcd loses its quorum.")
	} else if consent.AcceptQuorumLoss {
		warnings = append(warnings, "etcd restarts although it loses its quorum.")
	}
	if consent.SkipDrain {
		warnings = append(warnings, "the operation continues even if cluster health is unknown.")
	}
	if consent.SkipDrain && machineGoesDown {
		warnings = append(warnings, "if the Node cannot be drained, the machine goes down anyway. Its pods stop, also runtimes and probes.")
	}
	return warnings
}

// OfWithdrawnConsent returns the warning that the withdrawal of a consent may come too late.
func OfWithdrawnConsent(operation *talos.MachineOperation) []string {
	if !operation.Underway() {
		return nil
	}
	return []string{"the operation has already begun. The machine may go down anyway."}
}

// AllEffects returns the blockers of an assessment that wait for consent, and then its Effects.
func AllEffects(assessment *talos.Assessment) []string {
	return append(talos.Messages(assessment.OverridableBlockers()), Effects(assessment)...)
}

// Effects returns a line for each warning of an assessment. The Units whose runtimes move to another node share one line.
func Effects(assessment *talos.Assessment) []string {
	var effects, moving []string
	for _, warning := range assessment.Warnings {
		switch {
		case warning.Reason == talos.ReasonUnitMoves && warning.Object != nil:
			moving = append(moving, warning.Object.Namespace+"/"+warning.Object.Name)
		case warning.Overridable:
			effects = append(effects, "accepted: "+warning.Message)
		default:
			effects = append(effects, warning.Message)
		}
	}
	return append(effects, list("these Units move to other nodes without a hold", moving)...)
}
