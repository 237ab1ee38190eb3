package talos

import (
	"context"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/util/dryrun"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/talos/machinerisk"
)

// Removal serves talosmachines/reset or talosmachines/replace. POST requests that the machine leaves its cluster.
type Removal struct {
	operations
	kind talos.OperationType
}

var _ rest.NamedCreater = &Removal{}

// New returns an empty request.
func (*Removal) New() runtime.Object { return &talos.RemovalRequest{} }

// Create records the request in the machine's status, where the controller reads it, and returns the effects.
func (r *Removal) Create(
	ctx context.Context, name string, obj runtime.Object, validate rest.ValidateObjectFunc, options *metav1.CreateOptions,
) (runtime.Object, error) {
	request, err := object.Request[*talos.RemovalRequest]("RemovalRequest", name, obj)
	if err != nil {
		return nil, err
	}
	dryRun := dryrun.IsDryRun(options.DryRun)
	confirm := request.Spec.Confirm
	isPreview := dryRun && confirm == ""
	if confirm != name && !isPreview {
		return nil, apierrors.NewInvalid(talos.Kind("RemovalRequest"), name, field.ErrorList{
			field.Invalid(field.NewPath("spec", "confirm"), confirm, "must be the name of the TalosMachine, which is its UUID"),
		})
	}
	if err := validate(ctx, request.DeepCopy()); err != nil {
		return nil, err
	}
	stored, err := r.status.Get(ctx, name, &metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	machine := stored.(*talos.TalosMachine)
	if err := checkRemovable(machine, r.kind); err != nil {
		return nil, err
	}

	response := &talos.RemovalRequest{ObjectMeta: metav1.ObjectMeta{Namespace: machine.Namespace, Name: name}, Spec: request.Spec}
	if hasOperation(machine, r.kind) && !dryRun {
		// This is a repeated request. Report success without new checks: they could fail, because the first request has already changed
		// the machine.
		return response, nil
	}
	if response.Status, err = r.effects(ctx, machine); err != nil {
		return nil, err
	}
	warnings := machinerisk.OfRemoval(r.kind, &response.Status.Assessment)
	if dryRun {
		warn(ctx, warnings)
		return response, nil
	}
	if refusals := response.Status.FinalBlockers(); len(refusals) > 0 {
		return nil, conflict(machine, "%s is refused: %s", r.kind, strings.Join(talos.Messages(refusals), "; "))
	}
	user := object.UserName(ctx)
	changed, err := r.change(ctx, name, options, func(current *talos.TalosMachine) error {
		return r.request(current, user)
	})
	if err != nil {
		return nil, err
	}
	warn(ctx, warnings)
	r.record(ctx, changed, options, talos.ReasonRemovalRequested, fmt.Sprintf("user %q requests the operation %s", user, r.kind))
	return response, nil
}

func (r *Removal) effects(ctx context.Context, machine *talos.TalosMachine) (talos.RemovalRequestStatus, error) {
	return object.Inspect(ctx, "check the removal", func(ctx context.Context) (talos.RemovalRequestStatus, error) {
		return r.checker.CheckRemoval(ctx, machine.Namespace, machine.Name, r.kind)
	})
}

// checkRemovable returns an error if the state of a machine does not allow a removal.
func checkRemovable(machine *talos.TalosMachine, kind talos.OperationType) error {
	if err := checkManaged(machine); err != nil {
		return err
	}
	operation := machine.Status.Operation
	beingReplaced := operation.Is(talos.OperationReplace) && operation.Underway()
	switch {
	case machine.Status.Configuration == nil || machine.Status.Configuration.AppliedAt == nil:
		return conflict(machine, "the machine has no configuration, so it is not in the cluster: withdraw its approval instead")
	// This is the only conflict between operations. Otherwise a removal supersedes the current operation, because that may be stuck.
	// Replace even supersedes Reset, because a machine can die during its reset.
	case kind == talos.OperationReset && beingReplaced:
		return conflict(machine, "the operation %s is in step %s: wait until it ends", operation.Type, operation.Step)
	}
	return nil
}

// request sets status.operation to this removal, unless it is already requested.
func (r *Removal) request(machine *talos.TalosMachine, user string) error {
	if err := checkRemovable(machine, r.kind); err != nil {
		return err
	}
	if !hasOperation(machine, r.kind) {
		r.setOperation(machine, r.kind, user)
	}
	return nil
}
