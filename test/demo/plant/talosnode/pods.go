package talosnode

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"maps"
	"reflect"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// staticPod is a pod of the control plane. After a change it passes these steps:
//
//	for PodDelay   the previous pod runs, and Talos shows it as ready
//	for PodStart   the new pod is pending
//	for PodStart   the new pod is ready, but an API server does not answer yet: it has no readiness probe
type staticPod struct {
	// wanted is the pod that Talos has rendered. current is the pod of the kubelet. Both may be nil.
	wanted  *podSpec
	current *kubeletPod
	// replacedAt is zero unless they differ.
	replacedAt time.Time
}

// podSpec is a static pod as Talos renders it.
type podSpec struct {
	program     Program
	image       string
	arguments   arguments
	annotations map[string]string
}

// kubeletPod is a static pod that the kubelet has created.
type kubeletPod struct {
	*podSpec

	nodeName, containerID          string
	createdAt, startsAt, answersAt time.Time
	// startTime is that of the first pod with this name, because the kubelet takes it from the previous mirror pod.
	startTime    time.Time
	imageMissing bool
	crash        crash
}

func (n *Node) advancePodLocked(pod *staticPod) {
	if pod.current == nil {
		pod.current = n.createPodLocked(pod.wanted, 0)

		return
	}

	// The name of the Node is part of the pod's name, but not of its UID. So the container survives a new name.
	pod.current.nodeName = n.system.kubelet.nodeName

	if reflect.DeepEqual(pod.current.podSpec, pod.wanted) {
		pod.replacedAt = time.Time{}

		return
	}

	if pod.replacedAt.IsZero() {
		pod.replacedAt = n.wakeAfterLocked(n.options.PodDelay)
	}

	if !n.reachedLocked(pod.replacedAt) {
		return
	}

	n.restarts[pod.current.program]++
	n.logf("ends the pod %s", pod.current.program)

	next := n.createPodLocked(pod.wanted, n.options.PodStart)
	if next != nil {
		next.startTime = pod.current.startTime
	}

	pod.current = next
	pod.replacedAt = time.Time{}
}

// createPodLocked returns nil without a spec. start is the time that the pod needs.
func (n *Node) createPodLocked(spec *podSpec, start time.Duration) *kubeletPod {
	if spec == nil {
		return nil
	}

	id := make([]byte, 32)
	rand.Read(id)

	return &kubeletPod{
		podSpec: spec, nodeName: n.system.kubelet.nodeName, containerID: hex.EncodeToString(id),
		startTime: n.system.now, createdAt: n.system.now, startsAt: n.wakeAfterLocked(start), answersAt: n.system.now.Add(2 * start),
		imageMissing: !n.imageExists(spec.image), crash: spec.program.crashWith(spec.arguments),
	}
}

func (c *controlPlane) kubeletPods() []*kubeletPod {
	var out []*kubeletPod

	for _, pod := range c.pods {
		if pod.current != nil {
			out = append(out, pod.current)
		}
	}

	return out
}

// reportedPodsLocked returns the pods whose status Talos shows.
func (n *Node) reportedPodsLocked() []*kubeletPod {
	if !n.kubeletStateLocked().runs() || !n.reachedLocked(n.system.kubelet.reportsAt) {
		return nil
	}

	return n.system.plane.lastRead
}

// ServesKubernetes reports whether the node's API server responds.
func (n *Node) ServesKubernetes() bool {
	n.mu.Lock()
	defer n.mu.Unlock()

	if !n.reachableLocked() || !n.etcdStateLocked().healthy() {
		return false
	}

	now := time.Now()
	pod := n.system.plane.pods[0].current

	return pod != nil && pod.runsAt(now) && !now.Before(pod.answersAt)
}

func (p *kubeletPod) name() string { return string(p.program) + "-" + p.nodeName }

// id returns the name under which Talos shows the pod.
func (p *kubeletPod) id() string { return metav1.NamespaceSystem + "/" + p.name() }

func (p *kubeletPod) hasContainerAt(now time.Time) bool {
	return !p.imageMissing && !now.Before(p.startsAt)
}

func (p *kubeletPod) runsAt(now time.Time) bool { return p.hasContainerAt(now) && !p.crash.happens() }

// pod returns the pod in the form of the Kubernetes API. Its command line has only the extra arguments of the configuration.
func (s *podSpec) pod() corev1.Pod {
	name := string(s.program)
	container := corev1.Container{Name: name, Image: s.image, Command: append([]string{s.program.path()}, flags(s.arguments)...)}

	return corev1.Pod{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: metav1.ObjectMeta{
			Namespace: metav1.NamespaceSystem, Name: name, Annotations: maps.Clone(s.annotations),
			Labels: map[string]string{"tier": "control-plane", "k8s-app": name, "component": name, "app.kubernetes.io/name": name},
		},
		Spec: corev1.PodSpec{Containers: []corev1.Container{container}},
	}
}

// mirrorAt returns the pod that the kubelet shows in the Kubernetes API. Only there can clients read the annotations of a running pod.
func (p *kubeletPod) mirrorAt(now time.Time) corev1.Pod {
	pod := p.pod()
	pod.Name = p.name()
	pod.Annotations[corev1.MirrorPodAnnotationKey] = p.containerID
	pod.Spec.NodeName = p.nodeName
	pod.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute}}
	pod.Status = p.statusAt(now)

	return pod
}

func (p *kubeletPod) statusAt(now time.Time) corev1.PodStatus {
	started := metav1.NewTime(p.startsAt)
	container := corev1.ContainerStatus{Name: string(p.program), Image: p.image}
	ready := corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionFalse, LastTransitionTime: metav1.NewTime(p.createdAt)}
	phase := corev1.PodPending

	if p.hasContainerAt(now) {
		phase = corev1.PodRunning
		container.ContainerID = "containerd://" + p.containerID
	}

	switch {
	case now.Before(p.startsAt):
		container.State.Waiting = &corev1.ContainerStateWaiting{Reason: "ContainerCreating"}
	case p.imageMissing:
		container.State.Waiting = &corev1.ContainerStateWaiting{Reason: "ImagePullBackOff", Message: "Back-off pulling image " + p.image}
	case p.crash.happens():
		container.RestartCount = 1
		container.State.Waiting = &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff", Message: "back-off restarting failed container"}
		container.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{
			ExitCode: int32(p.crash.exitCode), Reason: "Error", StartedAt: started, FinishedAt: started, ContainerID: container.ContainerID,
		}
	default:
		container.Ready = true
		container.State.Running = &corev1.ContainerStateRunning{StartedAt: started}
		ready.Status = corev1.ConditionTrue
		ready.LastTransitionTime = started
	}

	container.Started = new(container.Ready)

	return corev1.PodStatus{
		Phase: phase, StartTime: new(metav1.NewTime(p.startTime)),
		Conditions: []corev1.PodCondition{ready}, ContainerStatuses: []corev1.ContainerStatus{container},
	}
}

// podResourcesLocked returns the pods that Talos has rendered, and the status of those that the kubelet has.
func (n *Node) podResourcesLocked() ([]resource.Resource, error) {
	var out []resource.Resource

	for _, pod := range n.system.plane.pods {
		if pod.wanted == nil {
			continue
		}

		r := k8s.NewStaticPod(k8s.NamespaceName, string(pod.wanted.program))
		if err := convert(pod.wanted.pod(), &r.TypedSpec().Pod); err != nil {
			return nil, err
		}

		out = append(out, r)
	}

	for _, pod := range n.reportedPodsLocked() {
		r := k8s.NewStaticPodStatus(k8s.NamespaceName, pod.id())
		if err := convert(pod.statusAt(n.system.now), &r.TypedSpec().PodStatus); err != nil {
			return nil, err
		}

		out = append(out, r)
	}

	return out, nil
}

func convert(typed any, untyped *object) error {
	data, err := json.Marshal(typed)
	if err != nil {
		return err
	}

	return json.Unmarshal(data, untyped)
}
