package render

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/internal/plainyaml"
)

const (
	samplePatches = "testdata/samples/patches.yaml"
	// sampleHashes has lines with a sample's name, its contract, and the hashes of its configurations for both roles. The code that first
	// supported a contract has written them. Never change a line: machines run these configurations.
	sampleHashes = "testdata/samples/hashes.txt"
	notRendered  = "-"
)

var addSamples = flag.Bool("add-samples", false, "append the missing lines to "+sampleHashes)

// samples returns inputs by name and contract. Patches are combined with the last contract of each older format, and all later ones.
func samples(t *testing.T) map[string]Input {
	t.Helper()
	text, err := os.ReadFile(samplePatches)
	require.NoError(t, err)
	patches, err := plainyaml.Decode[map[string][]string](text)
	require.NoError(t, err)
	inputs := map[string]Input{}
	for minor := 2; minor <= newestContract.Minor; minor++ {
		contract := fmt.Sprintf("v1.%d", minor)
		add := func(name string, change func(*v1alpha1.TalosClusterSpec, *v1alpha1.TalosMachineSpec)) Input {
			in := withContract(newInput(placeholderBundle(), change), contract)
			in.Cluster.Spec.KubernetesVersion = fmt.Sprintf("v1.%d.1", minor+22)
			inputs[name+" "+contract] = in
			return in
		}
		add("defaults", nil)
		add("approval", everySetting)
		add("approval-without-volumes", everySetting).Machine.Spec.DiskRoles = nil
		keys := add("aescbc", nil).Bundle.Secrets
		keys.AESCBCEncryptionSecret, keys.SecretboxEncryptionSecret = keys.SecretboxEncryptionSecret, ""
		if minor != 11 && minor < 13 {
			continue
		}
		for name, texts := range patches[0] {
			cluster := add(name, nil).Cluster
			for _, text := range texts {
				cluster.Spec.ConfigPatches = append(cluster.Spec.ConfigPatches, v1alpha1.ConfigPatch{Inline: text})
			}
		}
	}
	return inputs
}

// The server recognizes a running configuration by the hash of its normal form. After an update of a library, another hash would look like
// drift, and another result would reach the machine with an unrelated edit.
//
// Req: L-13
func TestReleasedConfigurationsStayTheSame(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(sampleHashes)
	require.NoError(t, err)
	recorded := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		recorded[fields[0]+" "+fields[1]] = fields[2:]
	}
	inputs := samples(t)
	for _, name := range slices.Sorted(maps.Keys(inputs)) {
		in := inputs[name]
		want, isRecorded := recorded[name]
		delete(recorded, name)
		line := name
		for i, role := range roles {
			if isRecorded && want[i] == notRendered {
				continue
			}
			in.Machine.Spec.Role = role
			config, err := Render(in)
			hash := notRendered
			if err == nil {
				hash = HashOf(config)[:12]
				normal, _, err := Normalize(config)
				require.NoError(t, err, name)
				assert.Equal(t, string(config), string(normal), name)
			}
			line += " " + hash
			if isRecorded {
				assert.Equal(t, want[i], hash, "%s %s: error %v", name, role, err)
			}
		}
		if !isRecorded && assert.True(t, *addSamples, "%s has no hashes. Record them with -add-samples", name) {
			text = fmt.Appendln(text, line)
		}
	}
	assert.Empty(t, recorded, "samples were removed")
	if *addSamples {
		require.NoError(t, os.WriteFile(sampleHashes, text, 0o600))
	}
}
