// Package overrides has what the commands bypass, unlock and device out-of-service share.
package overrides

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/siderolabs/gen/xslices"
	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const commonLong = `The override lasts at most 7 days. Applying a manifest never sets or ends it. All users who can read the object see
the reason.

Requires the fieldplane-unit-override ClusterRole. For --end, fieldplane-unit-operator is enough.`

// Command is one run of a command that begins or ends a timed override.
type Command struct {
	connection.Environment
	frontend.Target

	Type v1alpha1.OverrideType
	// Name is the name of the Unit or IOModule. Subject is the interlock or tag of a bypass, or the user of an unlock.
	// The Args function of the command sets both.
	Name, Subject string

	duration time.Duration
	reason   string
	end      bool
}

// Bind adds the flags and their help to cmd, and makes it connect and call run.
func (c *Command) Bind(cmd *cobra.Command, run func(context.Context) error) *cobra.Command {
	cmd.Use += " (--for TIME --reason TEXT | --end)"
	cmd.Long += "\n\n" + commonLong + "\n\n" + terminal.ExitCodesHelp
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c.reason = strings.TrimSpace(c.reason)
		begins := c.duration != 0 || c.reason != ""
		switch {
		case c.end && begins:
			return frontend.NewError("--end cannot be used with --for or --reason", "Remove one of them.")
		case !c.end && c.duration < time.Second:
			return frontend.NewError(cmd.Name()+" needs --for with a time of at least 1s", "Add a time such as --for 30m, or use --end.")
		case !c.end && c.reason == "":
			return frontend.NewError(cmd.Name()+" needs --reason", "Add why it is needed and safe. The next shift reads it.")
		}
		return c.RunConnected(cmd, &c.Target, run)
	}
	cmd.Flags().SortFlags = false
	cmd.Flags().DurationVar(&c.duration, "for", 0, "Override duration, for example 30m; at most 7d")
	cmd.Flags().StringVar(&c.reason, "reason", "", "Reason why the override is necessary and safe")
	cmd.Flags().BoolVar(&c.end, "end", false, "End the override now")
	connection.CompleteFlag(cmd, "for", "15m", "2h", "8h")
	connection.CompleteFlag(cmd, "reason")
	return cmd
}

// Ends reports whether the user gave --end.
func (c *Command) Ends() bool { return c.end }

// Send sends the request, and prints its result in one line.
func (c *Command) Send(ctx context.Context) error {
	spec := v1alpha1.OverrideRequestSpec{Type: c.Type, Subject: c.Subject, Reason: c.reason, End: c.end}
	if !c.end {
		spec.Duration = &metav1.Duration{Duration: c.duration}
	}
	changed, err := frontend.Override(ctx, c.Target, c.Name, spec)
	switch {
	case err != nil:
		return err
	case len(changed) == 0:
		fmt.Fprintf(c.Out, "%s has no such override. Nothing has ended.\n", c.Name)
	case c.end:
		subjects := xslices.Map(changed, func(ended v1alpha1.TimedOverride) string { return ended.Subject })
		fmt.Fprintln(c.Out, frontend.Clean(frontend.OverrideEffect(c.Name, c.Type, strings.Join(subjects, ", "), true)))
	default:
		effect := frontend.OverrideEffect(c.Name, c.Type, changed[0].Subject, false)
		until := changed[0].Until.In(c.Clock.Now().Location()).Format(frontend.RecordTimeFormat)
		fmt.Fprintln(c.Out, frontend.Clean(effect), "until", until)
	}
	return nil
}
