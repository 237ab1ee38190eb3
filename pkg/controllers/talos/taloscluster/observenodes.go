package taloscluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/siderolabs/gen/xslices"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// controlPlaneSelector selects the mirror pods of Talos's control plane.
const controlPlaneSelector = "tier=control-plane"

// nodeState is what Kubernetes shows of a machine. The managed cluster is the one to which the machine belongs. It may be the host cluster.
type nodeState struct {
	// nodeNames are the Nodes of the managed cluster with the machine's UUID, and node is the only one, or nil.
	nodeNames []string
	node      *corev1.Node
	// nodeProblem is set if it is unknown whether the machine runs pods.
	nodeProblem string
	// hostNode is the name of its Node if that is in the host cluster, and hostCordoned is true if that Node is cordoned.
	hostNode     string
	hostCordoned bool
	// mirrorPods has the static pods of a control plane that the Kubernetes API shows, by their program. mirrorProblem is set if they
	// cannot be listed.
	mirrorPods    map[string]*corev1.Pod
	mirrorProblem string
	// pods are the pods of a Node that is being drained. podsProblem is set if they are unknown.
	pods        []corev1.Pod
	podsProblem string
}

// observeNodes finds the Node of each configured machine, and its pods.
func (o Options) observeNodes(ctx context.Context, s *observedState) {
	configured := s.where(func(m *member) bool { return v1alpha1.IsConfigured(m.TalosMachine) })
	hasKubernetes := slices.ContainsFunc(configured, func(m *member) bool { return s.bootstrapped() || m.Status.NodeName != "" })
	if !hasKubernetes {
		s.nodesProblem = "the cluster has no Kubernetes API yet"
		return
	}
	nodes, err := o.listNodes(ctx, s, objectsOf(configured))
	if err != nil {
		s.nodesProblem = s.explain(err)
	}
	names := machines.NodeNames(objectsOf(configured), nodes)
	for _, m := range configured {
		m.nodeNames = names[work.Key(m)]
		o.findNode(s, m, nodes)
	}
	if err == nil {
		s.observeMirrorPods(ctx)
	}
	holder := s.holder()
	drains := holder != nil && holder.operation().In(v1alpha1.StepDraining)
	if drains && holder.node != nil {
		s.observePods(ctx, holder)
	}
}

func (o Options) listNodes(ctx context.Context, s *observedState, members []*v1alpha1.TalosMachine) ([]*corev1.Node, error) {
	client, err := o.Connect(ctx, s.cluster, members, s.bundle, o.Clock.Now())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	list, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("the Kubernetes API does not list the Nodes: %w", err)
	}
	s.kubernetes = client
	return xslices.Map(list.Items, ptr.To), nil
}

// findNode sets a machine's Node, or the reason why it is unknown. In that case it keeps the last known Node of the host cluster.
func (o Options) findNode(s *observedState, m *member, nodes []*corev1.Node) {
	switch {
	case s.nodesProblem != "":
		m.nodeProblem = s.nodesProblem
		m.hostNode = m.Status.NodeName
	case len(m.nodeNames) > 1:
		m.nodeProblem = machines.ExplainSeveralNodes(m.nodeNames)
		m.hostNode = m.Status.NodeName
	case len(m.nodeNames) == 1:
		m.node = nodes[slices.IndexFunc(nodes, func(node *corev1.Node) bool { return node.Name == m.nodeNames[0] })]
		// Compare the UIDs to prove that this is a Node of the host cluster. Any machine could claim the name and the UUID of one.
		if host := o.HostNodes.Get("", m.node.Name); host != nil && host.UID == m.node.UID {
			m.hostNode = host.Name
		}
	case m.reported.Ready:
		// Talos is ready only if its Node is. So the machine has a Node with another UUID, and the server cannot rule out pods on it.
		m.nodeProblem = "the machine is ready, but no Node has its UUID"
	}
	if host := o.HostNodes.Get("", m.hostNode); host != nil {
		m.hostCordoned = host.Spec.Unschedulable
	}
}

func (s *observedState) observeMirrorPods(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	list, err := s.kubernetes.CoreV1().Pods(metav1.NamespaceSystem).List(ctx, metav1.ListOptions{LabelSelector: controlPlaneSelector})
	for _, m := range s.where(func(m *member) bool { return m.node != nil }) {
		if err != nil {
			m.mirrorProblem = "the Kubernetes API does not list the pods: " + s.explain(err)
			continue
		}
		m.mirrorPods = map[string]*corev1.Pod{}
		for program := range m.programs.PodVersions {
			if i := slices.IndexFunc(list.Items, func(pod corev1.Pod) bool { return pod.Name == program+"-"+m.node.Name }); i >= 0 {
				m.mirrorPods[program] = &list.Items[i]
			}
		}
	}
}

func (s *observedState) observePods(ctx context.Context, m *member) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	onNode := fields.OneTermEqualSelector("spec.nodeName", m.node.Name).String()
	list, err := s.kubernetes.CoreV1().Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{FieldSelector: onNode})
	if err != nil {
		m.podsProblem = fmt.Sprintf("cannot list the pods of Node %s: %s", m.node.Name, s.explain(err))
		return
	}
	m.pods = slices.DeleteFunc(list.Items, func(pod corev1.Pod) bool { return pod.Spec.NodeName != m.node.Name })
}
