package machines

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const discoverLong = `Search the address ranges of a TalosCluster for machines now, instead of within a minute. The command lists the
machines that answer in maintenance mode: new ones, known ones, and those without a usable identity, with hints.

The search takes up to 70 seconds. Clusters are searched one after another. The server contacts only the declared addresses and
configures nothing.`

const discoverExample = `  # Search now and list the machines that answer
  kubectl fieldplane cluster discover plant

  # Start the search without waiting for it
  kubectl fieldplane cluster discover plant --no-wait`

const discoverTimeout = 3 * time.Minute

// discoverCommand is one run of the command.
type discoverCommand struct {
	clusterCommand

	timeout time.Duration
	noWait  bool
	output  resultOutput
}

// searchResult is what -o prints.
type searchResult struct {
	*v1alpha1.DiscoveryStatus

	Machines []machineState `json:"machines"`
}

func newDiscoverCommand(env connection.Environment) *cobra.Command {
	command := &discoverCommand{clusterCommand: clusterCommand{Environment: env}}
	cmd := &cobra.Command{
		Use:     "discover CLUSTER",
		Short:   "Search for machines now",
		Long:    discoverLong,
		Example: discoverExample,
	}
	check := func() error { return checkTimeout(command.timeout, "Use a time such as 3m, or --no-wait.") }
	command.bind(cmd, "cluster discover", check, command.run)
	cmd.Flags().SortFlags = false
	cmd.Flags().DurationVar(&command.timeout, "timeout", discoverTimeout, "Longest time to wait for the end of the search")
	cmd.Flags().BoolVar(&command.noWait, "no-wait", false, "Start the search and do not wait for its end")
	command.output.AddFlag(cmd)
	return cmd
}

func (d *discoverCommand) run(ctx context.Context) error {
	d.output.reserve(&d.Terminal)
	before, err := getCluster(ctx, d.Target, d.cluster)
	if err != nil {
		return err
	}
	known, err := d.knownMachines(ctx)
	if err != nil {
		return err
	}
	request, err := d.Client.TalosV1alpha1().TalosClusters(d.Namespace).RequestDiscovery(ctx, d.cluster, &v1alpha1.DiscoveryRequest{},
		metav1.CreateOptions{})
	if err != nil {
		return frontend.MachineRequest{
			Operation: "start the search", Namespace: d.Namespace, Cluster: d.cluster, Writes: true,
			Permission: frontend.OperatorPermission("create", "talosclusters", "discover"),
		}.Explain(err)
	}
	if d.noWait {
		fmt.Fprintf(d.Out, "The search of TalosCluster %s/%s was requested.\n", d.Namespace, d.cluster)
		fmt.Fprintln(d.Out, "List the machines with:", frontend.PluginCommand(d.Namespace, "machine list --pending"))
		return d.output.print(request)
	}
	search, err := d.follow(ctx, request.Status.RequestedAt, before.Status.Discovery)
	if err != nil {
		return err
	}
	return d.report(ctx, search, known)
}

// knownMachines returns the names of all machines, or nil if the user may not list them.
func (d *discoverCommand) knownMachines(ctx context.Context) (map[string]bool, error) {
	machines, err := listMachines(ctx, d.Target)
	switch {
	case apierrors.IsForbidden(err):
		return nil, nil
	case err != nil:
		return nil, err
	}
	known := map[string]bool{}
	for i := range machines {
		known[machines[i].Name] = true
	}
	return known, nil
}

// follow shows the search until it ends, and returns the cluster.
func (d *discoverCommand) follow(
	ctx context.Context, requestedAt *metav1.Time, before *v1alpha1.DiscoveryStatus,
) (*v1alpha1.TalosCluster, error) {
	progressLine := d.NewProgress()
	defer progressLine.End()
	deadline := d.Clock.Now().Add(d.timeout)
	for {
		cluster, err := pollCluster(ctx, d.Target, d.cluster)
		// Keep waiting if the server does not answer: it has stored the request, and continues with it after a restart.
		temporary := err != nil && frontend.OutcomeUnknown(err)
		begun := false
		switch {
		case temporary:
			progressLine.Show("no answer from the server; trying again")
		case err != nil:
			return nil, frontend.MachineRequest{Operation: "read the cluster", Namespace: d.Namespace, Cluster: d.cluster}.Explain(err)
		default:
			search := cluster.Status.Discovery
			begun = startedAfterRequest(search, before, requestedAt)
			if begun && search.CompletedAt != nil {
				return cluster, nil
			}
			showSearch(progressLine, search, begun)
		}
		if !d.Clock.Now().Before(deadline) {
			progressLine.End()
			return nil, d.timedOut(err, begun)
		}
		if err := d.Pause(ctx, frontend.PollInterval); err != nil {
			return nil, err
		}
	}
}

// hasStarted reports whether the status shows a search, which may have ended.
func hasStarted(search *v1alpha1.DiscoveryStatus) bool {
	return search != nil && search.StartedAt != nil
}

func showSearch(progressLine *terminal.Progress, search *v1alpha1.DiscoveryStatus, begun bool) {
	switch {
	case begun:
		progressLine.ShowBar(search.Asked, search.Candidates,
			fmt.Sprintf("%d/%d asked, %d answered, %d registered", search.Asked, search.Candidates, search.Answered, search.Registered))
	case hasStarted(search) && search.CompletedAt == nil:
		progressLine.Show("waiting for the end of an earlier search")
	default:
		progressLine.Show("waiting for the search to begin")
	}
}

// startedAfterRequest reports whether a search began after the request. Times have whole seconds, so an earlier search may have the
// same start time. The function therefore also compares with before, which is the status before the request.
func startedAfterRequest(search, before *v1alpha1.DiscoveryStatus, requestedAt *metav1.Time) bool {
	switch {
	case !hasStarted(search):
		return false
	case requestedAt != nil && search.StartedAt.Truncate(time.Second).Before(requestedAt.Truncate(time.Second)):
		return false
	case !hasStarted(before) || !before.StartedAt.Equal(search.StartedAt):
		return true
	default:
		// Both began in the same second. This is a new search only if the earlier one had ended, and the end time has changed since.
		return before.CompletedAt != nil && !before.CompletedAt.Equal(search.CompletedAt)
	}
}

func (d *discoverCommand) timedOut(err error, begun bool) error {
	see := "List the machines later with: " + frontend.PluginCommand(d.Namespace, "machine list --pending")
	switch {
	case err != nil:
		return frontend.MachineRequest{Operation: "follow the search", Namespace: d.Namespace, Cluster: d.cluster}.Explain(err)
	case begun:
		return frontend.NewError(fmt.Sprintf("the search has not ended within %s", d.timeout), "It continues in the background. "+see)
	default:
		return frontend.NewError(fmt.Sprintf("the search has not begun within %s", d.timeout),
			"It begins when the searches of other clusters have ended. If no search begins, read the server's log: "+
				"kubectl -n fieldplane-system logs deployment/fieldplane-apiserver. "+see)
	}
}

// report shows the result of the search. known has the machines from before the search, or is nil if the user may not list them.
func (d *discoverCommand) report(ctx context.Context, cluster *v1alpha1.TalosCluster, known map[string]bool) error {
	search := cluster.Status.Discovery
	// Times have whole seconds, so the difference may be negative.
	took := max(0, search.CompletedAt.Sub(search.StartedAt.Time))
	fmt.Fprintf(d.Out, "TalosCluster %s/%s: %d addresses asked in %s, %d answered in maintenance mode, %d registered.\n",
		d.Namespace, d.cluster,
		search.Candidates, took.Round(time.Second), search.Answered, search.Registered)
	if search.Answered == 0 && len(search.Weak)+len(search.Collisions) == 0 {
		fmt.Fprint(d.Out, "Only machines in maintenance mode answer: Talos without a configuration, on port 50000.\n")
	}
	result := searchResult{DiscoveryStatus: search, Machines: []machineState{}}
	if known == nil {
		fmt.Fprintln(d.ErrOut, "The machines that answered are not shown: you may not list talosmachines.")
	} else {
		machines, err := listMachines(ctx, d.Target)
		if err != nil {
			return err
		}
		seen := d.sightings(machines, known)
		if len(seen) > 0 {
			fmt.Fprintln(d.Out)
			d.PrintTable(sightingTable(seen, machines), terminal.WithHeaders)
		}
		d.printAnswerCount(search, seen)
		for _, one := range seen {
			result.Machines = append(result.Machines, stateOf(one.machine))
		}
	}
	if found := findings([]v1alpha1.TalosCluster{*cluster}); len(found) > 0 {
		fmt.Fprint(d.Out, "\nMachines with an incomplete or ambiguous identity:\n")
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

// sighting is a machine in maintenance mode. isNew is true if this search registered it.
type sighting struct {
	machine *v1alpha1.TalosMachine
	isNew   bool
}

// sightings returns the cluster's machines in maintenance mode, new ones first.
func (d *discoverCommand) sightings(machines []v1alpha1.TalosMachine, known map[string]bool) []sighting {
	var fresh, old []sighting
	for i := range machines {
		machine := &machines[i]
		inMaintenance := !v1alpha1.IsConfigured(machine) || frontend.BackInMaintenance(machine)
		switch {
		case machine.Spec.ClusterRef.Name != d.cluster:
			// Skip the machines of other clusters.
		case !known[machine.Name]:
			fresh = append(fresh, sighting{machine, true})
		case machine.Status.ObservedEndpoint != "" && inMaintenance:
			old = append(old, sighting{machine, false})
		}
	}
	return append(fresh, old...)
}

// printAnswerCount prints a note if some known machines did not answer. The status does not list which machines answered, so the
// number is derived from the total. For example, 5 answers with 1 new machine and 1 weak identity leave 3 answers of known machines.
func (d *discoverCommand) printAnswerCount(search *v1alpha1.DiscoveryStatus, seen []sighting) {
	newMachines := 0
	for _, one := range seen {
		if one.isNew {
			newMachines++
		}
	}
	// These machines answered, but got no TalosMachine: their identity is incomplete (weak), or collides with that of another machine.
	unregistered := len(search.Weak)
	for _, collision := range search.Collisions {
		if _, registered := describeCollision(collision); registered == notRegistered {
			unregistered++
		}
	}
	knownMachines := len(seen) - newMachines
	knownAnswers := max(int(search.Answered)-newMachines-unregistered, 0)
	if knownAnswers < knownMachines {
		fmt.Fprintf(d.ErrOut,
			"Of the %d known machines above, only %d answered this time. The others show their last answer.\n", knownMachines, knownAnswers)
	}
}

func sightingTable(seen []sighting, all []v1alpha1.TalosMachine) *terminal.Table {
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
