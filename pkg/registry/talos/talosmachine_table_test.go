package talos

import (
	"cmp"
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate/statetest"
)

// Req: A-08
func TestTableOfTalosMachines(t *testing.T) {
	seen := approvedBy("bo")
	seen.Status.Hardware = &talos.MachineHardware{
		Manufacturer: "Dell Inc.", Product: "OptiPlex", Fingerprint: onScreen,
		Disks: []talos.MachineDisk{{Path: "/dev/sda", SizeBytes: 500107862016}, {Path: "/dev/nvme0n1", SizeBytes: 1000204886016}},
	}
	for _, tc := range []struct {
		name    string
		machine *talos.TalosMachine
		want    []any
	}{
		{
			name: "approved machine with hardware", machine: seen,
			want: []any{
				uuid, "S1", "line2", "controlplane", "Approved", "<none>", "192.0.2.10", "S1", "Dell Inc. OptiPlex", "<none>",
				"true", "bo", "b4:45:06:aa:00:02",
				"/dev/sda(500G),/dev/nvme0n1(1000G)", "192.0.2.10", onScreen, "<none>", "<none>", "60m",
			},
		},
		{
			name: "running", machine: func() *talos.TalosMachine {
				machine := inPhase(approvedBy("bo"), talos.MachineRunning, true)
				machine.Status.NodeName = "control-1"
				machine.Status.TalosVersion = "v1.13.9"
				return machine
			}(),
			want: []any{
				uuid, "control-1", "line2", "controlplane", "Running", "<none>", "192.0.2.10", "S1", "<none>", "control-1",
				"true", "bo", "b4:45:06:aa:00:02",
				"<none>", "192.0.2.10", "<none>", "v1.13.9", "<none>", "60m",
			},
		},
		{
			name: "registered manually, without hardware",
			machine: func() *talos.TalosMachine {
				machine := pending()
				machine.Spec.Endpoint = ""
				machine.Spec.Identity.Serial = ""
				machine.Spec.Identity.MACAddresses = nil
				machine.Status = talos.TalosMachineStatus{Phase: talos.MachinePending}
				return machine
			}(),
			want: []any{
				uuid, uuid, "line2", "<none>", "Pending", "<none>", "<none>", "<none>", "<none>", "<none>", "false", "<none>", "<none>",
				"<none>", "<none>", "<none>", "<none>",
				"it waits for approval. Compare it with its console, then approve it with a role and an install disk", "60m",
			},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			table, err := newMachineTable(noon).ConvertToTable(context.Background(), tc.machine, nil)
			require.NoError(t, err)
			assert.Equal(t, tc.want, table.Rows[0].Cells)
		})
	}
}

// Req: A-08, T-18a, L-01
func TestTableShowsEachMachineState(t *testing.T) {
	for _, tc := range statetest.Cases() {
		table, err := newMachineTable(noon).ConvertToTable(context.Background(), tc.Machine, nil)
		require.NoError(t, err)
		cells := map[string]any{}
		for i, column := range table.ColumnDefinitions {
			cells[column.Name] = table.Rows[0].Cells[i]
		}
		assert.Equal(t, tc.Phase, cells["State"], tc.Name)
		if tc.Phase != "Rejected" {
			assert.Equal(t, cmp.Or(tc.Reason, "<none>"), cells["Reason"], tc.Name)
		}
		assert.Contains(t, cells["Message"], tc.NextStep, tc.Name)
	}
}

// Req: A-08
func TestReasonShowsRejectionInOneLine(t *testing.T) {
	for reason, want := range map[string]string{
		"not ours": "not ours",
		"it was taken\n\tout of the line that is\nto be scrapped in May": "it was taken out of the line that is to…",
	} {
		machine := rejected()
		machine.Spec.Rejected.Reason = reason
		assert.Equal(t, want, machineReason(machine))
	}
}
