package machinerisk

import (
	"fmt"

	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
)

const (
	// OfRevert is the warning about accepting the drift of a machine.
	OfRevert = "the server overwrites the changes that were made on the machine. To keep them, add them to spec.configPatches."
	// OfUnknownControllers replaces OfControllers if the Controllers cannot be listed for the user.
	OfUnknownControllers = "cannot list the Controllers. Check whether one names this machine or its Node."
)

// OfWithdrawal returns what the withdrawal of a machine's approval stops, and what it does not.
func OfWithdrawal(machine *talos.TalosMachine) []string {
	switch sent := machine.Status.Configuration; {
	case talos.IsConfigured(machine):
		return []string{
			"the withdrawal stops configuration changes, a waiting reboot and the monitoring of the machine.",
			"the withdrawal removes nothing: the machine's Node and etcd member stay, and so do any secrets on its disk.",
			HowToRemove(machine) + ".",
		}
	case sent != nil && sent.IntendedAt != nil && sent.AppliedAt == nil:
		return []string{"the server has begun to send the configuration. The machine may have it, install it and join the cluster."}
	}
	return nil
}

// HowToRemove returns the advice for users who want to get rid of a configured machine.
func HowToRemove(machine *talos.TalosMachine) string {
	return fmt.Sprintf("if you keep its cluster, run kubectl fieldplane -n %s machine erase %s, or machine replace %[2]s if it has failed "+
		"(subresources reset and replace). Both need the approval, so keep or restore it. "+
		"Withdraw it only to give up the cluster, or to manage the machine elsewhere", machine.Namespace, machinename.Of(machine))
}

// OfControllers names the Controllers that lose their Node if a machine is removed.
func OfControllers(machine *talos.TalosMachine, controllers []physical.Controller) []string {
	var names []string
	for i := range controllers {
		if Hosts(machine, &controllers[i]) {
			names = append(names, controllers[i].Name)
		}
	}
	return list("these Controllers have no Node until you change them or the Node joins again", names)
}

// Hosts reports whether a Controller names a machine or its Node.
func Hosts(machine *talos.TalosMachine, controller *physical.Controller) bool {
	spec := &controller.Spec
	hostname := ptr.Deref(machine.Spec.Network, talos.MachineNetwork{}).Hostname
	byNode := spec.NodeName != "" && (spec.NodeName == machine.Status.NodeName || spec.NodeName == hostname)
	byMachine := spec.MachineRef != nil && spec.MachineRef.Name == machine.Name
	return byNode || byMachine
}
