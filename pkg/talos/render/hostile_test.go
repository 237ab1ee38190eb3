package render

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// withPatches returns the input of a control plane.
func withPatches(patches ...string) Input {
	return newInput(placeholderBundle(), func(_ *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) {
		m.Role = v1alpha1.RoleControlPlane
		for _, patch := range patches {
			m.ConfigPatches = append(m.ConfigPatches, v1alpha1.ConfigPatch{Inline: patch})
		}
	})
}

// numbered repeats a format with the numbers from 0 to count-1.
func numbered(count int, format string) string {
	var out strings.Builder
	for i := range count {
		fmt.Fprintf(&out, format, i)
	}
	return out.String()
}

// The machinery panics when it copies or merges some values of fields that have no schema.
//
// Req: L-09
func TestValuesWithoutSchemaCauseNoPanic(t *testing.T) {
	values := []string{"null", "hunter2", "[a]", "{a: b}", "{1: hunter2}", "{true: a}", "2020-01-01"}
	for _, field := range []string{"machine: {kubelet: {extraConfig: {a: %s}}}", "machine: {pods: [{a: %s}]}"} {
		for _, first := range values {
			patch := fmt.Sprintf(field, first)
			assert.NotPanics(t, func() { _, _, _ = Normalize([]byte("version: v1alpha1\n" + patch)) }, patch)
			for _, second := range values {
				assert.NotPanics(t, func() {
					_, err := Preview(withPatches(patch, fmt.Sprintf(field, second)))
					assert.NotContains(t, fmt.Sprint(err), "hunter2")
				}, "%s, then %s", patch, second)
			}
		}
	}
	_, err := Render(withPatches("machine: {pods: [{metadata: {creationTimestamp: 2020-01-01T00:00:00Z}}]}"))
	require.ErrorContains(t, err, "Quote dates")
}

// Req: L-09
func TestManyValuesAndLongKeysAreRefused(t *testing.T) {
	for patch, want := range map[string]string{
		"machine: {network: {interfaces: [" + strings.Repeat("{},", 10_000) + "]}}":           "at most 10000 keys and values",
		"machine: {kubelet: {extraConfig: {? " + strings.Repeat("k", 2000) + " : [{a: b}]}}}": "at most 1024 bytes",
	} {
		assert.ErrorContains(t, ValidatePatch([]byte(patch)), want)
	}
}

// The server could not read such a configuration from the machine, so it could never change it again.
//
// Req: L-09
func TestLimitsApplyToAllPatchesTogether(t *testing.T) {
	for format, count := range map[string]int{"machine: {sysctls: {%s}}": 600, "machine: {pods: [%s]}": 2000} {
		_, err := Render(withPatches(fmt.Sprintf(format, numbered(count, "a%d: x,")), fmt.Sprintf(format, numbered(count, "b%d: x,"))))
		assert.ErrorContains(t, err, "spec.configPatches[1]: the result must have at most", format)
	}
}

// Req: L-05, L-09
func TestRepeatedItemsWithAnEffectStay(t *testing.T) {
	const file = "{path: /var/a, op: append, content: twice}"
	for _, patch := range []string{
		"cluster: {network: {cni: {name: flannel, flannel: {extraArgs: [--twice, eth0, --twice, eth1]}}}}",
		"machine: {udev: {rules: [twice, other, twice]}}",
		"machine: {files: [" + file + ", " + file + "]}",
		"machine: {kernel: {modules: [{name: can, parameters: [a=twice, a=other, a=twice]}]}}",
		"machine: {kubelet: {extraMounts: [{destination: /var/a, options: [twice, other, twice]}]}}",
		"machine: {install: {grubUseUKICmdline: false, extraKernelArgs: [twice, other, twice]}}",
		"{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: a, environment: [A=twice, A=other, A=twice]}",
	} {
		config, err := Render(withPatches(patch))
		require.NoError(t, err, patch)
		assert.Equal(t, 2, strings.Count(string(config), "twice"), patch)
	}

	// The last filter that matches an address decides.
	const filters = "[10.0.0.0/8, '!10.1.0.0/16', 10.0.0.0/8]"
	for _, field := range []string{
		"machine: {kubelet: {nodeIP: {validSubnets: %s}}}", "machine: {network: {kubespan: {filters: {endpoints: %s}}}}",
	} {
		config, err := Render(withPatches(fmt.Sprintf(field, filters)))
		require.NoError(t, err, field)
		assert.Equal(t, 2, strings.Count(string(config), "10.0.0.0/8"), field)
	}
}

// Talos accepts these files, and then fails in each boot (siderolabs/talos#9550).
//
// Req: L-09
func TestFilesThatStopTheBootAreRefused(t *testing.T) {
	for file, refused := range map[string]bool{
		"path: /var/etc/a.conf, op: create":                       false,
		"path: /etc/cri/conf.d/20-customization.part, op: create": false,
		"path: /etc/kubernetes/manifests/a.yaml, op: create":      false,
		"path: /etc/nfsmount.conf, op: overwrite":                 false,
		"path: /etc/nfsmount.conf, op: create":                    true,
		"path: /var/etc/a.conf":                                   true,
	} {
		t.Run(file, func(t *testing.T) {
			_, err := Render(withPatches("machine: {files: [{" + file + "}]}"))
			require.Equal(t, refused, err != nil, err)
			if err != nil {
				golden.Record(t, err.Error())
			}
		})
	}
}
