package talosnode_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

func TestValidationFollowsTheRelease(t *testing.T) {
	t.Parallel()

	file := document("EtcFileConfig", "name: iscsi/iscsid.conf\ncontents: a")
	extension := document("ExtensionServiceConfig", "name: nut\nconfigFiles: [{content: a, mountPath: /a/../b}]")

	for version, want := range map[string]struct{ file, extension bool }{
		"v1.14.7": {extension: true}, "v1.14.8": {file: true, extension: true}, "v1.15.0": {file: true},
	} {
		node := startBootstrapped(t, func(o *talosnode.Options) { o.TalosVersion = version })
		assert.Equal(t, want.file, node.PatchConfiguration([]byte(file)) == nil, version)
		assert.Equal(t, want.extension, node.PatchConfiguration([]byte(extension)) == nil, version)
	}
}
