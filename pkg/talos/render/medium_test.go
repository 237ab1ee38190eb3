package render

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// sampleMedium is a boot medium with what a test knows about it.
type sampleMedium struct {
	v1alpha1.BootMedium
	// repository is the installer with the same build, or "" if it cannot be known.
	repository string
	// minor is 0 if the version is unknown. release is false if no installer has the version.
	minor   int
	release bool
	// ownKeys is true if Secure Boot is known to trust other keys than those of the public factory.
	ownKeys bool
}

func sampleMedia() []sampleMedium {
	const public = "https://factory.talos.dev"
	own := strings.Repeat("a", 64)
	on := new(true)
	off := new(false)
	type medium = v1alpha1.BootMedium
	builds := []sampleMedium{
		{BootMedium: medium{SecureBoot: off}, repository: "installer/" + vanillaSchematic},
		{BootMedium: medium{SecureBoot: off, Schematic: own}, repository: "installer/" + own},
		{
			BootMedium: medium{SecureBoot: off, Schematic: own, ImageFactory: public, Extensions: []string{"zfs"}},
			repository: "installer/" + own,
		},
		{BootMedium: medium{SecureBoot: on, Schematic: own, ImageFactory: public}, repository: "installer-secureboot/" + own},
		{BootMedium: medium{SecureBoot: on}, ownKeys: true},
		{BootMedium: medium{SecureBoot: on, Schematic: own, ImageFactory: "https://plant.example"}, ownKeys: true},
		{BootMedium: medium{SecureBoot: on, Schematic: own}},
		{BootMedium: medium{Schematic: own, ImageFactory: public}},
		{BootMedium: medium{SecureBoot: off, Extensions: []string{"zfs"}}},
		{BootMedium: medium{SecureBoot: off, Schematic: own, ImageFactory: public + ".evil.example"}},
		{BootMedium: medium{SecureBoot: off, Schematic: "../evil/" + own, ImageFactory: public}},
	}
	var media []sampleMedium
	for _, build := range builds {
		for _, version := range []sampleMedium{
			{BootMedium: medium{TalosVersion: "v1.12.4"}, minor: 12, release: true},
			{BootMedium: medium{TalosVersion: "v1.13.2"}, minor: 13, release: true},
			{BootMedium: medium{TalosVersion: "v1.14.0"}, minor: 14, release: true},
			{BootMedium: medium{TalosVersion: "v1.15.0-beta.1"}, minor: 15, release: true},
			{BootMedium: medium{TalosVersion: "v1.14.0-12-g0123abc-dirty"}, minor: 14},
			{BootMedium: medium{TalosVersion: "v1.14.0-x@evil"}, minor: 14},
			{},
		} {
			for i, platform := range []string{"metal", "digital-ocean", "", "evil/x"} {
				valid := i < 2
				sample := version
				sample.BootMedium = build.BootMedium
				sample.TalosVersion = version.TalosVersion
				sample.Platform = platform
				sample.ownKeys = build.ownKeys
				if valid && build.repository != "" {
					sample.repository = "factory.talos.dev/" + platform + "-" + build.repository
				}
				media = append(media, sample)
			}
		}
	}
	return media
}

// Req: L-13
//
//test:extended
func TestEachMediumGetsFittingInstallerOrBlocker(t *testing.T) {
	vanilla := "factory.talos.dev/metal-installer/" + vanillaSchematic
	signed := "factory.talos.dev/metal-installer-secureboot/" + vanillaSchematic + ":v1.14.1"
	const missing = "ghcr.io/siderolabs/installer:v1.14.1"
	images := []struct {
		name     string
		minor    int
		unsigned bool
	}{
		{},
		{vanilla + ":v1.14.0", 14, true},
		{"ghcr.io/siderolabs/installer:v1.13.2", 13, true},
		{"mirror:5000/metal-installer-secureboot/" + strings.Repeat("a", 64) + ":v1.14.1", 14, false},
		{signed, 14, false},
		{missing, 14, true},
		{"registry.example/own:v1.12.4", 12, false},
		{"registry.example/own@sha256:" + strings.Repeat("c", 64), 0, false},
	}
	for _, medium := range sampleMedia() {
		for _, image := range images {
			for _, contract := range []int{12, 13, 14} {
				for _, kubernetes := range []int{32, 36, 37} {
					cluster := &v1alpha1.TalosClusterSpec{
						VersionContract: fmt.Sprintf("v1.%d", contract), KubernetesVersion: fmt.Sprintf("v1.%d.0", kubernetes),
					}
					supports := func(minor int) bool { return kubernetes >= minor+18 && kubernetes <= minor+23 }
					fits := func(minor int) bool { return minor >= contract && supports(minor) }
					about := fmt.Sprintf("%+v, %q, contract %d, Kubernetes %d", medium, image.name, contract, kubernetes)

					want := medium.repository != "" && medium.release && fits(medium.minor)
					if image.name != "" {
						boots := medium.SecureBoot != nil && (!image.unsigned || !*medium.SecureBoot)
						want = boots && (image.minor == 0 || fits(image.minor))
					}
					unreadable := contract == 14 && medium.minor != 0 && medium.minor < 14
					refused := medium.release && !supports(medium.minor)
					untrusted := image.name == signed && medium.ownKeys
					if unreadable || refused || untrusted || image.name == missing {
						want = false
					}
					fit := fitOf(cluster, medium.BootMedium, image.name, image.name != "", true)
					require.Equal(t, want, fit.Blocker == "", "%s: %s", about, fit.Blocker)

					installed := fitOf(cluster, medium.BootMedium, image.name, image.name != "", false)
					require.Equal(t, medium.minor == 0 || fits(medium.minor), installed.Blocker == "", "installed: %s", about)

					result := InstallerOf(cluster, &medium.BootMedium)
					require.Equal(t, result, InstallerOf(cluster, MediumOfInstaller(result)), "restored: %s", about)
					require.NotContains(t, result, "evil", about)
					if want && image.name == "" {
						require.Equal(t, medium.repository+":"+medium.TalosVersion, result, about)
					}
				}
			}
		}
	}
}

// Req: L-13
func TestRenderedInstallerIsTheCheckedOne(t *testing.T) {
	media := sampleMedia()
	random := rand.New(rand.NewPCG(1, 1))
	for contract, patch := range map[string]string{
		"v1.13": "machine: {install: {image: %q}}",
		"v1.14": "{apiVersion: v1alpha1, kind: UnattendedInstallConfig, installer: {image: %q}}",
	} {
		for i := range 15 {
			medium := media[random.IntN(len(media))].BootMedium
			in := newInput(nil, nil)
			cluster := &in.Cluster.Spec
			cluster.VersionContract = contract
			// The declared image may equal the default one.
			image := InstallerOf(cluster, &medium)
			if IsOlder(ImageVersion(image), contract) {
				continue
			}
			switch i % 3 {
			case 1:
				cluster.InstallImage = image
			case 2:
				in.Machine.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: fmt.Sprintf(patch, image)}}
			}
			fit, err := CheckInstaller(in, medium, true)
			require.NoError(t, err)
			assert.Equal(t, fitOf(cluster, medium, image, i%3 != 0, true), fit)
			preview, err := Preview(in.WithMedium(&medium))
			require.NoError(t, err)
			assert.Equal(t, image, preview.InstallImage)
		}
	}
}

// Req: L-13
func TestOtherInstallerThanTheMediumWarns(t *testing.T) {
	own := strings.Repeat("a", 64)
	medium := *MediumOfInstaller("factory.talos.dev/metal-installer/" + own + ":v1.14.0")
	for _, c := range []struct{ image, target, warning string }{
		{},
		{target: "v1.14.0"},
		{target: "v1.13.9", warning: "gets Talos v1.13.9"},
		{image: "mirror/installer/" + own + ":v1.14.0"},
		{image: "registry.example/own:v1.14.0"},
		{image: "mirror/installer/" + own + ":v1.14.1", warning: "has another version than"},
		{image: "mirror/siderolabs/installer:v1.14.0", warning: "has another schematic than"},
		{image: "mirror/metal-installer-secureboot/" + own + ":v1.14.0", warning: "has another Secure Boot state than"},
		{image: DefaultInstaller("v1.13"), warning: "another version and another schematic"},
	} {
		cluster := &newInput(nil, nil).Cluster.Spec
		cluster.Upgrade.TalosVersion = c.target
		fit := fitOf(cluster, medium, c.image, c.image != "", true)
		assert.Empty(t, fit.Blocker, c)
		assert.Equal(t, c.warning == "", fit.Warning == "", c)
		assert.Contains(t, fit.Warning, c.warning, c)
		assert.Equal(t, "factory.talos.dev/metal-installer/"+own+":"+cmp.Or(c.target, "v1.14.0"), InstallerOf(cluster, &medium))
	}
	medium.SecureBoot = new(true)
	cluster := &newInput(nil, nil).Cluster.Spec
	assert.Contains(t, fitOf(cluster, medium, "registry.example/own:v1.14.0", true, true).Warning, "another Secure Boot state")
	metal := InstallerOf(cluster, &medium)
	assert.Empty(t, fitOf(cluster, medium, metal, true, true).Warning)
	medium.Platform = "nocloud"
	assert.Contains(t, fitOf(cluster, medium, metal, true, true).Warning, "has another platform than")
	assert.Empty(t, fitOf(cluster, medium, InstallerOf(cluster, &medium), true, true).Warning)
}

// Req: L-13
func TestMaintenanceModeCannotChangeConfiguredMachine(t *testing.T) {
	sent := "factory.talos.dev/metal-installer/" + strings.Repeat("a", 64) + ":v1.13.2"
	forged := MediumOfInstaller("factory.talos.dev/aws-installer/" + strings.Repeat("b", 64) + ":v1.14.1")
	// The second machine has no record of its medium.
	for want, medium := range map[string]*v1alpha1.BootMedium{
		sent: MediumOfInstaller(sent),
		"factory.talos.dev/metal-installer/" + vanillaSchematic + ":v1.13.9": nil,
	} {
		in := newInput(nil, nil)
		in.Machine.Status = v1alpha1.TalosMachineStatus{
			Configuration: &v1alpha1.MachineConfiguration{AppliedAt: &metav1.Time{}, BootMedium: medium},
			Approval:      &v1alpha1.MachineApproval{BootMedium: forged},
			Hardware:      &v1alpha1.MachineHardware{BootMedium: forged},
		}
		preview, err := Preview(in)
		require.NoError(t, err)
		assert.Equal(t, want, preview.InstallImage)
	}
}
