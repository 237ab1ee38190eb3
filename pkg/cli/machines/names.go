package machines

import (
	"context"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
)

// shortestPrefix is the least number of characters of a UUID that can name a machine.
const shortestPrefix = 4

const nameHelp = "\n\nMACHINE is the host name, the serial number or the UUID of a machine. A unique UUID prefix is enough."

// resolveMachine returns the name of the TalosMachine that a user means.
func resolveMachine(ctx context.Context, t frontend.Target, name string) (string, error) {
	// Use a complete UUID without a lookup. Then the user needs no permission to list machines, and no other machine can claim the
	// UUID as its serial number. Convert it to lower case, because firmware shows it in upper case.
	if machinename.IsUUID(name) {
		return strings.ToLower(name), nil
	}
	machines, err := listMachines(ctx, t)
	switch {
	case apierrors.IsForbidden(err):
		return "", frontend.NewError(fmt.Sprintf("cannot look up %q: you may not list talosmachines in namespace %s", name, t.Namespace),
			"Use the complete UUID of the machine, or ask for the ClusterRole fieldplane-view.")
	case err != nil:
		return "", err
	}
	found := matchMachines(machines, name)
	switch len(found) {
	case 0:
		return "", unknownMachine(t.Namespace, name)
	case 1:
		return found[0].Name, nil
	}
	// Let the user choose. A machine reports its own serial number, so it could use that to claim the host name of another machine.
	var advice strings.Builder
	advice.WriteString("Use the UUID of one of them:")
	for _, machine := range found {
		details := "not approved"
		if v1alpha1.IsApproved(machine) {
			details = "approved"
		}
		if host := frontend.Hostname(machine); host != "" {
			details += ", host name " + frontend.Clean(host)
		}
		advice.WriteString(fmt.Sprintf("\n  %s, %s\n    %s", machine.Name, details, describeMachine(machine)))
	}
	return "", frontend.NewError(
		fmt.Sprintf("%q is the name of %d machines in namespace %s", frontend.Clean(name), len(found), t.Namespace), advice.String())
}

func unknownMachine(namespace, name string) error {
	return frontend.NewError(fmt.Sprintf("no machine in %s has the name %q", frontend.DescribeNamespace(namespace), name),
		fmt.Sprintf("Use a UUID or at least its first %d characters, a serial number or a host name. List the machines: "+
			"kubectl fieldplane machine list -A", shortestPrefix))
}

// matchMachines returns the machines that a user can mean by a name. A match of the object's name, which is the UUID, wins over matches
// of a host name, a serial number or the beginning of a UUID.
func matchMachines(machines []v1alpha1.TalosMachine, name string) []*v1alpha1.TalosMachine {
	var exact, found []*v1alpha1.TalosMachine
	for i := range machines {
		machine := &machines[i]
		hasOtherName := slices.ContainsFunc(otherNames(machine), func(other string) bool { return strings.EqualFold(other, name) })
		beginsUUID := len(name) >= shortestPrefix && strings.HasPrefix(machine.Name, strings.ToLower(name))
		switch {
		case strings.EqualFold(machine.Name, name):
			exact = append(exact, machine)
		case nameInherited(machine, name, machines):
			// Skip the machine: the name now means its replacement.
		case hasOtherName || beginsUUID:
			found = append(found, machine)
		}
	}
	if len(exact) > 0 {
		return exact
	}
	return found
}

// uniqueNames returns the names that select only this machine and need no quotes in a shell. The first is the best one to show.
// The list is never empty, because it ends with the UUID.
func uniqueNames(machine *v1alpha1.TalosMachine, all []v1alpha1.TalosMachine) []string {
	candidates := append([]string{machinename.Of(machine)}, otherNames(machine)...)
	names := slices.DeleteFunc(candidates, func(name string) bool {
		found := slices.DeleteFunc(matchMachines(all, name), func(other *v1alpha1.TalosMachine) bool {
			return other.Namespace != machine.Namespace
		})
		unique := len(found) == 1 && found[0].Name == machine.Name
		return !unique || !machinename.Usable(name)
	})
	return append(names, machine.Name)
}

// nameInherited reports whether name has passed from this machine to its replacement. After "machine replace mixer-1", two TalosMachines
// have the host name mixer-1: the removed one and the approved new one. A user who types mixer-1 then means the new one. A serial number
// does not pass on, so the result is false if name is also the serial number of the removed machine.
func nameInherited(machine *v1alpha1.TalosMachine, name string, all []v1alpha1.TalosMachine) bool {
	onlyHostname := strings.EqualFold(frontend.Hostname(machine), name) && !strings.EqualFold(machine.Spec.Identity.Serial, name)
	if !outsideCluster(machine) || !onlyHostname {
		return false
	}
	return slices.ContainsFunc(all, func(other v1alpha1.TalosMachine) bool {
		hasName := other.Namespace == machine.Namespace && strings.EqualFold(frontend.Hostname(&other), name)
		return hasName && v1alpha1.IsApproved(&other)
	})
}

// otherNames returns the host names and the serial number of a machine.
func otherNames(machine *v1alpha1.TalosMachine) []string {
	names := []string{frontend.Hostname(machine), machine.Status.NodeName, machine.Spec.Identity.Serial}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}
