//go:build extended

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

const (
	blockLimit  = 5 * time.Minute
	outputLimit = time.Minute

	// The test starts and stops the demo itself, with the binary that these two targets call.
	firstState = `make() { [ "$*" = up ] || [ "$*" = down ]; }`
	// Each block has its own shell. A file passes variables, functions and the directory on to the next one, also after a failure.
	loadState = `. "$STATE"; set -ae -o pipefail`
	saveState = `trap '{ export -p; declare -f; printf "cd %q\n" "$PWD"; } >"$STATE"' EXIT`
)

// reader follows a document on the demo, in a directory that looks like the repository. It confirms each prompt.
type reader struct {
	t   *testing.T
	dir string
	env []string
}

func newReader(t *testing.T, demo localPaths) reader {
	t.Helper()
	own := newPlace(shortTempDir(t))
	state := filepath.Join(own.repo, ".state")
	require.NoError(t, os.WriteFile(state, []byte(firstState), 0o600))
	require.NoError(t, os.Mkdir(filepath.Dir(own.bin), 0o700))
	for _, shared := range []string{"artifacts", "_local/bin", "_local/data"} {
		require.NoError(t, os.Symlink(filepath.Join(demo.repo, shared), filepath.Join(own.repo, shared)))
	}
	mustRun(t, exec.Command("cp", demo.kubeconfig, own.kubeconfig))
	return reader{t: t, dir: own.repo, env: append(os.Environ(),
		"STATE="+state, "KUBECONFIG="+own.kubeconfig, "KUBECACHEDIR="+filepath.Join(own.repo, ".cache"), "KUBERC=off",
		"PATH="+demo.bin+":"+os.Getenv("PATH"),
	)}
}

// follow runs the examples of a document in their order.
func (r reader) follow(examples []docs.Block) {
	for _, block := range examples {
		if !block.OnDemo() {
			continue
		}
		switch {
		case block.Has("file"):
			require.NoError(r.t, os.WriteFile(filepath.Join(r.dir, block.Marks["file"]), []byte(block.Text), 0o600))
		case block.Has("patch"):
			r.dryRun(block, "patch "+block.Marks["patch"]+" -n "+exampleNamespace+" --type=merge --patch-file=/dev/stdin")
		case block.Language == "yaml":
			r.dryRun(block, "apply --validate=strict -f -")
		case block.Has("background"):
			r.runInBackground(block)
		default:
			require.Equal(r.t, "sh", block.Language, "%s cannot run", block)
			r.runCommands(block)
		}
	}
}

// dryRun sends a block to the server. If the server asks for an unlock, it runs the command of the message.
func (r reader) dryRun(block docs.Block, arguments string, unlocked ...string) {
	output, err := r.run("kubectl " + arguments + " --dry-run=server <<'END'\n" + block.Text + "END")
	if unlock := regexp.MustCompile(`(kubectl fieldplane unlock \S+ -n \S+) .*`).FindStringSubmatch(output); unlock != nil {
		require.NotContains(r.t, unlocked, unlock[1], "%s: %s", block, output)
		output, err = r.run(unlock[0])
		require.NoError(r.t, err, output)
		r.dryRun(block, arguments, append(unlocked, unlock[1])...)
		output, err = r.run(unlock[1] + " --end")
	}
	require.NoError(r.t, err, "%s: %s", block, output)
	require.NotContains(r.t, output, "unknown field", block.String())
}

// runCommands runs a block. Like a person, it repeats the commands that only show something until the result is as documented.
func (r reader) runCommands(block docs.Block) {
	first, err := r.run(block.Text)
	r.t.Logf("%s\n%s%s", block, block.Text, first)
	if block.Has("fails") {
		require.Error(r.t, err, block.String())
		require.Empty(r.t, difference(block, first))
		return
	}
	if err == nil && difference(block, first) == "" {
		return
	}

	showing := regexp.MustCompile(`(?m)^kubectl (fieldplane )?(-n \S+ )?(get|describe|auth|tags|journal|(\w+ )?(status|list|channels)).*\n`)
	commands := strings.ReplaceAll(block.Text, "\\\n", "")
	repeatable := strings.Join(showing.FindAllString(commands, -1), "")
	if repeatable != commands {
		require.NoError(r.t, err, block.String())
	}
	require.NotEmpty(r.t, repeatable, difference(block, first))
	harness.Within(outputLimit).Every(time.Second).Until(r.t, func() string {
		again, err := r.run(repeatable)
		if err != nil {
			return fmt.Sprintf("%s: %v\n%s", block, err, again)
		}
		return difference(block, first+again)
	})
}

// runInBackground starts a block, and waits for its output. The block runs until the test ends.
func (r reader) runInBackground(block docs.Block) {
	log, err := os.CreateTemp(r.dir, ".output")
	require.NoError(r.t, err)
	defer log.Close()
	command := r.command(r.t.Context(), block.Text)
	command.Stdout = log
	command.Stderr = log
	require.NoError(r.t, command.Start())
	r.t.Cleanup(func() { command.Wait() })
	harness.Within(outputLimit).Until(r.t, func() string {
		output, _ := os.ReadFile(log.Name())
		return difference(block, string(output))
	})
}

func difference(block docs.Block, output string) string {
	if line := block.MissingLine(output); line != "" {
		return fmt.Sprintf("%s promises %q. The output is:\n%s", block, line, output)
	}
	return ""
}

func (r reader) run(script string) (string, error) {
	ctx, cancel := context.WithTimeout(r.t.Context(), blockLimit)
	defer cancel()
	output, err := r.command(ctx, saveState+"\n"+script).CombinedOutput()
	return string(output), err
}

func (r reader) mustRun(script string) string {
	r.t.Helper()
	output, err := r.run(script)
	require.NoError(r.t, err, "%s\n%s", script, output)
	return output
}

func (r reader) command(ctx context.Context, script string) *exec.Cmd {
	command := exec.CommandContext(ctx, "bash", "-c", loadState+"\n"+script)
	command.Dir = r.dir
	command.Env = r.env
	command.Stdin = r.keyboard()
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGKILL) }
	return command
}

// keyboard returns a terminal on which the input is already typed. The plugin asks only on a terminal.
func (r reader) keyboard() *os.File {
	keys, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(r.t, err)
	r.t.Cleanup(func() { keys.Close() })
	require.NoError(r.t, unix.IoctlSetPointerInt(int(keys.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(keys.Fd()), unix.TIOCGPTN)
	require.NoError(r.t, err)
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(r.t, err)
	r.t.Cleanup(func() { terminal.Close() })
	_, err = keys.WriteString(strings.Repeat("y\n", 10))
	require.NoError(r.t, err)
	return terminal
}
