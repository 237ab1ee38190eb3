package child

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// TestMain can also run this binary as a parent process that starts a child.
func TestMain(m *testing.M) {
	if os.Getenv("CHILD_TEST_PARENT") != "" {
		process, err := Start(Spec{Name: "sleep", Path: "/bin/sleep", Args: []string{"60"}})
		if err != nil {
			panic(err)
		}
		fmt.Println(process.Pid())
		<-process.Done()
		return
	}
	os.Exit(m.Run())
}

func shell(t *testing.T, script, pidFile string) (*Process, string) {
	t.Helper()
	log := filepath.Join(t.TempDir(), "log")
	output, err := os.Create(log)
	require.NoError(t, err)
	defer output.Close()
	process, err := Start(Spec{Name: "shell", Path: "/bin/sh", Args: []string{"-c", script}, Output: output, PidFile: pidFile})
	require.NoError(t, err)
	t.Cleanup(func() { process.Kill(); <-process.Done() })
	return process, log
}

func TestStopKillsProcessAfterGracePeriod(t *testing.T) {
	for name, test := range map[string]struct {
		script   string
		grace    time.Duration
		hurried  bool
		exitCode int
		atLeast  time.Duration
	}{
		"a process that obeys ends with its own code": {
			script: "trap 'exit 7' TERM; echo up; while :; do sleep 0.01; done", grace: time.Minute, exitCode: 7,
		},
		"a process that does not is killed after grace": {
			script:   "trap '' TERM; echo up; while :; do sleep 0.01; done",
			grace:    300 * time.Millisecond,
			exitCode: 137,
			atLeast:  300 * time.Millisecond,
		},
		"in a hurry it is killed within its grace period": {
			script: "trap '' TERM; echo up; while :; do sleep 0.01; done", grace: time.Minute, hurried: true, exitCode: 137,
		},
		"without grace it is killed": {
			script: "trap 'exit 7' TERM; echo up; while :; do sleep 0.01; done", exitCode: 137,
		},
	} {
		t.Run(name, func(t *testing.T) {
			process, log := shell(t, test.script, "")
			testkit.Eventually(t, "start", func() bool { return Tail(log, 1) == "up" })
			hurry, cancel := context.WithCancel(t.Context())
			defer cancel()
			if test.hurried {
				cancel()
			}
			began := time.Now()
			process.Stop(hurry, test.grace)
			took := time.Since(began)
			assert.GreaterOrEqual(t, took, test.atLeast)
			assert.LessOrEqual(t, took, 30*time.Second)
			assert.Equal(t, test.exitCode, process.ExitCode())
		})
	}
}

func TestProcessGroupEndsWithChild(t *testing.T) {
	process, log := shell(t, "sleep 60 & echo $!; exit 0", "")
	<-process.Done()
	pid, err := strconv.Atoi(Tail(log, 1))
	require.NoError(t, err)
	testkit.Eventually(t, "the grandchild's end", func() bool { _, err := startTime(pid); return err != nil })
}

func TestPidFileIdentifiesOnlyItsProcess(t *testing.T) {
	pidFile := filepath.Join(t.TempDir(), "run", "x.pid")
	process, _ := shell(t, "exec sleep 60", pidFile)
	got := Alive(pidFile)
	assert.Equal(t, process.Pid(), got)
	foreign := filepath.Join(t.TempDir(), "foreign.pid")
	// The same pid with another start time belongs to another process.
	require.NoError(t, os.WriteFile(foreign, fmt.Appendf(nil, "%d 1\n", process.Pid()), 0o600))
	assert.Zero(t, Alive(foreign), "a process that started at another time passes for ours")
	process.Kill()
	<-process.Done()
	_, err := os.Stat(pidFile)
	assert.True(t, os.IsNotExist(err), "the pid file is still there: %v", err)
}

func TestChildEndsWithKilledParent(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	parent := exec.Command(self)
	parent.Env = append(os.Environ(), "CHILD_TEST_PARENT=1")
	output, err := parent.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, parent.Start())
	line, err := bufio.NewReader(output).ReadString('\n')
	require.NoError(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(line))
	require.NoError(t, err)
	_ = parent.Process.Signal(syscall.SIGKILL)
	_ = parent.Wait()
	testkit.Eventually(t, "the child's end", func() bool { _, err := startTime(pid); return err != nil })
}

func TestTailReturnsLastLines(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	assert.Empty(t, Tail(path, 3))
	require.NoError(t, os.WriteFile(path, []byte(strings.Repeat("x\n", 20000)+"a\nb\nc\n"), 0o600))
	assert.Equal(t, "b\nc", Tail(path, 2))
}
