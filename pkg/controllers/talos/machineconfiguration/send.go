package machineconfiguration

import (
	"context"
	"fmt"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/volumeplan"
)

// The server may crash, or lose the response, after it has sent the first configuration. So it first stores its intent in
// status.configuration. If a later attempt finds an intent without a result (perhapsSent), it must assume that the machine may already be
// installing.
//
// The boot medium can select the installer image, so the final configuration is rendered only after the machine has responded.

// attempt is one try to send a machine its first configuration.
type attempt struct {
	machine *v1alpha1.TalosMachine
	cluster *v1alpha1.TalosCluster
	bundle  *secrets.Bundle
	input   render.Input
	// config is set when the boot medium is known.
	config []byte
	// hardware is set when the machine has reported its identity. It is stored, because discovery may be late or may not know the address.
	// The approval takes its first matching disk from it, and a review shows it.
	hardware *v1alpha1.MachineHardware
	// target is the address with the port. intent is the record that is stored before the configuration is sent.
	target string
	intent v1alpha1.MachineConfiguration
}

// render sets a.config to the configuration for a boot medium, and updates a.intent to match.
func (a *attempt) render(medium *v1alpha1.BootMedium) (err error) {
	in := a.input.WithMedium(medium)
	// AppliedAt is set only if the machine already runs (see adopt). The renderer then skips its check of the Talos version of the medium,
	// which matters only for an installation.
	in.Machine.Status.Configuration.AppliedAt = a.intent.AppliedAt
	a.config, err = render.Render(in)
	a.intent.Hash = render.HashOf(a.config)
	a.intent.BootMedium = medium
	return err
}

// send opens a connection, verifies the machine, records the planned configuration, and sends it on the same connection.
func (c *Controller) send(ctx context.Context, a attempt) (attemptResult, error) {
	session, failure := c.connect(ctx, &a)
	if failure != nil {
		// The connection may have failed because the machine already runs in this cluster. Then it needs no configuration.
		if adopted := c.adopt(ctx, a, failure.reason); adopted != nil {
			return *adopted, nil
		}
		return *failure, nil
	}
	defer session.Close()

	// Check the pause again. The write in storeIntent detects only changes of the machine, not those of its cluster.
	if cluster := c.Clusters.Get(a.cluster.Namespace, a.cluster.Name); cluster != nil && cluster.Spec.Paused {
		return a.result(v1alpha1.ReasonPaused,
			fmt.Sprintf("spec.paused is true in TalosCluster %s, so the server does not configure the machine", cluster.Name)), nil
	}
	// Note whether an earlier attempt may have configured the machine, before storeIntent overwrites its intent.
	earlierResultUnknown := perhapsSent(a.machine)
	a.intent.Fingerprint = session.Fingerprint()
	recorded, err := c.storeIntent(ctx, a)
	if err != nil {
		return attemptResult{}, err
	}

	a.machine = recorded
	applyCtx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	result, err := session.ApplyConfiguration(applyCtx, a.config, maintenance.ApplyOptions{})
	if err != nil {
		return c.notApplied(a, err, earlierResultUnknown), nil
	}
	return c.applied(ctx, a, result.Warnings), nil
}

// applied logs and returns the result of an attempt whose configuration the machine has taken.
func (c *Controller) applied(ctx context.Context, a attempt, warnings []string) attemptResult {
	now := metav1.NewTime(c.Clock.Now())
	configuration := a.machine.Status.Configuration.DeepCopy()
	configuration.AppliedAt = &now
	var message strings.Builder
	message.WriteString(fmt.Sprintf("%s took the configuration", configuration.Endpoint))
	for _, warning := range warnings {
		message.WriteString("; " + warning)
	}

	klog.FromContext(ctx).Info("Machine took its configuration", "endpoint", configuration.Endpoint, "hash", configuration.Hash)
	out := a.result(v1alpha1.ReasonApplied, notice.Redacted(message.String(), a.bundle))
	out.configuration = configuration
	return out
}

// connect opens a session and verifies that the machine is the approved one. It renders the configuration for the machine's boot
// medium, and returns the session. After a failure, it returns the result of the attempt instead.
func (c *Controller) connect(ctx context.Context, a *attempt) (maintenance.Client, *attemptResult) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	session, err := c.Dial(ctx, a.target)
	if err != nil {
		return nil, a.notSent(reasonForUnreadIdentity(nodeerror.ClassOf(err)), machines.Explain(err, a.bundle))
	}
	closeAndRefuse := func(reason, message string) (maintenance.Client, *attemptResult) {
		session.Close()
		return nil, a.notSent(reason, message)
	}

	hardware, err := session.Identity(ctx)
	if err != nil {
		return closeAndRefuse(reasonForUnreadIdentity(nodeerror.ClassOf(err)), machines.Explain(err, a.bundle))
	}
	if inventory.Equal(a.machine.Spec.Identity, inventory.Identity(hardware)) {
		a.hardware = inventory.Describe(hardware)
	}
	if mismatch := inventory.Verify(a.machine, a.intent.Endpoint, hardware, session.Fingerprint()); mismatch != nil {
		return closeAndRefuse(mismatch.Reason, mismatch.Message+". Nothing was sent")
	}
	if problem := a.renderForBootMedium(hardware); problem != nil {
		return closeAndRefuse(problem.reason, problem.message)
	}
	if problem := (volumeplan.Change{Input: a.input, Wanted: a.config}).Check(hardware); problem != "" {
		return closeAndRefuse(v1alpha1.ReasonRoleDiskNotFound, problem+". Nothing was sent")
	}
	// Do not send again too early, because a machine that took the earlier configuration needs a moment to leave maintenance mode.
	if perhapsSent(a.machine) && c.Clock.Since(a.machine.Status.Configuration.IntendedAt.Time) < resendDelay {
		return closeAndRefuse(v1alpha1.ReasonMachineBusy, "the machine is still in maintenance mode after its configuration")
	}
	return session, nil
}

// notSent returns the result of an attempt that ends before the configuration is sent. If the result of an earlier attempt is unknown, it
// stays unknown unless the machine itself shows a problem.
func (a *attempt) notSent(reason, message string) *attemptResult {
	if perhapsSent(a.machine) && !reportedByMachine(reason) {
		reason = v1alpha1.ReasonOutcomeUnknown
		message = fmt.Sprintf(
			"the server does not know whether %s took the configuration: %s", a.machine.Status.Configuration.Endpoint, message)
	}
	// Redact the message, because parts of it come from the machine.
	return new(a.result(reason, notice.Redacted(message, a.bundle)))
}

// renderForBootMedium renders the configuration for the medium that the machine has booted.
// It returns why the machine must not get it, or nil.
func (a *attempt) renderForBootMedium(hardware maintenance.Hardware) *attemptProblem {
	medium := v1alpha1.BootMedium(ptr.Deref(hardware.BootMedium, maintenance.BootMedium{}))
	// Talos runs the installer only if the machine has no system disk yet.
	installs := inventory.Plan(a.machine.Spec.Install, hardware).System == nil
	installer, err := render.CheckInstaller(a.input, medium, installs)
	if err == nil {
		err = a.render(&medium)
	}
	// A schematic identifies the extensions of a Talos image. Do not install one that the approver could not see.
	approvedWithoutMedium := ptr.Deref(a.machine.Status.Approval, v1alpha1.MachineApproval{}).BootMedium == nil
	mediumSelectsInstaller := installs && !installer.Declared
	unapprovedSchematic := approvedWithoutMedium && render.IsCustomized(medium)
	switch {
	case err != nil:
		return &attemptProblem{v1alpha1.ReasonRenderFailed, err.Error()}
	case installer.Blocker != "":
		return &attemptProblem{v1alpha1.ReasonNoMatchingInstaller, installer.Blocker}
	case mediumSelectsInstaller && unapprovedSchematic:
		return &attemptProblem{v1alpha1.ReasonBootMediumChanged, "the machine was approved before it reported its schematic " +
			medium.Schematic + ", and neither spec.installImage nor a patch names an installer"}
	}
	return nil
}

// storeIntent records the planned configuration. The write fails if the machine changed since it was read, for example because its
// approval was withdrawn. Then nothing is sent.
func (c *Controller) storeIntent(ctx context.Context, a attempt) (*v1alpha1.TalosMachine, error) {
	now := metav1.NewTime(c.Clock.Now())
	desired := a.machine.DeepCopy()
	desired.Status.Configuration = a.intent.DeepCopy()
	desired.Status.Configuration.IntendedAt = &now
	desired.Status.Phase = v1alpha1.MachineConfiguring
	desired.Status.Hardware = a.hardware
	// The kubelet creates the Node with the taints of this configuration, so record that the server owns them. For a wiped machine,
	// package taloscluster already tracks the taints of its existing Node.
	tracked := meta.FindStatusCondition(desired.Status.Conditions, v1alpha1.ConditionTaintsApplied) != nil
	if desired.Spec.Role == v1alpha1.RoleWorker && !tracked {
		desired.Status.ManagedTaints = machines.TaintsOfNewNode(desired)
	}
	recorded, err := c.Client.TalosV1alpha1().TalosMachines(desired.Namespace).
		UpdateStatus(ctx, desired, metav1.UpdateOptions{FieldManager: fieldManager})
	switch {
	case apierrors.IsConflict(err):
		return nil, fmt.Errorf("TalosMachine %s/%s changed before its configuration, so nothing was sent: %w",
			desired.Namespace, desired.Name, err)
	case err != nil:
		return nil, fmt.Errorf("TalosMachine %s/%s: cannot record the planned configuration, so nothing was sent: %w",
			desired.Namespace, desired.Name, err)
	}
	return recorded, nil
}

// notApplied returns the result of a failed attempt. The stored intent stays while the machine may have the configuration.
func (c *Controller) notApplied(a attempt, err error, earlierResultUnknown bool) attemptResult {
	reason := applyReason(nodeerror.ClassOf(err))
	// Keep the result unknown: the machine may have failed this request because it took the earlier one.
	if earlierResultUnknown && reason != v1alpha1.ReasonRefused {
		reason = v1alpha1.ReasonOutcomeUnknown
	}
	out := a.result(reason, machines.Explain(err, a.bundle))
	// The machine certainly has no configuration. Store the intent without IntendedAt, so that it no longer counts as perhaps sent.
	if reason != v1alpha1.ReasonOutcomeUnknown {
		out.configuration = a.intent.DeepCopy()
	}
	if reason == v1alpha1.ReasonRefused {
		out.configuration.RefusedAt = new(metav1.NewTime(c.Clock.Now()))
	}
	return out
}

// result returns the result for a reason. It adds the next step to the message.
func (a *attempt) result(reason, message string) attemptResult {
	message = machinestate.WithNextStep(a.machine, reason, message)
	return attemptResult{attemptProblem: attemptProblem{reason, message}, machine: a.machine, hardware: a.hardware}
}
