package adoptiontest

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// Secret is part of each value in the patches that must stay secret.
const Secret = "s3cr3t"

const document = "apiVersion: v1alpha1\nkind: "

// patch is a patch as users write it for talosctl. NUMBER stands for the number of the machine.
type patch struct {
	// since and until are the minor versions of the contracts that it suits. 0 is no limit.
	since, until int
	controlPlane bool
	// everywhere is true if all machines of a cluster must agree on it.
	everywhere bool
	text       string
}

// RandomPatches chooses patches for a cluster with the contract v1.minor. The result returns those of one machine.
func RandomPatches(random *rand.Rand, minor int) func(number int, controlPlane bool) []string {
	chosen := slices.DeleteFunc(patches(), func(p patch) bool {
		tooNew := p.until != 0 && minor > p.until
		return minor < p.since || tooNew || random.IntN(2) == 0
	})
	random.Shuffle(len(chosen), func(i, j int) { chosen[i], chosen[j] = chosen[j], chosen[i] })
	// One machine may lack a patch.
	lacking := make([]int, len(chosen))
	for i := range lacking {
		lacking[i] = random.IntN(12)
	}
	return func(number int, controlPlane bool) []string {
		var texts []string
		for i, p := range chosen {
			if (controlPlane || !p.controlPlane) && (p.everywhere || lacking[i] != number) {
				texts = append(texts, strings.ReplaceAll(p.text, "NUMBER", strconv.Itoa(number)))
			}
		}
		return texts
	}
}

func patches() []patch {
	return append(documentPatches(), []patch{
		{until: 13, everywhere: true, text: `cluster: {network: {cni: {name: none}, podSubnets: [10.200.0.0/16], dnsDomain: plant.local}}`},
		{until: 13, everywhere: true, text: `cluster: {network: {serviceSubnets: [10.96.0.0/12, "fd00:96::/112"]}}`},
		{until: 13, text: `cluster: {discovery: {registries: {kubernetes: {disabled: false}}}}`},
		{text: `machine: {certSANs: [talos.example, 192.0.2.5]}`},
		{text: `machine: {sysctls: {vm.nr_hugepages: "1024"}, kernel: {modules: [{name: can}]}}`},
		{text: `machine: {env: {https_proxy: "http://user:s3cr3t@proxy.example:3128"}}`},
		{text: `machine: {files: [{path: /var/etc/plc.conf, op: create, permissions: 0o600, content: "  a\n\tb s3cr3t \n"}]}`},
		{until: 13, text: `machine: {kubelet: {extraArgs: {node-status-update-frequency: 4s}, nodeIP: {validSubnets: [192.0.2.0/24]}}}`},
		{until: 13, text: `machine: {kubelet: {extraConfig: {maxPods: 250, featureGates: {UserNamespacesSupport: true}}}}`},
		{until: 13, text: `machine: {kubelet: {defaultRuntimeSeccompProfileEnabled: false}}`},
		{until: 13, text: `machine: {nodeLabels: {topology.kubernetes.io/zone: hall-NUMBER, spare: "", critical: "true"}}`},
		{until: 13, text: `machine: {nodeLabels: {node-role.kubernetes.io/worker: ""}}`},
		{until: 13, text: `machine: {nodeTaints: {plant.example/line: "mixing:NoSchedule"}}`},
		{until: 13, text: `machine: {install: {diskSelector: {size: ">= 50GB"}}}`},
		{until: 13, text: `machine: {install: {wipe: true}}`},
		{until: 13, text: `machine: {install: {image: "registry.example/installer-NUMBER:v1.12.9"}}`},
		{until: 13, text: `machine: {features: {kubePrism: {$patch: delete}}}`},
		{text: `machine: {features: {diskQuotaSupport: false}}`},
		{until: 13, text: `machine: {systemDiskEncryption: ` +
			`{ephemeral: {provider: luks2, keys: [{slot: 0, static: {passphrase: s3cr3t-NUMBER}}]}}}`},

		{until: 13, controlPlane: true, text: `cluster: {allowSchedulingOnControlPlanes: true, proxy: {disabled: true}}`},
		{until: 14, controlPlane: true, text: `cluster: {etcd: {advertisedSubnets: [192.0.2.0/24], ` +
			`extraArgs: {election-timeout: "5000"}}}`},
		{until: 13, controlPlane: true, text: `cluster: {apiServer: {certSANs: [api.example], extraArgs: {oidc-client-id: s3cr3t}}}`},
		{until: 13, controlPlane: true, text: `cluster: {apiServer: {auditPolicy: ` +
			`{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: None}]}}}`},
		{until: 13, controlPlane: true, text: `cluster: {apiServer: {admissionControl: [{name: PodSecurity, ` +
			`configuration: {defaults: {enforce: privileged}, exemptions: {namespaces: [plant]}}}]}}`},
		{until: 13, controlPlane: true, text: `cluster: {scheduler: {image: "registry.example/kube-scheduler:v1.33.1"}}`},
		{controlPlane: true, text: `cluster: {inlineManifests: [{name: git, contents: "kind: Secret\nstringData:\n  a: s3cr3t\n---\n"}]}`},
		{controlPlane: true, text: `machine: {features: {kubernetesTalosAPIAccess: ` +
			`{enabled: true, allowedRoles: [os:reader], allowedKubernetesNamespaces: [backup]}}}`},
		{until: 13, controlPlane: true, since: 8, text: `machine: {nodeLabels: ` +
			`{node.kubernetes.io/exclude-from-external-load-balancers: {$patch: delete}}}`},

		{until: 11, text: `machine: {network: {hostname: node-NUMBER, nameservers: [192.0.2.53]}, time: {servers: [ntp.example]}}`},
		{until: 11, controlPlane: true, text: `machine: {network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 192.0.2.5}}]}}`},
		{until: 11, text: `machine: {network: {interfaces: [{interface: bond0, addresses: [198.51.100.NUMBER/24], ` +
			`bond: {mode: 802.3ad, interfaces: [eth1, eth2]}, vlans: [{vlanId: 7, dhcp: true}]}]}}`},
		{until: 11, text: `machine: {registries: {mirrors: {docker.io: {endpoints: ["https://registry.example"]}}, ` +
			`config: {registry.example: {auth: {username: plant, password: s3cr3t}}}}}`},

		{since: 12, text: document + "HostnameConfig\nauto: \"off\"\nhostname: node-NUMBER"},
		{since: 12, controlPlane: true, text: document + "Layer2VIPConfig\nname: 192.0.2.5\nlink: eth0"},
		{since: 12, text: document + "BondConfig\nname: bond0\nlinks: [eth1, eth2]\nbondMode: active-backup\n" +
			"addresses: [{address: 198.51.100.NUMBER/24}]"},
		{since: 12, text: document + "LinkConfig\nname: eth3\nmtu: 9000"},
		{since: 12, text: document + "LinkConfig\nname: eth4\naddresses: [{address: 203.0.113.NUMBER/24}]"},
		{since: 12, text: document + "LinkAliasConfig\nname: plc\n" +
			"selector: {match: 'mac(link.permanent_addr) == \"c4:00:ad:00:00:0NUMBER\"'}"},
		{since: 12, text: document + "RegistryMirrorConfig\nname: docker.io\nendpoints: [{url: \"https://registry.example\"}]"},
		{since: 12, text: document + "RegistryAuthConfig\nname: registry.example\nusername: plant\npassword: s3cr3t"},
		{since: 15, controlPlane: true, text: document + "EtcdMemberConfig\nadvertisedSubnets: [192.0.2.0/24]\n" +
			"extraArgs: {election-timeout: '5000'}"},
		{since: 15, text: document + "DiskSMARTConfig\n$patch: delete"},
		{since: 15, text: document + "WorkloadResourceConfig\n$patch: delete"},
		{since: 10, text: document + "UserVolumeConfig\nname: data\nprovisioning: {diskSelector: {match: '!system_disk'}, maxSize: 10GiB}"},
		{text: document + "NetworkRuleConfig\nname: kubelet\nportSelector: {ports: [10250], protocol: tcp}\n" +
			"ingress: [{subnet: 192.0.2.0/24}]"},
		{text: document + "ExtensionServiceConfig\nname: tailscale\nenvironment: [TS_AUTHKEY=s3cr3t-NUMBER]"},
	}...)
}

// documentPatches returns the patches in the documents of Talos 1.14.
func documentPatches() []patch {
	const remove = "\n$patch: delete"
	all := []patch{
		{everywhere: true, text: "KubeNetworkConfig\npodSubnets: [10.200.0.0/16]\ndnsDomain: plant.local"},
		{everywhere: true, text: "KubeNetworkConfig\nserviceSubnets: [10.96.0.0/12]\nnodeCIDRMaskSizeIPv4: 25"},
		{text: "DiscoveryServiceConfig\nname: default\nendpoint: https://discovery.example/"},
		{text: "SysctlConfig\nparams: {vm.swappiness: \"1\"}"},
		{text: "KernelModuleConfig\nname: can_raw"},
		{text: "EtcFileConfig\nname: plc.conf\nmode: 0o600\ncontents: s3cr3t"},
		{text: "KubeletConfig\nextraArgs: {node-status-update-frequency: 4s}"},
		{text: "KubeletConfig\nconfig: {maxPods: 250, featureGates: {UserNamespacesSupport: true}}"},
		{text: "KubeletConfig\ndefaultRuntimeSeccompProfileEnabled: false"},
		{text: "KubeNodeConfig\nnodeIP: {validSubnets: [192.0.2.0/24]}\nannotations: {plant.example/token: s3cr3t}"},
		{text: "KubeNodeConfig\nlabels: {topology.kubernetes.io/zone: hall-NUMBER, spare: \"\", node-role.kubernetes.io/worker: \"\"}"},
		{text: "KubeNodeConfig\ntaints: {plant.example/line: \"mixing:NoSchedule\"}"},
		{text: "UnattendedInstallConfig\nprovisioning: {diskSelector: {match: 'disk.serial == \"S-NUMBER\"'}}"},
		{text: "UnattendedInstallConfig\ninstaller: {image: \"registry.example/installer-NUMBER:v1.14.0\"}\n" +
			"provisioning: {diskSelector: {match: 'disk.dev_path == \"/dev/nvme0n1\"'}}"},
		{text: "KubePrismConfig" + remove},
		{text: "FilesystemTrimConfig" + remove},
		{text: "SecurityProfileConfig\nworkloadIsolation: false"},
		{text: "ResolverConfig\nnameservers: [{address: 192.0.2.53}]\nhostDNS: {forwardKubeDNSToHost: false}"},
		{text: "VolumeConfig\nname: EPHEMERAL\nencryption: {provider: luks2, keys: [{slot: 0, static: {passphrase: s3cr3t}}]}"},
		{text: "VolumeConfig\nname: STATE\nencryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}"},
		{text: "SideroLinkConfig\napiUrl: https://omni.example:8090?jointoken=s3cr3t"},

		{controlPlane: true, text: "KubeNodeConfig\ntaints: {node-role.kubernetes.io/control-plane: {$patch: delete}}"},
		{controlPlane: true, text: "KubeNodeConfig\nlabels: {node.kubernetes.io/exclude-from-external-load-balancers: {$patch: delete}}"},
		{controlPlane: true, text: "KubeFlannelCNIConfig" + remove},
		{controlPlane: true, text: "KubeProxyConfig\nenabled: false"},
		{controlPlane: true, text: "KubeAPIServerConfig\ncertExtraSANs: [api.example]\nextraArgs: {api-audiences: s3cr3t}"},
		{controlPlane: true, text: "KubeAuditPolicyConfig\n" +
			"configuration: {apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: None}]}"},
		{controlPlane: true, text: "KubeAdmissionControlConfig\nname: PodSecurity\n" +
			"configuration: {defaults: {enforce: privileged}, exemptions: {namespaces: [plant]}}"},
		{controlPlane: true, text: "KubeSchedulerConfig\nimage: registry.example/kube-scheduler:v1.33.1"},
		{controlPlane: true, text: "KubeInlineManifestConfig\nname: git\nmanifest: \"kind: Secret\\nstringData:\\n  a: s3cr3t\\n\""},
		{controlPlane: true, text: "VolumeConfig\nname: ETCD\nprovisioning: {minSize: 1GB, maxSize: 2GB}"},
	}
	for i := range all {
		all[i].since = 14
		all[i].text = document + all[i].text
	}
	return all
}
