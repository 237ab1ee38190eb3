package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"
)

var releaseAsset = regexp.MustCompile(`^SHA256SUMS|\.(tar|tar\.gz|zip)$`)

// goreleaser runs GoReleaser with a configuration file of the repository, and moves its archives and checksums to the staged release.
// It uses snapshot mode, which needs no tag and never publishes.
func goreleaser(ctx context.Context, s source, configFile, key string, platforms []platform) error {
	config, err := read(s.root, configFile)
	if err != nil {
		return err
	}
	kubernetesFlags, err := read(s.root, "test/framework/localcluster/version.ldflags")
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	command := exec.CommandContext(ctx, "goreleaser", "release", "--snapshot", "--clean", "--timeout=12h", "--config=-")
	if key == "" {
		command.Args = append(command.Args, "--skip=sign")
	}
	// GoReleaser has no templates for targets and formats.
	edits := []string{"[PLATFORMS]", targets(platforms), "[LINUX_PLATFORMS]", targets(onlyLinux(platforms))}
	if s.development {
		// Compressing the demo takes minutes.
		edits = append(edits, "[tar.gz]", "[tar]")
	} else {
		// Each go build already uses all CPUs, and the bundle must wait for the other archives.
		command.Args = append(command.Args, "--parallelism=1")
	}
	command.Dir = s.root
	command.Stdin = strings.NewReader(strings.NewReplacer(edits...).Replace(string(config)))
	command.Stdout = os.Stdout
	command.Stderr = os.Stderr
	command.Env = append(s.goEnvironment(),
		"VERSION="+s.version,
		"COMMIT_DATE="+s.time.Format(time.RFC3339),
		fmt.Sprint("SOURCE_DATE_EPOCH=", s.time.Unix()),
		"TZ=UTC",
		"GORELEASER_FORCE_TOKEN=github", // Otherwise it fails if the user has tokens for two hosts.
		"SIGN_KEY="+key,
		"KUBERNETES_LDFLAGS="+string(kubernetesFlags),
		fmt.Sprintf("WRITE_NOTICES=%q notices -version %s", self, s.version))
	if err := command.Run(); err != nil {
		return fmt.Errorf("goreleaser with %s: %w", configFile, err)
	}
	entries, err := os.ReadDir(s.stage("dist"))
	for _, entry := range entries {
		if releaseAsset.MatchString(entry.Name()) {
			err = errors.Join(err, os.Rename(s.stage("dist", entry.Name()), s.stage("release", entry.Name())))
		}
	}
	return err
}

// targets returns the platforms as a YAML list of GoReleaser targets.
func targets(platforms []platform) string {
	var names []string
	for _, p := range platforms {
		names = append(names, p.os+"_"+p.arch)
	}
	return "[" + strings.Join(names, ", ") + "]"
}
