package units

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// completeTags completes the tags of a Unit in the shell. suffix is appended to each tag, such as "=" for write. offers decides which
// tags fit the command. Its Unit is nil if the Unit cannot be read.
func completeTags(
	env connection.Environment, cmd *cobra.Command, unit, toComplete, suffix string,
	offers func(unit *v1alpha1.Unit, tag string, role v1alpha1.TagRole) bool,
) ([]cobra.Completion, cobra.ShellCompDirective) {
	directive := cobra.ShellCompDirectiveNoFileComp
	if suffix != "" {
		directive |= cobra.ShellCompDirectiveNoSpace
	}
	name, err := ParseUnit("", []string{unit})
	if err != nil {
		return nil, directive
	}
	return env.Complete(cmd, func(ctx context.Context, t frontend.Target) (out []cobra.Completion, err error) {
		controlModules, err := controlModulesOf(ctx, t, name)
		if err != nil {
			return nil, err
		}
		found := frontend.IfRead(frontend.GetUnit(ctx, t, name))
		for _, controlModule := range controlModules {
			for _, tag := range controlModule.Spec.Tags {
				path := tagName(controlModule.Name, tag.Name)
				if strings.HasPrefix(path+suffix, toComplete) && offers(found, path, v1alpha1.RoleOf(tag.Role, tag.SafeValue)) {
					description := strings.TrimSpace(string(tag.DataType) + " " + tag.EngineeringUnit)
					out = append(out, cobra.CompletionWithDesc(path+suffix, frontend.Clean(description)))
				}
			}
		}
		return out, nil
	}), directive
}
