// Package validate has the command that checks manifests without a cluster (requirement A-14). It has no rules of its own: it reads
// files, calls the checks of the server, and finds the line of each problem.
package validate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/lint"
)

const long = `Validate manifests as the server does, and against each other. No cluster is required.

Directories are read recursively. Objects of other APIs are skipped, and so are Helm charts and kustomize patches: validate their rendered
output instead.

Exit codes: 0 means no findings, or only notes. 1 means an error or a warning.`

const example = `  # Validate all manifests in a directory
  kubectl fieldplane validate -f manifests

  # Validate a kustomization with its patches
  kubectl kustomize . | kubectl fieldplane validate -f -`

// NewCommand returns the command validate.
func NewCommand(env connection.Environment) *cobra.Command {
	var paths []string
	var allowWarnings bool
	cmd := &cobra.Command{
		Use:        "validate -f FILE|DIR|-",
		Short:      "Validate manifests without a cluster",
		Long:       long,
		Example:    example,
		SuggestFor: []string{"lint", "check"},
		// Treat arguments as more paths, because the shell turns -f *.yaml into one flag and many arguments.
		RunE: func(cmd *cobra.Command, args []string) error {
			namespace, _ := cmd.Flags().GetString("namespace")
			v := &validation{Terminal: env.Terminal, namespace: cmp.Or(namespace, metav1.NamespaceDefault), broken: map[string]bool{}}
			return v.run(cmd.Context(), append(paths, args...), allowWarnings)
		},
	}
	cmd.Flags().StringSliceVarP(&paths, "filename", "f", nil, "Manifest file or directory, or - for stdin; may be repeated")
	cmd.Flags().BoolVar(&allowWarnings, "allow-warnings", false, "Exit with 0 if there are only warnings")
	cmd.Flags().BoolP("recursive", "R", true, "Accepted for kubectl compatibility. Subdirectories are always read")
	return cmd
}

// Read checks manifests like the command with --allow-warnings, and prints the findings. It returns the objects with their defaults, and
// the kind and name of each object of another API.
func Read(ctx context.Context, paths []string, in io.Reader, out io.Writer) (objects []metav1.Object, otherObjects []string, _ error) {
	v := &validation{namespace: metav1.NamespaceDefault, broken: map[string]bool{}}
	v.In = in
	v.Out = out
	v.ErrOut = out
	files, err := v.findFiles(paths)
	if err != nil {
		return nil, nil, err
	}
	if err := v.check(ctx, files, true); err != nil {
		return nil, nil, err
	}
	for _, o := range v.valid {
		objects = append(objects, o.decoded)
	}
	return objects, v.otherObjects, nil
}

// unknownName stands for an object that could have any name.
const unknownName = ""

// validation is one run of the command.
type validation struct {
	terminal.Terminal
	// namespace is for objects that have none.
	namespace string
	// total counts the objects of fieldplane, and valid has those that are valid by themselves.
	total int
	valid []object
	// broken has the names of the other objects. It has unknownName if a document cannot be read.
	broken   map[string]bool
	findings []finding
	// otherObjects has the kind and name of each object of another API.
	otherObjects []string
}

// finding is a line of the output.
type finding struct {
	file         string
	line, column int
	severity     lint.Severity
	text         string
	// mistake is the field and the problem. Findings with the same position and mistake are printed once.
	mistake string
}

func (v *validation) run(ctx context.Context, paths []string, allowWarnings bool) error {
	const advice = "Usage: kubectl fieldplane validate -f FILE|DIR|-"
	if len(paths) == 0 {
		return frontend.NewError("no manifests are named", advice)
	}
	files, err := v.findFiles(paths)
	if err != nil {
		return frontend.NewError(frontend.Clean(err.Error()), advice)
	}
	return v.check(ctx, files, allowWarnings)
}

func (v *validation) check(ctx context.Context, files []file, allowWarnings bool) error {
	for _, file := range files {
		v.checkFile(ctx, file)
	}
	v.checkAcrossObjects(ctx)
	return v.report(allowWarnings)
}

func (v *validation) report(allowWarnings bool) error {
	compare := func(a, b finding) int {
		return cmp.Or(cmp.Compare(a.file, b.file), a.line-b.line, a.column-b.column, cmp.Compare(a.mistake, b.mistake))
	}
	slices.SortStableFunc(v.findings, compare)
	counts := map[lint.Severity]int{}
	for _, f := range slices.CompactFunc(v.findings, func(a, b finding) bool { return compare(a, b) == 0 }) {
		counts[f.severity]++
		line := fmt.Sprintf("%s:%d:%d: %s: %s", f.file, f.line, f.column, f.severity, f.text)
		fmt.Fprintln(terminal.Verbatim(v.Out), frontend.Clean(line))
	}
	summary := fmt.Sprintf("%s and %s in %s", english.Plural(counts[lint.Error], "error", ""),
		english.Plural(counts[lint.Warning], "warning", ""), english.Plural(v.total, "object", ""))
	switch {
	case counts[lint.Error] > 0:
		return errors.New(summary)
	case v.total == 0:
		return frontend.NewError("the input has no fieldplane objects", "Check the path, or the command that writes the input.")
	case counts[lint.Warning] > 0 && !allowWarnings:
		return errors.New(summary + "; to accept warnings, add --allow-warnings")
	}
	fmt.Fprintln(v.Out, summary)
	return nil
}
