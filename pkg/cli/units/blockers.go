package units

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// BlockerDetails returns a detail for each blocker of a Unit that Details does not show.
func BlockerDetails(unit *v1alpha1.Unit) []Detail {
	var all []Detail
	add := func(text string) {
		all = append(all, Detail{Name: "Blocker", Span: terminal.Span{Text: frontend.Clean(text), Severity: terminal.Warning}})
	}
	for _, blocker := range unit.Status.Blockers {
		if blocker.Reason != v1alpha1.ReasonInterlockTripped && !isStopBlocker(blocker) {
			add(blocker.Message)
		}
	}
	if unlisted := frontend.UnlistedBlockers(unit); unlisted > 0 {
		add(fmt.Sprintf("and %d more", unlisted))
	}
	return all
}

// isStopBlocker reports whether a blocker is about a failed or unconfirmed stop.
func isStopBlocker(blocker v1alpha1.UnitBlocker) bool {
	reasons := []string{v1alpha1.ReasonStopFailed, v1alpha1.ReasonStopUnproven, v1alpha1.ReasonNotSafe, v1alpha1.ReasonSafeStateUnknown}
	return slices.Contains(reasons, blocker.Reason)
}

// confirmBypasses asks a user in a terminal before START or RESTART, if the condition of a bypassed interlock is still true.
func (c *unitCommand) confirmBypasses(ctx context.Context) error {
	if !c.starts || c.yes || !c.Interactive() {
		return nil
	}
	// A start needs no permission to read the Unit. Without the read, the warning comes with the result of the command.
	unit := frontend.IfRead(frontend.GetUnit(ctx, c.Target, c.unit))
	if unit == nil {
		return nil
	}
	warnings := frontend.BypassWarnings(unit, c.Clock.Now())
	mayStart := c.beginsManualRun() || stateAllows(unit.Status.State, c.command)
	if len(warnings) == 0 || !mayStart {
		return nil
	}
	for _, warning := range warnings {
		c.Warn("%s", warning)
	}
	// Ask on ErrOut, so that the user sees the question even if Out is a pipe.
	dialog := c.Terminal
	dialog.Out = c.ErrOut
	question := fmt.Sprintf("Send %s to %s without this protection?", c.command, c.unit)
	return dialog.Confirm(terminal.Question{Text: question, Done: "sent", Flag: "--yes"})
}

// warnOfOverride prints the blockers that --override ignores, and those that it does not.
func (c *unitCommand) warnOfOverride(ctx context.Context) error {
	unit, err := c.readFirst(ctx)
	if err != nil {
		return err
	}
	if c.command == v1alpha1.CommandReset {
		c.Warn("--override resets %s although its equipment may not be safe. In Idle, only a pending stop is still sent.", c.unit)
	} else {
		c.Warn("--override starts %s although required equipment may have a problem.", c.unit)
	}
	if unit != nil && c.skipsResetSequence() {
		keepBlockersOfManualReset(&unit.Status)
	}
	switch {
	case unit == nil:
		c.Warn("the blockers are not shown: you may not read Units.")
	case !c.beginsManualRun() && !stateAllows(unit.Status.State, c.command):
		// Show nothing. The state does not allow this command, so the server refuses it, and the blockers belong to another command.
	case len(unit.Status.Blockers) == 0 && frontend.UnlistedBlockers(unit) <= 0:
		c.Warn("the server reports no blocker now. A blocker that appears before the command is executed is ignored too.")
	default:
		for _, blocker := range unit.Status.Blockers {
			if blocker.Overridable || c.beginsManualRun() && frontend.OverridableInManual(blocker) {
				c.Warn("--override ignores: %s", blocker.Message)
			} else {
				c.Warn("--override does not ignore: %s", blocker.Message)
			}
		}
		if unlisted := frontend.UnlistedBlockers(unit); unlisted > 0 {
			c.Warn("the Unit has %s.", prose.Count(unlisted, "more blocker"))
		}
	}
	return nil
}

func (c *unitCommand) skipsResetSequence() bool {
	return c.command == v1alpha1.CommandReset && c.manual
}

// keepBlockersOfManualReset removes the blockers of the reset sequence from a status. Without its sequence, RESET moves no equipment, so
// only a failed or unconfirmed stop blocks it.
func keepBlockersOfManualReset(status *v1alpha1.UnitStatus) {
	listed := len(status.Blockers)
	status.Blockers = slices.DeleteFunc(status.Blockers, func(b v1alpha1.UnitBlocker) bool { return !isStopBlocker(b) })
	status.BlockerCount -= int32(listed - len(status.Blockers))
}

// warnOfRecord prints the warnings of an executed command, and the blockers that it has ignored.
func (c *unitCommand) warnOfRecord(record *v1alpha1.UnitCommandRecord) {
	for _, warning := range record.Warnings {
		c.Warn("%s", warning.Message)
	}
	if len(record.Blockers) == 0 {
		return
	}
	names := xslices.Map(record.Blockers, func(b v1alpha1.UnitBlocker) string { return strings.TrimSpace(b.Object + " " + b.Reason) })
	list := shortlist.AndMore(strings.Join(names, ", "), int(record.BlockerCount)-len(names))
	c.Warn("recorded as ignored: %s", list)
}
