package talosnode_test

import (
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	machinetype "github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/talos/access"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
)

// Req: L-05, L-13
func TestKeysOfTalosctl115GiveAccess(t *testing.T) {
	t.Parallel()

	for name, options := range map[string][]secrets.Option{"ECDSA": nil, "post-quantum": {secrets.WithPQC(secrets.PKITalos)}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			// Without --talos-version, talosctl uses this contract, which has later defaults than v1.15.
			contract := config.TalosVersionCurrent
			bundle, err := secrets.NewBundle(secrets.NewClock(), contract, append(options, secrets.WithECDSAServiceAccountKey())...)
			require.NoError(t, err)
			input, err := generate.NewInput("plant", "https://127.0.60.1:6443", "1.38.0", generate.WithSecretsBundle(bundle),
				generate.WithVersionContract(contract), generate.WithInstallDisk("/dev/nvme0n1"),
				generate.WithInstallImage(plainInstaller+":v1.15.0"))
			require.NoError(t, err)
			provider, err := input.Config(machinetype.TypeControlPlane)
			require.NoError(t, err)
			data, err := provider.Bytes()
			require.NoError(t, err)

			node := start(t, nil)
			send(t, node, data)
			waitRunning(t, node)
			running, err := session(t, node, bundle, machine.RoleAdmin).Configuration(timeoutContext(t))
			require.NoError(t, err)

			plan, err := adoption.NewPlan([]adoption.Machine{{
				Identity: identity.Identity{UUID: "8a1f6c52-3b1e-4d8f-9a60-0cc47ab01001"},
				Config:   running, TalosVersion: node.TalosVersion(),
			}}, adoption.Options{Namespace: "site-a", Name: "plant"})
			require.NoError(t, err)
			assert.Equal(t, "v1.15", plan.Cluster.Spec.VersionContract)
			assert.Equal(t, "v1.38.0", plan.Cluster.Spec.KubernetesVersion)

			authority, err := access.TalosCA(bundle)
			require.NoError(t, err)
			_, err = authority.Issue(access.Subject{Name: "user", Groups: []string{"os:reader"}}, time.Now(), time.Hour)
			assert.NoError(t, err)
		})
	}
}
