package talos

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/registry/rest"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: T-18. Talos is installed only on the disk that the approver saw.
func TestApprovalRecordsInstallDisk(t *testing.T) {
	small := talos.MachineDisk{Path: "/dev/sda", SizeBytes: 500e9, Model: "SAMSUNG", Serial: "D1", WWID: "eui.1", Transport: "sata"}
	large := talos.MachineDisk{Path: "/dev/nvme0n1", SizeBytes: 2000e9, Model: "WD", Serial: "D2", Transport: "nvme", BusPath: "/pci0"}
	for _, tc := range []struct {
		name    string
		disks   []talos.MachineDisk
		install *talos.MachineInstall
		want    *talos.MachineDisk
	}{
		{"disk path", []talos.MachineDisk{small, large}, &talos.MachineInstall{Disk: "/dev/nvme0n1"}, &large},
		{"disk capacity", []talos.MachineDisk{small, large}, &talos.MachineInstall{DiskSelector: &talos.DiskSelector{Capacity: "< 1TB"}},
			&small},
		{"disk type", []talos.MachineDisk{small, large},
			&talos.MachineInstall{DiskSelector: &talos.DiskSelector{Type: talos.DiskTypeNVMe}}, &large},
		{"two matching disks", []talos.MachineDisk{small, large},
			&talos.MachineInstall{DiskSelector: &talos.DiskSelector{Type: talos.DiskTypeSSD}}, nil},
		{"no matching disk", []talos.MachineDisk{small}, &talos.MachineInstall{Disk: "/dev/sdz"}, nil},
		{"no known disks", nil, &talos.MachineInstall{Disk: "/dev/sda"}, nil},
		{"no install disk", []talos.MachineDisk{small}, nil, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for path, strategy := range map[string]rest.RESTUpdateStrategy{
				"": newMainStrategy(scheme(), noon), "approval": newApproval(scheme(), noon),
			} {
				stored := pending()
				stored.Status.Hardware = &talos.MachineHardware{Disks: tc.disks}
				machine := stored.DeepCopy()
				// The hardware in the client's object must be ignored.
				machine.Status.Hardware = &talos.MachineHardware{Disks: []talos.MachineDisk{{Path: "/dev/sdz", Transport: "forged"}}}
				machine.Spec.Approved = new(true)
				machine.Spec.Install = tc.install
				machine.Spec.AcceptSharedHardware = true
				strategy.PrepareForUpdate(as("ada", "update", path), machine, stored)

				approval := machine.Status.Approval
				require.NotNil(t, approval, "/%s", path)
				require.Equal(t, tc.want, approval.InstallDisk, "/%s", path)
				require.True(t, approval.SharedHardware, "/%s", path)
				if disk := approval.InstallDisk; disk != nil {
					disk.Path = "/dev/changed"
					assert.Equal(t, tc.disks, stored.Status.Hardware.Disks, "/%s: the approval shares memory with the hardware", path)
					assert.Equal(t, tc.disks, machine.Status.Hardware.Disks, "/%s", path)
				}
			}
		})
	}
	// Another install disk of an approved machine is recorded too.
	stored := approvedBy("bo")
	stored.Status.Hardware = &talos.MachineHardware{Disks: []talos.MachineDisk{small, large}}
	stored.Status.Approval.InstallDisk = &small
	machine := stored.DeepCopy()
	machine.Spec.Install = &talos.MachineInstall{Disk: large.Path}
	newApproval(scheme(), noon).PrepareForUpdate(as("ada", "update", "approval"), machine, stored)
	assert.Equal(t, &large, machine.Status.Approval.InstallDisk)
	// New configuration patches also change the approver. Only the main resource can write them.
	stored = approvedBy("bo")
	machine = stored.DeepCopy()
	machine.Spec.ConfigPatches = []talos.ConfigPatch{{Inline: "machine: {}"}}
	newMainStrategy(scheme(), noon).PrepareForUpdate(as("ada", "update", ""), machine, stored)
	assert.Equal(t, "ada", machine.Status.Approval.User)
	// A new machine has not reported its hardware.
	machine = approvedBy("mallory")
	machine.Status.Hardware = &talos.MachineHardware{Disks: []talos.MachineDisk{small}}
	newMainStrategy(scheme(), noon).PrepareForCreate(as("ada", "create", ""), machine)
	require.NotNil(t, machine.Status.Approval, "a new machine's approval")
	assert.Nil(t, machine.Status.Approval.InstallDisk, "a new machine's approval")
}

// withHash returns the context of a write to the approval subresource that has the hash of a review.
func withHash(ctx context.Context) context.Context {
	return (&reviewCheck{toApproval: true, sent: &talos.MachineReview{Hash: "verified"}}).attachTo(ctx)
}

// Req: T-20, L-13. Since the last approval, the machine has restarted with another medium, and with its data disk at the approved path.
func TestApprovalKeepsWhatItsApproverDidNotChoose(t *testing.T) {
	approvedDisk := talos.MachineDisk{Path: "/dev/sda", Serial: "system"}
	data := talos.MachineDisk{Path: "/dev/sda", Serial: "data"}
	spare := talos.MachineDisk{Path: "/dev/sdb", Serial: "spare"}
	approvedMedium := &talos.BootMedium{TalosVersion: "v1.13.9"}
	booted := &talos.BootMedium{TalosVersion: "v1.14.1"}

	type write struct {
		edit     func(*talos.TalosMachineSpec)
		reviewed bool
	}
	install := func(path string) write {
		return write{edit: func(spec *talos.TalosMachineSpec) { spec.Install = &talos.MachineInstall{Disk: path} }}
	}
	approveWith := func(path string) write {
		return write{edit: func(spec *talos.TalosMachineSpec) { spec.Approved = new(true); install(path).edit(spec) }}
	}
	approve := write{edit: func(spec *talos.TalosMachineSpec) { spec.Approved = new(true) }}
	withdraw := write{edit: func(spec *talos.TalosMachineSpec) { spec.Approved = new(false) }}
	review := write{edit: approve.edit, reviewed: true}
	fingerprint := write{edit: func(spec *talos.TalosMachineSpec) { spec.Trust = talos.NewFingerprintTrust("new") }}
	wipe := write{edit: func(spec *talos.TalosMachineSpec) { spec.Install.Wipe = true }}

	for _, tc := range []struct {
		name   string
		lost   bool
		writes []write
		disk   *talos.MachineDisk
		medium *talos.BootMedium
	}{
		{name: "new fingerprint", writes: []write{fingerprint}, disk: &approvedDisk, medium: approvedMedium},
		{name: "wipe", writes: []write{wipe}, disk: &approvedDisk, medium: approvedMedium},
		{name: "withdrawn twice and approved", writes: []write{withdraw, withdraw, approve}, disk: &approvedDisk, medium: approvedMedium},
		{name: "editor's disk", writes: []write{withdraw, install("/dev/sdb"), approve}, disk: &approvedDisk, medium: approvedMedium},
		{
			name: "manifest reverts the editor's disk", writes: []write{withdraw, install("/dev/sdb"), approveWith("/dev/sda")},
			disk: &approvedDisk, medium: approvedMedium,
		},
		{name: "another path", writes: []write{install("/dev/sdb")}, disk: &spare, medium: approvedMedium},
		{
			name: "manifest reverts the approver's disk", writes: []write{install("/dev/sdb"), fingerprint, install("/dev/sda")},
			disk: &approvedDisk, medium: approvedMedium,
		},
		{
			name:   "manifest reverts the reviewed disk",
			writes: []write{{edit: install("/dev/sdb").edit, reviewed: true}, install("/dev/sda")}, disk: &approvedDisk, medium: booted,
		},
		{name: "another path after a withdrawal", writes: []write{withdraw, approveWith("/dev/sdb")}, disk: &spare, medium: approvedMedium},
		{name: "another path without a disk", writes: []write{install("/dev/sdz")}, medium: approvedMedium},
		{name: "review", writes: []write{review}, disk: &data, medium: booted},
		{name: "review after a withdrawal", writes: []write{withdraw, review}, disk: &data, medium: booted},
		{name: "review that shows no disk", lost: true, writes: []write{review}, disk: &approvedDisk, medium: booted},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for path, strategy := range map[string]rest.RESTUpdateStrategy{
				"": newMainStrategy(scheme(), noon), "approval": newApproval(scheme(), noon),
			} {
				machine := approvedBy("bo")
				install("/dev/sda").edit(&machine.Spec)
				machine.Status.Approval.Install = machine.Spec.Install.DeepCopy()
				machine.Status.Approval.InstallDisk = &approvedDisk
				machine.Status.Approval.BootMedium = approvedMedium
				machine.Status.Hardware = &talos.MachineHardware{Disks: []talos.MachineDisk{data, spare}, BootMedium: booted}
				if tc.lost {
					machine.Status.Hardware.Disks = []talos.MachineDisk{spare}
				}
				for _, write := range tc.writes {
					stored := machine.DeepCopy()
					write.edit(&machine.Spec)
					// Clients cannot write the record.
					machine.Status.Approval = &talos.MachineApproval{InstallDisk: &talos.MachineDisk{Serial: "forged"}}
					ctx := as("ada", "update", path)
					if write.reviewed {
						ctx = withHash(ctx)
					}
					strategy.PrepareForUpdate(ctx, machine, stored)
				}
				approval := machine.Status.Approval
				assert.Equal(t, "ada", approval.User, "/%s", path)
				assert.Equal(t, tc.disk, approval.InstallDisk, "/%s", path)
				assert.Equal(t, tc.medium, approval.BootMedium, "/%s", path)
			}
		})
	}
}

// Req: T-20
func TestFirstMatchingDiskIsRecorded(t *testing.T) {
	machine := approvedBy("bo")
	machine.Spec.Install = &talos.MachineInstall{Disk: "/dev/sda"}
	first := talos.MachineDisk{Path: "/dev/sda", Serial: "first"}
	for _, disk := range []talos.MachineDisk{{Path: "/dev/sdb"}, first, {Path: "/dev/sda", Serial: "second"}} {
		stored := machine.DeepCopy()
		machine.Status.Hardware = &talos.MachineHardware{Disks: []talos.MachineDisk{disk}}
		newStatusOnly(scheme()).PrepareForUpdate(as("server", "update", "status"), machine, stored)
	}
	assert.Equal(t, &first, machine.Status.Approval.InstallDisk)
}

// Req: T-06, T-13, T-18a. A machine that came back in maintenance mode is configured again only by an approval with a hash.
func TestReapprovalAfterMaintenanceResetsConfiguration(t *testing.T) {
	conditions := func(back metav1.ConditionStatus) []metav1.Condition {
		return []metav1.Condition{
			{Type: "Rendered", Status: "True"}, {Type: "BackInMaintenance", Status: back}, {Type: "Ready", Status: "Unknown"},
			{Type: "UpToDate", Status: "False"}, {Type: "Drifted", Status: "False"}, {Type: "RebootRequired", Status: "True"},
			{Type: "SharesHardware", Status: "False"},
		}
	}
	installed := func(machine *talos.TalosMachine, back metav1.ConditionStatus) *talos.TalosMachine {
		machine = inPhase(machine, talos.MachineRunning, true)
		machine.Status.ConfigHash = "h1"
		machine.Status.TalosVersion = "v1.13.9"
		machine.Status.NodeName = "n1"
		machine.Status.Conditions = conditions(back)
		machine.Status.SourceHash = "s1"
		machine.Status.PendingConfigHash = "h2"
		machine.Status.Drift = "d1"
		machine.Status.Trial = &talos.ConfigTrial{}
		machine.Status.Rollback = &talos.ConfigRollback{}
		machine.Status.KubernetesVersion = "v1.36.2"
		machine.Status.Components = &talos.KubernetesComponents{Kubelet: "v1.36.2"}
		machine.Status.ClusterNetwork = &talos.ClusterNetwork{}
		machine.Status.Blockers = []talos.Blocker{{Reason: talos.ReasonUnreachable}}
		machine.Status.Warnings = []talos.Blocker{{Reason: talos.ReasonUnitMoves}}
		return machine
	}
	unapproved := func(back metav1.ConditionStatus) *talos.TalosMachine {
		machine := installed(approvedBy("bo"), back)
		machine.Spec.Approved = new(false)
		machine.Status.Approval = nil
		return machine
	}
	for _, tc := range []struct {
		name    string
		stored  *talos.TalosMachine
		approve bool
		hash    bool
		renewed bool
	}{
		{"hash after a withdrawal", unapproved("True"), true, true, true},
		{"hash without a withdrawal", installed(approvedBy("bo"), "True"), true, true, true},
		{"no hash after a withdrawal", unapproved("True"), true, false, false},
		{"hash without maintenance", unapproved("False"), true, true, false},
		{"unchanged approval", installed(approvedBy("bo"), "True"), true, false, false},
		{"withdrawal of the approval", installed(approvedBy("bo"), "True"), false, true, false},
		{"unchanged withdrawal", unapproved("True"), false, false, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for path, strategy := range map[string]rest.RESTUpdateStrategy{
				"": newMainStrategy(scheme(), noon), "approval": newApproval(scheme(), noon),
			} {
				stored := tc.stored.DeepCopy()
				machine := tc.stored.DeepCopy()
				machine.Spec.Approved = new(tc.approve)
				// Clients cannot write conditions.
				machine.Status.Conditions = conditions("True")
				ctx := as("ada", "update", path)
				if tc.hash {
					ctx = withHash(ctx)
				}
				strategy.PrepareForUpdate(ctx, machine, stored)

				want := tc.stored.DeepCopy().Status
				want.Approval = machine.Status.Approval
				if tc.renewed {
					want = talos.TalosMachineStatus{
						Phase: talos.MachineApproved, Approval: want.Approval,
						ObservedEndpoint: want.ObservedEndpoint, TalosVersion: want.TalosVersion,
					}
					want.Conditions = []metav1.Condition{{Type: "Rendered", Status: "True"}, {Type: "SharesHardware", Status: "False"}}
				}
				// Conditions and findings that no controller updates any longer are removed.
				if talos.IsApproved(tc.stored) && !tc.approve {
					want.PreviousApproval = tc.stored.Status.Approval
					want.PendingConfigHash = ""
					want.Drift = ""
					want.Blockers = nil
					want.Conditions = []metav1.Condition{
						{Type: "Rendered", Status: "True"}, {Type: "BackInMaintenance", Status: "True"},
						{Type: "SharesHardware", Status: "False"},
					}
				}
				// Clients do not have to wait, because no controller processes the machine.
				if !tc.approve {
					want.ObservedGeneration = machine.Generation
					meta.RemoveStatusCondition(&want.Conditions, "Ready")
				}
				assert.Equal(t, want, machine.Status, "/%s", path)
				assert.Equal(t, tc.approve, machine.Status.Approval != nil, "/%s", path)
				assert.Equal(t, tc.stored, stored, "/%s: the stored machine was changed", path)
			}
		})
	}
}

// Req: A-02, T-13, T-20
func TestOnlyApprovalWithHashEndsLapse(t *testing.T) {
	approve := func(m *talos.TalosMachine) { m.Spec.Approved = new(true) }
	for _, tc := range []struct {
		name  string
		edit  func(*talos.TalosMachine)
		hash  bool
		phase talos.MachinePhase
	}{
		{name: "approval with a hash", edit: approve, hash: true, phase: talos.MachineApproved},
		{name: "approval without a hash", edit: approve, phase: talos.MachinePending},
		{name: "hash without an approval", edit: func(*talos.TalosMachine) {}, hash: true, phase: talos.MachinePending},
		{
			name: "rejection", edit: func(m *talos.TalosMachine) { m.Spec.Rejected = &talos.MachineRejection{Reason: "scrapped"} },
			phase: talos.MachineRejected,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for path, strategy := range map[string]rest.RESTUpdateStrategy{
				"": newMainStrategy(scheme(), noon), "approval": newApproval(scheme(), noon), "status": newStatusOnly(scheme()),
			} {
				stored := pending()
				stored.Status.Conditions = []metav1.Condition{{Type: "ApprovalLapsed", Status: "True", Reason: "Erased"}}
				machine := stored.DeepCopy()
				machine.Status.Conditions = nil
				tc.edit(machine)
				ctx := as("ada", "update", path)
				if tc.hash {
					ctx = withHash(ctx)
				}
				strategy.PrepareForUpdate(ctx, machine, stored)
				if path == "status" {
					assert.True(t, talos.HasLapsed(machine), "/status")
					continue
				}
				renewed := tc.phase == talos.MachineApproved
				assert.Equal(t, tc.phase, machine.Status.Phase, "/%s", path)
				assert.Equal(t, !renewed, talos.HasLapsed(machine), "/%s", path)
				assert.Equal(t, renewed, machine.Status.Approval != nil, "/%s", path)
			}
		})
	}
}

// Req: T-20
func TestWithdrawnLapseLeavesNoFieldManager(t *testing.T) {
	manifest := metav1.ManagedFieldsEntry{Manager: "kubectl"}
	withdrawal := metav1.ManagedFieldsEntry{Manager: "server", Subresource: "approval"}
	for lapsed, want := range map[metav1.ConditionStatus][]metav1.ManagedFieldsEntry{"True": {manifest}, "False": {manifest, withdrawal}} {
		stored := approvedBy("bo")
		stored.Status.Conditions = []metav1.Condition{{Type: talos.ConditionApprovalLapsed, Status: lapsed}}
		machine := stored.DeepCopy()
		machine.Spec.Approved = new(false)
		machine.ManagedFields = []metav1.ManagedFieldsEntry{manifest, withdrawal}
		newApproval(scheme(), noon).PrepareForUpdate(as("server", "update", "approval"), machine, stored)
		assert.Equal(t, want, machine.ManagedFields, "lapsed: %s", lapsed)
	}
}
