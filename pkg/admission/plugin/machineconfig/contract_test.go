package machineconfig

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// newUpgradedPlant returns a plant with the format of Talos 1.13, whose machines run 1.14.
func newUpgradedPlant(t *testing.T) *configPlant {
	p := newConfigPlant(t)
	p.cluster.Spec.Upgrade.TalosVersion = "v1.14.1"
	for _, machine := range []*v1alpha1.TalosMachine{p.control, p.worker} {
		machine.Status.TalosVersion = "v1.14.1"
		machine.Spec.NodeLabels = map[string]string{"line": "a"}
		machine.Spec.NodeTaints = []v1alpha1.NodeTaint{{Key: "plant", Effect: v1alpha1.TaintNoSchedule}}
	}
	p.worker.Spec.Install = &v1alpha1.MachineInstall{DiskSelector: &v1alpha1.DiskSelector{Serial: "S1"}, Wipe: true}
	return p
}

func raise(spec *v1alpha1.TalosClusterSpec) { spec.VersionContract = "v1.14" }

// Req: L-13
func TestContractIsRaisedOnlyAfterAllMachines(t *testing.T) {
	expect(t, newUpgradedPlant(t).editCluster(t, raise), "")
	for refused, change := range map[string]func(*configPlant){
		"worker runs Talos v1.13.9": func(p *configPlant) { p.worker.Status.TalosVersion = "v1.13.9" },
		"worker runs Talos v1.13.2": func(p *configPlant) {
			p.worker.Status.TalosVersion = "v1.13.2"
			p.worker.Spec.Approved = new(false)
		},
		"twin.a.example has not reported": func(p *configPlant) { p.control.Status.TalosVersion = "" },
		"install the older Talos v1":      func(p *configPlant) { p.cluster.Spec.Upgrade.TalosVersion = "v1.13.9" },
	} {
		p := newUpgradedPlant(t)
		change(p)
		expect(t, p.editCluster(t, raise), refused)
	}
}

// Req: L-13
func TestRaisedContractNeedsRewrittenPatches(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/howto/upgrade.md")
	require.NoError(t, err)
	block := regexp.MustCompile("(?s)```yaml test=" + t.Name() + "\n(.*?)```").FindSubmatch(page)
	require.NotNil(t, block)
	var documented v1alpha1.TalosCluster
	require.NoError(t, yaml.UnmarshalStrict(block[1], &documented))

	p := newUpgradedPlant(t)
	p.cluster.Spec.ConfigPatches = inline("cluster: {allowSchedulingOnControlPlanes: true}")
	expect(t, p.editCluster(t, raise), "spec.configPatches[0]: conflict with the document KubeNodeConfig")
	expect(t, p.editCluster(t, func(spec *v1alpha1.TalosClusterSpec) {
		spec.VersionContract = documented.Spec.VersionContract
		spec.ConfigPatches = documented.Spec.ConfigPatches
	}), "")
}

// Req: L-13
func TestRaisedContractAcceptsDeletedDocuments(t *testing.T) {
	const mounts = "machine: {kubelet: {extraMounts: [{destination: /var/a}]}}"
	without := func(kind string) string { return "{apiVersion: v1alpha1, $patch: delete, kind: " + kind + "}" }
	for _, contract := range []string{"v1.11", "v1.13.9"} {
		p := newUpgradedPlant(t)
		p.cluster.Spec.VersionContract = contract
		p.cluster.Spec.ConfigPatches = inline(mounts, "machine: {features: {kubePrism: {enabled: false}}}",
			"cluster: {network: {cni: {name: none}}, discovery: {enabled: false}}")
		expect(t, p.editCluster(t, func(spec *v1alpha1.TalosClusterSpec) {
			raise(spec)
			spec.ConfigPatches = inline(without("KubeFlannelCNIConfig"), mounts, without("KubeletConfig"),
				without("KubePrismConfig"), without("DiscoveryServiceConfig, name: default"))
			spec.ConfigPatches[0].Role = v1alpha1.RoleControlPlane
		}), "")
	}
}

// Req: L-13
func TestRaisedContractKeepsTheNetworks(t *testing.T) {
	p := newUpgradedPlant(t)
	p.cluster.Spec.ConfigPatches = inline(subnets)
	p.control.Status.ClusterNetwork.ServiceSubnets = []string{"10.200.0.0/16"}
	for refused, patches := range map[string][]v1alpha1.ConfigPatch{
		"serviceSubnets must stay": nil,
		"":                         inline("{apiVersion: v1alpha1, kind: KubeNetworkConfig, serviceSubnets: [10.200.0.0/16]}"),
	} {
		expect(t, p.editCluster(t, func(spec *v1alpha1.TalosClusterSpec) {
			raise(spec)
			spec.ConfigPatches = patches
		}), refused)
	}
}

// No patch for the kubelet fits both formats, and one write changes only one object.
//
// Req: L-13
func TestPatchesOfMachinesFollowWhileClusterIsPaused(t *testing.T) {
	p := newUpgradedPlant(t)
	p.worker.Spec.ConfigPatches = inline("machine: {kubelet: {extraArgs: {v: '2'}}}")
	expect(t, p.editCluster(t, raise), "set spec.paused in the same edit")
	p.cluster.Spec.Paused = true
	expect(t, p.editCluster(t, raise), "")
	assert.Contains(t, strings.Join(p.warnings, "\n"), "TalosMachine worker gets nothing until you change its patches")

	raise(&p.cluster.Spec)
	expect(t, p.patchMachine(t, p.worker, inline("{apiVersion: v1alpha1, kind: KubeletConfig, extraArgs: {v: '2'}}")), "")
	expect(t, p.patchMachine(t, p.control, p.worker.Spec.ConfigPatches), "conflict with the document KubeletConfig")
}
