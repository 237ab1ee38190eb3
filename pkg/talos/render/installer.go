package render

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
)

// An installer is the container image from which a machine installs Talos. An image factory builds one for each schematic, which is the
// hash of a set of extensions and board files (the overlay). The name is FACTORY/PLATFORM-installer[-secureboot]/SCHEMATIC:VERSION. The
// vanilla schematic has no extensions.

const (
	// plainInstaller ends the name of the installer without extensions and overlay, on ghcr.io and on its mirrors.
	plainInstaller = "/siderolabs/installer"
	// secureBootSuffix ends the name of an image factory's installers for Secure Boot.
	secureBootSuffix = "-secureboot"
)

// DefaultInstaller returns the installer without extensions for a version of Talos. The result for a version must never change, because
// that would change the configurations of all machines whose boot medium is unknown.
func DefaultInstaller(talosVersion string) string {
	full := "v" + strings.TrimPrefix(talosVersion, "v")
	// Complete a minor version such as v1.13 with a fixed patch version.
	if strings.Count(full, ".") < 2 {
		patchVersions := map[string]string{"v1.13": ".9", "v1.14": ".1"}
		full += cmp.Or(patchVersions[full], ".0")
	}
	return publicFactory + "/metal-installer/" + vanillaSchematic + ":" + full
}

// InstallerOf returns the installer image of a machine, before patches. The default follows the boot medium, which may be nil.
// CheckInstaller reports whether a machine may install the result.
func InstallerOf(cluster *v1alpha1.TalosClusterSpec, medium *v1alpha1.BootMedium) string {
	booted := ptr.Deref(medium, v1alpha1.BootMedium{})
	// Each of these sources overrides the ones before it: the version contract, the booted version, the booted build, spec.installImage,
	// and the version of an upgrade.
	image := DefaultInstaller(cluster.VersionContract)
	if releaseVersion.MatchString(booted.TalosVersion) {
		image = DefaultInstaller(booted.TalosVersion)
	}
	if repository, err := factoryRepository(booted); err == nil {
		colonAndTag := strings.TrimPrefix(image, repositoryOf(image))
		image = repository + colonAndTag
	}
	image = cmp.Or(cluster.InstallImage, image)
	if target := cluster.Upgrade.TalosVersion; target != "" && ImageVersion(image) != target {
		return repositoryFor(image, target) + ":" + target
	}
	return image
}

// isUnpublished reports whether a repository is known to lack a version. ghcr.io has no installer of Talos 1.14 or later.
func isUnpublished(repository, talosVersion string) bool {
	return repository == "ghcr.io"+plainInstaller && MinorOf(talosVersion) >= 14
}

// repositoryFor returns the repository of image, or that of the default installer if the former is known to lack talosVersion.
func repositoryFor(image, talosVersion string) string {
	if isUnpublished(repositoryOf(image), talosVersion) {
		image = DefaultInstaller(talosVersion)
	}
	return repositoryOf(image)
}

// schematicOf returns the schematic that the name of an installer shows, or "".
func schematicOf(repository string) string {
	if strings.HasSuffix(repository, plainInstaller) {
		return vanillaSchematic
	}
	return ImageSchematic(repository)
}

// signatureProblem returns why a machine's Secure Boot would refuse the Talos of an installer, or "". It evaluates only by the name of the
// repository, so "" is no guarantee.
func signatureProblem(repository string, medium v1alpha1.BootMedium) string {
	if !ptr.Deref(medium.SecureBoot, false) {
		return ""
	}
	// A factory's signed installers end in "installer-secureboot/SCHEMATIC". These two forms lack that suffix.
	if strings.HasSuffix(repository, plainInstaller) || strings.HasSuffix(repository, "installer/"+ImageSchematic(repository)) {
		return "is not signed for it"
	}
	// Assume that a Talos from any source except the public image factory is signed with the owner's keys. The firmware then trusts those
	// keys, and would refuse an installer from the public factory.
	ownKeys := medium.Schematic == "" || cmp.Or(medium.ImageFactory, publicFactoryURL) != publicFactoryURL
	if ownKeys && strings.HasPrefix(repository, publicFactory+"/") {
		return "has other keys than the running Talos"
	}
	return ""
}

// repositoryOf returns the name of an image without tag and digest.
func repositoryOf(image string) string {
	image, _, _ = strings.Cut(image, "@")
	if colon := strings.LastIndex(image, ":"); colon > strings.LastIndex(image, "/") {
		return image[:colon]
	}
	return image
}

// UpgradeImage returns the image that upgrades a machine to a version and keeps its build. configured is the installer image in the
// machine's configuration, which names the registry. It returns an error if the image would drop extensions, an overlay or Secure Boot.
func UpgradeImage(configured string, running v1alpha1.BootMedium, target string) (string, error) {
	repository := repositoryFor(configured, target)
	const advice = "Name the installer in a patch of this machine"
	if running.Schematic != "" && !schematicID.MatchString(running.Schematic) {
		return "", errors.New("the machine reports an invalid schematic")
	}
	fromFactory := ImageSchematic(repository) != ""
	if fromFactory && running.Schematic != "" {
		// Use the running schematic instead of the configured one, so that the machine keeps its extensions.
		repository = strings.Replace(repository, ImageSchematic(repository), running.Schematic, 1)
	} else if schematicOf(repository) == vanillaSchematic && IsCustomized(running) {
		return "", fmt.Errorf("installer %s lacks the machine's extensions or overlay. %s", repository, advice)
	}
	if fromFactory && ptr.Deref(running.SecureBoot, false) {
		repository = secureBootVariant(repository)
	}
	if problem := signatureProblem(repository, running); problem != "" {
		return "", fmt.Errorf("the machine uses Secure Boot, but installer %s %s. %s", repository, problem, advice)
	}
	// Return the configured name if it is already the wanted image, so that it keeps its digest.
	if repository == repositoryOf(configured) && ImageVersion(configured) == target {
		return configured, nil
	}
	return repository + ":" + target, nil
}

// secureBootVariant turns FACTORY/metal-installer/SCHEMATIC into FACTORY/metal-installer-secureboot/SCHEMATIC.
func secureBootVariant(repository string) string {
	if strings.Contains(repository, secureBootSuffix+"/") {
		return repository
	}
	last := strings.LastIndex(repository, "/")
	return repository[:last] + secureBootSuffix + repository[last:]
}

// ValidateTalosUpgrade checks that a machine can change to a Talos version. The minor version must be the running one or the next.
// It must support kubernetesVersion and the Kubernetes that the machine runs.
func ValidateTalosUpgrade(to, kubernetesVersion string, machine *v1alpha1.TalosMachine) error {
	wanted, err := version.ParseSemantic(to)
	if err != nil {
		return errors.New("must be a full version such as v1.15.0")
	}
	// Check the kubelet's version too, because during a Kubernetes upgrade it is older than that of the API server.
	kubelet := ptr.Deref(machine.Status.Components, v1alpha1.KubernetesComponents{}).Kubelet
	for _, kubernetes := range []string{kubernetesVersion, machine.Status.KubernetesVersion, kubelet} {
		if kubernetes != "" && checkPairing(to, kubernetes) != nil {
			return fmt.Errorf("must support Kubernetes %s: upgrade Kubernetes first, or choose another Talos", kubernetes)
		}
	}
	running := machine.Status.TalosVersion
	current, err := version.ParseSemantic(running)
	switch {
	case err != nil || !v1alpha1.IsConfigured(machine): // There is no running version to compare with.
	case wanted.Minor() < current.Minor():
		return fmt.Errorf("must not have a lower minor version than %s, which TalosMachine %s runs", running, machinename.Of(machine))
	case wanted.Major() != current.Major() || wanted.Minor() > current.Minor()+1:
		return fmt.Errorf("must be at most one minor version above %s, which TalosMachine %s runs: upgrade to v%d.%d first",
			running, machinename.Of(machine), current.Major(), current.Minor()+1)
	}
	return nil
}
