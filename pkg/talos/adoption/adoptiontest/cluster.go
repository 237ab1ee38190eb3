// Package adoptiontest generates the configurations of running clusters for tests, in the way of talosctl.
package adoptiontest

import (
	"fmt"
	"net/netip"
	"sync"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
)

var bundleText = sync.OnceValues(rendertest.GenerateBundle)

// Bundle returns the secrets of all generated machines.
func Bundle(t testing.TB) *secrets.Bundle {
	t.Helper()
	text, err := bundleText()
	require.NoError(t, err)
	bundle, err := render.ParseBundle(text)
	require.NoError(t, err)
	return bundle
}

// Machine returns a machine of the cluster "factory" with the contract v1.minor. number is from 1 to 9.
func Machine(t testing.TB, minor, number int, controlPlane bool, patches ...string) adoption.Machine {
	t.Helper()
	installer := fmt.Sprintf("ghcr.io/siderolabs/installer:v1.%d.3", minor)
	running := "v1.13.9"
	if minor >= 14 {
		running = render.ImageVersion(render.DefaultInstaller(fmt.Sprintf("v1.%d", minor)))
		installer = "factory.talos.dev/metal-installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba:" + running
	}
	input, err := generate.NewInput("factory", "https://192.0.2.5:6443", "1.33.2",
		generate.WithVersionContract(&config.VersionContract{Major: 1, Minor: minor}),
		generate.WithSecretsBundle(Bundle(t)),
		generate.WithInstallDisk("/dev/sda"),
		generate.WithInstallImage(installer),
	)
	require.NoError(t, err)
	role := machine.TypeWorker
	if controlPlane {
		role = machine.TypeControlPlane
	}
	provider, err := input.Config(role)
	require.NoError(t, err)
	for _, text := range patches {
		patch, err := configpatcher.LoadPatch([]byte(text))
		require.NoError(t, err, text)
		patched, err := configpatcher.Apply(configpatcher.WithConfig(provider), []configpatcher.Patch{patch})
		require.NoError(t, err, text)
		provider, err = patched.Config()
		require.NoError(t, err, text)
	}
	text, err := provider.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	require.NoError(t, err)
	return adoption.Machine{
		Hostname: fmt.Sprintf("node-%d", number),
		Address:  netip.MustParseAddr(fmt.Sprintf("192.0.2.3%d", number)),
		Identity: identity.Identity{
			UUID:   fmt.Sprintf("8a1f6c52-3b1e-4d8f-9a60-0cc47ab0100%d", number),
			Serial: fmt.Sprintf("7MK1J0%d", number),
			MACs:   []string{fmt.Sprintf("c4:00:ad:00:00:0%d", number)},
		},
		TalosVersion: running,
		Config:       text,
	}
}
