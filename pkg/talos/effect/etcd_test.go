package effect

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
)

// Req: L-11
func TestEtcdRestartsOnlyFromTalos115(t *testing.T) {
	bundle := newBundle(t)
	plain := configOf(t, bundle, "controlplane")
	for _, settings := range []string{
		"image: 'r.example/etcd:v3.7.9'", "extraArgs: {election-timeout: '5000'}", "advertisedSubnets: [192.0.2.0/24]",
		"listenSubnets: [192.0.2.0/24]", "subnet: 192.0.2.0/24",
	} {
		changed := configOf(t, bundle, "controlplane", "cluster: {etcd: {"+settings+"}}")
		for version, restarts := range map[string]bool{"": false, "v1.14.9": false, "v1.15.0-rc.0": true, "v1.16.1": true} {
			for _, configs := range [][2][]byte{{plain, changed}, {changed, plain}} {
				found, err := OnTalos(version, configs[0], configs[1], true)
				require.NoError(t, err)
				want := kinds.NeedsReboot
				if restarts {
					want = kinds.RestartsControlPlane
				}
				assert.Equal(t, want, found.Class, "%s: %s", version, settings)
				assert.Equal(t, restarts, found.RestartsEtcd, "%s: %s", version, settings)
				assert.True(t, found.RestartsAPIServer, "the API server uses only its own etcd")
			}
		}
	}
}
