package render

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

const (
	// plainInstaller ends the name of the installer without extensions and overlay, on ghcr.io and on its mirrors.
	plainInstaller = "/siderolabs/installer"
	// secureBootSuffix ends the name of an image factory's installers for Secure Boot.
	secureBootSuffix = "-secureboot"
)

// InstallerOf returns the installer image of a cluster's new machines, before patches.
func InstallerOf(cluster *v1alpha1.TalosClusterSpec) string {
	image := cmp.Or(cluster.InstallImage, DefaultInstaller(cluster.VersionContract))
	if target := cluster.Upgrade.TalosVersion; target != "" && ImageVersion(image) != target {
		return repositoryOf(image) + ":" + target
	}
	return image
}

// repositoryOf returns the name of an image without tag and digest.
func repositoryOf(image string) string {
	image, _, _ = strings.Cut(image, "@")
	if colon := strings.LastIndex(image, ":"); colon > strings.LastIndex(image, "/") {
		return image[:colon]
	}
	return image
}

// Build describes the Talos that a machine runs, besides its version.
type Build struct {
	// Schematic is the id in the image factory, or "" if Talos was built in another way.
	Schematic  string
	Extensions []string
	SecureBoot bool
}

// UpgradeImage returns the image that upgrades a machine to a version and keeps its build. configured is the installer image in the
// machine's configuration, which names the registry. It returns an error if the image would drop extensions, an overlay or Secure Boot.
func UpgradeImage(configured string, running Build, target string) (string, error) {
	repository := repositoryOf(configured)
	named := ImageSchematic(configured + ":")
	fromFactory := named != ""
	plain := strings.HasSuffix(repository, plainInstaller)
	generic := plain || named == vanillaSchematic
	customized := running.Schematic != "" && running.Schematic != vanillaSchematic
	const advice = "Set machine.install.image in a patch of this machine"
	switch {
	case running.Schematic != "" && ImageSchematic("/"+running.Schematic+":") != running.Schematic:
		return "", errors.New("the machine reports an invalid schematic")
	case fromFactory && running.Schematic != "":
		repository = strings.Replace(repository, named, running.Schematic, 1)
	case customized && generic:
		return "", fmt.Errorf("installer %s lacks the machine's schematic, with its extensions and overlay. %s", repository, advice)
	case len(running.Extensions) > 0 && generic:
		return "", fmt.Errorf("installer %s lacks the extension %s. %s", repository, slices.Min(running.Extensions), advice)
	}
	if fromFactory && running.SecureBoot && !strings.Contains(repository, secureBootSuffix+"/") {
		last := strings.LastIndex(repository, "/")
		repository = repository[:last] + secureBootSuffix + repository[last:]
	}
	if running.SecureBoot && plain {
		return "", fmt.Errorf("installer %s is not signed for Secure Boot. %s", repository, advice)
	}
	// A digest stays if it belongs to the wanted image.
	if repository == repositoryOf(configured) && ImageVersion(configured) == target {
		return configured, nil
	}
	return repository + ":" + target, nil
}

// ValidateTalosUpgrade checks that a machine can change to a Talos version. The minor version must be the running one or the next.
// It must support kubernetesVersion and the Kubernetes that the machine runs.
func ValidateTalosUpgrade(to, kubernetesVersion string, machine *v1alpha1.TalosMachine) error {
	wanted, err := version.ParseSemantic(to)
	if err != nil {
		return errors.New("must be a full version such as v1.13.9")
	}
	// During an upgrade of Kubernetes, the kubelet of a control plane is older than its API server.
	kubelet := ptr.Deref(machine.Status.Components, v1alpha1.KubernetesComponents{}).Kubelet
	for _, kubernetes := range []string{kubernetesVersion, machine.Status.KubernetesVersion, kubelet} {
		if kubernetes != "" && checkPairing(to, kubernetes) != nil {
			return fmt.Errorf("must support Kubernetes %s: upgrade Kubernetes first, or choose another Talos", kubernetes)
		}
	}
	running := machine.Status.TalosVersion
	current, err := version.ParseSemantic(running)
	switch {
	case err != nil || !v1alpha1.IsConfigured(machine):
	case wanted.Minor() < current.Minor():
		return fmt.Errorf("must not have a lower minor version than %s, which TalosMachine %s runs", running, machine.Name)
	case wanted.Major() != current.Major() || wanted.Minor() > current.Minor()+1:
		return fmt.Errorf("must be at most one minor version above %s, which TalosMachine %s runs: upgrade to v%d.%d first",
			running, machine.Name, current.Major(), current.Minor()+1)
	}
	return nil
}
