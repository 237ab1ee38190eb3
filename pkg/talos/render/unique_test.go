package render

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: T-11
func TestDuplicateFindsNonUniqueValues(t *testing.T) {
	network := func(hostname string, addresses ...string) v1alpha1.TalosMachineSpec {
		return v1alpha1.TalosMachineSpec{Network: &v1alpha1.MachineNetwork{
			Hostname: hostname, Links: []v1alpha1.MachineLinkConfig{{PermanentMAC: "b4:45:06:aa:00:02", Addresses: addresses}},
		}}
	}
	patched := func(patch string) v1alpha1.TalosMachineSpec {
		return v1alpha1.TalosMachineSpec{ConfigPatches: []v1alpha1.ConfigPatch{{Inline: patch}}}
	}

	at := func(endpoint string, spec v1alpha1.TalosMachineSpec) v1alpha1.TalosMachineSpec {
		spec.Endpoint = endpoint
		return spec
	}
	legacy := func(link string) string { return "machine: {network: {interfaces: [" + link + "]}}" }
	const (
		virtual = "{apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 10.0.0.7, link: eth0}"
		anycast = "{apiVersion: v1alpha1, kind: DummyLinkConfig, name: any, addresses: [{address: 10.0.0.7/32}]}"

		hostnameDocument = "apiVersion: v1alpha1\nkind: HostnameConfig\nauto: off\nhostname: twin\n"
		linkDocument     = "apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\naddresses:\n  - address: 10.0.0.7/24\n"
		machineSection   = "machine:\n  network:\n    hostname: twin\n    interfaces:\n      - interface: eth1\n" +
			"        addresses: [10.0.0.7/24]\n---\napiVersion: v1alpha1\nkind: HostnameConfig\n$patch: delete\n"
	)
	for _, tc := range []struct {
		name       string
		one, other v1alpha1.TalosMachineSpec
		want       string // the field and the value that both have
	}{
		{"nothing", network("a", "10.0.0.1/24"), network("b", "10.0.0.2/24"), ""},
		{"host name", network("twin"), network("twin"), "spec.network.hostname twin"},
		{"host name in another domain", network("twin.a.example"), network("twin.b.example"), "spec.network.hostname twin"},
		{"host name of a machine that cannot be rendered", network("twin"), func() v1alpha1.TalosMachineSpec {
			spec := network("twin")
			spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine: {token: x}"}}
			return spec
		}(), "spec.network.hostname twin"},
		{"static address with another prefix", network("a", "10.0.0.7/24"), network("b", "10.0.0.7/16"),
			"spec.network.links[0].addresses[0] 10.0.0.7"},
		{"IPv6 address in another form", network("a", "2001:db8::7/64"), network("b", "2001:db8:0::7/64"),
			"spec.network.links[0].addresses[0] 2001:db8::7"},
		{"host name in a patch", patched(hostnameDocument), network("twin"), "spec.configPatches twin"},
		{"host name in the other machine's patch", network("twin"), patched(machineSection), "spec.network.hostname twin"},
		{"address in a patch", patched(linkDocument), patched(machineSection), "spec.configPatches 10.0.0.7"},
		{"endpoint of a machine with DHCP", network("a", "192.0.2.9/24"), v1alpha1.TalosMachineSpec{Endpoint: "192.0.2.9"},
			"spec.network.links[0].addresses[0] 192.0.2.9"},
		{"previous address of the other machine", network("a", "192.0.2.9/24"), func() v1alpha1.TalosMachineSpec {
			spec := network("b", "192.0.2.10/24")
			spec.Endpoint = "192.0.2.9"
			return spec
		}(), ""},
		{"shared virtual address", patched(virtual), patched(virtual), ""},
		{"shared anycast address", patched(anycast), patched(legacy("{interface: dummy0, dummy: true, addresses: [10.0.0.7/32]}")), ""},
		{"anycast address that a machine has", patched(anycast), network("b", "10.0.0.7/24"), "spec.configPatches 10.0.0.7"},
		{"virtual address that a machine has", patched(virtual), network("b", "10.0.0.7/24"), "spec.configPatches 10.0.0.7"},
		{"address that is virtual", network("a", "10.0.0.7/24"), patched(virtual), "spec.network.links[0].addresses[0] 10.0.0.7"},
		{"address of a VLAN", patched(legacy("{interface: eth0, vlans: [{vlanId: 7, addresses: [10.0.0.7/24]}]}")),
			network("b", "10.0.0.7/24"), "spec.configPatches 10.0.0.7"},
		{"address with a narrow prefix", at("10.0.0.1", network("a", "10.0.0.1/24", "10.0.0.7/32")), network("b", "10.0.0.7/24"),
			"spec.network.links[0].addresses[1] 10.0.0.7"},
		{"address of a machine behind a router", at("10.0.0.1", network("a", "10.0.0.1/24", "10.0.1.7/24")),
			at("10.0.1.7", network("b", "10.0.1.7/24")), "spec.network.links[0].addresses[1] 10.0.1.7"},
		{"endpoint of a machine with a static PLC port", patched(virtual), at("10.0.0.7", network("b", "192.168.0.1/24")),
			"spec.configPatches 10.0.0.7"},
		{"host name of the kubelet", patched("machine: {kubelet: {extraArgs: {hostname-override: twin}}}"), network("twin"),
			"spec.configPatches twin"},
		{"link-local address", network("a", "169.254.1.1/30", "fe80::1/64"), network("b", "169.254.1.1/30", "fe80::1/64"), ""},
		{"address in a field network", at("10.0.0.1", network("a", "10.0.0.1/24", "192.168.0.1/24")),
			at("10.0.0.2", network("b", "10.0.0.2/24", "192.168.0.1/24")), ""},
		{"same address in cluster and field network", at("10.0.0.1", network("a", "10.0.0.7/24", "192.168.0.1/24")),
			at("10.0.0.2", network("b", "10.0.0.7/24")), "spec.network.links[0].addresses[0] 10.0.0.7"},
		{"unrelated patch", patched("machine:\n  network: {nameservers: [192.0.2.1]}\n"), network("b"), ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			in := newInput(nil, nil)
			machine := func(name string, spec v1alpha1.TalosMachineSpec) *v1alpha1.TalosMachine {
				spec.ClusterRef.Name = in.Cluster.Name
				spec.Role = v1alpha1.RoleControlPlane
				spec.Install = &v1alpha1.MachineInstall{Disk: "/dev/sda"}
				return &v1alpha1.TalosMachine{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec}
			}
			other := machine("other", tc.other)
			in.Machine = machine("one", tc.one)
			in.Machines = []*v1alpha1.TalosMachine{in.Machine, other}
			summary, err := Preview(in)
			require.NoError(t, err)

			claim, who := Duplicate(summary.Claims, nil, in)
			assert.Nil(t, who, "%v is reported although the other machine is not approved", claim)
			other.Spec.Approved = new(true)
			have := ""
			if claim, who := Duplicate(summary.Claims, nil, in); who != nil {
				have = claim.FieldIn(&in.Machine.Spec) + " " + claim.Value
			}
			assert.Equal(t, tc.want, have)
		})
	}
}
