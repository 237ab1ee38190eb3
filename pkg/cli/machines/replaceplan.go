package machines

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// replacement describes the new machine of "machine replace", with the values that it takes over from the old machine.
type replacement struct {
	// stored is the new machine as it is, and wanted as it will be.
	stored, wanted *v1alpha1.TalosMachine
	values         frontend.ApprovalValues
	// patch is a JSON merge patch that copies spec.configPatches to the new machine. It is a separate request, because an approval cannot
	// write that field. It is nil if the field already has the right value.
	patch map[string]any
	// review shows the disks that the approval can erase. It may be nil after an interrupted run.
	review *v1alpha1.MachineReview
}

// planReplacement derives the values of the new machine, stored, from the old machine and from the values of the flags. It checks the
// result and the user's permissions, and writes nothing.
func (r *replaceCommand) planReplacement(
	ctx context.Context, stored *v1alpha1.TalosMachine, values frontend.ApprovalValues,
) (*replacement, error) {
	if err := r.checkNewMachine(stored); err != nil {
		return nil, err
	}
	var err error
	if values.Inherited, err = inherit(r.machine, stored, r.links); err != nil {
		return nil, err
	}
	choices, err := parseDiskChoices(r.diskRoles, values.ApplyTo(stored))
	if err != nil {
		return nil, err
	}
	choices.applyToRoles(values.Inherited.DiskRoles, frontend.HardwareOf(stored).Disks)
	values.Role = r.machine.Spec.Role
	next := &replacement{stored: stored, wanted: values.ApplyTo(stored), values: values}
	next.wanted.Spec.ConfigPatches = values.Inherited.ConfigPatches
	if !r.needsRemovalRequest() {
		next.wanted.Spec.ConfigPatches = keepOverrides(values.Inherited.ConfigPatches, stored.Spec.ConfigPatches)
	}
	mayPatch := len(choices) > 0 || !equality.Semantic.DeepEqual(stored.Spec.ConfigPatches, next.wanted.Spec.ConfigPatches)
	if err := requirePermissions(ctx, r.Target, r.permissions(stored, mayPatch)); err != nil {
		return nil, err
	}
	if err := r.checkApproval(ctx, next); err != nil {
		return nil, err
	}
	review := ptr.Deref(next.review, v1alpha1.MachineReview{})
	if err := choices.applyToPatches(next.wanted, &review); err != nil {
		return nil, err
	}
	if !equality.Semantic.DeepEqual(stored.Spec.ConfigPatches, next.wanted.Spec.ConfigPatches) {
		next.patch = map[string]any{"spec": map[string]any{"configPatches": next.wanted.Spec.ConfigPatches}}
	}
	return next, requireNamedDisks(next.wanted, &review)
}

func (r *replaceCommand) checkNewMachine(machine *v1alpha1.TalosMachine) error {
	pending := "List the pending machines: " + prose.PluginCommand(r.Namespace, "machine list --pending")
	switch {
	case machine.Name == r.machine.Name:
		return frontend.NewError("the old and the new machine are both "+machinename.Of(machine),
			"Name both by their UUIDs. After a replacement, the host name means the new machine.")
	case r.machine.Spec.Role == "":
		return frontend.NewError("the old machine has no role to pass on",
			"Check the order: kubectl fieldplane machine replace OLD --with NEW")
	case machine.Spec.ClusterRef != r.machine.Spec.ClusterRef:
		return frontend.NewError(fmt.Sprintf("the new machine belongs to TalosCluster %s, not to %s",
			machine.Spec.ClusterRef.Name, r.machine.Spec.ClusterRef.Name), pending)
	case !outsideCluster(machine):
		return frontend.NewError("the new machine is already approved or installed", pending)
	}
	return nil
}

// permissions returns the permissions for the remaining steps.
func (r *replaceCommand) permissions(stored *v1alpha1.TalosMachine, patches bool) []permission {
	var permissions []permission
	add := func(verb, subresource, machine string) {
		needed := talosPermission(verb, "talosmachines", subresource, r.Namespace)
		needed.Name = machine
		permissions = append(permissions, needed)
	}
	if r.needsRemovalRequest() {
		add("create", "replace", r.machine.Name)
	}
	add("update", "approval", stored.Name)
	add("approve", "approval", stored.Name)
	if patches {
		add("patch", "", stored.Name)
	}
	return permissions
}

// checkApproval asks the server whether it would accept the role, the disks and the fingerprint of the new machine. The complete values
// cannot be checked yet: the old machine may still have its host name and addresses, and the server refuses to give them to a second
// machine. So the request leaves out the host name and nearly all inherited settings.
func (r *replaceCommand) checkApproval(ctx context.Context, next *replacement) error {
	values := next.values
	// Keep the inherited labels, because they select which patches of the cluster the machine gets.
	values.Inherited = &v1alpha1.TalosMachineSpec{NodeLabels: values.Inherited.NodeLabels, DiskRoles: values.Inherited.DiskRoles}
	values.Hostname = ""
	approver := approveCommand{Target: r.Target}.approver(next.stored)
	approver.Tolerated = v1alpha1.ReasonRoleDiskNotFound // See requireNamedDisks.
	var err error
	next.review, err = approver.RequestUnblocked(ctx, values.ApplyTo(next.stored), "")
	// Ignore duplicates, because an interrupted run may already have copied patches with the old machine's host name or addresses.
	if apierrors.HasStatusCause(err, metav1.CauseTypeFieldValueDuplicate) {
		return nil
	}
	return err
}
