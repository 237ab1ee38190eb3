package talos

import (
	"cmp"
	"context"
	"strconv"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/validation/talosrules"
)

type (
	mainStrategy = object.Main[*talos.TalosMachine, talos.TalosMachineSpec, talos.TalosMachineStatus]
	statusOnly   = object.StatusOnly[*talos.TalosMachine, talos.TalosMachineSpec, talos.TalosMachineStatus]
)

var versions = []string{talos.SchemeGroupVersion.String()}

// machineParts describes the kind TalosMachine to the generic strategies, which prepare and validate each write.
func machineParts() object.SpecStatus[*talos.TalosMachine, talos.TalosMachineSpec, talos.TalosMachineStatus] {
	return object.SpecStatus[*talos.TalosMachine, talos.TalosMachineSpec, talos.TalosMachineStatus]{
		Spec:       func(machine *talos.TalosMachine) *talos.TalosMachineSpec { return &machine.Spec },
		Status:     func(machine *talos.TalosMachine) *talos.TalosMachineStatus { return &machine.Status },
		Conditions: func(status *talos.TalosMachineStatus) *[]metav1.Condition { return &status.Conditions },
		InitialStatus: func(*talos.TalosMachine) talos.TalosMachineStatus {
			return talos.TalosMachineStatus{Phase: talos.MachinePending}
		},
		SetDerived:     setDerived,
		ValidateUpdate: talosrules.ValidateTalosMachineUpdate,
		ValidateStatus: talosrules.ValidateTalosMachineStatusUpdate,
	}
}

func newMainStrategy(scheme *runtime.Scheme, clock clock.PassiveClock) mainStrategy {
	return mainStrategy{
		Strategy:    object.NewStrategy(scheme),
		ResetStatus: object.ResetStatus{Versions: versions},
		Parts:       machineParts(),
		PrepareNew: func(ctx context.Context, machine *talos.TalosMachine) {
			recordApproval(ctx, clock, machine, &talos.TalosMachine{})
		},
		Prepare: func(ctx context.Context, machine, stored *talos.TalosMachine) {
			keepAbsentApproval(&machine.Spec, stored.DeepCopy().Spec)
			recordApproval(ctx, clock, machine, stored)
		},
	}
}

func newStatusOnly(scheme *runtime.Scheme) statusOnly {
	return statusOnly{
		Strategy: object.NewStrategy(scheme),
		Parts:    machineParts(),
		// Only the request that approves a machine may write its approvals, or end a lapse. A review is never stored.
		Prepare: func(_ context.Context, machine, stored *talos.TalosMachine) {
			machine.Status.Approval = stored.Status.Approval
			machine.Status.PreviousApproval = stored.Status.PreviousApproval
			machine.Status.Review = nil
			if talos.HasLapsed(stored) && !talos.HasLapsed(machine) {
				lapse := meta.FindStatusCondition(stored.Status.Conditions, talos.ConditionApprovalLapsed)
				meta.SetStatusCondition(&machine.Status.Conditions, *lapse)
			}
		},
	}
}

// partOfSpec is the strategy of a subresource that writes some fields of spec.
type partOfSpec struct {
	object.Strategy
	clock clock.PassiveClock
	// copy copies the subresource's fields.
	copy func(to, from *talos.TalosMachineSpec)
}

func newApproval(scheme *runtime.Scheme, clock clock.PassiveClock) partOfSpec {
	return partOfSpec{Strategy: object.NewStrategy(scheme), clock: clock, copy: copyApproval}
}

func newEndpoint(scheme *runtime.Scheme, clock clock.PassiveClock) partOfSpec {
	return partOfSpec{Strategy: object.NewStrategy(scheme), clock: clock, copy: func(to, from *talos.TalosMachineSpec) {
		to.Endpoint = from.Endpoint
	}}
}

// PrepareForUpdate restores everything except the subresource's fields.
func (s partOfSpec) PrepareForUpdate(ctx context.Context, obj, old runtime.Object) {
	machine := obj.(*talos.TalosMachine)
	stored := old.(*talos.TalosMachine)
	object.KeepMetadata(machine, stored)
	kept := stored.DeepCopy()
	spec := machine.Spec
	machine.Spec = kept.Spec
	machine.Status = kept.Status
	s.copy(&machine.Spec, &spec)
	recordApproval(ctx, s.clock, machine, stored)
	object.NextGeneration(machine, stored, machine.Spec, stored.Spec)
	setDerived(machine)
}

// ValidateUpdate checks the whole machine.
func (partOfSpec) ValidateUpdate(_ context.Context, obj, old runtime.Object) field.ErrorList {
	return talosrules.ValidateTalosMachineUpdate(obj.(*talos.TalosMachine), old.(*talos.TalosMachine))
}

// approvalFields returns the paths of the fields that the approval subresource writes.
func approvalFields() [][]any {
	names := []string{
		"approved", "rejected", "role", "nodeLabels", "nodeTaints", "install", "diskRoles", "network",
		"trust", "acceptSharedHardware", "acceptedDrift",
	}
	return xslices.Map(names, func(name string) []any { return []any{"spec", name} })
}

// copyApproval copies the fields of the approval subresource, including empty ones.
func copyApproval(to, from *talos.TalosMachineSpec) {
	to.Approved = from.Approved
	to.Rejected = from.Rejected
	to.Role = from.Role
	to.NodeLabels = from.NodeLabels
	to.NodeTaints = from.NodeTaints
	to.Install = from.Install
	to.DiskRoles = from.DiskRoles
	to.Network = from.Network
	to.Trust = from.Trust
	to.AcceptSharedHardware = from.AcceptSharedHardware
	to.AcceptedDrift = from.AcceptedDrift
}

// keepAbsentApproval fills in the approver's fields from the stored spec if a write to the main resource omits them. For example, a
// manifest in Git declares only a machine's identity, and a user approves the machine by hand. Applying that manifest again must not
// withdraw the approval.
//
// Users must still be able to remove labels, taints, disk roles and the network by omitting them. So these four are kept only if the
// machine is approved and the manifest has no role. A manifest with a role is taken to describe the whole machine.
func keepAbsentApproval(spec *talos.TalosMachineSpec, stored talos.TalosMachineSpec) {
	if spec.Role == "" && ptr.Deref(stored.Approved, false) {
		if spec.NodeLabels == nil {
			spec.NodeLabels = stored.NodeLabels
		}
		if spec.NodeTaints == nil {
			spec.NodeTaints = stored.NodeTaints
		}
		if spec.DiskRoles == nil {
			spec.DiskRoles = stored.DiskRoles
		}
		if spec.Network == nil {
			spec.Network = stored.Network
		}
	}
	spec.Approved = cmp.Or(spec.Approved, stored.Approved)
	spec.Rejected = cmp.Or(spec.Rejected, stored.Rejected)
	spec.Role = cmp.Or(spec.Role, stored.Role)
	spec.Install = cmp.Or(spec.Install, stored.Install)
	spec.Trust = cmp.Or(spec.Trust, stored.Trust)
	spec.AcceptSharedHardware = spec.AcceptSharedHardware || stored.AcceptSharedHardware
	spec.AcceptedDrift = cmp.Or(spec.AcceptedDrift, stored.AcceptedDrift)
}

// machineFields returns the values for field selectors.
func machineFields(machine *talos.TalosMachine) fields.Set {
	return fields.Set{
		talos.MachineClusterRefField: machine.Spec.ClusterRef.Name,
		talos.MachineApprovedField:   strconv.FormatBool(talos.SpecApproves(machine)),
		talos.MachineRoleField:       string(machine.Spec.Role),
		talos.MachineHostnameField:   ptr.Deref(machine.Spec.Network, talos.MachineNetwork{}).Hostname,
		talos.MachineSerialField:     machine.Spec.Identity.Serial,
		talos.MachinePhaseField:      string(machine.Status.Phase),
	}
}
