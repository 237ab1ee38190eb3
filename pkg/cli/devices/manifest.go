package devices

import (
	"io"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// printManifests prints the manifests of objects. The default format is YAML.
func printManifests(out io.Writer, output terminal.Output, objects ...runtime.Object) error {
	if !output.Structured() {
		if err := output.Set("yaml"); err != nil {
			return err
		}
	}
	manifests, err := frontend.Manifests(objects...)
	if err != nil {
		return err
	}
	// Wrap the objects in one List for other formats, because only YAML can have several documents.
	if output.Format != "yaml" && len(manifests) != 1 {
		return output.Print(out, terminal.List(manifests))
	}
	for _, manifest := range manifests {
		if err := output.Print(out, manifest); err != nil {
			return err
		}
	}
	return nil
}
