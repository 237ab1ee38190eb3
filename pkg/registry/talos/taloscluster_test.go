package talos

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apiserver/pkg/registry/rest"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

func TestClustersServeTheirSubresources(t *testing.T) {
	group := object.NewGroup(scheme(), reviewedStore{}, clocktesting.NewFakeClock(now))
	require.NoError(t, InstallClusters(group, nil, nil, nil))
	for subresource, want := range map[string]rest.Storage{
		"discover":    &Discover{},
		"backup":      &Backup{},
		"upgradeplan": &UpgradePlan{},
		"kubeconfig":  &Access{},
		"talosconfig": &Access{},
	} {
		assert.IsType(t, want, group.Served["talosclusters/"+subresource], subresource)
	}
}
