package render

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// A new machine boots Talos from a medium, such as a USB stick, and then writes Talos to its disk with an installer image. By default that
// image has the same build as the medium, but a user can declare another one. This file checks the image before the machine gets its first
// configuration.

// InstallerFit is the result of CheckInstaller. Its messages do not quote a declared image, which may come from a Secret.
type InstallerFit struct {
	// Declared is true if spec.installImage or a patch names the installer.
	Declared bool
	// Blocker is why the machine must not get its first configuration, and what to do, or "".
	Blocker string
	// Warning is how the installer differs from the medium, or "".
	Warning string
	// NewerTalos warns that the booted Talos, or the one to install, is newer than this server knows. Otherwise it is "".
	NewerTalos string
}

// CheckInstaller checks that a machine gets a Talos that fits its boot medium and its cluster. installs is false if the machine already
// has Talos on a disk, and keeps it. The error is that of the rendering.
func CheckInstaller(in Input, medium v1alpha1.BootMedium, installs bool) (InstallerFit, error) {
	// Find out whether a patch names the installer. Render with an invented medium, whose default installer has a name that no user would
	// write. If the result has any other installer, a patch has set it. With the real medium, a patch that happens to name the default
	// installer would go unnoticed.
	inventedMedium := MediumOfInstaller(publicFactory + "/unset-installer/" + vanillaSchematic + ":v0.0.0")
	inventedMedium.TalosVersion = medium.TalosVersion
	preview, err := Preview(in.WithMedium(inventedMedium))
	if err != nil {
		return InstallerFit{}, err
	}
	cluster := &in.Cluster.Spec
	declared := cluster.InstallImage != "" || preview.InstallImage != InstallerOf(cluster, inventedMedium)
	return fitOf(cluster, medium, preview.InstallImage, declared, installs), nil
}

// fitOf does the checks of CheckInstaller. If declared is true, a user has chosen image, and fitOf checks that image. Otherwise it
// ignores image, and checks the default installer of the medium.
func fitOf(cluster *v1alpha1.TalosClusterSpec, medium v1alpha1.BootMedium, image string, declared, installs bool) InstallerFit {
	fit := InstallerFit{Declared: declared, NewerTalos: NewerTalosWarning(medium.TalosVersion, cluster.Upgrade.TalosVersion)}
	var err error
	// A machine that keeps its Talos needs no installer. For other machines, the next three cases check the booted Talos, because it must
	// accept the configuration before it installs anything. The last two cases check the installer.
	switch booted := medium.TalosVersion; {
	case !installs:
		err = checkTalos(booted, cluster, "the Talos on the disk", "Wipe the disk, and boot another version")
	// Since v1.14, each contract generates documents that an older Talos does not know.
	case IsOlder(booted, cluster.VersionContract) && !IsOlder(cluster.VersionContract, "v1.14"):
		err = fmt.Errorf("the boot medium has Talos %s, which cannot read the format of spec.versionContract %s. Boot that version",
			booted, cluster.VersionContract)
	case releaseVersion.MatchString(booted) && checkPairing(booted, cluster.KubernetesVersion) != nil:
		err = fmt.Errorf("the booted Talos %s does not support Kubernetes %s. Boot another version", booted, cluster.KubernetesVersion)
	case medium.SecureBoot == nil:
		err = errors.New("the machine has not reported its extensions and its Secure Boot state. Wait until it has started")
	case declared:
		err = checkDeclared(image, medium, cluster)
		fit.Warning = differenceOf(image, medium)
		fit.NewerTalos = cmp.Or(fit.NewerTalos, NewerTalosWarning(ImageVersion(image)))
	default:
		err = checkDefault(medium, cluster)
		if target := cluster.Upgrade.TalosVersion; target != "" && target != medium.TalosVersion {
			fit.Warning = fmt.Sprintf("the machine gets Talos %s of spec.upgrade.talosVersion, not the version that it has booted", target)
		}
	}
	if err != nil {
		fit.Blocker = err.Error()
	}
	return fit
}

// checkDefault checks that an installer can be derived from the boot medium, and that its Talos can run in the cluster.
func checkDefault(medium v1alpha1.BootMedium, cluster *v1alpha1.TalosClusterSpec) error {
	const advice = "Name the installer in spec.installImage of the TalosCluster, or in a patch of this machine"
	switch _, err := factoryRepository(medium); {
	case err != nil:
		return fmt.Errorf("%w. %s", err, advice)
	case cluster.Upgrade.TalosVersion != "":
		return checkTalos(cluster.Upgrade.TalosVersion, cluster, "spec.upgrade.talosVersion", "Change it")
	case !releaseVersion.MatchString(medium.TalosVersion):
		return fmt.Errorf("the machine reports the Talos version %q, which is not a release. %s", medium.TalosVersion, advice)
	}
	return checkTalos(medium.TalosVersion, cluster, "the booted Talos "+medium.TalosVersion, "Boot a newer version")
}

// checkDeclared checks, by its name, that the installer that a user has chosen works on the machine and in the cluster.
func checkDeclared(image string, medium v1alpha1.BootMedium, cluster *v1alpha1.TalosClusterSpec) error {
	const advice = "Correct spec.installImage of the TalosCluster, or the patch that names the installer"
	switch problem := signatureProblem(repositoryOf(image), medium); {
	case image == "":
		return errors.New("a patch deletes the installer image. Remove the deletion, or name an installer")
	case problem != "":
		return fmt.Errorf("the machine uses Secure Boot, but the declared installer %s. %s", problem, advice)
	case isUnpublished(repositoryOf(image), ImageVersion(image)):
		return errors.New("ghcr.io has no installer of Talos 1.14 or later. Remove the declared one, or name one of " + publicFactory)
	}
	return checkTalos(ImageVersion(image), cluster, "the declared installer", advice)
}

// checkTalos checks that a version of Talos can run in a cluster. It accepts an unknown version. An error begins with subject, which names
// the source of the version, and ends with advice.
func checkTalos(talosVersion string, cluster *v1alpha1.TalosClusterSpec, subject, advice string) error {
	switch _, err := config.ParseContractFromVersion(talosVersion); {
	case err != nil: // An image may have only a digest.
	case IsOlder(talosVersion, cluster.VersionContract):
		return fmt.Errorf("%s is older than spec.versionContract %s. %s", subject, cluster.VersionContract, advice)
	case checkPairing(talosVersion, cluster.KubernetesVersion) != nil:
		return fmt.Errorf("%s does not support Kubernetes %s. %s", subject, cluster.KubernetesVersion, advice)
	}
	return nil
}

// differenceOf returns how the name of a declared installer differs from a medium, or "".
func differenceOf(image string, medium v1alpha1.BootMedium) string {
	repository := repositoryOf(image)
	var parts []string
	tag := ImageVersion(image)
	versionsKnown := tag != "" && medium.TalosVersion != ""
	if versionsKnown && tag != medium.TalosVersion {
		parts = append(parts, "another version")
	}
	if hasOtherSchematic(repository, medium) {
		parts = append(parts, "another schematic")
	}
	if strings.Contains(repository, "secureboot") != ptr.Deref(medium.SecureBoot, false) {
		parts = append(parts, "another Secure Boot state")
	}
	needsOwnInstaller := medium.Platform != "metal" && medium.Platform != "container"
	if needsOwnInstaller && !strings.Contains(repository, medium.Platform) {
		parts = append(parts, "another platform")
	}
	if len(parts) == 0 {
		return ""
	}
	return "by its name, the declared installer has " + strings.Join(parts, " and ") + " than the boot medium"
}

// hasOtherSchematic reports whether the name of an installer shows a schematic that is not that of the medium.
func hasOtherSchematic(repository string, medium v1alpha1.BootMedium) bool {
	schematic := schematicOf(repository)
	if schematic == "" {
		return false
	}
	if medium.Schematic != "" {
		return schematic != medium.Schematic
	}
	// A medium without a schematic matches only if neither it nor the installer has extensions.
	return len(medium.Extensions) > 0 || schematic != vanillaSchematic
}
