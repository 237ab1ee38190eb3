//go:build extended

package chain

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// Req: U-03
func TestMachineIsApprovedOnConsole(t *testing.T) {
	f := newFleet(t, "control")
	t.Setenv("SERIAL", f.node("control").Hardware().Serial)
	t.Setenv("FINGERPRINT", f.node("control").Fingerprint())
	command := exec.CommandContext(t.Context(), filepath.Join(env.BinDir, "kubectl"), "fieldplane", "console", "-n", f.namespace)
	command.Env = append(os.Environ(), "KUBECONFIG="+env.Cluster.Kubeconfig(),
		"PATH="+env.BinDir+string(os.PathListSeparator)+os.Getenv("PATH"))
	browser.Run(t, "approval.mjs", browser.StartConsole(t, command), nil)
	f.waitForRunning(t, "control")
}
