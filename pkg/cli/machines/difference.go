package machines

import (
	"cmp"
	"io"
	"maps"
	"slices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/review"
)

// printChanges prints the settings in which two specs differ.
func printChanges(out io.Writer, from, to *v1alpha1.TalosMachineSpec) {
	before := settingsByPath(from)
	after := settingsByPath(to)
	all := maps.Clone(before)
	maps.Copy(all, after)
	table := terminal.NewDetails()
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if before[path] != after[path] {
			table.Add(terminal.Cells("  "+path, orUnset(before[path])+" -> "+orUnset(after[path]))...)
		}
	}
	table.Print(out)
}

func settingsByPath(spec *v1alpha1.TalosMachineSpec) map[string]string {
	values := map[string]string{}
	for _, s := range review.Settings(spec) {
		values[s.Path] = s.Value
	}
	return values
}

func orUnset(text string) string {
	return cmp.Or(frontend.Clean(text), "(unset)")
}
