package talos

import (
	"cmp"
	"context"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/util/dryrun"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/talos/machinerisk"
)

// maxRebootCheckTime limits the time by which the warnings delay a reboot.
const maxRebootCheckTime = 3 * time.Second

// Reboot serves talosmachines/reboot. POST requests a reboot. If a new configuration waits for a reboot (status.pendingConfigHash), the
// machine boots into that one.
type Reboot struct{ operations }

var _ rest.NamedCreater = &Reboot{}

// New returns an empty request.
func (*Reboot) New() runtime.Object { return &talos.RebootRequest{} }

// Create records the request in the machine's status, where the controller reads it. It refuses a request for a
// configuration that neither runs nor waits.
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
	user := object.UserName(ctx)
	dryRun := dryrun.IsDryRun(options.DryRun)
	// Assess before the request is stored. Afterwards, the machine may already be down.
	assess := sync.OnceValue(func() talos.Assessment { return r.assess(ctx, name, dryRun) })
	isNew := false
	machine, err := r.change(ctx, name, options, func(machine *talos.TalosMachine) error {
		previous := machine.Status.Operation.DeepCopy()
		if err := r.request(machine, request.Spec, user); err != nil {
			return err
		}
		if isNew = !equality.Semantic.DeepEqual(previous, machine.Status.Operation); isNew {
			assess()
		}
		return nil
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
		Status:     talos.RebootRequestStatus{OperationID: machine.Status.Operation.ID, Hash: machine.Status.Operation.ConfigHash()},
	}
	if !isNew && !dryRun {
		return response, nil
	}
	assessment := assess()
	assessment.Accept(machine.Status.Operation.Consent)
	warn(ctx, machinerisk.OfReboot(machine, request.Spec, &assessment))
	if dryRun {
		response.Status.Assessment = assessment
	}
	return response, nil
}

// assess returns what the reboot of a machine would wait for without consent. A request does not depend on this check, so its failure is
// only a warning, and only in a dry run.
func (r *Reboot) assess(ctx context.Context, name string, dryRun bool) talos.Assessment {
	if !dryRun {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, maxRebootCheckTime)
		defer cancel()
	}
	assessment, err := object.Inspect(ctx, "check the reboot", func(ctx context.Context) (talos.Assessment, error) {
		return r.checker.CheckReboot(ctx, genericapirequest.NamespaceValue(ctx), name)
	})
	switch {
	case err == nil:
		return assessment
	case dryRun:
		return talos.Assessment{Warnings: []talos.Blocker{{Reason: talos.ReasonRequestFailed, Message: err.Error()}}}
	}
	return talos.Assessment{}
}

// request sets status.operation to a new reboot, unless the same reboot is already requested.
func (r *Reboot) request(machine *talos.TalosMachine, spec talos.RebootRequestSpec, user string) error {
	if err := checkManaged(machine); err != nil {
		return err
	}
	newConfigHash, err := newConfigHashOfReboot(machine, spec.Hash)
	if err != nil {
		return err
	}
	if !repeatsReboot(machine, spec.Hash, newConfigHash) {
		if err := checkRebootable(machine); err != nil {
			return err
		}
		r.setOperation(machine, talos.OperationReboot, user)
		if newConfigHash != "" {
			machine.Status.Operation.Change = &talos.MachineChange{ConfigHash: newConfigHash}
		}
	}
	if spec.AcceptQuorumLoss {
		return acceptQuorumLoss(machine, user)
	}
	return nil
}

// repeatsReboot reports whether the machine's operation already is the requested reboot, so that a repeated request does not reboot the
// machine twice. requestedHash is spec.hash of the request, and newConfigHash is the result of newConfigHashOfReboot.
func repeatsReboot(machine *talos.TalosMachine, requestedHash, newConfigHash string) bool {
	if !hasOperation(machine, talos.OperationReboot) {
		return false
	}
	// A special case is a request that is repeated late. Suppose that the first request asked for the pending configuration B, and the
	// machine has booted into B, but is not healthy yet. The operation still has the hash B. But B is no longer pending, so newConfigHash
	// is "", and the normal comparison at the end would fail. Compare the hash in the request instead.
	operation := machine.Status.Operation
	if newConfigHash == "" && operation.In(talos.StepRebooting) {
		// A reboot that changes no configuration has no hash of its own.
		hashAfterReboot := cmp.Or(operation.ConfigHash(), machine.Status.ConfigHash)
		return requestedHash == "" || requestedHash == hashAfterReboot
	}
	return operation.ConfigHash() == newConfigHash
}

// newConfigHashOfReboot returns the hash of the configuration that a reboot gives a machine, or "" if it keeps its configuration.
//
// requestedHash names the configuration that the user expects after the reboot:
//
//	empty                     the pending configuration if there is one, otherwise no change
//	status.pendingConfigHash  the pending configuration
//	status.configHash         no change
//	any other hash            the request is refused
func newConfigHashOfReboot(machine *talos.TalosMachine, requestedHash string) (string, error) {
	status := &machine.Status
	acceptsPending := requestedHash == "" || requestedHash == status.PendingConfigHash
	switch {
	case status.PendingConfigHash != "" && acceptsPending:
		return status.PendingConfigHash, nil
	case requestedHash != "" && requestedHash != status.ConfigHash:
		return "", conflict(machine, "the configuration %s neither runs nor waits for a reboot (waiting: %s): request the reboot again",
			requestedHash, cmp.Or(status.PendingConfigHash, "none"))
	case !talos.IsConfigured(machine):
		return "", conflict(machine, "the machine has no configuration yet")
	}
	return "", nil
}

// acceptQuorumLoss adds the loss of the etcd quorum to the consent of the operation. It refuses to extend the consent of another user,
// who may have accepted the effects on Units only because the Kubernetes API stays up.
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
	case operation.In(talos.StepFailed):
		return nil // A reboot may replace any failed operation.
	case operation.Removes():
		return conflict(machine, "the machine has the operation %s, which removes it from its cluster", operation.Type)
	case operation.Is(talos.OperationUpgrade) && operation.Underway():
		return conflict(machine, "the operation %s is in step %s, and reboots the machine", operation.Type, operation.Step)
	}
	return nil
}
