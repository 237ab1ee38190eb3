package machines

import (
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
)

// awaitAdoption waits until the server has seen that each machine runs the configuration that it renders.
func awaitAdoption(ctx context.Context, env connection.Environment, t frontend.Target, plan adoption.Plan, timeout time.Duration) error {
	start := env.Clock.Now()
	shown := env.NewProgress()
	defer shown.End()
	for _, planned := range plan.Machines {
		inspect := fmt.Sprintf("kubectl -n %s describe talosmachine %s", planned.Namespace, planned.Name)
		for {
			machine, err := t.Client.TalosV1alpha1().TalosMachines(planned.Namespace).Get(ctx, planned.Name, metav1.GetOptions{})
			if err != nil && !frontend.Retriable(err) {
				return frontend.MachineRequest{
					Operation: "follow the adoption", Namespace: planned.Namespace, Machine: planned.Name,
				}.Explain(err)
			}
			blocker, final := adoptionBlocker(machine, err)
			if blocker == "" {
				break
			}
			problem := fmt.Sprintf("machine %s is not adopted: %s", machinename.Of(planned), frontend.Clean(blocker))
			if final {
				return frontend.NewError(problem, "The server sends it nothing. Check it: "+inspect)
			}
			if env.Clock.Since(start) >= timeout {
				return frontend.NewUnfinished(problem, fmt.Sprintf("The server still tries after %s. Check it: %s", timeout, inspect))
			}
			shown.Show(frontend.Clean(machinename.Of(planned) + ": " + blocker))
			if err := env.Pause(ctx, frontend.PollInterval); err != nil {
				return err
			}
		}
	}
	return nil
}

// adoptionBlocker returns why a machine is not adopted, or "". final is true if only a user can change that.
func adoptionBlocker(machine *v1alpha1.TalosMachine, readErr error) (blocker string, final bool) {
	if readErr != nil {
		return readErr.Error(), false
	}
	isConfigured := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionConfigured)
	drifted := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionDrifted)
	switch {
	case v1alpha1.FindBlocker(machine.Status.Blockers, v1alpha1.ReasonFingerprintMismatch) != nil,
		v1alpha1.IsWiped(machine):
		return "it is in maintenance mode", true
	case isConfigured == nil:
		return "the server has not contacted it yet", false
	case isConfigured.Status != metav1.ConditionTrue:
		return isConfigured.Message, false
	case drifted == nil:
		return "the server has not read its configuration yet", false
	case drifted.Status != metav1.ConditionFalse:
		return drifted.Message, drifted.Status == metav1.ConditionTrue
	}
	return "", false
}
