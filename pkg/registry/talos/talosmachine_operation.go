package talos

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/util/dryrun"
	"k8s.io/apiserver/pkg/warning"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// eventTimeout limits the time for which a caller waits for the Event.
const eventTimeout = 3 * time.Second

// statusStore reads a machine and changes its status.
type statusStore interface {
	Get(ctx context.Context, name string, options *metav1.GetOptions) (runtime.Object, error)
	ChangeStatus(ctx context.Context, name string, dryRun []string, change func(runtime.Object) error) (runtime.Object, error)
}

// Checker reports what an operation would wait for without consent, and its effects. It changes nothing.
type Checker interface {
	CheckReboot(ctx context.Context, namespace, machine string) (talos.Assessment, error)
	CheckRemoval(ctx context.Context, namespace, machine string, kind talos.OperationType) (talos.RemovalRequestStatus, error)
}

// operations is the common part of the subresources reboot, reset, replace and consent. Each writes its request into status.operation of
// the machine, and the controller taloscluster executes it.
type operations struct {
	object.NoDestroy
	status      statusStore
	checker     Checker
	clock       clock.PassiveClock
	newID       func() string
	events      corev1client.EventsGetter
	eventSource string
}

// change changes the status of a stored machine. edit is called again after a conflict.
func (o operations) change(
	ctx context.Context, name string, options *metav1.CreateOptions, edit func(*talos.TalosMachine) error,
) (*talos.TalosMachine, error) {
	changed, err := o.status.ChangeStatus(ctx, name, options.DryRun, func(obj runtime.Object) error {
		return edit(obj.(*talos.TalosMachine))
	})
	if err != nil {
		return nil, err
	}
	return changed.(*talos.TalosMachine), nil
}

// record writes a request into the log and an Event, so that a trace remains after the operation has ended and status.operation is
// removed. It ignores a dry run.
func (o operations) record(ctx context.Context, machine *talos.TalosMachine, options *metav1.CreateOptions, reason, message string) {
	if dryrun.IsDryRun(options.DryRun) {
		return
	}
	logger := klog.FromContext(ctx).WithValues("machine", klog.KObj(machine))
	logger.Info("Request for an operation", "reason", reason, "message", message)

	// Create the Event directly, because an EventRecorder would merge or drop similar Events.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), eventTimeout)
	defer cancel()
	now := metav1.NewTime(o.clock.Now())
	_, err := o.events.Events(machine.Namespace).Create(ctx, &corev1.Event{
		ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprintf("%s.%x", machine.Name, now.UnixNano())},
		InvolvedObject: corev1.ObjectReference{
			APIVersion: talos.SchemeGroupVersion.String(), Kind: "TalosMachine",
			Namespace: machine.Namespace, Name: machine.Name, UID: machine.UID,
		},
		Source:         corev1.EventSource{Component: o.eventSource},
		Type:           corev1.EventTypeNormal,
		Reason:         reason,
		Message:        message,
		FirstTimestamp: now,
		LastTimestamp:  now,
		Count:          1,
	}, metav1.CreateOptions{})
	if err != nil {
		logger.Error(err, "The request has no Event")
	}
}

// warn adds Warning headers to the response.
func warn(ctx context.Context, warnings []string) {
	for _, text := range warnings {
		warning.AddWarning(ctx, "", text)
	}
}

// conflict returns a 409 for a request that the state of a machine does not allow.
func conflict(machine *talos.TalosMachine, format string, args ...any) error {
	return apierrors.NewConflict(talos.Resource("talosmachines"), machine.Name, fmt.Errorf(format, args...))
}

// checkManaged returns an error if no controller would run an operation of the machine.
func checkManaged(machine *talos.TalosMachine) error {
	switch {
	case machine.DeletionTimestamp != nil:
		return conflict(machine, "the machine is being deleted")
	case !talos.IsApproved(machine) && talos.IsConfigured(machine):
		return conflict(machine, "the machine is not approved: approve it again first, even if it has failed")
	case !talos.IsApproved(machine):
		return conflict(machine, "the machine is not approved")
	}
	return nil
}

// setOperation replaces the operation of a machine with a new one that waits.
func (o operations) setOperation(machine *talos.TalosMachine, kind talos.OperationType, user string) {
	machine.Status.Operation = &talos.MachineOperation{
		ID: o.newID(), Type: kind, Step: talos.StepWaiting, CreatedAt: metav1.NewTime(o.clock.Now()), RequestedBy: user,
	}
}

// hasOperation reports whether a machine has an operation of this type that has not failed.
func hasOperation(machine *talos.TalosMachine, kind talos.OperationType) bool {
	operation := machine.Status.Operation
	return operation.Is(kind) && operation.Step != talos.StepFailed
}
