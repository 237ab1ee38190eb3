package talosnode

import (
	"fmt"
	"net/netip"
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
//	config-file-version  kube-apiserver  admission, audit policy, authorization, authentication; until 1.13 also the scheduler
//	secrets-version      all             keys, names in the API server's certificate, endpoints, jumps of the clock
type controlPlane struct {
	admission, audit, authorization, authentication, secrets revision
	// final are the last settings of each pod that Talos 1.14 could turn into a command line.
	final [3]podSource
	// resources show the settings and their versions.
	resources []resource.Resource
	// pods are in the order in which Talos renders them.
	pods [3]staticPod
	// lastRead are the pods that Talos has last read from the kubelet. readWith is the version of the secrets at that time.
	lastRead []*kubeletPod
	readWith int
}

func (n *Node) advanceControlPlaneLocked() {
	if !n.active.Machine().Type().IsControlPlane() || !n.containersMayStartLocked() {
		return
	}

	plane := &n.system.plane
	specs := n.renderPodsLocked()

	switch etcd := n.etcdStateLocked(); {
	case n.keepsPodsLocked():
	case !etcd.runs():
		for i := range plane.pods {
			plane.pods[i].wanted = nil
		}
	case etcd.healthy():
		for i, spec := range specs {
			// Talos 1.13 stops at the first error, so the pods after this one do not change either.
			if spec != nil && n.running.reservedFlag(spec.program, spec.arguments) != "" {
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
// server about it. Until one responds, Talos shows the previous pods as ready.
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
	cfg := n.active
	cluster := cfg.Cluster()
	network := cfg.K8sNetworkConfig()
	own := cfg.K8sAPIServerConfig()
	accounts := cfg.K8sServiceAccountConfig()

	plane.admission.update(cfg.K8sAdmissionControlPluginConfigs())
	plane.audit.update(cfg.K8sAuditPolicyConfig().Configuration())
	plane.authorization.update(own.Image(), cfg.K8sAuthorizerConfigs())
	plane.secrets.update(
		cfg.K8sClusterConfig().ClusterName(), cfg.endpoint().String(), n.localEndpointLocked(), own.CertSANs(), network.DNSDomain(),
		network.ServiceCIDRs(), cfg.K8sAPIServerCAConfig().IssuingCA(), cfg.K8sAPIServerCAConfig().AcceptedCAs(),
		cfg.K8sAggregatorCAConfig().IssuingCA(), accounts.IssuingKey(), accounts.AcceptedKeys(), accounts.IssuerURL(),
		accounts.AcceptedIssuers(), accounts.APIAudiences(), cfg.K8sEtcdEncryptionConfig(), cluster.AESCBCEncryptionSecret(),
		cluster.SecretboxEncryptionSecret(), cluster.Token().ID(), cluster.Token().Secret(), n.system.clock.disabled, n.system.clock.epoch,
	)

	secrets := k8s.NewSecretsStatus(k8s.ControlPlaneNamespaceName, k8s.StaticPodSecretsStaticPodID)
	secrets.TypedSpec().Ready = true
	secrets.TypedSpec().Version = strconv.Itoa(plane.secrets.number)

	files := k8s.NewConfigStatus(k8s.ControlPlaneNamespaceName, k8s.ConfigStatusStaticPodID)
	plane.resources = []resource.Resource{files, secrets}

	var specs [3]*podSpec

	specs[0] = n.renderPodLocked(0, ProgramAPIServer, own, func(id string) resource.Resource { return apiServerConfig(cfg, id) })

	manager := cfg.K8sControllerManagerConfig()
	specs[1] = n.renderPodLocked(1, ProgramControllerManager, manager, func(id string) resource.Resource {
		return controllerManagerConfig(cfg, id)
	})

	scheduler := cfg.K8sSchedulerConfig()
	specs[2] = n.renderPodLocked(2, ProgramScheduler, scheduler, func(id string) resource.Resource { return schedulerConfig(cfg, id) })

	version := fmt.Sprintf("%d%d%d", plane.admission.number, plane.audit.number, plane.authorization.number)

	if authentication := cfg.K8sAuthenticationConfig(); authentication != nil {
		plane.authentication.update(authentication.Configuration())
		version += strconv.Itoa(plane.authentication.number)
	}

	if !n.running.since(14) {
		version += specs[2].annotations[constants.AnnotationStaticPodConfigVersion]
	}

	files.TypedSpec().Ready = true
	files.TypedSpec().Version = version

	if specs[0] != nil {
		specs[0].annotations[constants.AnnotationStaticPodConfigFileVersion] = version
	}

	if !manager.Enabled() {
		specs[1] = nil
	}

	if !scheduler.Enabled() {
		specs[2] = nil
	}

	return specs
}

// renderPodLocked publishes the settings of one pod, and returns the pod. Since 1.14, the pod follows a second resource with the final
// command line. That resource keeps its previous value, or does not exist, while the settings have a reserved flag.
func (n *Node) renderPodLocked(index int, program Program, settings component, show func(id string) resource.Resource) *podSpec {
	plane := &n.system.plane
	source := podSource{settings: settings, shown: show(string(program))}
	plane.resources = append(plane.resources, source.shown)

	if n.running.since(14) {
		if n.running.reservedFlag(program, settings.ExtraArgs()) == "" {
			plane.final[index] = podSource{settings: settings, shown: finalize(show(k8s.FinalPrefix+string(program)), program, settings)}
		}

		if source = plane.final[index]; source.shown == nil {
			return nil
		}

		plane.resources = append(plane.resources, source.shown)
	}

	annotations := map[string]string{
		constants.AnnotationStaticPodConfigVersion:  n.system.store.versionOf(source.shown),
		constants.AnnotationStaticPodSecretsVersion: strconv.Itoa(plane.secrets.number),
	}

	return &podSpec{program: program, image: source.settings.Image(), arguments: source.settings.ExtraArgs(), annotations: annotations}
}

// podSource has the settings of a pod, and the resource that shows them.
type podSource struct {
	settings component
	shown    resource.Resource
}

// finalize replaces the extra arguments of a resource with a command line.
func finalize(shown resource.Resource, program Program, settings component) resource.Resource {
	command := append([]string{program.path()}, flags(settings.ExtraArgs())...)

	switch spec := shown.Spec().(type) {
	case *k8s.APIServerConfigSpec:
		spec.Args = command
		spec.ExtraArgs = nil
	case *k8s.ControllerManagerConfigSpec:
		spec.Args = command
		spec.ExtraArgs = nil
	case *k8s.SchedulerConfigSpec:
		spec.Args = command
		spec.ExtraArgs = nil
	}

	return shown
}

// component has the settings that all static pods have.
type component interface {
	Image() string
	ExtraArgs() arguments
	ExtraVolumes() []config.VolumeMount
	Resources() config.Resources
}

func apiServerConfig(cfg configuration, id string) *k8s.APIServerConfig {
	own := cfg.K8sAPIServerConfig()

	out := k8s.NewAPIServerConfig(id)
	*out.TypedSpec() = k8s.APIServerConfigSpec{
		Image: own.Image(), ExtraArgs: argumentsOf(own), ExtraVolumes: volumesOf(own), Resources: resourcesOf(own),
		EnvironmentVariables: own.Env(), CloudProvider: cloudProviderOf(cfg), ServiceCIDRs: texts(cfg.K8sNetworkConfig().ServiceCIDRs()),
		ControlPlaneEndpoint: cfg.endpoint().String(), LocalPort: own.APIPort(), StartupProbesEnabled: own.StartupProbesEnabled(),
		UseAuthenticationConfig: own.UseAuthenticationConfig(),
	}

	if !cfg.K8sNodeConfig().SkipNodeRegistration() {
		out.TypedSpec().AdvertisedAddress = "$(POD_IP)"
	}

	return out
}

func controllerManagerConfig(cfg configuration, id string) *k8s.ControllerManagerConfig {
	network := cfg.K8sNetworkConfig()
	own := cfg.K8sControllerManagerConfig()

	out := k8s.NewControllerManagerConfig(id)
	*out.TypedSpec() = k8s.ControllerManagerConfigSpec{
		Image: own.Image(), ExtraArgs: argumentsOf(own), ExtraVolumes: volumesOf(own), Resources: resourcesOf(own),
		EnvironmentVariables: own.Env(), CloudProvider: cloudProviderOf(cfg), ServiceCIDRs: texts(network.ServiceCIDRs()),
		PodCIDRs: texts(network.PodCIDRs()), Enabled: own.Enabled(), NodeCIDRMaskSizeIPv4: network.NodeCIDRMaskSizeIPv4(),
		NodeCIDRMaskSizeIPv6: network.NodeCIDRMaskSizeIPv6(),
	}

	return out
}

func schedulerConfig(cfg configuration, id string) *k8s.SchedulerConfig {
	own := cfg.K8sSchedulerConfig()

	out := k8s.NewSchedulerConfig(id)
	*out.TypedSpec() = k8s.SchedulerConfigSpec{
		Image: own.Image(), ExtraArgs: argumentsOf(own), ExtraVolumes: volumesOf(own), Resources: resourcesOf(own),
		EnvironmentVariables: own.Env(), Config: own.Config(), Enabled: own.Enabled(),
	}

	return out
}

func texts(prefixes []netip.Prefix) []string {
	var out []string
	for _, prefix := range prefixes {
		out = append(out, prefix.String())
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
