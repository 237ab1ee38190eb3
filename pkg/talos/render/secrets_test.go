package render

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Each line of the bundle is replaced with that of another one.
//
// Req: T-15, T-18a
func TestConfigurationIsFromBundlesThatRenderIt(t *testing.T) {
	for _, contract := range slices.Concat(contracts, []string{"v1.15"}) {
		t.Run(contract, func(t *testing.T) { mixBundles(t, contract) })
	}
}

func mixBundles(t *testing.T, contract string) {
	bundle := newBundle(t)
	own, err := yaml.Marshal(bundle)
	require.NoError(t, err)
	other, err := GenerateBundle("v1.6")
	require.NoError(t, err)
	otherLines := strings.Split(string(other), "\n")

	for role, values := range map[v1alpha1.MachineRole]int{v1alpha1.RoleWorker: 6, v1alpha1.RoleControlPlane: 14} {
		withRole := func(c *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) {
			c.VersionContract = contract
			m.Role = role
		}
		config := renderedBytes(t, bundle, withRole)
		refused := 0
		for i, line := range strings.Split(string(own), "\n") {
			mixed, err := ParseBundle(bytes.Replace(own, []byte(line), []byte(otherLines[i]), 1))
			require.NoError(t, err)
			rendered, _ := Render(newInput(mixed, withRole))
			same := bytes.Equal(config, rendered)
			assert.Equal(t, same, IsFromBundle(config, mixed), "%s, line %d", role, i+1)
			if !same {
				refused++
			}
		}
		assert.Equal(t, values, refused, role)
	}
	for _, config := range []string{"", "{", "version: v1alpha1\nmachine: {}\ncluster: {}\n"} {
		assert.False(t, IsFromBundle([]byte(config), bundle), config)
	}
}
