package talosnode

import (
	"context"
	"fmt"
	"regexp"
	"strconv"

	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
)

// metal is the runtime mode of a machine that boots from a disk.
type metal struct{ installed bool }

func (metal) String() string          { return "metal" }
func (m metal) RequiresInstall() bool { return !m.installed }
func (metal) InContainer() bool       { return false }

// validate checks a configuration like a node that runs a release, and returns the warnings.
func validate(ctx context.Context, provider config.Provider, resources state.State, talos release, mode metal) ([]string, error) {
	warnings, err := provider.Validate(mode)
	if err != nil {
		return nil, err
	}

	if provider.RawV1Alpha1() != nil {
		if err := checkKubernetes(provider, talos); err != nil {
			return nil, err
		}

		// The library would check the images against its own version of Talos.
		provider = provider.Clone()
		removeKubernetesImages(provider.RawV1Alpha1())
	}

	more, err := provider.RuntimeValidate(ctx, resources, mode)

	return append(warnings, more...), err
}

var kubernetesMinor = regexp.MustCompile(`:v1\.(\d+)\.\d+`)

// checkKubernetes refuses images of Kubernetes that the release does not support. Talos does so since 1.11, also in maintenance mode.
func checkKubernetes(provider config.Provider, talos release) error {
	if !talos.since(11) {
		return nil
	}

	// Talos 1.13 supports Kubernetes 1.31 to 1.36. Each minor version moves this range by one.
	oldest := talos.contract.Minor + 18
	newest := talos.contract.Minor + 23

	images := []string{provider.Machine().Kubelet().Image()}
	if cluster := provider.Cluster(); provider.Machine().Type().IsControlPlane() {
		images = append(images, cluster.APIServer().Image(), cluster.ControllerManager().Image(), cluster.Scheduler().Image())
	}

	for _, image := range images {
		match := kubernetesMinor.FindStringSubmatch(image)
		if match == nil {
			return fmt.Errorf("image %s has no version of Kubernetes", image)
		}

		if minor, err := strconv.Atoi(match[1]); err != nil || minor < oldest || minor > newest {
			return fmt.Errorf("image %s is too old or too new for Talos %s", image, talos.version)
		}
	}

	return nil
}

func removeKubernetesImages(raw *v1alpha1.Config) {
	raw.MachineConfig.MachineKubelet = nil

	if cluster := raw.ClusterConfig; cluster != nil {
		cluster.APIServerConfig = nil
		cluster.ControllerManagerConfig = nil
		cluster.SchedulerConfig = nil
	}
}
