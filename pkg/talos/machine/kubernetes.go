package machine

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
)

// The operations of Kubernetes.
const (
	OpArguments Op = "read arguments of Kubernetes"
	OpManifests Op = "read manifests"
)

// Kubernetes has the operations that read how Talos runs Kubernetes. All need RoleAdmin. Their results may contain secrets.
type Kubernetes interface {
	// Arguments reads the command lines of kubelet, kube-apiserver, kube-controller-manager and kube-scheduler, by these names.
	// It leaves out the programs that the node does not start. The kubelet's line ends with its FeatureGateFlags.
	Arguments(ctx context.Context) (map[string][]string, error)
	// Manifests reads the objects that Talos creates in a new cluster, in their order. Only control planes have them.
	Manifests(ctx context.Context) ([]map[string]any, error)
}

func (s *session) Arguments(ctx context.Context) (map[string][]string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	arguments := map[string][]string{}
	kubelet, err := safe.StateGetByID[*k8s.KubeletSpec](ctx, s.cosi, k8s.KubeletID)
	if err == nil {
		arguments[k8s.KubeletID] = slices.Concat(kubelet.TypedSpec().Args, FeatureGateFlags(kubelet.TypedSpec().Config))
	} else if !state.IsNotFoundError(err) {
		return nil, s.secretReadError(ctx, OpArguments, err)
	}
	for _, id := range []string{k8s.APIServerID, k8s.ControllerManagerID, k8s.SchedulerID} {
		pod, err := safe.StateGetByID[*k8s.StaticPod](ctx, s.cosi, id)
		if err == nil {
			arguments[id] = commandOf(pod.TypedSpec().Pod)
		} else if !state.IsNotFoundError(err) {
			return nil, s.secretReadError(ctx, OpArguments, err)
		}
	}
	return arguments, nil
}

// FeatureGateFlags returns the feature gates of a kubelet's configuration file as flags.
func FeatureGateFlags(kubeletConfig map[string]any) []string {
	gates, _ := kubeletConfig["featureGates"].(map[string]any)
	var flags []string
	for _, name := range slices.Sorted(maps.Keys(gates)) {
		flags = append(flags, fmt.Sprintf("--feature-gates=%s=%v", name, gates[name]))
	}
	return flags
}

// commandOf returns the commands and arguments of a pod's containers.
func commandOf(pod map[string]any) []string {
	var words []string
	spec, _ := pod["spec"].(map[string]any)
	containers, _ := spec["containers"].([]any)
	for _, item := range containers {
		container, _ := item.(map[string]any)
		for _, field := range []string{"command", "args"} {
			values, _ := container[field].([]any)
			for _, value := range values {
				if word, ok := value.(string); ok {
					words = append(words, word)
				}
			}
		}
	}
	return words
}

func (s *session) Manifests(ctx context.Context) ([]map[string]any, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	manifests, err := safe.StateListAll[*k8s.Manifest](ctx, s.cosi)
	if err != nil {
		return nil, s.secretReadError(ctx, OpManifests, err)
	}
	var objects []map[string]any
	for manifest := range manifests.All() {
		for _, item := range manifest.TypedSpec().Items {
			objects = append(objects, item.Object)
		}
	}
	return objects, nil
}

// secretReadError keeps only the error code, because the text of a decoding error may contain the resource.
func (s *session) secretReadError(ctx context.Context, op Op, err error) error {
	return s.codeError(ctx, op, errorRules{}, err)
}

// controlPlaneImages returns the images of the control plane's containers that are ready, by their names.
func (s *session) controlPlaneImages(ctx context.Context) (map[string]string, error) {
	pods, err := safe.StateListAll[*k8s.StaticPodStatus](ctx, s.cosi)
	if err != nil {
		return nil, err
	}
	var images map[string]string
	for pod := range pods.All() {
		containers, _ := pod.TypedSpec().PodStatus["containerStatuses"].([]any)
		for _, item := range containers {
			container, _ := item.(map[string]any)
			name, _ := container["name"].(string)
			ready, _ := container["ready"].(bool)
			image, _ := container["image"].(string)
			inOwnPod := strings.HasPrefix(pod.Metadata().ID(), "kube-system/"+name+"-")
			ofControlPlane := inOwnPod && slices.Contains(controlPlanePrograms(), name)
			if !ofControlPlane || !ready {
				continue
			}
			if images == nil {
				images = map[string]string{}
			}
			images[name] = apid.Clean(image)
		}
	}
	return images, nil
}
