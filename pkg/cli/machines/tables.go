package machines

import (
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
)

// machineTable returns a table with a row for each machine in shown. It needs all machines to choose names that are not ambiguous.
func machineTable(shown []*v1alpha1.TalosMachine, all []v1alpha1.TalosMachine, now time.Time, namespaces, wide bool) *terminal.Table {
	table := &terminal.Table{Wide: wide}
	if namespaces {
		table.Header = terminal.Columns("NAMESPACE")
	}
	table.Header = slices.Concat(table.Header, terminal.Columns("MACHINE", "ENDPOINT", "ROLE", "STATE"),
		[]terminal.Column{{Name: "WAITS FOR", MinWidth: 24}},
		terminal.WideColumns("UUID", "SERIAL", "CLUSTER", "AGE", "SEEN AT", "HARDWARE", "DISKS", "MACS", "FINGERPRINT"))
	for _, machine := range shown {
		spec := &machine.Spec
		hardware := frontend.HardwareOf(machine)
		var row []string
		if namespaces {
			row = []string{machine.Namespace}
		}
		phase := machinestate.Of(machine).Phase
		row = append(row, uniqueNames(machine, all)[0], spec.Endpoint, string(spec.Role), string(phase), waitingFor(machine))
		row = append(row, machine.Name, spec.Identity.Serial, spec.ClusterRef.Name, terminal.Age(now, machine.CreationTimestamp),
			seenAt(machine), frontend.Product(machine), disks(hardware.Disks), strings.Join(spec.Identity.MACAddresses, ","),
			hardware.Fingerprint)
		table.Add(terminal.Cells(row...)...)
	}
	return table
}

// seenAt returns the last address of a machine if it differs from its endpoint.
func seenAt(machine *v1alpha1.TalosMachine) string {
	if machine.Status.ObservedEndpoint == machine.Spec.Endpoint {
		return ""
	}
	return machine.Status.ObservedEndpoint
}

func disks(disks []v1alpha1.MachineDisk) string {
	shown := xslices.Map(disks, func(disk v1alpha1.MachineDisk) string { return disk.Path + " " + frontend.DiskSize(disk.SizeBytes) })
	return strings.Join(shown, ", ")
}
