package main

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDemoSurvivesSignalsAndClosedOutput(t *testing.T) {
	const inChild = "TEST_STOP_SIGNALS"
	if os.Getenv(inChild) != "" {
		for _, number := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM} {
			ctx, stop := untilStopSignal()
			require.NoError(t, syscall.Kill(os.Getpid(), number))
			<-ctx.Done()
			fmt.Println("Stopping.")
			stop()
		}
		return
	}
	// Without a handler, the child would inherit an ignored SIGHUP from nohup.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)

	command := exec.Command(os.Args[0], "-test.run="+t.Name(), "-test.timeout=1m")
	command.Env = append(os.Environ(), inChild+"=1")
	output, err := command.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, output.Close())
	assert.NoError(t, command.Run())
}

func TestDownWarnsOnceAfterKilledDemo(t *testing.T) {
	paths := newPlace(t.TempDir())
	require.NoError(t, os.MkdirAll(paths.logs, 0o700))
	require.NoError(t, os.WriteFile(paths.ready, nil, 0o600))
	for _, warns := range []bool{true, false} {
		var out strings.Builder
		require.NoError(t, down(t.Context(), paths, &out))
		assert.Equal(t, warns, strings.Contains(out.String(), "Warning"))
	}
}
