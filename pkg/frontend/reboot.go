package frontend

import (
	"cmp"
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// QuorumAdvice is the advice for a reboot that would stop etcd.
const QuorumAdvice = "The Kubernetes API is down until the machine is back. If you accept that, add --accept-quorum-loss."

// RequestReboot requests the reboot of a machine into the configuration that was shown.
func RequestReboot(
	ctx context.Context, t Target, shown *talos.TalosMachine, acceptQuorumLoss bool, dryRun ...string,
) (*talos.RebootRequestStatus, error) {
	// Send the hash of the configuration that the user has seen. Without it, the server could apply a newer one.
	hash := cmp.Or(shown.Status.PendingConfigHash, shown.Status.ConfigHash)
	body := &talos.RebootRequest{Spec: talos.RebootRequestSpec{Hash: hash, AcceptQuorumLoss: acceptQuorumLoss}}
	machines := t.Client.TalosV1alpha1().TalosMachines(t.Namespace)
	response, err := machines.RequestReboot(ctx, shown.Name, body, metav1.CreateOptions{DryRun: dryRun})
	if err != nil {
		return nil, MachineRequest{
			Operation: "request the reboot", Namespace: t.Namespace, Machine: shown.Name, Writes: len(dryRun) == 0,
			Permission: OperatorPermission("create", "talosmachines", "reboot"),
		}.Explain(err)
	}
	return &response.Status, nil
}

// RequireQuorum returns an error if the dry run of a reboot shows that etcd would lose its quorum.
func RequireQuorum(preview *talos.RebootRequestStatus) error {
	if preview.BlockedBy(talos.ReasonQuorumLoss) {
		return &Error{
			Problem: "etcd would lose its quorum", Advice: QuorumAdvice,
			OnPage: "etcd would lose its quorum, and the Kubernetes API would be down until the machine is back. " +
				"If you accept that, reboot it with the plugin and --accept-quorum-loss.",
		}
	}
	return nil
}

// RebootPending reports whether a reboot is already requested or in progress, so that no further request is needed. If a new configuration
// waits for a reboot, only a reboot into exactly that configuration counts.
func RebootPending(machine *talos.TalosMachine) bool {
	operation := RebootOperation(machine)
	requested := operation != nil && operation.Step != talos.StepFailed
	if !requested || !talos.IsApproved(machine) {
		return false
	}
	return machine.Status.PendingConfigHash == "" || machine.Status.PendingConfigHash == operation.ConfigHash()
}

// RebootOperation returns the operation of a machine if it is a reboot, else nil.
func RebootOperation(machine *talos.TalosMachine) *talos.MachineOperation {
	if operation := machine.Status.Operation; operation != nil && operation.Type == talos.OperationReboot {
		return operation
	}
	return nil
}
