package devices

import (
	"cmp"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/artifacts/profiles"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/field/protocol"
)

const profileLong = `List and show the DeviceProfiles that the plugin includes. This needs no cluster.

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
		Use:                   "list",
		Short:                 "List the included DeviceProfiles",
		Example:               profileListExample,
		DisableFlagsInUseLine: true,
		Args:                  connection.NoArgs,
		ValidArgsFunction:     cobra.NoFileCompletions,
		RunE: func(*cobra.Command, []string) error {
			if output.Structured() {
				return output.Print(env.Out, terminal.List(includedProfiles()))
			}
			table := &terminal.Table{Header: append(terminal.Columns("NAME"), terminal.SentenceColumn("DEVICES")), Wide: output.Wide()}
			for _, profile := range includedProfiles() {
				table.Add(terminal.Cells(profile.Name, profile.Annotations[descriptionAnnotation])...)
			}
			env.PrintTable(table, false)
			return nil
		},
	}
	output.AddFlag(cmd, "wide")
	return cmd
}

func newProfileShowCommand(env connection.Environment) *cobra.Command {
	var output terminal.Output
	cmd := &cobra.Command{
		Use:                   "show NAME",
		Short:                 "Print an included DeviceProfile with its sources",
		Example:               profileShowExample,
		DisableFlagsInUseLine: true,
		ValidArgsFunction:     completeIncludedProfiles,
		RunE: func(_ *cobra.Command, args []string) error {
			name := strings.Join(args, " ")
			manifest, err := profiles.Files.ReadFile(name + ".yaml")
			if err != nil {
				return terminal.NewError(fmt.Sprintf("no included profile has the name %q", name),
					"List them with: kubectl fieldplane profile list")
			}
			if output.Structured() {
				profile, err := includedProfile(name)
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

// WithIncludedProfiles returns found devices with the included profile that fits, where no profile of the namespace fits.
func WithIncludedProfiles(found []v1alpha1.FoundDevice) []v1alpha1.FoundDevice {
	devices := slices.Clone(found)
	for i := range devices {
		devices[i].Profile = cmp.Or(devices[i].Profile, includedMatcher().Match(&devices[i]))
	}
	return devices
}

// includedMatcher is made once, because the console needs it for each update.
var includedMatcher = sync.OnceValue(func() protocol.ProfileMatcher { return protocol.NewProfileMatcher(includedProfiles()) })

// includedProfile returns a new copy of an included profile.
func includedProfile(name string) (*v1alpha1.DeviceProfile, error) {
	manifest, err := profiles.Files.ReadFile(name + ".yaml")
	if err != nil {
		return nil, err
	}
	profile := &v1alpha1.DeviceProfile{}
	return profile, yaml.UnmarshalStrict(manifest, profile)
}

// includedProfiles returns all included profiles. A test checks that each one can be read.
func includedProfiles() []*v1alpha1.DeviceProfile {
	var all []*v1alpha1.DeviceProfile
	files, _ := fs.Glob(profiles.Files, "*.yaml")
	for _, file := range files {
		if profile, err := includedProfile(strings.TrimSuffix(file, ".yaml")); err == nil {
			all = append(all, profile)
		}
	}
	return all
}

func completeIncludedProfiles(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	var names []cobra.Completion
	for _, profile := range includedProfiles() {
		names = append(names, cobra.CompletionWithDesc(profile.Name, profile.Annotations[descriptionAnnotation]))
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}
