package machineconfig

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/gen/xslices"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

const (
	anyDisk    = `provisioning: {diskSelector: {match: "!system_disk"}, minSize: 1GiB}`
	dataVolume = "{apiVersion: v1alpha1, kind: UserVolumeConfig, name: data, " + anyDisk + "}"
	noVolume   = "{apiVersion: v1alpha1, kind: UserVolumeConfig, name: data, $patch: delete}"
	// both has the names of the control plane and the worker.
	both = "twin.a.example, worker"
)

func document(kind, name, fields string) string {
	return fmt.Sprintf("{apiVersion: v1alpha1, kind: %s, name: %s, %s}", kind, name, fields)
}

// warnedMachines returns the machines that the warning about erased data names, or "" without that warning.
func (p *configPlant) warnedMachines(t *testing.T) string {
	t.Helper()
	found := xslices.Filter(p.warnings, func(text string) bool { return strings.Contains(text, "may erase data") })
	if len(found) == 0 {
		return ""
	}
	require.Len(t, found, 1)
	_, names, _ := strings.Cut(found[0], "Check the disks of ")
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
	// approveAgain writes the worker over a stored version that has no valid approval.
	approveAgain := func(void func(*v1alpha1.TalosMachine)) func(*testing.T, *configPlant) error {
		return receive(volume, func(t *testing.T, p *configPlant) error {
			approved := p.worker.DeepCopy()
			void(p.worker)
			return p.write(t, p.worker, approved)
		})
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
		"new cluster": {both, receive(volume, func(t *testing.T, p *configPlant) error { return p.write(t, nil, p.cluster) })},
		"machine patch": {"worker", func(t *testing.T, p *configPlant) error {
			return p.patchMachine(t, p.worker, slices.Concat(p.worker.Spec.ConfigPatches, volume))
		}},
		"machine patch from a Secret": {"worker", func(t *testing.T, p *configPlant) error {
			return p.patchMachine(t, p.worker, slices.Concat(p.worker.Spec.ConfigPatches, fromSecret("own", "volume")))
		}},
		"node label": {"worker", receive(forLine(volume), func(t *testing.T, p *configPlant) error {
			return p.editWorker(t, func(spec *v1alpha1.TalosMachineSpec) { spec.NodeLabels = map[string]string{"line": "a"} })
		})},
		"role of the machine": {"worker", receive(forRole(v1alpha1.RoleControlPlane), func(t *testing.T, p *configPlant) error {
			p.worker.Status.Configuration = nil
			return p.editWorker(t, func(spec *v1alpha1.TalosMachineSpec) { spec.Role = v1alpha1.RoleControlPlane })
		})},
		"approval": {"pending", receive(volume, func(t *testing.T, p *configPlant) error {
			return p.approve(t, func(*v1alpha1.TalosMachineSpec) {})
		})},
		"approval after a withdrawal": {"worker", approveAgain(func(m *v1alpha1.TalosMachine) { m.Spec.Approved = new(false) })},
		"renewal of a lapsed approval": {"worker", approveAgain(func(m *v1alpha1.TalosMachine) {
			m.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionApprovalLapsed, Status: metav1.ConditionTrue}}
		})},
		"second installation": {"worker", receive(volume, func(t *testing.T, p *configPlant) error {
			renewed := p.worker.DeepCopy()
			renewed.Status.Configuration = nil
			return p.write(t, p.worker, renewed)
		})},
		"new approved machine": {"worker", receive(volume, func(t *testing.T, p *configPlant) error { return p.write(t, nil, p.worker) })},
	}
}

// plantStates returns states in which admission cannot tell what the worker runs.
func plantStates() map[string]func(*configPlant) {
	return map[string]func(*configPlant){
		"drifted":       func(p *configPlant) { p.worker.Status.Drift = "0123" },
		"not installed": func(p *configPlant) { p.worker.Status.Configuration = nil },
		"wiped": func(p *configPlant) {
			p.worker.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionBackInMaintenance, Status: metav1.ConditionTrue}}
		},
		"refused change": func(p *configPlant) {
			p.worker.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionUpToDate, Reason: v1alpha1.ReasonChangeRefused}}
		},
		"paused":         func(p *configPlant) { p.cluster.Spec.Paused = true },
		"missing Secret": func(p *configPlant) { p.cluster.Spec.ConfigPatches = fromSecret("absent", "good") },
	}
}

// Req: T-22
func TestEachWriteThatAddsAVolumeWarns(t *testing.T) {
	for name, write := range volumeWrites() {
		p := newConfigPlant(t)
		require.NoError(t, write.run(t, p), name)
		assert.Equal(t, write.machines, p.warnedMachines(t), name)
	}
}

// Req: T-22
func TestVolumeWarnsInEachState(t *testing.T) {
	writes := volumeWrites()
	states := plantStates()
	names := slices.Sorted(maps.Keys(writes))
	random := rand.New(rand.NewPCG(1, 2))
	for _, state := range slices.Sorted(maps.Keys(states)) {
		for _, i := range random.Perm(len(names))[:testkit.Cases(2, len(names))] {
			p := newConfigPlant(t)
			states[state](p)
			write := writes[names[i]]
			if state == "not installed" && names[i] == "second installation" {
				continue // That write would change nothing.
			}
			require.NoError(t, write.run(t, p), "%s: %s", state, names[i])
			assert.Equal(t, write.machines, p.warnedMachines(t), "%s: %s", state, names[i])
		}
	}
}

// The machine gets the volume when someone repairs the Secret, which admission does not see.
//
// Req: T-22
func TestVolumeWarnsWhileRenderingFails(t *testing.T) {
	p := newConfigPlant(t)
	p.worker.Spec.ConfigPatches = fromSecret("own", "bad")
	require.NoError(t, p.patchCluster(t, inline(dataVolume)))
	assert.Equal(t, both, p.warnedMachines(t))
	golden.Record(t, strings.Join(p.warnings, "\n"))

	p.warnings = nil
	p.cluster.Spec.ConfigPatches = inline(dataVolume)
	require.NoError(t, p.patchCluster(t, inline(dataVolume, "machine: {env: {A: b}}")))
	assert.Empty(t, p.warnedMachines(t))
}

// Req: T-22
func TestOnlySettingsThatFormatWarn(t *testing.T) {
	const (
		anyVolume  = `provisioning: {volumeSelector: {match: disk.rotational}}`
		hardDisk   = "provisioning: {diskSelector: {match: disk.rotational}}"
		encryption = "encryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}"
		oldDisk    = "machine: {disks: [{device: /dev/sdb, partitions: [{mountpoint: /var/mnt/a}]}]}"
	)
	data := func(fields string) []string {
		return []string{dataVolume, document("UserVolumeConfig", "data", fields)}
	}
	user := func(name, fields string) []string { return []string{document("UserVolumeConfig", name, fields)} }
	for name, test := range map[string]struct {
		before, after []string
		warns         bool
	}{
		"whole disk":       {after: user("data", "volumeType: disk, "+hardDisk), warns: true},
		"raw volume":       {after: []string{document("RawVolumeConfig", "raw", anyDisk)}, warns: true},
		"swap":             {after: []string{document("SwapVolumeConfig", "swap", anyDisk)}, warns: true},
		"moved EPHEMERAL":  {after: []string{document("VolumeConfig", "EPHEMERAL", anyDisk)}, warns: true},
		"image cache":      {after: []string{document("VolumeConfig", "IMAGECACHE", anyDisk)}, warns: true},
		"RAID":             {after: []string{document("RAIDArrayConfig", "mirror", "level: raid1, "+anyVolume)}, warns: true},
		"LVM":              {after: []string{document("LVMVolumeGroupConfig", "pool", anyVolume)}, warns: true},
		"machine.disks":    {after: []string{oldDisk}, warns: true},
		"second volume":    {before: user("data", anyDisk), after: append(user("data", anyDisk), user("more", anyDisk)...), warns: true},
		"another name":     {before: user("data", anyDisk), after: user("more", anyDisk), warns: true},
		"another selector": {before: user("data", anyDisk), after: data(hardDisk), warns: true},
		"smaller minSize":  {before: user("data", anyDisk), after: data("provisioning: {minSize: 200MiB}"), warns: true},
		"former directory": {before: user("data", "volumeType: directory"), after: user("data", anyDisk), warns: true},

		"directory":         {after: user("data", "volumeType: directory")},
		"trim and scrub":    {before: user("data", anyDisk), after: data("trim: {enabled: true}, scrub: {enabled: true}")},
		"removal":           {before: []string{dataVolume, oldDisk}},
		"deletion":          {before: user("data", anyDisk), after: []string{dataVolume, noVolume}},
		"other spelling":    {before: user("data", anyDisk), after: []string{"# The same.\n" + strings.ReplaceAll(dataVolume, `"`, "'")}},
		"another setting":   {before: []string{dataVolume, oldDisk}, after: []string{"machine: {env: {A: b}}", oldDisk, dataVolume}},
		"encrypted role":    {after: user("history", encryption)},
		"encrypted system":  {after: []string{document("VolumeConfig", "EPHEMERAL", encryption)}},
		"smaller EPHEMERAL": {after: []string{document("VolumeConfig", "EPHEMERAL", "provisioning: {maxSize: 10GiB}")}},
		"existing volume": {
			after: []string{document("ExistingVolumeConfig", "old", "discovery: {volumeSelector: {match: disk.rotational}}")},
		},
	} {
		p := newUpgradedPlant(t)
		raise(&p.cluster.Spec)
		p.worker.Status.Configuration = nil // A machine that has run refuses some of these changes.
		p.worker.Spec.ConfigPatches = inline(test.before...)
		require.NoError(t, p.editWorker(t, func(spec *v1alpha1.TalosMachineSpec) {
			spec.ConfigPatches = inline(test.after...)
			spec.DiskRoles = historyOn("naa.1") // A role has its own warning.
		}), name)
		assert.Equal(t, test.warns, p.warnedMachines(t) != "", name)
	}
}

// Req: T-22
func TestWritesWithoutNewVolumeDoNotWarn(t *testing.T) {
	p := newUpgradedPlant(t)
	p.cluster.Spec.ConfigPatches = inline(dataVolume,
		"machine: {systemDiskEncryption: {state: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}}}")
	require.NoError(t, p.editCluster(t, raise))
	require.NoError(t, p.write(t, p.cluster, p.cluster))
	require.NoError(t, p.patchMachine(t, p.pending, inline(document("UserVolumeConfig", "more", anyDisk))))
	require.Error(t, p.patchCluster(t, inline(document("UserVolumeConfig", "more", anyDisk))), "the encryption cannot be removed")
	assert.Empty(t, p.warnedMachines(t))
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
