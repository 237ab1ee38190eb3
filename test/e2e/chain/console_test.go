//go:build extended

package chain

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// Req: U-03
func TestManifestSyncsAfterApprovalOnConsole(t *testing.T) {
	f := newFleet(t, "control")
	found := f.waitForPending(t, f.node("control"))
	manifest := fmt.Sprintf(`apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosMachine
metadata: {name: %s}
spec: {role: controlplane, network: {hostname: control-1}, install: {diskSelector: {serial: %q}}}
`, found.Name, found.Status.Hardware.Disks[0].Serial)
	sync := func() {
		env.MustKubectl(t, manifest, "-n", f.namespace, "apply", "--server-side", "--force-conflicts", "-f", "-")
	}
	sync()
	t.Setenv("SERIAL", f.node("control").Hardware().Serial)
	t.Setenv("FINGERPRINT", f.node("control").Fingerprint())
	browse := func(script string) {
		command := exec.CommandContext(t.Context(), filepath.Join(env.BinDir, "kubectl"), "fieldplane", "console", "-n", f.namespace)
		command.Env = append(os.Environ(), "KUBECONFIG="+env.Cluster.Kubeconfig(),
			"PATH="+env.BinDir+string(os.PathListSeparator)+os.Getenv("PATH"))
		browser.Run(t, script, browser.StartConsole(t, command), nil)
	}
	browse("approval.mjs")
	approved := f.waitForRunning(t, "control")
	sync()
	assert.Equal(t, approved.Spec, f.get(t, "control").Spec)

	require.NoError(t, env.Plugin(t.Context(), f.namespace, "machine", "withdraw", found.Name, "--yes").Run())
	browse("withdrawn.mjs")
	assert.Equal(t, approved.Spec, f.get(t, "control").Spec)
}
