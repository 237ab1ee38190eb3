package clusterinit

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
)

const hardeningPage = "../../../../docs/howto/harden-a-machine.md"

// schematicID hashes a schematic as an image factory does: after it has encoded it again.
func schematicID(t *testing.T, text string) string {
	var schematic map[string]any
	require.NoError(t, yaml.Unmarshal([]byte(text), &schematic))
	encoded, err := yaml.Marshal(schematic)
	require.NoError(t, err)
	return fmt.Sprintf("%x", sha256.Sum256(encoded))
}

func TestDocumentedSchematicHasItsID(t *testing.T) {
	const published = "customization: {systemExtensions: {officialExtensions: [siderolabs/iscsi-tools, siderolabs/util-linux-tools]}}"
	require.Equal(t, "613e1592b2da41ae5e265e8789429f22e121aab91cb4deb6bc3c0b6262961245", schematicID(t, published))

	page := docs.Open(t, hardeningPage)
	assert.Contains(t, page.Block("^ID="), "ID="+schematicID(t, page.Block("^customization:"))+"\n")
}

// Req: L-13
func TestDocumentedPatchesHardenTheFirstMachine(t *testing.T) {
	page := docs.Open(t, hardeningPage)
	ca, err := authority.New(time.Now())
	require.NoError(t, err)
	certificate := strings.ReplaceAll(strings.TrimSpace(string(ca.CertificatePEM())), "\n", "\n  ")
	offline := strings.Replace(page.Block("^kind: RegistryMirrorConfig"), "YOUR-CERTIFICATE", certificate, 1)
	disks := page.Block("^kind: VolumeConfig")
	_, encryption, found := strings.Cut(disks, "name: EPHEMERAL\n")
	require.True(t, found)
	disks += "---\napiVersion: v1alpha1\nkind: UserVolumeConfig\nname: data\n" + encryption
	disks += "---\napiVersion: v1alpha1\nkind: VolumeConfig\nname: ETCD\nprovisioning: {maxSize: 8GiB}\n" + encryption

	r := newWorld(t).request
	r.TalosVersion = ""
	r.Patches = [][]byte{[]byte(offline)}
	r.MachinePatches = [][]byte{[]byte(disks)}
	installer := "factory.talos.dev/metal-installer-secureboot/" + schematicID(t, page.Block("^customization:")) + ":v1.15.0"
	p := newPlan(r, v1alpha1.MachineIdentity{UUID: otherUUID}, "", render.MediumOfInstaller(installer))
	p.machine.Spec.DiskRoles = []v1alpha1.DiskRole{{Role: "data", DiskSelector: v1alpha1.DiskSelector{Serial: "B"}}}
	require.NoError(t, p.validate(t.Context()))
	assert.Len(t, p.secretPatches, 2, "both files have a password")

	in := p.input()
	data, err := rendertest.GenerateBundle()
	require.NoError(t, err)
	in.Bundle, err = render.ParseBundle(data)
	require.NoError(t, err)
	// Render validates with Talos's machinery.
	rendered, err := render.Render(in)
	require.NoError(t, err)
	config, err := configloader.NewFromBytes(rendered)
	require.NoError(t, err)

	assert.Equal(t, installer, config.UnattendedInstallConfig().InstallerImage())
	assert.Empty(t, config.DiscoveryServiceConfigs())
	for name, keys := range map[string]int{"STATE": 1, "EPHEMERAL": 2, "ETCD": 2} {
		volume, _ := config.Volumes().ByName(name)
		require.NotNil(t, volume.Encryption(), name)
		require.Len(t, volume.Encryption().Keys(), keys, name)
		assert.Equal(t, []int{7}, volume.Encryption().Keys()[0].TPM().PCRs(), name)
	}
	require.Len(t, config.UserVolumeConfigs(), 2)
	for _, volume := range config.UserVolumeConfigs() {
		onEphemeral := volume.Type().ValueOrZero() == block.VolumeTypeDirectory
		assert.True(t, onEphemeral || volume.Encryption() != nil, "%s is not encrypted", volume.Name())
	}
}

// Req: L-13
func TestInitRefusesPassphraseForState(t *testing.T) {
	for key, refused := range map[string]bool{"static: {passphrase: s3cr3t}": true, "nodeID: {}": false} {
		r := newWorld(t).request
		r.TalosVersion = ""
		patch := "{apiVersion: v1alpha1, kind: VolumeConfig, name: STATE, encryption: {provider: luks2, keys: [{slot: 0, " + key + "}]}}"
		r.Patches = [][]byte{[]byte(patch)}
		err := newPlan(r, v1alpha1.MachineIdentity{UUID: otherUUID}, "", rendertest.PlainMedium("v1.15.0")).validate(t.Context())
		if refused {
			assert.ErrorContains(t, err, "STATE must not have a static key")
		} else {
			assert.NoError(t, err)
		}
	}
}
