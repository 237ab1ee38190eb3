package machineconfig

import (
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/gen/xslices"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

const (
	anyDisk    = `provisioning: {diskSelector: {match: "!system_disk"}, minSize: 1GiB}`
	dataVolume = "{apiVersion: v1alpha1, kind: UserVolumeConfig, name: data, " + anyDisk + "}"
	noVolume   = "{apiVersion: v1alpha1, kind: UserVolumeConfig, name: data, $patch: delete}"
	// both has the names of the control plane and the worker.
	both = "twin.a.example, worker"
)

// newDiskPlant returns a plant whose machines have a data disk.
func newDiskPlant(t *testing.T) *configPlant {
	p := newConfigPlant(t)
	for _, machine := range []*v1alpha1.TalosMachine{p.control, p.worker} {
		machine.Status.Hardware.Disks = []v1alpha1.MachineDisk{
			{Path: "/dev/sda", WWID: "naa.0", Transport: "sata"}, {Path: "/dev/sdb", WWID: "naa." + machine.Name, Transport: "sata"},
		}
	}
	return p
}

// warnedMachines returns the machines that get nothing because of a volume, or "" without that warning.
func (p *configPlant) warnedMachines(t *testing.T) string {
	t.Helper()
	found := xslices.Filter(p.warnings, func(text string) bool { return strings.HasPrefix(text, "nothing is sent to ") })
	if len(found) == 0 {
		return ""
	}
	require.Len(t, found, 1)
	names, _, _ := strings.Cut(strings.TrimPrefix(found[0], "nothing is sent to "), ", unless")
	return names
}

// volumeWrite is a write that brings a volume to approved machines. It keeps the patches that the plant has.
type volumeWrite struct {
	machines string
	run      func(*testing.T, *configPlant) error
}

// volumeWrites returns each kind of write that can change which patches an approved machine gets. spec.clusterRef is immutable. The other
// fields of both specs give no volume but that of a disk role.
func volumeWrites() map[string]volumeWrite {
	volume := inline(dataVolume)
	// change stores the cluster's patches before, and writes the patches after.
	change := func(before, after []v1alpha1.ConfigPatch) func(*testing.T, *configPlant) error {
		return func(t *testing.T, p *configPlant) error {
			others := p.cluster.Spec.ConfigPatches
			p.cluster.Spec.ConfigPatches = slices.Concat(others, before)
			return p.patchCluster(t, slices.Concat(others, after))
		}
	}
	// receive stores patches in the cluster, and then writes a machine.
	receive := func(patches []v1alpha1.ConfigPatch, write func(*testing.T, *configPlant) error) func(*testing.T, *configPlant) error {
		return func(t *testing.T, p *configPlant) error {
			p.cluster.Spec.ConfigPatches = append(p.cluster.Spec.ConfigPatches, patches...)
			return write(t, p)
		}
	}
	forRole := func(role v1alpha1.MachineRole) []v1alpha1.ConfigPatch {
		return []v1alpha1.ConfigPatch{{Inline: dataVolume, Role: role}}
	}
	return map[string]volumeWrite{
		"cluster patch":               {both, change(nil, volume)},
		"edited cluster patch":        {both, change(inline("machine: {env: {A: b}}"), volume)},
		"cluster patch from a Secret": {both, change(nil, fromSecret("own", "volume"))},
		"another key of the Secret":   {both, change(fromSecret("own", "good"), fromSecret("own", "volume"))},
		"patch for a role":            {"worker", change(nil, forRole(v1alpha1.RoleWorker))},
		"another role of the patch":   {"worker", change(forRole(v1alpha1.RoleControlPlane), forRole(v1alpha1.RoleWorker))},
		"wider selector of the patch": {both, change(forLine(volume), volume)},
		"removed deletion":            {both, change(inline(dataVolume, noVolume), volume)},
		"another order":               {both, change(inline(dataVolume, noVolume), inline(dataVolume, noVolume, dataVolume))},
		"patch with an upgrade": {both, func(t *testing.T, p *configPlant) error {
			return p.editCluster(t, func(spec *v1alpha1.TalosClusterSpec) {
				spec.KubernetesVersion = "v1.36.0"
				spec.ConfigPatches = append(spec.ConfigPatches, volume...)
			})
		}},
		"machine patch": {"worker", func(t *testing.T, p *configPlant) error {
			return p.patchMachine(t, p.worker, slices.Concat(p.worker.Spec.ConfigPatches, volume))
		}},
		"machine patch from a Secret": {"worker", func(t *testing.T, p *configPlant) error {
			return p.patchMachine(t, p.worker, slices.Concat(p.worker.Spec.ConfigPatches, fromSecret("own", "volume")))
		}},
		"node label": {"worker", receive(forLine(volume), func(t *testing.T, p *configPlant) error {
			return p.editWorker(t, func(spec *v1alpha1.TalosMachineSpec) { spec.NodeLabels = map[string]string{"line": "a"} })
		})},
	}
}

// Req: T-22
func TestEachWriteOfAGeneralSelectorWarns(t *testing.T) {
	for name, write := range volumeWrites() {
		p := newDiskPlant(t)
		require.NoError(t, write.run(t, p), name)
		assert.Equal(t, write.machines, p.warnedMachines(t), name)
	}
}

const namedDisk = `{apiVersion: v1alpha1, kind: UserVolumeConfig, name: data, ` +
	`provisioning: {diskSelector: {match: 'disk.wwid == "naa.worker"'}}}`

// Req: T-22
func TestWarningHasAPatchThatIsAccepted(t *testing.T) {
	p := newDiskPlant(t)
	patches := []v1alpha1.ConfigPatch{{Inline: dataVolume, Role: v1alpha1.RoleWorker}}
	require.NoError(t, p.patchCluster(t, patches))
	golden.Record(t, strings.Join(p.warnings, "\n"))
	p.cluster.Spec.ConfigPatches = patches
	assert.ErrorContains(t, p.patchMachine(t, p.worker, inline(namedDisk)), "another name", "the machine seems to have the volume")

	p.warnings = nil
	p.cluster.Generation++
	require.NoError(t, p.patchMachine(t, p.worker, inline(namedDisk)), "the controller has not seen the volume")
	p.cluster.Status.ObservedGeneration = p.cluster.Generation
	p.worker.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionUpToDate, Status: metav1.ConditionFalse}}
	require.NoError(t, p.patchMachine(t, p.worker, inline(namedDisk)), "the machine is blocked")
	assert.Empty(t, p.warnings)
}

// The way out removes the volume first. That advice must not be given for a volume that works.
//
// Req: T-22
func TestChangedVolumeWarnsOnlyIfItHasFailed(t *testing.T) {
	for reason, want := range map[string]string{v1alpha1.ReasonSeveralNodes: "", v1alpha1.ReasonRoleVolumeFailed: "worker"} {
		p := newDiskPlant(t)
		p.worker.Spec.ConfigPatches = inline(strings.Replace(dataVolume, "1GiB", "3TB", 1))
		p.worker.Status.Warnings = []v1alpha1.Blocker{{Reason: reason}}
		require.NoError(t, p.patchMachine(t, p.worker, inline(dataVolume)))
		assert.Equal(t, want, p.warnedMachines(t))
		assert.NotContains(t, strings.Join(p.warnings, " "), "delete")
	}
}

// Req: T-22
func TestPendingMachineMayNameDiskBeforeItsLabel(t *testing.T) {
	p := newDiskPlant(t)
	assert.ErrorContains(t, p.patchMachine(t, p.pending, inline(namedDisk)), "size")
	p.cluster.Spec.ConfigPatches = forLine(inline(dataVolume))
	assert.NoError(t, p.patchMachine(t, p.pending, inline(namedDisk)))
}

// Req: T-22
func TestWritesWithoutGeneralNewVolumeDoNotWarn(t *testing.T) {
	for name, test := range map[string]struct{ before, after []string }{
		"volume that stays":             {[]string{dataVolume}, []string{dataVolume, "machine: {env: {A: b}}"}},
		"named disk":                    {nil, []string{dataVolume, namedDisk}},
		"disk that the status may lack": {nil, []string{dataVolume, strings.Replace(namedDisk, "worker", "new", 1)}},
	} {
		p := newDiskPlant(t)
		p.worker.Spec.ConfigPatches = inline(test.before...)
		require.NoError(t, p.patchMachine(t, p.worker, inline(test.after...)), name)
		assert.Empty(t, p.warnings, name)
	}
}

func historyOn(wwid string) []v1alpha1.DiskRole {
	return []v1alpha1.DiskRole{{Role: "history", DiskSelector: v1alpha1.DiskSelector{WWID: wwid}}}
}

// Req: T-22
func TestOnlyRolesGetTheAdviceForRoles(t *testing.T) {
	p := newConfigPlant(t)
	p.worker.Spec.DiskRoles = historyOn("naa.1")
	p.worker.Spec.ConfigPatches = inline(dataVolume)
	err := p.editWorker(t, func(spec *v1alpha1.TalosMachineSpec) { spec.DiskRoles = historyOn("naa.2") })
	expectMessage(t, err, true)
	assert.ErrorContains(t, err, v1alpha1.HowToMoveRole)

	err = p.patchMachine(t, p.worker, inline(strings.Replace(dataVolume, "!system_disk", "disk.rotational", 1)))
	assert.ErrorContains(t, err, "another name")
}
