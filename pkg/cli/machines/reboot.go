package machines

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/client"
)

const rebootLong = `Reboot a machine. If a configuration waits for a reboot, with condition RebootRequired, the machine gets it. The
server never reboots a machine for a configuration without this command.

The machine reboots only into the configuration that the command showed. It waits for the cluster's lock: one machine at a time,
and only while the others are ready. A control plane of a cluster with fewer than three needs --accept-quorum-loss.

The server drains the Node first, and runtimes and probes move without a hold. If an active Unit needs the machine, the reboot
waits until the Unit is at rest, or for "machine consent".`

const rebootExample = `  # Show the new configuration and reboot the machine
  kubectl fieldplane machine reboot mixer-1

  # Show the difference first
  kubectl fieldplane machine config mixer-1 --diff`

// rebootTimeout includes the time in which the machine waits for the cluster's lock.
const rebootTimeout = 20 * time.Minute

// rebootCommand is one run of the command.
type rebootCommand struct {
	connection.Environment
	client.Target
	waitFlags

	machine               string
	yes, acceptQuorumLoss bool
}

func newRebootCommand(env connection.Environment) *cobra.Command {
	command := rebootCommand{Environment: env}
	cmd := newMachineVerb(env, machineVerb{
		name: "reboot", short: "Reboot a machine, into its new configuration if one waits", long: rebootLong, example: rebootExample,
		completes: canReboot,
		check:     command.check,
		run: withMachine(func(ctx context.Context, t client.Target, shown *v1alpha1.TalosMachine) error {
			command.Target = t
			command.machine = shown.Name
			return command.run(ctx, shown)
		}),
	})
	cmd.Flags().BoolVarP(&command.yes, "yes", "y", false, "Do not ask for confirmation")
	cmd.Flags().BoolVar(&command.acceptQuorumLoss, "accept-quorum-loss", false,
		"Accept that etcd and the Kubernetes API are down meanwhile")
	command.add(cmd, "the machine is back and healthy", rebootTimeout)
	return cmd
}

func canReboot(machine *v1alpha1.TalosMachine) bool {
	runs := machine.Status.Phase == v1alpha1.MachineRunning && !client.BackInMaintenance(machine)
	return v1alpha1.IsApproved(machine) && runs
}

func (r rebootCommand) run(ctx context.Context, shown *v1alpha1.TalosMachine) error {
	printIdentity(r.Out, shown, r.Clock.Now())
	addsConsent := r.acceptQuorumLoss && !consentOf(client.RebootOperation(shown)).AcceptQuorumLoss
	if client.RebootPending(shown) && !addsConsent {
		r.printPending(shown)
	} else if err := r.request(ctx, shown); err != nil {
		return err
	}
	if !r.wait {
		fmt.Fprintf(r.Out, "Follow it with: kubectl -n %s get talosmachine %s --watch\n", r.Namespace, r.machine)
		return nil
	}
	return r.follow(ctx, shown.Status.PendingConfigHash)
}

// printPending prints a reboot that a user has already requested.
func (r rebootCommand) printPending(machine *v1alpha1.TalosMachine) {
	r.printWaiting(machine)
	operation := machine.Status.Operation
	fmt.Fprintf(r.Out, "\n%s requested the reboot %s ago. Nothing to do.\n",
		client.OrUnknown(operation.RequestedBy), terminal.Age(r.Clock.Now(), operation.CreatedAt))
	if !r.wait {
		printItems(r.Out, progressOfOperation(client.OperationOf(machine)).text)
	}
}

// request shows the server's dry run, asks, and requests the reboot.
func (r rebootCommand) request(ctx context.Context, shown *v1alpha1.TalosMachine) error {
	preview, err := client.RequestReboot(ctx, r.Target, shown, r.acceptQuorumLoss, metav1.DryRunAll)
	if err != nil {
		return err
	}
	r.printWaiting(shown)
	printList(r.Out, "The reboot will wait:", v1alpha1.Messages(preview.Blockers)...)
	printList(r.Out, "Effects on Units and the cluster:", client.WarningsOf(&preview.Assessment)...)
	if err := client.RequireQuorum(preview); err != nil {
		return err
	}
	if err := r.ConfirmUnless(r.yes, "Reboot it now?", "rebooted"); err != nil {
		return err
	}
	if _, err := client.RequestReboot(ctx, r.Target, shown, r.acceptQuorumLoss); err != nil {
		return err
	}
	fmt.Fprintf(r.Out, "The reboot of %s was requested.\n", resourceName(r.machine))
	return nil
}

// printWaiting prints what the reboot does.
func (r rebootCommand) printWaiting(machine *v1alpha1.TalosMachine) {
	if machine.Status.PendingConfigHash == "" {
		fmt.Fprint(r.Out, "\nNo change waits for a reboot. The machine keeps its configuration.\n")
	} else {
		r.printChange(machine)
	}
	fmt.Fprint(r.Out, "\nThe server drains the Node first. If an active Unit needs the machine, the reboot waits for it or for consent.\n")
	if machine.Spec.Role == v1alpha1.RoleControlPlane {
		fmt.Fprint(r.Out, "Warning: this is a control plane. Its etcd member and its Kubernetes API are down during the reboot.\n")
	}
}

// printChange prints the waiting configuration.
func (r rebootCommand) printChange(machine *v1alpha1.TalosMachine) {
	fmt.Fprint(r.Out, "\nWaiting for a reboot:\n")
	table := terminal.NewDetails()
	table.Add(terminal.Cells("  Configuration:", machine.Status.PendingConfigHash)...)
	if found := client.TrueCondition(machine, v1alpha1.ConditionRebootRequired); found != nil {
		table.Add(terminal.Cells("  Waits:", "for "+terminal.Age(r.Clock.Now(), found.LastTransitionTime))...)
		table.Add(terminal.Cells("  Why:", found.Message)...)
	}
	table.Print(r.Out)
	fmt.Fprintln(r.Out, "See what changes:", client.PluginCommand(r.Namespace, "machine config", r.machine, "--diff"))
}

// follow waits until the machine is back. hash is that of its new configuration, or "".
func (r rebootCommand) follow(ctx context.Context, hash string) error {
	done, unfinished := "runs the new configuration", "the machine does not run the new configuration"
	if hash == "" {
		done, unfinished = "is back", "the machine is not back"
	}
	begun := false
	took, err := follower{
		Environment: r.Environment, Target: r.Target, timeout: r.timeout,
		request:    client.MachineRequest{Operation: "read the machine", Namespace: r.Namespace, Machine: r.machine},
		unfinished: unfinished,
		advice: fmt.Sprintf("The reboot continues in the background. Check its status: kubectl -n %s get talosmachine %s -o yaml",
			r.Namespace, r.machine),
	}.followMachine(ctx, func(machine *v1alpha1.TalosMachine) progress {
		if operation := client.RebootOperation(machine); operation != nil {
			begun = operation.Underway()
		}
		return r.progressOf(machine, hash, begun)
	})
	if err == nil {
		fmt.Fprintf(r.Out, "%s %s after %s.\n", resourceName(r.machine), done, took)
	}
	return err
}

// progressOf returns the current step of the reboot. begun is true if it was underway when the command last saw it.
func (r rebootCommand) progressOf(machine *v1alpha1.TalosMachine, hash string, begun bool) progress {
	fail := func(problem, advice string) progress { return progress{failure: client.NewError(problem, advice)} }
	operation := client.RebootOperation(machine)
	reached := begun
	if hash != "" {
		reached = machine.Status.ConfigHash == hash
	}
	switch {
	case !v1alpha1.IsApproved(machine):
		return fail("the machine is no longer approved", "List machines with: "+client.PluginCommand(r.Namespace, "machine list"))
	case operation == nil && reached && !machine.Status.Operation.Removes():
		return progress{done: true}
	case operation == nil:
		return fail("the reboot was replaced or cancelled"+upToDateMessage(machine), "Run the command again to see what waits now.")
	case operation.BlockedBy(v1alpha1.ReasonQuorumLoss):
		return fail("the reboot waits, because etcd would lose its quorum", client.QuorumAdvice)
	default:
		return progressOfOperation(client.OperationOf(machine))
	}
}

// upToDateMessage returns the reason why the machine does not run the configuration yet.
func upToDateMessage(machine *v1alpha1.TalosMachine) string {
	found := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionUpToDate)
	if found == nil || found.Status == metav1.ConditionTrue || found.Message == "" {
		return ""
	}
	return ": " + client.Clean(found.Message)
}
