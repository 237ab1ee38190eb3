package main

import (
	"context"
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
	program  string
	platform platform
	// path is the file of the binary.
	path string
	// license is fieldplane's own. licenses are those of the modules in the binary. sbom is a CycloneDX document.
	license, licenses, sbom []byte
}

// documents returns the files in a directory that must be shipped with a binary.
func (b binary) documents(dir string) []file {
	return []file{
		{dir + "LICENSE", 0o644, b.license},
		{dir + "licenses.txt", 0o644, b.licenses},
		{dir + b.program + ".cdx.json", 0o644, b.sbom},
	}
}

// compile builds binaries for a platform. packages are paths in a module of the repository. The result depends only on the source, the
// version and the version of Go: it has no paths of this machine, and needs no C library.
func compile(ctx context.Context, s source, module string, p platform, packages ...string) ([]binary, error) {
	out := filepath.Join(s.root, "_local", "programs", p.os+"-"+p.arch)
	if err := os.MkdirAll(out, 0o755); err != nil {
		return nil, err
	}
	kubernetesVersion, err := read(s.root, "test/framework/localcluster/version.ldflags")
	if err != nil {
		return nil, err
	}
	args := []string{
		out + "/",
		"-ldflags=-s -w -X " + repository + "/pkg/version.Version=" + strings.TrimPrefix(s.version, "v"),
		"-ldflags=" + repository + "/test/framework/localcluster/...=-s -w " + string(kubernetesVersion),
	}
	var names []string
	for _, path := range packages {
		args = append(args, repository+"/"+path)
		names = append(names, filepath.Base(path))
	}
	fmt.Printf("Building for %s: %s\n", p, strings.Join(names, ", "))
	command := exec.CommandContext(ctx, filepath.Join(s.root, "hack", "build.sh"), args...)
	command.Dir = filepath.Join(s.root, module)
	command.Stdout = os.Stdout
	command.Stderr = os.Stderr
	command.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+p.os, "GOARCH="+p.arch)
	if s.development {
		// Reuse the packages that make build has compiled in the workspace.
		command.Env = append(command.Env, "GOWORK=auto")
	} else {
		// The linker drops debug information anyway. Leaving it out, and collecting less garbage, only makes the build faster.
		command.Env = append(command.Env, "GOWORK=off", "GOAMD64=v1", "GOARM64=v8.0", "GOEXPERIMENT=", "GOGC=400",
			"GOFLAGS=-trimpath -buildvcs=false -gcflags=all=-dwarf=false")
	}
	if s.toolchain != "" {
		command.Env = append(command.Env, "GOTOOLCHAIN="+s.toolchain)
	}
	if err := command.Run(); err != nil {
		return nil, err
	}
	license, err := read(s.root, "LICENSE")
	if err != nil {
		return nil, err
	}
	var built []binary
	for _, path := range packages {
		b := binary{program: filepath.Base(path), platform: p, license: license}
		b.path = filepath.Join(out, b.program)
		if p.os == "windows" {
			b.path += ".exe"
		}
		modules, err := modulesOf(ctx, command.Dir, b.path)
		if err != nil {
			return nil, err
		}
		b.licenses = licenseList(b.program, modules)
		if b.sbom, err = sbom(s, path, modules); err != nil {
			return nil, err
		}
		built = append(built, b)
	}
	return built, nil
}
