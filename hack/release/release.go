package main

import (
	"bytes"
	"context"
	"crypto"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// installScript installs a bundle.
//
//go:embed install.sh
var installScript []byte

// writeRelease builds everything that a release has, and returns the directory with it. Without a key, nothing is signed.
func writeRelease(ctx context.Context, s source, key crypto.Signer, platforms []platform, withDemos bool) (string, error) {
	if strings.HasSuffix(s.revision, "-dirty") {
		return "", errors.New("files have changed since the last commit. Commit them first: a release is built from a commit")
	}
	// The same version of Go on every machine.
	goMod, err := read(s.root, "go.mod")
	if err != nil {
		return "", err
	}
	if match := toolchainLine.FindSubmatch(goMod); match != nil {
		s.toolchain = string(match[1])
	}
	local := filepath.Join(s.root, "_local")
	imagePlatforms := onlyLinux(platforms)
	images, binaries, err := writeImages(ctx, s, filepath.Join(local, "images"), imagePlatforms)
	if err != nil {
		return "", err
	}

	files, chart, err := installations(s, images)
	if err != nil {
		return "", err
	}
	archives := map[platform]file{}
	for _, p := range platforms {
		built, err := compile(ctx, s, ".", p, "cmd/"+plugin)
		if err != nil {
			return "", err
		}
		if archives[p], err = pluginArchive(s, built[0]); err != nil {
			return "", err
		}
		files = append(files, archives[p])
		if p.os != "linux" {
			binaries = append(binaries, built[0])
		}
	}

	if err := writeArtifacts(filepath.Join(local, "artifacts"), chart, key, images); err != nil {
		return "", err
	}
	bundle, err := newBundle(ctx, s, files, imagePlatforms)
	if err != nil {
		return "", err
	}

	krew, err := krewManifest(s, platforms, archives)
	if err != nil {
		return "", err
	}
	files = append(files, bundle, file{"krew.yaml", 0o644, krew})
	if withDemos {
		for _, p := range imagePlatforms {
			demo, err := demoArchive(ctx, s, p)
			if err != nil {
				return "", err
			}
			files = append(files, demo)
		}
	}
	for _, b := range binaries {
		files = append(files, file{
			fmt.Sprintf("%s_%s_%s_%s.cdx.json", b.program, s.version, b.platform.os, b.platform.arch), 0o644, b.sbom,
		})
	}
	if files, err = addChecksums(files, key); err != nil {
		return "", err
	}
	out := filepath.Join(local, "release", s.version)
	if err := os.RemoveAll(out); err != nil {
		return "", err
	}
	if err := os.MkdirAll(out, 0o755); err != nil {
		return "", err
	}
	for _, f := range files {
		if err := os.WriteFile(filepath.Join(out, f.path), f.data, fs.FileMode(f.mode)); err != nil {
			return "", err
		}
	}
	return out, nil
}

// installations returns the manifests and the Helm chart, with the digests of the images, the JSON schemas and the monitoring.
func installations(s source, images digests) ([]file, *helmChart, error) {
	single, err := installManifest(s, "base", images)
	if err != nil {
		return nil, nil, err
	}
	replicated, err := installManifest(s, "ha", images)
	if err != nil {
		return nil, nil, err
	}
	migration, err := migrationManifest(s, images)
	if err != nil {
		return nil, nil, err
	}
	volume, err := read(s.root, "artifacts/deploy/local-volume.yaml")
	if err != nil {
		return nil, nil, err
	}
	profiles, err := profilesManifest(s)
	if err != nil {
		return nil, nil, err
	}
	schemas, err := directoryArchive(s, "schemas")
	if err != nil {
		return nil, nil, err
	}
	monitoring, err := directoryArchive(s, "monitoring")
	if err != nil {
		return nil, nil, err
	}
	chart, err := packageChart(s, os.DirFS(filepath.Join(s.root, "artifacts", "chart", "fieldplane")), images)
	if err != nil {
		return nil, nil, err
	}
	return []file{
		{"install.yaml", 0o644, single},
		{"install-ha.yaml", 0o644, replicated},
		{"migrate.yaml", 0o644, migration},
		{"local-volume.yaml", 0o644, volume},
		{"profiles.yaml", 0o644, profiles},
		{"schemas.tar.gz", 0o644, schemas},
		{"monitoring.tar.gz", 0o644, monitoring},
		{"fieldplane-" + chart.version + ".tgz", 0o644, chart.archive},
	}, chart, nil
}

// writeArtifacts writes the chart and the signatures of the images to an OCI layout. They need a separate layout, because containerd
// imports only images.
func writeArtifacts(path string, chart *helmChart, key crypto.Signer, images digests) error {
	l, err := newLayout(path)
	if err != nil {
		return err
	}
	if err := addChart(l, chart); err != nil || key == nil {
		return err
	}
	for _, program := range imageBinaries() {
		if err := addSignature(l, key, registry+"/"+program, images[program]); err != nil {
			return err
		}
	}
	return nil
}

// newBundle returns an archive with everything that an air-gapped installation needs. files are the ones that a release has
// anyway.
func newBundle(ctx context.Context, s source, files []file, platforms []platform) (file, error) {
	dir := "fieldplane-" + s.version + "/"
	contents := []file{
		{dir + "install.sh", 0o755, installScript},
		{dir + "machine-images.txt", 0o644, machineImages()},
	}
	for _, f := range files {
		contents = append(contents, file{dir + f.path, f.mode, f.data})
	}
	// install.sh uses this binary to push images.
	for _, p := range platforms {
		built, err := compile(ctx, s, "hack/release", p, "hack/release")
		if err != nil {
			return file{}, err
		}
		program, err := os.ReadFile(built[0].path)
		if err != nil {
			return file{}, err
		}
		tool := dir + "release/" + p.arch + "/"
		contents = append(append(contents, built[0].documents(tool)...), file{tool + "release", 0o755, program})
	}
	local := os.DirFS(filepath.Join(s.root, "_local"))
	for _, layout := range []string{"images", "artifacts"} {
		found, err := readDirectory(local, layout, dir)
		if err != nil {
			return file{}, err
		}
		contents = append(contents, found...)
	}
	var archive bytes.Buffer
	err := writeTar(&archive, contents, s.time)
	return file{"fieldplane_" + s.version + "_bundle.tar", 0o644, archive.Bytes()}, err
}

// addChecksums adds SHA256SUMS, its signature and the key to verify it. The one signature covers all files.
func addChecksums(files []file, key crypto.Signer) ([]file, error) {
	var sums bytes.Buffer
	for _, f := range files {
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(f.data), f.path)
	}
	files = append(files, file{"SHA256SUMS", 0o644, sums.Bytes()})
	if key == nil {
		return files, nil
	}
	signature, err := sign(key, sums.Bytes())
	if err != nil {
		return nil, err
	}
	public, err := publicKey(key)
	return append(files, file{"SHA256SUMS.sig", 0o644, signature}, file{"release-key.pub", 0o644, public}), err
}
