package render

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func renderedBytes(t *testing.T, bundle *secrets.Bundle, change func(*v1alpha1.TalosClusterSpec, *v1alpha1.TalosMachineSpec)) []byte {
	t.Helper()
	data, err := Render(newInput(bundle, change))
	require.NoError(t, err)
	return data
}

// Req: T-15, T-18a
func TestNormalizeIgnoresFormatting(t *testing.T) {
	bundle := newBundle(t)
	for _, c := range []struct {
		name   string
		change func(*v1alpha1.TalosClusterSpec, *v1alpha1.TalosMachineSpec)
	}{
		{"worker", nil},
		{"control plane", func(_ *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) { m.Role = v1alpha1.RoleControlPlane }},
		{"network, volumes and patches", func(cluster *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) {
			m.NodeLabels = map[string]string{"b": "1", "a": "2"}
			m.NodeTaints = []v1alpha1.NodeTaint{{Key: "k", Value: "v", Effect: v1alpha1.TaintNoSchedule}}
			m.DiskRoles = []v1alpha1.DiskRole{{Role: "data", DiskSelector: v1alpha1.DiskSelector{Model: "X*"}, MinSize: "1GiB"}}
			m.Network = &v1alpha1.MachineNetwork{
				Hostname: "n1", Nameservers: []string{"192.0.2.53"}, TimeServers: []string{"192.0.2.123"},
				Links: []v1alpha1.MachineLinkConfig{{
					PermanentMAC: "b4:45:06:00:00:01", Addresses: []string{"192.0.2.7/24"}, Gateway: "192.0.2.1",
				}},
			}
			cluster.ConfigPatches = []v1alpha1.ConfigPatch{
				{Inline: "machine:\n  sysctls:\n    vm.swappiness: \"1\"\n"},
				{Inline: "cluster:\n  network:\n    cni:\n      name: none\n"},
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			rendered := renderedBytes(t, bundle, c.change)
			// A node can return comments, other indentation and other quotes.
			other := "# a comment\n" + strings.ReplaceAll(string(rendered), "debug: false", "debug:   false # no")
			require.NotEqual(t, string(rendered), other, "the test did not change the text")
			for _, in := range [][]byte{rendered, []byte(other)} {
				normal, _, err := Normalize(in)
				require.NoError(t, err)
				assert.Equal(t, rendered, normal)
			}
		})
	}
}

// Req: L-09
func TestRepeatedListItemsAppearOnce(t *testing.T) {
	bundle := newBundle(t)
	for _, tc := range []struct{ patch, item string }{
		{"machine: {certSANs: [plant.example]}", "- plant.example"},
		{"cluster: {apiServer: {certSANs: [plant.example]}}", "- plant.example"},
		{"machine: {kernel: {modules: [{name: can}]}}", "name: can"},
		{"machine: {registries: {mirrors: {a.example: {endpoints: ['https://m.example']}}}}", "https://m.example"},
		{"cluster: {inlineManifests: [{name: one, contents: x}]}", "name: one"},
		{"apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\nroutes: [{gateway: 192.0.2.254}]", "192.0.2.254"},
	} {
		once := renderedBytes(t, bundle, func(c *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) {
			m.Role = v1alpha1.RoleControlPlane
			c.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: tc.patch}}
			m.ConfigPatches = c.ConfigPatches
		})
		assert.Equal(t, 1, strings.Count(string(once), tc.item), tc.patch)
	}
}

// Req: L-09, I-13
func TestPatchesApplyByRoleAndSelector(t *testing.T) {
	bundle := newBundle(t)
	selector := &metav1.LabelSelector{MatchLabels: map[string]string{"line": "a"}}
	for _, role := range []v1alpha1.MachineRole{v1alpha1.RoleControlPlane, v1alpha1.RoleWorker} {
		for _, line := range []string{"a", "b"} {
			in := newInput(bundle, func(c *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) {
				m.Role = role
				c.ConfigPatches = []v1alpha1.ConfigPatch{
					{Role: v1alpha1.RoleControlPlane, Inline: "cluster: {etcd: {extraArgs: {by-role: x}}}"},
					{MachineSelector: selector, Inline: "machine: {sysctls: {by.selector: x}}"},
					{MachineSelector: selector, Role: v1alpha1.RoleWorker, Inline: "machine: {sysctls: {by.both: x}}"},
				}
			})
			in.Machine.Spec.NodeLabels = map[string]string{"line": line}
			in.Machine.Labels = selector.MatchLabels // Editors can set them, so they select nothing.
			config, err := Render(in)
			require.NoError(t, err)
			assert.Equal(t, role == v1alpha1.RoleControlPlane, bytes.Contains(config, []byte("by-role")))
			assert.Equal(t, line == "a", bytes.Contains(config, []byte("by.selector")))
			assert.Equal(t, line == "a" && role == v1alpha1.RoleWorker, bytes.Contains(config, []byte("by.both")))
		}
	}
}

// Req: L-09
func TestWorkersRegisterWithTheirTaints(t *testing.T) {
	const startup = "machine: {kubelet: {extraConfig: {registerWithTaints: [{key: startup, effect: NoExecute}]}}}"
	in := newInput(newBundle(t), func(c *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) {
		c.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: startup}}
		m.NodeLabels = map[string]string{"line": "a"}
		m.NodeTaints = []v1alpha1.NodeTaint{{Key: "plant", Value: "mixing", Effect: v1alpha1.TaintNoSchedule}}
	})
	worker := mustRender(t, in)
	assert.Empty(t, worker.K8sNodeConfig().Taints())
	assert.EqualValues(t, map[string]string{"line": "a"}, worker.K8sNodeConfig().Labels())
	assert.Equal(t, []any{
		map[string]any{"key": "startup", "effect": "NoExecute"}, map[string]any{"key": "plant", "value": "mixing", "effect": "NoSchedule"},
	}, worker.K8sKubeletConfig().ExtraConfig()["registerWithTaints"])

	in.Machine.Spec.NodeTaints[0].Key = "startup"
	_, err := Render(in)
	require.ErrorContains(t, err, "spec.nodeTaints[0]: a patch has the same key")

	in.Machine.Spec.Role = v1alpha1.RoleControlPlane
	assert.Equal(t, map[string]string{"startup": "mixing:NoSchedule", "node-role.kubernetes.io/control-plane": "NoSchedule"},
		mustRender(t, in).K8sNodeConfig().Taints())
}

// Req: T-15
func TestDiskRoleNeedsNoSize(t *testing.T) {
	config := renderedBytes(t, newBundle(t), func(_ *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) {
		m.DiskRoles = []v1alpha1.DiskRole{{Role: "data", DiskSelector: v1alpha1.DiskSelector{Model: "X"}}}
	})
	assert.Contains(t, string(config), "grow: true")
}

// withSecret returns a control plane with a patch from a Secret.
func withSecret(bundle *secrets.Bundle, patch string) Input {
	ref := v1alpha1.SecretKeyReference{Name: "plant-patches", Key: "a"}
	in := newInput(bundle, func(c *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) {
		m.Role = v1alpha1.RoleControlPlane
		c.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine: {env: {VISIBLE: inline}}"}, {SecretRef: &ref}}
	})
	in.Secrets = SecretPatches{ref: {Text: []byte(patch)}}
	return in
}

// Each patch has the secret in another kind of field. Talos's own redaction knows only few of them.
//
// Req: T-15, L-09
func TestValuesFromSecretsAndMachinesAreHidden(t *testing.T) {
	const secret = "hunter2-x"
	bundle := newBundle(t)
	without := withSecret(bundle, "machine: {sysctls: {a: b}}")
	for _, patch := range []string{
		"machine: {env: {PROXY: %s}}",
		"machine: {files: [{op: create, path: /var/x, permissions: 0o600, content: %s}]}",
		"machine: {registries: {config: {r.example: {auth: {username: u, password: %s}}}}}",
		"machine: {registries: {mirrors: {r.example: {endpoints: ['https://u:%s@m.example']}}}}",
		"machine: {registries: {mirrors: {r.example: {endpoints: ['https://m.example/?k=%s']}}}}",
		"machine: {kubelet: {extraArgs: {x: %s}}}",
		"machine: {kubelet: {extraConfig: {x: [{y: %s}]}}}",
		"machine: {pods: [{apiVersion: v1, kind: Pod, metadata: {name: %s}}]}",
		"machine: {nodeAnnotations: {x: %s}}",
		"cluster: {inlineManifests: [{name: a, contents: %s}]}",
		"cluster: {extraManifestHeaders: {X: %s}}",
		"cluster: {apiServer: {env: {X: %s}}}",
		"cluster: {etcd: {extraArgs: {x: %s}}}",
		"{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: vpn, environment: [X=%s]}",
		"{apiVersion: v1alpha1, kind: RegistryAuthConfig, name: r.example, username: u, password: %s}",
		"{apiVersion: v1alpha1, kind: SideroLinkConfig, apiUrl: 'https://a.example/?jointoken=%s'}",
	} {
		t.Run(patch, func(t *testing.T) {
			in := withSecret(bundle, fmt.Sprintf(patch, secret))
			running, err := Render(in)
			require.NoError(t, err)
			require.Contains(t, string(running), secret)

			shown, err := Redacted(in)
			require.NoError(t, err)
			assert.Contains(t, string(shown), "VISIBLE: inline")
			onlyOnMachine, err := Difference(running, without)
			require.NoError(t, err)
			rotated, err := Difference(running, withSecret(bundle, fmt.Sprintf(patch, secret+"2")))
			require.NoError(t, err)
			for _, text := range []string{string(shown), onlyOnMachine, rotated} {
				assert.Contains(t, text, redacted)
				for _, value := range append(privateOf(bundle), secret) {
					assert.NotContains(t, text, value)
				}
			}

			same, err := Difference(running, in)
			require.NoError(t, err)
			assert.Empty(t, same)
		})
	}
}

// Req: L-09
func TestSecretsHideEvenPublicFields(t *testing.T) {
	bundle := newBundle(t)
	running, err := Render(withSecret(bundle, "machine: {sysctls: {a: previous-value}}"))
	require.NoError(t, err)
	difference, err := Difference(running, withSecret(bundle, "machine: {sysctls: {a: present-value}}"))
	require.NoError(t, err)
	assert.Contains(t, difference, otherValue)
	assert.NotContains(t, difference, "-value")

	// The machinery changes a URL in place, also in earlier configurations.
	in := withSecret(bundle, "{apiVersion: v1alpha1, kind: KmsgLogConfig, name: a, url: 'tcp://hidden.example:514'}")
	in.Cluster.Spec.ConfigPatches[0].Inline = "{apiVersion: v1alpha1, kind: KmsgLogConfig, name: a, url: 'tcp://a.example:514'}"
	shown, err := Redacted(in)
	require.NoError(t, err)
	assert.NotContains(t, string(shown), "hidden.example")
}

// Req: T-15, L-09
func TestDifferenceShowsPublicValuesOfMachines(t *testing.T) {
	bundle := newBundle(t)
	other := parsedBundle(t, func() ([]byte, error) { return GenerateBundle("v1.6") })
	running, err := Render(withSecret(other, "cluster: {network: {cni: {name: none}, podSubnets: [10.99.0.0/16]}}\n"+
		"---\n{apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 192.0.2.100, link: eth0}"))
	require.NoError(t, err)
	in := withSecret(bundle, "machine: {sysctls: {a: b}}")
	difference, err := Difference(running, in)
	require.NoError(t, err)
	for _, want := range []string{"name: none", "10.99.0.0/16", "-kind: Layer2VIPConfig", "-name: 192.0.2.100", "-link: eth0"} {
		assert.Contains(t, difference, want)
	}
	for _, secret := range append(privateOf(bundle), privateOf(other)...) {
		assert.NotContains(t, difference, secret)
	}

	for _, broken := range []string{"machine: [", "x: " + bundle.TrustdInfo.Token} {
		_, err := Difference([]byte(broken), in)
		require.Error(t, err)
		assert.NotContains(t, err.Error(), bundle.TrustdInfo.Token)
	}
}

// Req: T-15, L-09
func TestErrorsDoNotQuoteSecretPatches(t *testing.T) {
	bundle := newBundle(t)
	for _, patch := range []string{
		"hunter2",
		"machine: {hunter2: 1}",
		"machine: {token: hunter2}",
		"cluster: {network: {dnsDomain: hunter2!}}",
		"machine: {nodeLabels: {hunter2!: hunter2!}}",
	} {
		_, err := Render(withSecret(bundle, patch))
		require.Error(t, err)
		golden.Record(t, patch+"\n  "+err.Error())
		assert.NotContains(t, err.Error(), "hunter2")
	}

	// An error that does not depend on the Secret is shown.
	in := withSecret(bundle, "machine: {sysctls: {a: hunter2}}")
	in.Machine.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "cluster: {network: {dnsDomain: wrong!}}"}}
	_, err := Render(in)
	assert.ErrorContains(t, err, "wrong!")
}

// privateOf returns the secrets of a bundle that a control plane's configuration contains.
func privateOf(bundle *secrets.Bundle) []string {
	out := []string{bundle.Cluster.Secret, bundle.TrustdInfo.Token, bundle.Secrets.BootstrapToken, bundle.Secrets.SecretboxEncryptionSecret}
	for _, key := range [][]byte{bundle.Certs.OS.Key, bundle.Certs.K8s.Key, bundle.Certs.Etcd.Key, bundle.Certs.K8sServiceAccount.Key} {
		out = append(out, pemForms(key)[1])
	}
	return out
}
