package talosnode

import (
	"fmt"
	"strconv"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
)

// controlPlane has the static pods of one boot, and the settings from which Talos renders them. A pod restarts if one of its annotations
// changes:
//
//	annotation           pods            changes with
//	config-version       each            its own settings
//	config-file-version  kube-apiserver  admission, audit policy, authorization, and every setting of the scheduler
//	secrets-version      all             keys, names in the API server's certificate, endpoints, jumps of the clock
type controlPlane struct {
	admission, audit, authorization, secrets revision
	// resources show the settings and their versions.
	resources []resource.Resource
	// pods are in the order in which Talos renders them.
	pods [3]staticPod
	// lastRead are the pods that Talos has last read from the kubelet. readWith is the version of the secrets at that time.
	lastRead []*kubeletPod
	readWith int
}

func (n *Node) advanceControlPlaneLocked() {
	if !n.active.Machine().Type().IsControlPlane() || !n.servicesMayStartLocked() {
		return
	}

	plane := &n.system.plane
	specs := n.renderPodsLocked()

	switch etcd := n.etcdStateLocked(); {
	case !etcd.runs():
		for i := range plane.pods {
			plane.pods[i].wanted = nil
		}
	case etcd.healthy():
		for i, spec := range specs {
			// Talos stops at the first error, so the pods after this one do not change either.
			if spec != nil && spec.program.reservedFlag(spec.arguments) != "" {
				break
			}

			plane.pods[i].wanted = spec
		}
	}

	if n.kubeletStateLocked().runs() {
		for i := range plane.pods {
			n.advancePodLocked(&plane.pods[i])
		}

		if n.canReadPodsLocked() {
			plane.lastRead = plane.kubeletPods()
			plane.readWith = plane.secrets.number
		}
	}
}

// canReadPodsLocked reports whether the kubelet admits Talos. New secrets give Talos a new certificate, and the kubelet must ask an API
// server about it. Until one answers, Talos shows the previous pods as ready.
func (n *Node) canReadPodsLocked() bool {
	plane := &n.system.plane
	_, members, _ := n.options.Trustd.list(n, "")
	if len(plane.lastRead) == 0 || plane.readWith == plane.secrets.number || len(members) > 1 {
		return true
	}

	apiServer := plane.pods[0].current
	if apiServer == nil || !apiServer.runsAt(n.system.now) {
		return false
	}

	return apiServer.annotations[constants.AnnotationStaticPodSecretsVersion] == strconv.Itoa(plane.secrets.number)
}

// renderPodsLocked updates the versions of the settings, and returns the pods that follow from them. A disabled pod is nil.
func (n *Node) renderPodsLocked() [3]*podSpec {
	plane := &n.system.plane
	cluster := n.active.Cluster()
	apiServer := apiServerConfig(n.active)
	controllerManager := controllerManagerConfig(n.active)
	scheduler := schedulerConfig(n.active)
	versionOf := n.system.store.versionOf

	plane.admission.update(cluster.APIServer().AdmissionControl())
	plane.audit.update(cluster.APIServer().AuditPolicy())
	plane.authorization.update(cluster.APIServer().Image(), cluster.APIServer().AuthorizationConfig())
	plane.secrets.update(
		cluster.Name(), cluster.Endpoint().String(), n.localEndpointLocked(), cluster.CertSANs(), cluster.Network().DNSDomain(),
		cluster.Network().ServiceCIDRs(), cluster.IssuingCA(), cluster.AcceptedCAs(), cluster.AggregatorCA(), cluster.ServiceAccount(),
		cluster.AESCBCEncryptionSecret(), cluster.SecretboxEncryptionSecret(), cluster.Token().ID(), cluster.Token().Secret(),
		n.system.clock.disabled, n.system.clock.epoch,
	)

	files := k8s.NewConfigStatus(k8s.ControlPlaneNamespaceName, k8s.ConfigStatusStaticPodID)
	files.TypedSpec().Ready = true
	files.TypedSpec().Version = fmt.Sprintf("%d%d%d%s",
		plane.admission.number, plane.audit.number, plane.authorization.number, versionOf(scheduler))

	secrets := k8s.NewSecretsStatus(k8s.ControlPlaneNamespaceName, k8s.StaticPodSecretsStaticPodID)
	secrets.TypedSpec().Ready = true
	secrets.TypedSpec().Version = strconv.Itoa(plane.secrets.number)

	plane.resources = []resource.Resource{apiServer, controllerManager, scheduler, files, secrets}

	render := func(program Program, settings component, shown resource.Resource) *podSpec {
		return &podSpec{program: program, image: settings.Image(), arguments: settings.ExtraArgs(), annotations: map[string]string{
			constants.AnnotationStaticPodConfigVersion:  versionOf(shown),
			constants.AnnotationStaticPodSecretsVersion: secrets.TypedSpec().Version,
		}}
	}

	var specs [3]*podSpec

	specs[0] = render(ProgramAPIServer, cluster.APIServer(), apiServer)
	specs[0].annotations[constants.AnnotationStaticPodConfigFileVersion] = files.TypedSpec().Version

	if controllerManager.TypedSpec().Enabled {
		specs[1] = render(ProgramControllerManager, cluster.ControllerManager(), controllerManager)
	}

	if scheduler.TypedSpec().Enabled {
		specs[2] = render(ProgramScheduler, cluster.Scheduler(), scheduler)
	}

	return specs
}

// component has the settings that all static pods have.
type component interface {
	Image() string
	ExtraArgs() arguments
	ExtraVolumes() []config.VolumeMount
	Resources() config.Resources
}

func apiServerConfig(cfg configuration) *k8s.APIServerConfig {
	cluster := cfg.Cluster()
	own := cluster.APIServer()

	out := k8s.NewAPIServerConfig()
	*out.TypedSpec() = k8s.APIServerConfigSpec{
		Image: own.Image(), ExtraArgs: argumentsOf(own), ExtraVolumes: volumesOf(own), Resources: resourcesOf(own),
		EnvironmentVariables: own.Env(), CloudProvider: cloudProviderOf(cfg), ServiceCIDRs: cluster.Network().ServiceCIDRs(),
		ControlPlaneEndpoint: cluster.Endpoint().String(), LocalPort: cluster.LocalAPIServerPort(),
	}

	if !cfg.Machine().Kubelet().SkipNodeRegistration() {
		out.TypedSpec().AdvertisedAddress = "$(POD_IP)"
	}

	return out
}

func controllerManagerConfig(cfg configuration) *k8s.ControllerManagerConfig {
	network := cfg.Cluster().Network()
	own := cfg.Cluster().ControllerManager()

	out := k8s.NewControllerManagerConfig()
	*out.TypedSpec() = k8s.ControllerManagerConfigSpec{
		Image: own.Image(), ExtraArgs: argumentsOf(own), ExtraVolumes: volumesOf(own), Resources: resourcesOf(own),
		EnvironmentVariables: own.Env(), CloudProvider: cloudProviderOf(cfg), ServiceCIDRs: network.ServiceCIDRs(),
		PodCIDRs: network.PodCIDRs(), Enabled: !cfg.Machine().Controlplane().ControllerManager().Disabled(),
	}

	return out
}

func schedulerConfig(cfg configuration) *k8s.SchedulerConfig {
	own := cfg.Cluster().Scheduler()

	out := k8s.NewSchedulerConfig()
	*out.TypedSpec() = k8s.SchedulerConfigSpec{
		Image: own.Image(), ExtraArgs: argumentsOf(own), ExtraVolumes: volumesOf(own), Resources: resourcesOf(own),
		EnvironmentVariables: own.Env(), Config: own.Config(), Enabled: !cfg.Machine().Controlplane().Scheduler().Disabled(),
	}

	return out
}

func argumentsOf(c component) map[string]k8s.ArgValues {
	out := map[string]k8s.ArgValues{}
	for name, values := range c.ExtraArgs() {
		out[name] = k8s.ArgValues{Values: values}
	}

	return out
}

func volumesOf(c component) []k8s.ExtraVolume {
	var out []k8s.ExtraVolume
	for _, v := range c.ExtraVolumes() {
		out = append(out, k8s.ExtraVolume{Name: v.Name(), HostPath: v.HostPath(), MountPath: v.MountPath(), ReadOnly: v.ReadOnly()})
	}

	return out
}

func resourcesOf(c component) k8s.Resources {
	amounts := c.Resources()

	return k8s.Resources{
		Requests: map[string]string{"cpu": amounts.CPURequests(), "memory": amounts.MemoryRequests()},
		Limits:   map[string]string{"cpu": amounts.CPULimits(), "memory": amounts.MemoryLimits()},
	}
}

func cloudProviderOf(cfg configuration) string {
	if cfg.Cluster().ExternalCloudProvider().Enabled() {
		return "external"
	}

	return ""
}
