// Package talosctl provides the real talosctl for tests with the build tag "extended". hack/prerequisites.sh installs it.
package talosctl

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// Path returns the path of talosctl, for a test that is two directories below the directory test.
func Path(t testing.TB) string {
	t.Helper()
	program, err := filepath.Abs("../../../_local/talosctl/bin/talosctl")
	require.NoError(t, err)
	require.FileExists(t, program, "run hack/prerequisites.sh extended")
	return program
}
