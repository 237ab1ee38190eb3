package units

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/client"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// BlockerDetails returns a detail for each blocker of a Unit.
func BlockerDetails(unit *v1alpha1.Unit) []Detail {
	var all []Detail
	add := func(text string) {
		all = append(all, Detail{Name: "Blocker", Span: terminal.Span{Text: client.Clean(text), Tone: terminal.Warning}})
	}
	for _, blocker := range unit.Status.Blockers {
		add(blocker.Message)
	}
	if unlisted := client.UnlistedBlockers(unit); unlisted > 0 {
		add(fmt.Sprintf("and %d more", unlisted))
	}
	return all
}

// warnOfOverride prints the blockers that --override ignores, and those that it does not. The Unit is nil if the user may not read it.
func (c *unitCommand) warnOfOverride(unit *v1alpha1.Unit) {
	warn := func(format string, args ...any) {
		fmt.Fprintln(c.ErrOut, "WARNING: "+client.Clean(fmt.Sprintf(format, args...)))
	}
	if c.command == v1alpha1.CommandReset {
		warn("--override resets %s although its equipment may not be safe. Nothing stops it in Idle.", c.unit)
	} else {
		warn("--override starts %s although required equipment may have a problem.", c.unit)
	}
	list := func(heading string, overridable bool) {
		blockers := slices.DeleteFunc(slices.Clone(unit.Status.Blockers), func(blocker v1alpha1.UnitBlocker) bool {
			return blocker.Overridable != overridable
		})
		if len(blockers) > 0 {
			warn("%s:", heading)
		}
		for _, blocker := range blockers {
			warn("  %s", blocker.Message)
		}
	}
	switch {
	case unit == nil:
		warn("the blockers are not shown: you may not read Units.")
	case !c.manual && !stateAllows(unit.Status.State, c.command):
		// The blockers are those of another command. The server refuses this one.
	case len(unit.Status.Blockers) == 0:
		warn("the server reports no blocker now. A blocker that appears before the command is executed is ignored too.")
	default:
		list("--override does not ignore these blockers", false)
		list("--override ignores these blockers", true)
		if unlisted := client.UnlistedBlockers(unit); unlisted > 0 {
			warn("the Unit has %d more blockers.", unlisted)
		}
	}
	fmt.Fprintln(c.ErrOut)
}

// printOverridden prints the blockers that an executed command has ignored.
func (c *unitCommand) printOverridden(record *v1alpha1.UnitCommandRecord) {
	if len(record.Blockers) == 0 {
		return
	}
	var names []string
	for _, blocker := range record.Blockers {
		names = append(names, strings.TrimSpace(blocker.Object+" "+blocker.Reason))
	}
	list := shortlist.AndMore(strings.Join(names, ", "), int(record.BlockerCount)-len(names))
	fmt.Fprintln(c.ErrOut, "WARNING: recorded as ignored: "+client.Clean(list))
}
