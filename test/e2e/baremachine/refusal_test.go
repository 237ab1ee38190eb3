//go:build extended

package baremachine

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Req: L-08
func TestInitNeedsTheChoicesOfAnApproval(t *testing.T) {
	t.Parallel()
	const command = "kubectl-fieldplane cluster init plant --address 127.0.125.1 --registry registry.example.com/fieldplane "
	node := startMachine(t, "127.0.125.1", firstUUID, nil)
	fingerprint := " --fingerprint " + node.Fingerprint()
	for flags, want := range map[string]string{
		"--yes" + fingerprint: "the install disk is missing",
		"--yes --install-disk-selector type=ssd" + fingerprint:                                     "matches 2 disks",
		"--yes --install-disk /dev/sda":                                                            "needs the fingerprint",
		"--yes --install-disk /dev/sda --fingerprint xA9a1t2dMxB0NJ0qH1pDzilWbA3+DK/DjVbFaJBYheE=": "not the accepted one",
		"--install-disk /dev/sda" + fingerprint:                                                    "no terminal to confirm",
		"--install-disk /dev/sda --accept-unverified-fingerprint":                                  "no terminal to confirm",
	} {
		home := t.TempDir()
		output, err := shell(t, home, command+flags).CombinedOutput()
		require.Error(t, err, flags)
		assert.Contains(t, string(output), want)
		if !strings.HasPrefix(flags, "--yes") {
			assert.Contains(t, string(output), "SERIAL01", "the machine is shown before the question")
		}
		assert.NoFileExists(t, filepath.Join(home, "plant", "secrets.yaml"))
	}
	assert.Empty(t, node.Configurations())
}
