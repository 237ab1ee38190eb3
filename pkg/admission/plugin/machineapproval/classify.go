package machineapproval

import (
	"slices"
	"strings"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// This file determines whether a write to a TalosMachine needs the approve verb, and why. fields.go lists the fields that do not need it.

// approvalKind is the reason why a write needs the approve verb.
type approvalKind int

const (
	unguarded         approvalKind = iota // The write does not need the verb.
	approving                             // It approves the machine.
	withdrawing                           // It withdraws the approval.
	editingApproved                       // It changes a guarded field of an approved machine.
	changingEndpoint                      // It changes only the endpoint of a configured machine.
	editingUnapproved                     // It changes a guarded field before the approval.
	usingSubresource                      // It uses the approval subresource without a guarded change.
)

// specChange describes a write that needs the approve verb.
type specChange struct {
	kind   approvalKind
	fields []string
}

// String returns the end of the sentence "needs the verb approve to …".
func (a specChange) String() string {
	switch a.kind {
	case approving:
		return "set spec.approved to true"
	case withdrawing:
		return "withdraw the approval of a machine"
	case editingApproved:
		return "change " + strings.Join(a.fields, ", ") + " of an approved machine"
	case changingEndpoint:
		return "change spec.endpoint of an approved machine without the verb update on talosmachines/endpoint"
	case editingUnapproved:
		return "set or change " + strings.Join(a.fields, ", ") + ", also before the approval"
	case usingSubresource:
		return "write the approval subresource"
	default:
		return "do nothing"
	}
}

// classify returns the kind of a write. stored is empty for a new machine.
func classify(stored, machine *talos.TalosMachine, subresource string) specChange {
	wasApproved := talos.SpecApproves(stored)
	isApproved := talos.SpecApproves(machine)
	endsLapse := talos.HasLapsed(stored) && !talos.HasLapsed(machine)
	allowed := openInPendingMachine
	if wasApproved {
		allowed = harmless
	}
	fields := guardedChanges(stored, machine, allowed)
	changesOnlyEndpoint := slices.Equal(fields, []string{"spec.endpoint"}) && subresource != approvalSubresource

	switch {
	case isApproved && !wasApproved, endsLapse:
		return specChange{kind: approving}
	case wasApproved && !isApproved:
		return specChange{kind: withdrawing}
	// The permission for endpoints is enough only after the machine is configured. Before that, only approvers may change the endpoint,
	// because an impostor there could report the machine's identity and receive its configuration.
	case talos.IsConfigured(stored) && changesOnlyEndpoint:
		return specChange{kind: changingEndpoint}
	case len(fields) > 0 && wasApproved:
		return specChange{kind: editingApproved, fields: fields}
	case len(fields) > 0:
		return specChange{kind: editingUnapproved, fields: fields}
	// Each write to the subresource needs both update and approve, even if it changes nothing.
	case subresource == approvalSubresource:
		return specChange{kind: usingSubresource}
	}
	return specChange{}
}
