package machineapproval

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
)

// Admit implements admission.MutationInterface. If the user may not approve, it restores the ownership records of the guarded fields: their
// managedFields and their part of kubectl's last applied configuration. See applyrecord.go for the reason.
func (p *Plugin) Admit(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	// Skip the server's own writes. Also skip subresources, because they change only the records of their own fields.
	if a.GetSubresource() != "" || p.server.Is(a.GetUserInfo()) {
		return nil
	}
	var sent metav1.Object
	needed := request.Permission{Verb: request.ApproveVerb, Resource: machinesResource, Subresource: approvalSubresource}
	switch object := a.GetObject().(type) {
	case *talos.TalosMachine:
		sent = object
		needed.Name = object.Name
	case *talos.TalosCluster:
		sent = object
	default:
		return nil
	}
	stored, exists := a.GetOldObject().(metav1.Object)
	if !exists {
		stored = &metav1.ObjectMeta{}
	}
	if !changesApplyRecords(stored, sent) {
		return nil
	}
	// Continue only if the permission is denied. For an approver, err is nil and the records stay as sent.
	if err := request.RequirePermission(ctx, p.authorizer, a, needed); !apierrors.IsForbidden(err) {
		return err
	}
	open, err := p.openFields(ctx, a.GetNamespace(), stored, sent)
	if err != nil {
		return err
	}
	keepApplyRecords(stored, sent, open)
	return nil
}

// openFields returns the fields that an editor may change before the approval, or nil after it.
func (p *Plugin) openFields(ctx context.Context, namespace string, stored, sent metav1.Object) ([]string, error) {
	if _, isMachine := sent.(*talos.TalosMachine); isMachine {
		if machine, exists := stored.(*talos.TalosMachine); exists && talos.SpecApproves(machine) {
			return nil, nil
		}
		return openInPendingMachine, nil
	}
	approved, err := lookup.ApprovedMachineNames(ctx, p.client, namespace, sent.GetName())
	switch {
	case err != nil:
		return nil, listError(namespace, sent.GetName(), err)
	case len(approved) > 0:
		return nil, nil
	}
	return openInEmptyCluster, nil
}
