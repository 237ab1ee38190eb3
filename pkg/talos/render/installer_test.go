package render

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: L-02
func TestUpgradeImageKeepsTheBuild(t *testing.T) {
	const (
		factory = "factory.talos.dev/metal-installer"
		plain   = "ghcr.io/siderolabs/installer"
		target  = "v1.13.9"
	)
	type medium = v1alpha1.BootMedium
	own := strings.Repeat("a", 64)
	other := strings.Repeat("b", 64)
	digest := "@sha256:" + strings.Repeat("c", 64)
	for _, c := range []struct {
		configured string
		running    medium
		// want is the image, or a part of the error.
		want string
	}{
		{DefaultInstaller("v1.12"), medium{Schematic: own}, factory + "/" + own + ":" + target},
		{DefaultInstaller("v1.12"), medium{}, DefaultInstaller(target)},
		{"mirror:5000/installer/" + other + ":v1.12.3" + digest, medium{Schematic: own}, "mirror:5000/installer/" + own + ":" + target},
		{"mirror:5000/installer/" + other, medium{Schematic: own}, "mirror:5000/installer/" + own + ":" + target},
		{factory + "/" + own + ":" + target + digest, medium{Schematic: own}, factory + "/" + own + ":" + target + digest},
		{factory + "/" + other + ":" + target + digest, medium{Schematic: own}, factory + "/" + own + ":" + target},
		{DefaultInstaller("v1.12"), medium{Schematic: own, SecureBoot: new(true)}, factory + "-secureboot/" + own + ":" + target},
		{
			factory + "-secureboot/" + own + ":v1.12.3", medium{Schematic: own, SecureBoot: new(true)},
			factory + "-secureboot/" + own + ":" + target,
		},
		{"registry.example/rk1:v1.12.3", medium{Extensions: []string{"iscsi"}}, "registry.example/rk1:" + target},
		{plain + ":v1.12.3", medium{Schematic: vanillaSchematic}, plain + ":" + target},
		{plain + ":v1.12.3", medium{Schematic: own}, "lacks the machine's extensions"},
		{"mirror:5000/siderolabs/installer:v1.12.3", medium{Schematic: own}, "lacks the machine's extensions"},
		{plain + ":v1.12.3", medium{SecureBoot: new(true)}, "not signed"},
		{DefaultInstaller("v1.12"), medium{Extensions: []string{"iscsi"}}, "lacks the machine's extensions"},
		{DefaultInstaller("v1.12"), medium{SecureBoot: new(true)}, "other keys"},
		{DefaultInstaller("v1.12"), medium{Schematic: own, ImageFactory: "https://plant.example", SecureBoot: new(true)}, "other keys"},
		{
			factory + "-secureboot/" + own + ":v1.12.3",
			medium{Schematic: own, ImageFactory: "https://plant.example", SecureBoot: new(true)}, "other keys",
		},
		{DefaultInstaller("v1.12"), medium{Schematic: "evil/" + own}, "invalid schematic"},
	} {
		image, err := UpgradeImage(c.configured, c.running, target)
		if err != nil {
			assert.ErrorContains(t, err, c.want, c.configured)
			assert.NotContains(t, c.want, ":", c.configured)
		} else {
			assert.Equal(t, c.want, image, c.configured)
		}
	}
}

// Req: L-13
func TestInstallerOf114IsFromTheFactory(t *testing.T) {
	const old = "ghcr.io/siderolabs/installer:v1.13.9"
	cluster := &v1alpha1.TalosClusterSpec{InstallImage: old, Upgrade: v1alpha1.ClusterUpgrade{TalosVersion: "v1.14.1"}}
	assert.Equal(t, DefaultInstaller("v1.14.1"), InstallerOf(cluster, nil))
	own := strings.Repeat("a", 64)
	image, err := UpgradeImage(old, v1alpha1.BootMedium{Schematic: own}, "v1.14.1")
	assert.NoError(t, err)
	assert.Equal(t, "factory.talos.dev/metal-installer/"+own+":v1.14.1", image)
}

func TestNewMachinesInstallTheVersionOfTheUpgrade(t *testing.T) {
	spec := &v1alpha1.TalosClusterSpec{VersionContract: "v1.12", InstallImage: "mirror:5000/installer:v1.12.3"}
	assert.Equal(t, spec.InstallImage, InstallerOf(spec, nil))
	spec.Upgrade.TalosVersion = "v1.13.9"
	assert.Equal(t, "mirror:5000/installer:v1.13.9", InstallerOf(spec, nil))
}

// Req: L-02
func TestTalosGoesAtMostOneMinorVersionUp(t *testing.T) {
	for from := 10; from <= 16; from++ {
		for to := 10; to <= 16; to++ {
			for kubernetes := 28; kubernetes <= 40; kubernetes++ {
				machine := &v1alpha1.TalosMachine{Status: v1alpha1.TalosMachineStatus{
					TalosVersion: fmt.Sprintf("v1.%d.3", from), Configuration: &v1alpha1.MachineConfiguration{AppliedAt: &metav1.Time{}},
				}}
				// Talos 1.12 runs Kubernetes 1.30 to 1.35.
				supported := kubernetes >= to+18 && kubernetes <= to+23
				err := ValidateTalosUpgrade(fmt.Sprintf("v1.%d.1", to), fmt.Sprintf("v1.%d.0", kubernetes), machine)
				assert.Equal(t, supported && (to == from || to == from+1), err == nil, "%d to %d with %d: %v", from, to, kubernetes, err)
			}
		}
	}
}
