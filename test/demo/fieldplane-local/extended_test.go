//go:build extended

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// This test writes the README's pictures, overfill.png and machines.png, into the directory that FIELDPLANE_SCREENSHOTS names.
// `pngquant --nofs` then reduces them to a third of their size.
// After the overfill, the operator follows the advice of the page. The machines stay pending, so the GitOps page needs no other demo.
//
// Req: A-14, E-13, T-17
func TestPrintedLinkShowsTheLivingPlant(t *testing.T) {
	paths := copyCheckout(t)
	browser.Run(t, "demo.mjs", startLocal(t, paths), map[string]func() error{
		"overfill": func() error {
			command := exec.Command("sh", "-ec", "plant do tank prefill; kubectl fieldplane start mixing -n site-a")
			command.Env = environment(paths)
			return command.Run()
		},
	})
	t.Run("gitops.md", func(t *testing.T) { manageMachinesFromGit(t, paths) })
}

// The other tests type without a pause. Without -short, this test has the slow reader, so that it needs no separate cluster.
//
// Req: I-10
func TestQuickstartWorksOnOldestKubernetes(t *testing.T) {
	const oldest = "1.30"
	paths := copyCheckout(t)
	useKubernetes(t, paths, oldest)
	startLocal(t, paths)
	follow := testkit.Cases(followQuickly, followSlowly)
	t.Run("quickstart", func(t *testing.T) { follow(t, paths, quickstart) })
	t.Run("tutorial", func(t *testing.T) { follow(t, paths, tutorial) })
	t.Run("README", func(t *testing.T) { followReadmeOven(newReader(t, paths)) })
	t.Run("isolated simulation", func(t *testing.T) { checkSimulationIsIsolated(t, paths) })
	assert.Contains(t, shell(t, paths, "kubectl version"), "Server Version: v"+oldest+".", "the cluster is not Kubernetes %s", oldest)
}

// Req: I-02
func TestQuickstartWorksInDemoArchive(t *testing.T) {
	archive := filepath.Join(repo, "_local/stage/release", "fieldplane-demo_linux_"+runtime.GOARCH+".tar")
	_, err := os.Stat(archive)
	require.NoError(t, err, "make test-extended builds the demo archive")
	dir := shortTempDir(t)
	mustRun(t, exec.Command("tar", "-xf", archive, "-C", dir))
	paths := newPlace(filepath.Join(dir, "fieldplane-demo"))
	followQuickstart(t, paths)
	followQuickly(t, paths, tutorial)
}
