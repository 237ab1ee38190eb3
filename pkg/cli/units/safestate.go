package units

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// A Unit in the state Held or Stopped does not prove that its equipment has stopped: a valve may be stuck. The server reports that
// separately, in the Unit's condition SafeState, which is Unknown at first and then becomes True or False. HOLD, STOP and ABORT wait for
// this result, so that the exit code 0 means that the equipment is safe.

// StopLocally is the advice after every HOLD, STOP or ABORT whose result is unknown.
const StopLocally = "The safe state is not confirmed: stop the equipment locally."

// CheckAfterSequence is the advice after a failed hold, stop, abort or complete sequence.
const CheckAfterSequence = "The equipment may have missed steps. Check it."

// idleCheckTimeout limits the read in refusedAsIdle. It is short, because the read delays the urgent advice to stop locally.
const idleCheckTimeout = time.Second

// describeSafeState returns a text such as "NOT SAFE: plc/state is not 2". The Unit must have the condition SafeState.
func describeSafeState(unit *v1alpha1.Unit) string {
	safe := frontend.SafeState(unit)
	label := frontend.SafeStateLabel(unit)
	if safe.Status == metav1.ConditionTrue || plantconfig.NotSupervised(safe) {
		// These messages already say what the label says.
		return frontend.Clean(cmp.Or(safe.Message, label))
	}
	return label + ": " + describeReason(safe)
}

// endsSafe reports whether the equipment must be in its safe state after the command. That applies to the commands that stop it, and to a
// command whose run completes at once.
func (c *unitCommand) endsSafe() bool { return c.command.Stops() || c.completes }

// withStopLocally adds StopLocally to any error that leaves the safe state in doubt.
func (c *unitCommand) withStopLocally(err error) error {
	// c.safeState is empty until reportSafeState has seen a result. From then on, errors have their own advice.
	uncertain := c.endsSafe() && c.safeState == ""
	if err == nil || !uncertain {
		return err
	}
	return fmt.Errorf("%w\n%s", err, StopLocally)
}

// refusedAsIdle reports whether the server has refused HOLD for an Idle Unit. Such a refusal needs no StopLocally: no run is active, and
// the server advises STOP. The result is false if the Unit cannot be read.
func (c *unitCommand) refusedAsIdle(ctx context.Context, err error) bool {
	if c.command != v1alpha1.CommandHold || !apierrors.IsConflict(err) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, idleCheckTimeout)
	defer cancel()
	unit, err := frontend.GetUnit(ctx, c.Target, c.unit)
	return err == nil && unit.Status.State == v1alpha1.UnitIdle
}

// awaitSafeState polls the Unit until its condition SafeState has a result. Call it only after the command is Done. The server resets the
// condition to Unknown in the write that marks the command as Done, so a result cannot be left over from an earlier command.
func (c *unitCommand) awaitSafeState(ctx context.Context, started time.Time) error {
	if !c.endsSafe() {
		return nil
	}
	limit := c.timeout
	for {
		unit, err := frontend.GetUnit(ctx, c.Target, c.unit)
		if err != nil && !frontend.Retriable(err) {
			return c.unconfirmed(err)
		}
		// whyUnknown is the error of the read, or else the message of the condition.
		whyUnknown := err
		if err == nil {
			limit = c.waitLimit(unit)
			safe := frontend.SafeState(unit)
			if safe == nil {
				// A Unit has the condition only while its equipment should be safe. So the Unit has already left the state of this
				// command.
				return c.unconfirmed(fmt.Errorf("the Unit is %s now", unit.Status.State))
			}
			// "Not supervised" counts as a result, because waiting cannot confirm equipment that the runtime does not supervise.
			if safe.Status != metav1.ConditionUnknown || plantconfig.NotSupervised(safe) {
				c.progress.End()
				return c.reportSafeState(unit, safe)
			}
			c.warnIfUnsafe(unit)
			whyUnknown = errors.New(cmp.Or(safe.Message, safe.Reason))
		}
		c.progress.Show("waiting for the safe state: " + frontend.Clean(whyUnknown.Error()))
		if c.Clock.Since(started) >= limit || c.Pause(ctx, c.readEvery) != nil {
			return c.unconfirmed(whyUnknown)
		}
	}
}

// warnIfUnsafe warns at once if a user must act, because the wait can take minutes. The Unit may be nil.
func (c *unitCommand) warnIfUnsafe(unit *v1alpha1.Unit) {
	if unit == nil || !c.endsSafe() {
		return
	}
	if unsafe := frontend.Unsafe(unit); unsafe != nil && c.warnedOf != unsafe.Reason {
		c.warnedOf = unsafe.Reason
		c.progress.End()
		c.Warn("%s", describeSafeState(unit))
		c.Warn("%s This command still waits.", plantconfig.MakeSafeLocally)
	}
}

// reportSafeState handles the final result of the condition. It stores the label in c.safeState, prints warnings, and returns an error
// unless the equipment is safe.
func (c *unitCommand) reportSafeState(unit *v1alpha1.Unit, safe *metav1.Condition) error {
	c.safeState = frontend.SafeStateLabel(unit)
	if failed := plantconfig.FailedSequence(unit); failed != nil {
		c.Warn("the %s. %s", failed.Describe(), CheckAfterSequence)
	}
	problem := fmt.Sprintf("the Unit is %s, but %s", frontend.OrUnknown(string(unit.Status.State)), describeSafeState(unit))
	switch {
	case safe.Status == metav1.ConditionFalse:
		return frontend.NewUnfinished(problem, c.adviceIfUnsafe(unit))
	case unit.Status.FailedStop.Latched():
		// A failed stop is latched until a user sends CLEAR. So it is an error even if the equipment is safe by now.
		return frontend.NewUnfinished("the stop has failed: "+frontend.Clean(unit.Status.FailedStop.Message), c.adviceIfUnsafe(unit))
	case safe.Status != metav1.ConditionTrue:
		return frontend.NewUnfinished(problem, "Check locally that the equipment is safe.")
	case safe.Reason == v1alpha1.ReasonNothingToStop:
		c.Warn("the Unit has neither safe values nor safeWhen. All outputs keep their values.")
	}
	return nil
}

func (c *unitCommand) unconfirmed(cause error) error {
	return frontend.NewUnfinished("the safe state is unknown: "+frontend.Clean(cause.Error()), c.unitAdvice())
}
