package devices

import (
	"io"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

func typeMeta(kind string) metav1.TypeMeta {
	return metav1.TypeMeta{APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: kind}
}

func asObjects[T runtime.Object](typed []T) []runtime.Object {
	objects := make([]runtime.Object, len(typed))
	for i, object := range typed {
		objects[i] = object
	}
	return objects
}

// printManifests prints objects without the fields that only the server sets. The default format is YAML.
func printManifests(out io.Writer, output terminal.Output, objects ...runtime.Object) error {
	if !output.Structured() {
		if err := output.Set("yaml"); err != nil {
			return err
		}
	}
	var manifests []map[string]any
	for _, object := range objects {
		fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(object)
		if err != nil {
			return err
		}
		delete(fields, "status")
		manifests = append(manifests, fields)
	}
	// Only YAML can have several documents.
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
