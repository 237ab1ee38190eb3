package render

import (
	"fmt"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	configdocument "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/types/block"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/plainyaml"
)

func TestPatchKeepsTheDiskOfAUserVolume(t *testing.T) {
	const header = "apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: data\n"
	provisioningAfter := func(provisioning, patch string) (before, after block.ProvisioningSpec) {
		provider, err := configloader.NewFromBytes([]byte(header + "provisioning: " + provisioning))
		require.NoError(t, err)
		before = provider.Documents()[0].Clone().(*block.UserVolumeConfigV1Alpha1).ProvisioningSpec
		merged, err := merge(provider, []byte(header+patch), config.TalosVersion1_13)
		require.NoError(t, err)
		return before, merged.Documents()[0].(*block.UserVolumeConfigV1Alpha1).ProvisioningSpec
	}
	const selector = "diskSelector: {match: disk.rotational}"
	for _, sizes := range []string{"minSize: 1GiB", "minSize: 1GiB, grow: true", "minSize: 1GiB, maxSize: 2GiB", "maxSize: 80%"} {
		for _, patch := range []string{
			"encryption: {provider: luks2, keys: [{slot: 0, tpm: {}}]}", "filesystem: {type: ext4}", "mount: {secure: true}",
		} {
			before, after := provisioningAfter("{"+selector+", "+sizes+"}", patch)
			assert.Equal(t, before, after, "%s after %s", sizes, patch)
		}
	}
	_, after := provisioningAfter("{"+selector+", minSize: 1GiB}", "volumeType: directory")
	assert.True(t, after.IsZero(), "a directory has no disk")
}

// Req: L-13
func TestRunningConfigurationMayShareAnchors(t *testing.T) {
	const main = "version: v1alpha1\nmachine: {type: worker, sysctls: %s}\n---\n"
	const params = "{a: '1'}"
	want, _, err := Normalize([]byte(fmt.Sprintf(main, params) + doc("SysfsConfig", "params: "+params)))
	require.NoError(t, err)
	shared := []byte(fmt.Sprintf(main, "&p "+params) + doc("SysfsConfig", "params: *p "))
	require.NoError(t, plainyaml.CheckDocuments(shared))
	normal, unknown, err := Normalize(shared)
	require.NoError(t, err)
	assert.Equal(t, string(want), string(normal))
	assert.Empty(t, unknown)
}

// Req: L-13
func TestSecondPatchKeepsWhatItDoesNotSet(t *testing.T) {
	const disk = "provisioning: {diskSelector: {match: disk.rotational}, minSize: 1GiB, maxSize: 2GiB}"
	const encryption = "encryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}"
	for _, tc := range []struct{ kind, name, first, second string }{
		{"VolumeConfig", "name: EPHEMERAL, ", disk, encryption},
		{"VolumeConfig", "name: ETCD, ", disk, encryption},
		{"RawVolumeConfig", "name: a, ", disk, encryption},
		{"SwapVolumeConfig", "name: a, ", disk, encryption},
		{"UserVolumeConfig", "name: a, ", disk, "volumeType: partition, " + encryption},
		{"ExistingVolumeConfig", "name: a, ", "discovery: {volumeSelector: {match: volume.name == 'xfs'}}", "mount: {readOnly: true}"},
		{"OOMConfig", "", "triggerExpression: 'false'", "sampleInterval: 1s"},
	} {
		first := doc(tc.kind, tc.name+tc.first)
		second := doc(tc.kind, tc.name+tc.second)
		bundle := newBundle(t)
		rendered := func(patches ...string) string {
			in := in14(patches...)
			in.Bundle = bundle
			config, err := Render(in)
			require.NoError(t, err, tc.kind)
			return string(config)
		}
		want := rendered(doc(tc.kind, tc.name+tc.first+", "+tc.second))
		assert.Equal(t, want, rendered(first, second), tc.kind)
		assert.Equal(t, want, rendered(first+"\n---\n"+second), tc.kind)
	}

	volume := func(fields string) string { return doc("VolumeConfig", "name: EPHEMERAL, "+fields) }
	provisioning := func(in Input) configdocument.VolumeProvisioningConfig {
		ephemeral, _ := mustRender(t, in).Volumes().ByName("EPHEMERAL")
		return ephemeral.Provisioning()
	}
	for _, deletion := range []string{volume("provisioning: {minSize: {$patch: delete}}"), volume("$patch: delete")} {
		assert.False(t, provisioning(in14(volume(disk), deletion+"\n---\n"+volume(encryption))).MinSize().IsPresent(), deletion)
	}
	assert.True(t, provisioning(in14(volume(disk), volume(encryption), volume("encryption: {$patch: delete}"))).MinSize().IsPresent())
	assert.False(t, provisioning(withPatches(volume(disk), volume(encryption))).MinSize().IsPresent(), "a running cluster must not change")
}
