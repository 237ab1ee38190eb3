package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// demoArchive returns an archive with everything that make run needs, for users without Go. It has the directories of the
// repository, so the documented commands work in it.
func demoArchive(ctx context.Context, s source, p platform) (file, error) {
	product, err := compile(ctx, s, ".", p, "cmd/"+server, "cmd/"+probe, "cmd/"+runtime, "cmd/"+plugin)
	if err != nil {
		return file{}, err
	}
	cluster, err := compile(ctx, s, "test", p, "test/demo/fieldplane-local", "test/demo/plant/cmd/plant",
		"test/framework/localcluster/controlplane", "test/framework/localcluster/etcd", "test/framework/localcluster/kubectl")
	if err != nil {
		return file{}, err
	}
	const (
		dir = "fieldplane-demo/"
		bin = dir + "_local/bin/"
	)
	files := []file{
		symlink(dir+"fieldplane-local", "_local/bin/fieldplane-local"),
		symlink(bin+"kube-apiserver", "controlplane"),
		symlink(bin+"kube-controller-manager", "controlplane"),
		symlink(bin+"kube-scheduler", "controlplane"),
	}
	for _, b := range append(product, cluster...) {
		program, err := os.ReadFile(b.path)
		if err != nil {
			return file{}, err
		}
		files = append(files, file{bin + b.program, 0o755, program})
		files = append(files, b.documents(dir+"licenses/"+b.program+"/")...)
	}
	paths, err := output(ctx, s.root, "git", "ls-files", ":(glob)*.md", "LICENSE", "artifacts", "docs")
	if err != nil {
		return file{}, err
	}
	for path := range strings.SplitSeq(paths, "\n") {
		data, err := read(s.root, path)
		if err != nil {
			return file{}, err
		}
		files = append(files, file{dir + path, 0o644, data})
	}
	archive, err := compressedTar(files, s.time)
	return file{fmt.Sprintf("fieldplane-demo_%s_%s.tar.gz", p.os, p.arch), 0o644, archive}, err
}

// writeDemos writes the demo archives to _local.
func writeDemos(ctx context.Context, s source, platforms []platform) error {
	for _, p := range platforms {
		archive, err := demoArchive(ctx, s, p)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(s.root, "_local", archive.path), archive.data, 0o644); err != nil {
			return err
		}
	}
	return nil
}
