package view

import (
	"cmp"
	"maps"
	"slices"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/utils/ptr"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/diskplan"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// MachinesHead is what the page of machines shows besides its rows.
type MachinesHead struct {
	Clusters []ClusterRow `json:"clusters,omitempty"`
	Sweeps   []Sweep      `json:"sweeps,omitempty"`
	// Unknown is the reason if a machine may exist although it has no row.
	Unknown string `json:"unknown,omitempty"`
}

// MachineRow is a machine, or an address whose machine cannot be approved. It does not have the machine's fingerprint: the approver reads
// that on the machine's own screen.
type MachineRow struct {
	// Name is the UUID of a TalosMachine. For other findings it is the address.
	Name     string `json:"name"`
	Title    string `json:"title"`
	Serial   string `json:"serial,omitempty"`
	Address  string `json:"address,omitempty"`
	Hardware string `json:"hardware,omitempty"`
	Cluster  string `json:"cluster,omitempty"`
	Since    int64  `json:"since,omitempty"`
	// State is the name of the machine's state, or the reason of a finding.
	State string `json:"state"`
	Phase string `json:"phase,omitempty"`
	Role  string `json:"role,omitempty"`
	Node  string `json:"node,omitempty"`
	Talos string `json:"talos,omitempty"`
	// Kubernetes is the version that the machine was last seen to run.
	Kubernetes string `json:"kubernetes,omitempty"`
	// WaitsFor is approval, reboot or nothing.
	WaitsFor WaitsFor `json:"waitsFor,omitempty"`
	// NeedsUser is true if the state lasts until a user acts. Problem explains the state, and has the next step.
	NeedsUser bool   `json:"needsUser,omitempty"`
	Problem   string `json:"problem,omitempty"`
	// Finding is a short sentence about a problem that the search for machines has found.
	Finding string `json:"finding,omitempty"`
	// Operation is an upgrade, reboot, reset or replacement.
	Operation *Operation `json:"operation,omitempty"`
	// Offer is the form or button for the next step. MayAct is true if the user has the permission for it.
	Offer  Offer `json:"offer,omitempty"`
	MayAct bool  `json:"mayAct,omitempty"`

	// The rest is only for a machine that waits for approval.
	Disks     []Disk   `json:"disks,omitempty"`
	Declared  Declared `json:"declared"`
	Shared    string   `json:"shared,omitempty"`
	Renewal   bool     `json:"renewal,omitempty"`
	MayReject bool     `json:"mayReject,omitempty"`
}

// Declared has the fields of the approval form as the spec of a machine sets them.
type Declared struct {
	Role     string `json:"role,omitempty"`
	Hostname string `json:"hostname,omitempty"`
	// Disk is the path of the disk that spec.install selects. NoDisk is true if it selects none, or several.
	Disk           string `json:"disk,omitempty"`
	NoDisk         bool   `json:"noDisk,omitempty"`
	AcceptShared   bool   `json:"acceptShared,omitempty"`
	KeepUnverified bool   `json:"keepUnverified,omitempty"`
	HasFingerprint bool   `json:"hasFingerprint,omitempty"`
}

// DeclaredDisk returns the path of the one disk that spec.install selects, or "".
func DeclaredDisk(machine *talos.TalosMachine) string {
	return ptr.Deref(diskplan.Only(machine.Spec.Install, frontend.HardwareOf(machine).Disks), talos.MachineDisk{}).Path
}

// Disk is a disk on which an approver can install Talos.
type Disk struct {
	Path string `json:"path"`
	Text string `json:"text"`
	// HasTalos is true if the disk keeps its Talos, and is not erased.
	HasTalos bool `json:"hasTalos,omitempty"`
}

// WaitsFor is the action of a user that a machine needs.
type WaitsFor string

// What a machine waits for.
const (
	WaitsForApproval WaitsFor = "approval"
	WaitsForReboot   WaitsFor = "reboot"
)

// Offer is what the page offers for a machine.
type Offer string

// The offers. OfferApproveInstalled is an approval without choices, because the machine keeps its configuration.
const (
	OfferApprove           Offer = "approve"
	OfferApproveInstalled  Offer = "approveInstalled"
	OfferWithdrawRejection Offer = "withdrawRejection"
	OfferReboot            Offer = "reboot"
)

// IsInstalled reports whether another approval of a machine would install nothing.
func IsInstalled(machine *talos.TalosMachine) bool {
	return talos.KeepsConfiguration(machine) && !talos.HasLapsed(machine)
}

// offerFor returns the offer for the next step that the state of a machine names, or "".
func offerFor(machine *talos.TalosMachine, state machinestate.State) Offer {
	switch {
	case machine.Spec.Rejected != nil:
		return OfferWithdrawRejection
	case state.Need == machinestate.NeedsReboot:
		return OfferReboot
	case state.Need == machinestate.NeedsApproval:
		return OfferApprove
	case state.Reason == machinestate.ReasonNotApproved, state.Reason == talos.ConditionSharesHardware && IsInstalled(machine):
		return OfferApproveInstalled
	default:
		return ""
	}
}

// machineRows returns the machines that wait for approval, and then the others. The order does not depend on whether a machine has
// failed.
func machineRows(s *snapshot.Site) []MachineRow {
	rows := xslices.Map(slices.Sorted(maps.Keys(s.Machines)), func(name string) MachineRow { return machineRowOf(s, s.Machines[name]) })
	for _, name := range slices.Sorted(maps.Keys(s.TalosClusters)) {
		rows = withFindings(rows, s, s.TalosClusters[name])
	}
	rank := func(row MachineRow) int {
		if row.WaitsFor == WaitsForApproval {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(rows, func(x, y MachineRow) int { return cmp.Compare(rank(x), rank(y)) })
	return rows
}

func machineRowOf(s *snapshot.Site, machine *talos.TalosMachine) MachineRow {
	state := machinestate.Of(machine)
	row := MachineRow{
		Name:       machine.Name,
		Title:      machinename.Of(machine),
		Serial:     machine.Spec.Identity.Serial,
		Address:    machine.Spec.Endpoint,
		Hardware:   frontend.Product(machine),
		Cluster:    machine.Spec.ClusterRef.Name,
		Since:      milliseconds(state.Since),
		State:      state.Name(),
		Phase:      string(state.Phase),
		Role:       string(machine.Spec.Role),
		Node:       machine.Status.NodeName,
		Talos:      machine.Status.TalosVersion,
		Kubernetes: machine.Status.KubernetesVersion,
		NeedsUser:  state.Need != machinestate.NeedsNothing,
	}
	if operation := frontend.OperationOf(machine); operation != nil {
		row.Operation = operationOf(operation)
	}
	if state.FromOperation {
		row.State = row.Operation.State
	} else {
		row.Problem = messageOf(state.Message)
	}
	row.Offer = offerFor(machine, state)
	row.MayAct = row.Offer != "" && s.Permissions.Allow(access.Approve, machine.Name)
	switch row.Offer {
	case OfferReboot:
		row.WaitsFor = WaitsForReboot
		row.MayAct = s.Permissions.Allow(access.Reboot, machine.Name)
	case OfferWithdrawRejection:
		reason := prose.WithFullStop(machine.Spec.Rejected.Reason)
		row.Problem = "It was rejected: " + reason + " To approve it, withdraw the rejection first."
	case OfferApproveInstalled:
		row.Shared = prose.Sentence(frontend.SharedWith(machine))
	case OfferApprove:
		row.WaitsFor = WaitsForApproval
		row.Shared = prose.Sentence(frontend.SharedWith(machine))
		row.Renewal = talos.IsWiped(machine) || talos.HasLapsed(machine)
		for _, disk := range frontend.HardwareOf(machine).Disks {
			row.Disks = append(row.Disks, Disk{Path: disk.Path, Text: frontend.DescribeDisk(&disk), HasTalos: disk.System})
		}
		row.MayReject = !talos.SpecApproves(machine)
		disk := DeclaredDisk(machine)
		row.Declared = Declared{
			Role: row.Role, Hostname: frontend.Hostname(machine), Disk: disk, NoDisk: machine.Spec.Install != nil && disk == "",
			AcceptShared: machine.Spec.AcceptSharedHardware, KeepUnverified: machine.Spec.Trust.HasMode(talos.TrustUnverified),
			HasFingerprint: machine.Spec.Trust.HasMode(talos.TrustFingerprint),
		}
	}
	return row
}
