package unitruntime

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// This file executes the plan of package failover, which is part of podPlan. The plan names pods by their UIDs:
//   - Next is the pod that operates the Unit, or will do so. If Next is empty, a new pod must be created.
//   - Replaced is the pod from which Next takes over, if any, and Cause is the reason.
//   - End are the pods to delete.
//
// want is the pod that the Unit should have.

// notPinned is the argument of hostpods.WhyNoNode for a pod that is not bound to one particular node.
const notPinned = ""

// ensurePods executes the plan for the pods. It returns the time until the next reconcile (0 for none), and the problem to show in the
// status.
func (c *Controller) ensurePods(
	ctx context.Context, unit *v1alpha1.Unit, plan podPlan, want *corev1.Pod,
) (time.Duration, deployProblem, error) {
	replaced := plan.pods[plan.Replaced]
	if replaced != nil {
		// The new pod needs its own name, because both pods exist at the same time.
		want.Name = podspec.StandbyName(unit.Name, replaced.UID)
		plan.avoidUnresponsiveNodes(want)
	}
	// A move away from a drained node is pointless if it ends on a node in maintenance, so forbid these nodes. In all other cases they
	// remain a last resort, because the Unit needs a runtime.
	if plan.Cause == failover.CauseMove && replaced.leavesDrainedNode() {
		hostpods.ExcludeMaintenance(c.Nodes, want)
	} else {
		hostpods.AvoidMaintenance(c.Nodes, want)
	}
	var errs []error
	for _, uid := range plan.End {
		errs = append(errs, c.objects.DeletePod(ctx, plan.pod(uid), "another runtime replaces it"))
	}
	after, problem, err := c.ensureNextPod(ctx, unit, plan, want)
	// The status shows only one problem: that of the next pod, or else the move, or else that no move is possible.
	if problem.reason == "" && plan.Cause == failover.CauseMove {
		problem = plan.replacementProblem()
	}
	next := plan.pods[plan.Next]
	staysOnDrainedNode := next != nil && next.noDestination
	if problem.reason == "" && staysOnDrainedNode {
		problem = deployProblem{
			v1alpha1.ReasonRuntimeUnschedulable, "The runtime stays. It " + hostpods.WhyNoNode(c.Nodes, want.Spec.NodeSelector, notPinned),
		}
	}
	return hostpods.Earliest(after, plan.after), problem, errors.Join(append(errs, err)...)
}

// ensureNextPod creates, updates or deletes the pod that is or becomes the runtime.
func (c *Controller) ensureNextPod(
	ctx context.Context, unit *v1alpha1.Unit, plan podPlan, want *corev1.Pod,
) (time.Duration, deployProblem, error) {
	have := plan.pod(plan.Next)
	// While the update of the pod is postponed, hide the difference between the specs, because Decide would delete the pod.
	if plan.updatePostponed && have != nil {
		hostpods.KeepSpec(have, want)
	}
	// Pass a healthy node and a responsive pod, because the failover plan has handled lost nodes already.
	const responsive = 0
	decision := hostpods.Decide(have, want, hostpods.NodeHealth{}, responsive, c.Clock.Now())
	switch decision.Action {
	case hostpods.Create:
		return c.createPod(ctx, unit, plan, want)
	case hostpods.Patch:
		if err := c.objects.PatchConfigHash(ctx, have, want.Annotations[podspec.ConfigHashAnnotation]); err != nil {
			return decision.After, deployProblem{}, err
		}
	case hostpods.Recreate, hostpods.ForceRecreate:
		// Never delete by force, because the process could then keep running after its pod object is gone. A server that becomes the leader
		// would not know of that program, and could let a second runtime operate the same equipment too early.
		return decision.After, deployProblem{}, c.objects.DeletePod(ctx, have, decision.Reason)
	case hostpods.Keep, hostpods.Wait:
	}
	problem := c.schedulingProblem(have, want)
	// Do not warn about a small pod that is about to be replaced by a larger one, as happens while the Unit is Idle.
	growsSoon := isIdle(unit) && c.sizer.Outgrown(have, want)
	if warning := c.sizer.TooSmall(have, want); warning != "" && !growsSoon {
		c.events.Warn(unitReference(unit), v1alpha1.ReasonPodTooSmall, warning)
	}
	// If the pod finds no node with enough capacity, Withdraw deletes it, so that the next reconcile can try a smaller size.
	return decision.After, problem, c.sizer.Withdraw(ctx, work.Key(unit), have, want, plan.leastSize())
}

// createPod creates a runtime pod. If there is no capacity for the wanted size, it creates a smaller pod and sends a warning.
func (c *Controller) createPod(
	ctx context.Context, unit *v1alpha1.Unit, plan podPlan, want *corev1.Pod,
) (time.Duration, deployProblem, error) {
	var problem deployProblem
	if plan.Replaced != "" {
		problem = plan.replacementProblem()
	}
	unowned, sizeWarning, err := c.sizer.Create(ctx, work.Key(unit), want, plan.leastSize())
	switch {
	case unowned != nil:
		return hostpods.NameConflictRetry, nameConflict("Pod", want.Name), err
	case hostpods.IsRefusal(err):
		problem = deployProblem{v1alpha1.ReasonRuntimeUnschedulable, hostpods.Refused(want, err)}
	case sizeWarning != "":
		c.events.Warn(unitReference(unit), v1alpha1.ReasonPodTooSmall, sizeWarning)
	}
	// CauseOverdue replaces a pod after only a few seconds without a response. Such pods are rate-limited, so count this one.
	if err == nil && plan.Cause == failover.CauseOverdue {
		c.quota.use(unit, c.Clock.Now())
	}
	return 0, problem, err
}

// schedulingProblem returns why the scheduler finds no node for a pod, or no problem.
func (c *Controller) schedulingProblem(have, want *corev1.Pod) deployProblem {
	switch {
	case hostpods.LacksCapacity(have):
		return deployProblem{v1alpha1.ReasonRuntimeUnschedulable, hostpods.NoCapacity(have)}
	case hostpods.Unschedulable(have):
		why := hostpods.WhyNoNode(c.Nodes, want.Spec.NodeSelector, notPinned)
		return deployProblem{v1alpha1.ReasonRuntimeUnschedulable, "The runtime " + why}
	default:
		return deployProblem{}
	}
}

func unitReference(unit *v1alpha1.Unit) *corev1.ObjectReference {
	return notice.Reference(v1alpha1.SchemeGroupVersion.String(), "Unit", unit)
}
