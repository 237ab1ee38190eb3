// Package schemas tests artifacts/schemas with kubeconform.
package schemas

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/hack/docs"
)

const unit = `apiVersion: v1
kind: Namespace
metadata: {name: site}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: pump, creationTimestamp: null, labels: {line: "1"}}
spec:
  description: pump
  publish:
  holdPriority:
  unknownHoldAfter: 1m30s
  interlocks:
  - {name: dry, tag: tank/level, below: 0.5, armed: Always}
status: {state: Idle}
`

// Req: A-14
func TestDocumentedSchemasFindMistakes(t *testing.T) {
	page := docs.Open(t, "../../docs/howto/check-manifests.md")
	dir := t.TempDir()
	output, err := exec.Command("go", "build", "-o", dir, "github.com/yannh/kubeconform/cmd/kubeconform").CombinedOutput()
	require.NoError(t, err, "%s", output)
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	require.NoError(t, os.CopyFS(filepath.Join(dir, "schemas"), os.DirFS("../../artifacts/schemas")))
	plant := filepath.Join(dir, "plant")
	run := func(command string) (string, error) {
		shell := exec.Command("sh", "-c", command)
		shell.Dir = dir
		output, err := shell.CombinedOutput()
		return string(output), err
	}
	commands := page.Blocks("sh")
	require.Len(t, commands, 2)
	check := func(manifest, command string) (string, error) {
		require.NoError(t, os.WriteFile(filepath.Join(plant, "unit.yaml"), []byte(manifest), 0o600))
		return run(command)
	}

	for _, directory := range []string{"examples", "profiles"} {
		require.NoError(t, os.CopyFS(filepath.Join(plant, directory), os.DirFS("../../artifacts/"+directory)))
	}
	for _, command := range commands {
		output, err := check(unit, command)
		require.NoError(t, err, output)
	}

	require.NoError(t, os.RemoveAll(plant))
	require.NoError(t, os.Mkdir(plant, 0o755))
	for _, mistake := range []struct{ right, wrong, want string }{
		{"interlocks:", "interlock:", "'interlock' not allowed"},
		{"labels:", "label:", "'label' not allowed"},
		{`"1"`, "1", "/metadata/labels/line"},
		{"1m30s", "90", "/spec/unknownHoldAfter"},
		{"1m30s", "2 min", "/spec/unknownHoldAfter"},
		{"0.5", `"0,5"`, "/spec/interlocks/0/below"},
		{"Always", "always", "/spec/interlocks/0/armed"},
		{"tag: tank/level, ", "", "missing property 'tag'"},
		{"description: pump", "description: " + strings.Repeat("x", 2000), "/spec/description"},
	} {
		for _, command := range commands {
			output, err := check(strings.Replace(unit, mistake.right, mistake.wrong, 1), command)
			assert.Error(t, err, mistake.wrong)
			assert.Contains(t, output, mistake.want)
		}
	}
	for right, wrong := range map[string]string{"kind: Unit": "kind: Units", "v1alpha1": "v1", "physical.": "talos."} {
		output, err := check(strings.Replace(unit, right, wrong, 1), commands[0])
		assert.Error(t, err, wrong)
		assert.Contains(t, output, "Invalid: 1")
	}

	_, forEditor, _ := strings.Cut(strings.TrimSpace(page.Block("yaml-language-server")), "$schema=")
	schema, err := os.ReadFile(filepath.Join(plant, forEditor))
	require.NoError(t, err)
	assert.True(t, json.Valid(schema))
}
