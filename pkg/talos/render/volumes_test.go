package render

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
)

// Req: L-09, L-13
func TestVolumesKeepObjectsAndSecrets(t *testing.T) {
	const memory = ", volumeType: tmpfs, provisioning: {maxSize: 64MiB}"
	data := func(fields string) string { return doc("InlineDataVolumeConfig", fields) }
	files := data("name: a, files: {a.conf: {contents: hunter2}}")
	flag := data("name: a, secret: true")
	inSecret := withContract(withSecret(newBundle(t), files), "v1.15")
	inSecret.Cluster.Spec.ConfigPatches[0].Inline = flag
	onlyFlagInSecret := withContract(withSecret(newBundle(t), flag), "v1.15")
	onlyFlagInSecret.Cluster.Spec.ConfigPatches[0].Inline = files
	for name, tc := range map[string]struct {
		in   Input
		want string
	}{
		"store in memory": {in15(doc("UserVolumeConfig", "name: "+kinds.StoreVolume+memory)), "loses them at each reboot"},
		"other in memory": {in15(doc("UserVolumeConfig", "name: a"+memory)), ""},
		"store on disk":   {in15(doc("UserVolumeConfig", "name: "+kinds.StoreVolume+", volumeType: directory")), ""},
		"flag first":      {in15(flag, files), "configPatches[1]: must not contain secrets"},
		"flag last":       {in15(files, flag), "configPatches[0]: must not contain secrets"},
		"flag in Secret":  {onlyFlagInSecret, "configPatches[0]: must not contain secrets"},
		"files in Secret": {inSecret, ""},
		"not secret":      {in15(files, data("name: a, secret: false")), ""},
	} {
		_, err := Render(tc.in)
		if tc.want == "" {
			assert.NoError(t, err, name)
		} else if assert.ErrorContains(t, err, tc.want, name) {
			assert.NotContains(t, err.Error(), "hunter2")
		}
	}
}

// Req: L-13
func TestStringsInSelectorsNeedNoNewerTalos(t *testing.T) {
	for match, isNewer := range map[string]bool{
		`volume.label == "boot_disk"`: false, `volume.label == "a\"system_disk"`: false, `volume.label == ''a.device_mapper_b''`: false,
		`volume.label == "a" && boot_disk && volume.name == "xfs"`: true,
	} {
		patch := doc("ExistingVolumeConfig", "name: a, discovery: {volumeSelector: {match: '"+match+"'}}")
		_, err := Render(configuredWith(t, "v1.14", "v1.14.1", patch))
		if isNewer {
			assert.ErrorContains(t, err, "needs Talos v1.15", match)
		} else {
			assert.NoError(t, err, match)
		}
	}
}
