package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// source is the commit that is built.
type source struct {
	// root is the directory of the repository.
	root string
	// version is the release, with a leading v.
	version string
	// revision is the commit. It ends with -dirty if files have changed since.
	revision string
	// time is the commit time. All files of a release have it, so that two builds are equal.
	time time.Time
	// toolchain is the version of Go that go.mod names, such as go1.27.5. It is "" for the one that runs.
	toolchain string
	// development selects the caller's compiler settings instead of those of a release. Tests use it to save compiling.
	development bool
}

var (
	toolchainLine  = regexp.MustCompile(`(?m)^toolchain (\S+)$`)
	releaseVersion = regexp.MustCompile(`^v\d+\.\d+\.\d+(-[0-9A-Za-z.-]+)?$`)
	sourceVersion  = regexp.MustCompile(`Version = "(.+)"`)
)

// readSource reads the commit of the repository at root. Without a version it takes the one that the binaries have by default.
func readSource(ctx context.Context, root, version string) (source, error) {
	if version == "" {
		file, err := read(root, "pkg/version/version.go")
		if err != nil {
			return source{}, err
		}
		match := sourceVersion.FindSubmatch(file)
		if match == nil {
			return source{}, errors.New("pkg/version/version.go has no Version")
		}
		version = "v" + string(match[1])
	}
	if !releaseVersion.MatchString(version) {
		return source{}, fmt.Errorf("version %q: must be a version such as v0.2.0", version)
	}
	revision, err := output(ctx, root, "git", "describe", "--always", "--exclude=*", "--abbrev=40", "--dirty")
	if err != nil {
		return source{}, err
	}
	seconds, err := output(ctx, root, "git", "log", "-1", "--format=%ct")
	if err != nil {
		return source{}, err
	}
	committed, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil {
		return source{}, err
	}
	return source{root: root, version: version, revision: revision, time: time.Unix(committed, 0).UTC()}, nil
}

// requireCommitted returns an error if a release would differ from the commit.
func (s source) requireCommitted(ctx context.Context) error {
	// Untracked manifests and chart files would become part of the release.
	untracked, err := output(ctx, s.root, "git", "ls-files", "--others", "artifacts")
	if err != nil {
		return err
	}
	if untracked != "" {
		return fmt.Errorf("a release is built from a commit. Commit or remove these files:\n%s", untracked)
	}
	if strings.HasSuffix(s.revision, "-dirty") {
		return errors.New("files have changed since the last commit. Commit them first: a release is built from a commit")
	}
	return nil
}

// output runs a command in a directory and returns what it prints.
func output(ctx context.Context, dir, name string, args ...string) (string, error) {
	command := exec.CommandContext(ctx, name, args...)
	command.Dir = dir
	out, err := command.Output()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		return "", fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, exit.Stderr)
	}
	return strings.TrimSpace(string(out)), err
}
