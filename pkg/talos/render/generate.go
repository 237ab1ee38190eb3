package render

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// generateConfig returns the base configuration of a role, as talosctl gen config does. It uses Talos's Go library, the machinery. The
// caller adds the machine's own settings and the patches.
func generateConfig(in Input, contract *config.VersionContract, role machine.Type) (config.Provider, error) {
	cluster := &in.Cluster.Spec
	// Without a bundle, the machinery would generate the secrets of a new cluster.
	if in.Bundle == nil {
		return nil, errors.New("no secrets bundle")
	}
	if !contract.PQCSupported() && hasPostQuantumCA(in.Bundle) {
		return nil, errors.New("the secrets bundle has a post-quantum CA, which needs spec.versionContract v1.15 or later")
	}
	if !isEndpoint(cluster.ControlPlaneEndpoint) {
		return nil, fmt.Errorf("cluster spec.controlPlaneEndpoint %q: must be https://HOST[:PORT]", cluster.ControlPlaneEndpoint)
	}

	kubernetes := strings.TrimPrefix(cluster.KubernetesVersion, "v")
	if err := checkPairing(talosOf(cluster, in.Machine), cluster.KubernetesVersion); err != nil {
		return nil, err
	}

	input, err := generate.NewInput(in.Cluster.Name, cluster.ControlPlaneEndpoint, kubernetes,
		generate.WithVersionContract(contract),
		generate.WithSecretsBundle(in.Bundle),
		generate.WithInstallImage(InstallerOf(cluster, MediumOf(in.Machine))),
	)
	if err != nil {
		return nil, err
	}

	withoutInstall := patchesDecideInstall(&in.Machine.Spec)
	if contract.UnattendedInstallConfig() && !withoutInstall {
		// Set a placeholder, because the machinery generates UnattendedInstallConfig only with a disk. spec.install replaces it later.
		input.Options.InstallDisk = ExampleInstall().Disk
	}
	generated, err := input.Config(role)
	if err != nil {
		return nil, err
	}
	if withoutInstall {
		generated.RawV1Alpha1().MachineConfig.MachineInstall = nil
	}
	setImages(generated, VersionsOf(in.Cluster), allImages)
	keepAESCBC(generated, in.Bundle)
	return generated, nil
}

func parseRole(role v1alpha1.MachineRole) (machine.Type, error) {
	switch role {
	case "":
		return machine.TypeUnknown, ErrRoleNotSet
	case v1alpha1.RoleControlPlane:
		return machine.TypeControlPlane, nil
	case v1alpha1.RoleWorker:
		return machine.TypeWorker, nil
	default:
		// Refuse all other roles, although Talos would accept "init", "join" and "unknown".
		return machine.TypeUnknown, fmt.Errorf("machine role %q is neither %s nor %s", role, v1alpha1.RoleControlPlane, v1alpha1.RoleWorker)
	}
}

// isEndpoint reports whether a text has the form https://HOST[:PORT].
func isEndpoint(text string) bool {
	endpoint, err := url.Parse(text)
	if err != nil || endpoint.Scheme != "https" {
		return false
	}
	hasOtherParts := endpoint.User != nil || strings.Trim(endpoint.Path, "/") != ""
	return endpoint.Hostname() != "" && !hasOtherParts
}
