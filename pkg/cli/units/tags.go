package units

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

const tagsUsage = "tags UNIT [CONTROLMODULE[/TAG]...]"

const tagsLong = `Show the tags of a Unit with value, quality and age. Specify ControlModules or tags to filter the output.

Quality follows OPC UA. Good: use the value. Uncertain: the value is older than three periods, or the device reports it as uncertain.
Bad: do not use the value; it is the last known one. STATUS shows the OPC UA status, and -o wide adds message and description.
ROLE shows the role of each writable tag: Output, Setpoint, Command, Trigger or Watchdog.

With -w, watch the values until Ctrl-C. On a terminal the command updates the table. Otherwise it writes a line for each changed
value or quality. If the stream ends, the command reports it, marks the values as stale and reconnects.

With --since, show the minimum, maximum and trend, up to 1h. Each tag has its own scale. A dot marks an interval without a
usable value. The Unit's runtime always records spec.keyValues, the tags of interlocks and other conditions, and tags with an alarm.
It begins to record other tags at the first --since.`

const tagsExample = `  # Show all values
  kubectl fieldplane tags mixing

  # Watch the values
  kubectl fieldplane tags mixing -w

  # Show one ControlModule, with addresses and messages
  kubectl fieldplane tags mixing dosing -o wide

  # Show the trend of the last 10 minutes
  kubectl fieldplane tags mixing dosing --since 10m

  # Print only the names
  kubectl fieldplane tags mixing -o name`

// tagsInPage is the number of tags that one request reads.
const tagsInPage = 5000

// tagsCommand is one run of tags.
type tagsCommand struct {
	connection.Environment
	frontend.Target

	unit string
	// only selects ControlModules and tags; empty selects all.
	only      frontend.TagSelection
	watching  bool
	output    terminal.Output
	noHeaders bool
	// since is the time for which trends are shown, or 0.
	since time.Duration
	// roles has the role of each writable tag, by CONTROLMODULE/TAG.
	roles map[string]v1alpha1.TagRole
	// descriptions has a function for each ControlModule that returns the description of one of its tags. It is filled only for -o wide.
	descriptions map[string]func(tag string) string
}

func newTagsCommand(env connection.Environment) *cobra.Command {
	command := &tagsCommand{Environment: env}
	cmd := &cobra.Command{
		Use:     tagsUsage,
		Short:   "Show or watch the tags of a Unit",
		Long:    tagsLong,
		Example: tagsExample,
		ValidArgsFunction: func(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
			if len(args) == 0 {
				return CompleteUnits(env, cmd, toComplete, func(*v1alpha1.Unit) bool { return true })
			}
			const noSuffix = ""
			anyTag := func(*v1alpha1.Unit, string, v1alpha1.TagRole) bool { return true }
			return completeTags(env, cmd, args[0], toComplete, noSuffix, anyTag)
		},
		RunE: command.run,
	}
	cmd.Flags().BoolVarP(&command.watching, "watch", "w", false, "Watch the values until Ctrl-C")
	command.output.AddFlag(cmd, "wide", "name")
	cmd.Flags().DurationVar(&command.since, "since", 0, "Show the trend over this duration, for example 10m; at most 1h")
	cmd.Flags().BoolVar(&command.noHeaders, "no-headers", false, "Do not print headers")
	return cmd
}

func (c *tagsCommand) run(cmd *cobra.Command, args []string) error {
	var err error
	if c.unit, err = ParseUnit(tagsUsage, args); err != nil {
		return err
	}
	for _, arg := range args[1:] {
		c.only = append(c.only, runtimeapi.ParseTagKey(arg))
	}
	if err := c.checkFlags(cmd); err != nil {
		return err
	}
	if c.Target, err = c.Connect(); err != nil {
		return err
	}
	ctx, cancel := c.Interruptible(cmd.Context())
	defer cancel()
	if c.output.IsTable() {
		c.readDeclarations(ctx)
	}
	if c.watching {
		return c.watch(ctx)
	}
	return c.show(ctx)
}

func (c *tagsCommand) checkFlags(cmd *cobra.Command) error {
	validSince := c.since >= runtimeapi.TrendInterval && c.since <= runtimeapi.MaxSince
	switch {
	case c.output.Format == "name" && c.watching:
		return frontend.NewError("-o name cannot be used with -w", "Remove one of them.")
	case cmd.Flags().Changed("since") && c.watching:
		return frontend.NewError("--since cannot be used with -w",
			"Remove one of them. The console shows live trends: kubectl fieldplane console")
	case cmd.Flags().Changed("since") && !validSince:
		return frontend.NewError(fmt.Sprintf("--since %s is not possible", c.since),
			"Use a time from 10s to 1h. Older values belong to a historian.")
	}
	return nil
}

// readDeclarations finds the roles and descriptions. A user who may not read ControlModules sees the values without them.
func (c *tagsCommand) readDeclarations(ctx context.Context) {
	controlModules, _ := controlModulesOf(ctx, c.Target, c.unit)
	c.roles = map[string]v1alpha1.TagRole{}
	c.descriptions = map[string]func(string) string{}
	// specOf reads the spec of an IOModule, because a tag can take its description from the device's channel.
	specOf := frontend.SpecLookup(ctx, c.Target, c.Namespace)
	for _, controlModule := range controlModules {
		if c.output.Wide() {
			c.descriptions[controlModule.Name] = plantconfig.Descriptions(&controlModule, specOf)
		}
		for _, tag := range controlModule.Spec.Tags {
			if role := v1alpha1.RoleOf(tag.Role, tag.SafeValue); role != "" {
				c.roles[tagName(controlModule.Name, tag.Name)] = role
			}
		}
	}
}

func (c *tagsCommand) listHint() string {
	return "List its tags with: " + prose.PluginCommand(c.Namespace, "tags", c.unit, "-o name")
}

// description returns the description of CONTROLMODULE/TAG, or "".
func (c *tagsCommand) description(tag string) string {
	key := runtimeapi.ParseTagKey(tag)
	if describe := c.descriptions[key.ControlModule]; describe != nil {
		return describe(key.Name)
	}
	return ""
}

func controlModulesOf(ctx context.Context, t frontend.Target, unit string) ([]v1alpha1.ControlModule, error) {
	list, err := t.Client.PhysicalV1alpha1().ControlModules(t.Namespace).List(ctx, metav1.ListOptions{
		FieldSelector: v1alpha1.ControlModuleUnitRef + "=" + unit,
	})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(list.Items, func(item v1alpha1.ControlModule) bool { return item.Spec.UnitRef.Name != unit }), nil
}

// show shows the values once.
func (c *tagsCommand) show(ctx context.Context) error {
	tags, err := c.list(ctx)
	if err != nil {
		return c.explain(err)
	}
	// Print the tags that exist, and only then fail for those that do not.
	unknownTagsErr := c.checkTagsExist(tags.Items)
	tags.Items = slices.DeleteFunc(tags.Items, func(tag v1alpha1.TagValue) bool { return !c.only.Selects(tag.Tag) })
	switch {
	case c.output.Structured():
		if err := c.output.Print(c.Out, tags); err != nil {
			return err
		}
	case c.output.Format == "name":
		for _, tag := range tags.Items {
			fmt.Fprintln(c.Out, frontend.Clean(tag.Tag))
		}
	case len(tags.Items) == 0:
		if unknownTagsErr == nil {
			c.explainEmpty()
		}
	case c.since > 0:
		c.showTrends(tags.Items)
	default:
		const live = true // The values have just been read.
		c.PrintTable(c.tagGrid(tags.Items, c.Clock.Now(), live), c.noHeaders)
	}
	return unknownTagsErr
}

// list reads the selected tags, page by page.
func (c *tagsCommand) list(ctx context.Context) (*v1alpha1.UnitTags, error) {
	options := c.options()
	options.Limit = tagsInPage
	var items []v1alpha1.TagValue
	for {
		page, err := c.Client.PhysicalV1alpha1().Units(c.Namespace).ListTags(ctx, c.unit, options)
		if err != nil {
			return nil, err
		}
		items = append(items, page.Items...)
		if page.Continue == "" {
			// Reuse the last page as the result, with the items of all pages.
			page.Items = items
			return page, nil
		}
		options.Continue = page.Continue
	}
}

// options selects the tags on the server.
func (c *tagsCommand) options() v1alpha1.TagListOptions {
	var options v1alpha1.TagListOptions
	if c.since > 0 {
		options.Since = c.since.String()
	}
	// The server accepts at most MaxPatterns names. If the user gives more, request all tags, and let c.show filter them. With --since,
	// always send the names, because a request for all tags could exceed the limit of trends in a response.
	if len(c.only) <= runtimeapi.MaxPatterns || c.since > 0 {
		options.Tags = c.only.Patterns()
	}
	return options
}

// explain adds advice to an error of the server.
func (c *tagsCommand) explain(err error) error {
	explained := frontend.TagsRequest(c.Namespace, c.unit, "get").Explain(err)
	tooManyTrends := c.since > 0 && apierrors.IsBadRequest(err)
	if failed, ok := errors.AsType[*frontend.Error](explained); ok && tooManyTrends {
		failed.Advice = "Name ControlModules or tags: " +
			prose.PluginCommand(c.Namespace, "tags", c.unit, "CONTROLMODULE[/TAG]... --since 10m")
	}
	return explained
}

// showTrends shows the trends of tags. They fit the width of the terminal.
func (c *tagsCommand) showTrends(tags []v1alpha1.TagValue) {
	trends := newTrendPrinter(tags, c.since, c.Clock.Now())
	const forPrograms = false
	table := trends.table(tags, c.TableWidth(c.output.Wide(), forPrograms))
	table.Wide = c.output.Wide()
	c.PrintTable(table, c.noHeaders)
	fmt.Fprint(c.ErrOut, trends.explainNewTrends(tags))
}

// explainEmpty explains why there are no tags.
func (c *tagsCommand) explainEmpty() {
	if len(c.only) > 0 {
		fmt.Fprintf(c.ErrOut, "Unit %s has no such tag. %s\n", c.unit, c.listHint())
		return
	}
	fmt.Fprintf(c.ErrOut, "Unit %s has no tags. ControlModules with this Unit in unitRef declare them.\n", c.unit)
}

// checkTagsExist returns an error if a named tag does not exist. A script must not take a typo for a tag without a value.
func (c *tagsCommand) checkTagsExist(tags []v1alpha1.TagValue) error {
	var missing []string
	for _, requested := range c.only {
		if slices.ContainsFunc(tags, func(tag v1alpha1.TagValue) bool { return frontend.TagSelection{requested}.Selects(tag.Tag) }) {
			continue
		}
		// The argument names a whole ControlModule, or one tag as CONTROLMODULE/TAG.
		name := requested.ControlModule
		if requested.Name != "" {
			name = requested.Path()
		}
		missing = append(missing, frontend.Clean(name))
	}
	if len(missing) == 0 {
		return nil
	}
	return frontend.NewError(fmt.Sprintf("Unit %s has no such tag: %s", c.unit, strings.Join(missing, ", ")), c.listHint())
}

func tagName(controlModule, tag string) string { return controlModule + "/" + tag }
