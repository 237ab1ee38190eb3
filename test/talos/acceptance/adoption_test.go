//go:build extended

package acceptance

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	machinetype "github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/test/talos/machines"
)

func (s *site) adoptCurrentFormat(t *testing.T) { s.adopt(t, contractOf(*talosVersion)) }

// adoptFormat returns a step that adopts a cluster whose Talos was upgraded. Its Unit is for the next steps.
func adoptFormat(contract *config.VersionContract) func(*site, *testing.T) {
	return func(s *site, t *testing.T) {
		s.adopt(t, contract)
		// The previous cluster was erased while its Unit ran, and START needs the safe value.
		s.units[0].device.SetHolding(0, safeValue)
		s.startOneUnit(t)
	}
}

// adopt makes a new cluster of one machine without fieldplane, and follows docs/howto/adopt-a-cluster.md.
func (s *site) adopt(t *testing.T, contract *config.VersionContract) {
	m := s.named[0]
	if len(s.controlPlanes) > 0 {
		s.erase(t, m)
	}
	m.hostname = "cp-1"
	s.controlPlanes = []*machine{m}
	s.running = nil
	s.contract = contract

	s.generateConfig(t, m)
	s.run(t, "talosctl apply-config --insecure --file=controlplane.yaml --nodes="+m.Address.String(),
		"--cert-fingerprint="+s.awaitFingerprint(t, m))
	s.retry(t, talosctlOn(m)+"bootstrap")
	require.NoError(t, os.RemoveAll(s.path("plant/kubeconfig")))
	s.retry(t, talosctlOn(m)+"kubeconfig plant/kubeconfig")
	s.installServer(t, m)
	before := s.configVersion(t)

	s.run(t, "kubectl create namespace "+namespace)
	s.run(t, "kubectl config set-context --current --namespace="+namespace)
	s.run(t, "kubectl fieldplane cluster adopt plant --talosconfig=plant/talosconfig --yes")
	s.awaitUpToDate(t, m, is(applied))
	assert.Equal(t, contract.String(), s.retry(t, "kubectl get taloscluster plant -o jsonpath={.spec.versionContract}"))
	s.expectConfigStays(t, before)
}

// generateConfig does what talosctl gen config does. The talosctl of the tests is too old for the formats since 1.14.
func (s *site) generateConfig(t *testing.T, m *machine) {
	input, err := generate.NewInput("plant", "https://"+apiServerOf(m), strings.TrimPrefix(settings.KubernetesVersion, "v"),
		generate.WithVersionContract(s.contract), generate.WithEndpointList([]string{m.Address.String()}),
		generate.WithInstallDisk(settings.InstallDisk), generate.WithInstallImage(render.DefaultInstaller(*talosVersion)))
	require.NoError(t, err)
	generated, err := input.Config(machinetype.TypeControlPlane)
	require.NoError(t, err)

	patches := append(settings.Patches(s.contract).List(), s.workloadsPatch(),
		machines.Document("HostnameConfig", "auto: 'off'", "hostname: "+m.hostname),
		machines.Document("UserVolumeConfig", "name: fieldplane", "volumeType: directory"))
	text, err := machines.Patched(t, generated, patches...).EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	require.NoError(t, err)
	s.writeFile(t, "controlplane.yaml", text)

	access, err := input.Talosconfig()
	require.NoError(t, err)
	require.NoError(t, access.Save(s.path("plant/talosconfig")))
}

// installServer follows docs/howto/install.md, with a directory on the machine as storage.
func (s *site) installServer(t *testing.T, m *machine) {
	deploy, err := filepath.Abs(repository + "/artifacts/deploy")
	require.NoError(t, err)
	volume, err := os.ReadFile(filepath.Join(deploy, "local-volume.yaml"))
	require.NoError(t, err)
	s.writeFile(t, "volume.yaml", bytes.ReplaceAll(volume, []byte("NODE"), []byte(m.hostname)))

	s.retry(t, "kubectl apply -f volume.yaml")
	s.retry(t, "kubectl apply -k", filepath.Join(deploy, "base"))
	s.retry(t, "kubectl get talosclusters")
}
