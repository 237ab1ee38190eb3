package decision

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// An edit takes some time to reach the runtime. So the runtime reports the digest of its hold plan, and the server compares that with the
// digest that it expects (b.HoldPlan).

// planProblem returns a problem that keeps the runtime from getting the expected hold plan until a user corrects it. The reason is empty if
// there is no such problem.
func (b *statusBuilder) planProblem() (reason, message string) {
	lasting := []string{v1alpha1.ReasonHoldPlanIncomplete, v1alpha1.ReasonConfigTooLarge, v1alpha1.ReasonNameConflict}
	deployed := meta.FindStatusCondition(b.status.Conditions, v1alpha1.ConditionRuntimeDeployed)
	if deployed != nil && slices.Contains(lasting, deployed.Reason) {
		return deployed.Reason, deployed.Message
	}
	if refusal := b.Runtime.Reported.Runtime.ConfigError; refusal != "" {
		return v1alpha1.ReasonRuntimeConfigRefused, refusal
	}
	return "", ""
}

// awaitsPlan reports whether the runtime has another hold plan than expected, and is about to get the right one.
func (b *statusBuilder) awaitsPlan() bool {
	reason, _ := b.planProblem()
	return b.Runtime.Reported.HoldPlan != b.HoldPlan && reason == ""
}

// removedOutputs returns a hold cause if an edit removes outputs from a Unit in use. These outputs would otherwise stay on, with no runtime
// to switch them off. The controller unitruntime reports such an edit, and keeps the outputs in the runtime's configuration until the Unit
// is held.
func (b *statusBuilder) removedOutputs() []v1alpha1.UnitHoldCause {
	c := meta.FindStatusCondition(b.status.Conditions, v1alpha1.ConditionRuntimeDeployed)
	if c == nil || c.Reason != v1alpha1.ReasonOutputsRemoved {
		return nil
	}
	return systemCause(v1alpha1.ObjectHoldPlan, nil, c.Message)
}
