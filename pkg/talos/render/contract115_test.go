package render

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/types/block"
	"github.com/siderolabs/talos/pkg/machinery/gendata"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

func in15(patches ...string) Input { return withContract(withPatches(patches...), "v1.15") }

// Req: L-13
func TestContract115ConfiguresEtcdInDocuments(t *testing.T) {
	in := in15(doc("EtcdMemberConfig", "advertisedSubnets: [192.0.2.0/24]"))
	in.Cluster.Spec.KubernetesVersion = "v1.38.0"
	provider := mustRender(t, in)
	assert.Equal(t, []string{"192.0.2.0/24"}, provider.EtcdMemberConfig().AdvertisedSubnets())
	assert.Equal(t, in.Bundle.Certs.Etcd, provider.EtcdCAConfig().IssuingCA())
	assert.Equal(t, "v1.15.0", ImageVersion(provider.UnattendedInstallConfig().InstallerImage()))

	_, err := Render(in15("cluster: {etcd: {advertisedSubnets: [192.0.2.0/24]}}"))
	assert.ErrorContains(t, err, "conflict with the document EtcdCAConfig or EtcdMemberConfig (")
	assert.ErrorContains(t, err, "Move the setting to EtcdMemberConfig")
	_, err = Render(in15(doc("EtcdMemberConfig", "$patch: delete")))
	assert.ErrorContains(t, err, "EtcdMemberConfig")
}

// Req: L-13
func TestContract115ReplacesSizesAndArguments(t *testing.T) {
	provider := mustRender(t, in15(
		doc("VolumeConfig", "name: EPHEMERAL, provisioning: {minSize: 1GB, maxSize: 2GB}"),
		doc("VolumeConfig", "name: EPHEMERAL, provisioning: {maxSize: 50%}"),
		doc("ContainerConfig", "name: a, image: 'r.example/a:1', args: [a]"), doc("ContainerConfig", "name: a, args: [b]")))
	ephemeral, _ := provider.Volumes().ByName("EPHEMERAL")
	assert.EqualValues(t, 50, ephemeral.Provisioning().RelativeMaxSize().ValueOrZero())
	assert.Equal(t, block.MustByteSize("1GB").Value(), ephemeral.Provisioning().MinSize().ValueOrZero())
	assert.Equal(t, []string{"b"}, provider.ContainerConfigs()[0].Args())
}

// Req: L-13
func TestOlderMediumCannotReadNewerContract(t *testing.T) {
	for booted, readable := range map[string]bool{"v1.13.9": false, "v1.14.9": false, "v1.15.0": true} {
		cluster := &v1alpha1.TalosClusterSpec{VersionContract: "v1.15", KubernetesVersion: "v1.36.0"}
		medium := v1alpha1.BootMedium{TalosVersion: booted, Platform: "metal", SecureBoot: new(false)}
		fit := fitOf(cluster, medium, DefaultInstaller("v1.15.0"), true, true)
		assert.Equal(t, readable, fit.Blocker == "", "%s: %s", booted, fit.Blocker)
		assert.Empty(t, fit.NewerTalos)
	}
}

// Req: L-13
func TestOnlyOlderTalosIsExemptFromNewRules(t *testing.T) {
	unclean := doc("ExtensionServiceConfig", "name: a, configFiles: [{mountPath: /etc//a, content: a}]")
	_, err := Render(configuredWith(t, "v1.14", "v1.14.1", unclean))
	require.NoError(t, err)
	_, err = Render(configuredWith(t, "v1.14", "v1.14.1", unclean, doc("ExtensionServiceConfig", "name: b")))
	require.ErrorContains(t, err, "no config files")
	for _, in := range []Input{configuredWith(t, "v1.14", "v1.15.0", unclean), bootedWith(t, "v1.14", "v1.15.0", unclean), in15(unclean)} {
		_, err = Render(in)
		assert.ErrorContains(t, err, "/etc//a")
	}
}

// Req: L-13
func TestPostQuantumBundleNeedsContract115(t *testing.T) {
	bundle := parsedBundle(t, func() ([]byte, error) {
		created, err := secrets.NewBundle(secrets.NewClock(), config.TalosVersion1_15,
			secrets.WithPQC(secrets.PKITalos), secrets.WithECDSAServiceAccountKey())
		require.NoError(t, err)
		return yaml.Marshal(created)
	})
	text, err := Render(withContract(controlPlaneInput(bundle), "v1.15"))
	require.NoError(t, err)
	assert.True(t, IsFromBundle(text, bundle))
	_, err = Render(withContract(controlPlaneInput(bundle), "v1.14"))
	assert.ErrorContains(t, err, "post-quantum")
}

// Req: L-13
func TestUnknownNamesMentionTheNewestTalos(t *testing.T) {
	for _, patch := range []string{
		"machine: {features: {hunter2: true}}",
		"machine: {features: {hunter2: {$patch: delete}}}",
		doc("KubeletConfig", "hunter2: true"),
		doc("LinkConfig", "name: eth0, addresses: [{address: 192.0.2.1/24, hunter2: a}]"),
		doc("BondConfig", "name: a, bondMode: hunter2"),
		doc("Hunter2Config", "a: b"),
		"{apiVersion: v1alpha2, kind: KubeletConfig}",
	} {
		_, err := Render(in15(patch))
		require.ErrorContains(t, err, "knows Talos up to "+gendata.VersionTag, patch)
		_, err = Render(withContract(withSecret(newBundle(t), patch), "v1.15"))
		require.ErrorContains(t, err, "knows Talos up to "+gendata.VersionTag, patch)
		assert.NotContains(t, err.Error(), "unter2")
	}
}
