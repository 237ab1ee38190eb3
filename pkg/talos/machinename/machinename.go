// Package machinename decides what all commands, tables, alarms and messages call a machine.
package machinename

import (
	"regexp"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

var (
	// plainWord matches a name that needs no quotes in a shell and cannot be taken for a flag, such as "edge-1.plant".
	plainWord = regexp.MustCompile(`^[[:alnum:]][\w.-]*$`)
	uuid      = regexp.MustCompile(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)
)

// Of returns the host name of a machine, else the name of its Node, else its serial number, else its UUID. Every command takes this name.
func Of(machine *v1alpha1.TalosMachine) string {
	var names []string
	// Use the host name only while the machine is approved or configured. After a removal, its replacement may have the same one.
	if v1alpha1.IsApproved(machine) || machine.Status.Configuration != nil {
		names = append(names, ptr.Deref(machine.Spec.Network, v1alpha1.MachineNetwork{}).Hostname, machine.Status.NodeName)
	}
	// Skip the serial number if another machine reports the same hardware, because the name could be ambiguous.
	if !meta.IsStatusConditionTrue(machine.Status.Conditions, v1alpha1.ConditionSharesHardware) {
		names = append(names, machine.Spec.Identity.Serial)
	}
	for _, name := range names {
		if Usable(name) {
			return name
		}
	}
	return machine.Name
}

// Usable reports whether a name can replace a UUID. A machine can report any serial number, so the name must be safe in a shell, and must
// not look like the UUID of another machine.
func Usable(name string) bool { return plainWord.MatchString(name) && !IsUUID(name) }

// IsUUID reports whether a name has the form of a UUID.
func IsUUID(name string) bool { return uuid.MatchString(name) }

// Among returns the name of the machine with a UUID, or the UUID if it is not among the machines.
func Among(machines []*v1alpha1.TalosMachine, uuid string) string {
	for _, machine := range machines {
		if machine.Name == uuid {
			return Of(machine)
		}
	}
	return uuid
}
