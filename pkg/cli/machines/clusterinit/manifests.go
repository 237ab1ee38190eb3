package clusterinit

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/fieldplane/fieldplane/artifacts/deploy"
	"github.com/fieldplane/fieldplane/pkg/version"
)

const (
	serverNamespace = "fieldplane-system"
	versionLabel    = "app.kubernetes.io/version"
	// allowedRegistry is the text in confinement.yaml that names the registry of probes and runtimes.
	allowedRegistry = "'" + PlaceholderRegistry + "/'"
)

// manifests returns the objects of an installation with its volume, and the namespace of the TalosCluster. It does the work of
// artifacts/deploy/base/kustomization.yaml itself, because kustomize would make the plugin much larger.
func manifests(r Request) ([]*unstructured.Unstructured, error) {
	text, err := deploy.Files.ReadFile("base/kustomization.yaml")
	if err != nil {
		return nil, err
	}
	var kustomization struct {
		Resources []string `json:"resources"`
	}
	if err := yaml.Unmarshal(text, &kustomization); err != nil {
		return nil, err
	}
	volume, err := deploy.Files.ReadFile("local-volume.yaml")
	if err != nil {
		return nil, err
	}
	// The volume is a directory on this machine. Its manifest has the placeholder "NODE" for the host name.
	texts := [][]byte{bytes.ReplaceAll(volume, []byte(`"NODE"`), fmt.Appendf(nil, "%q", r.Hostname))}
	for _, name := range kustomization.Resources {
		if text, err = deploy.Files.ReadFile("base/" + name); err != nil {
			return nil, err
		}
		texts = append(texts, bytes.ReplaceAll(text, []byte(allowedRegistry), []byte("'"+r.Registry+"/'")))
	}

	objects, err := decode(bytes.Join(texts, []byte("\n---\n")))
	if err != nil {
		return nil, err
	}
	for _, object := range objects {
		if err := customise(object, r.Registry); err != nil {
			return nil, fmt.Errorf("%s %s: %w", object.GetKind(), object.GetName(), err)
		}
	}
	if r.Namespace != serverNamespace {
		namespace := &unstructured.Unstructured{}
		namespace.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("Namespace"))
		namespace.SetName(r.Namespace)
		objects = append(objects, namespace)
	}
	return objects, nil
}

func decode(text []byte) ([]*unstructured.Unstructured, error) {
	var objects []*unstructured.Unstructured
	decoder := yaml.NewYAMLToJSONDecoder(bytes.NewReader(text))
	for {
		object := &unstructured.Unstructured{}
		switch err := decoder.Decode(object); {
		case errors.Is(err, io.EOF):
			return objects, nil
		case err != nil:
			return nil, err
		case len(object.Object) > 0:
			objects = append(objects, object)
		}
	}
}

// customise sets the version and the images.
func customise(object *unstructured.Unstructured, registry string) error {
	if err := unstructured.SetNestedField(object.Object, version.Version, "metadata", "labels", versionLabel); err != nil {
		return err
	}
	if object.GetKind() != "Deployment" {
		return nil
	}
	err := unstructured.SetNestedField(object.Object, version.Version, "spec", "template", "metadata", "labels", versionLabel)
	if err != nil {
		return err
	}
	path := []string{"spec", "template", "spec", "containers"}
	containers, _, err := unstructured.NestedSlice(object.Object, path...)
	if err != nil || len(containers) != 1 {
		return errors.New("must have one container")
	}
	server, _ := containers[0].(map[string]any)
	args, _ := server["args"].([]any)
	server["image"] = imageOf(registry, serverBinary)
	server["args"] = append(args,
		"--io-probe-image="+imageOf(registry, probeBinary), "--unit-runtime-image="+imageOf(registry, runtimeBinary))
	return unstructured.SetNestedSlice(object.Object, containers, path...)
}
