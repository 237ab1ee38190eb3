package units

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// confirmClear shows the failed stop, warns that equipment may move, and asks the user.
//
// A stop has failed if the equipment has not reached its safe state within safeWithin. The Unit then stops writing the watchdogs of its
// devices, so that they switch off by themselves. CLEAR resumes the watchdogs, which is why equipment may move again.
func (c *unitCommand) confirmClear(ctx context.Context) error {
	unit, err := c.readFirst(ctx)
	if err != nil {
		return err
	}
	if unit != nil && unit.Status.FailedStop != nil {
		if tags := unit.Status.UnsafeTags; len(tags) > 0 {
			fmt.Fprintln(c.Preview(c.yes), "Not safe now: "+frontend.Clean(strings.Join(tags, ", ")))
		}
		fmt.Fprintln(c.Preview(c.yes), "The stop has failed: "+frontend.Clean(unit.Status.FailedStop.Message))
	}
	// The server asks for --override while the equipment may still be moving. StopOf accepts the nil Unit of a user who may not read
	// Units.
	if stop := plantconfig.StopOf(unit); stop.Clear == v1alpha1.ClearNeedsOverride {
		if !c.override {
			return frontend.NewError("CLEAR is refused: "+frontend.Clean(stop.Message), c.adviceIfUnsafe(unit))
		}
		c.Warn("--override ignores: %s", stop.Message)
	}
	c.Warn(frontend.ClearWarning)
	return c.ConfirmUnless(c.yes, fmt.Sprintf("Clear the failed stop of %s?", c.unit), "sent")
}

// awaitProvenStop waits for the result of CLEAR. CLEAR does not remove the failed stop at once: the Unit repeats its stop, and the
// equipment must then prove that it stands still. The function returns nil when the server has confirmed that.
func (c *unitCommand) awaitProvenStop(ctx context.Context, started time.Time) error {
	limit := c.timeout
	for {
		unit, err := frontend.GetUnit(ctx, c.Target, c.unit)
		switch {
		case err != nil && !frontend.Retriable(err):
			return c.unconfirmed(err)
		case err != nil:
			c.progress.Show("no response from the server; retrying")
		case unit.Status.FailedStop == nil && !plantconfig.StopOf(unit).ClearUnconfirmed:
			// The server has removed the failed stop, and no longer waits for the equipment.
			return nil
		case unit.Status.FailedStop.Latched():
			// A latched failure stays until the next CLEAR, so waiting longer would not help.
			return frontend.NewUnfinished("the stop has failed again: "+frontend.Clean(unit.Status.FailedStop.Message),
				c.adviceIfUnsafe(unit))
		case plantconfig.StopOf(unit).Clear == v1alpha1.ClearNeedsOverride:
			// The server offers CLEAR again, and only with --override. So the equipment has not become safe after this CLEAR.
			return frontend.NewUnfinished("the watchdogs pause again: "+frontend.Clean(unit.Status.Stop.Message), c.adviceIfUnsafe(unit))
		default:
			safeWithin := plantconfig.LogicOf(&unit.Spec).TimeToStop()
			if !c.timeoutGiven {
				// Extend the default timeout by the three phases after CLEAR: the Unit repeats its stop commands with the waits
				// between them, the equipment has safeWithin to stop, and it must then stand still for another safeWithin.
				sequences := unit.Spec.Sequences
				repeatingStop := max(sequences.TotalWait(v1alpha1.SequenceHold), sequences.TotalWait(v1alpha1.SequenceStop))
				limit = c.timeout + repeatingStop + 2*safeWithin
			}
			c.progress.Show(fmt.Sprintf("waiting until the equipment has stood still for %s", safeWithin))
		}
		if c.Clock.Since(started) >= limit || c.Pause(ctx, c.readEvery) != nil {
			return frontend.NewUnfinished("CLEAR was executed, but the equipment has not stood still long enough yet",
				"RESET and RESTART wait for that. Check it with: "+prose.PluginCommand(c.Namespace, "status", c.unit))
		}
	}
}

// adviceIfUnsafe returns what a user must do about equipment that is not safe.
func (c *unitCommand) adviceIfUnsafe(unit *v1alpha1.Unit) string {
	next := c.nextSteps(unit)
	if strings.Contains(next, plantconfig.MakeSafeLocally) {
		return next
	}
	return plantconfig.MakeSafeLocally + "\n" + next
}
