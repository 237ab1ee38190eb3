package machines

import (
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
)

// waitingFor returns the reason and the message of a machine's state. It is empty for a machine that just runs.
func waitingFor(machine *v1alpha1.TalosMachine) string {
	state := machinestate.Of(machine)
	switch {
	case state.FromOperation:
		return describeOperation(frontend.OperationOf(machine))
	case state.Reason != "" || state.Phase == v1alpha1.MachineRejected:
		return frontend.JoinParts(state.Reason, state.Message)
	case state.Phase == v1alpha1.MachinePending:
		return "approval"
	case state.Phase == v1alpha1.MachineRunning:
		return ""
	case v1alpha1.IsConfigured(machine):
		return "its installation"
	default:
		return "its configuration"
	}
}

func describeOperation(operation *frontend.Operation) string {
	if operation.AwaitsConsent {
		return frontend.JoinParts("consent", operation.Title, operation.Summary)
	}
	return frontend.JoinParts(operation.Title, string(operation.Step), operation.Message)
}
