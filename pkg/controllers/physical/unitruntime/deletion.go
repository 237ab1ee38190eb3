package unitruntime

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// endCheck is the interval of the checks while a runtime writes its last hold values.
const endCheck = 500 * time.Millisecond

// end reports whether the runtime of a deleted Unit has written its hold values. If the Unit still exists, end aborts it; otherwise it
// sends the desired state directly. It waits at most runtimeapi.EndLimit. The Unit is nil if it no longer exists.
// terminating is the time at which the deletion of the namespace began.
func (c *Controller) end(
	ctx context.Context, key types.NamespacedName, unit *v1alpha1.Unit, pods []*corev1.Pod, terminating time.Time,
) (bool, error) {
	pods = slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool {
		return pod.Status.Phase != corev1.PodRunning || pod.Status.PodIP == ""
	})
	if len(pods) == 0 {
		return true, nil
	}
	if unit == nil {
		// Make sure that the Unit was really deleted: a store that has lost its data has no Units either.
		if _, err := c.objects.Installation(ctx); err != nil {
			return false, err
		}
		ended := true
		for _, pod := range pods {
			if !c.End(key, pod.UID) {
				ended = false
			}
		}
		return ended, nil
	}
	// The wait counts from the deletion of the namespace or of the Unit, whichever began first.
	since := terminating
	if deleted := unit.DeletionTimestamp; deleted != nil {
		since = deleted.Time
		if !terminating.IsZero() {
			since = times.Earlier(since, terminating)
		}
	}
	if !isActive(unit) || c.Clock.Since(since) >= runtimeapi.EndLimit {
		return true, nil
	}
	// Send no ABORT in Resetting without steps: the Unit may be Idle by now, and ABORT would write its hold values again.
	almostIdle := unit.Status.State == v1alpha1.UnitResetting && !plantconfig.HasSteps(unit, v1alpha1.UnitResetting)
	if unit.Status.State == v1alpha1.UnitAborting || almostIdle {
		return false, nil
	}
	_, err := c.Client.Units(key.Namespace).Command(ctx, key.Name, &v1alpha1.UnitCommand{Spec: v1alpha1.UnitCommandSpec{
		Command: v1alpha1.CommandAbort, Reason: "the Unit or its namespace is being deleted",
	}}, metav1.CreateOptions{})
	if apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		// The Unit has changed its state, or is gone. The next check sees that.
		err = nil
	}
	return false, err
}
