package clusterinit

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/version"
)

const (
	// PlaceholderRegistry is the prefix of image names in bundles and manifests. No machine can pull from it.
	PlaceholderRegistry = "registry.invalid/fieldplane"

	serverBinary  = "fieldplane-apiserver"
	probeBinary   = "io-probe"
	runtimeBinary = "unit-runtime"
)

func binaries() []string { return []string{serverBinary, probeBinary, runtimeBinary} }

func imageOf(registry, binary string) string {
	return registry + "/" + binary + ":v" + version.Version
}

// mirroredRegistries returns the registries with the images of Talos and Kubernetes.
func mirroredRegistries() []string {
	return []string{"factory.talos.dev", "ghcr.io", "registry.k8s.io"}
}

// mirrorPatch makes machines pull from a mirror, which has the form [http://]HOST[/PATH]. The registry API has /v2 between host and
// path, so example.com/mirror becomes https://example.com/v2/mirror. overridePath keeps Talos from appending /v2 again.
func mirrorPatch(mirror string) string {
	scheme := "https://"
	if strings.HasPrefix(mirror, "http://") {
		scheme = "http://"
	}
	host, path, _ := strings.Cut(strings.TrimPrefix(mirror, scheme), "/")
	url := strings.TrimSuffix(scheme+host+"/v2/"+path, "/")
	var documents []string
	for _, registry := range mirroredRegistries() {
		documents = append(documents, fmt.Sprintf(`apiVersion: v1alpha1
kind: RegistryMirrorConfig
name: %s
endpoints:
- url: %s
  overridePath: true
`, registry, url))
	}
	return strings.Join(documents, "---\n")
}

// Image is an image that the cluster needs.
type Image struct {
	Source string `json:"source"`
	// Copy is the name that the image must have in the user's registry. It is empty if the user has named none for it.
	Copy string `json:"copy,omitempty"`
}

// Images returns the images that the cluster needs. It contacts no machine.
func Images(ctx context.Context, r Request) ([]Image, error) {
	// Render the configuration for a placeholder machine. Only the default installer depends on the real machine, and for that the
	// list assumes a boot medium without extensions.
	r.Address = netip.MustParseAddr("192.0.2.1")
	r.Install = &v1alpha1.MachineInstall{Disk: "/dev/sda"}
	p := newPlan(r, v1alpha1.MachineIdentity{UUID: "00000000-0000-4000-8000-000000000001"}, "", nil)
	if err := p.validate(ctx); err != nil {
		return nil, err
	}
	summary, err := render.Preview(p.input())
	if err != nil {
		return nil, err
	}

	var images []Image
	for _, binary := range binaries() {
		image := Image{Source: imageOf(PlaceholderRegistry, binary)}
		if r.Registry != "" {
			image.Copy = imageOf(r.Registry, binary)
		}
		images = append(images, image)
	}
	names := []string{summary.InstallImage}
	for _, image := range summary.Images {
		names = append(names, image.Name)
	}
	for _, name := range slices.Concat(names, summary.AddOnImages, []string{render.PauseImage}) {
		name = render.ImageIn(r.InstalledTalos(""), name)
		images = append(images, Image{Source: name, Copy: mirrored(name, r.Mirror)})
	}
	return images, nil
}

// mirrored returns the name of an image in the mirror, or "" if machines do not look for it there.
func mirrored(image, mirror string) string {
	registry, path, _ := strings.Cut(image, "/")
	if mirror == "" || !slices.Contains(mirroredRegistries(), registry) {
		return ""
	}
	return strings.TrimPrefix(mirror, "http://") + "/" + path
}
