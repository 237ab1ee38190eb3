package machines

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/printers"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

const rebootLong = `Reboot a machine to apply a configuration that waits for a reboot, with condition RebootRequired. The server never
reboots a machine for a configuration without this command.

The machine reboots only into the configuration that the command showed. It waits for the cluster's lock: one machine at a time,
and only while the others are ready. A control plane of a cluster with fewer than three needs --accept-quorum-loss.

The server drains the Node first, and runtimes and probes move without a hold. If an active Unit needs the machine, the reboot
waits until the Unit is at rest, or for the command consent.`

const rebootExample = `  # Show the new configuration and reboot the machine
  kubectl fieldplane reboot machine ` + ExampleUUID + `

  # Show the difference first
  kubectl fieldplane config machine ` + ExampleUUID + ` --diff`

// rebootTimeout includes the time in which the machine waits for the cluster's lock.
const rebootTimeout = 20 * time.Minute

// rebootCommand is one run of the command.
type rebootCommand struct {
	connection.Environment
	connection.Target
	waitFlags

	machine               string
	yes, acceptQuorumLoss bool
}

func newRebootCommand(env connection.Environment) *cobra.Command {
	command := rebootCommand{Environment: env}
	cmd := newMachineCommand(env, machineCommand{
		name: "reboot", short: "Reboot a machine to apply its new configuration", long: rebootLong, example: rebootExample,
		completes: rebootRequired,
		check:     command.check,
		run: func(ctx context.Context, t connection.Target, machine string) error {
			command.Target = t
			command.machine = machine
			return command.run(ctx)
		},
	})
	cmd.Flags().BoolVarP(&command.yes, "yes", "y", false, "Do not ask for confirmation")
	cmd.Flags().BoolVar(&command.acceptQuorumLoss, "accept-quorum-loss", false,
		"Accept that etcd and the Kubernetes API are down meanwhile")
	command.add(cmd, "the machine runs the new configuration", rebootTimeout)
	return cmd
}

func rebootRequired(machine *v1alpha1.TalosMachine) bool {
	update := machine.Status.Update
	return v1alpha1.IsApproved(machine) && update != nil && update.RebootRequired && update.Hash != ""
}

// rebootPending reports whether a requested reboot is in progress or waits for the cluster's lock. A failed request, or one from before
// the approval or the change, does not count.
func rebootPending(machine *v1alpha1.TalosMachine) bool {
	failed := rebootOperation(machine) != nil && OperationOf(machine).Failed()
	return v1alpha1.IsApproved(machine) && !failed && machine.RebootRequested()
}

func (r rebootCommand) run(ctx context.Context) error {
	shown, err := getMachine(ctx, r.Target, r.machine)
	if err != nil {
		return err
	}
	printIdentity(r.Out, shown, r.Clock.Now())
	hash := ptr.Deref(shown.Status.Update, v1alpha1.MachineUpdate{}).Hash
	addsConsent := r.acceptQuorumLoss && !consentOf(rebootOperation(shown)).AcceptQuorumLoss
	if rebootPending(shown) && !addsConsent {
		r.printPending(shown)
	} else if err := r.request(ctx, shown, hash); err != nil {
		return err
	}
	if !r.wait {
		fmt.Fprintf(r.Out, "Follow it with: kubectl -n %s get talosmachine %s --watch\n", r.Namespace, r.machine)
		return nil
	}
	return r.follow(ctx, hash)
}

// printPending prints a reboot that a user has already requested.
func (r rebootCommand) printPending(machine *v1alpha1.TalosMachine) {
	r.printWaiting(machine)
	stored := machine.Status.Reboot
	fmt.Fprintf(r.Out, "\n%s requested the reboot %s ago. Nothing to do.\n",
		terminal.OrUnknown(stored.RequestedBy), terminal.Age(r.Clock.Now(), *stored.RequestedAt))
	if rebootOperation(machine) != nil && !r.wait {
		printItems(r.Out, OperationOf(machine).progress().text)
	}
}

// quorumAdvice is the advice for a reboot that would stop etcd.
const quorumAdvice = "The Kubernetes API is down until the machine is back. If you accept that, add --accept-quorum-loss."

// request shows the server's dry run, asks, and requests the reboot.
func (r rebootCommand) request(ctx context.Context, shown *v1alpha1.TalosMachine, hash string) error {
	preview, err := r.post(ctx, hash, metav1.DryRunAll)
	if err != nil {
		return err
	}
	// Without a hash, the server would take a configuration that was not shown.
	if hash == "" {
		return terminal.NewError("the machine changed after it was shown", "Nothing was written. Run the command again.")
	}
	r.printWaiting(shown)
	printList(r.Out, "The reboot will wait:", v1alpha1.Messages(preview.Blockers)...)
	printList(r.Out, "Effects on Units and the cluster:", warningsOf(&preview.Assessment)...)
	if preview.BlockedBy(v1alpha1.ReasonQuorumLoss) {
		return terminal.NewError("etcd would lose its quorum", quorumAdvice)
	}
	if !r.yes {
		if err := r.Confirm(terminal.Question{Text: "Reboot it now?", Done: "rebooted", Flag: "--yes"}); err != nil {
			return err
		}
	}
	if _, err := r.post(ctx, hash); err != nil {
		return err
	}
	fmt.Fprintf(r.Out, "The reboot of %s was requested.\n", resourceName(r.machine))
	return nil
}

// post sends the request. The hash makes sure that the machine reboots only into the configuration that was shown.
func (r rebootCommand) post(ctx context.Context, hash string, dryRun ...string) (*v1alpha1.RebootRequestStatus, error) {
	body := &v1alpha1.RebootRequest{Spec: v1alpha1.RebootRequestSpec{Hash: hash, AcceptQuorumLoss: r.acceptQuorumLoss}}
	client := r.Client.TalosV1alpha1().TalosMachines(r.Namespace)
	response, err := client.RequestReboot(ctx, r.machine, body, metav1.CreateOptions{DryRun: dryRun})
	if err != nil {
		return nil, request{
			operation: "request the reboot", namespace: r.Namespace, machine: r.machine, writes: len(dryRun) == 0,
			permission: operatorRight("create", "talosmachines", "reboot"),
		}.explain(err)
	}
	return &response.Status, nil
}

// printWaiting prints the waiting configuration.
func (r rebootCommand) printWaiting(machine *v1alpha1.TalosMachine) {
	update := machine.Status.Update
	fmt.Fprint(r.Out, "\nWaiting for a reboot:\n")
	table := printers.GetNewTabWriter(r.Out)
	fmt.Fprintf(table, "  Configuration:\t%s\n", terminal.Clean(update.Hash))
	if update.DetectedAt != nil {
		fmt.Fprintf(table, "  Waits:\tfor %s\n", terminal.Age(r.Clock.Now(), *update.DetectedAt))
	}
	if found := condition(machine, v1alpha1.ConditionRebootRequired); found != nil {
		fmt.Fprintf(table, "  Why:\t%s\n", terminal.Clean(found.Message))
	}
	fmt.Fprintf(table, "  What changes:\tkubectl fieldplane -n %s config machine %s --diff\n", r.Namespace, r.machine)
	_ = table.Flush()

	fmt.Fprint(r.Out, "\nThe server drains the Node first. If an active Unit needs the machine, the reboot waits for it or for consent.\n")
	if machine.Spec.Role == v1alpha1.RoleControlPlane {
		fmt.Fprint(r.Out, "Warning: this is a control plane. Its etcd member and its Kubernetes API are down during the reboot.\n")
	}
}

// follow waits until the machine runs the configuration.
func (r rebootCommand) follow(ctx context.Context, hash string) error {
	took, err := follower{
		Environment: r.Environment, Target: r.Target, timeout: r.timeout,
		request:    request{operation: "read the machine", namespace: r.Namespace, machine: r.machine},
		unfinished: "the machine does not run the new configuration",
		advice: fmt.Sprintf("The reboot continues in the background. Check its status: kubectl -n %s get talosmachine %s -o yaml",
			r.Namespace, r.machine),
	}.followMachine(ctx, func(machine *v1alpha1.TalosMachine) progress { return r.progressOf(machine, hash) })
	if err == nil {
		fmt.Fprintf(r.Out, "%s runs the new configuration after %s.\n", resourceName(r.machine), took)
	}
	return err
}

// progressOf returns the current step of the reboot.
func (r rebootCommand) progressOf(machine *v1alpha1.TalosMachine, hash string) progress {
	const retryAdvice = "Run the command again to see what waits now."
	fail := func(problem, advice string) progress { return progress{failure: terminal.NewError(problem, advice)} }
	rebootRequest := machine.Status.Reboot
	update := machine.Status.Update
	operation := rebootOperation(machine)
	switch {
	case rebootRequest != nil && rebootRequest.Hash == hash && rebootRequest.CompletedAt != nil:
		// The operation ends when the Node takes pods again.
		return progress{done: !operation.Underway(), text: "Rebooting: waiting for the Node"}
	case !v1alpha1.IsApproved(machine):
		return fail("the machine is no longer approved", fmt.Sprintf("List machines with: kubectl fieldplane -n %s pending", r.Namespace))
	case rebootRequest == nil || rebootRequest.Hash != hash:
		return fail("the reboot request was replaced or withdrawn", retryAdvice)
	case operation != nil && operation.Step == v1alpha1.StepFailed:
		return OperationOf(machine).progress()
	case update == nil || update.Hash != hash:
		return fail("another configuration waits now", retryAdvice)
	case !rebootPending(machine):
		return fail("the reboot did not happen"+upToDateMessage(machine), retryAdvice)
	case operation == nil:
		return progress{text: string(v1alpha1.StepWaiting) + upToDateMessage(machine)}
	case operation.BlockedBy(v1alpha1.ReasonQuorumLoss):
		return fail("the reboot waits, because etcd would lose its quorum", quorumAdvice)
	default:
		return OperationOf(machine).progress()
	}
}

// rebootOperation returns the operation of a machine if it is a reboot, else nil.
func rebootOperation(machine *v1alpha1.TalosMachine) *v1alpha1.MachineOperation {
	if operation := machine.Status.Operation; operation != nil && operation.Type == v1alpha1.OperationReboot {
		return operation
	}
	return nil
}

// upToDateMessage returns the reason why the machine does not run the configuration yet.
func upToDateMessage(machine *v1alpha1.TalosMachine) string {
	found := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionUpToDate)
	// The condition RebootRequired stays until the controller sees the request.
	if found == nil || found.Status == metav1.ConditionTrue || found.Message == "" || found.Reason == v1alpha1.ConditionRebootRequired {
		return ""
	}
	return ": " + terminal.Clean(found.Message)
}

// Reboot requests the reboot for which a machine waits, as the command does.
func Reboot(ctx context.Context, env connection.Environment, t connection.Target, machine string) error {
	env.Terminal = env.Silent()
	return rebootCommand{Environment: env, Target: t, machine: machine, yes: true}.run(ctx)
}
