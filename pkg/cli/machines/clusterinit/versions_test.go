package clusterinit

import (
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
)

// Req: L-13
//
//test:extended
func TestVersionsFollowMediumAndFlags(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ booted, flag, image, installed, contract, kubernetes, etcd string }{
		{"v1.14.1", "", "", "v1.14.1", "v1.14", "v1.37.0", "3.7.1"},
		{"v1.14.0", "v1.14.1", "", "v1.14.1", "v1.14", "v1.37.0", "3.7.1"},
		{"v1.15.0", "", "", "v1.15.0", "v1.15", "v1.38.0", "v3.7.5"},
		{"v1.14.9", "v1.15.0", "", "v1.15.0", "v1.14", "v1.37.0", "v3.7.5"},
		{"v1.16.2", "", "", "v1.16.2", "v1.15", "v1.38.0", ""},
		{"v1.13.9", "", "", "v1.13.9", "v1.13", "v1.36.3", "v3.6.12"},
		{"v1.13.9", "v1.14.1", "", "v1.14.1", "v1.13", "v1.36.3", "3.7.1"},
		{"v1.14.1", "", "example.com/installer:v1.13.4", "v1.13.4", "v1.13", "v1.36.3", "v3.6.12"},
		{"v1.12.6", "", "", "v1.12.6", "v1.12", "v1.35.4", "v3.6.8"},
	} {
		t.Run(tc.booted+" to "+tc.installed, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.hardware.BootMedium = machinetest.PlainMedium(tc.booted)
			w.request.TalosVersion = tc.flag
			w.request.InstallImage = tc.image
			w.request.Mirror = "mirror.example.com"
			// The second run cannot see the medium.
			w.killAt("after apply")
			require.NoError(t, w.run())
			w.wantCluster(1)

			spec := w.adopted.Cluster.Spec
			assert.Equal(t, tc.contract, spec.VersionContract)
			assert.Equal(t, tc.kubernetes, spec.KubernetesVersion)
			assert.Equal(t, tc.installed, render.ImageVersion(render.Summarize(w.configurations[0]).InstallImage))
			config, err := configloader.NewFromBytes(w.configurations[0])
			require.NoError(t, err)
			assert.Empty(t, config.K8sNodeConfig().Taints(), "the server needs a node")
			etcd := ""
			for _, call := range w.node.Calls(machine.OpPull) {
				if tag, ok := strings.CutPrefix(call.Image.Name, constants.EtcdImage+":"); ok {
					etcd = tag
				}
			}
			assert.Equal(t, tc.etcd, etcd)
		})
	}
}

// Req: L-13
func TestMachineKeepsSchematicAndSecureBoot(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	medium := w.hardware.BootMedium
	medium.Schematic = strings.Repeat("ab", 32)
	medium.ImageFactory = "https://factory.talos.dev"
	medium.SecureBoot = new(true)
	require.NoError(t, w.run())
	w.wantCluster(1)
	assert.Equal(t, "factory.talos.dev/metal-installer-secureboot/"+medium.Schematic+":v1.14.1",
		render.Summarize(w.configurations[0]).InstallImage)
	assert.Empty(t, w.adopted.Cluster.Spec.InstallImage, "later machines keep their own medium")
}

// Req: L-13
func TestRaisedContractNeedsOneNewPatch(t *testing.T) {
	t.Parallel()
	request := newWorld(t).request
	request.Mirror = "mirror.example.com"
	request.Nameservers = []string{"192.0.2.53"}
	request.TimeServers = []string{"192.0.2.123"}
	p := newPlan(request, v1alpha1.MachineIdentity{UUID: otherUUID}, "", rendertest.PlainMedium("v1.13.9"))
	p.cluster.Spec.VersionContract = "v1.14"
	p.cluster.Spec.Upgrade.TalosVersion = "v1.14.1"
	require.ErrorContains(t, p.validate(t.Context()), "KubeNodeConfig")
	p.cluster.Spec.ConfigPatches[0].Inline = workloadsPatch
	require.NoError(t, p.validate(t.Context()))
}

// Req: L-13
func TestBootstrapWaitsForUnattendedInstallation(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.killAt("after apply")
	w.node.SetStatus(machine.Status{Stage: machine.StageInstalling, InstallProblem: "the installer has failed"})
	require.ErrorContains(t, w.run(), "the installer has failed")
	assert.Empty(t, w.node.Calls(machine.OpPull))
	assert.Empty(t, w.node.Calls(machine.OpBootstrap))

	w.node.SetStatus(machine.Status{Stage: machine.StageBooting})
	require.NoError(t, w.run())
	w.wantCluster(1)
}
