package machines

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"k8s.io/cli-runtime/pkg/printers"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/talos/review"
)

// printChanges prints the settings in which two specs differ.
func printChanges(out io.Writer, from, to *v1alpha1.TalosMachineSpec) {
	before := settingsByPath(from)
	after := settingsByPath(to)
	all := maps.Clone(before)
	maps.Copy(all, after)
	table := printers.GetNewTabWriter(out)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if before[path] != after[path] {
			fmt.Fprintf(table, "  %s\t%s -> %s\n", terminal.Clean(path), orUnset(before[path]), orUnset(after[path]))
		}
	}
	_ = table.Flush()
}

func settingsByPath(spec *v1alpha1.TalosMachineSpec) map[string]string {
	values := map[string]string{}
	for _, s := range review.Settings(spec) {
		values[s.Path] = s.Value
	}
	return values
}

func orUnset(text string) string {
	if text == "" {
		return "(unset)"
	}
	return terminal.Clean(text)
}
