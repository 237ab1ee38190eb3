package machines

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/gen/xslices"
	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

const listLong = `List machines and what they are waiting for. MACHINE is the name in all commands and messages: the host name, else the
serial number, else the UUID. A second table lists machines that responded without a usable identity, with hints.

--pending lists only the machines pending approval. A machine also waits for approval after it went back to maintenance mode,
or after its install disk or fingerprint changed.

The server searches only the addresses in spec.discovery of a TalosCluster.`

const listExample = `  # List the machines in the current namespace
  kubectl fieldplane machine list

  # List the machines pending approval, with UUIDs and hardware
  kubectl fieldplane machine list --pending -A -o wide`

// listCommand is one run of the command.
type listCommand struct {
	connection.Environment
	frontend.Target

	name      string
	output    terminal.Output
	noHeaders bool
	pending   bool
}

func newListCommand(env connection.Environment) *cobra.Command {
	command := listCommand{Environment: env}
	allNamespaces := false
	cmd := &cobra.Command{
		Use:               "list [MACHINE]",
		SuggestFor:        []string{"pending", "get"},
		Short:             "List machines and what they are waiting for",
		Long:              listLong,
		Example:           listExample,
		ValidArgsFunction: connection.FirstArgument(completeMachines(env, func(*v1alpha1.TalosMachine) bool { return true })),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if len(args) > 0 {
				if command.name, err = parseMachine("list", args); err != nil {
					return err
				}
			}
			if command.Target, err = env.ConnectIn(allNamespaces); err != nil {
				return err
			}
			return command.run(cmd.Context())
		},
	}
	cmd.Flags().BoolVarP(&allNamespaces, "all-namespaces", "A", false, "List all namespaces")
	cmd.Flags().BoolVar(&command.pending, "pending", false, "List only the machines pending approval")
	command.output.AddFlag(cmd, "wide", "name")
	cmd.Flags().BoolVar(&command.noHeaders, "no-headers", false, "Do not print headers")
	return cmd
}

func (c listCommand) run(ctx context.Context) error {
	all, err := listMachines(ctx, c.Target)
	if err != nil {
		return err
	}
	machines := xslices.Map(all, ptr.To)
	if c.name != "" {
		if machines = matchMachines(all, c.name); len(machines) == 0 {
			return unknownMachine(c.Namespace, c.name)
		}
	}
	if c.pending {
		machines = slices.DeleteFunc(machines, func(machine *v1alpha1.TalosMachine) bool { return !machinestate.AwaitsApproval(machine) })
	}
	switch {
	case c.output.Structured():
		return c.output.Print(c.Out, terminal.List(machines))
	case c.output.Format == "name":
		for _, machine := range machines {
			fmt.Fprintln(c.Out, "talosmachine."+v1alpha1.GroupName+"/"+machine.Name)
		}
		return nil
	}

	clusters, err := c.Client.TalosV1alpha1().TalosClusters(c.Namespace).List(ctx, metav1.ListOptions{})
	switch {
	case apierrors.IsForbidden(err):
		// Continue without the clusters, because an approver may have permissions only for machines.
		fmt.Fprintln(c.ErrOut, "Machines without a usable identity are not shown: you may not list talosclusters.")
		clusters = &v1alpha1.TalosClusterList{}
	case err != nil:
		return frontend.MachineRequest{Operation: "list clusters", Namespace: c.Namespace}.Explain(err)
	}
	found := findings(clusters.Items)

	if len(machines) > 0 {
		c.PrintTable(machineTable(machines, all, c.Clock.Now(), c.Namespace == metav1.NamespaceAll, c.output.Wide()), c.noHeaders)
	} else {
		c.explainEmpty(clusters.Items)
	}
	// Leave out the second table with --no-headers, because scripts that read the rows expect only machines.
	showsFindings := c.name == "" && !c.noHeaders
	if showsFindings && len(found) > 0 {
		if len(machines) > 0 {
			fmt.Fprintln(c.Out)
		}
		fmt.Fprintln(c.Out, findingsTitle)
		c.PrintTable(findingTable(found, c.Clock.Now(), c.Namespace == metav1.NamespaceAll, c.output.Wide()), terminal.WithHeaders)
		printHints(c.Terminal, found)
	}
	return nil
}

// explainEmpty explains where the server searches for machines.
func (c listCommand) explainEmpty(clusters []v1alpha1.TalosCluster) {
	none := "There is no machine"
	if c.pending {
		none = "No machine waits for approval"
	}
	fmt.Fprintf(c.ErrOut, "%s in %s.\n", none, frontend.DescribeNamespace(c.Namespace))
	namespace := cmp.Or(c.Namespace, "NAMESPACE")
	for _, cluster := range clusters {
		fmt.Fprintf(c.ErrOut, "TalosCluster %s/%s %s.\n", cluster.Namespace, cluster.Name, describeSearch(&cluster, c.Clock.Now()))
	}
	fmt.Fprintf(c.ErrOut, "The server searches only the addresses that a TalosCluster declares, for example:\n"+
		`  kubectl -n %s patch taloscluster NAME %s -p '{"spec":{"discovery":{"cidrs":["192.0.2.0/24"]}}}'`+"\n",
		namespace, frontend.PatchFlags)
}

func describeSearch(cluster *v1alpha1.TalosCluster, now time.Time) string {
	declared := &cluster.Spec.Discovery
	if len(declared.Addresses)+len(declared.Cidrs) == 0 {
		return "declares no addresses to search"
	}
	text := "declares " + frontend.Clean(strings.Join(append(slices.Clone(declared.Cidrs), declared.Addresses...), ", "))
	switch search := cluster.Status.Discovery; {
	case cluster.Spec.Paused:
		return text + "; it is paused and not searched"
	case !hasStarted(search):
		return text + "; not searched yet"
	case search.CompletedAt == nil:
		return text + "; the search is running"
	default:
		return fmt.Sprintf("%s; searched %s ago: %s, %d responded in maintenance mode",
			text, terminal.Age(now, *search.CompletedAt), prose.Count(search.Candidates, "address"), search.Answered)
	}
}
