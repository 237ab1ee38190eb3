package machines

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

const rebootLong = `Reboot a machine. This applies any pending configuration (condition RebootRequired). The
server never reboots a machine for a configuration without this command.

The machine reboots only into the configuration that the command showed. It waits for the cluster's lock: one machine at a time,
and only while the others are ready. A control plane of a cluster with fewer than three needs --accept-quorum-loss.

The server drains the Node first, and runtimes and probes move without a hold. If an active Unit needs the machine, the reboot
waits until the Unit is at rest, or for "machine consent".`

const rebootExample = `  # Show the new configuration and reboot the machine
  kubectl fieldplane machine reboot mixer-1

  # Show the diff first
  kubectl fieldplane machine config mixer-1 --diff`

// rebootTimeout includes the time in which the machine waits for the cluster's lock.
const rebootTimeout = 20 * time.Minute

// rebootCommand is one run of the command.
type rebootCommand struct {
	connection.Environment
	frontend.Target
	waitFlags

	yes, acceptQuorumLoss bool
}

func newRebootCommand(env connection.Environment) *cobra.Command {
	command := rebootCommand{Environment: env}
	cmd := newMachineVerb(env, machineVerb{
		name: "reboot", short: "Reboot a machine and apply any pending configuration", long: rebootLong, example: rebootExample,
		completes: canReboot,
		check:     command.check,
		run: withMachine(func(ctx context.Context, t frontend.Target, shown *v1alpha1.TalosMachine) error {
			command.Target = t
			return command.run(ctx, shown)
		}),
	})
	cmd.Flags().BoolVarP(&command.yes, "yes", "y", false, "Skip the confirmation prompt")
	cmd.Flags().BoolVar(&command.acceptQuorumLoss, "accept-quorum-loss", false,
		"Accept that etcd and the Kubernetes API are down during the reboot")
	command.addWaitFlags(cmd, "the machine is back and healthy", rebootTimeout)
	return cmd
}

func canReboot(machine *v1alpha1.TalosMachine) bool {
	runs := machine.Status.Phase == v1alpha1.MachineRunning && !v1alpha1.IsWiped(machine)
	return v1alpha1.IsApproved(machine) && runs
}

func (r rebootCommand) run(ctx context.Context, shown *v1alpha1.TalosMachine) error {
	// Do not repeat a request that is already pending, unless --accept-quorum-loss adds a consent that the earlier request lacks.
	addsConsent := r.acceptQuorumLoss && !consentOf(frontend.RebootOperation(shown)).AcceptQuorumLoss
	alreadyRequested := frontend.RebootPending(shown) && !addsConsent
	result := "The reboot of " + machinename.Of(shown) + " was requested."
	if alreadyRequested {
		operation := shown.Status.Operation
		result = fmt.Sprintf("%s requested the reboot %s ago. Nothing to do.",
			frontend.OrUnknown(operation.RequestedBy), terminal.Age(r.Clock.Now(), operation.CreatedAt))
	} else if err := r.request(ctx, shown); err != nil {
		return err
	}
	if r.wait {
		return r.follow(ctx, shown)
	}
	fmt.Fprintln(r.Out, result)
	printFollowHint(r.Out, shown)
	return nil
}

// request gets the server's warnings with a dry run, asks, and requests the reboot.
func (r rebootCommand) request(ctx context.Context, shown *v1alpha1.TalosMachine) error {
	r.printChange(r.Preview(r.yes), shown)
	preview, err := frontend.RequestReboot(ctx, r.Target, shown, r.acceptQuorumLoss, metav1.DryRunAll)
	if err != nil {
		return err
	}
	if err := frontend.RequireQuorum(preview); err != nil {
		return err
	}
	if err := r.ConfirmUnless(r.yes, "Reboot it now?", "rebooted"); err != nil {
		return err
	}
	_, err = frontend.RequestReboot(ctx, r.Target, shown, r.acceptQuorumLoss)
	return err
}

// printChange prints the machine, and the configuration that waits for the reboot.
func (r rebootCommand) printChange(out io.Writer, machine *v1alpha1.TalosMachine) {
	printIdentity(out, machine, r.Clock.Now())
	if machine.Status.PendingConfigHash == "" {
		printParagraph(out, "No change waits for a reboot. The machine keeps its configuration.")
		return
	}
	printParagraph(out, "The machine gets the configuration "+machine.Status.PendingConfigHash+".")
	if found := frontend.TrueCondition(machine, v1alpha1.ConditionRebootRequired); found != nil {
		printItems(out, found.Message)
	}
	fmt.Fprintln(out, "See what changes:", prose.PluginCommand(r.Namespace, "machine config", machinename.Of(machine), "--diff"))
}

// follow waits until the machine is back.
func (r rebootCommand) follow(ctx context.Context, shown *v1alpha1.TalosMachine) error {
	pendingHash := shown.Status.PendingConfigHash
	done := "runs the new configuration"
	unfinished := "the machine does not run the new configuration"
	if pendingHash == "" {
		done = "is back"
		unfinished = "the machine is not back"
	}
	// Remember between the reads whether the reboot has begun. The operation disappears from the status both when it is complete and
	// when it is cancelled, so the last read alone cannot tell these apart.
	begun := false
	took, err := follower{
		Environment: r.Environment, Target: r.Target, timeout: r.timeout,
		request:    frontend.MachineRequest{Operation: "read the machine", Namespace: r.Namespace, Machine: shown.Name},
		unfinished: unfinished,
		advice:     "The reboot continues. Follow it with: " + prose.PluginCommand(r.Namespace, "machine list", machinename.Of(shown)),
	}.followMachine(ctx, func(machine *v1alpha1.TalosMachine) progress {
		if operation := frontend.RebootOperation(machine); operation != nil {
			begun = operation.Underway()
		}
		return r.progressOf(machine, pendingHash, begun)
	})
	if err == nil {
		fmt.Fprintf(r.Out, "%s %s after %s.\n", machinename.Of(shown), done, took)
	}
	return err
}

// progressOf returns the current step of the reboot. If the status no longer has the reboot, it must infer whether the reboot took place.
// If a configuration waited for the reboot, pendingHash is its hash, and the machine must now run it. Otherwise pendingHash is empty, and
// the only evidence is begun, which is true if the reboot was underway when the command last saw it.
func (r rebootCommand) progressOf(machine *v1alpha1.TalosMachine, pendingHash string, begun bool) progress {
	fail := func(problem, advice string) progress { return progress{failure: frontend.NewError(problem, advice)} }
	operation := frontend.RebootOperation(machine)
	reached := begun
	if pendingHash != "" {
		reached = machine.Status.ConfigHash == pendingHash
	}
	replacedByRemoval := machine.Status.Operation.Removes()
	succeeded := reached && !replacedByRemoval
	switch {
	case !v1alpha1.IsApproved(machine):
		return fail("the machine is no longer approved", "List machines with: "+prose.PluginCommand(r.Namespace, "machine list"))
	case operation == nil && succeeded:
		return progress{done: true}
	case operation == nil:
		return fail("the reboot was replaced or cancelled"+upToDateMessage(machine), "Run the command again to see what is pending.")
	case operation.BlockedBy(v1alpha1.ReasonQuorumLoss):
		return fail("the reboot waits, because etcd would lose its quorum", frontend.QuorumAdvice)
	default:
		return progressOfOperation(frontend.OperationOf(machine))
	}
}

// upToDateMessage returns why the machine does not run its configuration yet, as the suffix ": REASON" for a message, or "".
func upToDateMessage(machine *v1alpha1.TalosMachine) string {
	found := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionUpToDate)
	outdated := found != nil && found.Status != metav1.ConditionTrue
	if !outdated || found.Message == "" {
		return ""
	}
	return ": " + frontend.Clean(found.Message)
}
