package machines

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinerisk"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

const consentLong = `Show the effects of a machine's upgrade, reboot or removal on Units and on the cluster, and accept them.

An operation waits while an active Unit needs the machine, while no HOLD could be sent, or while etcd would lose its quorum.
Units at rest need no consent. Consent for Units requires the override verb on units/command in their namespaces. "machine erase" takes
only --skip-drain.

The consent is valid only for this operation, and for all active Units in the namespaces that the command shows. You can give it
before the machine acquires the cluster lock.`

const consentExample = `  # Show what the operation waits for, and accept it
  kubectl fieldplane machine consent mixer-1 --reason 'agreed with the shift leader'

  # Withdraw the consent before the machine begins
  kubectl fieldplane machine consent mixer-1 --withdraw`

// consentCommand is one run of the command. An operation on a machine, such as a reboot, waits if it would disturb the plant or the
// cluster. A consent lists the effects that a user accepts, so that the operation can continue.
type consentCommand struct {
	connection.Environment
	frontend.Target

	machine, reason          string
	yes, withdraw, skipDrain bool
}

func newConsentCommand(env connection.Environment) *cobra.Command {
	command := &consentCommand{Environment: env}
	cmd := newMachineVerb(env, machineVerb{
		name: "consent", short: "Accept the effects of a machine's upgrade, reboot or erasure",
		long: consentLong, example: consentExample,
		completes: func(machine *v1alpha1.TalosMachine) bool {
			hasConsent := machine.Status.Operation != nil && machine.Status.Operation.Consent != nil
			return frontend.AwaitsConsent(machine.Status.Operation) || hasConsent
		},
		check: command.check,
		run: withMachine(func(ctx context.Context, t frontend.Target, shown *v1alpha1.TalosMachine) error {
			command.Target = t
			command.machine = shown.Name
			return command.run(ctx, shown)
		}),
	})
	cmd.Flags().StringVar(&command.reason, "reason", "", "Reason, recorded in an Event")
	cmd.Flags().BoolVar(&command.skipDrain, "skip-drain", false, "Proceed even if the Node cannot be drained or cluster health is unknown")
	cmd.Flags().BoolVar(&command.withdraw, "withdraw", false, "Withdraw the consent")
	cmd.Flags().BoolVarP(&command.yes, "yes", "y", false, "Skip the confirmation prompt")
	connection.CompleteFlag(cmd, "reason")
	return cmd
}

func (c *consentCommand) check() error {
	c.reason = strings.TrimSpace(c.reason)
	hasConsentFlags := c.skipDrain || c.reason != ""
	if c.withdraw && hasConsentFlags {
		return frontend.NewError("--withdraw cannot be used with --skip-drain or --reason", "Use only --withdraw.")
	}
	return nil
}

func (c *consentCommand) run(ctx context.Context, shown *v1alpha1.TalosMachine) error {
	operation := shown.Status.Operation
	if operation == nil {
		return frontend.NewError("the machine has no pending upgrade, reboot or removal",
			"List the operations with: "+prose.PluginCommand(c.Namespace, "cluster status", shown.Spec.ClusterRef.Name))
	}
	if c.withdraw {
		return c.withdrawFrom(ctx, shown)
	}
	required := ptr.Deref(operation.RequiredConsent, v1alpha1.Consent{})
	// A new operation has neither blockers nor a consent until the server has assessed its effects.
	assessed := len(operation.Blockers) > 0 || operation.Consent != nil
	switch {
	case operation.Step == v1alpha1.StepFailed:
		// A consent cannot help a failed operation, so report its failure.
		printOperation(c.Out, shown)
		return progressOfOperation(frontend.OperationOf(shown)).failure
	case operation.Step == v1alpha1.StepWaiting && !assessed:
		return frontend.NewError("the server has not determined the effects yet", "Run the command again in a few seconds.")
	case c.skipDrain && !required.SkipDrain:
		return frontend.NewError("the server can drain the Node, and knows the health of the cluster", "Remove --skip-drain.")
	case !frontend.AwaitsConsent(operation):
		fmt.Fprint(c.Out, "The operation does not wait for consent. Nothing to do.\n")
		return nil
	}
	return c.confirmAndSend(ctx, shown, required)
}

// confirmAndSend shows what the consent would allow, asks the user, and sends the consent.
//
// required is the consent that would let the operation continue, as the server has determined it. The command offers all of it, except
// for SkipDrain, which the user must ask for with --skip-drain. The server requires SkipDrain if it cannot drain the Node, or does not
// know the health of the cluster. Without the flag, the user accepts only the other effects, and the operation keeps waiting.
func (c *consentCommand) confirmAndSend(ctx context.Context, shown *v1alpha1.TalosMachine, required v1alpha1.Consent) error {
	operation := shown.Status.Operation
	consent := required
	consent.SkipDrain = c.skipDrain
	consent.Reason = c.reason
	accepted := machinerisk.OfConsent(operation, consent)
	if len(accepted) == 0 {
		// The server requires only SkipDrain, and the user has not given --skip-drain, so there is nothing to accept. Print the operation
		// even with --yes, because the error refers to "the cause above".
		printOperation(c.Out, shown)
		return frontend.NewError("the operation waits only because the server does not see all Nodes and control planes",
			"Repair the cause above. To continue anyway, add --skip-drain.")
	}
	printOperation(c.Preview(c.yes), shown)
	warnOfEach(c.Terminal, accepted)
	if required.SkipDrain && !c.skipDrain {
		c.Warn("the operation still waits until the server sees the cluster. To continue anyway, add --skip-drain.")
	}
	if err := c.ConfirmUnless(c.yes, "Do you accept this?", "accepted"); err != nil {
		return err
	}
	if err := c.send(ctx, operation, consent); err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "%s has your consent\n", machinename.Of(shown))
	return nil
}

func (c *consentCommand) withdrawFrom(ctx context.Context, machine *v1alpha1.TalosMachine) error {
	operation := machine.Status.Operation
	if operation.Consent == nil {
		fmt.Fprint(c.Out, "The operation has no consent. Nothing to do.\n")
		return nil
	}
	// An empty consent replaces the stored one, and so withdraws it.
	if err := c.send(ctx, operation, v1alpha1.Consent{}); err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "%s no longer has consent\n", machinename.Of(machine))
	return nil
}

func (c *consentCommand) send(ctx context.Context, operation *v1alpha1.MachineOperation, consent v1alpha1.Consent) error {
	// The id makes sure that the consent goes only to the operation that was shown.
	body := &v1alpha1.ConsentRequest{Spec: v1alpha1.ConsentRequestSpec{OperationID: operation.ID, Consent: consent}}
	_, err := c.Client.TalosV1alpha1().TalosMachines(c.Namespace).GiveConsent(ctx, c.machine, body, metav1.CreateOptions{})
	if err == nil {
		return nil
	}
	attempt := frontend.MachineRequest{
		Operation: "store the consent", Namespace: c.Namespace, Machine: c.machine, Writes: true,
		Permission: frontend.OperatorPermission("create", "talosmachines", "consent"),
	}
	if len(consent.Namespaces) > 0 {
		attempt.AlsoNeeds = "the verb override on units/command in " + strings.Join(consent.Namespaces, ", ") +
			", as in the ClusterRole fieldplane-unit-override"
	}
	return attempt.Explain(err)
}
