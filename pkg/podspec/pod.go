// Package podspec builds the pods of io-probe (requirement P-10) and unit-runtime (requirement P-15). The shared probes of a namespace and
// the probe of a Controller differ only in their nodes and their owner.
package podspec

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Labels and annotations of the pods and their ConfigMaps.
const (
	// ManagedByLabel and ManagedBy mark the objects that the server created.
	ManagedByLabel = "app.kubernetes.io/managed-by"
	ManagedBy      = "fieldplane"
	// KindLabel marks the pods and ConfigMaps of probes. Informers select by it. Its value is the Kind.
	KindLabel = "fieldplane.dev/probe"
	// RuntimeLabel marks those of runtimes. They have their own label so that informers for probes do not select them.
	RuntimeLabel = "fieldplane.dev/runtime"
	// InstallationLabel has the id of the installation. The server changes and deletes only its own objects.
	InstallationLabel = "fieldplane.dev/installation"
	// ConfigHashAnnotation changes with the config file. The change makes the kubelet refresh the mounted ConfigMap at once.
	ConfigHashAnnotation = "fieldplane.dev/config-hash"
	// SpecHashAnnotation has the hash of the spec that Build returned. Admission in the host cluster may change the spec of the pod.
	SpecHashAnnotation = "fieldplane.dev/pod-spec-hash"
)

// Kind is the purpose of a pod.
type Kind string

const (
	// Network probes are shared by the controller-less IOModules of a namespace.
	Network Kind = "network"
	// Controller probes belong to one Controller.
	Controller Kind = "controller"
	// Unit runtimes belong to one Unit.
	Unit Kind = "unit"
	// Scan pods belong to one DeviceScan. They end with it, and have no credentials.
	Scan Kind = "scan"
)

// scanLimit ends a scan whose server has gone. The largest scan takes less than 3 hours.
const scanLimit = 4 * time.Hour

// Names and ports that the containers get as arguments.
const (
	// ContainerName and RuntimeContainerName are the names of the containers.
	ContainerName        = "io-probe"
	RuntimeContainerName = "unit-runtime"
	// APIPort serves the mTLS API.
	APIPort = probeapi.Port
	// HealthPort serves /livez, /readyz and /metrics.
	HealthPort = 9080
	// ConfigKey is the key in the ConfigMap and the name of the config file.
	ConfigKey = "config.json"
	// TLSSecret holds the namespace's certificate.
	TLSSecret = "fieldplane-tls"
	// CredentialsSecret has the credentials of the devices. Users create it if they need it.
	CredentialsSecret = "fieldplane-device-credentials"

	tlsDir         = "/etc/fieldplane/tls"
	credentialsDir = "/etc/fieldplane/credentials"
	stateDir       = "/var/lib/fieldplane"
)

// nonRootID is the id of the user and the group in which the containers run.
const nonRootID = 65532

// The periods of the kubelet's checks.
const (
	livenessSeconds  = 5
	readinessSeconds = 2
)

// runtimeGrace is the number of seconds in which a runtime writes its safe values and closes its connections.
const runtimeGrace = int64(runtimeapi.EndLimit/time.Second) + 10

// program describes the program of a pod.
type program struct {
	// name is the name of the container, the command and the image.
	name string
	// label is the key of the label on its pods and ConfigMaps.
	label     string
	configDir string
	// state is the name of the file that survives a restart of the container, if any.
	state string
	// memory is the limit. It does not depend on the Size, because a config can grow while the pod keeps its size.
	memory string
	// grace is the termination grace period in seconds.
	grace int64
}

func programOf(kind Kind) program {
	if kind == Unit {
		return program{
			name:      RuntimeContainerName,
			label:     RuntimeLabel,
			configDir: "/etc/fieldplane/unit-runtime",
			state:     "state.json",
			memory:    "1Gi",
			grace:     runtimeGrace,
		}
	}
	return program{name: ContainerName, label: KindLabel, configDir: "/etc/fieldplane/io-probe", memory: "512Mi", grace: 10}
}

// Pod is the input of Build.
type Pod struct {
	Namespace string
	// Name is the name of the pod. Config is the name of its ConfigMap; the default is Name.
	Name, Config string
	Kind         Kind
	Image        string
	Size         Size
	// Template has the administrator's settings, from ParseTemplate.
	Template corev1.PodTemplateSpec
	// ConfigHash is the hash of the content of the ConfigMap.
	ConfigHash string
	// NodeSelector selects the nodes of a shared probe, a runtime or a scan.
	NodeSelector map[string]string
	// NodeName is the only node of a Controller's probe.
	NodeName string
	// Owner is the Controller, the Unit or the DeviceScan. A shared probe has none.
	Owner *metav1.OwnerReference
}

// Labels returns the labels of a pod and its ConfigMap.
func Labels(kind Kind) map[string]string {
	prog := programOf(kind)
	return map[string]string{
		"app.kubernetes.io/name": prog.name,
		ManagedByLabel:           ManagedBy,
		prog.label:               string(kind),
		// Keep the objects out of Velero backups: a restored pod would connect to devices with an old config, and without supervision.
		"velero.io/exclude-from-backup": "true",
	}
}

// IsProbe reports whether the server created an object for a probe.
func IsProbe(object metav1.Object) bool { return IsOurs(object, Network) || IsOurs(object, Controller) }

// IsOurs reports whether the server created an object for this kind of pod. The server never changes or deletes other objects.
func IsOurs(object metav1.Object, kind Kind) bool {
	labels := object.GetLabels()
	return labels[ManagedByLabel] == ManagedBy && labels[programOf(kind).label] == string(kind)
}

// Build returns the pod.
func Build(p Pod) *corev1.Pod {
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: p.Namespace,
			Name:      p.Name,
			Labels:    Labels(p.Kind),
		},
		Spec: spec(p),
	}
	if p.Kind == Scan {
		scanOnce(&pod.Spec)
	}
	if p.Owner != nil {
		pod.OwnerReferences = []metav1.OwnerReference{*p.Owner}
	}
	apply(p.Template, pod)
	limitHeap(&pod.Spec.Containers[0])
	// Compute the hash with the smallest size, and set the real size afterwards. So a change of the size does not change the hash, which
	// would replace the pod. Requests from the administrator's template do change it.
	SetSize(pod, p.Template, Smallest)
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, ConfigHashAnnotation, p.ConfigHash)
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, SpecHashAnnotation, specHash(pod.Spec))
	SetSize(pod, p.Template, p.Size)
	return pod
}

// limitHeap makes the garbage collector work harder before a container reaches its limit. An eighth is for everything outside Go's heap.
func limitHeap(container *corev1.Container) {
	if limit := container.Resources.Limits.Memory().Value(); limit > 0 {
		container.Env = append(container.Env, corev1.EnvVar{Name: "GOMEMLIMIT", Value: strconv.FormatInt(limit/8*7, 10)})
	}
}

func spec(p Pod) corev1.PodSpec {
	prog := programOf(p.Kind)
	args := []string{
		"--config=" + prog.configDir + "/" + ConfigKey,
		"--tls-dir=" + tlsDir,
		"--credentials-dir=" + credentialsDir,
		fmt.Sprintf("--listen=$(POD_IP):%d", APIPort),
		fmt.Sprintf("--health-listen=$(POD_IP):%d", HealthPort),
		"--namespace=$(POD_NAMESPACE)",
	}
	mounts := []corev1.VolumeMount{
		{Name: "config", MountPath: prog.configDir, ReadOnly: true},
		{Name: "tls", MountPath: tlsDir, ReadOnly: true},
		{Name: "credentials", MountPath: credentialsDir, ReadOnly: true},
	}
	volumes := []corev1.Volume{
		{Name: "config", VolumeSource: corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{
			LocalObjectReference: corev1.LocalObjectReference{Name: cmp.Or(p.Config, p.Name)},
		}}},
		{Name: "tls", VolumeSource: corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{
			SecretName: TLSSecret,
		}}},
		// Pods start without these Secrets, and get them later. If both have a key, the last one counts.
		{Name: "credentials", VolumeSource: corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{
			Sources: []corev1.VolumeProjection{optionalSecret(CredentialsSecret), optionalSecret(protocol.ClientCertificateName)},
		}}},
	}
	env := []corev1.EnvVar{fromField("POD_IP", "status.podIP"), fromField("POD_NAMESPACE", "metadata.namespace")}
	if prog.state != "" {
		args = append(args, "--state-file="+stateDir+"/"+prog.state, "--pod-uid=$(POD_UID)")
		env = append(env, fromField("POD_UID", "metadata.uid"))
		mounts = append(mounts, corev1.VolumeMount{Name: "state", MountPath: stateDir})
		// It survives a restart of the container, but not the pod.
		volumes = append(volumes, corev1.Volume{Name: "state", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{
			SizeLimit: new(resource.MustParse("16Mi")),
		}}})
	}
	return corev1.PodSpec{
		NodeSelector:                  p.NodeSelector,
		Affinity:                      onNode(p.NodeName),
		Tolerations:                   tolerations(p.NodeName),
		AutomountServiceAccountToken:  new(false),
		EnableServiceLinks:            new(false),
		TerminationGracePeriodSeconds: new(prog.grace),
		SecurityContext: &corev1.PodSecurityContext{
			RunAsNonRoot:   new(true),
			RunAsUser:      ptr.To[int64](nonRootID),
			RunAsGroup:     ptr.To[int64](nonRootID),
			SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
		},
		Containers: []corev1.Container{{
			Name:            prog.name,
			Image:           p.Image,
			ImagePullPolicy: corev1.PullIfNotPresent,
			Command:         []string{prog.name},
			Args:            args,
			Env:             env,
			Ports: []corev1.ContainerPort{
				{Name: "api", ContainerPort: APIPort, Protocol: corev1.ProtocolTCP},
				{Name: "health", ContainerPort: HealthPort, Protocol: corev1.ProtocolTCP},
			},
			// Set no CPU limit: throttling would delay checks, and the delays would look like faults of the devices.
			Resources: corev1.ResourceRequirements{
				Limits: corev1.ResourceList{
					corev1.ResourceMemory: resource.MustParse(prog.memory),
				},
			},
			LivenessProbe:  healthCheck("/livez", livenessSeconds),
			ReadinessProbe: healthCheck("/readyz", readinessSeconds),
			SecurityContext: &corev1.SecurityContext{
				AllowPrivilegeEscalation: new(false),
				ReadOnlyRootFilesystem:   new(true),
				Capabilities:             &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
			},
			VolumeMounts: mounts,
		}},
		Volumes: volumes,
	}
}

func optionalSecret(name string) corev1.VolumeProjection {
	return corev1.VolumeProjection{Secret: &corev1.SecretProjection{
		LocalObjectReference: corev1.LocalObjectReference{Name: name},
		Optional:             new(true),
	}}
}

// scanOnce makes the pod of a probe run a scan instead, once and without the credentials of devices.
func scanOnce(spec *corev1.PodSpec) {
	spec.RestartPolicy = corev1.RestartPolicyNever
	spec.ActiveDeadlineSeconds = ptr.To(int64(scanLimit / time.Second))
	spec.Volumes = slices.DeleteFunc(spec.Volumes, func(v corev1.Volume) bool { return v.Name == "credentials" })
	container := &spec.Containers[0]
	container.Args = slices.Insert(container.Args, 0, "scan")
	container.VolumeMounts = slices.DeleteFunc(container.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == "credentials" })
}

// onNode returns the affinity to one node. Unlike spec.nodeName it keeps the checks of the scheduler.
func onNode(name string) *corev1.Affinity {
	if name == "" {
		return nil
	}
	return &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
		RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{
			NodeSelectorTerms: []corev1.NodeSelectorTerm{NodeTerm(name)},
		},
	}}
}

// NodeTerm selects one node by its name.
func NodeTerm(name string) corev1.NodeSelectorTerm {
	return corev1.NodeSelectorTerm{MatchFields: []corev1.NodeSelectorRequirement{{
		Key: metav1.ObjectNameField, Operator: corev1.NodeSelectorOpIn, Values: []string{name},
	}}}
}

// tolerations keep a pod on a node without heartbeat. The server itself replaces the pod if it does not respond. A pod that can run
// only on one node tolerates all taints.
func tolerations(nodeName string) []corev1.Toleration {
	if nodeName == "" {
		return []corev1.Toleration{
			{Key: corev1.TaintNodeNotReady, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute},
			{Key: corev1.TaintNodeUnreachable, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute},
		}
	}
	return []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
}

func fromField(name, path string) corev1.EnvVar {
	return corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{
		FieldRef: &corev1.ObjectFieldSelector{APIVersion: "v1", FieldPath: path},
	}}
}

func healthCheck(path string, periodSeconds int32) *corev1.Probe {
	return &corev1.Probe{
		ProbeHandler: corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{
			Path: path, Port: intstr.FromInt32(HealthPort), Scheme: corev1.URISchemeHTTP,
		}},
		PeriodSeconds:    periodSeconds,
		TimeoutSeconds:   2,
		FailureThreshold: 3,
	}
}

// ConfigHash returns the hash that a pod reports when it has loaded a config file.
func ConfigHash(file []byte) string {
	sum := sha256.Sum256(file)
	return hex.EncodeToString(sum[:])
}

// specHash returns the hash of a spec. A running pod is replaced if it changes. Pull secrets do not matter to a running pod.
func specHash(spec corev1.PodSpec) string {
	spec.ImagePullSecrets = nil
	// A PodSpec can always be encoded.
	encoded, _ := json.Marshal(spec)
	sum := sha256.Sum256(encoded)
	return hex.EncodeToString(sum[:8])
}
