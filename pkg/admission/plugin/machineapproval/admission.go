// Package machineapproval refuses approvals of a TalosMachine, and changes of what was approved, from users who may not approve. An
// approval allows the server to install Talos on the machine, and to send it the secrets of its cluster. So the following writes need the
// RBAC verb approve, in addition to the normal permission to write:
//   - approving or rejecting a machine, and withdrawing an approval
//   - setting patches or an installer, even before the approval
//   - changing an approved machine or its TalosCluster, except for labels and annotations
package machineapproval

import (
	"context"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/warning"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
)

const (
	// PluginName appears in errors and metrics.
	PluginName = "MachineApproval"

	// machinesResource and approvalSubresource are the resource of the verb approve. Each write to this subresource needs the verb.
	machinesResource    = "talosmachines"
	approvalSubresource = "approval"
)

// Plugin is the admission plugin MachineApproval.
type Plugin struct {
	*admission.Handler
	authorizer authorizer.UnconditionalAuthorizer
	client     versioned.Interface
	server     request.ServerIdentity
	// approvals are pending approvals of machines. edits are pending changes of clusters by users who may not approve.
	approvals, edits *pendingWrites
}

// New returns the plugin.
func New(authz authorizer.UnconditionalAuthorizer, server request.ServerIdentity, client versioned.Interface) *Plugin {
	return &Plugin{
		Handler:    admission.NewHandler(admission.Create, admission.Update),
		authorizer: authz,
		client:     client,
		server:     server,
		approvals:  newPendingWrites(),
		edits:      newPendingWrites(),
	}
}

// Validate implements admission.ValidationInterface. It compares the stored object with the new one after mutation, so the
// rules apply to all resources and subresources.
func (p *Plugin) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	// Only RBAC decides about actions such as a reboot.
	if request.IsAction(a) {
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

func (p *Plugin) validateMachine(ctx context.Context, a admission.Attributes) error {
	stored, machine, err := request.Objects[talos.TalosMachine](a)
	if err != nil {
		return err
	}

	action := classify(stored, machine, a.GetSubresource())
	if action.kind == unguarded {
		return nil
	}
	if action.kind == changingEndpoint && p.maySetEndpoint(ctx, a) {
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
		return refuse("a machine with spec.rejected cannot be approved; clear spec.rejected through the approval subresource",
			metav1.StatusCause{Type: metav1.CauseTypeForbidden, Field: "spec.approved"})
	// The server itself may make only one of these writes: it may withdraw an approval, because that only stops its work on the machine.
	case action.kind != withdrawing && p.server.Is(a.GetUserInfo()):
		return refuse("only users can approve, not the fieldplane server: it cannot " + action.String())
	}
	if err := request.RequirePermission(ctx, p.authorizer, a, request.Permission{
		Verb: request.ApproveVerb, Subresource: approvalSubresource, Name: machine.Name, To: action.String(),
	}); err != nil {
		return err
	}
	if action.kind == withdrawing && !p.server.Is(a.GetUserInfo()) {
		warnOfOperation(ctx, machine)
	}
	// A lapsed approval has no effect, so a repeated manifest needs no further check, and must not block its commit.
	if talos.HasLapsed(machine) {
		return nil
	}
	// Check for shared hardware only after the permission, because the error reveals details of the machine.
	if shared := sharedHardware(stored); shared != "" && lacksHardwareAcceptance(action.kind, stored, machine) {
		return refuse(shared+"; check which machine it is, then approve it with spec.acceptSharedHardware: true",
			metav1.StatusCause{Type: talos.CauseSharedHardware})
	}
	if action.kind != approving || a.IsDryRun() {
		return nil
	}
	return p.beginApproval(a, machine)
}

// lacksHardwareAcceptance reports whether a write approves a machine without spec.acceptSharedHardware, or removes that field from an
// approved machine. Both are forbidden if another machine has the same serial number or MAC address, because the approver could confuse
// the two.
func lacksHardwareAcceptance(kind approvalKind, stored, machine *talos.TalosMachine) bool {
	editsAccepted := kind == editingApproved && stored.Spec.AcceptSharedHardware
	needsAcceptance := kind == approving || editsAccepted
	return needsAcceptance && !machine.Spec.AcceptSharedHardware
}

// beginApproval handles a race with a change of the machine's cluster. Users without the approve verb may change a cluster until its first
// machine is approved. If both writes passed at the same time, the machine would get settings that its approver has not seen.
//
// So beginApproval first registers the approval, which blocks such changes for some seconds. It then refuses the approval if such a change
// has registered itself too.
func (p *Plugin) beginApproval(a admission.Attributes, machine *talos.TalosMachine) error {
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

// maySetEndpoint reports whether the user has the permission to set the endpoint of a machine.
// For a request to the endpoint subresource, RBAC has already checked that permission.
func (p *Plugin) maySetEndpoint(ctx context.Context, a admission.Attributes) bool {
	needed := request.EndpointPermission(a.GetName())
	return a.GetSubresource() == needed.Subresource || request.RequirePermission(ctx, p.authorizer, a, needed) == nil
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
