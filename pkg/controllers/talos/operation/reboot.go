package operation

import (
	"cmp"
	"context"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

const rebooting = "the machine reboots into its new configuration"

// verifyReboot follows a requested reboot. In this step, package machinestate sends the configuration and reboots the machine.
func (r run) verifyReboot(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	request := m.Status.Reboot
	completed := request != nil && request.CompletedAt != nil
	switch {
	case len(op.Blockers) > 0 && machines.SendsUpdate(m.TalosMachine):
		return r.show(ctx, m, op, rebooting)
	case m.RebootRequested() && !r.stepLasts(op, machines.ClearanceTime):
		return nil
	case m.RebootRequested() && !machines.SendsUpdate(m.TalosMachine):
		return r.postponeReboot(ctx, m, op)
	case m.RebootRequested() && m.Status.Update.RebootRequired && m.observed.IsUp() && !r.consentCovers(m, op):
		// Package machinestate must not repeat a lost request under a Unit that has started since.
		return r.step(ctx, m, op, v1alpha1.StepDraining, "the machine did not get the request to reboot")
	case m.RebootRequested():
		if !r.stepLasts(op, returnTime) {
			return nil
		}
	case completed && r.unready(m) == "" && m.nodeProblem == "":
		return r.end(ctx, m, "The machine has rebooted into its new configuration")
	case r.unready(m) == "":
		return r.end(ctx, m, "")
	case !r.stepLasts(op, returnTime) && (machines.SendsUpdate(m.TalosMachine) || m.Status.Update == nil):
		return nil
	}
	// A failed operation frees the lock, so that a user can repair the machine with another configuration.
	return r.fail(ctx, m, op, "the machine is not ready after the reboot. See its conditions Ready and UpToDate")
}

func (s *observedState) consentCovers(m *member, op *v1alpha1.MachineOperation) bool {
	effects := s.effectsOf(m, op.Type, s.usageOf(m))
	effects.Accept(op.Consent)
	return len(effects.Blockers) == 0
}

// postponeReboot handles a reboot that package machinestate has not begun in time.
func (r run) postponeReboot(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	cause := upToDate(m.TalosMachine)
	message := "the reboot has not begun: " + cause.Message
	switch {
	case cause.Reason == v1alpha1.ReasonWaitingForDrain:
		// Units may have started since the drain.
		return r.step(ctx, m, op, v1alpha1.StepDraining, draining)
	case !r.stepLasts(op, drainTime):
		return r.wait(ctx, m, op, newBlocker(cmp.Or(cause.Reason, v1alpha1.ReasonNotObserved), m.BlockerObject(), message))
	}
	if err := r.storeStatus(ctx, m, func(status *v1alpha1.TalosMachineStatus) { status.Reboot = nil }); err != nil {
		return err
	}
	return r.fail(ctx, m, op, message+". To try again: "+r.command("reboot machine "+m.Name))
}

// upToDate returns the condition UpToDate of a machine, or an empty one.
func upToDate(m *v1alpha1.TalosMachine) metav1.Condition {
	return ptr.Deref(meta.FindStatusCondition(m.Status.Conditions, v1alpha1.ConditionUpToDate), metav1.Condition{})
}

// awaitsRestart reports whether package machinestate waits for an operation RestartAPIServer.
func awaitsRestart(m *v1alpha1.TalosMachine) bool {
	return upToDate(m).Reason == v1alpha1.ReasonWaitingForUnits
}

// verifyRestart waits until package machinestate has taken over the lock, and sends the new API server.
func (r run) verifyRestart(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	switch {
	case machines.SendsUpdate(m.TalosMachine):
		return r.store(ctx, m, nil)
	case r.stepLasts(op, machines.ClearanceTime):
		// Units may have started since the check.
		return r.step(ctx, m, op, v1alpha1.StepWaiting, "the restart has not begun. See the condition UpToDate")
	}
	return nil
}
