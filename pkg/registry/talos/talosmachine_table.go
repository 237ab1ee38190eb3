package talos

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

type column = object.Column[*talos.TalosMachine]

// maxReason is the maximum length of a rejection's reason in the table.
const maxReason = 40

// newMachineTable defines the columns of kubectl get talosmachines. With -o wide, it shows
// all properties that an approver compares with the machine.
func newMachineTable(clock clock.PassiveClock) object.Table[*talos.TalosMachine] {
	return object.Table[*talos.TalosMachine]{
		Clock: clock,
		Columns: []column{
			{
				Name:        "Machine",
				Description: "Name of the machine in commands and messages.",
				Cell:        func(m *talos.TalosMachine) any { return machinename.Of(m) },
			},
			{
				Name:        "Cluster",
				Description: "Cluster that the machine belongs to.",
				Wide:        true,
				Cell:        func(m *talos.TalosMachine) any { return m.Spec.ClusterRef.Name },
			},
			{Name: "Role", Description: "controlplane or worker.", Cell: func(m *talos.TalosMachine) any { return string(m.Spec.Role) }},
			{
				Name:        "State",
				Description: "Progress of the machine.",
				Cell:        func(m *talos.TalosMachine) any { return string(machinestate.Of(m).Phase) },
			},
			{
				Name:        "Reason",
				Description: "Operation and step of the machine, what it waits for, its problem, or why it was rejected.",
				Cell:        func(m *talos.TalosMachine) any { return machineReason(m) },
			},
			{
				Name:        "Endpoint",
				Description: "Address to which configuration is sent.",
				Cell:        func(m *talos.TalosMachine) any { return m.Spec.Endpoint },
			},
			{
				Name:        "Serial",
				Description: "SMBIOS serial number.",
				Wide:        true,
				Cell:        func(m *talos.TalosMachine) any { return m.Spec.Identity.Serial },
			},
			{
				Name:        "Hardware",
				Description: "Manufacturer and product.",
				Wide:        true,
				Cell:        func(m *talos.TalosMachine) any { return product(m) },
			},
			{
				Name:        "Node",
				Description: "Node of the machine.",
				Wide:        true,
				Cell:        func(m *talos.TalosMachine) any { return m.Status.NodeName },
			},
			{
				Name:        "Approved",
				Description: "Whether the server may configure the machine.",
				Wide:        true,
				Cell:        func(m *talos.TalosMachine) any { return strconv.FormatBool(talos.IsApproved(m)) },
			},
			{
				Name:        "Approved By",
				Description: "Who approved the machine.",
				Wide:        true,
				Cell:        func(m *talos.TalosMachine) any { return approver(m) },
			},
			{
				Name:        "MACs",
				Description: "Permanent MAC addresses.",
				Wide:        true,
				Cell:        func(m *talos.TalosMachine) any { return strings.Join(m.Spec.Identity.MACAddresses, ",") },
			},
			{Name: "Disks", Description: "Disks of the machine.", Wide: true, Cell: func(m *talos.TalosMachine) any { return disks(m) }},
			{
				Name:        "Seen At",
				Description: "Address at which the machine last responded in maintenance mode.",
				Wide:        true,
				Cell:        func(m *talos.TalosMachine) any { return m.Status.ObservedEndpoint },
			},
			{
				Name:        "Fingerprint",
				Description: "Fingerprint of the maintenance-mode certificate.",
				Wide:        true,
				Cell:        func(m *talos.TalosMachine) any { return hardwareOf(m).Fingerprint },
			},
			{
				Name:        "Talos",
				Description: "Talos version that the machine runs.",
				Wide:        true,
				Cell:        func(m *talos.TalosMachine) any { return m.Status.TalosVersion },
			},
			{
				Name:        "Message",
				Description: "Explanation of the state, and the next step.",
				Wide:        true,
				Cell:        func(m *talos.TalosMachine) any { return machinestate.Of(m).Message },
			},
		},
	}
}

// machineReason returns the reason of the machine's state, or why it was rejected.
func machineReason(m *talos.TalosMachine) string {
	state := machinestate.Of(m)
	if state.Phase == talos.MachineRejected && m.Spec.Rejected != nil {
		return texts.ShortenRunes(strings.Join(strings.Fields(m.Spec.Rejected.Reason), " "), maxReason)
	}
	return state.Reason
}

func product(m *talos.TalosMachine) string {
	return strings.TrimSpace(hardwareOf(m).Manufacturer + " " + hardwareOf(m).Product)
}

func approver(m *talos.TalosMachine) string {
	return ptr.Deref(m.Status.Approval, talos.MachineApproval{}).User
}

func disks(m *talos.TalosMachine) string {
	describe := func(disk talos.MachineDisk) string { return fmt.Sprintf("%s(%dG)", disk.Path, disk.SizeBytes/1e9) }
	return strings.Join(xslices.Map(hardwareOf(m).Disks, describe), ",")
}

func hardwareOf(m *talos.TalosMachine) talos.MachineHardware {
	return ptr.Deref(m.Status.Hardware, talos.MachineHardware{})
}
