package main

import (
	"context"
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// repository is the import path of the repository.
const repository = "github.com/fieldplane/fieldplane"

// The binaries, from the packages of the same names in cmd.
const (
	server  = "fieldplane-apiserver"
	probe   = "io-probe"
	runtime = "unit-runtime"
	plugin  = "kubectl-fieldplane"
	console = "fieldplane-console"
)

// imageBinaries returns the binaries that have an image.
func imageBinaries() []string { return []string{server, probe, runtime, plugin, console} }

// binary is an executable and the files that ship with it.
type binary struct {
	platform
	program string
	// path is the file of the binary.
	path string
	// license is fieldplane's own. licenses are those of the modules in the binary. sbom is a CycloneDX document.
	license, licenses, sbom []byte
}

// notices returns the licenses and the SBOM of a binary, as files in a directory.
func (b binary) notices(dir string) []file {
	return []file{
		{dir + "LICENSE", 0o644, b.license},
		{dir + "licenses.txt", 0o644, b.licenses},
		{dir + b.program + ".cdx.json", 0o644, b.sbom},
	}
}

// describe reads the licenses and the SBOM of an executable file.
func describe(ctx context.Context, s source, path string) (binary, error) {
	info, err := buildinfo.ReadFile(path)
	if err != nil {
		return binary{}, err
	}
	mainPackage := strings.TrimPrefix(info.Path, repository+"/")
	modules, err := modulesOf(ctx, filepath.Join(s.root, mainPackage), info)
	if err != nil {
		return binary{}, err
	}
	b := binary{program: filepath.Base(info.Path), path: path}
	b.licenses = licenseList(b.program, modules)
	if b.license, err = read(s.root, "LICENSE"); err != nil {
		return binary{}, err
	}
	b.sbom, err = sbom(s, mainPackage, modules)
	return b, err
}

// goEnvironment returns the environment of go build. A release binary depends only on the source, the version and the Go version: it
// contains no local paths, and needs no C library.
func (s source) goEnvironment() []string {
	env := append(os.Environ(), "CGO_ENABLED=0")
	if s.development {
		// Reuse the packages that make build has compiled in the workspace.
		return append(env, "GOWORK=auto")
	}
	if s.toolchain != "" {
		env = append(env, "GOTOOLCHAIN="+s.toolchain)
	}
	// The linker drops debug information anyway. Leaving it out, and collecting less garbage, only makes the build faster.
	return append(env, "GOWORK=off", "GOAMD64=v1", "GOARM64=v8.0", "GOEXPERIMENT=", "GOGC=400",
		"GOFLAGS=-trimpath -buildvcs=false -gcflags=all=-dwarf=false")
}

// compile builds the image binaries for a platform. It does not use GoReleaser, because make images needs only Go.
func compile(ctx context.Context, s source, p platform) ([]binary, error) {
	out := filepath.Join(s.root, "_local", "programs", p.os+"-"+p.arch)
	args := []string{out + "/", "-ldflags=-s -w -X " + repository + "/pkg/version.Version=" + strings.TrimPrefix(s.version, "v")}
	for _, program := range imageBinaries() {
		args = append(args, "./cmd/"+program)
	}
	fmt.Printf("Building for %s: %s\n", p, strings.Join(imageBinaries(), ", "))
	command := exec.CommandContext(ctx, filepath.Join(s.root, "hack", "build.sh"), args...)
	command.Dir = s.root
	command.Stdout = os.Stdout
	command.Stderr = os.Stderr
	command.Env = append(s.goEnvironment(), "GOOS="+p.os, "GOARCH="+p.arch)
	if err := command.Run(); err != nil {
		return nil, err
	}
	var built []binary
	for _, program := range imageBinaries() {
		b, err := describe(ctx, s, filepath.Join(out, program))
		if err != nil {
			return nil, err
		}
		b.platform = p
		built = append(built, b)
	}
	return built, nil
}
