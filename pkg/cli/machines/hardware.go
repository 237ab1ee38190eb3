package machines

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/diskplan"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
)

// printHardware prints what an approver compares and chooses from. It marks the disks that install selects.
func printHardware(out io.Writer, machine *v1alpha1.TalosMachine, install *v1alpha1.MachineInstall, now time.Time) {
	printIdentity(out, machine, now)
	printLinks(out, frontend.HardwareOf(machine).Links)
	printDisks(out, frontend.HardwareOf(machine).Disks, install)
}

// printIdentity prints identity and state of the machine.
func printIdentity(out io.Writer, machine *v1alpha1.TalosMachine, now time.Time) {
	spec := &machine.Spec
	status := &machine.Status
	hardware := frontend.HardwareOf(machine)
	table := terminal.NewDetails()
	line := func(name, value string) {
		if value != "" {
			table.Add(terminal.Cells(name+":", value)...)
		}
	}
	line("Machine", machinename.Of(machine))
	line("UUID", machine.Name)
	line("Namespace", machine.Namespace)
	line("Cluster", spec.ClusterRef.Name)
	line("Approval", describeApproval(machine, now))
	if state := machinestate.Of(machine); state.Name() != string(v1alpha1.MachinePending) {
		line("State", state.Name())
	}
	line("Node", status.NodeName)
	line("Endpoint", describeAddress(machine))
	line("Manufacturer", hardware.Manufacturer)
	line("Product", hardware.Product)
	line("Serial", spec.Identity.Serial)
	line("MACs", strings.Join(spec.Identity.MACAddresses, ", "))
	line("Fingerprint", hardware.Fingerprint)
	if hardware.Fingerprint != "" {
		table.Add(terminal.Cells("", "(read over the network: compare it with the machine's console)")...)
	}
	if !machine.CreationTimestamp.IsZero() {
		line("First seen", terminal.Age(now, machine.CreationTimestamp)+" ago")
	}
	table.Print(out)
}

func describeApproval(machine *v1alpha1.TalosMachine, now time.Time) string {
	spec := &machine.Spec
	switch given := machine.Status.Approval; {
	case spec.Rejected != nil:
		return "rejected: " + frontend.Clean(spec.Rejected.Reason)
	case !v1alpha1.IsApproved(machine) && v1alpha1.IsConfigured(machine):
		return "none: the machine keeps its configuration and gets no changes"
	case !v1alpha1.IsApproved(machine):
		return "none: the machine waits and is unchanged"
	case given == nil:
		return "approved as " + frontend.Clean(string(spec.Role))
	default:
		return fmt.Sprintf("approved as %s by %s, %s ago",
			frontend.Clean(string(spec.Role)), frontend.Clean(given.User), terminal.Age(now, given.ApprovedAt))
	}
}

func describeAddress(machine *v1alpha1.TalosMachine) string {
	endpoint := machine.Spec.Endpoint
	observed := machine.Status.ObservedEndpoint
	if observed == "" || observed == endpoint {
		return frontend.Clean(endpoint)
	}
	return fmt.Sprintf("%s  (last seen at %s)", frontend.Clean(endpoint), frontend.Clean(observed))
}

func printLinks(out io.Writer, links []v1alpha1.MachineLink) {
	if len(links) == 0 {
		return
	}
	fmt.Fprint(out, "\nLinks:\n")
	table := &terminal.Table{Header: terminal.Columns("  NAME", "MAC", "CABLE", "DRIVER")}
	for _, link := range links {
		cable := "no"
		if link.Up {
			cable = "yes"
		}
		table.Add(terminal.Cells("  "+link.Name, link.PermanentMAC, cable, link.Driver)...)
	}
	table.Print(out)
}

func printDisks(out io.Writer, disks []v1alpha1.MachineDisk, install *v1alpha1.MachineInstall) {
	if len(disks) == 0 {
		fmt.Fprint(out, "\nDisks: unknown. The machine checks the install disk when it is configured.\n")
		return
	}
	plan := diskplan.Of(install, disks, nil)
	fmt.Fprint(out, "\nDisks (* is where Talos would be installed):\n")
	table := &terminal.Table{Header: terminal.Columns("    PATH", "SIZE", "TYPE", "MODEL", "SELECTOR")}
	for _, disk := range disks {
		mark := "?"
		switch {
		case !slices.Contains(plan.Install.Matches, disk):
			mark = " "
		case plan.Install.Disk() != nil:
			mark = "*"
		}
		table.Add(terminal.Cells(
			"  "+mark+" "+disk.Path, frontend.DiskSize(disk.SizeBytes), diskType(disk), disk.Model, selectorOf(disk, disks))...)
	}
	table.Print(out)
	if plan.System != nil {
		fmt.Fprintf(out, "Talos is already installed on %s.\n", frontend.Clean(plan.System.Path))
	}
}
