package units

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

func (c *unitCommand) addRestartFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&c.heldByDevices, "held-by-devices", false, "Select all Units that are held only by devices or missing values")
	cmd.Flags().VarP(&c.selector, "selector", "l", "With --held-by-devices: label selector to filter Units, for example line=1")
	connection.CompleteFlag(cmd, "selector")
}

// checkRestartFlags refuses flags that do not fit the selection.
func (c *unitCommand) checkRestartFlags(cmd *cobra.Command) error {
	changesRun := c.manual || len(c.assignments) > 0
	onlyForOneUnit := changesRun || c.override
	switch hasSelector := cmd.Flags().Changed("selector"); {
	case hasSelector && !c.heldByDevices:
		return frontend.NewError("nothing was sent: -l needs --held-by-devices", "Add it, or name the Units.")
	case hasSelector && strings.TrimSpace(c.selector.String()) == "":
		return frontend.NewError("nothing was sent: the selector of -l is empty", "Name the labels, or remove -l.")
	case c.heldByDevices && len(c.names) > 0:
		return frontend.NewError("nothing was sent: names and --held-by-devices are mutually exclusive", "Use only one of them.")
	case c.several() && onlyForOneUnit:
		return frontend.NewError("nothing was sent: --manual, --override and --set are only for one Unit", "Restart that Unit separately.")
	default:
		return nil
	}
}

// restartSeveral lists the selected Units, asks once, and restarts them one after the other.
func (c *unitCommand) restartSeveral(ctx context.Context) error {
	read := c.readNamed
	if c.heldByDevices {
		read = c.readHeldByDevices
	}
	selected, err := read(ctx)
	if err != nil {
		return err
	}
	if len(selected) == 0 {
		fmt.Fprintf(c.messages, "No selected Unit in %s is held only by devices.\n", frontend.DescribeNamespace(c.Namespace))
	}
	if err := c.confirmRestart(selected); err != nil {
		return err
	}
	// Catch Ctrl-C only from here on, so that it ends the plugin at once during the question above.
	ctx, cancel := c.Interruptible(ctx)
	defer cancel()
	shared := &sharedTerminal{progress: c.progress}
	results := make([]unitResult, len(selected))
	for i, unit := range selected {
		if ctx.Err() != nil {
			unit.invalid = frontend.NewError("interrupted: RESTART was not sent", "")
		}
		shared.show(fmt.Sprintf("restarting %s, %d of %d", unit.name, i+1, len(selected)))
		results[i] = c.runSelected(ctx, unit, shared)
	}
	return c.report(results)
}

// readNamed reads the named Units, and marks those that cannot restart with the others.
func (c *unitCommand) readNamed(ctx context.Context) ([]selectedUnit, error) {
	selected := c.namedUnits()
	for i := range selected {
		if unit := &selected[i]; unit.invalid == nil {
			unit.held, unit.invalid = c.readHeld(ctx, unit.name)
		}
	}
	return selected, nil
}

func (c *unitCommand) readHeld(ctx context.Context, name string) (*v1alpha1.Unit, error) {
	unit, err := frontend.GetUnit(ctx, c.Target, name)
	if err != nil {
		return nil, frontend.ReadRequest("read the Unit, so RESTART was not sent", c.Namespace, name).Explain(err)
	}
	if why := frontend.ExcludedFromGroup(unit); why != "" {
		return nil, frontend.NewError("RESTART was not sent: "+why, "Check it with: "+prose.PluginCommand(c.Namespace, "status", name))
	}
	return unit, nil
}

// readHeldByDevices returns the Units held only by devices, and warns of the other held ones.
func (c *unitCommand) readHeldByDevices(ctx context.Context) ([]selectedUnit, error) {
	list, err := c.listUnits(ctx, c.Namespace)
	if err != nil {
		return nil, frontend.Explain(err, "list the Units, so RESTART was not sent",
			"list on units for --held-by-devices. Name the Units instead")
	}
	slices.SortFunc(list.Items, func(a, b v1alpha1.Unit) int { return strings.Compare(a.Name, b.Name) })
	var selected []selectedUnit
	for _, unit := range list.Items {
		switch why := frontend.ExcludedFromRecovery(&unit); {
		case why == "":
			selected = append(selected, selectedUnit{namespace: unit.Namespace, name: unit.Name, held: &unit})
		case isa88.HoldOf(isa88.State(unit.Status.State)) == isa88.Held:
			c.Warn("%s is not included: %s", unit.Name, why)
		}
	}
	return selected, nil
}

// confirmRestart shows the Units that will get RESTART, and asks the user.
func (c *unitCommand) confirmRestart(selected []selectedUnit) error {
	held := slices.DeleteFunc(slices.Clone(selected), func(unit selectedUnit) bool { return unit.held == nil })
	now := c.Clock.Now()
	for _, unit := range held {
		for _, override := range frontend.ActiveOverrides(unit.held.Status.TimedOverrides, now) {
			c.Warn("%s: %s", unit.name, frontend.DescribeOverride("", override, now))
		}
		for _, warning := range frontend.BypassWarnings(unit.held, now) {
			c.Warn("%s: %s", unit.name, warning)
		}
	}
	if c.yes || len(held) == 0 {
		return nil
	}
	table := &terminal.Table{
		Header: append(terminal.Columns("UNIT"), terminal.SentenceColumn("HELD BY"), terminal.SentenceColumn("BLOCKER")),
	}
	for _, unit := range held {
		status := &unit.held.Status
		blocker := "none"
		if len(status.Blockers) > 0 {
			blocker = frontend.Clean(status.Blockers[0].Message)
		}
		table.Add(terminal.Cells(unit.name, frontend.DescribeCauses(status.Hold.Causes), blocker)...)
	}
	dialog := c.Terminal
	dialog.Out = c.messages
	dialog.PrintTable(table, terminal.WithHeaders)
	return dialog.Confirm(terminal.Question{Text: "Equipment will move. Restart these Units in this order?", Done: "sent", Flag: "--yes"})
}
