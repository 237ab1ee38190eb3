package units

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// runOptions has the flags of start and restart that define a run.
type runOptions struct {
	assignments []string
	manual      bool
	manualFor   time.Duration
	// parameters are the parsed assignments.
	parameters []v1alpha1.ParameterValue
	// shownParameters ends the reply, for example with ", size = 40 l".
	shownParameters string
}

func (c *unitCommand) addRunFlags(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&c.assignments, "set", nil, "Run parameter, as NAME=NUMBER; may be repeated")
	cmd.Flags().BoolVar(&c.manual, "manual", false, "Begin a manual run: no sequence runs, and you write Outputs and Commands")
	cmd.Flags().DurationVar(&c.manualFor, "for", v1alpha1.DefaultManualFor, "With --manual: time after which the Unit is held, 1s to 8h")
	connection.CompleteFlag(cmd, "for")
	// This fails only for an unknown flag.
	_ = cmd.RegisterFlagCompletionFunc("set", c.completeParameters)
}

func (c *unitCommand) beginsManualRun() bool { return c.manual && c.starts }

// parse checks the form of the flags. The server checks names and ranges.
func (o *runOptions) parse(cmd *cobra.Command) error {
	if cmd.Flags().Changed("for") && !o.manual {
		return frontend.NewError("nothing was sent: --for is the length of a manual run", "Add --manual, or remove --for.")
	}
	var names []string
	for _, assignment := range o.assignments {
		name, text, _ := strings.Cut(assignment, "=")
		if name == "" || text == "" {
			return frontend.NewError(fmt.Sprintf("nothing was sent: --set %q is not NAME=NUMBER", assignment),
				"Write a decimal number without its unit, for example: --set size=40")
		}
		if slices.Contains(names, name) {
			return frontend.NewError(fmt.Sprintf("nothing was sent: parameter %q has two values", name), "Remove one --set.")
		}
		names = append(names, name)
	}
	return nil
}

// readParameters parses the numbers of --set. It reads the Unit for their ranges and engineering units, but also works without it.
func (c *unitCommand) readParameters(ctx context.Context) error {
	if len(c.assignments) == 0 {
		return nil
	}
	ctx, cancel := c.LookupContext(ctx)
	defer cancel()
	unit := frontend.IfRead(frontend.GetUnit(ctx, c.Target, c.unit))
	for _, assignment := range c.assignments {
		name, text, _ := strings.Cut(assignment, "=")
		value, err := frontend.ParseParameter(unit, name, name, text)
		if err != nil {
			return err
		}
		c.parameters = append(c.parameters, v1alpha1.ParameterValue{Name: name, Value: value})
		declared := frontend.DeclaredParameter(unit, name)
		c.shownParameters += frontend.Clean(", " + name + " = " + plantconfig.DescribeParameter(declared, value))
	}
	return nil
}

// completeParameters offers the parameters of the Unit, with their ranges.
func (c *unitCommand) completeParameters(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
	const directive = cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	name, err := ParseUnit("", args)
	if err != nil {
		return nil, directive
	}
	return c.Complete(cmd, func(ctx context.Context, t frontend.Target) (out []cobra.Completion, err error) {
		unit, err := frontend.GetUnit(ctx, t, name)
		if err != nil {
			return nil, err
		}
		for _, declared := range unit.Spec.Parameters {
			if strings.HasPrefix(declared.Name, prefix) {
				out = append(out, cobra.CompletionWithDesc(declared.Name+"=", frontend.Clean(plantconfig.DescribeRange(declared))))
			}
		}
		return out, nil
	}), directive
}

// printManualRun prints the end and the limits of the manual run that the command has begun.
func (c *unitCommand) printManualRun(ctx context.Context) {
	// Ignore an error, because a user may send the command without the permission to read Units.
	if unit, err := frontend.GetUnit(ctx, c.Target, c.unit); err == nil {
		for _, detail := range manualDetails(unit, c.Clock.Now()) {
			c.Warn("%s", detail.Text)
		}
	}
}

// manualDetails returns the end of a manual run and what it tolerates.
func manualDetails(unit *v1alpha1.Unit, now time.Time) []Detail {
	manual := plantconfig.ManualRun(&unit.Status)
	if manual == nil {
		return nil
	}
	left := terminal.Age(manual.Until.Time, metav1.NewTime(now))
	text := fmt.Sprintf("MANUAL until %s (%s left); then the Unit is held", endOf(manual, now), left)
	all := []Detail{newDetail("Mode", text, terminal.Warning)}
	for _, interlock := range frontend.Interlocks(unit, now) {
		if interlock.Tolerated {
			text := fmt.Sprintf("until %s clears, you can switch on only %s", interlock.Name, strings.Join(interlock.Allows, ", "))
			all = append(all, newDetail("Tolerated", text, terminal.Warning))
		}
	}
	return all
}

// endOf returns the local time of day at which a manual run ends.
func endOf(manual *v1alpha1.ManualRun, now time.Time) string {
	return manual.Until.In(now.Location()).Format(time.TimeOnly)
}
