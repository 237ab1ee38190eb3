// Package talosctl provides the real talosctl for tests with the build tag "extended". It needs micromamba.
package talosctl

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// Version is the version of talosctl.
const Version = "1.12.6"

// Path returns the path of talosctl. The first call installs it from conda-forge into the folder _local of the repository.
func Path(t testing.TB) string {
	t.Helper()
	module, err := exec.Command("go", "env", "GOMOD").Output()
	require.NoError(t, err)
	local := filepath.Join(filepath.Dir(strings.TrimSpace(string(module))), "..", "_local")
	require.NoError(t, os.MkdirAll(local, 0o755))
	folder := filepath.Join(local, "talosctl-"+Version)

	// Tests of several packages run side by side.
	lock, err := os.Create(folder + ".lock")
	require.NoError(t, err)
	defer lock.Close()
	require.NoError(t, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))

	program := filepath.Join(folder, "bin", "talosctl")
	if _, err := os.Stat(program); err == nil {
		return program
	}
	output, err := exec.Command("micromamba", "create", "--quiet", "--yes", "--prefix", folder,
		"--override-channels", "--channel", "conda-forge", "talosctl="+Version).CombinedOutput()
	require.NoError(t, err, "install talosctl: %s", output)
	return program
}
