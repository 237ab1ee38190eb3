package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// The GoReleaser configurations.
const (
	releaseConfig = ".goreleaser.yaml"
	demoConfig    = ".goreleaser.demo.yaml"
)

// stage returns a path in the working directory that this command shares with GoReleaser.
//
//	release/   the release assets
//	bundle/    the files that are only in the bundle
//	dist/      GoReleaser's output
func (s source) stage(elements ...string) string {
	return filepath.Join(s.root, "_local", "stage", filepath.Join(elements...))
}

// writeRelease builds a release in the directory out. key is a cosign key reference. If it is empty, nothing is signed.
func writeRelease(ctx context.Context, s source, key string, platforms []platform, withDemos bool, out string) error {
	if err := s.requireCommitted(ctx); err != nil {
		return err
	}
	// The same version of Go on every machine.
	goMod, err := read(s.root, "go.mod")
	if err != nil {
		return err
	}
	if match := toolchainLine.FindSubmatch(goMod); match != nil {
		s.toolchain = string(match[1])
	}
	if err := clearStage(s); err != nil {
		return err
	}
	if key == "" {
		fmt.Println("The release will not be signed. To sign it, set SIGN_KEY to a cosign key.")
	} else if _, err := output(ctx, s.root, "cosign", "public-key", "--key="+key, "--outfile="+s.stage("release/cosign.pub")); err != nil {
		return fmt.Errorf("SIGN_KEY must be a key from `cosign generate-key-pair`, and COSIGN_PASSWORD its password: %w", err)
	}
	if err := stageInstallation(ctx, s, key, onlyLinux(platforms)); err != nil {
		return err
	}
	if withDemos {
		if err := goreleaser(ctx, s, demoConfig, "", platforms); err != nil {
			return err
		}
	}
	if err := goreleaser(ctx, s, releaseConfig, key, platforms); err != nil {
		return err
	}
	if err := os.Rename(s.stage("dist/krew/fieldplane.yaml"), s.stage("release/krew.yaml")); err != nil {
		return err
	}
	// cosign makes even its public files readable only by their owner.
	if _, err := output(ctx, s.stage(), "chmod", "-R", "+r", "release"); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(out), os.MkdirAll(filepath.Dir(out), 0o755), os.Rename(s.stage("release"), out))
}

func clearStage(s source) error {
	return errors.Join(os.RemoveAll(s.stage()), os.MkdirAll(s.stage("release"), 0o755))
}

// stageInstallation writes the images, and all files that contain their digests or describe them.
func stageInstallation(ctx context.Context, s source, key string, platforms []platform) error {
	images, binaries, err := writeImages(ctx, s, platforms)
	if err != nil {
		return err
	}
	files, chart, err := installations(s, images)
	if err != nil {
		return err
	}
	for _, b := range binaries {
		files = append(files, file{fmt.Sprintf("%s_%s_%s_%s.cdx.json", b.program, s.version, b.os, b.arch), 0o644, b.sbom})
	}
	return errors.Join(
		writeFiles(s.stage("release"), files...),
		writeFiles(s.stage("bundle"), file{"machine-images.txt", 0o644, machineImages()}),
		writeArtifacts(ctx, s, chart, key, images))
}

// installations returns the manifests and the Helm chart, with the digests of the images.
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
		{"fieldplane-" + chart.version + ".tgz", 0o644, chart.archive},
	}, chart, nil
}

// writeArtifacts writes the chart and the signatures of the images to an OCI layout. They need a separate layout, because containerd
// imports only images.
func writeArtifacts(ctx context.Context, s source, chart *helmChart, key string, images digests) error {
	l, err := newLayout(s.stage("bundle/artifacts"))
	if err != nil {
		return err
	}
	if err := addChart(l, chart); err != nil || key == "" {
		return err
	}
	for _, program := range imageBinaries() {
		if err := addSignature(ctx, s, l, key, registry+"/"+program, images[program]); err != nil {
			return err
		}
	}
	return nil
}
