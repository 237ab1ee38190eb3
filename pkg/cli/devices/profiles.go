package devices

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/artifacts/profiles"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const profileLong = `List and show the DeviceProfiles that the plugin includes. No cluster is required.

"device scan" and "device add" choose from these profiles automatically.`

const profileListExample = `  # List the included profiles
  kubectl fieldplane profile list`

const profileShowExample = `  # Create a profile in the current namespace
  kubectl fieldplane profile show eastron-sdm630 | kubectl apply -f -`

// descriptionAnnotation names the devices that an included profile is for.
const descriptionAnnotation = "kubernetes.io/description"

func newProfileListCommand(env connection.Environment) *cobra.Command {
	var output terminal.Output
	cmd := &cobra.Command{
		Use:               "list",
		Short:             "List the included DeviceProfiles",
		Example:           profileListExample,
		Args:              connection.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(*cobra.Command, []string) error {
			if output.Structured() {
				return output.Print(env.Out, terminal.List(frontend.IncludedProfiles()))
			}
			table := &terminal.Table{Header: append(terminal.Columns("NAME"), terminal.SentenceColumn("MODELS")), Wide: output.Wide()}
			for _, profile := range frontend.IncludedProfiles() {
				table.Add(terminal.Cells(profile.Name, profile.Annotations[descriptionAnnotation])...)
			}
			env.PrintTable(table, terminal.WithHeaders)
			return nil
		},
	}
	output.AddFlag(cmd, "wide")
	return cmd
}

func newProfileShowCommand(env connection.Environment) *cobra.Command {
	var output terminal.Output
	cmd := &cobra.Command{
		Use:               "show NAME",
		Short:             "Print an included DeviceProfile with its sources",
		Example:           profileShowExample,
		ValidArgsFunction: completeIncludedProfiles,
		RunE: func(_ *cobra.Command, args []string) error {
			name := strings.Join(args, " ")
			manifest, err := profiles.Files.ReadFile(name + ".yaml")
			if err != nil {
				return frontend.NewError(fmt.Sprintf("no included profile has the name %q", name),
					"List them with: kubectl fieldplane profile list")
			}
			if output.Structured() {
				profile, err := frontend.IncludedProfile(name)
				if err != nil {
					return err
				}
				return output.Print(env.Out, profile)
			}
			_, err = terminal.Verbatim(env.Out).Write(manifest)
			return err
		},
	}
	output.AddFlag(cmd)
	return cmd
}

func completeIncludedProfiles(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	var names []cobra.Completion
	for _, profile := range frontend.IncludedProfiles() {
		names = append(names, cobra.CompletionWithDesc(profile.Name, profile.Annotations[descriptionAnnotation]))
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}
