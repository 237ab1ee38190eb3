package units

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// StopLocally is the advice after every HOLD, STOP or ABORT that is not confirmed.
const StopLocally = "Outputs may not have their hold values: stop the equipment locally."

// CheckAfterSequence is the advice after a failed hold, stop, abort or complete sequence.
const CheckAfterSequence = "The equipment may have missed steps. Check it, and stop it locally if it still runs."

// WritesHoldValues reports whether a command writes hold values.
func WritesHoldValues(command v1alpha1.UnitCommandName) bool {
	return command == v1alpha1.CommandHold || command == v1alpha1.CommandStop || command == v1alpha1.CommandAbort
}

// withStopLocally adds StopLocally to any error of HOLD, STOP or ABORT that leaves the hold values in doubt.
func (c *unitCommand) withStopLocally(err error) error {
	if err == nil || !WritesHoldValues(c.command) || c.holdValuesWritten {
		return err
	}
	return fmt.Errorf("%w\n%s", err, StopLocally)
}

// awaitHoldValues waits until HoldValuesWritten is True or False. Call it after the command is Done: the server makes the condition
// Unknown in the same write, so each later value is about this command.
func (c *unitCommand) awaitHoldValues(ctx context.Context, shown *terminal.Progress, started time.Time) error {
	if !WritesHoldValues(c.command) {
		return nil
	}
	limit := c.timeout
	for {
		unit, err := getUnit(ctx, c.Target, c.unit)
		if err != nil && !connection.Retriable(err) {
			return c.unconfirmed(err)
		}
		if err == nil {
			limit = c.waitLimit(unit)
			written := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionHoldValuesWritten)
			if written == nil {
				return c.unconfirmed(fmt.Errorf("the Unit is %s now", unit.Status.State))
			}
			if written.Status != metav1.ConditionUnknown {
				shown.End()
				return errors.Join(sequenceError(unit), c.reportHoldValues(unit, written))
			}
			err = errors.New(cmp.Or(written.Message, written.Reason))
		}
		shown.Show(0, 0, "waiting for the hold values: "+terminal.Clean(err.Error()))
		if c.Clock.Since(started) >= limit || c.Pause(ctx, followEvery) != nil {
			return c.unconfirmed(err)
		}
	}
}

// sequenceError returns an error if the sequence before the hold values has failed.
func sequenceError(unit *v1alpha1.Unit) error {
	if failed := FailedSequence(unit); failed != nil {
		return terminal.NewUnfinished("the "+terminal.Clean(failed.Describe()), CheckAfterSequence)
	}
	return nil
}

// reportHoldValues prints the message of a true condition, and returns that of a false one as an error.
func (c *unitCommand) reportHoldValues(unit *v1alpha1.Unit, written *metav1.Condition) error {
	state := unit.Status.State
	c.holdValuesWritten = written.Status == metav1.ConditionTrue
	message := terminal.Clean(written.Reason + ": " + written.Message)
	switch {
	case !c.holdValuesWritten:
		return terminal.NewUnfinished(fmt.Sprintf("the Unit is %s, but reports %s", terminal.OrUnknown(string(state)), message),
			c.unitAdvice())
	case written.Reason == v1alpha1.ReasonNoHoldValues && unit.Status.Sequence == nil:
		fmt.Fprintf(c.ErrOut, "WARNING: the Unit has no hold values, so %s wrote nothing. All outputs keep their values.\n", c.command)
	default:
		fmt.Fprintln(c.messages, terminal.Wrap(message))
	}
	return nil
}

func (c *unitCommand) unconfirmed(cause error) error {
	return terminal.NewUnfinished("the hold values are not confirmed: "+terminal.Clean(cause.Error()), c.unitAdvice())
}
