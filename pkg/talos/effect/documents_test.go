package effect

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// controlPlaneOf115 renders a control plane that runs Talos 1.15 in the format of a contract.
func controlPlaneOf115(t *testing.T, contract string, bundle *secrets.Bundle, patch string) []byte {
	t.Helper()
	cluster := &v1alpha1.TalosCluster{Spec: v1alpha1.TalosClusterSpec{
		ControlPlaneEndpoint: "https://192.0.2.1:6443", VersionContract: contract, KubernetesVersion: "v1.36.0",
		InstallImage: "r.example/installer:v1.15.0",
	}}
	cluster.Name = "plant"
	if patch != "" {
		cluster.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: patch}}
	}
	config, err := render.Render(render.Input{Bundle: bundle, Cluster: cluster, Machine: render.ExampleMachine(v1alpha1.RoleControlPlane)})
	require.NoError(t, err)
	return config
}

// Req: L-13
func TestEtcdKeepsItsCAInBothFormats(t *testing.T) {
	bundle := newBundle(t)
	other := *bundle
	other.Certs = new(*bundle.Certs)
	other.Certs.Etcd = newBundle(t).Certs.Etcd
	for _, contracts := range [][2]string{{"v1.14", "v1.14"}, {"v1.14", "v1.15"}, {"v1.15", "v1.15"}} {
		running := controlPlaneOf115(t, contracts[0], bundle, "")
		assert.Less(t, mustCompare(t, running, controlPlaneOf115(t, contracts[1], bundle, ""), true).Class, kinds.Refused, contracts)
		assert.Equal(t, kinds.Refused, mustCompare(t, running, controlPlaneOf115(t, contracts[1], &other, ""), true).Class, contracts)
	}
}

// Req: L-11, L-13
func TestClassesOfTalos115(t *testing.T) {
	const (
		next      = "\n---\n"
		oldFilter = "machine: {seccompProfiles: [{name: a.json, value: {defaultAction: SCMP_ACT_LOG}}]}"
	)
	newFilter := document("SeccompProfileConfig", "name: a.json, profile: {defaultAction: SCMP_ACT_LOG}")
	files := func(text string) string {
		return document("InlineDataVolumeConfig", "name: a, files: {a.conf: {contents: "+text+"}}")
	}
	directory := document("UserVolumeConfig", "name: a, volumeType: directory")
	memory := document("UserVolumeConfig", "name: a, volumeType: tmpfs, provisioning: {maxSize: 64MiB}")
	macvlan := document("MacVLANConfig", "name: a, parent: eth0, addresses: [{address: 10.3.0.1/24}]")
	vxlan := document("VXLANConfig", "name: a, id: 7, parent: eth0, local: 10.3.0.1")
	bundle := newBundle(t)
	for _, tc := range []struct {
		name, running, desired string
		want                   kinds.Class
	}{
		{"moved seccomp profile", oldFilter, newFilter, kinds.Live},
		{"changed inline file", files("a"), files("b"), kinds.Live},
		{"new volume in memory", "", memory, kinds.Live},
		{"volume moves into memory", directory, memory, kinds.Refused},
		{"storage pool", directory, directory + next + document("StoragePoolConfig", "name: a, volume: {name: a}"), kinds.Live},
		{"MACVLAN that turns off DHCP", "", macvlan, kinds.Refused},
		{"VXLAN that turns off DHCP", "", vxlan, kinds.Refused},
		{"MACVLAN beside DHCP", "", macvlan + next + document("DHCPv4Config", "name: eth0"), kinds.NeedsReboot},
		{"link filter", "", document("NetworkLinkIngressConfig", "name: eth1"), kinds.NeedsReboot},
		{"static endpoints", "", document("StaticEndpointsConfig", "addresses: [192.0.2.1]"), kinds.Live},
		{"memory of pods", "", document("WorkloadResourceConfig", "kubepods: {memory: {limit: 50%}}"), kinds.NeedsReboot},
		{"CPUs of Talos", "", document("CPUPartitionConfig", "system: {cpus: '0'}"), kinds.NeedsReboot},
		{"CPU frequency", "", document("CPUScalingConfig", "name: a, selector: {match: 'true'}, governor: performance"), kinds.Live},
		{"log of the name server", "", document("ResolverConfig", "hostDNS: {logLevel: warn}"), kinds.Live},
		{"SELinux", "", document("SecurityProfileConfig", "selinuxCategories: true"), kinds.NeedsReboot},
		{"Ctrl-Alt-Delete", "", document("SecurityProfileConfig", "ignoreCtrlAltDelete: true"), kinds.Live},
	} {
		t.Run(tc.name, func(t *testing.T) {
			running := controlPlaneOf115(t, "v1.15", bundle, tc.running)
			effect := mustCompare(t, running, controlPlaneOf115(t, "v1.15", bundle, tc.desired), true)
			assert.Equal(t, tc.want, effect.Class, effect.Changes)
			assert.NotEmpty(t, effect.Changes)
		})
	}
}
