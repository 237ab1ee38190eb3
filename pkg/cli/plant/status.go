// Package plant shows the state of the whole plant.
package plant

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/alarms"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/cli/units"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

const statusLong = `Show plant status, most severe first: all Units, alarms, IOModules that are not Online, Controllers that are not
ready, machines and TalosClusters that need attention, and all timed overrides. The first lines summarize all objects. With a Unit name,
show only this Unit, with its alarms, its run and parameters, the first cause of its hold, its safe state, its step, its conditions, and
what to do next. MANUAL marks a manual run. An alarm that is back to normal is listed as Returned until a user acknowledges it. Shelved
alarms are only counted.

With -w, update the state every two seconds until Ctrl-C. Without a terminal, write a line for each change. The exit code is 0 regardless
of plant status. -o wide adds columns, and prints each row on one line.`

const statusExample = `  # Show the current namespace
  kubectl fieldplane status

  # Show a Unit and its alarms
  kubectl fieldplane status mixing

  # Watch all namespaces
  kubectl fieldplane status -A -w

  # Add messages and runtime pods
  kubectl fieldplane status -o wide`

// statusCommand is one run of status.
type statusCommand struct {
	connection.Environment
	frontend.Target

	// unit is the only Unit to show, or "" for the plant.
	unit      string
	watching  bool
	output    terminal.Output
	noHeaders bool
}

// NewStatusCommand returns the command status.
func NewStatusCommand(env connection.Environment) *cobra.Command {
	command := &statusCommand{Environment: env}
	allNamespaces := false
	cmd := &cobra.Command{
		Use:               "status [UNIT]",
		Short:             "Show plant status",
		Long:              statusLong,
		Example:           statusExample,
		ValidArgsFunction: units.CompleteOneUnit(env, func(*v1alpha1.Unit) bool { return true }),
		Args:              units.OptionalUnit(&command.unit),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if command.watching && !command.output.IsTable() {
				return frontend.NewError(fmt.Sprintf("-o %s cannot be used with -w", command.output.Format),
					"Watch the kinds themselves: kubectl get units,iomodules -o json --watch")
			}
			var err error
			if command.Target, err = env.ConnectIn(allNamespaces); err != nil {
				return err
			}
			ctx, cancel := env.Interruptible(cmd.Context())
			defer cancel()
			if command.watching {
				return command.watch(ctx)
			}
			return command.show(ctx)
		},
	}
	cmd.Flags().BoolVarP(&allNamespaces, "all-namespaces", "A", false, "Show all namespaces")
	cmd.Flags().BoolVarP(&command.watching, "watch", "w", false, "Watch for changes")
	command.output.AddFlag(cmd, "wide", "name")
	cmd.Flags().BoolVar(&command.noHeaders, "no-headers", false, "Do not print headers or the summary")
	return cmd
}

func (c *statusCommand) show(ctx context.Context) error {
	plant, err := c.read(ctx)
	if err != nil {
		return err
	}
	for _, note := range plant.notes {
		fmt.Fprintln(c.ErrOut, note)
	}
	switch {
	case c.output.Structured():
		return c.output.Print(c.Out, terminal.List(plant.objects()))
	case c.output.Format == "name":
		for _, section := range plant.sections() {
			for _, row := range section.rows {
				fmt.Fprintln(c.Out, row.resourceName())
			}
		}
		return nil
	}
	var lines []terminal.Line
	if !c.noHeaders {
		lines = plant.summaryLines(c.scope(), c.Display().Width())
	}
	return c.PrintLines(append(lines, c.tables(plant, showAllUnits, c.TableWidth(c.output.Wide(), c.noHeaders))...))
}

// Values for the argument hideHealthy. With -w, healthy Units are only counted if the screen is too small for all.
const (
	showAllUnits     = false
	hideHealthyUnits = true
)

// tables returns everything below the summary: a table for each kind, and then the overrides or the details of the named Unit.
func (c *statusCommand) tables(plant *plant, hideHealthy bool, maxWidth int) []terminal.Line {
	var lines []terminal.Line
	namespaces := c.Namespace == metav1.NamespaceAll
	for _, section := range plant.sections() {
		if len(section.rows) == 0 {
			continue
		}
		// Add an empty line after the previous table, or after the summary, which --no-headers leaves out.
		if len(lines) > 0 || !c.noHeaders {
			lines = append(lines, nil)
		}
		lines = append(lines, c.sectionLines(plant, section, hideHealthy, maxWidth)...)
	}
	if c.noHeaders {
		return lines
	}
	// Leave out this table for a single Unit, because its details below already list its overrides.
	if table := plant.overrides(namespaces); c.unit == "" && len(table.Rows) > 0 {
		table.MaxWidth = maxWidth
		lines = append(append(lines, nil), table.Lines(terminal.WithHeaders)...)
	}
	if c.unit != "" {
		for i := range plant.units {
			unit := plant.texts.Label(&plant.units[i])
			details := slices.Concat(units.Details(unit, plant.now), units.BlockerDetails(unit), units.AdviceDetails(unit))
			lines = append(lines, detailLines(details, maxWidth)...)
		}
	}
	return lines
}

// sectionLines returns the table of one kind.
func (c *statusCommand) sectionLines(plant *plant, section section, hideHealthy bool, maxWidth int) []terminal.Line {
	var lines []terminal.Line
	namespaces := c.Namespace == metav1.NamespaceAll
	all := len(section.rows)
	if hideHealthy && section.kind.Kind == "Unit" {
		// A lower rank is more urgent. The ranks from RankRunning on belong to Units that need no attention.
		section.rows = slices.DeleteFunc(section.rows, func(row plantRow) bool { return row.Rank >= units.RankRunning })
	}
	var table *terminal.Table
	if section.kind.Kind == "Alarm" {
		listed := plant.unshelved()
		for i := range listed {
			// The details of a single Unit end with its advice, which its alarms quote.
			if c.unit != "" && len(plant.units) == 1 && listed[i].Status.Instruction == plantconfig.AdvisedSteps(&plant.units[0]) {
				listed[i].Status.Instruction = ""
			}
		}
		table = alarms.Table(listed, namespaces, c.output.Wide(), plant.now)
	} else {
		table = section.table(namespaces)
	}
	table.Wide = c.output.Wide()
	table.MaxWidth = maxWidth
	if len(table.Rows) > 0 {
		lines = append(lines, table.Lines(c.noHeaders)...)
	}
	if healthy := all - len(section.rows); healthy > 0 {
		lines = append(lines, terminal.Line{{Text: fmt.Sprintf("%d healthy Units are not shown", healthy), Severity: terminal.Dim}})
	}
	return lines
}

// detailLines returns an empty line and a line for each detail, or nil.
func detailLines(details []units.Detail, maxWidth int) []terminal.Line {
	if len(details) == 0 {
		return nil
	}
	table := terminal.NewDetails()
	table.MaxWidth = maxWidth
	for _, detail := range details {
		table.Add(terminal.Span{Text: detail.Name + ":"}, detail.Span)
	}
	return append([]terminal.Line{nil}, table.Lines(terminal.NoHeaders)...)
}

func (c *statusCommand) scope() string {
	if c.Namespace == metav1.NamespaceAll {
		return "All namespaces"
	}
	return "Namespace " + c.Namespace
}

// objects returns all shown objects.
func (p *plant) objects() []runtime.Object {
	var objects []runtime.Object
	for _, section := range p.sections() {
		for _, row := range section.rows {
			objects = append(objects, row.object)
		}
	}
	return objects
}

// resourceName returns the name of the object as kubectl writes it.
func (r plantRow) resourceName() string {
	return strings.ToLower(r.kind.Kind) + "." + r.kind.Group + "/" + r.name
}
