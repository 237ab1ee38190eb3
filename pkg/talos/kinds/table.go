package kinds

import "slices"

// table has an Entry for each kind of document in a Talos configuration. Rules is what a change does to a running machine, Mark is the
// warning for approvers, and Values is who may see the values. Since: 14 means that Talos 1.14 has introduced the kind. Except has the
// fields for which other decisions apply.
//
// The decisions follow what the controllers and services of Talos 1.13 to 1.15 do with each value. Where they differ, the higher class
// counts. Since 1.14, Talos never asks for a reboot, so only this table shows that a value needs one.
//
// docs/howto/add-a-talos-release.md explains how to edit it.
var table = slices.Concat(
	[]Entry{mainDocument}, keyKinds, diskKinds, networkKinds, controlPlaneKinds, nodeKinds, manifestKinds, containerKinds,
	virtualMachineKinds, systemKinds,
)

// StoreVolume is the name of the user volume in which an installation by init keeps its objects.
const StoreVolume = "fieldplane"

const (
	fixByReset      = "Undo the change, or erase the machine first"
	fixByNewCluster = "Undo the change, or create a new cluster"

	// whole is the field of an Alias that stands for the whole document.
	whole = ""
	// unusualKey matches a key of a kernel parameter with two separators in a row. With .., such a key can name any file.
	unusualKey = "params*."
)

// Rules that several kinds share.
var (
	// Moved is the rule for a value that stays the same, but moves between the main document and another one.
	Moved = reboot("the setting moves to another document, and Talos may restart what uses it")

	newNode     = refused("a new name is a new Node, which loses the pods and local volumes of the previous one", fixByReset)
	newRole     = refused("a machine cannot change its role in the cluster", fixByReset)
	newKeys     = refused("with other keys, the machine would leave its cluster", "Put the keys that the machine has into the bundle")
	newNetworks = refused("a running cluster cannot change its networks", fixByNewCluster)
	newPort     = refused("the clients of the API server keep its previous port", fixByNewCluster)
	newDisk     = refused("Talos stays on the disk on which it is installed", "Undo the change")
	losesStore  = refused("the server keeps its objects in this volume", "Keep the patch that has this document")
	newVolume   = refused("Talos does not move or format a volume that exists", "Undo the change, and add a volume with another name")
	locksVolume = refused("no key would open the volume",
		"Add the new key in another slot, reboot, and then remove the old key. "+
			"If the present key does not open it, remove the volume, reboot, and add it with the right key")
	newEndpoint   = reboot("the API server and the kubelet restart with it, and running pods keep their previous tokens and settings")
	readAtStart   = reboot("Talos and its services read it only at their start")
	interrupts    = reboot("it can interrupt connections to devices and to the cluster")
	firewall      = reboot("the firewall can block connections to devices and to the cluster")
	volumeInUse   = reboot("pods may use the volume")
	takesDisks    = reboot("Talos writes to the disks that match, and pods may use them")
	takesFromPods = reboot("it can take a service, a device or memory from running pods")
	kubeletChange = reboot("the kubelet can end running pods because of it, or applies it only to new ones")
	criChange     = reboot("containerd reads it only at its start, and running pods keep their previous settings")
	anyFile       = reboot("the key can name any file")
	needsTPM      = reboot("Talos locks the TPM after its boot").when(AddsTPMKey)
	certificates  = restart("Talos issues new certificates, and restarts the API server, the scheduler and the controller manager")
	apiServer     = restart("the API server restarts")
	talosAPI      = live("only the Talos API uses it")
	kubeletStays  = live("the kubelet restarts, and its containers keep running")
	ownPods       = live("only the pods that use it change")
	ownGuests     = live("only the virtual machines that use it change, and they are not pods")
	ownView       = live("only Talos's own view of the network changes")
	resolves      = live("Talos resolves names with it at once, and connections stay open")
	nextPull      = live("the next pull of an image uses it")
	kernel        = live("the kernel takes it at once")
	logTargets    = live("only the targets of logs change")
	background    = live("only the schedule of a background task changes")
	createsVolume = live("Talos creates the volume at once").when(AddsDocument).otherwise(volumeInUse)
	sameKeys      = newKeys.when(ChangesKeys).otherwise(Moved)

	controllerManager = Rules{{Class: RestartsControlPlane, Reason: "only the controller manager restarts", KeepsAPIServer: true}}
	manifests         = Rules{{
		Class: Live, Delayed: true, ChangesManifests: true,
		Reason: "Talos creates new objects at once, but those that exist change only with the next upgrade of Kubernetes",
	}}
	etcdChange = Rules{
		{Class: RestartsControlPlane, When: EtcdFollowsChanges, Reason: "etcd restarts", RestartsEtcd: true},
		{Class: NeedsReboot, Reason: "etcd reads it only at its start, and the Talos API cannot restart etcd"},
	}
	links = slices.Concat(
		refused("the cluster's endpoint has an address that the machine would lose",
			"Keep the address, or change spec.controlPlaneEndpoint first").when(RemovesEndpointAddress),
		refused("the machine could not reach its cluster, because a configured link turns off DHCP on all others",
			"Also configure the link to the cluster").when(CutsOffMachine),
		interrupts,
	)
)

// Rows that several kinds share.
var (
	imageField = Row{Fields: in("image"), Mark: Image, Values: Public}
	// Flags have the mark Access, because they can turn off authentication.
	flagFields     = Row{Fields: in("extraArgs", "env"), Mark: Access, Values: Free}
	hostPathFields = Row{Fields: in("extraVolumes"), Mark: Access, IsSet: true}
	quantityFields = Row{
		Fields: in("resources"),
		Rules:  refused("Talos would not start the program at its next boot", "Use a quantity like 500m or 2Gi").when(SetsInvalidQuantity),
	}
	passphraseField = Row{Fields: in("encryption.keys.static.passphrase"), Values: Secret}
	keyFields       = Row{Fields: in("encryption.keys"), Rules: locksVolume.when(LosesVolumeKeys).otherwise(needsTPM)}
	discardsField   = Row{Fields: in("encryption.allowDiscards"), Since: 14, Rules: volumeInUse}
	cleaningFields  = Row{Fields: in("trim", "scrub"), Since: 14, Rules: background}
	chunkFields     = Row{Fields: below("trim", "chunkSize", "chunkDelay", "minLength"), Since: 15}
	placeFields     = Row{Fields: in("provisioning.diskSelector", "encryption.provider"), Rules: newVolume.when(KeepsDocument)}
	addressField    = Row{Fields: in("addresses.address"), Claim: Address}
	scopeField      = Row{Fields: in("addresses.scope"), Since: 15}
	routeFields     = Row{Fields: in("addresses", "routes"), IsSet: true}
	anycastField    = Row{Fields: in("addresses.address"), Claim: AnycastAddress}
	virtualName     = Row{Fields: in("name"), Claim: VirtualAddress}
	dhcpNameField   = Row{Fields: in("ignoreHostname"), Rules: newNode.when(ChangesHostnameOfDHCP)}
	kubeconfigField = Row{Fields: in("kubeconfig"), Values: Secret}
	mapperSelector  = Row{Fields: in("*.match"), Containing: in(".device_mapper_"), Since: 15}
)

// mainDocument has the fields that no kind replaces. It has no decisions for all fields, so that each new field needs a row.
var mainDocument = Entry{Kind: Main, Formats: in("machine.disks.device", "machine.disks.partitions.size"), Except: []Row{
	{Fields: in("machine.type"), Rules: newRole, Mark: Access, Values: Public, DecidedBy: Role},
	{Fields: in("machine.token", "machine.ca.key", "cluster.token"), Values: Secret},
	{Fields: in("machine.token", "machine.ca", "cluster.token"), Rules: newKeys, Mark: Access, Values: Free, DecidedBy: Bundle},
	{Fields: in("machine.acceptedCAs"), Rules: talosAPI, Mark: Access, Values: Free, DecidedBy: Bundle},
	{Fields: in("machine.certSANs"), Rules: talosAPI, Mark: NoMark, Values: Public, IsSet: true},
	{Fields: in("cluster.adminKubeconfig"), Rules: live("only new kubeconfigs use it"), Mark: Access, Values: Public},
	{Fields: in("cluster.externalCloudProvider.enabled"), Rules: newEndpoint, Mark: NoMark, Values: Public},
	{Fields: in("cluster.externalCloudProvider.manifests"), Rules: manifests, Mark: Manifest, Values: Free},
	{Fields: in("machine.disks"), Rules: volumeInUse, Mark: Disk, Values: Public},
	{Fields: in("machine.files.content"), Values: Free},
	{Fields: in("machine.files"), Rules: readAtStart, Mark: File, Values: Public},
	{Fields: in("machine.logging"), Rules: logTargets, Mark: NoMark, Values: Free},
	{Fields: in("machine.features.nodeAddressSortAlgorithm"), Rules: interrupts, Mark: NoMark, Values: Public},
	{Fields: below("machine.features", "rbac", "apidCheckExtKeyUsage"), Rules: readAtStart, Mark: Access, Values: Public},
	{Fields: in("machine.features.trustdCheckExtKeyUsage"), Since: 15, Rules: talosAPI, Mark: Access, Values: Public},
	{Fields: in("version", "debug", "persist", "machine.features.diskQuotaSupport"), Rules: readAtStart, Mark: NoMark, Values: Public},
}}

var keyKinds = []Entry{
	{
		Kind: "DiscoveryIdentityConfig", Since: 14, Replaces: []Alias{{"cluster.id", "clusterID"}, {"cluster.secret", "clusterSecret"}},
		Rules: sameKeys, Mark: Access, Values: Free, DecidedBy: Bundle,
		Except: []Row{{Fields: in("clusterSecret"), Values: Secret}},
	},
	{
		Kind: "KubeAPIServerCAConfig", Since: 14, Replaces: []Alias{{"cluster.ca", "issuingCA"}, {"cluster.acceptedCAs", "acceptedCAs"}},
		Rules: sameKeys, Mark: Access, Values: Free, DecidedBy: Bundle,
		Except: []Row{
			{Fields: in("issuingCA.key"), Values: Secret},
			// This list can change keys too, because a worker has the cluster's CA only as its first item.
			{Fields: in("acceptedCAs"), Rules: newKeys.when(ChangesKeys).otherwise(certificates)},
		},
	},
	{
		Kind: "KubeAggregatorCAConfig", Since: 14, Replaces: []Alias{{"cluster.aggregatorCA", "issuingCA"}},
		Rules: sameKeys, Mark: Access, Values: Free, DecidedBy: Bundle,
		Except: []Row{{Fields: in("issuingCA.key"), Values: Secret}, {Fields: in("acceptedCAs"), Rules: certificates}},
	},
	{
		Kind: "KubeServiceAccountConfig", Since: 14, Replaces: []Alias{{"cluster.serviceAccount", "issuer.privateKey"}},
		Rules: sameKeys, Mark: Access, Values: Free,
		Except: []Row{
			{Fields: in("issuer.privateKey"), Values: Secret, DecidedBy: Bundle},
			{Fields: in("issuer.issuerURL", "accepted.issuers", "accepted.audiences"), Rules: newEndpoint, Values: Public},
			{Fields: in("accepted.publicKeys"), Rules: certificates, DecidedBy: Bundle},
		},
	},
	{
		Kind: "KubeEtcdEncryptionConfig", Since: 14,
		Replaces: []Alias{{"cluster.secretboxEncryptionSecret", "config.secret"}, {"cluster.aescbcEncryptionSecret", "config.secret"}},
		Rules:    sameKeys, Mark: Access, Values: Free, DecidedBy: Bundle,
		Except: []Row{{Fields: in("config*.secret"), Values: Secret}},
	},
	{
		Kind: "EtcdCAConfig", Since: 15, Replaces: []Alias{{"cluster.etcd.ca", "issuingCA"}},
		Rules: sameKeys, Mark: Access, Values: Free, DecidedBy: Bundle,
		Except: []Row{{Fields: in("issuingCA.key"), Values: Secret}, {Fields: in("acceptedCAs"), Rules: etcdChange}},
	},
}

var diskKinds = []Entry{
	{
		Kind: "UnattendedInstallConfig", Since: 14,
		Replaces: []Alias{
			{"machine.install", whole}, {"machine.install.image", "installer.image"}, {"machine.install.wipe", "provisioning.wipe"},
			{"machine.install.disk", "provisioning.diskSelector"}, {"machine.install.diskSelector", "provisioning.diskSelector"},
		},
		Rules: live("only an installation or an upgrade of Talos uses it"), Mark: NoMark, Values: Public,
		Except: []Row{
			{Fields: in("provisioning.diskSelector"), Rules: newDisk.when(ChangesInstallDisk).otherwise(Moved)},
			{Fields: in("provisioning"), Mark: Disk, DecidedBy: Install},
			mapperSelector,
			{Fields: in("installer", "extensions"), Mark: Image},
			{Fields: in("extraKernelArgs"), Mark: Access, Values: Free},
			{
				Fields: in("extraKernelArgs", "extensions", "legacyBIOSSupport", "grubUseUKICmdline"),
				Rules:  Rules{{Class: Live, Reason: "it takes effect with the next upgrade of Talos, not with a reboot", Delayed: true}},
			},
		},
	},
	{
		Kind: "VolumeConfig", Since: 8,
		Replaces: []Alias{
			{"machine.systemDiskEncryption.state", "/STATE.encryption"},
			{"machine.systemDiskEncryption.ephemeral", "/EPHEMERAL.encryption"},
		},
		Rules: volumeInUse, Mark: Disk, Values: Public, Formats: in("provisioning"),
		Except: []Row{
			passphraseField, discardsField, cleaningFields, chunkFields, mapperSelector,
			{Fields: in("filesystem", "mount.disableAccessTime"), Since: 14},
			{Names: in("ETCD", "CRI", "KUBELET", "LOG"), Since: 14},
			{
				Names: in("STATE", "EPHEMERAL", "ETCD", "CRI", "KUBELET", "LOG"), Fields: in("encryption"),
				Rules: refused("Talos encrypts only empty volumes, and does not boot if it cannot open one", fixByReset),
			},
			{
				Names: in("EPHEMERAL", "ETCD", "CRI", "KUBELET", "LOG"), Fields: in("provisioning"),
				Rules: refused("Talos does not move or shrink a volume that exists", fixByReset),
			},
			keyFields,
		},
	},
	{
		Kind: "UserVolumeConfig", Since: 10, Rules: createsVolume, Mark: Disk, Values: Public, Formats: in("provisioning", "volumeType"),
		Except: []Row{
			{Names: in(StoreVolume), Rules: losesStore.when(RemovesDocument)},
			passphraseField, keyFields, cleaningFields, chunkFields, placeFields, mapperSelector,
			{Fields: in("volumeType", "filesystem.type"), Rules: newVolume.when(KeepsDocument)},
			{Fields: in("encryption.allowDiscards", "filesystem.xfs"), Since: 14},
			{Fields: below("mount", "owner", "group", "mode"), Since: 15},
			{Fields: in("volumeType"), Containing: in("tmpfs"), Since: 15},
		},
	},
	{
		Kind: "RawVolumeConfig", Since: 11, Rules: createsVolume, Mark: Disk, Values: Public, Formats: in("provisioning"),
		Except: []Row{passphraseField, keyFields, placeFields, mapperSelector, {Fields: in("encryption.allowDiscards"), Since: 14}},
	},
	{
		Kind: "SwapVolumeConfig", Since: 11, Rules: volumeInUse, Mark: Disk, Values: Public, Formats: in("provisioning"),
		Except: []Row{passphraseField, keyFields, discardsField, placeFields, mapperSelector},
	},
	{
		Kind: "ExistingVolumeConfig", Since: 11, Rules: createsVolume, Mark: Disk, Values: Public,
		Except: []Row{
			cleaningFields, chunkFields, mapperSelector,
			{Fields: in("discovery.volumeSelector.match"), Containing: in("system_disk", "boot_disk"), Since: 15},
		},
	},
	{
		Kind: "ExternalVolumeConfig", Since: 13, Rules: createsVolume, Mark: Disk, Values: Public,
		Except: []Row{{Fields: in("mount.nfs"), Since: 15}},
	},
	{
		Kind: "InlineDataVolumeConfig", Since: 15, Rules: live("Talos replaces the files at once, and containers keep running"),
		Mark: File, Values: Free, SecretFlag: "secret",
	},
	{
		Kind: "RAIDArrayConfig", Since: 14, Rules: takesDisks, Mark: Disk, Values: Public, Formats: in("provisioning"),
		Except: []Row{{Fields: in("level", "metadata"), Rules: newVolume.when(KeepsDocument)}, mapperSelector},
	},
	{
		Kind: "LVMVolumeGroupConfig", Since: 14, Rules: takesDisks, Mark: Disk, Values: Public, Formats: in("provisioning"),
		Except: []Row{mapperSelector},
	},
	{
		Kind: "LVMLogicalVolumeConfig", Since: 14, Rules: createsVolume, Mark: Disk, Values: Public,
		Except: []Row{{Fields: in("type", "mirrors", "stripes", "provisioning.volumeGroup"), Rules: newVolume.when(KeepsDocument)}},
	},
	{
		Kind: "FilesystemTrimConfig", Since: 14, Rules: background, Mark: NoMark, Values: Public,
		Except: []Row{{Fields: in("chunkSize", "chunkDelay", "minLength"), Since: 15}},
	},
	{Kind: "DiskSMARTConfig", Since: 15, Rules: background, Mark: NoMark, Values: Public},
	{Kind: "FilesystemScrubConfig", Since: 14, Rules: background, Mark: NoMark, Values: Public},
}

var networkKinds = []Entry{
	{
		Kind: "HostnameConfig", Since: 12,
		Replaces: []Alias{{"machine.network.hostname", "hostname"}, {"machine.features.stableHostname", "auto"}},
		Rules:    newNode.when(ChangesHostname).otherwise(reboot("Talos may use another host name for a moment")),
		Mark:     NoMark, Values: Public,
		Except: []Row{{Fields: in("hostname"), Claim: Hostname}},
	},
	{
		Kind: "LinkConfig", Since: 12, Replaces: []Alias{{"machine.network.interfaces", whole}}, Rules: links, Mark: NoMark, Values: Public,
		Except: []Row{
			{Names: in("lo"), Fields: in("addresses.address"), Claim: AnycastAddress},
			addressField, scopeField, routeFields,
			// Only the main document has these.
			{Fields: in("addresses", "cidr", "vlans.addresses", "vlans.cidr"), Claim: Address},
			{Fields: in("vip.ip", "vlans.vip.ip"), Claim: VirtualAddress},
			{Fields: in("vlans.addresses", "vlans.routes"), IsSet: true},
			{Fields: in("wireguard.privateKey", "*.apiToken"), Values: Secret},
			{Fields: in("wireguard"), Mark: Access},
		},
	},
	{
		Kind: "BondConfig", Since: 12, Rules: links, Mark: NoMark, Values: Public,
		Except: []Row{addressField, scopeField, routeFields, {Fields: in("primary"), Since: 15}},
	},
	{Kind: "BridgeConfig", Since: 12, Rules: links, Mark: NoMark, Values: Public, Except: []Row{addressField, scopeField, routeFields}},
	{Kind: "VLANConfig", Since: 12, Rules: links, Mark: NoMark, Values: Public, Except: []Row{addressField, scopeField, routeFields}},
	{Kind: "VRFConfig", Since: 13, Rules: links, Mark: NoMark, Values: Public, Except: []Row{addressField, scopeField, routeFields}},
	{Kind: "DummyLinkConfig", Since: 12, Rules: links, Mark: NoMark, Values: Public, Except: []Row{anycastField, scopeField, routeFields}},
	{Kind: "MacVLANConfig", Since: 15, Rules: links, Mark: NoMark, Values: Public, Except: []Row{addressField, routeFields}},
	// This has the mark Access, because the tunnel accepts frames from other networks without authentication.
	{Kind: "VXLANConfig", Since: 15, Rules: links, Mark: Access, Values: Public, Except: []Row{addressField, routeFields}},
	{
		Kind: "VethConfig", Since: 14, Rules: links, Mark: NoMark, Values: Public,
		Except: []Row{
			addressField, scopeField, routeFields,
			{Fields: in("peer.addresses.address"), Claim: Address},
			{Fields: in("peer.addresses.scope"), Since: 15},
			{Fields: in("peer.addresses", "peer.routes"), IsSet: true},
		},
	},
	{
		Kind: "WireguardConfig", Since: 12, Rules: links, Mark: Access, Values: Public,
		Except: []Row{addressField, scopeField, routeFields, {Fields: in("privateKey", "peers.presharedKey"), Values: Secret}},
	},
	{
		Kind: "DHCPv4Config", Since: 12, Rules: links, Mark: NoMark, Values: Public,
		Except: []Row{dhcpNameField, {Fields: in("ignoreRoutes"), Since: 14}},
	},
	{Kind: "DHCPv6Config", Since: 12, Rules: links, Mark: NoMark, Values: Public, Except: []Row{dhcpNameField}},
	{Kind: "Layer2VIPConfig", Since: 12, Rules: links, Mark: NoMark, Values: Public, Except: []Row{virtualName}},
	{
		Kind: "HCloudVIPConfig", Since: 12, Rules: links, Mark: NoMark, Values: Public,
		Except: []Row{virtualName, {Fields: in("apiToken"), Values: Secret}},
	},
	{
		Kind: "BGPInstanceConfig", Since: 14, Rules: links, Mark: NoMark, Values: Public,
		Except: []Row{
			{Fields: in("neighbors.authPassword"), Values: Secret},
			{Fields: below("neighbors", "authPassword", "ebgpMultiHop", "gracefulRestart"), Since: 15},
		},
	},
	{Kind: "LinkAliasConfig", Since: 12, Rules: interrupts, Mark: NoMark, Values: Public},
	{
		Kind: "EthernetConfig", Since: 10, Rules: interrupts, Mark: NoMark, Values: Public,
		Except: []Row{{Fields: in("selector", "flowControl"), Since: 15}},
	},
	{Kind: "BlackholeRouteConfig", Since: 13, Rules: interrupts, Mark: NoMark, Values: Public},
	{Kind: "RoutingRuleConfig", Since: 13, Rules: interrupts, Mark: NoMark, Values: Public},
	{
		Kind: "SideroLinkConfig", Since: 5, Rules: interrupts, Mark: Access, Values: Free,
		Except: []Row{{Fields: in("uniqueToken"), Values: Secret}},
	},
	{
		Kind: "KubeSpanConfig", Since: 13, Replaces: []Alias{{"machine.network.kubespan", whole}},
		Rules: interrupts, Mark: Access, Values: Public, Except: []Row{{Fields: in("filters.peerEndpoints"), Since: 15}},
	},
	{Kind: "KubeSpanEndpointsConfig", Since: 8, Rules: interrupts, Mark: NoMark, Values: Public},
	{Kind: "NetworkDefaultActionConfig", Since: 6, Rules: firewall, Mark: Access, Values: Public},
	{Kind: "NetworkRuleConfig", Since: 6, Rules: firewall, Mark: Access, Values: Public},
	{Kind: "NetworkLinkIngressConfig", Since: 15, Rules: firewall, Mark: Access, Values: Public},
	{
		Kind: "StaticEndpointsConfig", Since: 15, Rules: live("Talos uses it for new connections to trustd and etcd"),
		Mark: NoMark, Values: Public, Except: []Row{{Fields: in("addresses", "hostnames"), IsSet: true}},
	},
	{
		Kind: "DiscoveryServiceConfig", Since: 14, Replaces: []Alias{{"cluster.discovery", whole}},
		Rules: reboot("KubeSpan finds the other machines with it").when(UsesKubeSpan).otherwise(ownView), Mark: NoMark, Values: Public,
	},
	{Kind: "TCPProbeConfig", Since: 13, Rules: ownView, Mark: NoMark, Values: Public},
	{Kind: "HTTPProbeConfig", Since: 14, Rules: ownView, Mark: NoMark, Values: Free},
	{
		Kind: "ResolverConfig", Since: 12,
		Replaces: []Alias{
			{"machine.network.nameservers", "nameservers"}, {"machine.network.searchDomains", "searchDomains.domains"},
			{"machine.network.disableSearchDomain", "searchDomains.disableDefault"}, {"machine.features.hostDNS", "hostDNS"},
		},
		Rules: resolves, Mark: NoMark, Values: Public,
		Except: []Row{
			{Fields: in("hostDNS.logLevel"), Since: 15, Rules: live("only the log of the host's name server changes")},
			{Fields: in("hostDNS"), Since: 14, Rules: reboot("running pods keep their name server")},
			{Fields: in("nameservers.protocol", "nameservers.tlsServerName"), Since: 14},
			{Fields: in("nameservers", "searchDomains.domains"), IsSet: true},
		},
	},
	{
		Kind: "StaticHostConfig", Since: 12, Replaces: []Alias{{"machine.network.extraHostEntries", whole}},
		Rules: resolves, Mark: NoMark, Values: Public, Except: []Row{{Fields: in(whole), IsSet: true}},
	},
	{
		Kind: "TimeSyncConfig", Since: 12, Replaces: []Alias{{"machine.time", whole}, {"machine.time.servers", "ntp.servers"}},
		Rules: live("Talos asks the new time servers at once"), Mark: NoMark, Values: Public,
		Except: []Row{
			{Fields: in("enabled", "disabled"), Rules: certificates},
			{Fields: in("ntp.useNTS"), Since: 14},
			{Fields: in("ntp.servers"), IsSet: true},
		},
	},
}

// controlPlaneKinds refuse mistyped quantities, and flags that Talos sets itself. Talos would take such a configuration, but no longer
// render the static pod. The previous pod stays ready, so the change would look healthy on each machine.
var controlPlaneKinds = []Entry{
	{
		Kind: "KubeClusterConfig", Since: 14,
		Replaces: []Alias{{"cluster.clusterName", "clusterName"}, {"cluster.controlPlane.endpoint", "endpoint"}},
		Rules:    certificates, Mark: NoMark, Values: Public,
		Except: []Row{{Fields: in("endpoint"), Rules: newEndpoint, Mark: Access, DecidedBy: Endpoint}},
	},
	{
		Kind: "KubeNetworkConfig", Since: 14, Replaces: []Alias{{"cluster.network", whole}},
		Rules: newNetworks.when(MovesClusterNetwork).otherwise(reboot("pods get their addresses when they start")),
		Mark:  NoMark, Values: Public,
		Except: []Row{{Fields: in("nodeCIDRMaskSizeIPv4", "nodeCIDRMaskSizeIPv6"), Rules: controllerManager}},
	},
	{
		Kind: "KubePrismConfig", Since: 14, Replaces: []Alias{{"machine.features.kubePrism", whole}},
		Rules: refused("kube-proxy and the network plugin keep the previous port of KubePrism", fixByNewCluster).
			when(ChangesKubePrismPort).otherwise(newEndpoint),
		Mark: NoMark, Values: Public,
		Except: []Row{
			{Fields: in("readinessCheck"), Since: 15, Rules: reboot("KubePrism restarts, and pods may use it to reach the API server")},
		},
	},
	{
		Kind: "EtcdMemberConfig", Since: 15, Replaces: []Alias{{"cluster.etcd", whole}},
		Rules: etcdChange, Mark: NoMark, Values: Public,
		Except: []Row{
			imageField,
			{Fields: in("extraArgs"), Mark: Access, Values: Free},
			{DecidedBy: Talos, Fields: flags(
				"name", "data-dir", "listen-client-urls", "listen-peer-urls", "auto-tls", "client-cert-auth", "cert-file", "key-file",
				"trusted-ca-file", "peer-auto-tls", "peer-client-cert-auth", "peer-cert-file", "peer-key-file", "peer-trusted-ca-file",
			)},
		},
	},
	{
		Kind: "KubeAPIServerConfig", Since: 14,
		Replaces: []Alias{
			{"cluster.apiServer", whole}, {"cluster.apiServer.certSANs", "certExtraSANs"},
			{"cluster.controlPlane.localAPIServerPort", "apiPort"},
		},
		Rules: apiServer, Mark: NoMark, Values: Public,
		Except: []Row{
			imageField, flagFields, hostPathFields, quantityFields,
			{Fields: in("certExtraSANs"), IsSet: true},
			{Fields: in("disablePodSecurityPolicy"), Mark: Access},
			{Fields: in("apiPort"), Rules: newPort.when(ChangesAPIServerPort)},
			{Fields: flags("secure-port"), Rules: newPort},
			{Fields: flags("service-cluster-ip-range"), Rules: newNetworks},
			{Fields: flags("service-account-issuer", "api-audiences"), Rules: newEndpoint},
			{DecidedBy: Talos, Fields: flags(
				"authorization-config", "client-ca-file", "encryption-provider-config", "etcd-cafile", "etcd-certfile", "etcd-keyfile",
				"etcd-servers", "kubelet-client-certificate", "kubelet-client-key", "proxy-client-cert-file", "proxy-client-key-file",
				"requestheader-client-ca-file", "service-account-key-file", "service-account-signing-key-file", "tls-cert-file",
				"tls-private-key-file",
			)},
		},
	},
	{
		Kind: "KubeAdmissionControlConfig", Since: 14, Replaces: []Alias{{"cluster.apiServer.admissionControl", whole}},
		Rules: apiServer, Mark: Access, Values: Public,
	},
	{
		Kind: "KubeAuditPolicyConfig", Since: 14, Replaces: []Alias{{"cluster.apiServer.auditPolicy", "configuration"}},
		Rules: apiServer, Mark: Access, Values: Public,
	},
	{Kind: "KubeAuthenticationConfig", Since: 14, Rules: apiServer, Mark: Access, Values: Public},
	{Kind: "KubeAuthenticationWebhookConfig", Since: 15, Rules: apiServer, Mark: Access, Values: Public, Except: []Row{kubeconfigField}},
	{
		Kind: "KubeAuthorizerConfig", Since: 14, Replaces: []Alias{{"cluster.apiServer.authorizationConfig", whole}}, Ordered: true,
		Rules: apiServer, Mark: Access, Values: Public,
		Except: []Row{kubeconfigField, {Fields: in("kubeconfig"), Since: 15}, {Fields: in("webhook"), Values: Free}},
	},
	{
		Kind: "KubeControllerManagerConfig", Since: 14,
		Replaces: []Alias{{"cluster.controllerManager", whole}, {"machine.controlPlane.controllerManager", whole}},
		Rules:    controllerManager, Mark: NoMark, Values: Public,
		Except: []Row{
			imageField, flagFields, hostPathFields, quantityFields,
			{Fields: flags("service-cluster-ip-range", "cluster-cidr"), Rules: newNetworks},
			{DecidedBy: Talos, Fields: flags(
				"authentication-kubeconfig", "authorization-kubeconfig", "cluster-signing-cert-file", "cluster-signing-key-file",
				"root-ca-file", "service-account-private-key-file",
			)},
		},
	},
	{
		Kind: "KubeSchedulerConfig", Since: 14, Replaces: []Alias{{"cluster.scheduler", whole}, {"machine.controlPlane.scheduler", whole}},
		Rules: restart("the scheduler restarts, and before Talos 1.14 also the API server"), Mark: NoMark, Values: Public,
		Except: []Row{
			imageField, flagFields, hostPathFields, quantityFields,
			{Fields: in("config.extenders"), Mark: Access, Values: Free},
			{Fields: flags("authentication-kubeconfig", "authorization-kubeconfig", "config", "kubeconfig"), DecidedBy: Talos},
		},
	},
	{
		Kind: "KubeTalosAPIAccessConfig", Since: 14, Replaces: []Alias{{"machine.features.kubernetesTalosAPIAccess", whole}},
		Rules: talosAPI, Mark: Access, Values: Public,
		Except: []Row{
			{Fields: in("allowedRoles", "allowedKubernetesNamespaces"), IsSet: true},
			{Fields: in("allowedRoles"), Containing: in("os:content-library:"), Since: 15},
		},
	},
}

var nodeKinds = []Entry{
	{
		Kind: "KubeNodeConfig", Since: 14,
		Replaces: []Alias{
			{"machine.nodeLabels", "labels"}, {"machine.nodeAnnotations", "annotations"}, {"machine.nodeTaints", "taints"},
			{"cluster.allowSchedulingOnControlPlanes", "taints"}, {"cluster.allowSchedulingOnMasters", "taints"},
			{"machine.kubelet.nodeIP", "nodeIP"}, {"machine.kubelet.registerWithFQDN", "registerWithFQDN"},
			{"machine.kubelet.skipNodeRegistration", "skipNodeRegistration"},
		},
		Rules: live("Talos updates the Node at once"), Mark: NoMark, Values: Public,
		Except: []Row{
			{Fields: in("annotations"), Values: Free},
			{Fields: in("taints"), Rules: reboot("Kubernetes evicts the pods of the Node").when(SetsNoExecute)},
			{Fields: in("nodeIP"), Rules: kubeletChange},
			{Fields: in("registerWithFQDN"), Rules: newNode.when(ChangesRegistration)},
			// This has the mark Access, because a kubelet without a Node allows all requests.
			{Fields: in("skipNodeRegistration"), Rules: newRole.when(ChangesRegistration), Mark: Access},
		},
	},
	{
		Kind: "KubeletConfig", Since: 14, Replaces: []Alias{{"machine.kubelet", whole}, {"machine.kubelet.extraConfig", "config"}},
		Rules: kubeletChange, Mark: NoMark, Values: Public,
		Except: []Row{
			{Fields: in("config.staticPodURL", "config.staticPodURLHeader", "disableManifestsDirectory"), Mark: Pod},
			{Fields: flags("pod-manifest-path", "manifest-url", "manifest-url-header"), Mark: Pod},
			{Fields: in("extraArgs", "extraMounts", "config.readOnlyPort", "config.allowedUnsafeSysctls"), Mark: Access},
			{Fields: in("extraArgs", "config"), Values: Free},
			{Fields: in("clusterDNS", "extraMounts"), IsSet: true},
			{Fields: in("image", "config.volumePluginDir", "config.imageServiceEndpoint"), Mark: Image},
			{Fields: flags("hostname-override"), Rules: newNode, Claim: Hostname},
			{Fields: in("extraArgs.cluster-domain", "config.clusterDomain"), Rules: newNetworks},
			{DecidedBy: Talos, Fields: flags(
				"bootstrap-kubeconfig", "kubeconfig", "container-runtime", "container-runtime-endpoint", "config", "cert-dir",
			)},
			{Rules: kubeletStays, Fields: slices.Concat(
				in("image", "extraMounts"),
				flags("v", "node-labels", "register-with-taints", "rotate-server-certificates"),
				below("config",
					"registerWithTaints", "serverTLSBootstrap", "logging", "containerLogMaxSize", "containerLogMaxFiles",
					"imageGCHighThresholdPercent", "imageGCLowThresholdPercent", "imageMinimumGCAge", "imageMaximumGCAge",
					"serializeImagePulls", "maxParallelImagePulls", "shutdownGracePeriod", "shutdownGracePeriodCriticalPods",
				),
			)},
		},
	},
	{
		Kind: "KubeCredentialProviderConfig", Since: 14, Replaces: []Alias{{"machine.kubelet.credentialProviderConfig", "configuration"}},
		Rules: kubeletStays, Mark: Image, Values: Free,
		Except: []Row{{Fields: in("configFiles.content"), Values: Secret}, {Fields: in("configFiles"), Since: 15, Mark: File}},
	},
	{Kind: "KubeStaticPodConfig", Since: 14, Replaces: []Alias{{"machine.pods", "pod"}}, Rules: ownPods, Mark: Pod, Values: Free},
}

var manifestKinds = []Entry{
	{
		Kind: "KubeFlannelCNIConfig", Since: 14, Replaces: []Alias{{"cluster.network.cni", whole}, {"cluster.network.cni.flannel", whole}},
		Rules: Rules{{
			Class: NeedsReboot, Delayed: true, ChangesManifests: true,
			Reason: "running pods keep their network plugin, and Talos neither removes nor updates its objects",
		}},
		Mark: NoMark, Values: Public,
		Except: []Row{
			{Fields: in("urls"), Mark: Manifest},
			{Fields: in("backendExtraConfig.PSK"), Values: Secret},
			// These have the mark Access, because Flannel's backend "extension" runs commands.
			{Fields: in("extraArgs", "backendExtraConfig"), Mark: Access, Values: Free},
			{Fields: in("extraArgs", "resources", "kubeNetworkPoliciesEnabled"), Rules: manifests},
			// These have the mark Access, because they can turn off network policies.
			{Fields: in("kubeNetworkPoliciesArgs"), Mark: Access, Values: Free},
			{Fields: in("kubeNetworkPoliciesArgs", "healthzPort"), Since: 15, Rules: manifests},
		},
	},
	{
		Kind: "KubeProxyConfig", Since: 14, Replaces: []Alias{{"cluster.proxy", whole}}, Rules: manifests, Mark: NoMark, Values: Public,
		Except: []Row{imageField, {Fields: in("extraArgs"), Mark: Access, Values: Free}},
	},
	{
		Kind: "KubeCoreDNSConfig", Since: 14, Replaces: []Alias{{"cluster.coreDNS", whole}},
		Rules: manifests, Mark: NoMark, Values: Public, Except: []Row{imageField},
	},
	{
		Kind: "KubeInlineManifestConfig", Since: 14, Replaces: []Alias{{"cluster.inlineManifests", whole}},
		Rules: manifests, Mark: Manifest, Values: Free,
		Except: []Row{{Fields: in("name"), Values: Public}, {Fields: in(whole), IsSet: true}},
	},
	{
		Kind: "KubeExternalManifestConfig", Since: 14,
		Replaces: []Alias{{"cluster.extraManifests", "url"}, {"cluster.extraManifestHeaders", "headers"}},
		Rules:    manifests, Mark: Manifest, Values: Free, Except: []Row{{Fields: in("url"), IsSet: true}},
	},
}

// containerKinds need a reboot for a new login, customization or base specification. Talos 1.14 would restart containerd for them, and
// containerd stays down if it does not accept the change.
var containerKinds = []Entry{
	{
		Kind: "RegistryMirrorConfig", Since: 12, Replaces: []Alias{{"machine.registries.mirrors", whole}},
		Rules: nextPull, Mark: Image, Values: Public, Except: []Row{{Fields: in("endpoints"), IsSet: true}},
	},
	{
		Kind: "RegistryTLSConfig", Since: 12, Replaces: []Alias{{"machine.registries.config*.tls", whole}},
		Rules: nextPull, Mark: Image, Values: Free, Except: []Row{{Fields: in("clientIdentity.key"), Values: Secret}},
	},
	{
		Kind: "RegistryAuthConfig", Since: 12, Replaces: []Alias{{"machine.registries.config*.auth", whole}},
		Rules: criChange, Mark: Image, Values: Free, Except: []Row{{Fields: in("password", "auth", "identityToken"), Values: Secret}},
	},
	{Kind: "ImageVerificationConfig", Since: 13, Rules: nextPull, Mark: Image, Values: Free},
	{
		Kind: "ImageCacheConfig", Since: 14, Replaces: []Alias{{"machine.features.imageCache", "local"}},
		Rules: readAtStart, Mark: Image, Values: Public,
	},
	{Kind: "TrustedRootsConfig", Since: 8, Rules: criChange, Mark: Access, Values: Free},
	{Kind: "CRICustomizationConfig", Since: 14, Rules: criChange, Mark: File, Values: Free},
	{
		Kind: "CRIBaseRuntimeSpecConfig", Since: 14, Replaces: []Alias{{"machine.baseRuntimeSpecOverrides", "overrides"}},
		Rules: criChange, Mark: File, Values: Free,
	},
	// A change needs a reboot, because Talos starts sandboxd only at its boot.
	{
		Kind: "SecurityProfileConfig", Since: 14, Rules: readAtStart, Mark: Access, Values: Public,
		Except: []Row{
			{Fields: in("selinuxCategories"), Since: 15, Rules: criChange},
			{Fields: in("ignoreCtrlAltDelete"), Since: 15, Rules: live("Talos reads it when a user presses the keys")},
		},
	},
	{
		Kind: "SeccompProfileConfig", Since: 15,
		Replaces: []Alias{{"machine.seccompProfiles", whole}, {"machine.seccompProfiles.value", "profile"}},
		Rules:    ownPods, Mark: File, Values: Free,
	},
	{
		Kind: "ContainerConfig", Since: 14, Rules: live("only this container restarts, and it is not a pod"), Mark: Pod, Values: Free,
		Except: []Row{
			{Fields: in("devices"), Since: 15, Mark: Disk},
			{Since: 15, Fields: in(
				"lifecycle", "mounts.volume", "resources.limits.swap", "security.seccompProfile", "security.readOnlyRootFS",
				"dependsOn.network", "dependsOn.containers.name", "dependsOn.containers.condition",
			)},
		},
	},
	{
		Kind: "ExtensionServiceConfig", Since: 7,
		Rules: live("Talos starts the service of the extension").when(AddsDocument).otherwise(takesFromPods), Mark: Access, Values: Free,
		Except: []Row{{Fields: in("configFiles"), Mark: File}},
	},
}

// virtualMachineKinds format no disk. The disks of a guest are files in a volume, and Talos keeps them when their document is removed.
var virtualMachineKinds = []Entry{
	{
		Kind: "VirtualMachineConfig", Since: 15, Rules: live("only this virtual machine changes, and it is not a pod"),
		Mark: Pod, Values: Public,
		Except: []Row{
			{Fields: in("guest.cloudInit.userData"), Values: Secret},
			{Fields: below("guest.cloudInit", "metaData", "networkConfig"), Values: Free},
			{Fields: in("networking", "console"), Mark: Access},
		},
	},
	{Kind: "VirtualMachineProfileConfig", Since: 15, Rules: ownGuests, Mark: NoMark, Values: Public},
	{Kind: "StoragePoolConfig", Since: 15, Rules: ownGuests, Mark: Disk, Values: Public},
	// This has the mark Access, because clients of the Talos API can list, upload and delete the files of the volume.
	{Kind: "ContentLibraryConfig", Since: 15, Rules: ownGuests, Mark: Access, Values: Public},
}

var systemKinds = []Entry{
	{
		Kind: "SysctlConfig", Since: 14, Replaces: []Alias{{"machine.sysctls", "params"}}, Rules: kernel, Mark: NoMark, Values: Public,
		Except: []Row{
			{Fields: in(unusualKey), Rules: anyFile, Mark: File},
			// These have a mark, because the kernel runs the programs that they name.
			{Fields: below("params", "kernel.core_pattern", "kernel.modprobe", "kernel.hotplug", "kernel.poweroff_cmd"), Mark: File},
			{Fields: in("params.fs.binfmt_misc"), Mark: File},
			{Fields: below("params.net", "ipv4.ip_forward", "ipv4.conf", "ipv6.conf", "bridge"), Rules: interrupts},
			{Fields: in("params.vm.nr_hugepages"), Rules: kubeletChange},
		},
	},
	{
		Kind: "SysfsConfig", Since: 14, Replaces: []Alias{{"machine.sysfs", "params"}}, Rules: kernel, Mark: NoMark, Values: Public,
		Except: []Row{
			{Fields: in(unusualKey), Rules: anyFile, Mark: File},
			{Fields: in("params.kernel.uevent_helper"), Mark: File},
			{Rules: kernel, Fields: in(
				"params*.cpufreq", "params*.cpuidle", "params*.intel_pstate", "params*.queue", "params*.transparent_hugepage",
			)},
			// Other keys can remove a device, take a link down or kill a cgroup.
			{Fields: in("params"), Rules: takesFromPods},
		},
	},
	{
		Kind: "KernelModuleConfig", Since: 14, Replaces: []Alias{{"machine.kernel", whole}},
		Rules: live("Talos loads the modules at once").when(OnlyAddsModules).otherwise(reboot("Talos never unloads a module")),
		Mark:  NoMark, Values: Public, Except: []Row{{Fields: in("modules"), IsSet: true}},
	},
	{
		Kind: "UdevRulesConfig", Since: 14, Replaces: []Alias{{"machine.udev", whole}},
		Rules: reboot("it can take a device from running pods, and Talos 1.13 reads it only at its start"), Mark: File, Values: Public,
	},
	{
		Kind: "EtcFileConfig", Since: 14, Rules: live("Talos writes the file at once").when(AddsDocument).otherwise(readAtStart),
		Mark: File, Values: Free, Except: []Row{{Fields: in("mode"), Values: Public}},
	},
	// This has the mark Access, because etcd, containerd and the kubelet get the variables, such as LD_PRELOAD and SSL_CERT_FILE.
	{Kind: "EnvironmentConfig", Since: 13, Replaces: []Alias{{"machine.env", "variables"}}, Rules: readAtStart, Mark: Access, Values: Free},
	{Kind: "ZswapConfig", Since: 11, Rules: kernel, Mark: NoMark, Values: Public},
	{Kind: "WatchdogTimerConfig", Since: 7, Rules: kernel, Mark: NoMark, Values: Public},
	{Kind: "PCIDriverRebindConfig", Since: 10, Rules: takesFromPods, Mark: NoMark, Values: Public},
	{Kind: "OOMConfig", Since: 12, Rules: takesFromPods, Mark: NoMark, Values: Public},
	{Kind: "WorkloadResourceConfig", Since: 15, Rules: takesFromPods, Mark: NoMark, Values: Public},
	{Kind: "CPUPartitionConfig", Since: 15, Rules: readAtStart, Mark: NoMark, Values: Public},
	{Kind: "CPUScalingConfig", Since: 15, Rules: kernel, Mark: NoMark, Values: Public},
	{Kind: "KmsgLogConfig", Since: 5, Rules: logTargets, Mark: NoMark, Values: Free, Except: []Row{{Fields: in("extraTags"), Since: 15}}},
	{Kind: "EventSinkConfig", Since: 5, Rules: logTargets, Mark: NoMark, Values: Free},
}

func in(names ...string) []string { return names }

func flags(names ...string) []string { return below("extraArgs", names...) }

// below returns the paths of fields of a section.
func below(section string, fields ...string) []string {
	paths := make([]string, len(fields))
	for i, field := range fields {
		paths[i] = section + "." + field
	}
	return paths
}
