package machines

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
)

// removalTimeout includes the time in which the machine waits for the cluster's lock.
const removalTimeout = 20 * time.Minute

// removal takes a machine out of its cluster. The commands erase and replace share it.
type removal struct {
	connection.Environment
	frontend.Target
	waitFlags

	// kind is Reset for a running machine that is erased, and Replace for a dead machine.
	kind v1alpha1.OperationType
	// machine is the machine at the start of the command.
	machine *v1alpha1.TalosMachine
	// confirmation is the name in --confirm.
	confirmation string
	dryRun       bool
}

// outsideCluster reports whether a machine has never joined its cluster, or its removal is complete. Its host name and addresses are
// then free for another machine.
func outsideCluster(machine *v1alpha1.TalosMachine) bool {
	// A machine with status.configuration may have got the secrets of the cluster, so it is a member even without an approval.
	member := v1alpha1.IsApproved(machine) || machine.Status.Configuration != nil
	return !member && !machine.Status.Operation.Removes()
}

// inProgress reports whether the server already works on this removal.
func (r *removal) inProgress() bool {
	operation := r.machine.Status.Operation
	active := operation != nil && operation.Step != v1alpha1.StepFailed
	return active && operation.Type == r.kind
}

// showAndCheck prints the machine and the effects of the removal, and returns an error if the server would refuse it.
func (r *removal) showAndCheck(ctx context.Context, out io.Writer) error {
	printIdentity(out, r.machine, r.Clock.Now())
	const noConfirmation = "" // A dry run needs none.
	response, err := r.post(ctx, noConfirmation, metav1.DryRunAll)
	if err != nil {
		return err
	}
	status := &response.Status
	printList(out, "This is erased or deleted:", status.Erased...)
	printList(out, "This is kept:", status.Kept...)
	// Only the blockers that no consent can override make the command fail.
	refusals := status.FinalBlockers()
	if len(refusals) == 0 {
		return nil
	}
	var reasons strings.Builder
	printItems(&reasons, v1alpha1.Messages(refusals)...)
	return frontend.NewError("the server refuses to remove the machine",
		reasons.String()+"Nothing was written. Fix this, then run the command again.")
}

// confirm makes the user type a complete name of the machine, unless --confirm has one. statement is the beginning of the question. done
// is a word such as "removed", for the error "nothing was removed".
func (r *removal) confirm(statement, done string) error {
	name := machinename.Of(r.machine)
	typed := r.confirmation
	if typed == "" {
		var err error
		typed, err = r.Ask(terminal.Question{
			Text: fmt.Sprintf("%s, type its name (%s)", statement, name), Done: done, Flag: "--confirm " + name,
		})
		if err != nil {
			return err
		}
	}
	validNames := append(otherNames(r.machine), r.machine.Name)
	if !slices.ContainsFunc(validNames, func(one string) bool { return strings.EqualFold(one, typed) }) {
		return frontend.NewError(fmt.Sprintf("nothing was %s: %q is not the name of this machine", done, typed),
			fmt.Sprintf("Check that you have chosen the right machine. It is %s.", name))
	}
	return nil
}

// request asks the server for the removal.
func (r *removal) request(ctx context.Context) error {
	_, err := r.post(ctx, r.machine.Name)
	return err
}

// post sends the request for the removal. For a real removal, the server requires the machine's UUID as a confirmation. dryRun is
// metav1.DryRunAll, or is left out.
func (r *removal) post(ctx context.Context, confirmedUUID string, dryRun ...string) (*v1alpha1.RemovalRequest, error) {
	machines := r.Client.TalosV1alpha1().TalosMachines(r.Namespace)
	send := machines.RequestReset
	if r.kind == v1alpha1.OperationReplace {
		send = machines.RequestReplace
	}
	body := &v1alpha1.RemovalRequest{Spec: v1alpha1.RemovalRequestSpec{Confirm: confirmedUUID}}
	response, err := send(ctx, r.machine.Name, body, metav1.CreateOptions{DryRun: dryRun})
	if err != nil {
		return nil, frontend.MachineRequest{
			Operation: "remove the machine", Namespace: r.Namespace, Machine: r.machine.Name, Writes: len(dryRun) == 0,
			Permission: frontend.Permission{
				Verb: "create", Resource: "talosmachines", Subresource: strings.ToLower(string(r.kind)), Role: "fieldplane-machine-remover",
			},
		}.Explain(err)
	}
	return response, nil
}

// await waits until the machine is out of its cluster.
func (r *removal) await(ctx context.Context) error {
	took, err := follower{
		Environment: r.Environment, Target: r.Target, timeout: r.timeout,
		request:    frontend.MachineRequest{Operation: "read the machine", Namespace: r.Namespace, Machine: r.machine.Name},
		unfinished: "the machine is still in its cluster",
		advice:     "The removal continues in the background. Run the command again to follow it.",
	}.followMachine(ctx, removalProgress)
	if err == nil {
		fmt.Fprintf(r.Out, "%s is out of its cluster after %s.\n", machinename.Of(r.machine), took)
	}
	return err
}

// removalProgress derives the progress from the machine's status. The server first runs the operation, and withdraws the approval last.
func removalProgress(machine *v1alpha1.TalosMachine) progress {
	switch {
	case outsideCluster(machine):
		return progress{done: true}
	case machine.Status.Operation.Removes():
		return progressOfOperation(frontend.OperationOf(machine))
	case machine.Status.Configuration == nil:
		// The operation has ended and the configuration is gone, so only the approval remains.
		return progress{text: "Removing: withdrawing the approval"}
	default:
		return progress{failure: frontend.NewUnfinished("the operation has ended, but the machine is still in its cluster",
			fmt.Sprintf("See its Events: kubectl -n %s describe talosmachine %s", machine.Namespace, machine.Name))}
	}
}
