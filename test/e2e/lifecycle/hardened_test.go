//go:build extended

package lifecycle

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

// The control plane has booted the plain medium, so the two machines need different installers.
//
// Req: L-13
func TestHardenedMachineKeepsItsImage(t *testing.T) {
	t.Parallel()
	const name = "mixer-1"
	s := newEmptySite(t)
	page := s.readPage("harden-a-machine.md").on(name)
	id := fmt.Sprintf("%x", sha256.Sum256([]byte(page.Block("^customization:"))))
	signed := "factory.talos.dev/metal-installer-secureboot/" + id

	options := talosnode.Options{TalosVersion: "v1.15.0", Trustd: &talosnode.Trustd{}}
	addresses := []string{s.startMachine("control", options)}
	options.Build = talosnode.Build{Schematic: id, Extensions: []string{"intel-ucode", "realtek-firmware"}, SecureBoot: true}
	addresses = append(addresses, s.startMachine(name, options))
	t.Cleanup(s.explain)
	s.createCluster(options.TalosVersion, addresses)
	s.approve("control")
	s.waitFor(stepLimit, name, "listed", func(m *v1alpha1.TalosMachine) bool { return m.Status.Hardware != nil })

	review := s.approveHardened(page, name)
	for _, fact := range []string{"Secure Boot", "intel-ucode", "realtek-firmware", signed + ":v1.15.0", "DiscoveryServiceConfig"} {
		assert.Contains(t, review, fact)
	}
	assert.NotContains(t, review, "change-this")
	s.waitForReady("control")
	s.waitForReady(name)
	node := s.nodes[name]
	assert.Equal(t, signed+":v1.15.0", node.Installation().Image)
	expectHardened(t, node)

	assert.Contains(t, page.run("cluster upgrade"), signed+":v1.15.1")
	// The worker is first, because the only control plane needs consent.
	page.run("cluster upgrade", "--dry-run=false", "--yes")
	s.waitFor(rolloutLimit, name, "upgraded", func(m *v1alpha1.TalosMachine) bool {
		return m.Status.Operation == nil && m.Status.TalosVersion == "v1.15.1"
	})
	s.waitForReady(name)
	assert.Contains(t, node.Pulls(), talosnode.Pulled{Name: signed + ":v1.15.1", System: true})
	assert.Equal(t, id, node.Schematic())
	expectHardened(t, node)
}

// approveHardened saves the files of the page and runs its commands. It returns what the approver sees.
func (s *site) approveHardened(page page, name string) string {
	ca, err := authority.New(time.Now())
	require.NoError(s, err)
	certificate := strings.ReplaceAll(strings.TrimSpace(string(ca.CertificatePEM())), "\n", "\n  ")
	page.dir = s.TempDir()
	for file, kind := range map[string]string{"offline.yaml": "RegistryMirrorConfig", "disks.yaml": "VolumeConfig"} {
		text := strings.Replace(page.Block("^kind: "+kind), "YOUR-CERTIFICATE", certificate, 1)
		require.NoError(s, os.WriteFile(filepath.Join(page.dir, file), []byte(text), 0o600))
	}

	block := strings.ReplaceAll(page.Block("machine approve"), name, s.nodeName(name))
	var review string
	// Indented lines continue a command.
	for _, command := range regexp.MustCompile(`(?m)^\S.*(\n .*)*`).FindAllString(strings.TrimSpace(block), -1) {
		if strings.Contains(command, "machine approve") {
			review, err = page.execute(command + " --dry-run")
			require.NoError(s, err)
			command += " --yes"
		}
		_, err = page.execute(command)
		require.NoError(s, err)
	}
	return review
}

// expectHardened checks that a machine runs a configuration with encrypted disks and without a server in the Internet.
func expectHardened(t *testing.T, node *talosnode.Node) {
	t.Helper()
	config, err := configloader.NewFromBytes(node.Configuration())
	require.NoError(t, err)
	for _, name := range []string{"STATE", "EPHEMERAL"} {
		volume, _ := config.Volumes().ByName(name)
		require.NotNil(t, volume.Encryption(), name)
		assert.True(t, volume.Encryption().Keys()[0].TPM().CheckSecurebootOnEnroll(), name)
	}
	require.Len(t, config.RegistryMirrorConfigs(), 1)
	require.Contains(t, config.RegistryMirrorConfigs(), "*")
	assert.True(t, config.RegistryMirrorConfigs()["*"].SkipFallback())
	assert.Contains(t, config.RegistryAuthConfigs(), "registry.example.com")
	assert.Contains(t, config.RegistryTLSConfigs(), "registry.example.com")
	assert.Equal(t, []string{"192.0.2.2"}, config.NetworkTimeSyncConfig().Servers())
	assert.False(t, config.NetworkTimeSyncConfig().UseNTS())
	assert.NotEmpty(t, config.NetworkResolverConfig().Resolvers())
	for _, url := range regexp.MustCompile(`https?://[\w.-]+`).FindAllString(string(node.Configuration()), -1) {
		assert.Contains(t, []string{"https://registry.example.com", "https://127.0.0.1"}, url)
	}
}
