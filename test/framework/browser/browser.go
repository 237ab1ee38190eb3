// Package browser runs scenarios of the console in Debian's Chromium.
package browser

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/interop/npm"
)

// StartConsole runs the operator console until the test ends, and returns its link. The command is kubectl fieldplane console.
func StartConsole(t testing.TB, command *exec.Cmd) string {
	t.Helper()
	output, err := command.StdoutPipe()
	require.NoError(t, err)
	var problems strings.Builder
	command.Stderr = &problems
	// Like Ctrl-C, at the end of the test.
	command.Cancel = func() error { return command.Process.Signal(os.Interrupt) }
	require.NoError(t, command.Start())
	t.Cleanup(func() {
		_ = command.Wait()
		code := command.ProcessState.ExitCode()
		assert.Zero(t, code, "the console ended with code %d\n%s", code, problems.String())
	})
	line, err := bufio.NewReader(output).ReadString('\n')
	require.NoError(t, err, "the console prints no link")
	return regexp.MustCompile(`http://\S+`).FindString(line)
}

// Script returns the command that runs a script of this directory with Node.js.
func Script(ctx context.Context, name string) (*exec.Cmd, error) {
	repo, err := harness.RepoDir()
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(repo, "test", "framework", "browser")
	return exec.CommandContext(ctx, "node", filepath.Join(dir, name)), npm.Install(dir)
}

// Run opens a link in a new browser and runs a scenario of this directory. The scenario calls steps by name to change the plant.
// Its screenshots are in the test's artifacts, or in the directory FIELDPLANE_SCREENSHOTS. Run returns what the scenario prints.
func Run(t testing.TB, scenario, link string, steps map[string]func() error) string {
	t.Helper()
	command, err := Script(t.Context(), scenario)
	require.NoError(t, err)
	chromium, err := exec.LookPath("chromium")
	require.NoError(t, err, "%v. As root: apt-get install --no-install-recommends chromium", err)
	pictures := os.Getenv("FIELDPLANE_SCREENSHOTS")
	if pictures == "" {
		pictures = t.ArtifactDir()
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	plant := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		step := steps[r.URL.Path[1:]]
		if step == nil {
			http.Error(w, "no such step", http.StatusNotFound)
			return
		}
		if err := step(); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})}
	go func() { _ = plant.Serve(listener) }()
	defer plant.Close()

	command.Env = append(os.Environ(), "CHROMIUM="+chromium, "LINK="+link, "PLANT=http://"+listener.Addr().String(), "PICTURES="+pictures)
	output, err := outputWithoutNetlink(command)
	t.Logf("%s", output)
	require.NoError(t, err, "%s", scenario)
	return string(output)
}
