package render

import (
	"bytes"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

func renderedBytes(t *testing.T, bundle *secrets.Bundle, change func(*v1alpha1.TalosClusterSpec, *v1alpha1.TalosMachineSpec)) []byte {
	t.Helper()
	data, err := Render(newInput(bundle, change))
	require.NoError(t, err)
	return data
}

// Req: T-15, T-18a
func TestNormaliseIgnoresFormatting(t *testing.T) {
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
				{Inline: "machine:\n  sysctls:\n    vm.swappiness: \"1\"\n"}, {Inline: "cluster:\n  network:\n    cni:\n      name: none\n"},
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			rendered := renderedBytes(t, bundle, c.change)
			// A node can return comments, other indentation and other quotes.
			other := "# a comment\n" + strings.ReplaceAll(string(rendered), "debug: false", "debug:   false # no")
			require.NotEqual(t, string(rendered), other, "the test did not change the text")
			for _, in := range [][]byte{rendered, []byte(other)} {
				normal, _, err := Normalise(in)
				require.NoError(t, err)
				assert.Equal(t, rendered, normal)
			}
		})
	}
}

// Req: T-15
func TestDifferenceContainsNoSecrets(t *testing.T) {
	bundle := newBundle(t)
	other := parsedBundle(t, generateBundle)
	controlPlane := func(_ *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) { m.Role = v1alpha1.RoleControlPlane }
	base := renderedBytes(t, bundle, controlPlane)
	key := "MIIEvQIBADANBgkqhkiG9w0BAQEFAASCBKcwggSjAgEAAoIBAQC7"
	edited := strings.Replace(string(base), "machine:\n",
		"machine:\n    sysctls:\n        vm.swappiness: \"1\"\n    files:\n        - path: /var/key\n          permissions: 0o600\n"+
			"          op: create\n          content: |\n              "+key+"\n", 1)
	for _, c := range []struct {
		name     string
		old, new []byte
		want     []string
	}{
		{"nothing", base, base, nil},
		{"setting, and a key in a file", base, []byte(edited), []string{"+        vm.swappiness: \"1\"", "/var/key", "***"}},
		{"only secrets", base, bytes.ReplaceAll(base, []byte(bundle.TrustdInfo.Token), []byte(other.TrustdInfo.Token)), nil},
		{"everything", base, renderedBytes(t, other, nil), []string{"-    type: controlplane", "+    type: worker"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := Difference(c.old, c.new)
			require.NoError(t, err)
			assert.Equal(t, len(c.want) == 0, got == "")
			for _, want := range c.want {
				assert.Contains(t, got, want)
			}
			// Certificates are public, and Talos does not redact them.
			for _, secret := range append(privateOf(bundle), append(privateOf(other), key)...) {
				assert.NotContains(t, got, secret, "it contains a secret")
			}
		})
	}

	// Check that the inputs contained the secrets.
	for _, secret := range privateOf(bundle) {
		assert.Contains(t, string(base), secret, "the inputs do not contain the secret")
	}
	for _, broken := range []string{"machine: [", "x: " + bundle.TrustdInfo.Token} {
		_, err := Difference(base, []byte(broken))
		require.Error(t, err)
		assert.NotContains(t, err.Error(), bundle.TrustdInfo.Token)

		_, _, err = Normalise([]byte(broken))
		require.Error(t, err)
		assert.NotContains(t, err.Error(), bundle.TrustdInfo.Token)
	}
}

// privateOf returns the secrets of a bundle that a control plane's configuration contains.
func privateOf(bundle *secrets.Bundle) []string {
	out := []string{bundle.Cluster.Secret, bundle.TrustdInfo.Token, bundle.Secrets.BootstrapToken, bundle.Secrets.SecretboxEncryptionSecret}
	for _, key := range [][]byte{bundle.Certs.OS.Key, bundle.Certs.K8s.Key, bundle.Certs.Etcd.Key, bundle.Certs.K8sServiceAccount.Key} {
		out = append(out, pemForms(key)[1])
	}
	return out
}
