//go:build extended

package chain

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

// Req: L-13
func TestMachineInstallsWhatItHasBooted(t *testing.T) {
	t.Parallel()
	schematic := strings.Repeat("5a", 32)
	builds := map[string]talosnode.Build{
		"hardened": {Schematic: schematic, Extensions: []string{"iscsi-tools"}, SecureBoot: true},
		"own-keys": {Schematic: talosnode.NoSchematic, SecureBoot: true},
	}
	names := []string{"hardened", "own-keys"}
	f := newFleetOf(t, newNodes(t, func(spec *plant.TalosSpec) {
		spec.Talos = "v1.14.0"
		spec.Build = builds[spec.Name]
	}, names...), names...)

	// The plugin refuses the machine whose installer is unknown. An approval without a review sends nothing either.
	f.waitForPending(t, f.node("own-keys"))
	output, err := plugin(t,
		"machine", "approve", f.uuid("own-keys"), "-n", f.namespace, "--yes", "--role", "worker", "--install-disk", talosDisk)
	require.Error(t, err)
	assert.Contains(t, output, "spec.installImage")
	f.approveAs(t, "own-keys", v1alpha1.RoleWorker)
	f.waitForConfigured(t, f.uuid("own-keys"), "False NoMatchingInstaller")

	f.run(t, "hardened")
	assert.Equal(t, "factory.talos.dev/metal-installer-secureboot/"+schematic+":v1.14.0", f.node("hardened").Installation().Image)
	m := f.waitForCondition(t, configureLimit, "hardened", v1alpha1.ConditionDrifted, "False AsExpected")
	require.NotNil(t, m.Status.Approval.BootMedium)
	assert.Equal(t, []string{"iscsi-tools"}, m.Status.Approval.BootMedium.Extensions)
	expectNoConfiguration(t, f.node("own-keys"))
}

// Req: L-13
func TestAnotherBootMediumNeedsRenewal(t *testing.T) {
	t.Parallel()
	var spec plant.TalosSpec
	f := newFleetOf(t, newNodes(t, func(first *plant.TalosSpec) { spec = *first }, "swapped"), "swapped")
	f.waitForPending(t, f.node("swapped"))
	f.editCluster(t, `{"paused":true}`)
	f.approveAs(t, "swapped", v1alpha1.RoleWorker)
	uuid := f.uuid("swapped")
	f.waitForConfigured(t, uuid, "False Paused")

	f.node("swapped").Close()
	spec.Schematic = strings.Repeat("6b", 32)
	node := startPlant(t, plant.Spec{Talos: []plant.TalosSpec{spec}}).Node("swapped")
	f.editCluster(t, `{"paused":false}`)
	f.waitForConfigured(t, uuid, "False BootMediumChanged")
	f.sweepAgain(t)
	f.waitForMachine(t, configureLimit, "swapped", func(m *v1alpha1.TalosMachine) string {
		if have := m.Status.Hardware.BootMedium.Schematic; have != spec.Schematic {
			return fmt.Sprintf("the schematic is %q", have)
		}
		return ""
	})

	args := []string{"machine", "approve", uuid, "-n", f.namespace, "--yes", "--role", "worker", "--install-disk", talosDisk}
	output, err := plugin(t, args...)
	require.Error(t, err)
	assert.True(t, containsAll(output, spec.Schematic, "--renew"), output)
	expectNoConfiguration(t, node)
	mustPlugin(t, append(args, "--renew")...)
	m := f.waitForApplied(t, uuid)
	assert.Equal(t, spec.Schematic, m.Status.Configuration.BootMedium.Schematic)
	expectOneConfiguration(t, node, v1alpha1.RoleWorker)
}
