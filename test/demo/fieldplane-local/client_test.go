//go:build extended

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// It downloads modules. A new module has neither the workspace nor the exclusions of the repository.
//
// Req: A-07
func TestClientBuildsInNewModule(t *testing.T) {
	testkit.Nightly(t, "TestDocumentsWorkOnTheDemo, which builds the client in the repository")
	root, err := filepath.Abs(repo)
	require.NoError(t, err)
	page := docs.Open(t, repo+"/docs/howto/write-a-client.md")
	module := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(module, "client.go"), []byte(page.Block("^package main")), 0o600))
	run := func(dir, script string) string {
		command := exec.CommandContext(t.Context(), "sh", "-ec", script)
		command.Dir = dir
		command.Env = append(os.Environ(), "REPOSITORY="+root, "GOWORK=off")
		return mustRun(t, command)
	}

	run(module, page.Block("go mod init"))
	assert.FileExists(t, filepath.Join(module, "client"))
	const versions = "go list -m k8s.io/apimachinery k8s.io/client-go"
	assert.Equal(t, run(root, versions), run(module, versions))
}
