//go:build extended

package chain

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

// withDataDisks gives a machine a disk with files, and an empty one. Talos would take the first.
func withDataDisks(spec *plant.TalosSpec) {
	disk := talosnode.Disk{SizeBytes: 4e12, Model: "ST4000NM", Transport: "sata", Rotational: true}
	files, empty := disk, disk
	files.Path, files.WWID, files.Content = "/dev/sda", "naa.files-"+spec.Name, talosnode.ContentMBR
	empty.Path, empty.WWID = "/dev/sdb", "naa.empty-"+spec.Name
	spec.Hardware.Disks = append(spec.Hardware.Disks, files, empty)
}

// nameEmptyDisk waits until a condition reports the volume, and gives the machine the patch that it prints for the empty disk.
func (f fleet) nameEmptyDisk(t *testing.T, name, condition string) {
	t.Helper()
	blocked := f.waitForCondition(t, changeLimit, name, condition, "False "+v1alpha1.ReasonRoleDiskNotFound)
	message := meta.FindStatusCondition(blocked.Status.Conditions, condition).Message
	assert.NotContains(t, string(f.node(name).Configuration()), "UserVolumeConfig")
	template := regexp.MustCompile(`\{apiVersion: .*SELECTOR\}\}\}`).FindString(message)
	selector := regexp.MustCompile(`('[^']*') for /dev/sdb`).FindStringSubmatch(message)
	require.NotNil(t, selector, message)
	f.edit(t, name, fmt.Sprintf(`{"configPatches":[{"inline":%q}]}`, strings.Replace(template, "SELECTOR", selector[1], 1)))
}

// Req: T-22
func TestSharedVolumeFormatsOnlyNamedDisks(t *testing.T) {
	t.Parallel()
	f := newFleetOf(t, newNodes(t, withDataDisks, "control", "worker"), "control", "worker")
	f.run(t, "control")
	volume := document("UserVolumeConfig", "name: cache\nprovisioning: {diskSelector: {match: '!system_disk'}, minSize: 1GiB}")
	require.NoError(t, f.patchCluster(t, v1alpha1.ConfigPatch{Inline: volume}))
	f.nameEmptyDisk(t, "control", v1alpha1.ConditionUpToDate)
	f.waitForChange(t, "control", "naa.empty-control")

	f.waitForPending(t, f.node("worker"))
	output, err := plugin(t, "machine", "approve", f.uuid("worker"), "-n", f.namespace, "--yes", "--role", "worker",
		"--install-disk", talosDisk)
	require.Error(t, err)
	assert.Contains(t, output, "naa.empty-worker")
	f.approveAs(t, "worker", v1alpha1.RoleWorker)
	f.nameEmptyDisk(t, "worker", v1alpha1.ConditionConfigured)
	f.waitForRunning(t, "worker")

	for _, name := range []string{"control", "worker"} {
		var formatted []string
		for _, disk := range f.node(name).Formatted() {
			formatted = append(formatted, disk.Path)
		}
		assert.Equal(t, []string{talosDisk, "/dev/sdb"}, formatted, name)
	}
}
