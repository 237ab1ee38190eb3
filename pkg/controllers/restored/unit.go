package restored

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// units updates the status of every Unit after a restore. It returns the number of changed Units.
//
// Every Unit is written once for each restore, even if only its RestoreID changes. The reason is that a runtime ignores messages with a
// lower revision of the Unit than it has already seen. If the snapshot has revision 100 and the runtime has seen 120, it would ignore the
// server. A write after the restore gives the Unit a higher revision than both.
func (p *Processor) units(ctx context.Context, mark Mark) (int, error) {
	// This is a dry run: applyRestore changes only the listed copy, which is then discarded.
	needsUpdate := func(unit *v1alpha1.Unit) bool {
		_, changed := p.applyRestore(unit, mark)
		return changed
	}
	names, err := listNames(ctx, p.Client.PhysicalV1alpha1().Units(metav1.NamespaceAll).List, needsUpdate)
	if err != nil {
		return 0, fmt.Errorf("units: %w", err)
	}
	return changeEach(ctx, names, func(ctx context.Context, name types.NamespacedName) (bool, error) { return p.unit(ctx, name, mark) })
}

// unit stores the result of applyRestore for one Unit, and sends an Event if the Unit is held.
func (p *Processor) unit(ctx context.Context, name types.NamespacedName, mark Mark) (changed bool, err error) {
	units := p.Client.PhysicalV1alpha1().Units(name.Namespace)
	err = retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		unit, err := units.Get(ctx, name.Name, metav1.GetOptions{})
		if err != nil {
			return work.IgnoreNotFound(err)
		}
		message, needsWrite := p.applyRestore(unit, mark)
		if !needsWrite {
			return nil
		}
		if _, err := units.UpdateStatus(ctx, unit, metav1.UpdateOptions{FieldManager: fieldManager}); err != nil {
			return work.IgnoreNotFound(err)
		}
		changed = true
		if message != "" {
			p.sendEvent("Unit", unit, v1alpha1.SchemeGroupVersion.String(), message)
		}
		return nil
	})
	if err != nil {
		return changed, fmt.Errorf("unit %s: %w", name, err)
	}
	return changed, nil
}

// applyRestore updates the status of a Unit after a restore. It returns the message for users and whether the status changed.
func (p *Processor) applyRestore(unit *v1alpha1.Unit, mark Mark) (message string, changed bool) {
	now := metav1.NewTime(p.Clock.Now())
	previous := unit.Status.State
	message, held := holdIfNeeded(unit, mark, now, p.NewID)
	commandVoided := voidCommand(unit, mark)
	writesMarked := markWritesUncertain(unit, mark)
	changed = cmp.Or(held, commandVoided, writesMarked) // true if any of them is
	if unit.Status.RestoreID != mark.ID {
		changed = true
		unit.Status.RestoreID = mark.ID
		// End all bypasses, because a user may have ended them after the snapshot.
		unit.Status.TimedOverrides = nil
		// The runtime may have moved since the snapshot. It would step down if it learned that its predecessor is the active one.
		unit.Status.RuntimePodName = ""
		unit.Status.RuntimePodUID = ""
		setRestoredCondition(unit, mark, previous, message, now)
	}
	return message, changed
}

// setRestoredCondition adds the condition Restored. previous is the state in the snapshot. message is that of the hold, or "".
func setRestoredCondition(unit *v1alpha1.Unit, mark Mark, previous v1alpha1.UnitState, message string, now metav1.Time) {
	switch {
	case message != "":
		// The message of the hold explains the restore.
	case previous != "" && isa88.Active(isa88.State(previous)):
		message = fmt.Sprintf("%s. The Unit was %s and continues", mark, previous)
	default:
		message = fmt.Sprintf("%s. The Unit was %s. It may have been started later: check the equipment",
			mark, cmp.Or(previous, v1alpha1.UnitIdle))
	}
	meta.SetStatusCondition(&unit.Status.Conditions, metav1.Condition{
		Type: v1alpha1.ConditionRestored, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonRuntimeUnchecked, Message: message,
		ObservedGeneration: unit.Generation, LastTransitionTime: now,
	})
}

// holdIfNeeded holds a Unit according to its state. The server does not know what happened since the snapshot, so a Unit must not run
// before a user has checked the equipment.
//
//   - Starting, Running, Restarting and unknown states: Holding, with the restore as a cause. Also Resetting with a
//     sequence, whose steps must not begin now.
//   - Holding, Held: the state stays, and the restore becomes a further cause. The runtime writes the safe values again, because the
//     devices may have other values since the snapshot.
//   - Completing, Stopping, Aborting, Resetting without a sequence: no change. These states never lead to Running, whereas a hold would
//     allow a RESTART.
//   - Idle, Complete, Stopped, Aborted: no change.
func holdIfNeeded(unit *v1alpha1.Unit, mark Mark, now metav1.Time, newID func() string) (message string, changed bool) {
	status := &unit.Status
	cause := v1alpha1.UnitHoldCause{Cause: v1alpha1.HoldCauseSystem, Object: v1alpha1.ObjectStore, DetectedAt: &now, Message: mark.String()}

	switch state := isa88.State(status.State); {
	case comesToRest(unit):
		return "", false
	case state == isa88.Holding, state == isa88.Held:
		if status.RestoreID == mark.ID {
			return "", false // This restore has been applied already.
		}
		renewHold(status, cause, now, newID())
		message = fmt.Sprintf("%s. The Unit stays held, and repeats its stop", mark)
	default:
		status.Hold = &v1alpha1.UnitHold{
			StartedAt: &now, PreviousState: status.State, Episode: newID(), Causes: []v1alpha1.UnitHoldCause{cause},
		}
		status.State = v1alpha1.UnitHolding
		status.LastTransitionTime = &now
		message = fmt.Sprintf("%s. The Unit was %s and is held now. Check the equipment before RESTART", mark, status.Hold.PreviousState)
	}
	// An override of failed devices ends with each hold, so that RESTART checks the devices again.
	status.Overridden = nil
	return message, true
}

// renewHold adds a cause to the hold of a Unit that is already held, and gives the hold a new episode.
func renewHold(status *v1alpha1.UnitStatus, cause v1alpha1.UnitHoldCause, now metav1.Time, episode string) {
	if status.Hold == nil {
		status.Hold = &v1alpha1.UnitHold{StartedAt: &now}
	}
	if len(status.Hold.Causes) >= v1alpha1.MaxHoldCauses {
		// Make room for one more cause. Remove the oldest ones, except the first, which explains why the hold began.
		excess := len(status.Hold.Causes) + 1 - v1alpha1.MaxHoldCauses
		status.Hold.Causes = slices.Delete(status.Hold.Causes, 1, 1+excess)
	}
	status.Hold.Causes = append(status.Hold.Causes, cause)
	// The episode identifies one hold. A new id makes the runtime write the safe values again.
	status.Hold.Episode = episode
}

// comesToRest reports whether a Unit is at rest, or gets there without starting equipment.
func comesToRest(unit *v1alpha1.Unit) bool {
	switch state := isa88.State(unit.Status.State); state {
	case "", isa88.Completing, isa88.Stopping, isa88.Aborting:
		return true
	case isa88.Resetting:
		return !plantconfig.HasSteps(unit, state)
	default:
		return !isa88.Active(state)
	}
}

// voidCommand voids a command that waited at the time of the snapshot. It keeps a command that was sent after the restore, and reports
// whether it has changed the status.
func voidCommand(unit *v1alpha1.Unit, mark Mark) bool {
	command := unit.Status.LastCommand
	pending := command != nil && command.Outcome == v1alpha1.CommandAccepted
	if !pending || mark.cameBefore(unit, command.RequestedAt) {
		return false
	}
	command.Outcome = v1alpha1.CommandSuperseded
	command.Message = mark.String() + " before this command was executed. Send it again if you still want it"
	return true
}

// markWritesUncertain changes the outcome of the tag writes that users requested before the restore. A user may have written another value
// after the snapshot, so a runtime must not expect the device to have the recorded value.
func markWritesUncertain(unit *v1alpha1.Unit, mark Mark) (changed bool) {
	for i := range unit.Status.Writes {
		write := &unit.Status.Writes[i]
		if write.Outcome == v1alpha1.WriteUncertain {
			continue
		}
		var at *metav1.Time
		if write.RequestedAt != nil {
			at = &metav1.Time{Time: write.RequestedAt.Time}
		}
		if mark.cameBefore(unit, at) {
			continue // The write was requested after the restore.
		}
		write.Outcome = v1alpha1.WriteUncertain
		changed = true
	}
	return changed
}
