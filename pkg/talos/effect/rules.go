package effect

import (
	"slices"

	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// StoreVolume is the name of the user volume in which an installation by init keeps its objects.
const StoreVolume = "fieldplane"

// Rule gives paths a class.
type Rule struct {
	Class Class
	// Paths include all paths below them. A kind without a name stands for all its documents.
	Paths []string
	When  Condition
	// Reason, Fix and Delayed are those of Change.
	Reason  string
	Fix     string
	Delayed bool

	keepsAPIServer   bool
	changesManifests bool
}

// Rules returns the rules for Talos 1.13. The first rule that applies to a path decides. They follow what Talos's controllers and services
// do with each value.
func Rules() []Rule {
	return slices.Concat(identityRules(), diskRules(), networkRules(), controlPlaneRules(), kubeletRules(), manifestRules(), systemRules())
}

const (
	fixByReset      = "Undo the change, or erase the machine first"
	fixByNewCluster = "Undo the change, or create a new cluster"
	newNode         = "a new name is a new Node, which loses the pods and local volumes of the previous one"
	fixedNetworks   = "a running cluster cannot change its networks"
	breaksNextBoot  = "would not start the program at its next boot"
)

func identityRules() []Rule {
	hostname := []string{"HostnameConfig", "machine.network.hostname", "machine.features.stableHostname"}
	return []Rule{
		{Class: Refused, Paths: hostname, When: Condition{"the host name changes", changesHostname}, Reason: newNode, Fix: fixByReset},
		{Class: NeedsReboot, Paths: hostname, Reason: "Talos may use another host name for a moment"},
		{
			Class: Refused, Paths: []string{"DHCPv4Config.ignoreHostname", "DHCPv6Config.ignoreHostname"},
			When:   Condition{"the link already uses DHCP, and the machine has no static host name", changesHostnameFromDHCP},
			Reason: newNode, Fix: fixByReset,
		},
		{
			Class: Refused, Paths: below("machine.kubelet", "registerWithFQDN", "extraArgs.hostname-override"),
			Reason: newNode, Fix: fixByReset,
		},
		{
			Class: Refused, Paths: []string{"machine.type", "machine.kubelet.skipNodeRegistration"},
			Reason: "a machine cannot change its role in the cluster", Fix: fixByReset,
		},
		{
			Class: Refused,
			Paths: slices.Concat(
				below("machine", "ca", "token"),
				below("cluster", "id", "secret", "token", "ca", "aggregatorCA", "serviceAccount", "etcd.ca"),
				below("cluster", "aescbcEncryptionSecret", "secretboxEncryptionSecret"),
			),
			Reason: "with other keys, the machine would leave its cluster", Fix: "Put the keys that the machine has into the bundle",
		},
		{
			Class: Live, Paths: below("machine", "acceptedCAs", "certSANs", "features.kubernetesTalosAPIAccess"),
			Reason: "only the Talos API uses it",
		},
	}
}

func diskRules() []Rule {
	volumes := []string{"UserVolumeConfig", "RawVolumeConfig", "ExistingVolumeConfig", "ExternalVolumeConfig"}
	return []Rule{
		{
			Class: Refused, Paths: below("machine.install", "disk", "diskSelector"),
			Reason: "Talos stays on the disk on which it is installed", Fix: "Undo the change",
		},
		{
			Class:  Refused,
			Paths:  []string{"machine.systemDiskEncryption", "VolumeConfig/STATE.encryption", "VolumeConfig/EPHEMERAL.encryption"},
			Reason: "Talos encrypts only empty volumes, and does not boot if it cannot open one", Fix: fixByReset,
		},
		{
			Class: Refused, Paths: []string{"VolumeConfig/EPHEMERAL.provisioning"},
			Reason: "Talos does not move or shrink a volume that exists", Fix: fixByReset,
		},
		{
			Class: Refused, Paths: []string{"UserVolumeConfig/" + StoreVolume}, When: Condition{"the document is removed", removesDocument},
			Reason: "the server keeps its objects in this volume", Fix: "Keep the patch that has this document",
		},
		{
			Class: Refused,
			Paths: slices.Concat(
				below("UserVolumeConfig", "volumeType", "provisioning.diskSelector", "filesystem.type", "encryption.provider"),
				below("RawVolumeConfig", "provisioning.diskSelector", "encryption.provider"),
				below("SwapVolumeConfig", "provisioning.diskSelector", "encryption.provider"),
			),
			When:   Condition{"the document stays", keepsDocument},
			Reason: "Talos does not move or format a volume that exists", Fix: "Undo the change, and add a volume with another name",
		},
		{Class: Live, Paths: volumes, When: Condition{"the document is new", addsDocument}, Reason: "Talos creates the volume at once"},
		{
			Class: NeedsReboot, Paths: append(slices.Clone(volumes), "VolumeConfig", "SwapVolumeConfig", "machine.disks"),
			Reason: "pods may use the volume",
		},
		{
			Class: Live, Paths: below("machine.install", "image", "wipe", "bootloader"),
			Reason: "only an installation or an upgrade of Talos uses it",
		},
		{
			Class: Live, Paths: below("machine.install", "extraKernelArgs", "extensions", "legacyBIOSSupport", "grubUseUKICmdline"),
			Reason: "it takes effect with the next upgrade of Talos, not with a reboot", Delayed: true,
		},
	}
}

func networkRules() []Rule {
	links := append(render.LinkKinds(), "machine.network.interfaces", "DHCPv4Config", "DHCPv6Config", "Layer2VIPConfig", "HCloudVIPConfig")
	networks := below("cluster.network", "podSubnets", "serviceSubnets", "dnsDomain")
	return []Rule{
		{
			Class: Refused, Paths: networks, When: Condition{"it does more than add a subnet of the other IP family", movesClusterNetwork},
			Reason: fixedNetworks, Fix: fixByNewCluster,
		},
		{Class: NeedsReboot, Paths: networks, Reason: "pods get their addresses when they start"},
		{
			Class: Refused,
			Paths: []string{
				"cluster.apiServer.extraArgs.service-cluster-ip-range", "cluster.controllerManager.extraArgs.service-cluster-ip-range",
				"cluster.controllerManager.extraArgs.cluster-cidr",
				"machine.kubelet.extraArgs.cluster-domain", "machine.kubelet.extraConfig.clusterDomain",
			},
			Reason: fixedNetworks, Fix: fixByNewCluster,
		},
		{
			Class: Refused, Paths: links,
			When:   Condition{"the machine loses the address of the cluster's endpoint", removesEndpointAddress},
			Reason: "the cluster's endpoint has an address that the machine would lose",
			Fix:    "Keep the address, or change spec.controlPlaneEndpoint first",
		},
		{
			Class: Refused, Paths: links,
			When:   Condition{"no DHCP, gateway or address in the network of the cluster's endpoint remains", cutsOffMachine},
			Reason: "the machine could not reach its cluster, because a configured link turns off DHCP on all others",
			Fix:    "Also configure the link to the cluster",
		},
		{
			Class: NeedsReboot,
			Paths: slices.Concat(
				links,
				[]string{"LinkAliasConfig", "EthernetConfig", "BlackholeRouteConfig", "RoutingRuleConfig", "SideroLinkConfig"},
				[]string{"KubeSpanConfig", "KubeSpanEndpointsConfig", "machine.network.kubespan"},
				[]string{"machine.features.nodeAddressSortAlgorithm"},
				below("machine.sysctls.net", "ipv4.ip_forward", "ipv4.conf", "ipv6.conf", "bridge"),
			),
			Reason: "it can interrupt connections to devices and to the cluster",
		},
		{
			Class: NeedsReboot, Paths: []string{"NetworkDefaultActionConfig", "NetworkRuleConfig"},
			Reason: "the firewall can block connections to devices and to the cluster",
		},
		{
			Class: NeedsReboot, Paths: []string{"cluster.discovery"}, When: Condition{"KubeSpan is enabled", usesKubeSpan},
			Reason: "KubeSpan finds the other machines with it",
		},
		{Class: Live, Paths: []string{"cluster.discovery", "TCPProbeConfig"}, Reason: "only Talos's own view of the network changes"},
		{Class: NeedsReboot, Paths: []string{"machine.features.hostDNS"}, Reason: "running pods keep their name server"},
		{
			Class: Live,
			Paths: append(
				below("machine.network", "nameservers", "searchDomains", "disableSearchDomain", "extraHostEntries"),
				"ResolverConfig", "StaticHostConfig",
			),
			Reason: "Talos resolves names with it at once, and connections stay open",
		},
	}
}

func controlPlaneRules() []Rule {
	return []Rule{
		{
			Class: Refused, Paths: []string{"cluster.controlPlane.localAPIServerPort", "cluster.apiServer.extraArgs.secure-port"},
			Reason: "the clients of the API server keep its previous port", Fix: fixByNewCluster,
		},
		{
			Class: Refused, Paths: reservedFlags(), When: Condition{"the new configuration has the flag", setsValue},
			Reason: "Talos reserves this flag, and " + breaksNextBoot, Fix: "Remove the flag",
		},
		{
			Class: Refused, Paths: below("cluster", "apiServer.resources", "controllerManager.resources", "scheduler.resources"),
			When:   Condition{"the new value is not a quantity", setsInvalidQuantity},
			Reason: "Talos cannot read the quantity, and " + breaksNextBoot, Fix: "Use a value like 500m or 2Gi",
		},
		{
			Class: Refused, Paths: []string{"machine.features.kubePrism"}, When: Condition{"KubePrism is enabled", usesKubePrism},
			Reason: "kube-proxy and the network plugin keep the previous port of KubePrism", Fix: fixByNewCluster,
		},
		{
			Class:  NeedsReboot,
			Paths:  []string{"machine.features.kubePrism", "cluster.controlPlane.endpoint", "cluster.externalCloudProvider.enabled"},
			Reason: "the API server and the kubelet restart with it, and running pods keep their previous tokens and settings",
		},
		{
			Class: NeedsReboot, Paths: below("cluster.etcd", "image", "extraArgs", "subnet", "advertisedSubnets", "listenSubnets"),
			Reason: "etcd reads it only at its start, and the Talos API cannot restart etcd",
		},
		{Class: RestartsControlPlane, Paths: []string{"cluster.apiServer"}, Reason: "the API server restarts"},
		{
			Class: RestartsControlPlane, Paths: []string{"cluster.scheduler", "machine.controlPlane.scheduler"},
			Reason: "Talos restarts the API server with the scheduler",
		},
		{
			Class: RestartsControlPlane, Paths: []string{"cluster.controllerManager", "machine.controlPlane.controllerManager"},
			Reason: "only the controller manager restarts", keepsAPIServer: true,
		},
		{
			Class:  RestartsControlPlane,
			Paths:  []string{"cluster.clusterName", "cluster.acceptedCAs", "machine.time.disabled", "TimeSyncConfig.enabled"},
			Reason: "Talos issues new certificates, and restarts the API server, the scheduler and the controller manager",
		},
		{Class: Live, Paths: []string{"cluster.adminKubeconfig"}, Reason: "only new kubeconfigs use it"},
	}
}

// reservedFlags returns the flags with which Talos takes a configuration, but no longer renders the static pod. The previous pod stays
// ready, so the change would look healthy on each machine.
func reservedFlags() []string {
	return slices.Concat(
		below("cluster.apiServer.extraArgs",
			"authorization-config", "client-ca-file", "encryption-provider-config", "etcd-cafile", "etcd-certfile", "etcd-keyfile",
			"etcd-servers", "kubelet-client-certificate", "kubelet-client-key", "proxy-client-cert-file", "proxy-client-key-file",
			"requestheader-client-ca-file", "service-account-key-file", "service-account-signing-key-file", "tls-cert-file",
			"tls-private-key-file",
		),
		below("cluster.controllerManager.extraArgs",
			"authentication-kubeconfig", "authorization-kubeconfig", "cluster-signing-cert-file", "cluster-signing-key-file",
			"root-ca-file", "service-account-private-key-file",
		),
		below("cluster.scheduler.extraArgs", "authentication-kubeconfig", "authorization-kubeconfig", "config", "kubeconfig"),
	)
}

func kubeletRules() []Rule {
	return []Rule{
		{
			Class: Live,
			Paths: slices.Concat(
				below("machine.kubelet", "image", "extraMounts", "credentialProviderConfig"),
				below("machine.kubelet.extraArgs", "v", "node-labels", "register-with-taints", "rotate-server-certificates"),
				below("machine.kubelet.extraConfig",
					"registerWithTaints", "serverTLSBootstrap", "logging", "containerLogMaxSize", "containerLogMaxFiles",
					"imageGCHighThresholdPercent", "imageGCLowThresholdPercent", "imageMinimumGCAge", "imageMaximumGCAge",
					"serializeImagePulls", "maxParallelImagePulls", "shutdownGracePeriod", "shutdownGracePeriodCriticalPods",
				),
				below("cluster", "allowSchedulingOnControlPlanes", "allowSchedulingOnMasters"),
			),
			Reason: "the kubelet restarts, and its containers keep running",
		},
		{
			Class: NeedsReboot, Paths: []string{"machine.kubelet", "machine.sysctls.vm.nr_hugepages"},
			Reason: "the kubelet can end running pods because of it, or applies it only to new ones",
		},
		{
			Class: NeedsReboot, Paths: []string{"machine.nodeTaints"}, When: Condition{"the new effect is NoExecute", addsNoExecuteTaint},
			Reason: "Kubernetes evicts the pods of the Node",
		},
		{Class: Live, Paths: below("machine", "nodeLabels", "nodeAnnotations", "nodeTaints"), Reason: "Talos updates the Node at once"},
		{Class: Live, Paths: below("machine", "pods", "seccompProfiles"), Reason: "only the pods that use it change"},
	}
}

func manifestRules() []Rule {
	const delayed = "Talos creates new objects at once, but those that exist change only with the next upgrade of Kubernetes"
	return []Rule{
		{
			Class: NeedsReboot, Paths: below("cluster.network.cni", "name", "urls"), Delayed: true, changesManifests: true,
			Reason: "running pods keep their network plugin, and Talos neither removes nor updates its objects",
		},
		{
			Class: Live,
			Paths: below("cluster",
				"proxy", "coreDNS", "network.cni.flannel", "inlineManifests", "extraManifests", "extraManifestHeaders",
				"externalCloudProvider.manifests",
			),
			Reason: delayed, Delayed: true, changesManifests: true,
		},
	}
}

func systemRules() []Rule {
	return []Rule{
		{
			Class: Live, Paths: []string{"machine.sysctls", "machine.sysfs", "ZswapConfig", "WatchdogTimerConfig"},
			Reason: "the kernel takes it at once",
		},
		{
			Class: Live, Paths: []string{"machine.kernel"}, When: Condition{"it only adds modules without parameters", onlyAddsModules},
			Reason: "Talos loads the modules at once",
		},
		{Class: NeedsReboot, Paths: []string{"machine.kernel"}, Reason: "Talos never unloads a module"},
		{
			Class:  Live,
			Paths:  []string{"machine.registries.mirrors", "RegistryMirrorConfig", "RegistryTLSConfig", "ImageVerificationConfig"},
			Reason: "the next pull of an image uses it",
		},
		{
			Class:  NeedsReboot,
			Paths:  []string{"machine.registries.config", "RegistryAuthConfig", "TrustedRootsConfig", "machine.baseRuntimeSpecOverrides"},
			Reason: "containerd reads it only at its start",
		},
		{Class: Live, Paths: []string{"machine.time", "TimeSyncConfig"}, Reason: "Talos asks the new time servers at once"},
		{Class: Live, Paths: []string{"machine.logging", "KmsgLogConfig", "EventSinkConfig"}, Reason: "only the targets of logs change"},
		{
			Class: Live, Paths: []string{"ExtensionServiceConfig"}, When: Condition{"the document is new", addsDocument},
			Reason: "Talos starts the service of the extension",
		},
		{
			Class: NeedsReboot, Paths: []string{"ExtensionServiceConfig", "PCIDriverRebindConfig", "OOMConfig"},
			Reason: "it can take a service, a device or memory from running pods",
		},
		{
			Class: NeedsReboot,
			Paths: slices.Concat(
				[]string{"version", "debug", "persist", "EnvironmentConfig"},
				below("machine", "env", "files", "udev"),
				below("machine.features", "rbac", "apidCheckExtKeyUsage", "diskQuotaSupport", "imageCache"),
			),
			Reason: "Talos and its services read it only at their start",
		},
	}
}

// below returns the paths of fields of a section.
func below(section string, fields ...string) []string {
	paths := make([]string, len(fields))
	for i, field := range fields {
		paths[i] = section + "." + field
	}
	return paths
}
