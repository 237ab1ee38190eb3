//go:build extended

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// Req: I-10
func TestQuickstartWorksOnOldestKubernetes(t *testing.T) {
	const oldest = "1.30"
	assets := strings.TrimSpace(mustRun(t, exec.Command(filepath.Join(repo, "hack", "kubernetes-assets.sh"), oldest)))
	paths := copyCheckout(t)
	for _, program := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl"} {
		mustRun(t, exec.Command("ln", "-sf", filepath.Join(assets, program), paths.bin))
	}
	followQuickstart(t, paths)
	if version := shell(t, paths, "kubectl version"); !strings.Contains(version, "Server Version: v"+oldest+".") {
		t.Errorf("the cluster is not Kubernetes %s: %s", oldest, version)
	}
}

// Req: I-02
func TestQuickstartWorksInDemoArchive(t *testing.T) {
	archive := filepath.Join(repo, "_local", "fieldplane-demo_linux_"+runtime.GOARCH+".tar.gz")
	if _, err := os.Stat(archive); err != nil {
		t.Fatalf("%v: make test-extended builds it", err)
	}
	dir := shortTempDir(t)
	mustRun(t, exec.Command("tar", "-xf", archive, "-C", dir))
	followQuickstart(t, newPlace(filepath.Join(dir, "fieldplane-demo")))
}
