package unitruntime

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
)

// deployProblem is the reason and message of a runtime that is not as wanted. The zero value means no problem.
type deployProblem struct{ reason, message string }

// tooLarge is the problem of a config that exceeds a limit. runs is true if the Unit has an earlier config.
func tooLarge(c config, runs bool) deployProblem {
	effect := "The Unit has no runtime"
	if runs {
		effect = "The runtime keeps its last configuration"
	}
	return deployProblem{v1alpha1.ReasonConfigTooLarge, fmt.Sprintf(
		"The configuration has %d KiB (%d KiB compressed), the limit is %d KiB (%d KiB compressed). %s. "+
			"Move some of the %d tags to another Unit",
		kibibytes(c.unpackedBytes), kibibytes(len(c.file)), kibibytes(MaxUnpackedBytes), kibibytes(MaxConfigBytes), effect, c.tags)}
}

// kibibytes converts bytes to KiB, and rounds up.
func kibibytes(bytes int) int { return (bytes + 1023) / 1024 }

func nameConflict(kind, name string) deployProblem {
	return deployProblem{v1alpha1.ReasonNameConflict, fmt.Sprintf(
		"%s %s does not belong to fieldplane, but the Unit's runtime needs its name. Rename or delete it", kind, name)}
}

// replacementProblem explains to users why a runtime pod is being replaced.
func (s podPlan) replacementProblem() deployProblem {
	const starts = ". A new runtime starts"
	switch pod := s.pods[s.Replaced]; s.Cause {
	case failover.CauseMove:
		why := notice.Sentence(cmp.Or(pod.moveReason, fmt.Sprintf("pod %s is being deleted", pod.Name)))
		return deployProblem{v1alpha1.ReasonRuntimeMoving, why + ". Another runtime takes over when it is connected to all devices"}
	case failover.CauseNodeLost:
		return deployProblem{v1alpha1.ReasonRuntimeReplaced, notice.Sentence(pod.node.Reason) + starts}
	case failover.CauseUnusable:
		return deployProblem{v1alpha1.ReasonRuntimeReplaced, fmt.Sprintf("Pod %s cannot operate the Unit", pod.Name) + starts}
	default:
		return deployProblem{v1alpha1.ReasonRuntimeReplaced, fmt.Sprintf("Pod %s does not respond", pod.Name) + starts}
	}
}

// recordConditions updates the conditions ReferencesResolved and RuntimeDeployed, and sends an Event for a new problem.
func (c *Controller) recordConditions(ctx context.Context, unit *v1alpha1.Unit, p deployProblem) error {
	conditions := slices.Clone(unit.Status.Conditions)
	changed := false
	set := func(condition metav1.Condition) {
		condition.ObservedGeneration = unit.Generation
		condition.LastTransitionTime = metav1.NewTime(c.Clock.Now())
		if meta.SetStatusCondition(&conditions, condition) {
			changed = true
		}
	}
	if resolved := c.referencesResolved(unit); resolved != nil {
		set(*resolved)
	} else {
		changed = meta.RemoveStatusCondition(&conditions, v1alpha1.ConditionReferencesResolved)
	}
	// RuntimeDeployed appears with the first problem, and is True after its end. A planned move needs no warning.
	if p.reason != "" {
		message := notice.Bounded(p.message)
		set(metav1.Condition{Type: v1alpha1.ConditionRuntimeDeployed, Status: metav1.ConditionFalse, Reason: p.reason, Message: message})
		if p.reason != v1alpha1.ReasonRuntimeMoving {
			c.events.Warn(unitReference(unit), p.reason, message)
		}
	} else if meta.FindStatusCondition(conditions, v1alpha1.ConditionRuntimeDeployed) != nil {
		set(metav1.Condition{
			Type: v1alpha1.ConditionRuntimeDeployed, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonAsExpected,
			Message: "the runtime has its pod and configuration",
		})
	}
	if !changed {
		return nil
	}
	updated := unit.DeepCopy()
	updated.Status.Conditions = conditions
	if _, err := c.Client.Units(unit.Namespace).UpdateStatus(ctx, updated, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("status of Unit %s/%s: %w", unit.Namespace, unit.Name, err)
	}
	return nil
}
