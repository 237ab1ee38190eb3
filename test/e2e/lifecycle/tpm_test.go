//go:build extended

package lifecycle

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

// Req: L-11, L-13
func TestMachineRecoversFromLostTPMVolume(t *testing.T) {
	t.Parallel()
	const name = "worker"
	w := newEncryptedWorkerWith(t, "v1.14.9", talosnode.Build{Schematic: schematic, SecureBoot: true})
	node := w.nodes[name]
	w.patchSpec(`"diskRoles": null`)
	w.install()

	// Talos could not store the key without a reboot.
	w.patchSpec(`"configPatches": [{"inline": "` + historyWith("{slot: 0, tpm: {}}") + `"}], ` +
		`"diskRoles": [{"role": "history", "diskSelector": {"wwid": "naa.5000c500a1"}}]`)
	w.reboot()
	require.Equal(t, []int{0}, node.OpenKeySlots("u-history"))

	hardware := node.Hardware()
	hardware.Disks = hardware.Disks[:1]
	require.NoError(t, node.SetHardware(hardware))
	require.NoError(t, node.PowerCycle())
	w.waitFor(stepLimit, name, "warned", func(m *v1alpha1.TalosMachine) bool {
		return strings.Contains(fmt.Sprint(m.Status.Warnings), "starts no pod")
	})
	_, runs := node.Flags(talosnode.ProgramKubelet)
	assert.False(t, runs)

	w.patchSpec(`"configPatches": null, "diskRoles": null`)
	w.reboot()
}
