package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

// overlay pins an installation in artifacts/deploy to the images of a release.
const overlay = `resources:
- %[1]s
labels:
- pairs:
    app.kubernetes.io/version: %[2]s
  includeTemplates: true
images:
- name: ` + registry + "/" + server + `
  newTag: v%[2]s
  digest: %[3]s
patches:
- target:
    kind: Deployment
    name: ` + server + `
  patch: |
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --io-probe-image=` + registry + "/" + probe + `:v%[2]s@%[4]s
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --unit-runtime-image=` + registry + "/" + runtime + `:v%[2]s@%[5]s
`

// installManifest returns an installation of artifacts/deploy (base or ha) as one file, with the digests of the images.
func installManifest(s source, installation string, images digests) ([]byte, error) {
	dir, err := os.MkdirTemp("", "fieldplane-release-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	// Both paths without links, because kustomize resolves them.
	if dir, err = filepath.EvalSymlinks(dir); err != nil {
		return nil, err
	}
	root, err := filepath.EvalSymlinks(s.root)
	if err != nil {
		return nil, err
	}
	resources, err := filepath.Rel(dir, filepath.Join(root, "artifacts", "deploy", installation))
	if err != nil {
		return nil, err
	}
	kustomization := fmt.Sprintf(overlay, resources, strings.TrimPrefix(s.version, "v"), images[server], images[probe], images[runtime])
	if err := os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(kustomization), 0o600); err != nil {
		return nil, err
	}
	objects, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), dir)
	if err != nil {
		return nil, err
	}
	return objects.AsYaml()
}

var serverImage = regexp.MustCompile(`(?m)` + regexp.QuoteMeta(registry+"/"+server) + `:\S+$`)

// migrationManifest returns the Job that moves the embedded store to another etcd, with the digest of the image.
func migrationManifest(s source, images digests) ([]byte, error) {
	manifest, err := read(s.root, "artifacts/deploy/ha/migrate.yaml")
	return serverImage.ReplaceAll(manifest, fmt.Appendf(nil, "%s/%s:%s@%s", registry, server, s.version, images[server])), err
}

// profilesManifest returns the DeviceProfiles of artifacts/profiles as one file.
func profilesManifest(s source) ([]byte, error) {
	paths, err := filepath.Glob(filepath.Join(s.root, "artifacts", "profiles", "*.yaml"))
	if err != nil {
		return nil, err
	}
	profiles := make([][]byte, len(paths))
	for i, path := range paths {
		if profiles[i], err = os.ReadFile(path); err != nil {
			return nil, err
		}
	}
	return bytes.Join(profiles, []byte("---\n")), nil
}
