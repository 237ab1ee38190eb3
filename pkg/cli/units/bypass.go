package units

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/overrides"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

const bypassLong = `Let a Unit ignore a faulty sensor for a limited time. Specify an interlock or a safeWhen tag. The bypass also ends if
that condition is changed.

A bypassed interlock does not hold the Unit or block commands. If it is tripped when the bypass ends, it holds a running Unit immediately.

With a bypassed tag, the Unit still stops its equipment, but cannot confirm the safe state. Check each stop locally.`

const bypassExample = `  # Bypass an interlock for two hours
  kubectl fieldplane bypass mixing overfill --for 2h --reason 'the level sensor is replaced; Kim watches the tank'

  # Bypass a safeWhen tag
  kubectl fieldplane bypass mixing dosing/flow --for 2h --reason 'shows 2 l/min at rest'

  # End the bypass
  kubectl fieldplane bypass mixing overfill --end`

// bypassCommand is one run of bypass.
type bypassCommand struct{ overrides.Command }

func newBypassCommand(env connection.Environment) *cobra.Command {
	c := &bypassCommand{overrides.Command{Environment: env, Type: v1alpha1.OverrideBypass}}
	return c.Bind(&cobra.Command{
		Use:               "bypass UNIT (INTERLOCK | TAG)",
		Short:             "Temporarily bypass a faulty sensor",
		Long:              bypassLong,
		Example:           bypassExample,
		ValidArgsFunction: c.complete,
		Args: func(cmd *cobra.Command, args []string) (err error) {
			if len(args) != 2 {
				return frontend.NewError("bypass takes a Unit and one interlock or tag", "Usage: kubectl fieldplane "+cmd.Use)
			}
			c.Subject = args[1]
			c.Name, err = ParseUnit(cmd.Use, args)
			return err
		},
	}, c.run)
}

func (c *bypassCommand) run(ctx context.Context) error {
	unit, err := frontend.GetUnit(ctx, c.Target, c.Name)
	if err != nil {
		return frontend.ReadRequest("read the Unit", c.Namespace, c.Name).Explain(err)
	}
	// Check the name here, because with --end the server only warns about a mistyped name.
	if !slices.Contains(unit.BypassSubjects(), c.Subject) {
		return frontend.NewError(fmt.Sprintf("Unit %s has no interlock or tag of safeWhen %q", c.Name, c.Subject),
			"List its conditions with: "+prose.PluginCommand(c.Namespace, "status", c.Name))
	}
	if err := c.Send(ctx); err != nil {
		return err
	}
	for _, interlock := range frontend.Interlocks(unit, c.Clock.Now()) {
		if interlock.Name == c.Subject && interlock.Trip != nil {
			c.Warn("the interlock is tripped: %s", interlock.Trip.Message)
		}
	}
	return nil
}

// complete completes Units, and then their interlocks and tags of safeWhen.
func (c *bypassCommand) complete(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) == 0 {
		return CompleteUnits(c.Environment, cmd, toComplete, func(unit *v1alpha1.Unit) bool { return len(unit.BypassSubjects()) > 0 })
	}
	name, err := ParseUnit("", args)
	if err != nil || len(args) > 1 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return c.Complete(cmd, func(ctx context.Context, t frontend.Target) (out []cobra.Completion, err error) {
		unit, err := frontend.GetUnit(ctx, t, name)
		if err != nil {
			return nil, err
		}
		offer := func(subject, description string) {
			applies := !c.Ends() || unit.BypassAt(subject, c.Clock.Now()) != nil
			if applies && strings.HasPrefix(subject, toComplete) {
				out = append(out, cobra.CompletionWithDesc(subject, frontend.Clean(description)))
			}
		}
		for _, interlock := range unit.Spec.Interlocks {
			offer(interlock.Name, interlock.Describe())
		}
		for _, tag := range unit.SafeWhenTags() {
			offer(tag, "tag of safeWhen")
		}
		return out, nil
	}), cobra.ShellCompDirectiveNoFileComp
}
