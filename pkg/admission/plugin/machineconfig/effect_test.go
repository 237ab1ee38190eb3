package machineconfig

import (
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

func (p *configPlant) editWorker(t *testing.T, edit func(*v1alpha1.TalosMachineSpec)) error {
	changed := p.worker.DeepCopy()
	edit(&changed.Spec)
	return p.write(t, p.worker, changed)
}

func rename(spec *v1alpha1.TalosMachineSpec) {
	spec.Network = &v1alpha1.MachineNetwork{Hostname: "new"}
}

// Req: L-11
func TestRefusedChangeNamesItsField(t *testing.T) {
	for path, edit := range map[string]func(*v1alpha1.TalosMachineSpec){
		"spec.network.hostname": rename,
		"spec.role":             func(spec *v1alpha1.TalosMachineSpec) { spec.Role = v1alpha1.RoleControlPlane },
		"spec.install":          func(spec *v1alpha1.TalosMachineSpec) { spec.Install.Disk = "/dev/sdb" },
		"spec.network.links": func(spec *v1alpha1.TalosMachineSpec) {
			spec.Network = &v1alpha1.MachineNetwork{
				Links: []v1alpha1.MachineLinkConfig{{PermanentMAC: ownMAC, Addresses: []string{"198.51.100.1/24"}}},
			}
		},
	} {
		t.Run(path, func(t *testing.T) {
			err := newConfigPlant(t).editWorker(t, edit)
			expectMessage(t, err, true)
			assert.ErrorContains(t, err, path+": Invalid value")
		})
	}
}

// Req: L-11
func TestRefusedPatchIsOnlyForNewMachines(t *testing.T) {
	for path, patch := range map[string]string{
		"machine.kubelet.registerWithFQDN": "machine: {kubelet: {registerWithFQDN: true}}",
		"machine.systemDiskEncryption":     "machine: {systemDiskEncryption: {state: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}}}",
	} {
		p := newConfigPlant(t)
		patches := inline(patch)
		expect(t, p.patchCluster(t, patches), path)
		expect(t, p.patchMachine(t, p.worker, patches), path)
		expect(t, p.approve(t, func(spec *v1alpha1.TalosMachineSpec) { spec.ConfigPatches = patches }), "")

		p.cluster.Spec.ConfigPatches = forLine(patches)
		expect(t, p.editWorker(t, func(spec *v1alpha1.TalosMachineSpec) { spec.NodeLabels = map[string]string{"line": "a"} }), path)
	}
}

// Req: L-05, L-06, L-11
func TestWriteThatMayBeARepairIsAllowed(t *testing.T) {
	for name, prepare := range map[string]func(*v1alpha1.TalosMachine){
		"not configured yet": func(m *v1alpha1.TalosMachine) { m.Status.Configuration = nil },
		"wiped": func(m *v1alpha1.TalosMachine) {
			m.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionBackInMaintenance, Status: metav1.ConditionTrue}}
		},
		"renamed with talosctl": func(m *v1alpha1.TalosMachine) { m.Status.Drift = "0123" },
		"the controller refuses the stored spec": func(m *v1alpha1.TalosMachine) {
			m.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionUpToDate, Reason: v1alpha1.ReasonChangeRefused}}
		},
		"the name was in a lost Secret": func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = fromSecret("absent", "hostname") },
	} {
		p := newConfigPlant(t)
		prepare(p.worker)
		assert.NoError(t, p.editWorker(t, rename), name)
	}
}

// Req: T-22
func TestRoleCanBeCorrectedUntilItIsSent(t *testing.T) {
	for reason, status := range map[string]metav1.ConditionStatus{
		v1alpha1.ReasonRoleDiskNotFound: metav1.ConditionFalse,
		v1alpha1.ReasonWaitingForHealth: metav1.ConditionFalse,
		v1alpha1.ReasonUpToDate:         metav1.ConditionTrue,
	} {
		p := newConfigPlant(t)
		p.worker.Spec.DiskRoles = []v1alpha1.DiskRole{{Role: "history", DiskSelector: v1alpha1.DiskSelector{Type: v1alpha1.DiskTypeHDD}}}
		p.worker.Status.Conditions = []metav1.Condition{
			{Type: v1alpha1.ConditionUpToDate, Status: status, Reason: reason, ObservedGeneration: p.worker.Generation},
		}
		err := p.editWorker(t, func(spec *v1alpha1.TalosMachineSpec) { spec.DiskRoles[0].DiskSelector.WWID = "naa.1" })
		assert.Equal(t, status == metav1.ConditionTrue, err != nil, "%s: %v", reason, err)
	}
}

// Req: L-11
func TestChangeThatWaitsForAnUpgradeWarns(t *testing.T) {
	p := newConfigPlant(t)
	expect(t, p.editCluster(t, func(spec *v1alpha1.TalosClusterSpec) { spec.KubernetesVersion = "v1.36.0" }), "")
	assert.Empty(t, p.warnings)
	expect(t, p.patchMachine(t, p.control, inline("cluster: {proxy: {mode: ipvs}}")), "")
	if assert.Len(t, p.warnings, 1) {
		assert.Contains(t, p.warnings[0], "cluster.proxy.mode")
	}
}

// Req: L-09
func TestVirtualAddressMustBeFree(t *testing.T) {
	p := newConfigPlant(t)
	p.control.Spec.Endpoint = "192.0.2.7"
	p.worker.Spec.Endpoint = "192.0.2.8"
	for address, refused := range map[string]string{
		"192.0.2.7": "TalosMachine control has the same address", "192.0.2.8": "TalosMachine worker has the same address", "192.0.2.9": "",
	} {
		patches := inline("{apiVersion: v1alpha1, kind: Layer2VIPConfig, link: eth0, name: " + address + "}")
		patches[0].Role = v1alpha1.RoleControlPlane
		expect(t, p.patchCluster(t, patches), refused)
	}
}

// Req: T-18
func TestApprovalNeedsADiskThatTalosUses(t *testing.T) {
	for _, tc := range []struct {
		disk      string
		installed bool
		refused   string
	}{
		{"/dev/nvme0n1", false, ""},
		{"/dev/loop0", false, "Choose one of /dev/nvme0n1, /dev/sda"},
		{"/dev/sda", true, ""},
		{"/dev/nvme0n1", true, "already has Talos on /dev/sda"},
	} {
		p := newConfigPlant(t)
		p.pending.Status.Hardware.Disks = []v1alpha1.MachineDisk{{Path: "/dev/nvme0n1"}, {Path: "/dev/sda", System: tc.installed}}
		expect(t, p.approve(t, func(spec *v1alpha1.TalosMachineSpec) { spec.Install.Disk = tc.disk }), tc.refused)
	}
}

// With drift, admission cannot compare the configurations.
//
// Req: T-18
func TestInstalledMachineGetsNoUnknownDisk(t *testing.T) {
	p := newConfigPlant(t)
	p.worker.Status.Drift = "0123"
	p.worker.Status.Hardware = &v1alpha1.MachineHardware{Disks: []v1alpha1.MachineDisk{{Path: "/dev/nvme0n1"}}}
	expect(t, p.editWorker(t, func(spec *v1alpha1.TalosMachineSpec) { spec.Install.Disk = "/dev/nonexistent" }), "matches no disk")
}
