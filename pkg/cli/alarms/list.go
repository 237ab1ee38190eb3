package alarms

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/cli/units"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const listLong = `List alarms, most urgent first, with their operator instructions. An alarm that is back to normal stays as Returned
until it is acknowledged.

Unacknowledged: it is active and new. Acknowledged: it is active, and a user has seen it. Returned: it is back to normal, and no user has
seen it. -o wide adds the details, the alarms that it suppresses, and its occurrence count. Shelved alarms are listed only with
--shelved.

With -w, print each alarm again when it changes, until Ctrl-C. The exit code is 0 even if there are alarms.`

const listExample = `  # List the alarms in the current namespace
  kubectl fieldplane alarm list

  # Watch the alarms of one Unit
  kubectl fieldplane alarm list mixing -w

  # List the shelved alarms in all namespaces
  kubectl fieldplane alarm list -A --shelved`

// listCommand is one run of alarm list.
type listCommand struct {
	connection.Environment
	frontend.Target

	unit                                        string
	output                                      terminal.Output
	allNamespaces, watching, shelved, noHeaders bool
}

// NewCommand returns the command alarm with its verbs.
func NewCommand(env connection.Environment) *cobra.Command {
	cmd := &cobra.Command{Use: "alarm", Short: "List, acknowledge and shelve alarms"}
	cmd.AddCommand(newListCommand(env), newAcknowledgeCommand(env), newShelveCommand(env), newUnshelveCommand(env), newReportCommand(env))
	return cmd
}

func newListCommand(env connection.Environment) *cobra.Command {
	c := &listCommand{Environment: env}
	cmd := &cobra.Command{
		Use:               "list [UNIT]",
		Short:             "List alarms, most urgent first",
		Long:              listLong,
		Example:           listExample,
		ValidArgsFunction: units.CompleteOneUnit(env, func(*v1alpha1.Unit) bool { return true }),
		Args:              units.OptionalUnit(&c.unit),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if c.watching && !c.output.IsTable() {
				return frontend.NewError(fmt.Sprintf("-o %s cannot be used with -w", c.output.Format),
					"Follow the journal instead: kubectl fieldplane journal --type Alarm -w -o json")
			}
			if c.Target, err = env.ConnectIn(c.allNamespaces); err != nil {
				return err
			}
			ctx, cancel := env.Interruptible(cmd.Context())
			defer cancel()
			if c.watching {
				return c.watch(ctx)
			}
			return c.show(ctx)
		},
	}
	cmd.Flags().BoolVarP(&c.allNamespaces, "all-namespaces", "A", false, "Show all namespaces")
	cmd.Flags().BoolVarP(&c.watching, "watch", "w", false, "Watch for changes")
	cmd.Flags().BoolVar(&c.shelved, "shelved", false, "List only shelved alarms")
	c.output.AddFlag(cmd, "wide", "name")
	cmd.Flags().BoolVar(&c.noHeaders, "no-headers", false, "Do not print headers")
	return cmd
}

// list reads the alarms of a Unit, or all for "", the most urgent first.
func list(ctx context.Context, t frontend.Target, unit string) ([]v1alpha1.Alarm, error) {
	all, err := t.Client.PhysicalV1alpha1().Alarms(t.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, frontend.Explain(err, "read the alarms", "list on alarms, as in the ClusterRole fieldplane-view")
	}
	return Select(all.Items, unit), nil
}

func resourceName(name string) string { return "alarm." + v1alpha1.GroupName + "/" + name }

// hides reports whether the list leaves out an alarm. It shows either the shelved alarms or the others.
func (c *listCommand) hides(alarm v1alpha1.Alarm) bool { return Shelved(alarm) != c.shelved }

func (c *listCommand) show(ctx context.Context) error {
	all, err := list(ctx, c.Target, c.unit)
	if err != nil {
		return err
	}
	shown := slices.DeleteFunc(slices.Clone(all), c.hides)
	if len(shown) == 0 {
		if err := checkUnit(ctx, c.Target, c.unit); err != nil {
			return err
		}
	}
	switch {
	case c.output.Structured():
		return c.output.Print(c.Out, terminal.List(shown))
	case c.output.Format == "name":
		for _, alarm := range shown {
			fmt.Fprintln(c.Out, resourceName(alarm.Name))
		}
		return nil
	}
	if len(shown) == 0 {
		fmt.Fprintf(c.ErrOut, "No alarms to show in %s.\n", frontend.DescribeNamespace(c.Namespace))
	} else if err := c.PrintLines(c.table(shown).Lines(c.noHeaders)); err != nil {
		return err
	}
	if hidden := len(all) - len(shown); hidden > 0 && !c.shelved {
		fmt.Fprintf(c.ErrOut, "Shelved alarms: %d. List them with --shelved.\n", hidden)
	}
	return nil
}

// checkUnit returns an error if the Unit does not exist. A user must not take a typo for a Unit without alarms.
func checkUnit(ctx context.Context, t frontend.Target, unit string) error {
	if unit == "" || t.Namespace == metav1.NamespaceAll {
		return nil
	}
	if _, err := frontend.GetUnit(ctx, t, unit); frontend.NotFound(err, unit) {
		return frontend.NewError(fmt.Sprintf("there is no Unit %s in namespace %s", unit, t.Namespace),
			"List them with: kubectl get units -A")
	}
	return nil
}

func (c *listCommand) table(alarms []v1alpha1.Alarm) *terminal.Table {
	table := Table(alarms, c.allNamespaces, c.output.Wide(), c.Clock.Now())
	table.MaxWidth = c.TableWidth(table.Wide, c.noHeaders || c.watching)
	return table
}

// Values for the argument several of completeNames.
const (
	oneAlarm      = false
	severalAlarms = true
)

// completeNames completes the names of the alarms that a command is for.
func completeNames(env connection.Environment, several bool, offers func(v1alpha1.Alarm) bool) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 && !several {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return env.Complete(cmd, func(ctx context.Context, t frontend.Target) (out []cobra.Completion, err error) {
			alarms, err := list(ctx, t, "")
			for _, alarm := range alarms {
				candidate := offers(alarm) && !slices.Contains(args, alarm.Name)
				if candidate && strings.HasPrefix(alarm.Name, toComplete) {
					out = append(out, cobra.CompletionWithDesc(alarm.Name, frontend.Clean(alarm.Status.Summary)))
				}
			}
			return out, err
		}), cobra.ShellCompDirectiveNoFileComp
	}
}
