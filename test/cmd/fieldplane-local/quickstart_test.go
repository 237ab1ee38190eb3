package main

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/harness"
	"github.com/fieldplane/fieldplane/test/installation"
	"github.com/fieldplane/fieldplane/test/localcluster/child"
)

const repo = "../../.."

func TestQuickstartWorks(t *testing.T) { followQuickstart(t, copyCheckout(t)) }

// followQuickstart starts a plant and runs the commands of docs/quickstart.md. Like a reader, it repeats commands that
// only show something until their output is as documented.
func followQuickstart(t *testing.T, paths localPaths) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(paths.repo, "docs", "quickstart.md"))
	require.NoError(t, err)
	console, err := http.Get(startLocal(t, paths))
	require.NoError(t, err, "the printed link does not lead to the console")
	console.Body.Close()
	assert.Equal(t, http.StatusOK, console.StatusCode)
	showing := regexp.MustCompile(`(?m)^kubectl (get|fieldplane tags|fieldplane status) .*`)
	var commands, output string
	for _, block := range regexp.MustCompile("(?s)\n```(sh|text)\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		switch kind, content := block[1], block[2]; {
		case kind == "text":
			harness.Within(10*time.Second).Until(t, func() string {
				problem := missingLine(content, output)
				if repeatable := showing.FindAllString(commands, -1); problem != "" && repeatable != nil {
					output = shell(t, paths, strings.Join(repeatable, "\n"))
				}
				return problem
			})
		case !strings.Contains(content, "make "):
			commands = content
			output = shell(t, paths, commands)
		}
	}
}

// missingLine describes the first documented line whose first two words are not in the output, or returns "". A number with a
// decimal point is a measured value, and may differ.
func missingLine(documented, output string) string {
	measured := regexp.MustCompile(`^\d+\.\d+$`)
	compact := strings.Join(strings.Fields(output), " ")
	for line := range strings.Lines(documented) {
		words := strings.Fields(line)
		if len(words) < 2 {
			continue
		}
		if !strings.Contains(compact, words[0]+" "+measured.ReplaceAllString(words[1], "")) {
			return fmt.Sprintf("docs/quickstart.md promises %q; the output is:\n%s", strings.TrimSpace(line), output)
		}
	}
	return ""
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
	paths := newPlace(shortTempDir(t))
	command := exec.Command("cp", "-a", "--parents", "artifacts", "docs", "_local/bin", paths.repo)
	command.Dir = repo
	mustRun(t, command)
	return paths
}

// shortTempDir returns a folder whose path is short enough for unix sockets. A failed test keeps it.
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

// environment finds only the built programs.
func environment(paths localPaths) []string {
	return []string{"KUBECONFIG=" + paths.kubeconfig, "PATH=" + paths.bin, "HOME=" + paths.repo}
}

// shell runs commands as a reader of the quickstart does, and returns all that they print.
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
