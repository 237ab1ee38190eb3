package effect

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

var roles = []v1alpha1.MachineRole{v1alpha1.RoleControlPlane, v1alpha1.RoleWorker}

func deleted(kind string) string { return document(kind, "$patch: delete") }

// spellings is one change in both formats.
type spellings struct {
	old, new string
	want     kinds.Class
}

func changesInBothFormats() []spellings {
	kubelet := func(oldFields, newFields string, want kinds.Class) spellings {
		return spellings{"machine: {kubelet: {" + oldFields + "}}", document("KubeletConfig", newFields), want}
	}
	apiServer := func(fields string, want kinds.Class) spellings {
		return spellings{"cluster: {apiServer: {" + fields + "}}", document("KubeAPIServerConfig", fields), want}
	}
	sysctl := func(key string, want kinds.Class) spellings {
		params := fmt.Sprintf("{%q: '1'}", key)
		return spellings{"machine: {sysctls: " + params + "}", document("SysctlConfig", "params: "+params), want}
	}
	sysfs := func(key string, want kinds.Class) spellings {
		params := fmt.Sprintf("{%q: '1'}", key)
		return spellings{"machine: {sysfs: " + params + "}", document("SysfsConfig", "params: "+params), want}
	}
	const encryption = "{provider: luks2, keys: [{slot: 0, nodeID: {}}]}"
	return []spellings{
		sysfs("devices.system.cpu.cpu0.cpufreq.scaling_governor", kinds.Live),
		sysfs("kernel/mm/transparent_hugepage/enabled", kinds.Live),
		sysfs("class.net.eth1.flags", kinds.NeedsReboot),
		sysfs("bus.usb.drivers.usb.unbind", kinds.NeedsReboot),
		sysfs("fs/cgroup/kubepods/cgroup.kill", kinds.NeedsReboot),
		sysfs("block/sda/queue/../device/delete", kinds.NeedsReboot),
		sysctl("vm.swappiness", kinds.Live),
		sysctl("net.ipv4.ip_forward", kinds.NeedsReboot),
		sysctl("net/ipv4/conf/eth0.7/forwarding", kinds.NeedsReboot),
		sysctl("/net/ipv4/ip_forward", kinds.NeedsReboot),
		sysctl("vm[]/../net/ipv4/ip_forward", kinds.NeedsReboot),
		kubelet("extraConfig: {serverTLSBootstrap: true}", "config: {serverTLSBootstrap: true}", kinds.Live),
		kubelet("extraConfig: {maxPods: 5}", "config: {maxPods: 5}", kinds.NeedsReboot),
		kubelet("extraConfig: {clusterDomain: a}", "config: {clusterDomain: a}", kinds.Refused),
		kubelet("extraArgs: {hostname_override: a}", "extraArgs: {hostname_override: a}", kinds.Refused),
		apiServer("extraArgs: {v: '2'}", kinds.RestartsControlPlane),
		apiServer("extraArgs: {secure-port: '443'}", kinds.Refused),
		{"machine: {kubelet: {registerWithFQDN: true}}", document("KubeNodeConfig", "registerWithFQDN: true"), kinds.Refused},
		{"machine: {kubelet: {skipNodeRegistration: true}}", document("KubeNodeConfig", "skipNodeRegistration: true"), kinds.Refused},
		{"machine: {nodeLabels: {a: b}}", document("KubeNodeConfig", "labels: {a: b}"), kinds.Live},
		{"machine: {nodeTaints: {a: 'b:NoExecute'}}", document("KubeNodeConfig", "taints: {a: 'b:NoExecute'}"), kinds.NeedsReboot},
		{"machine: {kernel: {modules: [{name: can}]}}", document("KernelModuleConfig", "name: can"), kinds.Live},
		{
			"machine: {kernel: {modules: [{name: can, parameters: [a=1]}]}}",
			document("KernelModuleConfig", "name: can, parameters: [a=1]"), kinds.NeedsReboot,
		},
		{"machine: {features: {kubePrism: {port: 7446}}}", document("KubePrismConfig", "port: 7446"), kinds.Refused},
		{"machine: {features: {kubePrism: {enabled: false}}}", deleted("KubePrismConfig"), kinds.Refused},
		{"cluster: {controlPlane: {localAPIServerPort: 443}}", document("KubeAPIServerConfig", "apiPort: 443"), kinds.Refused},
		{
			"cluster: {controlPlane: {localAPIServerPort: 6443}}", document("KubeAPIServerConfig", "apiPort: 6443"),
			kinds.RestartsControlPlane,
		},
		{"cluster: {network: {dnsDomain: a.local}}", document("KubeNetworkConfig", "dnsDomain: a.local"), kinds.Refused},
		{"cluster: {network: {podSubnets: [10.2.0.0/16]}}", document("KubeNetworkConfig", "podSubnets: [10.2.0.0/16]"), kinds.Refused},
		{"cluster: {network: {cni: {name: none}}}", deleted("KubeFlannelCNIConfig"), kinds.NeedsReboot},
		{"cluster: {proxy: {disabled: true}}", document("KubeProxyConfig", "enabled: false"), kinds.Live},
		{"cluster: {clusterName: other}", document("KubeClusterConfig", "clusterName: other"), kinds.RestartsControlPlane},
		{
			"machine: {systemDiskEncryption: {state: " + encryption + "}}",
			document("VolumeConfig", "name: STATE, encryption: "+encryption), kinds.Refused,
		},
		{"machine: {network: {hostname: a}}\n---\n" + deleted("HostnameConfig"), hostname("a"), kinds.Refused},
	}
}

// Req: L-11, L-13
//
//test:extended
func TestClassDoesNotDependOnTheFormat(t *testing.T) {
	bundle := newBundle(t)
	machine := render.ExampleMachine(v1alpha1.RoleControlPlane)
	plainOld, plainNew := renderIn(t, "v1.13", bundle, machine), renderIn(t, "v1.14", bundle, machine)
	for _, tc := range changesInBothFormats() {
		changedOld, changedNew := renderIn(t, "v1.13", bundle, machine, tc.old), renderIn(t, "v1.14", bundle, machine, tc.new)
		check := func(what string, want kinds.Class, running, desired []byte) {
			effect := mustCompare(t, running, desired, true)
			assert.Equal(t, want, effect.Class, "%s, %s: %v", tc.new, what, effect.Changes[:min(len(effect.Changes), 2)])
		}
		check("old format", tc.want, plainOld, changedOld)
		check("new format", tc.want, plainNew, changedNew)
		check("only the contract changes", kinds.NeedsReboot, changedOld, changedNew)
		check("the contract changes too", max(tc.want, kinds.NeedsReboot), plainOld, changedNew)
	}
}

// Req: L-13
func TestNewContractKeepsTheInstallDisk(t *testing.T) {
	bundle := newBundle(t)
	installs := []v1alpha1.MachineInstall{
		{Disk: "/dev/sda"}, {Disk: "/dev/disk/by-id/nvme-a"},
		{DiskSelector: &v1alpha1.DiskSelector{Capacity: ">= 100GB", Serial: "S*", Type: "ssd"}},
		{DiskSelector: &v1alpha1.DiskSelector{WWID: "a"}},
	}
	for _, role := range roles {
		var old, raised [][]byte
		for _, install := range installs {
			machine := &v1alpha1.TalosMachine{Spec: v1alpha1.TalosMachineSpec{Role: role, Install: &install}}
			old = append(old, renderIn(t, "v1.13", bundle, machine))
			raised = append(raised, renderIn(t, "v1.14", bundle, machine))
		}
		for i := range installs {
			effect := mustCompare(t, old[i], raised[i], role == v1alpha1.RoleControlPlane)
			assert.Equal(t, kinds.NeedsReboot, effect.Class, "%s %d: %v", role, i, effect.Changes[0])
			assert.Equal(t, kinds.Refused, mustCompare(t, old[i], raised[(i+1)%len(installs)], true).Class)
		}
	}
}

// Req: L-13
func TestNewContractHidesNoNewKey(t *testing.T) {
	bundle, other := newBundle(t), newBundle(t)
	for name, tc := range map[string]struct {
		onWorkers bool
		change    func(*secrets.Bundle)
	}{
		"CA":               {true, func(b *secrets.Bundle) { b.Certs.K8s = other.Certs.K8s }},
		"cluster ID":       {true, func(b *secrets.Bundle) { b.Cluster.ID = other.Cluster.ID }},
		"cluster secret":   {true, func(b *secrets.Bundle) { b.Cluster.Secret = other.Cluster.Secret }},
		"aggregator CA":    {false, func(b *secrets.Bundle) { b.Certs.K8sAggregator = other.Certs.K8sAggregator }},
		"service accounts": {false, func(b *secrets.Bundle) { b.Certs.K8sServiceAccount = other.Certs.K8sServiceAccount }},
		"encryption":       {false, func(b *secrets.Bundle) { b.Secrets.SecretboxEncryptionSecret = other.Cluster.Secret }},
	} {
		changed := *bundle
		changed.Certs, changed.Cluster, changed.Secrets = new(*bundle.Certs), new(*bundle.Cluster), new(*bundle.Secrets)
		tc.change(&changed)
		for _, role := range roles {
			machine := render.ExampleMachine(role)
			desired := renderIn(t, "v1.14", &changed, machine)
			for _, contract := range []string{"v1.13", "v1.14"} {
				effect := mustCompare(t, renderIn(t, contract, bundle, machine), desired, true)
				hasKey := tc.onWorkers || role == v1alpha1.RoleControlPlane
				assert.Equal(t, hasKey, effect.Class == kinds.Refused, "%s %s %s", name, role, contract)
			}
		}
	}
}

// Req: L-13
func TestNewContractKeepsEachCipher(t *testing.T) {
	machine := render.ExampleMachine(v1alpha1.RoleControlPlane)
	// Admission compares previews, whose secrets have characters that JSON escapes.
	bundle := newBundle(t)
	bundle.Secrets.SecretboxEncryptionSecret = "<a&b>"
	raised := renderIn(t, "v1.14", bundle, machine)
	old := renderIn(t, "v1.13", bundle, machine)
	assert.Equal(t, kinds.NeedsReboot, mustCompare(t, old, raised, true).Class)

	withAESCBC := bytes.Replace(old, []byte("secretboxEncryptionSecret"), []byte("aescbcEncryptionSecret"), 1)
	effect := mustCompare(t, withAESCBC, raised, true)
	assert.Equal(t, kinds.Refused, effect.Class)
	assert.Equal(t, "KubeEtcdEncryptionConfig", effect.Changes[0].Path)
}

// Req: L-11, L-13
func TestClassesOfNewDocuments(t *testing.T) {
	raid := func(fields string) string {
		return document("RAIDArrayConfig", "name: a, level: raid1, provisioning: {volumeSelector: {match: 'disk.size > 0u'}}"+fields)
	}
	file := func(text string) string {
		return document("EtcFileConfig", "name: a.conf, mode: 0o644, contents: "+text)
	}
	etcd := document("VolumeConfig", "name: ETCD, provisioning: {minSize: 1GB, maxSize: 2GB}")
	veth := document("VethConfig", "name: a, addresses: [{address: 10.3.0.1/30}], peer: {name: b}")
	bgp := document("BGPInstanceConfig", "name: a, localASN: 65001, neighbors: [{address: 10.3.0.2, peerASN: 65002}]")
	const next = "\n---\n"
	bundle := newBundle(t)
	machine := render.ExampleMachine(v1alpha1.RoleControlPlane)
	for _, tc := range []struct {
		name, running, desired string
		want                   kinds.Class
	}{
		{"containerd", "", document("CRICustomizationConfig", "name: a, content: '[metrics]'"), kinds.NeedsReboot},
		{"isolation", "", document("SecurityProfileConfig", "workloadIsolation: false"), kinds.NeedsReboot},
		{"container", "", document("ContainerConfig", "name: a, image: r.example/a"), kinds.Live},
		{"new file", "", file("a"), kinds.Live},
		{"changed file", file("a"), file("b"), kinds.NeedsReboot},
		{"new array", "", raid(""), kinds.NeedsReboot},
		{"format of an array", raid(""), raid(", metadata: '1.2'"), kinds.Refused},
		{"new partition for etcd", "", etcd, kinds.Refused},
		{"removed partition for etcd", etcd, "", kinds.Refused},
		{"trim", "", document("VolumeConfig", "name: EPHEMERAL, trim: {enabled: false}"), kinds.Live},
		{"pair that turns off DHCP", "", veth, kinds.Refused},
		{"routes from BGP", "", veth + next + bgp, kinds.NeedsReboot},
		{"lost routes from BGP", veth + next + bgp, veth, kinds.Refused},
		{"host DNS", "", document("ResolverConfig", "hostDNS: {resolveMemberNames: true}"), kinds.NeedsReboot},
		{"no networks", "", deleted("KubeNetworkConfig") + next + deleted("KubeFlannelCNIConfig"), kinds.Refused},
		{
			"order of authorizers", "",
			document("KubeAuthorizerConfig", "name: node, $patch: delete") + next +
				document("KubeAuthorizerConfig", "name: node, type: Node"),
			kinds.RestartsControlPlane,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			running, desired := renderIn(t, "v1.14", bundle, machine, tc.running), renderIn(t, "v1.14", bundle, machine, tc.desired)
			effect := mustCompare(t, running, desired, true)
			assert.Equal(t, tc.want, effect.Class, effect.Changes)
			assert.NotEmpty(t, effect.Changes)
		})
	}
}

// Req: L-13
func TestEachConditionIsEvaluated(t *testing.T) {
	config := configOf(t, newBundle(t), v1alpha1.RoleWorker)
	c, err := compare(config, config)
	require.NoError(t, err)
	// A condition is either a fact, or holds evaluates it without the facts.
	facts := c.facts
	for _, entry := range kinds.Entries() {
		for _, row := range append(slices.Clone(entry.Except), kinds.Row{Rules: entry.Rules}) {
			for _, rule := range row.Rules {
				_, isFact := facts[rule.When]
				c.facts = nil
				without := c.holds(rule.When, kinds.Field{})
				c.facts = map[kinds.Condition]bool{rule.When: true}
				assert.Equal(t, isFact, without != c.holds(rule.When, kinds.Field{}), "evaluate %q in conditions.go", rule.When)
			}
		}
	}
}

// Req: L-13
func TestContractOf115NeedsAReboot(t *testing.T) {
	bundle := newBundle(t)
	for _, role := range roles {
		machine := render.ExampleMachine(role)
		old := renderIn(t, "v1.14", bundle, machine)
		effect := mustCompare(t, old, renderIn(t, "v1.15", bundle, machine), role == v1alpha1.RoleControlPlane)
		assert.Equal(t, kinds.NeedsReboot, effect.Class, "%s: %v", role, effect.Changes)
	}
}
