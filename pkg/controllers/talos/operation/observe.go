package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/workqueue"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

const (
	// observers is the number of machines that an observation asks at the same time.
	observers = 16
	// observeTimeout bounds the questions to one machine.
	observeTimeout = 15 * time.Second
	// serverSelector selects the pods of fieldplane's server.
	serverSelector = "app.kubernetes.io/name=fieldplane-apiserver"
)

// Connect returns an administrator's client of a managed cluster. Its error has no secrets.
type Connect func(
	ctx context.Context, cluster *v1alpha1.TalosCluster, members []*v1alpha1.TalosMachine, bundle *secrets.Bundle, now time.Time,
) (kubernetes.Interface, error)

// ConnectKubernetes is the Connect of real clusters.
func ConnectKubernetes(
	ctx context.Context, cluster *v1alpha1.TalosCluster, members []*v1alpha1.TalosMachine, bundle *secrets.Bundle, now time.Time,
) (kubernetes.Interface, error) {
	config, err := machines.KubernetesAPI(ctx, cluster, members, bundle, now)
	if err != nil {
		return nil, err
	}
	return kubernetes.NewForConfig(config)
}

// observedState is what a reconcile has read of a cluster.
type observedState struct {
	Options
	cluster *v1alpha1.TalosCluster
	bundle  *secrets.Bundle
	// members are the machines that are managed or have an operation, in the order of an upgrade.
	members []*member
	// kubernetes is the client of the cluster. It is nil if the Kubernetes API does not answer.
	kubernetes kubernetes.Interface
	// servers are the pods of fieldplane's server.
	servers []corev1.Pod
}

// member is a machine with its observed state.
type member struct {
	*v1alpha1.TalosMachine
	// silence is why the machine does not answer. Then observed is empty.
	silence  string
	observed machine.Status
	// inMaintenance is true if a machine in maintenance mode answers at its address.
	inMaintenance bool
	// etcd is the view of a control plane.
	etcd machines.EtcdView
	// node is its Node in the managed cluster, or nil. nodeProblem is set if that is unknown.
	node        *corev1.Node
	nodeProblem string
	// hostNode is the name of its Node if that is in the host cluster.
	hostNode string
	// blocked is true if this reconcile found that its operation must wait, for example for a user or another machine.
	blocked bool
}

func (m *member) managed() bool {
	return machines.Approved(m.TalosMachine) && v1alpha1.IsConfigured(m.TalosMachine)
}

func (m *member) controlPlane() bool { return m.Spec.Role == v1alpha1.RoleControlPlane }

// version returns the Talos version that the machine reports, or else the one that it reported last.
func (m *member) version() string { return cmp.Or(m.observed.TalosVersion, m.Status.TalosVersion) }

func (m *member) nodeReady() bool { return m.node != nil && machines.NodeReady(m.node) }

// unready returns why a machine is not ready, or "". Without etcd no machine becomes ready, so it only has to run.
func (s *observedState) unready(m *member) string {
	switch {
	case m.silence != "":
		return "TalosMachine " + m.Name + " does not answer"
	case !s.bootstrapped() && m.observed.IsUp():
		return ""
	case m.observed.Stage != machine.StageRunning || !m.observed.Ready:
		return "TalosMachine " + m.Name + " is not ready"
	case m.node != nil && !m.nodeReady():
		return "Node " + m.node.Name + " is not ready"
	}
	return ""
}

func (s *observedState) bootstrapped() bool { return machines.Bootstrapped(s.cluster) }

// controlPlanes returns the managed control planes.
func (s *observedState) controlPlanes() []*member {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *member) bool { return !m.managed() || !m.controlPlane() })
}

// bundleError means that the cluster has no usable bundle, so no machine can be asked.
type bundleError struct{ reason, message string }

func (e bundleError) Error() string { return e.message }

// observeCluster asks the machines of a cluster, its Kubernetes API and the host cluster.
func (o Options) observeCluster(ctx context.Context, cluster *v1alpha1.TalosCluster) (*observedState, error) {
	// An empty cache would look like a plant without Units.
	if !o.Plant.Synced() || !o.HostNodes.HasSynced() {
		return nil, errors.New("the server has not read all Units and Nodes yet")
	}
	loaded, problem, err := o.Bundles.Load(ctx, cluster)
	if err != nil {
		return nil, err
	}
	if problem != nil {
		return nil, bundleError{problem.Reason, problem.Message}
	}
	all, err := o.liveMachines(ctx, cluster)
	if err != nil {
		return nil, err
	}
	s := &observedState{Options: o, cluster: cluster, bundle: loaded}
	for _, stored := range all {
		if m := (&member{TalosMachine: stored}); m.managed() || m.Status.Operation != nil {
			s.members = append(s.members, m)
		}
	}
	workqueue.ParallelizeUntil(ctx, observers, len(s.members), func(i int) { s.observe(ctx, s.members[i]) })
	s.findNodes(ctx)

	servers, err := o.Host.CoreV1().Pods(o.Namespace).List(ctx, metav1.ListOptions{LabelSelector: serverSelector})
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return nil, fmt.Errorf("pods of the server: %w", err)
	}
	s.servers = servers.Items
	slices.SortFunc(s.members, func(a, b *member) int { return cmp.Or(s.rank(a)-s.rank(b), cmp.Compare(a.Name, b.Name)) })
	return s, nil
}

// rank orders the machines: control planes, workers, and last the server's own machine.
func (s *observedState) rank(m *member) int {
	const controlPlane, worker, server = 0, 1, 2
	switch {
	case s.hasOnlyServer(m):
		return server
	case m.controlPlane():
		return controlPlane
	}
	return worker
}

func (o Options) liveMachines(ctx context.Context, cluster *v1alpha1.TalosCluster) ([]*v1alpha1.TalosMachine, error) {
	list, err := o.Client.TalosV1alpha1().TalosMachines(cluster.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("machines of TalosCluster %s: %w", work.Key(cluster), err)
	}
	var out []*v1alpha1.TalosMachine
	for i := range list.Items {
		if m := &list.Items[i]; m.Spec.ClusterRef.Name == cluster.Name {
			out = append(out, m)
		}
	}
	return out, nil
}

func (s *observedState) observe(ctx context.Context, m *member) {
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	m.etcd = machines.SilentEtcd(m.Name)
	err := s.call(ctx, m, machine.RoleReader, func(session machine.Client) (err error) {
		if m.observed, err = session.Status(ctx); err == nil && m.controlPlane() {
			m.etcd = machines.AskEtcd(ctx, session, m.Name)
		}
		return err
	})
	if err != nil {
		m.silence = machines.Explain(err, s.bundle)
		m.inMaintenance = nodeerror.ClassOf(err) == nodeerror.InMaintenance
	}
}

// call runs do in a session with a machine that has proven its identity.
func (s *observedState) call(ctx context.Context, m *member, role machine.Role, do func(machine.Client) error) error {
	session, err := machines.Connect(ctx, s.Dial, m.TalosMachine, machine.Access{Bundle: s.bundle, Role: role})
	if err != nil {
		return err
	}
	defer session.Close()
	return do(session)
}

// findNodes finds the Node of each machine.
func (s *observedState) findNodes(ctx context.Context) {
	var stored []*v1alpha1.TalosMachine
	for _, m := range s.members {
		stored = append(stored, m.TalosMachine)
	}
	nodes, err := s.listNodes(ctx, stored)
	names := machines.NodeNames(stored, nodes)
	for _, m := range s.members {
		switch found := names[work.Key(m)]; {
		case err != nil && !s.bootstrapped() && m.Status.NodeName == "":
			// The cluster has no Kubernetes yet.
		case err != nil:
			m.nodeProblem = s.explain(err)
			m.hostNode = m.Status.NodeName
		case len(found) > 1:
			m.nodeProblem = machines.ExplainSeveralNodes(found)
			m.hostNode = m.Status.NodeName
		case len(found) == 0 && m.observed.Ready:
			// Talos is ready only if its Node is. That Node has another UUID, and may run pods.
			m.nodeProblem = "the machine is ready, but no Node has its UUID"
		case len(found) == 1:
			m.node = nodes[slices.IndexFunc(nodes, func(node *corev1.Node) bool { return node.Name == found[0] })]
			// Any machine can claim the name and the UUID of a host's Node, but only the host cluster knows its UID.
			if host := s.HostNodes.Get("", m.node.Name); host != nil && host.UID == m.node.UID {
				m.hostNode = host.Name
			}
		}
	}
}

func (s *observedState) listNodes(ctx context.Context, members []*v1alpha1.TalosMachine) ([]*corev1.Node, error) {
	client, err := s.Connect(ctx, s.cluster, members, s.bundle, s.Clock.Now())
	if err != nil {
		return nil, err
	}
	list, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("the Kubernetes API does not list the Nodes: %w", err)
	}
	s.kubernetes = client
	nodes := make([]*corev1.Node, len(list.Items))
	for i := range nodes {
		nodes[i] = &list.Items[i]
	}
	return nodes, nil
}

// explain returns the text of an error of the managed cluster's Kubernetes API.
func (s *observedState) explain(err error) string {
	return notice.Stable(notice.Redacted(err.Error(), s.bundle))
}

// command returns a command of the plugin that a user can copy.
func (s *observedState) command(arguments string) string {
	return "kubectl fieldplane -n " + s.cluster.Namespace + " " + arguments
}
