package fast

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	kubeinformers "k8s.io/client-go/informers"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

const (
	// syncPeriod is how often the kubelet looks at the pods. It is also the usual delay of a config file.
	syncPeriod = 500 * time.Millisecond
	// busyMountPeriod is the longest delay of a config file on a busy node.
	busyMountPeriod = 10 * time.Second
	// nodeGrace is the time after which Kubernetes notices a failed node.
	nodeGrace = 40 * time.Second
	nodeCount = 3
)

// kubelet is the scheduler and the kubelet of all nodes.
type kubelet struct {
	cluster    *Cluster
	pods       corelisters.PodLister
	configMaps corelisters.ConfigMapLister

	mu        sync.Mutex
	nodes     []*node
	sandboxes map[types.UID]*sandbox
	scheduled int
	// mountPeriod is the shortest time between two updates of a config file.
	mountPeriod time.Duration
}

type node struct {
	name string
	// lostAt is zero while the node runs.
	lostAt time.Time
	// ready is the status of the Node's condition.
	ready corev1.ConditionStatus
	// since is the time of its last change.
	since                   metav1.Time
	cordoned, inMaintenance bool
}

// sandbox is a pod on a node. It outlives the restarts of its program.
type sandbox struct {
	pod  *corev1.Pod
	node *node
	ip   string
	// program is nil before the first start and after a kill.
	program   *program
	mountedAt time.Time
}

func startKubelet(c *Cluster) *kubelet {
	informers := kubeinformers.NewSharedInformerFactory(c.host, 0)
	core := informers.Core().V1()
	k := &kubelet{cluster: c, pods: core.Pods().Lister(), configMaps: core.ConfigMaps().Lister(), sandboxes: map[types.UID]*sandbox{}}
	for i := range nodeCount {
		n := &node{name: fmt.Sprint("node", i), ready: corev1.ConditionTrue, since: metav1.Now()}
		k.nodes = append(k.nodes, n)
		must(c.host.CoreV1().Nodes().Create(c.ctx, n.object(), metav1.CreateOptions{}))
	}
	informers.Start(c.ctx.Done())
	c.running.Go(func() {
		for c.ctx.Err() == nil {
			k.locked(k.sync)
			time.Sleep(syncPeriod)
		}
	})
	return k
}

func (k *kubelet) locked(do func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	do()
}

func (k *kubelet) sync() {
	for _, n := range k.nodes {
		k.syncNode(n)
	}
	pods := must(k.pods.List(labels.Everything()))
	slices.SortFunc(pods, func(a, b *corev1.Pod) int { return cmp.Compare(a.Namespace+a.Name, b.Namespace+b.Name) })
	removed := maps.Clone(k.sandboxes)
	for _, pod := range pods {
		delete(removed, pod.UID)
		if s := k.sandboxes[pod.UID]; s == nil {
			k.schedule(pod)
		} else if s.node.lostAt.IsZero() {
			s.pod = pod
			k.syncPod(s)
		}
	}
	for uid, s := range removed {
		if s.node.lostAt.IsZero() {
			s.kill()
			delete(k.sandboxes, uid)
		}
	}
}

func (k *kubelet) syncNode(n *node) {
	ready := corev1.ConditionTrue
	if !n.lostAt.IsZero() && time.Since(n.lostAt) > nodeGrace {
		ready = corev1.ConditionUnknown
	}
	if ready != n.ready {
		n.ready = ready
		n.since = metav1.Now()
		k.updateNode(n)
	}
}

func (k *kubelet) updateNode(n *node) {
	must(k.cluster.host.CoreV1().Nodes().Update(k.cluster.ctx, n.object(), metav1.UpdateOptions{}))
}

func (n *node) object() *corev1.Node {
	ready := corev1.NodeCondition{Type: corev1.NodeReady, Status: n.ready, LastTransitionTime: n.since}
	object := &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: n.name, Labels: map[string]string{corev1.LabelHostname: n.name}},
		Spec:       corev1.NodeSpec{Unschedulable: n.cordoned},
		Status:     corev1.NodeStatus{Conditions: []corev1.NodeCondition{ready}},
	}
	if n.inMaintenance {
		object.Labels[talos.MaintenanceLabel] = ""
	}
	return object
}

// schedule binds pods to the best nodes in turn. Like Kubernetes, it also uses a node whose loss it has not noticed yet.
func (k *kubelet) schedule(pod *corev1.Pod) {
	var best *node
	bestScore := int64(-1)
	for i := range k.nodes {
		n := k.nodes[(k.scheduled+i)%len(k.nodes)]
		if score := n.score(pod); score > bestScore {
			best = n
			bestScore = score
		}
	}
	if best == nil {
		return
	}
	pod = pod.DeepCopy()
	pod.Spec.NodeName = best.name
	pod.Status.Phase = corev1.PodPending
	if k.update(pod) {
		k.scheduled++
		k.sandboxes[pod.UID] = &sandbox{pod: pod, node: best, ip: fmt.Sprintf("10.1.%d.%d", k.scheduled/256, k.scheduled%256)}
	}
}

// score returns how much a pod prefers the node, or -1 if it cannot run there.
func (n *node) score(pod *corev1.Pod) int64 {
	if n.ready != corev1.ConditionTrue || n.cordoned || !must(nodeaffinity.GetRequiredNodeAffinity(pod).Match(n.object())) {
		return -1
	}
	if pod.Spec.Affinity == nil || pod.Spec.Affinity.NodeAffinity == nil {
		return 0
	}
	preferred := pod.Spec.Affinity.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution
	return must(nodeaffinity.NewPreferredSchedulingTerms(preferred)).Score(n.object())
}

func (k *kubelet) syncPod(s *sandbox) {
	if deadline := s.pod.DeletionTimestamp; deadline != nil {
		if s.program == nil || s.program.exited.Load() || time.Now().After(deadline.Time) {
			_ = k.cluster.host.CoreV1().Pods(s.pod.Namespace).Delete(k.cluster.ctx, s.pod.Name, *metav1.NewDeleteOptions(0))
			return
		}
		s.program.terminate()
	}
	if len(s.pod.Spec.Volumes) == 0 {
		k.finishImagePod(s.pod)
		return
	}
	configMap, err := k.configMaps.ConfigMaps(s.pod.Namespace).Get(s.pod.Spec.Volumes[0].ConfigMap.Name)
	if err != nil {
		return
	}
	if s.program == nil {
		s.program = k.cluster.startProgram(s.pod, s.ip)
		s.mountedAt = time.Time{}
	}
	if time.Since(s.mountedAt) >= k.mountPeriod {
		s.program.mount(configMap)
		s.mountedAt = time.Now()
	}
	k.reportStatus(s)
}

// finishImagePod lets a pod end that only brings an image to its node.
func (k *kubelet) finishImagePod(pod *corev1.Pod) {
	if pod.Status.Phase != corev1.PodSucceeded {
		pod = pod.DeepCopy()
		pod.Status.Phase = corev1.PodSucceeded
		ended := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{State: ended}}
		k.update(pod)
	}
}

func (k *kubelet) reportStatus(s *sandbox) {
	ready := corev1.ConditionFalse
	if s.program.ready.Load() {
		ready = corev1.ConditionTrue
	}
	if conditions := s.pod.Status.Conditions; len(conditions) > 0 && conditions[0].Status == ready {
		return
	}
	pod := s.pod.DeepCopy()
	pod.Status.Phase = corev1.PodRunning
	pod.Status.PodIP = s.ip
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: ready, LastTransitionTime: metav1.Now()}}
	k.update(pod)
}

// update reports whether it has stored a pod. After a conflict, the next sync tries again.
func (k *kubelet) update(pod *corev1.Pod) bool {
	_, err := k.cluster.host.CoreV1().Pods(pod.Namespace).Update(k.cluster.ctx, pod, metav1.UpdateOptions{})
	return err == nil
}

// kill ends the program. The next sync starts it again.
func (s *sandbox) kill() {
	if s.program != nil {
		s.program.kill()
		s.program = nil
	}
}
