package machines

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

const discoverLong = `Search the address ranges of a TalosCluster for machines now, instead of within a minute. The command lists the
machines that respond in maintenance mode: new ones, known ones, and those without a usable identity, with hints.

The search takes up to 70 seconds. Clusters are searched one after another. The server contacts only the declared addresses and
configures nothing.`

const discoverExample = `  # Search now and list the machines that respond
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

func newDiscoverCommand(env connection.Environment) *cobra.Command {
	command := &discoverCommand{clusterCommand: clusterCommand{Environment: env}}
	cmd := &cobra.Command{
		Use:     "discover CLUSTER",
		Short:   "Run machine discovery now",
		Long:    discoverLong,
		Example: discoverExample,
	}
	check := func() error { return checkTimeout(command.timeout, "Use a time such as 3m, or --no-wait.") }
	command.bind(cmd, "cluster discover", check, command.run)
	cmd.Flags().SortFlags = false
	cmd.Flags().DurationVar(&command.timeout, "timeout", discoverTimeout, "Time to wait for the search to finish")
	cmd.Flags().BoolVar(&command.noWait, "no-wait", false, "Start the search and do not wait for it to finish")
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
		fmt.Fprintln(d.Out, "List the machines with:", prose.PluginCommand(d.Namespace, "machine list --pending"))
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
		// Keep waiting if the server does not respond: it has stored the request, and continues with it after a restart.
		temporary := frontend.Retriable(err)
		begun := false
		switch {
		case temporary:
			progressLine.Show("no response from the server; retrying")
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
			fmt.Sprintf("%d/%d probed, %d responded, %d registered", search.Asked, search.Candidates, search.Answered, search.Registered))
	case hasStarted(search) && search.CompletedAt == nil:
		progressLine.Show("waiting for the end of an earlier search")
	default:
		progressLine.Show("waiting for the search to begin")
	}
}

// startedAfterRequest reports whether the search in the status began after the user's request. The server also searches periodically, so
// the status may still show an earlier search. The start time is not enough to decide, because the API stores whole seconds: a search at
// 10:00:00.2 and a request at 10:00:00.7 get the same time. So the search must also differ from before, the status before the request.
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
	see := "List the machines later with: " + prose.PluginCommand(d.Namespace, "machine list --pending")
	switch {
	case err != nil:
		return frontend.MachineRequest{Operation: "follow the search", Namespace: d.Namespace, Cluster: d.cluster}.Explain(err)
	case begun:
		return frontend.NewError(fmt.Sprintf("the search did not finish within %s", d.timeout), "It continues in the background. "+see)
	default:
		return frontend.NewError(fmt.Sprintf("the search did not start within %s", d.timeout),
			"It begins when the searches of other clusters have ended. If no search begins, read the server's log: "+
				"kubectl -n fieldplane-system logs deployment/fieldplane-apiserver. "+see)
	}
}
