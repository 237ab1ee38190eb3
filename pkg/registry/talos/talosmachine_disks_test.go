package talos

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/warning"
	clocktesting "k8s.io/utils/clock/testing"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/review"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// realReviewer reviews a machine without its cluster.
type realReviewer struct{}

func (realReviewer) Review(_ context.Context, machine *talos.TalosMachine) (*talos.MachineReview, error) {
	result := review.Of(render.Input{Machine: machine})
	isAboutCluster := func(w talos.ReviewWarning) bool { return w.Reason == talos.ReasonClusterNotFound }
	result.Warnings = slices.DeleteFunc(result.Warnings, isAboutCluster)
	return result, nil
}

// Req: T-20, T-22
func TestWarningsNameEachDiskThatMayBeErased(t *testing.T) {
	type machine = *talos.TalosMachine
	type steps = []func(machine)
	approve := func(m machine) { m.Spec.Approved = new(true) }
	record := func(m machine) { m.Status.Approval = approvalOf(t.Context(), noon, m) }
	run := func(m machine) { m.Status.Configuration = &talos.MachineConfiguration{AppliedAt: &metav1.Time{}} }
	withdraw := func(m machine) {
		m.Spec.Approved = new(false)
		m.Status.PreviousApproval = m.Status.Approval
		m.Status.Approval = nil
	}
	erase := func(m machine) {
		m.Status.Hardware.Disks[0].System = true
		m.Status.Conditions = []metav1.Condition{{Type: talos.ConditionApprovalLapsed, Status: "True", Message: "it was erased"}}
	}
	swapPaths := func(m machine) {
		m.Status.Hardware.Disks[0].Path = "/dev/sdb"
		m.Status.Hardware.Disks[1].Path = "/dev/sda"
	}
	addDisk := func(like int, wwid string) func(machine) {
		return func(m machine) {
			disk := m.Status.Hardware.Disks[like]
			disk.Path = "/dev/sdc"
			disk.WWID = wwid
			m.Status.Hardware.Disks = append(m.Status.Hardware.Disks, disk)
		}
	}
	addRole := func(m machine) {
		m.Spec.DiskRoles = []talos.DiskRole{{Role: "history", DiskSelector: talos.DiskSelector{Type: talos.DiskTypeHDD}}}
	}
	block := func(m machine) {
		m.Status.Conditions = []metav1.Condition{{Type: talos.ConditionUpToDate, Status: "False"}}
	}
	seemWiped := func(m machine) {
		m.Status.Conditions = []metav1.Condition{{Type: talos.ConditionBackInMaintenance, Status: "True"}}
	}
	rename := func(m machine) { m.Spec.Network = &talos.MachineNetwork{Hostname: "mixer-1"} }
	trust := func(mode talos.TrustMode) func(machine) {
		return func(m machine) { m.Spec.Trust = &talos.MachineTrust{Mode: mode} }
	}
	promote := func(m machine) { m.Spec.Role = talos.RoleControlPlane }
	for name, tc := range map[string]struct {
		stored, write steps
		dryRun        []string
		// erases and mayErase are the WWIDs of the disks that the warnings name for the installation and for the role.
		erases, mayErase string
	}{
		"role of an editor": {stored: steps{addRole}, write: steps{approve}, erases: "small", mayErase: "large"},
		"role with two disks": {
			stored: steps{addRole, addDisk(1, "empty")}, write: steps{approve}, erases: "small", mayErase: "large",
		},
		"role on unknown disks":     {stored: steps{addRole, func(m machine) { m.Status.Hardware = nil }}, write: steps{approve}},
		"role of an adoption":       {stored: steps{addRole, trust(talos.TrustAdopt)}, write: steps{approve}, mayErase: "large"},
		"role of a running machine": {stored: steps{approve, record, run}, write: steps{addRole}, mayErase: "large"},
		"role that a machine has":   {stored: steps{addRole, approve, record, run}, write: steps{rename}},
		"role that is not sent yet": {stored: steps{addRole, approve, record, run, block}, write: steps{rename}, mayErase: "large"},
		"role of a wiped machine":   {stored: steps{approve, record, run, seemWiped}, write: steps{addRole}, mayErase: "large"},
		"role during a withdrawal":  {stored: steps{approve, record, run, withdraw, addRole}, write: steps{approve}, mayErase: "large"},
		"dry run after an erase": {
			stored: steps{addRole, approve, record, withdraw, erase}, write: steps{approve}, dryRun: dryRun, mayErase: "large",
		},
		"write after a swap": {stored: steps{approve, record, swapPaths}, write: steps{addRole}, erases: "small", mayErase: "large"},
		"dry run after a swap": {
			stored: steps{approve, record, swapPaths}, write: steps{addRole}, dryRun: dryRun, erases: "large", mayErase: "small",
		},
		"dry run after a withdrawal and a swap": {
			stored: steps{approve, record, withdraw, swapPaths}, write: steps{approve}, dryRun: dryRun, erases: "large",
		},
		"dry run without a change": {stored: steps{approve, record}, dryRun: dryRun, erases: "small"},
		"twins":                    {stored: steps{addDisk(0, "small")}, write: steps{approve}, erases: "small"},
		"unverified control plane": {
			stored: steps{promote, trust(talos.TrustUnverified), approve, record, withdraw}, write: steps{approve}, erases: "small",
		},
	} {
		t.Run(name, func(t *testing.T) {
			stored := reviewedWorker(false, "1")
			stored.Status.Hardware = &talos.MachineHardware{Disks: []talos.MachineDisk{
				{Path: "/dev/sda", SizeBytes: 120e9, WWID: "small", Transport: "sata", Rotational: true},
				{Path: "/dev/sdb", SizeBytes: 4e12, WWID: "large", Transport: "sata", Rotational: true},
			}}
			for _, step := range tc.stored {
				step(stored)
			}
			sent := stored.DeepCopy()
			for _, step := range tc.write {
				step(sent)
			}

			group := object.NewGroup(scheme(), reviewedStore{machine: stored}, clocktesting.NewFakeClock(now))
			require.NoError(t, InstallMachines(group, MachineDependencies{Reviewer: realReviewer{}}))
			var got approvalWarnings
			ctx := warning.WithWarningRecorder(genericapirequest.WithNamespace(as("ada", "update", ""), "site-a"), &got)
			_, _, err := group.Served["talosmachines/approval"].(rest.Updater).Update(ctx, uuid, rest.DefaultUpdatedObjectInfo(sent),
				rest.ValidateAllObjectFunc, rest.ValidateAllObjectUpdateFunc, false, &metav1.UpdateOptions{DryRun: tc.dryRun})
			require.NoError(t, err)

			text := strings.Join(got, "\n")
			golden.Record(t, text)
			assert.Equal(t, tc.erases, wwidAfter("and erases /", text))
			assert.Equal(t, tc.mayErase, wwidAfter("may erase /", text))
		})
	}
}

// wwidAfter returns the first WWID that follows a phrase, or "".
func wwidAfter(phrase, text string) string {
	_, text, _ = strings.Cut(text, phrase)
	_, text, _ = strings.Cut(text, `WWID "`)
	wwid, _, _ := strings.Cut(text, `"`)
	return wwid
}
