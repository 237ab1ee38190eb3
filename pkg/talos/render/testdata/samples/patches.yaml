# Each sample is a list of patches. Add samples, but do not change them.
main-machine:
- |
  machine: {certSANs: [talos.example, 192.0.2.5], sysctls: {vm.nr_hugepages: '1024'}, kernel: {modules: [{name: can}]}}
- |
  machine: {env: {A: 'off', B: '1:30', C: '', D: '010', E: 'null', F: 'a: b', G: größe, H: ' a', I: '2026-01-02'}}
- |
  machine: {logging: {destinations: [{endpoint: 'udp://192.0.2.9:514', format: json_lines}]}}
- |
  machine: {seccompProfiles: [{name: audit.json, value: {defaultAction: SCMP_ACT_LOG}}], udev: {rules: ['KERNEL=="ttyS0"']}}
main-kubelet:
- |
  machine: {kubelet: {extraArgs: {v: '2'}, nodeIP: {validSubnets: [192.0.2.0/24]}, extraConfig: {maxPods: 250}}}
- |
  machine: {kubelet: {extraMounts: [{source: /var/lib/a, destination: /var/lib/a, type: bind, options: [bind, rw]}]}}
- |
  machine: {kubelet: {extraArgs: {node-status-update-frequency: 4s}}, nodeLabels: {a: 'true'}, nodeAnnotations: {b: c}}
main-network:
- |
  machine: {network: {nameservers: [192.0.2.53], interfaces: [{interface: eth0, dhcp: true}]}}
- |
  machine: {network: {interfaces: [{interface: eth0, mtu: 9000, vlans: [{vlanId: 7, dhcp: true}]}]}}
- |
  machine: {network: {interfaces: [{interface: bond0, addresses: [198.51.100.1/24], bond: {mode: 802.3ad, interfaces: [eth1]}}]}}
- |
  machine: {time: {servers: [ntp.example, /dev/ptp0], bootTimeout: 2m}}
main-registries:
- |
  machine: {registries: {mirrors: {docker.io: {endpoints: ['https://registry.example']}}}}
- |
  machine: {registries: {config: {registry.example: {auth: {username: plant, password: 'yes'}}}}}
main-cluster:
- |
  cluster: {allowSchedulingOnControlPlanes: true, proxy: {disabled: true}, discovery: {enabled: false}}
- |
  cluster: {network: {cni: {name: none}, podSubnets: [10.200.0.0/16], dnsDomain: plant.local}}
- |
  cluster: {apiServer: {certSANs: [api.example], extraArgs: {oidc-client-id: plant}}}
- |
  cluster: {apiServer: {admissionControl: [{name: PodSecurity, configuration: {exemptions: {namespaces: [plant]}}}]}}
main-etcd:
- |
  cluster: {etcd: {advertisedSubnets: [192.0.2.0/24], extraArgs: {election-timeout: '5000'}}}
main-deletions:
- |
  machine: {features: {kubePrism: {$patch: delete}}}
- |
  cluster: {discovery: {$patch: delete}}
main-pod:
- |
  machine: {pods: [{apiVersion: v1, kind: Pod, metadata: &m {name: a}, x: {<<: *m, b: 1.5, c: 1e3, d: [], e: {}}}]}
text-lines:
- |
  machine: {env: {A: "a\n  b\n\nc\n"}}
file-lines:
- |
  machine: {files: [{path: /var/a, op: create, permissions: 0o600, content: "a\n  b\n\nc\n"}]}
text-space-at-line-end:
- |
  machine: {env: {A: "a \nb\n"}}
file-space-at-line-end:
- |
  machine: {files: [{path: /var/a, op: create, permissions: 0o600, content: "a \nb\n"}]}
text-space-at-end:
- |
  machine: {env: {A: "a\nb "}}
file-space-at-end:
- |
  machine: {files: [{path: /var/a, op: create, permissions: 0o600, content: "a\nb "}]}
text-blank-line:
- |
  machine: {env: {A: "a\n  \nb\n"}}
file-blank-line:
- |
  machine: {files: [{path: /var/a, op: create, permissions: 0o600, content: "a\n  \nb\n"}]}
text-tab:
- |
  machine: {env: {A: "a\n\tb\t\n"}}
file-tab:
- |
  machine: {files: [{path: /var/a, op: create, permissions: 0o600, content: "a\n\tb\t\n"}]}
text-crlf:
- |
  machine: {env: {A: "a\r\nb\r\n"}}
file-crlf:
- |
  machine: {files: [{path: /var/a, op: create, permissions: 0o600, content: "a\r\nb\r\n"}]}
text-first-line-empty:
- |
  machine: {env: {A: "\na\n"}}
file-first-line-empty:
- |
  machine: {files: [{path: /var/a, op: create, permissions: 0o600, content: "\na\n"}]}
text-last-lines-empty:
- |
  machine: {env: {A: "a\n\n\n"}}
file-last-lines-empty:
- |
  machine: {files: [{path: /var/a, op: create, permissions: 0o600, content: "a\n\n\n"}]}
text-indented:
- |
  machine: {env: {A: "  a\nb\n"}}
text-ambiguous:
- |
  machine: {env: {A: "a: 'off' \nb\n"}}
file-ambiguous:
- |
  machine: {files: [{path: /var/a, op: create, permissions: 0o600, content: "a: 'off' \nb\n"}]}
text-long:
- |
  machine: {env: {A: "word word word word word word word word word word word word word word word word word word word \nb"}}
- |
  machine: {env: {B: "word word word word word word word word word word word word word word word word word word word c"}}
text-in-documents:
- |
  {apiVersion: v1alpha1, kind: EtcFileConfig, name: a.conf, contents: "a \nb\n"}
- |
  {apiVersion: v1alpha1, kind: EtcFileConfig, name: b.conf, contents: "  a\n\n"}
- |
  {apiVersion: v1alpha1, kind: KubeletConfig, extraArgs: {a: "on", b: [c, "1"]}}
- |
  {apiVersion: v1alpha1, kind: SysctlConfig, params: {vm.swappiness: '1'}}
manifest:
- |
  cluster: {inlineManifests: [{name: a, contents: "---\nkind: ConfigMap\ndata: \n  a: b\n---\n"}]}
links:
- |
  {apiVersion: v1alpha1, kind: HostnameConfig, auto: 'off', hostname: node-1}
- |
  {apiVersion: v1alpha1, kind: LinkConfig, name: eth3, addresses: [{address: 203.0.113.1/24}]}
- |
  {apiVersion: v1alpha1, kind: LinkConfig, name: eth3, mtu: 9000, routes: [{gateway: 203.0.113.9, metric: 5}]}
- |
  {apiVersion: v1alpha1, kind: BondConfig, name: bond0, links: [eth1, eth2], bondMode: active-backup}
- |
  {apiVersion: v1alpha1, kind: VLANConfig, name: eth0.7, vlanID: 7, parent: eth0}
- |
  {apiVersion: v1alpha1, kind: BridgeConfig, name: br0, links: [eth5]}
- |
  {apiVersion: v1alpha1, kind: DHCPv4Config, name: br0}
- |
  {apiVersion: v1alpha1, kind: EthernetConfig, name: eth0, rings: {rx: 512}}
- |
  {apiVersion: v1alpha1, kind: StaticHostConfig, name: 192.0.2.7, hostnames: [plc]}
- |
  {apiVersion: v1alpha1, kind: TimeSyncConfig, ptp: {devices: [/dev/ptp0]}}
virtual-ip:
- |
  {apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 192.0.2.5, link: eth0}
firewall:
- |
  {apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block}
- |
  {apiVersion: v1alpha1, kind: NetworkRuleConfig, name: a, portSelector: {ports: [80, 1-9], protocol: tcp}, ingress: [{subnet: 10.0.0.0/8}]}
registries:
- |
  {apiVersion: v1alpha1, kind: RegistryMirrorConfig, name: docker.io, endpoints: [{url: 'https://registry.example'}]}
- |
  {apiVersion: v1alpha1, kind: RegistryAuthConfig, name: registry.example, username: plant, password: secret}
services:
- |
  {apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: a, environment: [A=b], configFiles: [{mountPath: /etc/a, content: a}]}
- |
  {apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: a, configFiles: [{mountPath: /etc/a, content: b}]}
- |
  {apiVersion: v1alpha1, kind: KmsgLogConfig, name: a, url: 'tcp://192.0.2.9:514'}
- |
  {apiVersion: v1alpha1, kind: WatchdogTimerConfig, device: /dev/watchdog0, timeout: 2m}
kubernetes:
- |
  {apiVersion: v1alpha1, kind: KubeletConfig, config: {maxPods: 250}}
- |
  {apiVersion: v1alpha1, kind: KubeNodeConfig, labels: {a: b}, nodeIP: {validSubnets: [192.0.2.0/24]}}
- |
  {apiVersion: v1alpha1, kind: KubeNetworkConfig, podSubnets: [10.200.0.0/16]}
- |
  {apiVersion: v1alpha1, kind: KubePrismConfig, $patch: delete}
- |
  {apiVersion: v1alpha1, kind: KernelModuleConfig, name: can}
control-plane:
- |
  {apiVersion: v1alpha1, kind: KubeAPIServerConfig, certExtraSANs: [api.example]}
- |
  {apiVersion: v1alpha1, kind: KubeProxyConfig, enabled: false}
- |
  {apiVersion: v1alpha1, kind: KubeFlannelCNIConfig, $patch: delete}
- |
  {apiVersion: v1alpha1, kind: KubeAdmissionControlConfig, name: PodSecurity, configuration: {defaults: {warn: baseline}}}
installer:
- |
  {apiVersion: v1alpha1, kind: UnattendedInstallConfig, installer: {image: 'registry.example/installer:v1.14.1'}}
system-volume-encrypted-later:
- |
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB, maxSize: 2GB}}
- |
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, encryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}}
system-volume-moved:
- |
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB, maxSize: 2GB}}
- |
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {diskSelector: {match: disk.rotational}}}
system-volume-with-one-size:
- |
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB}}
- |
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {diskSelector: {match: disk.rotational}}}
system-volume-resized:
- |
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB, maxSize: 2GB}}
- |
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {maxSize: 3GB}}
system-volume-percentage:
- |
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB, maxSize: 2GB}}
- |
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {diskSelector: {match: disk.rotational}, maxSize: 50%}}
system-volume-bytes:
- |
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {diskSelector: {match: disk.rotational}, maxSize: 50%}}
- |
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {diskSelector: {match: disk.rotational}, maxSize: 2GB}}
system-volume-deleted-size:
- |
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB, maxSize: 2GB}}
- |
  {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL,
  provisioning: {diskSelector: {match: disk.rotational}, minSize: {$patch: delete}}}
user-volume-encrypted-later:
- |
  {apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB, maxSize: 2GB}}
- |
  {apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, encryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}}
user-volume-moved:
- |
  {apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB, maxSize: 2GB}}
- |
  {apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, provisioning: {diskSelector: {match: disk.rotational}}}
user-volume-with-one-size:
- |
  {apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB}}
- |
  {apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, provisioning: {diskSelector: {match: disk.rotational}}}
user-volume-resized:
- |
  {apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB, maxSize: 2GB}}
- |
  {apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, provisioning: {maxSize: 3GB}}
user-volume-percentage:
- |
  {apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB, maxSize: 2GB}}
- |
  {apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, provisioning: {diskSelector: {match: disk.rotational}, maxSize: 50%}}
user-volume-bytes:
- |
  {apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, provisioning: {diskSelector: {match: disk.rotational}, maxSize: 50%}}
- |
  {apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, provisioning: {diskSelector: {match: disk.rotational}, maxSize: 2GB}}
user-volume-deleted-size:
- |
  {apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB, maxSize: 2GB}}
- |
  {apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, provisioning: {diskSelector: {match: disk.rotational}, minSize: {$patch: delete}}}
raw-volume-encrypted-later:
- |
  {apiVersion: v1alpha1, kind: RawVolumeConfig, name: a, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB, maxSize: 2GB}}
- |
  {apiVersion: v1alpha1, kind: RawVolumeConfig, name: a, encryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}}
raw-volume-moved:
- |
  {apiVersion: v1alpha1, kind: RawVolumeConfig, name: a, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB, maxSize: 2GB}}
- |
  {apiVersion: v1alpha1, kind: RawVolumeConfig, name: a, provisioning: {diskSelector: {match: disk.rotational}}}
raw-volume-with-one-size:
- |
  {apiVersion: v1alpha1, kind: RawVolumeConfig, name: a, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB}}
- |
  {apiVersion: v1alpha1, kind: RawVolumeConfig, name: a, provisioning: {diskSelector: {match: disk.rotational}}}
swap-volume-encrypted-later:
- |
  {apiVersion: v1alpha1, kind: SwapVolumeConfig, name: a, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB, maxSize: 2GB}}
- |
  {apiVersion: v1alpha1, kind: SwapVolumeConfig, name: a, encryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}}
swap-volume-moved:
- |
  {apiVersion: v1alpha1, kind: SwapVolumeConfig, name: a, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB, maxSize: 2GB}}
- |
  {apiVersion: v1alpha1, kind: SwapVolumeConfig, name: a, provisioning: {diskSelector: {match: disk.rotational}}}
swap-volume-with-one-size:
- |
  {apiVersion: v1alpha1, kind: SwapVolumeConfig, name: a, provisioning: {diskSelector: {match: 'true'}, minSize: 1GB}}
- |
  {apiVersion: v1alpha1, kind: SwapVolumeConfig, name: a, provisioning: {diskSelector: {match: disk.rotational}}}
oom:
- |
  {apiVersion: v1alpha1, kind: OOMConfig, triggerExpression: 'false'}
- |
  {apiVersion: v1alpha1, kind: OOMConfig, sampleInterval: 1s}
container:
- |
  {apiVersion: v1alpha1, kind: ContainerConfig, name: a, image: 'r.example/a:1', entrypoint: [a], args: [b], runAs: {uid: 7}}
- |
  {apiVersion: v1alpha1, kind: ContainerConfig, name: a, entrypoint: [c], args: [d]}
- |
  {apiVersion: v1alpha1, kind: ContainerConfig, name: a, args: []}
- |
  {apiVersion: v1alpha1, kind: ContainerConfig, name: b, image: 'r.example/b:1', dependsOn: {containers: [a], networks: [addresses]}}
lenient-mount-path:
- |
  {apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: a, configFiles: [{mountPath: /etc//a, content: a}]}
lenient-mount-path-twice:
- |
  {apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: a, configFiles: [{mountPath: /a, content: a},
  {mountPath: /a, content: b}]}
lenient-mount-path-below:
- |
  {apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: a, configFiles: [{mountPath: /a, content: a},
  {mountPath: /a/b, content: b}]}
lenient-service-name:
- |
  {apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: 'A b', environment: [A=b]}
lenient-ptp-as-ntp:
- |
  {apiVersion: v1alpha1, kind: TimeSyncConfig, ntp: {servers: [/dev/ptp0]}}
lenient-ptp-name:
- |
  {apiVersion: v1alpha1, kind: TimeSyncConfig, ptp: {devices: [/dev/clock]}}
lenient-ptp-relative:
- |
  {apiVersion: v1alpha1, kind: TimeSyncConfig, ptp: {devices: [ptp0]}}
lenient-ptp-in-main:
- |
  machine: {time: {servers: [/dev/clocks/a]}}
lenient-token-webhook:
- |
  {apiVersion: v1alpha1, kind: KubeAPIServerConfig, extraArgs: {authentication-token-webhook-cache-ttl: 1m}}
lenient-authorizer-name:
- |
  {apiVersion: v1alpha1, kind: KubeAuthorizerConfig, name: My_RBAC, type: RBAC}
lenient-authorizer-connection:
- |
  {apiVersion: v1alpha1, kind: KubeAuthorizerConfig, name: a, type: Webhook, webhook: {timeout: 3s}}
lenient-authorizer-file:
- |
  {apiVersion: v1alpha1, kind: KubeAuthorizerConfig, name: a, type: Webhook, webhook: {connectionInfo: {type: KubeConfigFile}}}
shared-anchor:
- |
  apiVersion: v1alpha1
  kind: VolumeConfig
  name: STATE
  encryption: &keys {provider: luks2, keys: [{slot: 0, nodeID: {}}]}
  ---
  apiVersion: v1alpha1
  kind: VolumeConfig
  name: EPHEMERAL
  encryption: *keys
