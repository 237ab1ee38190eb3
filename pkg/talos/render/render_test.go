package render

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/types/block"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func generateBundle() ([]byte, error) { return GenerateBundle("v1.13") }

// sharedBundle is created only once, because its RSA key takes seconds.
var sharedBundle = sync.OnceValues(generateBundle)

func newBundle(t testing.TB) *secrets.Bundle {
	t.Helper()
	return parsedBundle(t, sharedBundle)
}

func parsedBundle(t testing.TB, source func() ([]byte, error)) *secrets.Bundle {
	t.Helper()
	data, err := source()
	require.NoError(t, err)
	bundle, err := ParseBundle(data)
	require.NoError(t, err)
	return bundle
}

func newInput(bundle *secrets.Bundle, change func(*v1alpha1.TalosClusterSpec, *v1alpha1.TalosMachineSpec)) Input {
	in := Input{
		Bundle: bundle,
		Cluster: &v1alpha1.TalosCluster{
			ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "plant"},
			Spec: v1alpha1.TalosClusterSpec{
				ControlPlaneEndpoint: "https://192.0.2.1:6443",
				VersionContract:      "v1.13",
				KubernetesVersion:    "v1.36.0",
			},
		},
		Machine: &v1alpha1.TalosMachine{Spec: v1alpha1.TalosMachineSpec{
			Role:    v1alpha1.RoleWorker,
			Install: &v1alpha1.MachineInstall{Disk: "/dev/sda"},
		}},
	}
	if change != nil {
		change(&in.Cluster.Spec, &in.Machine.Spec)
	}
	return in
}

func mustRender(t *testing.T, in Input) config.Provider {
	t.Helper()
	data, err := Render(in)
	require.NoError(t, err)
	provider, err := configloader.NewFromBytes(data)
	require.NoError(t, err)
	return provider
}

// checkNoLeak fails when a text holds any value of the bundle.
func checkNoLeak(t *testing.T, bundle *secrets.Bundle, text string) {
	t.Helper()
	for _, value := range BundleMaterial(bundle) {
		require.NotContains(t, text, value)
	}
}

// Req: T-11, T-15
func TestRenderFollowsRole(t *testing.T) {
	bundle := newBundle(t)
	for _, role := range []v1alpha1.MachineRole{v1alpha1.RoleControlPlane, v1alpha1.RoleWorker} {
		in := newInput(bundle, func(_ *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) { m.Role = role })
		provider := mustRender(t, in)
		raw := provider.RawV1Alpha1()
		assert.Equal(t, string(role), raw.MachineConfig.MachineType, role)

		assert.Equal(t, "https://192.0.2.1:6443", raw.ClusterConfig.ControlPlane.Endpoint.String(), role)
		assert.Equal(t, bundle.Cluster.ID, raw.ClusterConfig.ClusterID, "%s: not a member of the bundle's cluster", role)
		assert.Equal(t, bundle.TrustdInfo.Token, raw.MachineConfig.MachineToken, role)
		assert.Equal(t, bundle.Certs.OS.Crt, raw.MachineConfig.MachineCA.Crt, role)
		assert.Equal(t, role == v1alpha1.RoleControlPlane, len(raw.MachineConfig.MachineCA.Key) > 0, role)

		assert.Equal(t, "/dev/sda", raw.MachineConfig.MachineInstall.InstallDisk, role)
		have := raw.MachineConfig.MachineInstall.InstallImage
		assert.True(t, strings.HasPrefix(have, "factory.talos.dev/metal-installer/"), "%s: %q", role, have)
		assert.True(t, strings.HasSuffix(have, ":v1.13.9"), "%s: %q", role, have)
		first, _ := Render(in)
		second, _ := Render(in)
		assert.Equal(t, second, first, "%s: two renderings of one input differ", role)

		assert.False(t, bytes.Contains(first, []byte("# ")), "%s: has comments", role)
	}
}

// Req: T-11
func TestRenderNeedsRole(t *testing.T) {
	bundle := newBundle(t)
	for role, want := range map[v1alpha1.MachineRole]string{
		"":              "render: machine role is not set",
		"init":          `render: machine role "init" is neither controlplane nor worker`,
		"join":          `render: machine role "join" is neither controlplane nor worker`,
		"unknown":       `render: machine role "unknown" is neither controlplane nor worker`,
		"Worker":        `render: machine role "Worker" is neither controlplane nor worker`,
		"controlplane ": `render: machine role "controlplane " is neither controlplane nor worker`,
	} {
		data, err := Render(newInput(bundle, func(_ *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) { m.Role = role }))
		require.EqualError(t, err, want, "%q", role)
		assert.Nil(t, data, "%q", role)
		assert.Equal(t, role == "", errors.Is(err, ErrRoleNotSet), "%q", role)
		checkNoLeak(t, bundle, err.Error())
	}
}

// Req: T-15, T-18
func TestRenderErrorsNameCause(t *testing.T) {
	bundle := newBundle(t)
	type (
		clusterSpec = v1alpha1.TalosClusterSpec
		machineSpec = v1alpha1.TalosMachineSpec
	)
	key := string(bundle.Certs.OS.Key)
	for name, change := range map[string]func(*clusterSpec, *machineSpec){
		"installation missing": func(_ *clusterSpec, m *machineSpec) { m.Install = nil },
		"empty installation":   func(_ *clusterSpec, m *machineSpec) { m.Install = &v1alpha1.MachineInstall{Wipe: true} },
		"empty disk selector": func(_ *clusterSpec, m *machineSpec) {
			m.Install = &v1alpha1.MachineInstall{DiskSelector: &v1alpha1.DiskSelector{}}
		},
		"disk and selector": func(_ *clusterSpec, m *machineSpec) {
			m.Install = &v1alpha1.MachineInstall{Disk: "/dev/sda", DiskSelector: &v1alpha1.DiskSelector{Model: "X"}}
		},
		"invalid capacity": func(_ *clusterSpec, m *machineSpec) {
			m.Install = &v1alpha1.MachineInstall{DiskSelector: &v1alpha1.DiskSelector{Capacity: ">= many"}}
		},
		"unknown disk type": func(_ *clusterSpec, m *machineSpec) {
			m.Install = &v1alpha1.MachineInstall{DiskSelector: &v1alpha1.DiskSelector{Type: "floppy"}}
		},
		"Talos version missing":      func(c *clusterSpec, _ *machineSpec) { c.VersionContract = "" },
		"invalid Talos version":      func(c *clusterSpec, _ *machineSpec) { c.VersionContract = "latest" },
		"Talos version too new":      func(c *clusterSpec, _ *machineSpec) { c.VersionContract = "v1.16.0" },
		"short Kubernetes version":   func(c *clusterSpec, _ *machineSpec) { c.KubernetesVersion = "v1.36" },
		"invalid Kubernetes version": func(c *clusterSpec, _ *machineSpec) { c.KubernetesVersion = "a.b.c" },
		"Kubernetes version too old": func(c *clusterSpec, _ *machineSpec) { c.KubernetesVersion = "v1.25.0" },
		"Kubernetes version too new": func(c *clusterSpec, _ *machineSpec) { c.KubernetesVersion = "v1.99.0" },
		"endpoint without a scheme":  func(c *clusterSpec, _ *machineSpec) { c.ControlPlaneEndpoint = "192.0.2.1:6443" },
		"endpoint without TLS":       func(c *clusterSpec, _ *machineSpec) { c.ControlPlaneEndpoint = "http://192.0.2.1:6443" },
		"endpoint with a path":       func(c *clusterSpec, _ *machineSpec) { c.ControlPlaneEndpoint = "https://192.0.2.1:6443/x" },
		"endpoint with a password":   func(c *clusterSpec, _ *machineSpec) { c.ControlPlaneEndpoint = "https://a:b@192.0.2.1" },
		"invalid label":              func(_ *clusterSpec, m *machineSpec) { m.NodeLabels = map[string]string{"a b": "c"} },
		"unknown taint effect": func(_ *clusterSpec, m *machineSpec) {
			m.Role = v1alpha1.RoleControlPlane
			m.NodeTaints = []v1alpha1.NodeTaint{{Key: "a", Effect: "Never"}}
		},
		"two taints with the same key": func(_ *clusterSpec, m *machineSpec) {
			m.NodeTaints = []v1alpha1.NodeTaint{{Key: "a", Effect: "NoSchedule"}, {Key: "a", Effect: "NoExecute"}}
		},
		"host name too long": func(_ *clusterSpec, m *machineSpec) {
			m.Network = &v1alpha1.MachineNetwork{Hostname: strings.Repeat("a", 70)}
		},
		"invalid MAC address": func(_ *clusterSpec, m *machineSpec) {
			m.Network = &v1alpha1.MachineNetwork{Links: []v1alpha1.MachineLinkConfig{{PermanentMAC: `" || true`}}}
		},
		"gateway with DHCP": func(_ *clusterSpec, m *machineSpec) {
			m.Network = &v1alpha1.MachineNetwork{
				Links: []v1alpha1.MachineLinkConfig{{PermanentMAC: "b4:45:06:aa:00:01", Gateway: "192.0.2.1"}},
			}
		},
		"invalid address": func(_ *clusterSpec, m *machineSpec) {
			m.Network = &v1alpha1.MachineNetwork{
				Links: []v1alpha1.MachineLinkConfig{{PermanentMAC: "b4:45:06:aa:00:01", Addresses: []string{"x"}}},
			}
		},
		"disk role without a selector": func(_ *clusterSpec, m *machineSpec) { m.DiskRoles = []v1alpha1.DiskRole{{Role: "data"}} },
		"disk role before Talos 1.10": func(c *clusterSpec, m *machineSpec) {
			c.VersionContract = "v1.9"
			c.KubernetesVersion = "v1.31.0"
			m.DiskRoles = []v1alpha1.DiskRole{{Role: "data", DiskSelector: v1alpha1.DiskSelector{Model: "X"}}}
		},
		"JSON patch": func(c *clusterSpec, _ *machineSpec) {
			c.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: `[{"op":"add","path":"/machine/sysctls","value":{}}]`}}
		},
		"empty patch": func(_ *clusterSpec, m *machineSpec) {
			m.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine: {sysctls: {a: b}}"}, {Inline: "---"}}
		},
		"patch with an unknown field": func(c *clusterSpec, _ *machineSpec) {
			c.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine: {nonsense: 1}"}}
		},
		"patch that names a file": func(c *clusterSpec, _ *machineSpec) {
			c.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "@/etc/hostname"}}
		},
		"patch of the machine type": func(c *clusterSpec, _ *machineSpec) {
			c.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine: {type: controlplane}"}}
		},
		"patch of the endpoint": func(c *clusterSpec, _ *machineSpec) {
			c.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "cluster: {controlPlane: {endpoint: 'https://203.0.113.1:6443'}}"}}
		},
		"patch of the disk": func(c *clusterSpec, _ *machineSpec) {
			c.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine: {install: {disk: /dev/sdb}}"}}
		},
		"patch that deletes the token": func(c *clusterSpec, _ *machineSpec) {
			c.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine: {token: {$patch: delete}}"}}
		},
		"patch that deletes the machine section": func(c *clusterSpec, _ *machineSpec) {
			c.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine: {$patch: delete}"}}
		},
		"patch that deletes the cluster section": func(_ *clusterSpec, m *machineSpec) {
			m.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "cluster: {$patch: delete}"}}
		},
		"key in a patch": func(c *clusterSpec, _ *machineSpec) {
			c.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: fmt.Sprintf("machine: {nonsense: %q}", key)}}
		},
		"token in a patch": func(c *clusterSpec, _ *machineSpec) {
			c.ConfigPatches = []v1alpha1.ConfigPatch{
				{Inline: "machine: {type: " + bundle.TrustdInfo.Token + ", sysctls: " + bundle.Cluster.Secret + "}"},
			}
		},
		"token in a label": func(_ *clusterSpec, m *machineSpec) {
			m.NodeLabels = map[string]string{"a": bundle.Secrets.BootstrapToken + "/"}
		},
		"token as the role":     func(_ *clusterSpec, m *machineSpec) { m.Role = v1alpha1.MachineRole(bundle.Secrets.BootstrapToken) },
		"secret as the version": func(c *clusterSpec, _ *machineSpec) { c.VersionContract = bundle.Cluster.Secret },
	} {
		t.Run(name, func(t *testing.T) {
			data, err := Render(newInput(bundle, change))
			require.Error(t, err, "rendered")
			assert.Nil(t, data)
			// The YAML parser quotes the beginning of a wrong value.
			golden.Record(t, strings.ReplaceAll(err.Error(), bundle.Cluster.Secret[:7], "SECRET"))
			checkNoLeak(t, bundle, err.Error())
		})
	}
	_, err := Render(newInput(nil, nil))
	require.Error(t, err, "without a bundle")
	golden.Record(t, err.Error())
}

// Req: T-13
func TestPatchesCannotOverrideApproval(t *testing.T) {
	bundle := newBundle(t)
	for _, tc := range []struct {
		name, talos, patch string
		refused            bool
	}{
		{"disk wipe", "v1.13", "machine: {install: {wipe: true}}", true},
		{"changed label", "v1.13", "machine: {nodeLabels: {line: other}}", true},
		{"labels removed", "v1.13", "machine: {nodeLabels: {$patch: delete}}", true},
		{"changed taint", "v1.13", "machine: {nodeTaints: {plant: 'other:NoSchedule'}}", true},
		{"host name", "v1.13", "apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: other", true},
		{"host name removed", "v1.13", "apiVersion: v1alpha1\nkind: HostnameConfig\n$patch: delete", true},
		{
			"new address of a link", "v1.13",
			"apiVersion: v1alpha1\nkind: LinkConfig\nname: fieldplane0\naddresses: [{address: 203.0.113.9/24}]", true,
		},
		{
			"another network card for a link", "v1.13",
			"apiVersion: v1alpha1\nkind: LinkAliasConfig\nname: fieldplane0\nselector: {match: 'true'}", true,
		},
		{
			"another disk for a volume", "v1.13",
			"apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: data\nprovisioning: {diskSelector: {match: 'true'}}", true,
		},
		{"volume removed", "v1.13", "apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: data\n$patch: delete", true},
		{"host name in Talos 1.10", "v1.10", "machine: {network: {hostname: other}}", true},
		{"same value", "v1.13", "machine: {nodeLabels: {line: mixing}}", false},
		{"new label", "v1.13", "machine: {nodeLabels: {floor: '2'}}", false},
		{"new volume", "v1.13", "apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: more\n" +
			"provisioning: {maxSize: 1GiB, diskSelector: {match: 'disk.rotational'}}", false},
		{"name servers", "v1.13", "apiVersion: v1alpha1\nkind: ResolverConfig\nnameservers: [{address: 192.0.2.53}]", false},
		{"installer image", "v1.13", "machine: {install: {image: 'ghcr.io/siderolabs/installer:v1.13.9'}}", false},
	} {
		for _, owner := range []string{"cluster", "machine"} {
			t.Run(owner+" "+tc.name, func(t *testing.T) {
				_, err := Render(newInput(bundle, func(c *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) {
					c.VersionContract = tc.talos
					if tc.talos == "v1.10" {
						c.KubernetesVersion = "v1.33.0"
					}
					m.Role = v1alpha1.RoleControlPlane
					m.NodeLabels = map[string]string{"line": "mixing"}
					m.NodeTaints = []v1alpha1.NodeTaint{{Key: "plant", Value: "mixing", Effect: "NoSchedule"}}
					m.Network = &v1alpha1.MachineNetwork{Hostname: "mixer-1", Links: []v1alpha1.MachineLinkConfig{{
						PermanentMAC: "b4:45:06:aa:00:01", Addresses: []string{"192.0.2.10/24"}, Gateway: "192.0.2.1",
					}}}
					m.DiskRoles = []v1alpha1.DiskRole{{Role: "data", MinSize: "10GiB", DiskSelector: v1alpha1.DiskSelector{Type: "ssd"}}}
					patches := map[string]*[]v1alpha1.ConfigPatch{"cluster": &c.ConfigPatches, "machine": &m.ConfigPatches}
					*patches[owner] = []v1alpha1.ConfigPatch{{Inline: tc.patch}}
				}))
				require.Equal(t, tc.refused, err != nil, err)
				if err != nil {
					golden.Record(t, err.Error())
				}
			})
		}
	}
}

// Req: T-13, T-15
func TestRenderIncludesApprovedSettings(t *testing.T) {
	bundle := newBundle(t)
	mtu := int32(1400)
	provider := mustRender(t, newInput(bundle, func(c *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) {
		c.InstallImage = "registry.example/installer:v1"
		c.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine: {sysctls: {net.core.somaxconn: '1', vm.swappiness: '1'}}"}}
		m.ConfigPatches = []v1alpha1.ConfigPatch{
			{Inline: "machine: {sysctls: {vm.swappiness: '2'}}"},
			{Inline: "apiVersion: v1alpha1\nkind: KmsgLogConfig\nname: remote\nurl: tcp://192.0.2.9:514\n"},
		}
		m.NodeLabels = map[string]string{"topology.kubernetes.io/zone": "hall-3", "on": "true"}
		m.Role = v1alpha1.RoleControlPlane
		m.NodeTaints = []v1alpha1.NodeTaint{
			{Key: "dedicated", Value: "line-1", Effect: v1alpha1.TaintNoSchedule}, {Key: "quiet", Effect: v1alpha1.TaintNoExecute},
		}
		m.Install = &v1alpha1.MachineInstall{
			Wipe: true, DiskSelector: &v1alpha1.DiskSelector{Capacity: ">= 100GB", Type: v1alpha1.DiskTypeNVMe},
		}
		m.DiskRoles = []v1alpha1.DiskRole{{Role: "data", DiskSelector: v1alpha1.DiskSelector{Model: "SAMSUNG*"}, MinSize: "10GiB"}}
		m.Network = &v1alpha1.MachineNetwork{
			Hostname: "line-1",
			Links: []v1alpha1.MachineLinkConfig{
				{PermanentMAC: "B4:45:06:AA:00:01", Addresses: []string{"192.0.2.10/24"}, Gateway: "192.0.2.254", MTU: &mtu},
				{PermanentMAC: "b4:45:06:aa:00:02"},
			},
			Nameservers: []string{"192.0.2.53"},
			TimeServers: []string{"192.0.2.123"},
		}
	}))
	raw := provider.RawV1Alpha1().MachineConfig
	assert.Equal(t, "hall-3", raw.MachineNodeLabels["topology.kubernetes.io/zone"])
	assert.Equal(t, "true", raw.MachineNodeLabels["on"])

	assert.Equal(t, "line-1:NoSchedule", raw.MachineNodeTaints["dedicated"])
	assert.Equal(t, ":NoExecute", raw.MachineNodeTaints["quiet"])
	assert.Equal(t, "2", raw.MachineSysctls["vm.swappiness"], "patches of the cluster come before those of the machine")
	assert.Equal(t, "1", raw.MachineSysctls["net.core.somaxconn"], "patches of the cluster come before those of the machine")
	assert.Empty(t, raw.MachineInstall.InstallDisk)
	assert.NotNil(t, raw.MachineInstall.InstallDiskSelector)
	assert.True(t, raw.MachineInstall.Zero())
	assert.Equal(t, "registry.example/installer:v1", raw.MachineInstall.InstallImage)

	assert.Equal(t, "line-1", provider.NetworkHostnameConfig().Hostname())
	kinds := map[string]int{}
	for _, doc := range provider.Documents() {
		kinds[doc.Kind()]++
		switch doc := doc.(type) {
		case *network.LinkAliasConfigV1Alpha1:
			text := doc.Selector.Match.String()
			assert.Contains(t, text, `mac(link.permanent_addr) == "b4:45:06:aa:00:0`, "alias %s matches %s", doc.Name(), text)
		case *network.LinkConfigV1Alpha1:
			if static := len(doc.LinkAddresses) > 0; static != (doc.LinkMTU == 1400) || static != (len(doc.LinkRoutes) == 1) {
				t.Errorf("link %s: %+v", doc.Name(), doc.CommonLinkConfig)
			}
		case *block.UserVolumeConfigV1Alpha1:
			text := doc.ProvisioningSpec.DiskSelectorSpec.Match.String()
			assert.Equal(t, "data", doc.Name())
			assert.Contains(t, text, `glob("SAMSUNG*", disk.model)`)
			assert.Contains(t, text, "!system_disk")
		}
	}

	for kind, want := range map[string]int{
		"v1alpha1": 1, "HostnameConfig": 1, "LinkAliasConfig": 2, "LinkConfig": 2, "DHCPv4Config": 1, "ResolverConfig": 1,
		"TimeSyncConfig": 1, "UserVolumeConfig": 1, "KmsgLogConfig": 1,
	} {
		assert.Equal(t, want, kinds[kind], kind)
	}
}

// Req: T-15
func TestOlderTalosHasNetworkInMachineSection(t *testing.T) {
	data, err := Render(newInput(newBundle(t), func(c *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) {
		c.VersionContract = "v1.11.5"
		c.KubernetesVersion = "v1.34.1"
		m.Network = &v1alpha1.MachineNetwork{
			Hostname: "line-1",
			Links: []v1alpha1.MachineLinkConfig{{
				PermanentMAC: "b4:45:06:aa:00:01", Addresses: []string{"192.0.2.10/24"}, Gateway: "192.0.2.254",
			}},
			Nameservers: []string{"192.0.2.53"},
			TimeServers: []string{"192.0.2.123"},
		}
	}))
	require.NoError(t, err)

	var rendered struct {
		Machine struct {
			Network struct {
				Hostname    string
				Nameservers []string
				Interfaces  []struct {
					DeviceSelector struct {
						PermanentAddr string `yaml:"permanentAddr"`
					} `yaml:"deviceSelector"`
					Addresses []string
				}
			}
			Time    struct{ Servers []string }
			Install struct{ Image string }
		}
	}

	decoder := yaml.NewDecoder(bytes.NewReader(data))
	require.NoError(t, decoder.Decode(&rendered))
	assert.ErrorIs(t, decoder.Decode(&yaml.Node{}), io.EOF, "has more than one document")
	m := rendered.Machine
	assert.Equal(t, "line-1", m.Network.Hostname)
	assert.Equal(t, []string{"192.0.2.53"}, m.Network.Nameservers)
	assert.Equal(t, []string{"192.0.2.123"}, m.Time.Servers)
	require.Len(t, m.Network.Interfaces, 1)
	assert.Equal(t, "b4:45:06:aa:00:01", m.Network.Interfaces[0].DeviceSelector.PermanentAddr)
	assert.Equal(t, []string{"192.0.2.10/24"}, m.Network.Interfaces[0].Addresses)
	assert.True(t, strings.HasSuffix(m.Install.Image, ":v1.11.5"), "installer %q", m.Install.Image)
}

// Req: A-04, T-13
func TestValidatePatch(t *testing.T) {
	for _, tc := range []struct {
		name, patch string
		refused     bool
	}{
		{"machine section", "machine: {sysctls: {a: b}}", false},
		{"another document", "apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: a\nauto: off", false},
		{
			"several documents",
			"machine: {sysctls: {a: b}}\n---\napiVersion: v1alpha1\nkind: KmsgLogConfig\nname: a\nurl: tcp://192.0.2.1:514", false,
		},
		{"deletion", "machine: {sysctls: {$patch: delete}}", false},
		{"strategic merge patch in JSON", `{"machine": {"sysctls": {"a": "b"}}}`, false},
		{"installer image", "machine: {install: {image: x}}", false},
		{"nothing", "", true},
		{"blanks", " \n\t", true},
		{"separator", "---", true},
		{"two separators", "---\n---\n", true},
		{"comment", "# later", true},
		{"empty mapping", "{}", true},
		{"null", "null", true},
		{"JSON patch", `[{"op": "remove", "path": "/machine/token"}]`, true},
		{"JSON patch in YAML", "- op: remove\n  path: /machine/token", true},
		{"JSON patch as the second document", "machine: {sysctls: {a: b}}\n---\n- op: remove\n  path: /machine/token", true},
		{"empty list", "[]", true},
		{"file name with @", "@patch.yaml", true},
		{"file name", "patch.yaml", true},
		{"invalid YAML", "machine: [", true},
		{"unknown field", "machine: {nonsense: 1}", true},
		{"unknown kind", "apiVersion: v1alpha1\nkind: Nonsense", true},
		{"document of Talos 1.14", "apiVersion: v1alpha1\nkind: SysctlConfig\nparams: {a: b}", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			err := ValidatePatch([]byte(tc.patch))
			require.Equal(t, tc.refused, err != nil, err)
			if err != nil {
				golden.Record(t, err.Error())
				assert.NotContains(t, err.Error(), "\n")
			}
		})
	}
}

// Req: T-13, L-09
func TestPatchesCannotChangeProtectedFields(t *testing.T) {
	bundle := newBundle(t)
	for _, tc := range []struct{ name, patch, want string }{
		{"machine type", "machine: {type: worker}", "machine.type"},
		{"machine token", "machine: {token: a}", "machine.token"},
		{"machine CA", "machine: {ca: {crt: YQ==, key: YQ==}}", "machine.ca"},
		{"accepted CAs", "machine: {acceptedCAs: [{crt: YQ==}]}", "machine.acceptedCAs"},
		{"install disk", "machine: {install: {disk: /dev/sdb}}", "spec.install"},
		{"install disk selector", "machine: {install: {diskSelector: {model: X}}}", "spec.install"},
		{"cluster ID", "cluster: {id: a}", "cluster.id"},
		{"cluster secret", "cluster: {secret: a}", "cluster.secret"},
		{"bootstrap token", "cluster: {token: a.b}", "cluster.token"},
		{"cluster CA", "cluster: {ca: {crt: YQ==, key: YQ==}}", "cluster.ca"},
		{"accepted cluster CAs", "cluster: {acceptedCAs: [{crt: YQ==}]}", "cluster.acceptedCAs"},
		{"aggregator CA", "cluster: {aggregatorCA: {crt: YQ==, key: YQ==}}", "cluster.aggregatorCA"},
		{"service account key", "cluster: {serviceAccount: {key: YQ==}}", "cluster.serviceAccount"},
		{"etcd CA", "cluster: {etcd: {ca: {crt: YQ==, key: YQ==}}}", "cluster.etcd.ca"},
		{"secretbox key", "cluster: {secretboxEncryptionSecret: a}", "cluster.secretboxEncryptionSecret"},
		{"AES key", "cluster: {aescbcEncryptionSecret: a}", "cluster.aescbcEncryptionSecret"},
		{"endpoint", "cluster: {controlPlane: {endpoint: 'https://203.0.113.1'}}", "spec.controlPlaneEndpoint"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			_, err := Render(newInput(bundle, func(c *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) {
				m.Role = v1alpha1.RoleControlPlane
				c.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine: {sysctls: {a: b}}"}, {Inline: tc.patch}}
			}))
			assert.ErrorContains(t, err, "cluster spec.configPatches[1]: must not change")
			assert.ErrorContains(t, err, tc.want)
		})
	}
}

// Req: A-04
func TestExpensivePatchesAreRefused(t *testing.T) { validateExpensivePatches(t) }

func BenchmarkCostExpensivePatches(b *testing.B) { validateExpensivePatches(b) }

func validateExpensivePatches(t testing.TB) {
	keys := func(n int) string {
		var text strings.Builder
		for i := range n {
			fmt.Fprintf(&text, "\n    k%d: v", i)
		}
		return text.String()
	}

	for name, tc := range map[string]struct{ patch, want string }{
		"many keys": {
			"machine:\n  sysctls:" + keys(30_000), "at most 1024 keys in a mapping, but has 30000 in line 3",
		},
		"many keys in a list": {
			"machine:\n  kernel:\n    modules: [{name: x}, {name: y,\n" + strings.ReplaceAll(keys(20_000), "v", "v,") + "}]",
			"at most 1024 keys",
		},
		"many keys in the second document": {
			"machine: {sysctls: {a: b}}\n---\napiVersion: v1alpha1\nkind: X\nmore:" + keys(20_000), "at most 1024 keys",
		},
		"many keys before invalid YAML": {"machine:\n  sysctls:" + keys(20_000) + "\n---\n}", "at most 1024 keys"},
		"duplicate key": {"machine:\n  sysctls:" + strings.Repeat("\n    a: b", 1000),
			"must not have duplicate keys in a mapping, but has one in line 4"},
		"duplicate key in many mappings": {
			"machine:\n  kernel: {modules: [" + strings.Repeat("{"+strings.Repeat("a: ,", 1000)+"},", 100) + "]}",
			"must not have duplicate keys",
		},
		"lists as keys": {
			"machine: {sysctls: {" + strings.Repeat("? [a] : b,", 1000) + "}}", "must have only text as keys",
		},
		"patch too large": {"#" + strings.Repeat("x", 1<<20), "at most 512 KiB, but has 1025"},
		"1000 keys":       {"machine:\n  sysctls:" + keys(1000), ""},
		"long text": {
			"machine: {files: [{op: create, path: /var/x, permissions: 0o600, content: " + strings.Repeat("x", 400<<10) + "}]}", "",
		},
	} {
		testkit.Run(t, name, func(t testing.TB) {
			var err error
			// Without limits, some of them take minutes.
			testkit.AtMost(t, testkit.Cost{AllocatedMiB: 1024, CPU: 15 * time.Second}, name, func() {
				err = ValidatePatch([]byte(tc.patch))
			})
			if tc.want == "" {
				assert.NoError(t, err)
			}
			assert.False(t, tc.want != "" && (err == nil || !strings.Contains(err.Error(), tc.want)), "%v, %q", err, tc.want)
		})
	}
}

// Req: T-15, T-16
func TestParseBundle(t *testing.T) {
	good, err := sharedBundle()
	require.NoError(t, err)
	bundle, err := ParseBundle(good)
	require.NoError(t, err)

	assert.NotNil(t, bundle.Clock, "has no clock")
	without := func(section string) []byte {
		var out []string
		skipping := false
		for line := range strings.Lines(string(good)) {
			if !strings.HasPrefix(line, " ") {
				skipping = strings.HasPrefix(line, section+":")
			}
			if !skipping {
				out = append(out, line)
			}
		}
		return []byte(strings.Join(out, ""))
	}

	for name, data := range map[string][]byte{
		"nothing":               nil,
		"empty mapping":         []byte("{}"),
		"text":                  []byte(bundle.Cluster.Secret),
		"truncated in a key":    good[:bytes.Index(good, []byte("key: "))+45],
		"two documents":         append(slices.Clone(good), "\n---\na: b\n"...),
		"unknown field":         append(slices.Clone(good), "extra: x\n"...),
		"cluster missing":       without("cluster"),
		"secrets missing":       without("secrets"),
		"trustd missing":        without("trustdinfo"),
		"certificates missing":  without("certs"),
		"invalid certificate":   bytes.Replace(good, []byte("        crt: LS0t"), []byte("        crt: aGVs"), 1),
		"invalid base64":        bytes.Replace(good, []byte("        key: LS0t"), []byte("        key: '%%%'#"), 1),
		"machine configuration": []byte("version: v1alpha1\nmachine: {type: worker}\n"),
	} {
		t.Run(name, func(t *testing.T) {
			have, err := ParseBundle(data)
			require.Error(t, err)
			require.Nil(t, have)
			golden.Record(t, err.Error())
			checkNoLeak(t, bundle, err.Error())
		})
	}
	_, err = GenerateBundle("latest")
	assert.Error(t, err, "a bundle without a version was created")
}

// Req: T-15
func TestBundleMaterialContainsAllValues(t *testing.T) {
	bundle := newBundle(t)
	material := BundleMaterial(bundle)
	// These are 4 tokens and secrets with two halves, the ID, the secretbox key, and 9 certificates and keys in three forms.
	assert.GreaterOrEqual(t, len(material), 35)
	config, err := Render(newInput(bundle, func(_ *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) {
		m.Role = v1alpha1.RoleControlPlane
	}))
	require.NoError(t, err)
	assert.NotContains(t, Redact(string(config), bundle), "LS0t", "a scrubbed configuration still contains a certificate or key")
	assert.Nil(t, BundleMaterial(nil), "material without a bundle")
}

// Req: T-15. Messages of a node are truncated before the secrets in them are known.
func TestRedactRemovesTruncatedSecrets(t *testing.T) {
	bundle := newBundle(t)
	key := base64.StdEncoding.EncodeToString(bundle.Certs.OS.Key)
	for _, tc := range []struct{ name, text, want string }{
		{"whole secret", "the key " + key + " is bad", "the key *** is bad"},
		{"first half of a secret", "the key " + key[:len(key)/2], "the key ***"},
		{
			"secret without its last character",
			"the token " + strings.TrimSuffix(bundle.TrustdInfo.Token, bundle.TrustdInfo.Token[len(bundle.TrustdInfo.Token)-1:]),
			"the token ***",
		},
		{"no secret", "the machine is not ready", "the machine is not ready"},
		{"nothing", "", ""},
	} {
		assert.Equal(t, tc.want, Redact(tc.text, bundle), tc.name)
	}
	assert.Equal(t, "text", Redact("text", nil), "without a bundle")
}

// Req: T-15. Conditions, Events and the output of the plugin must have one line.
func TestOneLineRemovesBulletsAndCounts(t *testing.T) {
	for _, tc := range []struct{ said, want string }{
		{"no role", "no role"},
		{"1 error occurred:\n\t* v1alpha1.Config: 1 error occurred:\n\t* a and b can't be used together\n\n\n",
			"v1alpha1.Config: a and b can't be used together"},
		{"2 errors occurred:\n\t* first\n\t* second:\n\t  more\n\n", "first; second: more"},
	} {
		assert.Equal(t, tc.want, oneLine(errors.New(tc.said)))
	}
	_, err := Render(newInput(newBundle(t), func(_ *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) {
		m.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine: {install: {extraKernelArgs: [quiet]}}"}}
	}))
	require.Error(t, err)
	assert.False(t, strings.ContainsAny(err.Error(), "\n\t*"), "%q", err)
	assert.NotContains(t, err.Error(), "occurred")
}

func FuzzValidatePatch(f *testing.F) {
	for _, seed := range []string{"machine: {sysctls: {a: b}}", "[]", "---", "@x", "machine: {$patch: delete}", "a: &a [*a]"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, patch []byte) {
		if ValidatePatch(patch) != nil {
			return
		}
		assert.NotEmpty(t, strings.TrimSpace(string(patch)), "an empty patch passed")
	})
}
