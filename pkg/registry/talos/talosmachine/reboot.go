package talosmachine

import (
	"cmp"
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/util/dryrun"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// Reboot serves talosmachines/reboot. POST requests that the machine reboots into its waiting configuration.
type Reboot struct{ operations }

var (
	_ rest.Storage      = &Reboot{}
	_ rest.NamedCreater = &Reboot{}
)

// New returns an empty request.
func (*Reboot) New() runtime.Object { return &talos.RebootRequest{} }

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
	user := userName(ctx)
	machine, err := r.change(ctx, name, options, func(machine *talos.TalosMachine) error {
		return r.request(machine, request.Spec, user)
	})
	if err != nil {
		return nil, err
	}
	if request.Spec.AcceptQuorumLoss {
		consent := talos.Consent{User: user, AcceptQuorumLoss: true}
		r.record(ctx, machine, options, talos.ReasonConsentChanged, describeConsent(talos.OperationReboot, consent))
	}
	response := &talos.RebootRequest{
		ObjectMeta: metav1.ObjectMeta{Namespace: machine.Namespace, Name: machine.Name},
		Spec:       request.Spec,
		Status: talos.RebootRequestStatus{
			RequestedAt: machine.Status.Reboot.RequestedAt.DeepCopy(),
			Hash:        machine.Status.Reboot.Hash,
		},
	}
	if dryrun.IsDryRun(options.DryRun) {
		response.Status.Assessment = r.assess(ctx, machine)
	}
	return response, nil
}

// assess returns what the reboot of a machine would wait for. A failed check is a warning, because a request does not depend on it.
func (r *Reboot) assess(ctx context.Context, machine *talos.TalosMachine) talos.Assessment {
	assessment, err := object.Inspect(ctx, "check the reboot", func(ctx context.Context) (talos.Assessment, error) {
		return r.checker.CheckReboot(ctx, machine.Namespace, machine.Name)
	})
	if err != nil {
		return talos.Assessment{Warnings: []talos.Blocker{{Reason: talos.ReasonRequestFailed, Message: err.Error()}}}
	}
	assessment.Accept(machine.Status.Operation.Consent)
	return assessment
}

// request records a request to reboot into the waiting configuration. If spec.Hash is set, it must be the configuration's hash.
func (r *Reboot) request(machine *talos.TalosMachine, spec talos.RebootRequestSpec, user string) error {
	if err := checkManaged(machine); err != nil {
		return err
	}
	update := machine.Status.Update
	switch {
	case update == nil || !update.RebootRequired || update.Hash == "":
		return conflict(machine, "no configuration waits for a reboot (status.update.rebootRequired): see the condition UpToDate")
	case spec.Hash != "" && spec.Hash != update.Hash:
		return conflict(machine, "the configuration that waits for a reboot now is %s, not %s: check it and request the reboot again",
			update.Hash, spec.Hash)
	}
	// Keep an active request and its operation, because the controllers record their progress in them.
	active := machine.RebootRequested()
	if !active || !hasOperation(machine, talos.OperationReboot) {
		if err := checkRebootable(machine); err != nil {
			return err
		}
		r.setOperation(machine, talos.OperationReboot, user)
	}
	if !active {
		now := metav1.NewTime(r.clock.Now())
		machine.Status.Reboot = &talos.MachineRebootStatus{RequestedAt: &now, RequestedBy: user, Hash: update.Hash}
	}
	if spec.AcceptQuorumLoss {
		return acceptQuorumLoss(machine, user)
	}
	return nil
}

// acceptQuorumLoss adds the loss of the quorum to the user's own consent. Another user may have accepted the effects on Units only
// because the Kubernetes API stays up.
func acceptQuorumLoss(machine *talos.TalosMachine, user string) error {
	operation := machine.Status.Operation
	consent := cmp.Or(operation.Consent, &talos.Consent{User: user})
	if consent.User != user && !consent.AcceptQuorumLoss {
		return conflict(machine, "user %q has not accepted the loss of the quorum: give a new consent for all effects", consent.User)
	}
	consent.AcceptQuorumLoss = true
	operation.Consent = consent
	operation.Accept(consent)
	return nil
}

// checkRebootable returns an error if a new reboot may not replace the operation of a machine.
func checkRebootable(machine *talos.TalosMachine) error {
	switch operation := machine.Status.Operation; {
	case underway(operation):
		return conflict(machine, "the operation %s is in step %s: wait until it ends", operation.Type, operation.Step)
	case operation == nil || operation.Type == talos.OperationReboot:
	case operation.Step == talos.StepFailed:
		return conflict(machine, "the operation %s has failed: follow status.operation.message first", operation.Type)
	case operation.Type == talos.OperationReset || operation.Type == talos.OperationReplace:
		return conflict(machine, "the machine waits for the operation %s, which removes it from its cluster", operation.Type)
	}
	return nil
}
