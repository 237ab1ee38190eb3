package machinetest

import (
	"context"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"github.com/fieldplane/fieldplane/pkg/talos/machine"
)

// SetCrashingImages sets the names of the images that can be pulled, but never become ready.
func (n *Node) SetCrashingImages(names ...string) *Node {
	return n.set(func() { n.crashing = slices.Clone(names) })
}

// SetPrograms sets the result of Programs. The caller must not change it afterwards.
func (n *Node) SetPrograms(programs machine.Programs) *Node {
	return n.set(func() { n.programs = programs })
}

func (s *session) Programs(ctx context.Context) (programs machine.Programs, err error) {
	err = s.do(ctx, Call{Op: machine.OpPrograms}, func() error {
		programs = s.node.programs
		programs.Failures = slices.Clone(programs.Failures)
		return nil
	})
	return programs, err
}

// KubeletImage returns the image of the kubelet that runs, or "".
func (n *Node) KubeletImage() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if running := n.running(); running != nil && n.starts(running.K8sKubeletConfig().Image()) {
		return running.K8sKubeletConfig().Image()
	}
	return ""
}

// running returns the running configuration, or nil. The caller must hold the lock.
func (n *Node) running() config.Provider {
	if text := string(n.config); text != n.parsedText {
		n.parsedText = text
		n.parsed = nil
		if provider, err := configloader.NewFromBytes(n.config); err == nil && provider.RawV1Alpha1() != nil {
			n.parsed = provider
		}
	}
	return n.parsed
}

// starts reports whether a container with an image becomes ready. The caller must hold the lock.
func (n *Node) starts(image string) bool {
	return !slices.Contains(n.missing, image) && !slices.Contains(n.crashing, image)
}

// controlPlaneImages returns the images of the static pods that are ready. The caller must hold the lock.
func (n *Node) controlPlaneImages() map[string]string {
	running := n.running()
	if running == nil || !running.Machine().Type().IsControlPlane() {
		return nil
	}
	images := map[string]string{}
	for name, image := range map[string]string{
		k8s.APIServerID:         running.K8sAPIServerConfig().Image(),
		k8s.ControllerManagerID: running.K8sControllerManagerConfig().Image(),
		k8s.SchedulerID:         running.K8sSchedulerConfig().Image(),
	} {
		if n.starts(image) {
			images[name] = image
		}
	}
	return images
}

// Arguments returns only the extra arguments of the configuration.
func (s *session) Arguments(ctx context.Context) (arguments map[string][]string, err error) {
	err = s.do(ctx, Call{Op: machine.OpArguments}, func() error {
		running := s.node.running()
		if running == nil {
			return nil
		}
		kubelet := running.K8sKubeletConfig()
		gates := machine.FeatureGateFlags(kubelet.ExtraConfig())
		arguments = map[string][]string{k8s.KubeletID: append(flags(kubelet.ExtraArgs()), gates...)}
		if running.Machine().Type().IsControlPlane() {
			arguments[k8s.APIServerID] = flags(running.K8sAPIServerConfig().ExtraArgs())
			arguments[k8s.ControllerManagerID] = flags(running.K8sControllerManagerConfig().ExtraArgs())
			arguments[k8s.SchedulerID] = flags(running.K8sSchedulerConfig().ExtraArgs())
		}
		return nil
	})
	return arguments, err
}

func flags(arguments map[string][]string) []string {
	var out []string
	for name, values := range arguments {
		for _, value := range values {
			out = append(out, "--"+name+"="+value)
		}
	}
	slices.Sort(out)
	return out
}

// Manifests returns only the ServiceAccount of kube-proxy, and its DaemonSet unless that is disabled.
func (s *session) Manifests(ctx context.Context) (objects []map[string]any, err error) {
	type object = map[string]any
	err = s.do(ctx, Call{Op: machine.OpManifests}, func() error {
		running := s.node.running()
		if running == nil || !running.Machine().Type().IsControlPlane() {
			return nil
		}
		objects = []object{
			{"apiVersion": "v1", "kind": "ServiceAccount", "metadata": object{"namespace": "kube-system", "name": "kube-proxy"}},
		}
		proxy := running.K8sProxyConfig()
		if !proxy.Enabled() {
			return nil
		}
		container := object{"name": "kube-proxy", "image": proxy.Image(), "args": []any{"--proxy-mode=" + proxy.Mode()}}
		objects = append(objects, object{
			"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": object{"namespace": "kube-system", "name": "kube-proxy"},
			"spec": object{
				"selector": object{"matchLabels": object{"k8s-app": "kube-proxy"}},
				"template": object{"spec": object{"containers": []any{container}}},
			},
		})
		return nil
	})
	return objects, err
}
