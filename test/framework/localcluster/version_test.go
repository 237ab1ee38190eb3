//go:build extended

package localcluster

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDataNeverMeetsAnOlderKubernetes(t *testing.T) {
	options := Options{Dir: t.TempDir(), BinDir: t.TempDir()}
	// An accepted version fails at the next step, because the directory has no etcd.
	accepted := filepath.Join(options.BinDir, "etcd")
	for _, start := range []struct{ version, failure, recorded string }{
		{"v1.34.3", accepted, "1.34"},
		{"v1.34.0-dirty", accepted, "1.34"},
		{"v1.9.0", "needs Kubernetes 1.34 or later, not 1.9", "1.34"},
		{"v1.37.2", accepted, "1.37"},
		{"v1.34.3", "needs Kubernetes 1.37 or later, not 1.34", "1.37"},
		{"unknown", "kube-apiserver --version", "1.37"},
	} {
		program := "#!/bin/sh\necho Kubernetes " + start.version
		require.NoError(t, os.WriteFile(filepath.Join(options.BinDir, "kube-apiserver"), []byte(program), 0o755))
		_, err := Start(t.Context(), options)
		assert.ErrorContains(t, err, start.failure, start.version)
		recorded, err := os.ReadFile(filepath.Join(options.Dir, versionFile))
		require.NoError(t, err)
		assert.Equal(t, start.recorded+"\n", string(recorded), start.version)
	}
}
