package units

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/client"
)

const bypassLong = `Take one interlock of a Unit out of effect for a limited time, at most 7 days. Until then it does not hold the Unit and
refuses no command. All users who can read the Unit see the reason.

You need patch on the Unit. To set or extend a bypass, you also need the verb override on units/command.

--end ends the bypass now. If the interlock is tripped, it holds a running Unit at once. So you also need the verb override
while the Unit is not at rest.`

const bypassExample = `  # Bypass an interlock for two hours
  kubectl fieldplane bypass mixing overfill --for 2h --reason 'the level sensor is replaced; Kim watches the tank'

  # End the bypass
  kubectl fieldplane bypass mixing overfill --end`

// bypassCommand is one run of bypass.
type bypassCommand struct {
	connection.Environment
	client.Target

	unit, interlock, reason string
	duration                time.Duration
	end                     bool
}

func newBypassCommand(env connection.Environment) *cobra.Command {
	const form = "bypass UNIT INTERLOCK (--for TIME --reason TEXT | --end)"
	command := &bypassCommand{Environment: env}
	cmd := &cobra.Command{
		Use:               form,
		Short:             "Bypass an interlock for a limited time",
		Long:              bypassLong + "\n\n" + terminal.ExitCodesHelp,
		Example:           bypassExample,
		ValidArgsFunction: command.complete,
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if command.unit, err = ParseUnit(form, args); err != nil {
				return err
			}
			if len(args) != 2 {
				return client.NewError("bypass takes a Unit and one interlock", "Write: kubectl fieldplane "+form)
			}
			command.interlock = args[1]
			command.reason = strings.TrimSpace(command.reason)
			if err := command.checkFlags(); err != nil {
				return err
			}
			return env.RunConnected(cmd, &command.Target, command.run)
		},
	}
	cmd.Flags().SortFlags = false
	cmd.Flags().DurationVar(&command.duration, "for", 0, "How long the bypass lasts, for example 2h; at most 168h")
	cmd.Flags().StringVar(&command.reason, "reason", "", "Why the bypass is needed and safe")
	cmd.Flags().BoolVar(&command.end, "end", false, "End the bypass now")
	connection.CompleteFlag(cmd, "for", "30m", "2h", "8h")
	connection.CompleteFlag(cmd, "reason")
	return cmd
}

func (c *bypassCommand) checkFlags() error {
	switch {
	case c.end && (c.duration != 0 || c.reason != ""):
		return client.NewError("--end cannot be used with --for or --reason", "Remove one of them.")
	case c.end:
		return nil
	case c.duration < time.Second:
		return client.NewError("a bypass needs --for with a time of at least 1s", "Add a time such as --for 2h, or use --end.")
	default:
		return nil
	}
}

func (c *bypassCommand) run(ctx context.Context) error {
	unit, err := client.GetUnit(ctx, c.Target, c.unit)
	if err != nil {
		return client.ReadRequest("read the Unit", c.Namespace, c.unit).Explain(err)
	}
	now := c.Clock.Now()
	interlocks := client.Interlocks(unit, now)
	i := slices.IndexFunc(interlocks, func(interlock client.Interlock) bool { return interlock.Name == c.interlock })
	if i < 0 {
		return client.NewError(fmt.Sprintf("Unit %s has no interlock %q", c.unit, c.interlock),
			fmt.Sprintf("List its interlocks with: kubectl fieldplane -n %s status %s", c.Namespace, c.unit))
	}
	var bypass *v1alpha1.InterlockBypass
	result := "is in effect"
	if !c.end {
		bypass = &v1alpha1.InterlockBypass{Reason: c.reason, Until: metav1.NewTime(now.Add(c.duration))}
		result = "is bypassed " + describeBypass(bypass, now)
	}
	if err := c.patch(ctx, bypass); err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "%s: interlock %s %s\n", unitResource(c.unit), c.interlock, client.Clean(result))
	if trip := interlocks[i].Trip; trip != nil {
		fmt.Fprintln(c.ErrOut, "WARNING: the interlock is tripped: "+client.Clean(trip.Message))
	}
	return nil
}

// patch sets or removes the bypass. The server merges interlocks by name, so the patch changes nothing else.
func (c *bypassCommand) patch(ctx context.Context, bypass *v1alpha1.InterlockBypass) error {
	interlock := map[string]any{"name": c.interlock, "bypass": bypass}
	patch, err := json.Marshal(map[string]any{"spec": map[string]any{"interlocks": []any{interlock}}})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, client.ReadTimeout)
	defer cancel()
	_, err = c.Client.PhysicalV1alpha1().Units(c.Namespace).Patch(ctx, c.unit, types.StrategicMergePatchType, patch, metav1.PatchOptions{})
	switch {
	case err == nil:
		return nil
	case client.OutcomeUnknown(err):
		return client.NewUnfinished("it is unknown whether the bypass was changed: "+client.Clean(err.Error()),
			fmt.Sprintf("Check it with: kubectl fieldplane -n %s status %s", c.Namespace, c.unit))
	case apierrors.IsForbidden(err):
		return &client.Error{
			Cause:   err,
			Problem: "the server refuses: " + client.Clean(err.Error()),
			Advice:  "You need patch on units, and the verb override, as in fieldplane-unit-override.",
		}
	default:
		return client.UnitRequest{Operation: "change the bypass", Namespace: c.Namespace, Unit: c.unit}.Explain(err)
	}
}

// complete completes Units with interlocks, and then their names.
func (c *bypassCommand) complete(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) == 0 {
		return CompleteUnits(c.Environment, cmd, toComplete, func(unit *v1alpha1.Unit) bool { return len(unit.Spec.Interlocks) > 0 })
	}
	name, err := ParseUnit("", args)
	if err != nil || len(args) > 1 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return c.Complete(cmd, func(ctx context.Context, t client.Target) (out []cobra.Completion, err error) {
		unit, err := client.GetUnit(ctx, t, name)
		if err != nil {
			return nil, err
		}
		for _, interlock := range unit.Spec.Interlocks {
			if strings.HasPrefix(interlock.Name, toComplete) && (!c.end || interlock.Bypass != nil) {
				out = append(out, cobra.CompletionWithDesc(interlock.Name, client.Clean(interlock.Describe())))
			}
		}
		return out, nil
	}), cobra.ShellCompDirectiveNoFileComp
}
