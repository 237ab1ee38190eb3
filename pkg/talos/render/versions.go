package render

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/compatibility"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
)

// A cluster has two kinds of Talos version. Its version contract, such as v1.13, fixes the format and the defaults of its configurations.
// The version that a machine runs, such as v1.15.0, can be newer, and limits the versions of Kubernetes.

// newestContract is the newest format of configurations that Talos's library knows. Later versions of Talos accept it too.
var newestContract = *config.TalosVersion1_15

// vanillaSchematic is the id of Talos without extensions in the image factory.
const vanillaSchematic = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"

// parseContract returns the version contract that fixes the defaults of a cluster's configurations.
func parseContract(versionContract string) (*config.VersionContract, error) {
	contract, err := config.ParseContractFromVersion(versionContract)
	if err != nil {
		return nil, fmt.Errorf("cluster spec.versionContract %q: must be a version such as v1.15", versionContract)
	}
	if contract.Greater(&newestContract) {
		return nil, fmt.Errorf("versionContract %q is not supported. Use %s, and choose a newer Talos with spec.installImage",
			versionContract, &newestContract)
	}
	return contract, nil
}

// IsOlder reports whether a version of Talos has a lower minor version than another one. It is false if one is unknown.
func IsOlder(talosVersion, than string) bool {
	have, err := config.ParseContractFromVersion(talosVersion)
	limit, limitErr := config.ParseContractFromVersion(than)
	bothKnown := err == nil && limitErr == nil
	return bothKnown && limit.Greater(have)
}

// NewerTalosWarning returns a warning if a version of Talos is newer than this release knows, and otherwise "". It quotes no version,
// because that may come from a Secret.
func NewerTalosWarning(talosVersions ...string) string {
	for _, talosVersion := range talosVersions {
		if IsOlder(newestContract.String(), talosVersion) {
			return fmt.Sprintf("Talos is newer than %s, the last one that this release of fieldplane knows. "+
				"Changes may have other effects than it expects. Upgrade fieldplane", &newestContract)
		}
	}
	return ""
}

// ValidateContract checks that configurations can be rendered in the format of a Talos version.
func ValidateContract(versionContract string) error {
	_, err := parseContract(versionContract)
	return err
}

// tag matches the version in the tag of an image.
var tag = regexp.MustCompile(`:(v?\d+\.\d+\.\d+(-[0-9A-Za-z.-]+)?)(@|$)`)

// ImageVersion returns the version in the tag of an image, with a leading v, or "".
func ImageVersion(image string) string {
	match := tag.FindStringSubmatch(image)
	if match == nil {
		return ""
	}
	return "v" + strings.TrimPrefix(match[1], "v")
}

// schematic matches the id of a schematic in the name of an installer image from an image factory.
var schematic = regexp.MustCompile(`/([0-9a-f]{64})([:@]|$)`)

// ImageSchematic returns the id of the schematic of an installer image, or "".
func ImageSchematic(image string) string {
	match := schematic.FindStringSubmatch(image)
	if match == nil {
		return ""
	}
	return match[1]
}

// ValidateVersions checks that configurations can be rendered for a version contract, and that the installed Talos supports the Kubernetes
// version. If installImage names no version, the version of the contract counts as installed.
func ValidateVersions(versionContract, installImage, kubernetesVersion string) error {
	if err := ValidateContract(versionContract); err != nil {
		return err
	}
	installed := cmp.Or(ImageVersion(installImage), versionContract)
	return checkPairing(installed, kubernetesVersion)
}

// talosOf returns the Talos version that limits a machine's Kubernetes version: the running one, or the one that will be installed.
func talosOf(cluster *v1alpha1.TalosClusterSpec, machine *v1alpha1.TalosMachine) string {
	if machine.Status.TalosVersion != "" && v1alpha1.IsConfigured(machine) {
		return machine.Status.TalosVersion
	}
	// Predict the installed version, in the order in which InstallerOf chooses the installer image.
	return cmp.Or(
		cluster.Upgrade.TalosVersion,          // The target of an upgrade replaces the version of any installer.
		ImageVersion(cluster.InstallImage),    // An installer that the user has chosen replaces the default one.
		usableBootedVersion(cluster, machine), // The default installer has the version that the machine has booted.
		cluster.VersionContract,               // Without any of these, assume the oldest version that the cluster allows.
	)
}

// usableBootedVersion returns the Talos version of a machine's boot medium if it is a release that can run in the cluster, or else "".
// Other versions are ignored here, so that a wrong boot medium does not prevent edits of the cluster. CheckInstaller reports them.
func usableBootedVersion(cluster *v1alpha1.TalosClusterSpec, machine *v1alpha1.TalosMachine) string {
	booted := ptr.Deref(MediumOf(machine), v1alpha1.BootMedium{}).TalosVersion
	// checkTalos needs a subject and advice only for its error message, which is not shown here.
	const noSubject, noAdvice = "", ""
	if !releaseVersion.MatchString(booted) || checkTalos(booted, cluster, noSubject, noAdvice) != nil {
		return ""
	}
	return booted
}

// checkPairing checks that a version of Talos supports a version of Kubernetes.
func checkPairing(talosVersion, kubernetesVersion string) error {
	contract, err := config.ParseContractFromVersion(talosVersion)
	if err != nil {
		return fmt.Errorf("version %q of Talos: must be a version such as v1.15", talosVersion)
	}
	kubernetes, err := version.ParseSemantic(kubernetesVersion)
	if err != nil {
		return fmt.Errorf("cluster spec.kubernetesVersion %q: must be a full version such as v1.36.2", kubernetesVersion)
	}
	if !supports(contract, kubernetes) {
		return fmt.Errorf("cluster spec.kubernetesVersion %q: Talos %s does not support it%s",
			kubernetesVersion, talosVersion, adviseKubernetes(talosVersion))
	}
	return nil
}

// supports reports whether a minor version of Talos supports a version of Kubernetes.
func supports(contract *config.VersionContract, kubernetes *version.Version) bool {
	// Talos's library lists the supported versions of Kubernetes only up to its own version of Talos. Each later minor version of Talos is
	// taken to move that range up by one. So shift both versions back by the same number: if the library knows Talos 1.15, check Talos
	// 1.17 with Kubernetes 1.39 as Talos 1.15 with Kubernetes 1.37.
	minorsAhead := 0
	if contract.Greater(&newestContract) {
		minorsAhead = contract.Minor - newestContract.Minor
		contract = &newestContract
	}
	talos, talosErr := compatibility.ParseTalosVersion(&machineapi.VersionInfo{Tag: contract.String() + ".0"})
	requested, err := compatibility.ParseKubernetesVersion(
		fmt.Sprintf("%d.%d.%d", kubernetes.Major(), max(int(kubernetes.Minor())-minorsAhead, 0), kubernetes.Patch()))
	return talosErr == nil && err == nil && requested.SupportedWith(talos) == nil
}

// adviseKubernetes returns a sentence with the versions of Kubernetes that a version of Talos supports, or "" if they are unknown.
func adviseKubernetes(talosVersion string) string {
	contract, err := config.ParseContractFromVersion(talosVersion)
	if err != nil {
		return ""
	}
	// The library does not return its range.
	const lastMinor = 99
	var minors []uint
	for minor := range uint(lastMinor) {
		if supports(contract, version.MajorMinor(1, minor)) {
			minors = append(minors, minor)
		}
	}
	if len(minors) == 0 {
		return ""
	}
	return fmt.Sprintf(". Choose v1.%d to v1.%d, or another Talos", minors[0], minors[len(minors)-1])
}

// ValidateUpgrade checks that a machine can change from one Kubernetes version to another. Its Talos must support the new version.
// The minor version must be the running one or the next. A machine that reports no version is assumed to run the version from.
func ValidateUpgrade(from, to string, cluster *v1alpha1.TalosClusterSpec, machine *v1alpha1.TalosMachine) error {
	wanted, err := version.ParseSemantic(to)
	if err != nil {
		return errors.New("must be a full version such as v1.36.2")
	}
	if talos := talosOf(cluster, machine); checkPairing(talos, to) != nil {
		return fmt.Errorf("TalosMachine %s runs Talos %s, which does not support it%s",
			machinename.Of(machine), talos, adviseKubernetes(talos))
	}
	running := cmp.Or(machine.Status.KubernetesVersion, from)
	current, err := version.ParseSemantic(running)
	switch {
	case err != nil || !v1alpha1.IsConfigured(machine): // There is no running version to compare with.
	case wanted.Minor() < current.Minor():
		return fmt.Errorf("must not have a lower minor version than %s, which TalosMachine %s runs: Kubernetes cannot be downgraded",
			running, machinename.Of(machine))
	case wanted.Major() != current.Major() || wanted.Minor() > current.Minor()+1:
		return fmt.Errorf("must be at most one minor version above %s, which TalosMachine %s runs: "+
			"upgrade to v%d.%d first, and wait until every machine runs it",
			running, machinename.Of(machine), current.Major(), current.Minor()+1)
	}
	return validateSkew(wanted.Minor(), machine)
}

// validateSkew checks that no other component of a machine is left more than one minor version behind.
func validateSkew(minor uint, machine *v1alpha1.TalosMachine) error {
	if machine.Status.Components == nil || !v1alpha1.IsConfigured(machine) {
		return nil
	}
	for _, component := range []Component{ControllerManager, Scheduler, Kubelet} {
		if running := *component.In(machine.Status.Components); running != "" && minor > MinorOf(running)+1 {
			return fmt.Errorf("must be at most one minor version above %s %s, which TalosMachine %s runs: upgrade that first",
				component, running, machinename.Of(machine))
		}
	}
	return nil
}
