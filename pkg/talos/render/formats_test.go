package render

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

var (
	// contracts has one contract for each format.
	contracts = []string{"v1.13", "v1.14"}
	roles     = []v1alpha1.MachineRole{v1alpha1.RoleControlPlane, v1alpha1.RoleWorker}
)

func withContract(in Input, contract string) Input {
	in.Cluster = in.Cluster.DeepCopy()
	in.Cluster.Spec.VersionContract = contract
	return in
}

// everySetting gives a machine all settings that an approval can have.
func everySetting(_ *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) {
	m.Install = &v1alpha1.MachineInstall{DiskSelector: &v1alpha1.DiskSelector{Capacity: ">= 100GB", Serial: "S*"}}
	m.NodeLabels = map[string]string{"line": "mixing", "on": "true"}
	m.NodeTaints = []v1alpha1.NodeTaint{{Key: "plant", Value: "mixing", Effect: "NoSchedule"}, {Key: "quiet", Effect: "NoExecute"}}
	m.DiskRoles = []v1alpha1.DiskRole{{Role: "data", MinSize: "10GiB", DiskSelector: v1alpha1.DiskSelector{Type: "ssd"}}}
	m.Network = &v1alpha1.MachineNetwork{
		Hostname: "mixer-1", Nameservers: []string{"192.0.2.53"}, TimeServers: []string{"192.0.2.123"},
		Links: []v1alpha1.MachineLinkConfig{
			{PermanentMAC: "b4:45:06:aa:00:01", Addresses: []string{"192.0.2.10/24"}, Gateway: "192.0.2.1"},
			{PermanentMAC: "b4:45:06:aa:00:02"},
		},
	}
}

// Req: L-13
func TestBothFormatsRenderBothRoles(t *testing.T) {
	for _, contract := range []string{"v1.13", "v1.14", "v1.15"} {
		for _, role := range roles {
			in := withContract(newInput(newBundle(t), everySetting), contract)
			in.Machine.Spec.Role = role
			config, err := Render(in)
			require.NoError(t, err, "%s %s", contract, role)
			normal, _, err := Normalize(config)
			require.NoError(t, err)
			assert.Equal(t, string(config), string(normal))
			assert.True(t, IsFromBundle(config, in.Bundle))

			preview, err := Preview(in)
			require.NoError(t, err)
			assert.Equal(t, Summarize(config), preview.Summary)
			assert.NotEmpty(t, preview.InstallImage)
			shown, err := Redacted(in)
			require.NoError(t, err)
			checkNoLeak(t, in.Bundle, string(shown))
		}
	}
}

func in14(patches ...string) Input { return withContract(withPatches(patches...), "v1.14") }

// doc returns a patch with one document.
func doc(kind, fields string) string {
	return fmt.Sprintf("{apiVersion: v1alpha1, kind: %s, %s}", kind, fields)
}

// The golden file was rendered with the machinery of Talos 1.13. Another result would reach running machines with their next change.
//
// Req: L-13
func TestFormatOfTalos113StaysTheSame(t *testing.T) {
	bundle := placeholderBundle()
	for _, role := range roles {
		in := newInput(bundle, everySetting)
		in.Machine.Spec.Role = role
		config, err := Render(in)
		require.NoError(t, err)
		text := strings.ReplaceAll(string(config), bundle.Cluster.Secret, bundle.Cluster.ID)
		for _, value := range [][]byte{bundle.Certs.OS.Crt, bundle.Certs.OS.Key} {
			text = strings.ReplaceAll(text, pemForms(value)[1], "PEM")
		}
		golden.Record(t, text)
	}
}

// Req: L-13
func TestBothFormatsMeanTheSame(t *testing.T) {
	meaning := func(p config.Provider) map[string]any {
		own, err := secrets.NewBundleFromConfig(nil, p)
		require.NoError(t, err)
		if own.Certs.K8s != nil && len(own.Certs.K8s.Key) == 0 {
			own.Certs.K8s = nil // The older format gives a worker a CA without a key.
		}
		return map[string]any{
			"keys": own, "accepted CAs": p.K8sAPIServerCAConfig().AcceptedCAs(),
			"cluster": p.K8sClusterConfig().ClusterName(), "endpoint": p.K8sClusterConfig().ClusterEndpoint(),
			"networks": networkOf(p.K8sNetworkConfig()), "images": componentImages(p),
			"labels": p.K8sNodeConfig().Labels(), "taints": p.K8sNodeConfig().Taints(),
			"kubelet": fmt.Sprint(p.K8sKubeletConfig().ExtraConfig()), "host name": p.NetworkHostnameConfig().Hostname(),
			"name servers": p.NetworkResolverConfig().Resolvers(), "host DNS": p.NetworkHostDNSConfig().ForwardKubeDNSToHost(),
			"time servers": p.NetworkTimeSyncConfig().Servers(), "NTS": p.NetworkTimeSyncConfig().UseNTS(),
		}
	}
	for _, role := range roles {
		in := newInput(newBundle(t), everySetting)
		in.Machine.Spec.Role = role
		for _, contract := range []string{"v1.14", "v1.15"} {
			assert.Equal(t, meaning(mustRender(t, in)), meaning(mustRender(t, withContract(in, contract))), "%s %s", contract, role)
		}
	}
}

// Req: L-13, T-18
func TestUnattendedInstallTakesOnlyTheApprovedDisk(t *testing.T) {
	const link = "/dev/disk/by-id/nvme-a"
	disks := []*block.DiskSpec{
		{DevPath: "/dev/sda", Transport: "sata", Serial: "A"},
		{DevPath: "/dev/nvme0n1", Transport: "nvme", Serial: "B", Symlinks: []string{link}},
		{DevPath: ExampleInstall().Disk},
	}
	for _, tc := range []struct {
		install v1alpha1.MachineInstall
		want    []string
	}{
		{v1alpha1.MachineInstall{Disk: "/dev/sda"}, []string{"/dev/sda"}},
		{v1alpha1.MachineInstall{Disk: link, Wipe: true}, []string{"/dev/nvme0n1"}},
		{v1alpha1.MachineInstall{DiskSelector: &v1alpha1.DiskSelector{Serial: "B"}}, []string{"/dev/nvme0n1"}},
		{v1alpha1.MachineInstall{Disk: `/dev/x" || "" == "`}, nil},
	} {
		in := in14()
		in.Machine.Spec.Install = &tc.install
		install := mustRender(t, in).UnattendedInstallConfig()
		assert.Equal(t, tc.install.Wipe, install.VolumeWipe())
		var chosen []string
		for _, disk := range disks {
			matches, err := install.VolumeSelector().EvalBool(celenv.DiskLocator(), map[string]any{"disk": disk})
			require.NoError(t, err)
			if matches {
				chosen = append(chosen, disk.DevPath)
			}
		}
		assert.Equal(t, tc.want, chosen)
	}
}

// Req: L-13, T-13
func TestNewDocumentsCannotOverrideApproval(t *testing.T) {
	for patch, member := range map[string]string{
		doc("UnattendedInstallConfig", "provisioning: {wipe: true}"):                    "spec.install",
		doc("UnattendedInstallConfig", "provisioning: {wipe: {$patch: delete}}"):        "spec.install",
		doc("UnattendedInstallConfig", "provisioning: {diskSelector: {match: 'true'}}"): "spec.install",
		doc("UnattendedInstallConfig", "$patch: delete"):                                "spec.install",
		doc("KubeNodeConfig", "labels: {line: other}"):                                  "spec.nodeLabels",
		doc("KubeNodeConfig", "$patch: delete"):                                         "spec.nodeLabels",
		doc("KubeNodeConfig", "taints: {plant: {$patch: delete}}"):                      "spec.nodeTaints",
		doc("ResolverConfig", "nameservers: [{address: 203.0.113.1}]"):                  "spec.network",
	} {
		in := in14(patch)
		everySetting(nil, &in.Machine.Spec)
		_, err := Render(in)
		assert.ErrorContains(t, err, "which the machine's "+member+" decides", patch)
	}
}

// Req: L-13
func TestConflictNamesPatchAndDocument(t *testing.T) {
	const harmless = "machine: {sysctls: {a: b}}"
	for patch, kind := range map[string]string{
		"machine: {install: {image: x}}":                                              "UnattendedInstallConfig",
		"machine: {nodeLabels: {a: b}}":                                               "KubeNodeConfig",
		"machine: {kubelet: {extraArgs: {v: '2'}}}":                                   "KubeletConfig",
		"machine: {kubelet: {nodeIP: {validSubnets: [10.0.0.0/8]}}}":                  "KubeNodeConfig",
		"machine: {features: {hostDNS: {enabled: true}}}":                             "ResolverConfig",
		"cluster: {allowSchedulingOnControlPlanes: true}":                             "KubeNodeConfig",
		"cluster: {apiServer: {certSANs: [a]}}":                                       "KubeAPIServerConfig",
		"cluster: {network: {cni: {name: none}}}":                                     "KubeFlannelCNIConfig",
		"cluster: {proxy: {disabled: true}}":                                          "KubeProxyConfig",
		"cluster: {discovery: {enabled: false}}":                                      "DiscoveryServiceConfig",
		"machine: {features: {kubePrism: {enabled: false}}, nodeAnnotations: {a: b}}": "KubePrismConfig",
	} {
		t.Run(patch, func(t *testing.T) {
			_, err := Render(in14(harmless, patch, harmless))
			require.ErrorContains(t, err, "spec.configPatches[1]: ")
			assert.ErrorContains(t, err, kind)
			golden.Record(t, err.Error())
		})
	}
	in := withPatches(doc("KubeletConfig", "extraArgs: {v: '2'}"))
	in.Cluster.Spec.Upgrade.TalosVersion = "v1.14.1"
	_, err := Render(in)
	assert.ErrorContains(t, err, "raise spec.versionContract")
}

// Req: L-13
func TestConflictNamesOnlyWhatRemains(t *testing.T) {
	const mounts = "machine: {kubelet: {extraMounts: [{destination: /var/a}]}}"
	const proxy = "cluster: {proxy: {disabled: true}}"
	_, err := Render(in14(mounts, proxy, doc("KubeletConfig", "$patch: delete")))
	assert.ErrorContains(t, err, "configPatches[1]: conflict with the document KubeProxyConfig (")
	_, err = Render(in14(proxy, mounts))
	assert.ErrorContains(t, err, "configPatches[1]: conflict with the document KubeletConfig (")
}

// The machinery accepts most of these in the new format, and leaves the setting in effect.
//
// Req: L-13
func TestDeletionOfMovedFieldNamesItsDocument(t *testing.T) {
	for patch, kind := range map[string]string{
		"cluster: {discovery: {$patch: delete}}":                                                             "DiscoveryServiceConfig",
		"cluster: {apiServer: {admissionControl: {$patch: delete}}}":                                         "KubeAdmissionControlConfig",
		"machine: {nodeLabels: {$patch: delete}}":                                                            "KubeNodeConfig",
		"machine: {features: {kubePrism: {$patch: delete}}}":                                                 "KubePrismConfig",
		"machine: {features: {hostDNS: {$patch: delete}}}":                                                   "ResolverConfig",
		"machine: {nodeLabels: {node.kubernetes.io/exclude-from-external-load-balancers: {$patch: delete}}}": "KubeNodeConfig",
	} {
		_, err := Render(withPatches(patch))
		require.NoError(t, err, patch)
		_, err = Render(in14(patch))
		assert.ErrorContains(t, err, "the document "+kind+" replaces", patch)
	}
	_, err := Render(in14("machine: {sysctls: {a: b}}", doc("SysctlConfig", "params: {c: d}"), "machine: {sysctls: {$patch: delete}}"))
	assert.NoError(t, err)
}

// Some fields, such as the kubelet's extraMounts, exist only in the main document.
//
// Req: L-13, L-01
func TestComponentWithoutDocumentKeepsItsVersion(t *testing.T) {
	for _, kind := range []string{
		"KubeletConfig", "KubeAPIServerConfig", "KubeControllerManagerConfig", "KubeSchedulerConfig", "KubeProxyConfig",
	} {
		config, err := Render(in14(doc(kind, "$patch: delete")))
		require.NoError(t, err, kind)
		for _, component := range Components() {
			assert.Equal(t, "v1.36.0", Summarize(config).Version(component), "%s without %s", component, kind)
		}
	}

	in := in14("machine: {kubelet: {extraMounts: [{destination: /var/a}]}}", doc("KubeletConfig", "$patch: delete"))
	in.Machine.Spec.Role = v1alpha1.RoleWorker
	everySetting(nil, &in.Machine.Spec)
	kubelet := mustRender(t, in).K8sKubeletConfig()
	assert.Len(t, kubelet.ExtraMounts(), 1)
	assert.Len(t, kubelet.ExtraConfig()["registerWithTaints"], 2)

	pinned := mustRender(t, in14(doc("KubeSchedulerConfig", "image: 'r.example/scheduler:v1.35.0'")))
	assert.Equal(t, "r.example/scheduler:v1.35.0", pinned.K8sSchedulerConfig().Image())
}

// Req: L-13
func TestOldClusterKeepsItsKeyForSecrets(t *testing.T) {
	in := controlPlaneInput(parsedBundle(t, func() ([]byte, error) { return GenerateBundle("v1.2") }))
	key := in.Bundle.Secrets.AESCBCEncryptionSecret
	require.NotEmpty(t, key)
	assert.Equal(t, key, mustRender(t, in).Cluster().AESCBCEncryptionSecret())
	encryption := mustRender(t, withContract(in, "v1.14")).K8sEtcdEncryptionConfig().EtcdEncryptionConfig()
	assert.Equal(t, "map[resources:[map[providers:[map[aescbc:map[keys:[map[name:key1 secret:"+key+"]]]] map[identity:map[]]] "+
		"resources:[secrets]]]]", fmt.Sprint(encryption))
}

// Req: L-13, T-15
func TestInstallerFromSecretIsHidden(t *testing.T) {
	for contract, patch := range map[string]string{
		"v1.13": "machine: {install: {image: hunter2}}", "v1.14": doc("UnattendedInstallConfig", "installer: {image: hunter2}"),
	} {
		effects, err := EffectsOf(withContract(withSecret(nil, patch), contract))
		require.NoError(t, err)
		assert.Equal(t, redacted, effects.Installer, contract)
	}
}

// A compromised machine can report any text.
//
// Req: L-13, I-09
func TestIncompleteConfigurationsCauseNoPanic(t *testing.T) {
	bundle := newBundle(t)
	config, err := Render(withContract(controlPlaneInput(bundle), "v1.15"))
	require.NoError(t, err)
	const separator = "\n---\n"
	documents := strings.Split(string(config), separator)
	texts := []string{
		"version: v1alpha1\ncluster: {}", "version: v1alpha1\nmachine: {type: controlplane}",
		"version: v1alpha1\nmachine: {type: controlplane, ca: {crt: YQ==}}\ncluster: {acceptedCAs: [{}], serviceAccount: {}}",
	}
	for _, document := range documents[1:] {
		header := regexp.MustCompile(`(?m)^(apiVersion|kind): .*$`).FindAllString(document, -1)
		texts = append(texts, document, documents[0]+separator+strings.Join(header, "\n"),
			strings.Replace(string(config), separator+document, "", 1))
	}
	for _, text := range texts {
		_, err := configloader.NewFromBytes([]byte(text))
		require.NoError(t, err)
		assert.NotPanics(t, func() {
			Summarize([]byte(text))
			IsFromBundle([]byte(text), bundle)
			HasKeys([]byte(text), bundle)
		})
	}
}

// Req: L-13
func TestQuotesChangeOnlyForAmbiguousValues(t *testing.T) {
	config, err := Render(withPatches(`machine: {env: {A: "off", B: "1:30", C: "a: 'off'\nb", D: "d:"}}`))
	require.NoError(t, err)
	assert.Regexp(t, `A: "off"\s+B: "1:30"\s+C: \|-\s+a: 'off'\s+b\s+D: 'd:'`, string(config))
}

// Req: L-13
func TestMachineryDoesNotLimitKubernetesOfOtherTalos(t *testing.T) {
	for talos, kubernetes := range map[string]string{"v1.13.9": "v1.31.0", "v1.16.0": "v1.39.0"} {
		in := withPatches()
		in.Cluster.Spec.Upgrade.TalosVersion = talos
		in.Cluster.Spec.KubernetesVersion = kubernetes
		_, err := Render(in)
		assert.NoError(t, err)
	}
}
