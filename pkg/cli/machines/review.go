package machines

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
	machinereview "github.com/fieldplane/fieldplane/pkg/talos/review"
)

// printReview prints a review, except for the identity. Its warnings go to the terminal. It shortens no value.
func printReview(t terminal.Terminal, out io.Writer, review *v1alpha1.MachineReview) {
	fmt.Fprint(out, "\nThe machine gets:\n")
	line := func(name, value string) { fmt.Fprintf(out, "  %-14s%s\n", name+":", frontend.OrUnknown(value)) }
	line("Sent to", review.Endpoint)
	line("Installation", machinereview.DescribeInstall(review.ErasesDisk, review.InstallDisk))
	line("Booted", inventory.DescribeMedium(review.BootMedium))
	line("Installer", review.Installer)
	line("Kubernetes", review.KubernetesVersion)
	line("Joins", review.ControlPlaneEndpoint)

	fmt.Fprint(out, "\nSettings:\n")
	printSettings(out, review.Settings)
	for _, patch := range review.Patches {
		source := patch.Source
		if ref := patch.SecretRef; ref != nil {
			source += fmt.Sprintf(", from key %s of Secret %s", ref.Key, ref.Name)
		}
		fmt.Fprintf(out, "\nPatch %s:\n", frontend.Clean(source))
		printSettings(out, patch.Settings)
	}
	for _, warning := range review.Warnings {
		t.Warn("%s.", warning.Message)
	}
}

// describeErasure returns the sentences that name each disk that an approval can erase.
func describeErasure(review *v1alpha1.MachineReview) string {
	var text strings.Builder
	text.WriteString("This " + machinereview.DescribeInstall(review.ErasesDisk, review.InstallDisk) + ".")
	for _, warning := range review.Warnings {
		if warning.Reason == v1alpha1.WarningRoleMayErase {
			text.WriteString(" The " + warning.Message + ".")
		}
	}
	return frontend.Clean(text.String())
}

func printSettings(out io.Writer, settings []v1alpha1.ReviewedSetting) {
	// Turn off line wrapping. It would change the scripts that the user approves, and would create lines without the leading "|".
	out = terminal.Verbatim(out)
	if len(settings) == 0 {
		fmt.Fprint(out, "  no settings\n")
	}
	for _, s := range settings {
		name := frontend.Clean(s.Path)
		if s.Mark != "" {
			name = fmt.Sprintf("[%s] %s", frontend.Clean(string(s.Mark)), name)
		}
		switch {
		case s.Removed:
			fmt.Fprintf(out, "  %s is removed\n", name)
		case strings.Contains(s.Value, "\n"):
			fmt.Fprintf(out, "  %s:\n", name)
			// The bar shows where a value ends, so that it cannot imitate other parts of the review.
			for line := range strings.Lines(s.Value) {
				fmt.Fprintf(out, "    | %s\n", frontend.Clean(strings.TrimSuffix(line, "\n")))
			}
		default:
			fmt.Fprintf(out, "  %s: %s\n", name, cmp.Or(frontend.Clean(s.Value), `""`))
		}
	}
}
