//go:build extended

package main

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/test/framework/installation"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

const (
	repo        = "../../.."
	readme      = "README.md"
	quickstart  = "docs/quickstart.md"
	kubectlPage = "docs/howto/use-kubectl.md"
)

// useKubernetes replaces the Kubernetes of a copied checkout with a downloaded version.
func useKubernetes(t *testing.T, paths localPaths, version string) {
	t.Helper()
	directory := strings.TrimSpace(mustRun(t, exec.Command(filepath.Join(repo, "hack", "kubernetes-assets.sh"), version)))
	for _, program := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl"} {
		mustRun(t, exec.Command("ln", "-sf", filepath.Join(directory, program), paths.bin))
	}
}

// followQuickstart starts a plant and runs the commands of docs/quickstart.md.
func followQuickstart(t *testing.T, paths localPaths) {
	t.Helper()
	console, err := http.Get(startLocal(t, paths))
	require.NoError(t, err, "the printed link does not lead to the console")
	console.Body.Close()
	assert.Equal(t, http.StatusOK, console.StatusCode)
	followQuickly(t, paths, quickstart)
}

// followQuickly runs the commands of a page without a pause.
func followQuickly(t *testing.T, paths localPaths, page string) {
	t.Helper()
	newReader(t, paths).follow(examplesOf(t, paths.repo, page))
}

func examplesOf(t *testing.T, root, page string) []docs.Block {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, page))
	require.NoError(t, err)
	examples := docs.Examples(page, string(text))
	require.NotEmpty(t, examples, page)
	return examples
}

// startLocal starts the same system as make run, and stops it when the test ends. It returns the printed link of the console.
func startLocal(t *testing.T, paths localPaths) (link string) {
	t.Helper()
	if server, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", installation.Port)); err == nil {
		server.Close()
		t.Skip("the plant of make run uses the addresses of the quickstart: stop it with make down")
	}
	log, err := os.Create(filepath.Join(paths.repo, "run.log"))
	require.NoError(t, err)
	defer log.Close()
	process, err := child.Start(child.Spec{
		Name: "fieldplane-local", Path: filepath.Join(paths.bin, "fieldplane-local"), Args: []string{"run"},
		Env: environment(paths), Output: log,
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		shell(t, paths, "fieldplane-local down")
		<-process.Done()
		if link != "" {
			_, err := http.Get(link)
			assert.Error(t, err, "the console still runs")
		}
		assert.Zero(t, process.ExitCode(), "fieldplane-local failed:\n%s", child.Tail(log.Name(), 30))
	})
	for {
		select {
		case <-process.Done():
			t.Fatal("fieldplane-local ended")
		case <-time.After(200 * time.Millisecond):
			if _, err := os.Stat(paths.ready); err == nil {
				return consoleLink.FindString(child.Tail(log.Name(), 100))
			}
		}
	}
}

// copyCheckout copies the files that make run needs, so that the test does not change the user's cluster.
func copyCheckout(t *testing.T) localPaths {
	t.Helper()
	require.FileExists(t, filepath.Join(repo, "_local/bin/fieldplane-local"), "run make build first")
	paths := newPlace(shortTempDir(t))
	command := exec.Command("cp", "-a", "--parents", "artifacts", "docs", "_local/bin", paths.repo)
	command.Dir = repo
	mustRun(t, command)
	return paths
}

// shortTempDir returns a directory whose path is short enough for unix sockets. A failed test keeps it.
func shortTempDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "fp")
	require.NoError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("the logs are below", dir)
			return
		}
		_ = os.RemoveAll(dir)
	})
	return dir
}

// environment finds only the built binaries.
func environment(paths localPaths) []string {
	return []string{"KUBECONFIG=" + paths.kubeconfig, "PATH=" + paths.bin, "HOME=" + paths.repo}
}

// shell runs commands on the demo, and returns all that they print.
func shell(t *testing.T, paths localPaths, commands string) string {
	t.Helper()
	command := exec.Command("sh", "-ec", "exec 2>&1\n"+commands)
	command.Env = environment(paths)
	return mustRun(t, command)
}

// mustRun returns the standard output of a command.
func mustRun(t *testing.T, command *exec.Cmd) string {
	t.Helper()
	command.Stderr = t.Output()
	output, err := command.Output()
	require.NoError(t, err, "%s: %s", command, output)
	return string(output)
}
