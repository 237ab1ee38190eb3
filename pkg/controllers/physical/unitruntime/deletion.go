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

// A Unit, or its whole namespace, can be deleted while the equipment runs. If the pod of the runtime simply disappeared, pumps and valves
// would keep their last values. So the runtime first writes the safe values. Only then does the controller delete the pod.

// endCheck is the interval of the checks while a runtime writes its last safe values.
const endCheck = 500 * time.Millisecond

// stopEquipment sends ABORT to a Unit that is being deleted. It does not block, so call it again until done is true. done
// means that the pods may be deleted: the Unit is at rest, no pod could write the values, or runtimeapi.EndLimit has passed.
//
// If unit is nil, stopOrphanedRuntimes has done the work. namespaceDeletedAt is zero unless the namespace is being deleted.
func (c *Controller) stopEquipment(
	ctx context.Context, key types.NamespacedName, unit *v1alpha1.Unit, pods []*corev1.Pod, namespaceDeletedAt time.Time,
) (done bool, err error) {
	canAbort := isActive(unit) && slices.ContainsFunc(pods, mayWrite)
	if !canAbort || c.Clock.Since(deletionStart(unit, namespaceDeletedAt)) >= runtimeapi.EndLimit {
		return true, nil
	}
	return false, c.abort(ctx, key, unit)
}

// mayWrite reports whether the runtime in a pod may be running, even if the pod is being deleted.
func mayWrite(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodRunning && pod.Status.PodIP != ""
}

// stopOrphanedRuntimes handles a Unit whose object is gone or was created again, and therefore cannot receive the command ABORT. It asks
// each of its runtimes directly to write the safe values. unit is the Unit that has the name now, or nil. done is true when all these pods
// may be deleted.
func (c *Controller) stopOrphanedRuntimes(
	ctx context.Context, key types.NamespacedName, unit *v1alpha1.Unit, pods []*corev1.Pod,
) (done bool, err error) {
	done = true
	for _, pod := range pods {
		owner := metav1.GetControllerOf(pod)
		orphaned := unit == nil || (owner != nil && owner.UID != unit.UID)
		if !orphaned || !mayWrite(pod) {
			continue
		}
		// The Unit is also missing if the store (etcd) has lost its data, and that must not stop the plant. Installation returns an error
		// in that case.
		if _, err := c.objects.Installation(ctx); err != nil {
			return false, err
		}
		// End also sends the request, so the loop must reach every pod.
		if mayDelete := c.End(key, pod.UID); !mayDelete {
			done = false
		}
	}
	return done, nil
}

// deletionStart returns when the deletion of the Unit or of its namespace began, whichever was first.
func deletionStart(unit *v1alpha1.Unit, namespaceDeletedAt time.Time) time.Time {
	switch {
	case unit.DeletionTimestamp == nil:
		return namespaceDeletedAt
	case namespaceDeletedAt.IsZero():
		return unit.DeletionTimestamp.Time
	default:
		return times.Earlier(unit.DeletionTimestamp.Time, namespaceDeletedAt)
	}
}

// abort sends the command ABORT, which makes the runtime write the safe values. It sends nothing if the Unit is already aborting, or is
// about to become Idle.
func (c *Controller) abort(ctx context.Context, key types.NamespacedName, unit *v1alpha1.Unit) error {
	// Resetting leads from a stopped state to Idle. If it has no steps to execute, the Unit may be Idle by now although the cache still
	// shows Resetting. ABORT would then needlessly write the safe values a second time.
	almostIdle := unit.Status.State == v1alpha1.UnitResetting && !plantconfig.HasSteps(unit, v1alpha1.UnitResetting)
	if unit.Status.State == v1alpha1.UnitAborting || almostIdle {
		return nil
	}
	_, err := c.Client.Units(key.Namespace).Command(ctx, key.Name, &v1alpha1.UnitCommand{Spec: v1alpha1.UnitCommandSpec{
		Command: v1alpha1.CommandAbort, Reason: "the Unit or its namespace is being deleted",
	}}, metav1.CreateOptions{})
	if apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		// The Unit has changed its state, or is gone. The next check sees that.
		return nil
	}
	return err
}
