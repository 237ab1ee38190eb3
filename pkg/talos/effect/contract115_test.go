package effect

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// Req: L-13
func TestContract115KeepsTheCAOfEtcd(t *testing.T) {
	bundle, otherEtcd := newBundle(t), newBundle(t)
	certificates := *bundle.Certs
	certificates.Etcd = otherEtcd.Certs.Etcd
	changed := *bundle
	changed.Certs = &certificates
	for _, contract := range []string{"v1.13", "v1.14"} {
		for _, role := range roles {
			machine := render.ExampleMachine(role)
			controlPlane := role == v1alpha1.RoleControlPlane
			old := renderIn(t, contract, bundle, machine)
			found := mustCompare(t, old, renderIn(t, "v1.15", bundle, machine), controlPlane)
			assert.NotEqual(t, kinds.Refused, found.Class, "%s %s: %v", contract, role, found.Changes)
			found = mustCompare(t, old, renderIn(t, "v1.15", &changed, machine), controlPlane)
			assert.Equal(t, controlPlane, found.Class == kinds.Refused, "%s %s", contract, role)
		}
	}
}
