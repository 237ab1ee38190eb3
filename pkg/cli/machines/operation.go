package machines

import (
	"fmt"
	"io"
	"strings"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
)

// progressOfOperation returns the step as one line, or the failure.
func progressOfOperation(o *frontend.Operation) progress {
	if o.Failed() {
		problem := frontend.Clean(frontend.JoinParts(o.Title+" failed", o.Message))
		return progress{failure: frontend.NewUnfinished(problem, frontend.Clean(o.Advice))}
	}
	return progress{text: withCommand(frontend.JoinParts(string(o.Step), o.Summary), o.Command), needsUser: o.Command != ""}
}

func consentOf(operation *v1alpha1.MachineOperation) v1alpha1.Consent {
	if operation == nil || operation.Consent == nil {
		return v1alpha1.Consent{}
	}
	return *operation.Consent
}

// withCommand appends a command to a message, unless the command is empty.
func withCommand(message, command string) string {
	if command == "" {
		return message
	}
	return strings.TrimSuffix(message, ".") + ". To continue: " + command
}

// printOperation prints what the operation of a machine does, what it waits for, and its effects.
func printOperation(out io.Writer, machine *v1alpha1.TalosMachine) {
	operation := frontend.OperationOf(machine)
	heading := frontend.JoinParts(machinename.Of(machine), operation.Title, string(operation.Step), operation.Message)
	fmt.Fprintln(out, frontend.Clean(heading))
	printItems(out, operation.Effects...)
	if given := consentOf(machine.Status.Operation); given.User != "" {
		printItems(out, frontend.JoinParts(given.User+" has given consent", given.Reason))
	}
}
