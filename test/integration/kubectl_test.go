package integration

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// edit runs kubectl edit, or another command that opens an editor. The editor is sed with this script.
func edit(t testing.TB, script string, args ...string) (string, error) {
	t.Helper()
	output, err := kubectlCommand(t.Context(), "KUBE_EDITOR=sed -i "+script, args...).CombinedOutput()
	return string(output), err
}

func kubectlCommand(ctx context.Context, variable string, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, filepath.Join(env.BinDir, "kubectl"),
		append([]string{"--kubeconfig", env.Cluster.Kubeconfig()}, args...)...)
	command.Env = append(os.Environ(), variable)
	return command
}

// startKubectl runs a kubectl command until the test ends, and returns its output line by line.
func startKubectl(t testing.TB, args ...string) <-chan string {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	command := kubectlCommand(ctx, "", args...)
	output, err := command.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, command.Start())
	lines := make(chan string, 100)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer close(lines)
		for scanner := bufio.NewScanner(output); scanner.Scan(); {
			lines <- scanner.Text()
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-done
		_ = command.Wait()
	})
	return lines
}

// awaitLine reads lines until one contains the text.
func awaitLine(t testing.TB, lines <-chan string, text string) {
	t.Helper()
	var seen []string
	limit := time.After(30 * time.Second)
	for {
		select {
		case line, open := <-lines:
			require.True(t, open, "the output ended without %q: %q", text, seen)
			if strings.Contains(line, text) {
				return
			}
			seen = append(seen, line)
		case <-limit:
			t.Fatalf("no line with %q: %q", text, seen)
		}
	}
}

// kubectlRetryOnConflict runs a kubectl command that must succeed, and repeats it if its resourceVersion is outdated. kubectl replace
// reads the version and then writes, and a controller may write the status in between.
func kubectlRetryOnConflict(t testing.TB, input string, args ...string) (output string) {
	t.Helper()
	harness.Within(stepLimit).Until(t, func() string {
		var err error
		output, err = env.Kubectl(t, input, args...)
		if err != nil && strings.Contains(output, "the object has been modified") {
			return output
		}
		require.NoError(t, err, "kubectl %s: %s", strings.Join(args, " "), output)
		return ""
	})
	return output
}

// kubectlFails checks that a kubectl command fails and that its output contains the strings.
func kubectlFails(t testing.TB, input string, args []string, texts ...string) {
	t.Helper()
	output, err := env.Kubectl(t, input, args...)
	if err == nil {
		t.Errorf("kubectl %s succeeded:\n%s", strings.Join(args, " "), output)
		return
	}
	for _, text := range texts {
		assert.Contains(t, output, text, strings.Join(args, " "))
	}
}
