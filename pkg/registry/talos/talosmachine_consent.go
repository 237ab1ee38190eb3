package talos

import (
	"context"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/operation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/registry/rest"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/talos/machinerisk"
	"github.com/fieldplane/fieldplane/pkg/validation/talosrules"
)

// Consent serves talosmachines/consent. An operation, such as a reboot, waits if it would have risky effects, for example on running
// Units or on the quorum of etcd. With a POST, a user accepts such effects. The admission plugin PermissionRules decides who may do so
// for the Units of a namespace.
type Consent struct{ operations }

var _ rest.NamedCreater = &Consent{}

// New returns an empty request.
func (*Consent) New() runtime.Object { return &talos.ConsentRequest{} }

// Create records the consent in the machine's status, where the controller reads it.
func (c *Consent) Create(
	ctx context.Context, name string, obj runtime.Object, validate rest.ValidateObjectFunc, options *metav1.CreateOptions,
) (runtime.Object, error) {
	request, err := object.Request[*talos.ConsentRequest]("ConsentRequest", name, obj)
	if err != nil {
		return nil, err
	}
	request.Spec.Consent.User = object.UserName(ctx)
	if errs := validateConsent(ctx, request); len(errs) > 0 {
		return nil, apierrors.NewInvalid(talos.Kind("ConsentRequest"), name, errs)
	}
	if err := validate(ctx, request.DeepCopy()); err != nil {
		return nil, err
	}
	var previous *talos.MachineOperation
	machine, err := c.change(ctx, name, options, func(machine *talos.TalosMachine) error {
		previous = machine.Status.Operation.DeepCopy()
		return giveConsent(machine, request.Spec)
	})
	if err != nil {
		return nil, err
	}
	switch consent := machine.Status.Operation.Consent; {
	case equality.Semantic.DeepEqual(consent, previous.Consent):
	case consent == nil:
		warn(ctx, machinerisk.OfWithdrawnConsent(previous))
	default:
		warn(ctx, machinerisk.OfConsent(previous, *consent))
	}
	c.record(ctx, machine, options, talos.ReasonConsentChanged, describeConsent(machine.Status.Operation.Type, request.Spec.Consent))
	return &talos.ConsentRequest{ObjectMeta: metav1.ObjectMeta{Namespace: machine.Namespace, Name: name}, Spec: request.Spec}, nil
}

func validateConsent(ctx context.Context, request *talos.ConsentRequest) field.ErrorList {
	// Call the generated validation here, because the library runs it only for objects that it stores.
	path := field.NewPath("spec", "consent")
	errs := talos.Validate_Consent(ctx, operation.Operation{Type: operation.Create}, path, &request.Spec.Consent, nil)
	if len(errs) > 0 {
		return errs
	}
	return talosrules.ValidateConsentRequest(request)
}

// giveConsent replaces the consent of the operation that the request names.
func giveConsent(machine *talos.TalosMachine, spec talos.ConsentRequestSpec) error {
	if err := checkManaged(machine); err != nil {
		return err
	}
	current := machine.Status.Operation
	consent := spec.Consent.DeepCopy()
	affectsUnitsOrEtcd := len(consent.Namespaces) > 0 || consent.AcceptQuorumLoss
	switch {
	case current == nil:
		return conflict(machine, "the machine has no operation (status.operation)")
	case current.ID != spec.OperationID:
		return conflict(machine, "the machine now has another operation, %s: check its blockers and give consent again", current.Type)
	case !current.In(talos.StepWaiting, talos.StepChecking, talos.StepInstalling, talos.StepDraining):
		return conflict(machine, "the operation %s is in step %s, in which consent has no effect", current.Type, current.Step)
	case current.Type == talos.OperationReplace:
		return conflict(machine, "the operation Replace takes no consent")
	case current.Type == talos.OperationReset && affectsUnitsOrEtcd:
		return conflict(machine, "the operation Reset takes only skipDrain: it never removes a machine that Units or etcd need")
	}
	current.Consent = consent
	// A request that accepts nothing withdraws the consent.
	if len(acceptedEffects(*consent)) == 0 {
		current.Consent = nil
	}
	current.Accept(current.Consent)
	return nil
}

// describeConsent returns the message of the Event.
func describeConsent(kind talos.OperationType, consent talos.Consent) string {
	message := fmt.Sprintf("user %q withdraws the consent to the operation %s", consent.User, kind)
	if effects := acceptedEffects(consent); len(effects) > 0 {
		message = fmt.Sprintf("user %q accepts for the operation %s: %s", consent.User, kind, strings.Join(effects, "; "))
	}
	if consent.Reason != "" {
		message += fmt.Sprintf(". Reason: %q", consent.Reason)
	}
	return message
}

func acceptedEffects(consent talos.Consent) []string {
	var effects []string
	if len(consent.Namespaces) > 0 {
		effects = append(effects, "its effects on the Units in "+strings.Join(consent.Namespaces, ", "))
	}
	if consent.AcceptQuorumLoss {
		effects = append(effects, "etcd loses its quorum")
	}
	if consent.SkipDrain {
		effects = append(effects, "an impossible drain, and unknown health of the cluster")
	}
	return effects
}
