package talosmachine

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/talos"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// Reboot serves talosmachines/reboot. POST requests that the machine reboots into its waiting configuration.
type Reboot struct {
	status *object.Subresource
	clock  clock.PassiveClock
}

var (
	_ rest.Storage      = &Reboot{}
	_ rest.NamedCreater = &Reboot{}
)

// New returns an empty request.
func (*Reboot) New() runtime.Object { return &talos.RebootRequest{} }

// Destroy does nothing: the store belongs to the main resource.
func (*Reboot) Destroy() {}

// Create records the request in the machine's status, where the controller reads it. It refuses the request if no
// configuration waits for a reboot, or another one than the request names.
func (r *Reboot) Create(
	ctx context.Context, name string, obj runtime.Object, validate rest.ValidateObjectFunc, options *metav1.CreateOptions,
) (runtime.Object, error) {
	request, err := object.Request[*talos.RebootRequest]("RebootRequest", name, obj)
	if err != nil {
		return nil, err
	}
	if err := validate(ctx, request.DeepCopy()); err != nil {
		return nil, err
	}
	var user string
	if info, ok := genericapirequest.UserFrom(ctx); ok {
		user = info.GetName()
	}
	changed, err := r.status.ChangeStatus(ctx, name, options.DryRun, func(obj runtime.Object) error {
		return requestReboot(obj.(*talos.TalosMachine), request.Spec, user, r.clock.Now())
	})
	if err != nil {
		return nil, err
	}
	machine := changed.(*talos.TalosMachine)
	return &talos.RebootRequest{
		ObjectMeta: metav1.ObjectMeta{Namespace: machine.Namespace, Name: machine.Name},
		Spec:       request.Spec,
		Status: talos.RebootRequestStatus{
			RequestedAt: machine.Status.Reboot.RequestedAt.DeepCopy(),
			Hash:        machine.Status.Reboot.Hash,
		},
	}, nil
}

// requestReboot records a request to reboot into the waiting configuration. If spec.Hash is set, it must be the configuration's hash.
func requestReboot(machine *talos.TalosMachine, spec talos.RebootRequestSpec, user string, now time.Time) error {
	refuse := func(format string, args ...any) error {
		return apierrors.NewConflict(talos.Resource("talosmachines"), machine.Name, fmt.Errorf(format, args...))
	}
	update := machine.Status.Update
	switch {
	case machine.DeletionTimestamp != nil:
		return refuse("the machine is being deleted")
	case !talos.IsApproved(machine):
		return refuse("the machine is not approved")
	case update == nil || !update.RebootRequired || update.Hash == "":
		return refuse("no configuration waits for a reboot (status.update.rebootRequired)")
	case spec.Hash != "" && spec.Hash != update.Hash:
		return refuse("the configuration that waits for a reboot now is %s, not %s: check it and request the reboot again",
			update.Hash, spec.Hash)
	}
	// Keep an active request, because the controller records its progress in it.
	if !requestActive(machine) {
		machine.Status.Reboot = &talos.MachineRebootStatus{RequestedAt: &metav1.Time{Time: now}, RequestedBy: user, Hash: update.Hash}
	}
	if request := machine.Status.Reboot; spec.AcceptQuorumLoss && !request.AcceptQuorumLoss {
		request.AcceptQuorumLoss = true
		request.RequestedBy = user
	}
	return nil
}

// requestActive reports whether the controller processes, or will process, a request for the waiting configuration. A request
// that failed, or that is older than the approval or the change, is not active. The user must be able to repeat it.
func requestActive(machine *talos.TalosMachine) bool {
	update := machine.Status.Update
	request := machine.Status.Reboot
	approval := machine.Status.Approval
	switch {
	case request == nil || request.Hash != update.Hash || request.RequestedAt == nil || request.CompletedAt != nil:
		return false
	case update.IntendedAt != nil:
		return true
	case request.IntendedAt != nil:
		return false
	}
	return !request.RequestedAt.Before(update.Since) && (approval == nil || !request.RequestedAt.Before(&approval.Time))
}
