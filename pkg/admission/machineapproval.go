package admission

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/warning"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
)

const (
	machineApprovalName = "MachineApproval"

	// approveVerb is the required RBAC verb.
	approveVerb = "approve"
	// machinesResource and approvalSubresource are the resource of the verb. Each write to this subresource needs the verb.
	machinesResource    = "talosmachines"
	approvalSubresource = "approval"
)

// MachineApproval requires the verb approve for writes that approve or reject a TalosMachine, or withdraw an approval. It also requires it
// for patches and installers, and for all but harmless changes of an approved machine and of its TalosCluster.
type MachineApproval struct {
	*admission.Handler
	authorizer authorizer.UnconditionalAuthorizer
	client     versioned.Interface
	server     ServerIdentity
	// approvals are pending approvals of machines. edits are pending changes of clusters by users who may not approve.
	approvals, edits *pendingWrites
}

// NewMachineApproval returns the plugin MachineApproval.
func NewMachineApproval(d Dependencies) *MachineApproval {
	return &MachineApproval{
		Handler:    admission.NewHandler(admission.Create, admission.Update),
		authorizer: d.Authorizer,
		client:     d.Client,
		server:     d.Server,
		approvals:  newPendingWrites(),
		edits:      newPendingWrites(),
	}
}

// Validate implements admission.ValidationInterface. It compares the stored object with the new one after mutation, so the
// rules apply to all resources and subresources.
func (p *MachineApproval) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	// Only RBAC decides about actions such as a reboot.
	if isAction(a) {
		return nil
	}
	switch a.GetResource().GroupResource() {
	case talos.Resource(machinesResource):
		return p.validateMachine(ctx, a)
	case talos.Resource("talosclusters"):
		return p.validateCluster(ctx, a)
	}
	return nil
}

func (p *MachineApproval) validateMachine(ctx context.Context, a admission.Attributes) error {
	machine, ok := a.GetObject().(*talos.TalosMachine)
	if !ok {
		return apierrors.NewInternalError(fmt.Errorf("%s: expected a TalosMachine, have %T", machineApprovalName, a.GetObject()))
	}
	stored := &talos.TalosMachine{}
	if a.GetOperation() == admission.Update {
		if stored, ok = a.GetOldObject().(*talos.TalosMachine); !ok {
			return apierrors.NewInternalError(fmt.Errorf("%s: expected a stored TalosMachine, have %T", machineApprovalName,
				a.GetOldObject()))
		}
	}

	action := classify(stored, machine, a.GetSubresource())
	if action.kind == nothing {
		return nil
	}
	if action.kind == moving && p.mayMove(ctx, a) {
		return nil
	}

	refuse := func(reason string, causes ...metav1.StatusCause) error {
		forbidden := apierrors.NewForbidden(a.GetResource().GroupResource(), machine.Name, errors.New(reason))
		forbidden.ErrStatus.Details.Causes = causes
		return forbidden
	}
	terminating := machine.DeletionTimestamp != nil || stored.DeletionTimestamp != nil
	switch {
	case action.kind == approving && terminating:
		return refuse("a machine that is being deleted cannot be approved", metav1.StatusCause{Type: talos.CauseMachineTerminating})
	case action.kind == approving && machine.Spec.Rejected != nil:
		return refuse("a machine with spec.rejected cannot be approved; clear spec.rejected through the approval subresource")
	// The server may withdraw an approval if RBAC allows it, because that only stops work.
	case action.kind != unapproving && p.server.Is(a.GetUserInfo()):
		return refuse("only users can approve, not the fieldplane server: it cannot " + action.String())
	}
	if err := requirePermission(ctx, p.authorizer, a, permission{
		Verb: approveVerb, Subresource: approvalSubresource, Name: machine.Name, To: action.String(),
	}); err != nil {
		return err
	}
	if action.kind == unapproving && !p.server.Is(a.GetUserInfo()) {
		warnOfOperation(ctx, machine)
	}
	// A machine with the serial number or MAC address of another one needs spec.acceptSharedHardware for its approval, and must keep it
	// afterwards. Check this after the permission, because the error contains details of the machine.
	altersAccepted := action.kind == altering && stored.Spec.AcceptSharedHardware
	needsAcceptance := action.kind == approving || altersAccepted
	lacksAcceptance := needsAcceptance && !machine.Spec.AcceptSharedHardware
	if shared := sharedHardware(stored); shared != "" && lacksAcceptance {
		return refuse(shared+"; check which machine it is, then approve it with spec.acceptSharedHardware: true",
			metav1.StatusCause{Type: talos.CauseSharedHardware})
	}
	if action.kind != approving || a.IsDryRun() {
		return nil
	}
	return p.beginApproval(a, machine)
}

// beginApproval records a pending approval. It refuses the approval if an editor changes the machine's cluster at the same time.
func (p *MachineApproval) beginApproval(a admission.Attributes, machine *talos.TalosMachine) error {
	cluster := a.GetNamespace() + "/" + machine.Spec.ClusterRef.Name
	remove := p.approvals.add(cluster)
	if p.edits.exist(cluster) {
		remove()
		conflict := apierrors.NewConflict(a.GetResource().GroupResource(), machine.Name, fmt.Errorf(
			"TalosCluster %q was changed in the last seconds by a user who may not approve: check it, then approve again",
			machine.Spec.ClusterRef.Name))
		conflict.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: talos.CauseClusterChanged}}
		return conflict
	}
	return nil
}

// mayMove reports whether the user has the permission to set the endpoint of a machine.
// For a request to the endpoint subresource, RBAC has already checked that permission.
func (p *MachineApproval) mayMove(ctx context.Context, a admission.Attributes) bool {
	needed := permission{Verb: endpointVerb, Subresource: endpointSubresource, Name: a.GetName()}
	return a.GetSubresource() == needed.Subresource || requirePermission(ctx, p.authorizer, a, needed) == nil
}

// warnOfOperation warns if the withdrawal of an approval interrupts an operation. It does not refuse, because users must always be able
// to stop the server's work on a machine.
func warnOfOperation(ctx context.Context, machine *talos.TalosMachine) {
	if operation := machine.Status.Operation; operation.Underway() {
		warning.AddWarning(ctx, "", fmt.Sprintf("the operation %s is in step %s. The Node may be cordoned until status.operation is gone",
			operation.Type, operation.Step))
	}
}

// sharedHardware returns the message of the condition SharesHardware, or "" if the machine does not share hardware.
func sharedHardware(stored *talos.TalosMachine) string {
	condition := meta.FindStatusCondition(stored.Status.Conditions, talos.ConditionSharesHardware)
	switch {
	case condition == nil || condition.Status != "True":
		return ""
	case condition.Message == "":
		return "another machine has the same serial number or MAC address"
	}
	return condition.Message
}

// approvalKind is the reason why a write needs the verb approve.
type approvalKind int

const (
	nothing     approvalKind = iota // It does not need the verb.
	approving                       // It approves the machine.
	unapproving                     // It withdraws the approval.
	altering                        // It changes a guarded field of an approved machine.
	moving                          // It changes only the endpoint of a configured machine.
	preparing                       // It changes a guarded field before the approval.
	writing                         // It uses the approval subresource without a guarded change.
)

// specChange describes a write that needs the verb approve.
type specChange struct {
	kind   approvalKind
	fields []string
}

// String returns the end of the sentence "needs the verb approve to …".
func (a specChange) String() string {
	switch a.kind {
	case approving:
		return "set spec.approved to true"
	case unapproving:
		return "withdraw the approval of a machine"
	case altering:
		return "change " + strings.Join(a.fields, ", ") + " of an approved machine"
	case moving:
		return "change spec.endpoint of an approved machine without the verb update on talosmachines/endpoint"
	case preparing:
		return "set or change " + strings.Join(a.fields, ", ") + ", also before the approval"
	case writing:
		return "write the approval subresource"
	default:
		return "do nothing"
	}
}

// classify returns the kind of a write. stored is empty for a new machine.
func classify(stored, machine *talos.TalosMachine, subresource string) specChange {
	wasApproved := talos.IsApproved(stored)
	isApproved := talos.IsApproved(machine)
	allowed := openInPendingMachine
	if wasApproved {
		allowed = harmless
	}
	fields := guardedChanges(stored, machine, allowed)
	changesOnlyEndpoint := slices.Equal(fields, []string{"spec.endpoint"}) && subresource != approvalSubresource

	switch {
	case isApproved && !wasApproved:
		return specChange{kind: approving}
	case wasApproved && !isApproved:
		return specChange{kind: unapproving}
	// The permission for endpoints is enough only after the machine is configured. Before that, only approvers may change the endpoint,
	// because an impostor there could report the machine's identity and receive its configuration.
	case talos.IsConfigured(stored) && changesOnlyEndpoint:
		return specChange{kind: moving}
	case len(fields) > 0 && wasApproved:
		return specChange{kind: altering, fields: fields}
	case len(fields) > 0:
		return specChange{kind: preparing, fields: fields}
	// Each write to the subresource needs both update and approve, even if it changes nothing.
	case subresource == approvalSubresource:
		return specChange{kind: writing}
	}
	return specChange{}
}
