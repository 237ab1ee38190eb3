package units

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"
	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// selection has the arguments and flags that choose the Units of a command.
type selection struct {
	names              []string
	selector           selectorFlag
	all, allNamespaces bool
	heldByDevices      bool
}

// selectorFlag refuses a second selector. An ordinary flag would drop the first one, and its Units would keep running.
type selectorFlag string

func (f *selectorFlag) String() string { return string(*f) }

func (f *selectorFlag) Type() string { return "string" }

func (f *selectorFlag) Set(value string) error {
	// Accept the same value again, because shell completion parses the flags twice.
	if *f != "" && f.String() != value {
		return errors.New("nothing was sent. Use only one selector, for example -l 'line in (1,2)'")
	}
	*f = selectorFlag(value)
	return nil
}

// selectedUnit is a Unit of a selection.
type selectedUnit struct {
	namespace, name string
	// invalid is why the Unit gets no command, such as a malformed name. The error is kept for each Unit, so that one typo does not
	// prevent a HOLD of the others.
	invalid error
	// held is the Unit as it was listed before a RESTART, or nil.
	held *v1alpha1.Unit
}

func (s *selection) addFlags(cmd *cobra.Command) {
	cmd.Flags().VarP(&s.selector, "selector", "l", "Label selector to filter Units, for example line=1")
	cmd.Flags().BoolVar(&s.all, "all", false, "Select all Units in the namespace")
	cmd.Flags().BoolVarP(&s.allNamespaces, "all-namespaces", "A", false, "With -l or --all: select in all namespaces")
	connection.CompleteFlag(cmd, "selector")
}

// selectsOnServer reports whether -l or --all chooses the Units. An empty -l, as from an unset variable in a script, selects none.
func (s *selection) selectsOnServer() bool {
	return s.all || strings.TrimSpace(s.selector.String()) != ""
}

// several reports whether the command can be for more than one Unit.
func (s *selection) several() bool {
	byFlags := s.selectsOnServer() || s.heldByDevices
	return byFlags || len(s.names) > 1
}

// readArguments checks the selection, and sets unit if it is one name.
func (c *unitCommand) readArguments(cmd *cobra.Command, args []string) (err error) {
	c.names = args
	if c.command == v1alpha1.CommandRestart {
		if err := c.checkRestartFlags(cmd); err != nil {
			return err
		}
	}
	namesAndFlags := c.selectsOnServer() && len(args) > 0
	bothFlags := c.all && c.selector != ""
	switch {
	case len(args) > 1 && !c.takesSeveral():
		return frontend.NewError(fmt.Sprintf("%s takes one Unit, not %d arguments", c.name(), len(args)),
			"Usage: kubectl fieldplane "+c.name()+" UNIT")
	case namesAndFlags || bothFlags:
		return frontend.NewError("nothing was sent: names, -l and --all are mutually exclusive", "Use only one of them.")
	case c.allNamespaces && !c.selectsOnServer():
		return frontend.NewError("nothing was sent: -A needs -l or --all", "For named Units, choose the namespace with -n.")
	case !c.several():
		c.unit, err = ParseUnit(c.name()+" UNIT", args)
	}
	return err
}

// selectUnits returns each selected Unit once. It sends no request for named Units.
func (c *unitCommand) selectUnits(ctx context.Context) ([]selectedUnit, error) {
	if c.selectsOnServer() {
		return c.matchingUnits(ctx)
	}
	return c.namedUnits(), nil
}

func (c *unitCommand) namedUnits() []selectedUnit {
	var selected []selectedUnit
	for _, arg := range c.names {
		name, err := ParseUnit(c.name()+" UNIT...", []string{arg})
		if err != nil {
			name = frontend.Clean(arg)
		}
		if unit := (selectedUnit{namespace: c.Namespace, name: name, invalid: err}); !slices.Contains(selected, unit) {
			selected = append(selected, unit)
		}
	}
	return selected
}

func (c *unitCommand) matchingUnits(ctx context.Context) ([]selectedUnit, error) {
	namespace := c.Namespace
	if c.allNamespaces {
		namespace = metav1.NamespaceAll
	}
	list, err := c.listUnits(ctx, namespace)
	if err != nil {
		return nil, frontend.Explain(err, fmt.Sprintf("list the Units, so %s was not sent", c.command),
			"list on units for -l and --all. Name the Units instead")
	}
	if len(list.Items) == 0 {
		return nil, frontend.NewError(
			fmt.Sprintf("%s was not sent: no Unit in %s matches", c.command, frontend.DescribeNamespace(namespace)),
			"List them with: kubectl get units -A --show-labels")
	}
	return xslices.Map(list.Items, func(unit v1alpha1.Unit) selectedUnit {
		return selectedUnit{namespace: unit.Namespace, name: unit.Name}
	}), nil
}

// listUnits asks until the server responds, as send does.
func (c *unitCommand) listUnits(ctx context.Context, namespace string) (*v1alpha1.UnitList, error) {
	started := c.Clock.Now()
	warned := false
	warn := func(err error) {
		if warned {
			return
		}
		warned = true
		fmt.Fprintf(c.ErrOut, "No response yet (%s). Retrying.\n", frontend.FirstLine(err))
		if c.command.Stops() {
			fmt.Fprintln(c.ErrOut, StopLocally)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, max(c.timeout, frontend.RequestTimeout))
	defer cancel()
	read := func(ctx context.Context) (*v1alpha1.UnitList, error) {
		return c.Client.PhysicalV1alpha1().Units(namespace).List(ctx, metav1.ListOptions{LabelSelector: c.selector.String()})
	}
	for {
		list, err := frontend.Hedge(ctx, c.Link, read, read, warn)
		outOfTime := ctx.Err() != nil || c.Clock.Since(started) >= c.timeout
		if !frontend.Retriable(err) || outOfTime {
			return list, err
		}
		warn(err)
		if c.Pause(ctx, frontend.PollInterval) != nil {
			return nil, err
		}
	}
}
