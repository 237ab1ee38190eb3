package units

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// ParseUnit reads the first argument of a command: UNIT or unit/UNIT.
func ParseUnit(form string, args []string) (string, error) {
	form = "Usage: kubectl fieldplane " + form + ". List them with: kubectl get units -A"
	if len(args) == 0 {
		return "", frontend.NewError("the Unit is missing", form)
	}
	kind, name, qualified := strings.Cut(args[0], "/")
	if !qualified {
		kind = "unit"
		name = args[0]
	}
	resource, group, _ := strings.Cut(strings.ToLower(kind), ".")
	otherGroup := group != "" && group != v1alpha1.GroupName
	otherResource := !slices.Contains([]string{"unit", "units", "un"}, resource)
	if otherGroup || otherResource {
		return "", frontend.NewError(fmt.Sprintf("the command needs a Unit, not %q", kind), form)
	}
	if problems := validation.IsDNS1123Subdomain(name); len(problems) > 0 {
		return "", frontend.NewError(fmt.Sprintf("%q is not the name of a Unit", name), form)
	}
	return name, nil
}

// OptionalUnit checks the arguments of a command that takes one Unit or none, and stores the Unit's name.
func OptionalUnit(name *string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) (err error) {
		switch len(args) {
		case 0:
		case 1:
			form := strings.TrimPrefix(cmd.UseLine(), cmd.Root().DisplayName()+" ")
			*name, err = ParseUnit(strings.TrimSuffix(form, " [flags]"), args)
		default:
			err = frontend.NewError(fmt.Sprintf("%s takes one Unit, but got %q too", cmd.Name(), args[1]),
				"See "+cmd.CommandPath()+" --help")
		}
		return err
	}
}

func unitResource(name string) string { return "unit." + v1alpha1.GroupName + "/" + name }

// CompleteOneUnit completes a command whose only argument is a Unit.
func CompleteOneUnit(env connection.Environment, offers func(*v1alpha1.Unit) bool) cobra.CompletionFunc {
	return connection.FirstArgument(func(cmd *cobra.Command, _ []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return CompleteUnits(env, cmd, toComplete, offers)
	})
}

// CompleteUnits completes the Units that the command is for.
func CompleteUnits(
	env connection.Environment, cmd *cobra.Command, toComplete string, offers func(*v1alpha1.Unit) bool,
) ([]cobra.Completion, cobra.ShellCompDirective) {
	return env.Complete(cmd, func(ctx context.Context, t frontend.Target) (out []cobra.Completion, err error) {
		list, err := t.Client.PhysicalV1alpha1().Units(t.Namespace).List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, err
		}
		for i := range list.Items {
			if unit := &list.Items[i]; strings.HasPrefix(unit.Name, toComplete) && offers(unit) {
				out = append(out,
					cobra.CompletionWithDesc(unit.Name, strings.TrimSpace(string(unit.Status.State)+" "+heldBy(unit))))
			}
		}
		return out, nil
	}), cobra.ShellCompDirectiveNoFileComp
}
