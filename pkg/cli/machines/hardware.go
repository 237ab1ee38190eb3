package machines

import (
	"fmt"
	"io"
	"strings"
	"time"

	"k8s.io/cli-runtime/pkg/printers"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/talos/installdisk"
)

// printHardware prints what an approver compares and chooses from. It marks the disks that install selects.
func printHardware(out io.Writer, machine *v1alpha1.TalosMachine, install *v1alpha1.MachineInstall, now time.Time) {
	printIdentity(out, machine, now)
	printLinks(out, hardwareOf(machine).Links)
	printDisks(out, hardwareOf(machine).Disks, install)
}

func hardwareOf(machine *v1alpha1.TalosMachine) *v1alpha1.MachineHardware {
	if machine.Status.Hardware == nil {
		return &v1alpha1.MachineHardware{}
	}
	return machine.Status.Hardware
}

// printIdentity prints identity and state of the machine.
func printIdentity(out io.Writer, machine *v1alpha1.TalosMachine, now time.Time) {
	spec := &machine.Spec
	status := &machine.Status
	hardware := hardwareOf(machine)
	table := printers.GetNewTabWriter(out)
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(table, "%s:\t%s\n", name, value)
		}
	}
	line("Machine", terminal.Clean(machine.Name))
	line("Namespace", machine.Namespace)
	line("Cluster", terminal.Clean(spec.ClusterRef.Name))
	line("Approval", describeApproval(machine, now))
	if status.Phase != "" && status.Phase != v1alpha1.MachinePending {
		line("Phase", terminal.Clean(string(status.Phase)))
	}
	if status.NodeName != "" {
		line("Node", terminal.Clean(status.NodeName))
	}
	line("Address", describeAddress(machine))
	line("Manufacturer", terminal.Clean(hardware.Manufacturer))
	line("Product", terminal.Clean(hardware.Product))
	line("Serial", terminal.Clean(spec.Identity.Serial))
	line("MACs", terminal.Clean(strings.Join(spec.Identity.MACAddresses, ", ")))
	fingerprint := terminal.Clean(hardware.Fingerprint)
	if hardware.Fingerprint != "" {
		fingerprint += "  (read over the network: compare it with the machine's console)"
	}
	line("Fingerprint", fingerprint)
	if !machine.CreationTimestamp.IsZero() {
		line("First seen", terminal.Age(now, machine.CreationTimestamp)+" ago")
	}
	_ = table.Flush()
}

func describeApproval(machine *v1alpha1.TalosMachine, now time.Time) string {
	spec := &machine.Spec
	switch given := machine.Status.Approval; {
	case spec.Rejected != nil:
		return "rejected: " + terminal.Clean(spec.Rejected.Reason)
	case !v1alpha1.IsApproved(machine) && v1alpha1.IsConfigured(machine):
		return "none: the machine keeps its configuration and gets no changes"
	case !v1alpha1.IsApproved(machine):
		return "none: the machine waits and is unchanged"
	case given == nil:
		return "approved as " + terminal.Clean(string(spec.Role))
	default:
		return fmt.Sprintf("approved as %s by %s, %s ago",
			terminal.Clean(string(spec.Role)), terminal.Clean(given.User), terminal.Age(now, given.ApprovedAt))
	}
}

func describeAddress(machine *v1alpha1.TalosMachine) string {
	endpoint := machine.Spec.Endpoint
	observed := machine.Status.ObservedEndpoint
	if observed == "" || observed == endpoint {
		return terminal.Clean(endpoint)
	}
	return fmt.Sprintf("%s  (last answered at %s)", terminal.Clean(endpoint), terminal.Clean(observed))
}

func printLinks(out io.Writer, links []v1alpha1.MachineLink) {
	if len(links) == 0 {
		return
	}
	fmt.Fprint(out, "\nLinks:\n")
	table := printers.GetNewTabWriter(out)
	fmt.Fprint(table, "  NAME\tMAC\tCABLE\tDRIVER\n")
	for _, link := range links {
		cable := "no"
		if link.Up {
			cable = "yes"
		}
		fmt.Fprintf(table, "  %s\t%s\t%s\t%s\n",
			terminal.Clean(link.Name), terminal.Clean(link.PermanentMAC), cable, terminal.Clean(link.Driver))
	}
	_ = table.Flush()
}

func printDisks(out io.Writer, disks []v1alpha1.MachineDisk, install *v1alpha1.MachineInstall) {
	if len(disks) == 0 {
		fmt.Fprint(out, "\nDisks: unknown. The machine checks the install disk when it is configured.\n")
		return
	}
	picked := installdisk.Choose(install, disks)
	fmt.Fprint(out, "\nDisks (* is where Talos would be installed):\n")
	table := printers.GetNewTabWriter(out)
	fmt.Fprint(table, "    PATH\tSIZE\tTYPE\tMODEL\tSERIAL\n")
	for i, disk := range disks {
		mark := " "
		switch {
		case picked.Chosen[i] && picked.Count > 1:
			mark = "?"
		case picked.Chosen[i]:
			mark = "*"
		}
		fmt.Fprintf(table, "  %s %s\t%s\t%s\t%s\t%s\n",
			mark, terminal.Clean(disk.Path), size(disk.SizeBytes), diskType(disk), terminal.Clean(disk.Model), terminal.Clean(disk.Serial))
	}
	_ = table.Flush()
	if system := installdisk.System(disks); system != nil {
		fmt.Fprintf(out, "Talos is already installed on %s.\n", terminal.Clean(system.Path))
	}
}
