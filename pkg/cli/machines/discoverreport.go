package machines

import (
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// searchResult is what -o prints.
type searchResult struct {
	*v1alpha1.DiscoveryStatus

	Machines []machineState `json:"machines"`
}

// report shows the result of the search. known has the machines from before the search, or is nil if the user may not list them.
func (d *discoverCommand) report(ctx context.Context, cluster *v1alpha1.TalosCluster, known map[string]bool) error {
	search := cluster.Status.Discovery
	// Times have whole seconds, so the difference may be negative.
	took := max(0, search.CompletedAt.Sub(search.StartedAt.Time))
	fmt.Fprintf(d.Out, "TalosCluster %s/%s: %s probed in %s, %d responded in maintenance mode, %d registered.\n",
		d.Namespace, d.cluster,
		prose.Count(search.Candidates, "address"), took.Round(time.Second), search.Answered, search.Registered)
	if search.Answered == 0 && len(search.Weak)+len(search.Collisions) == 0 {
		fmt.Fprint(d.Out, "Only machines in maintenance mode respond: Talos without a configuration, on port 50000.\n")
	}
	result := searchResult{DiscoveryStatus: search, Machines: []machineState{}}
	if known == nil {
		fmt.Fprintln(d.ErrOut, "The machines that responded are not shown: you may not list talosmachines.")
	} else {
		machines, err := listMachines(ctx, d.Target)
		if err != nil {
			return err
		}
		seen := d.discoveredMachines(machines, known)
		if len(seen) > 0 {
			fmt.Fprintln(d.Out)
			d.PrintTable(discoveredTable(seen, machines), terminal.WithHeaders)
		}
		d.printResponseCount(search, seen)
		for _, one := range seen {
			result.Machines = append(result.Machines, stateOf(one.machine))
		}
	}
	if found := findings([]v1alpha1.TalosCluster{*cluster}); len(found) > 0 {
		fmt.Fprintln(d.Out, "\n"+findingsTitle)
		d.PrintTable(findingTable(found, d.Clock.Now(), false, false), terminal.WithHeaders)
		printHints(d.Terminal, found)
	}
	if err := d.output.print(result); err != nil {
		return err
	}
	discoveryReady := meta.FindStatusCondition(cluster.Status.Conditions, v1alpha1.ConditionDiscoveryReady)
	if discoveryReady != nil && discoveryReady.Status == metav1.ConditionFalse {
		return frontend.NewError("the search failed: "+frontend.Clean(discoveryReady.Message),
			"The next search, within a minute, tries again to register the other machines.")
	}
	return nil
}

// discoveredMachine is a machine in maintenance mode. isNew is true if this search registered it.
type discoveredMachine struct {
	machine *v1alpha1.TalosMachine
	isNew   bool
}

// discoveredMachines returns the cluster's machines in maintenance mode, new ones first.
func (d *discoverCommand) discoveredMachines(machines []v1alpha1.TalosMachine, known map[string]bool) []discoveredMachine {
	var fresh, old []discoveredMachine
	for i := range machines {
		machine := &machines[i]
		inMaintenance := !v1alpha1.IsConfigured(machine) || v1alpha1.IsWiped(machine)
		switch {
		case machine.Spec.ClusterRef.Name != d.cluster:
			// Skip the machines of other clusters.
		case !known[machine.Name]:
			fresh = append(fresh, discoveredMachine{machine, true})
		case machine.Status.ObservedEndpoint != "" && inMaintenance:
			old = append(old, discoveredMachine{machine, false})
		}
	}
	return append(fresh, old...)
}

// printResponseCount prints a note if some known machines did not respond. The status does not list which machines responded, so the number
// is derived from the total. For example, 5 responses with 1 new machine and 1 weak identity leave 3 responses from known machines.
func (d *discoverCommand) printResponseCount(search *v1alpha1.DiscoveryStatus, seen []discoveredMachine) {
	newMachines := 0
	for _, one := range seen {
		if one.isNew {
			newMachines++
		}
	}
	// These machines responded, but got no TalosMachine: their identity is incomplete (weak), or collides with that of another machine.
	unregistered := len(search.Weak)
	for _, collision := range search.Collisions {
		if registeredAs(collision) == notRegistered {
			unregistered++
		}
	}
	knownMachines := len(seen) - newMachines
	knownResponses := max(int(search.Answered)-newMachines-unregistered, 0)
	if knownResponses < knownMachines {
		fmt.Fprintf(d.ErrOut,
			"Of the %d known machines above, only %d responded this time. The others show their last response.\n",
			knownMachines, knownResponses)
	}
}

func discoveredTable(seen []discoveredMachine, all []v1alpha1.TalosMachine) *terminal.Table {
	table := &terminal.Table{Header: append(terminal.Columns("FOUND", "MACHINE", "ENDPOINT"),
		terminal.Column{Name: "HARDWARE", MinWidth: 16}, terminal.Column{Name: "WAITS FOR", MinWidth: 24})}
	for _, one := range seen {
		found := "known"
		if one.isNew {
			found = "new"
		}
		machine := one.machine
		table.Add(terminal.Cells(found, uniqueNames(machine, all)[0], machine.Spec.Endpoint, frontend.Product(machine),
			waitingFor(machine))...)
	}
	return table
}
