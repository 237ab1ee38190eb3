package taloscluster

import (
	"cmp"
	"slices"
	"time"

	"github.com/siderolabs/gen/xslices"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/evacuation"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// This file has the data that one reconcile works on. Two Kubernetes clusters occur in it, which may be the same: the cluster that the
// Talos machines form, and the host cluster. A field whose name ends in Problem explains why something could not be read, and is empty
// otherwise.

// observedState is all that a reconcile has read. It is the input of plan.
type observedState struct {
	now time.Time
	// uptime is the time since the start of the controller.
	uptime time.Duration
	// newID is the id of the operations that this plan creates.
	newID string

	// cluster is the TalosCluster. Machines can refer to a cluster that does not exist. Then exists is false, and cluster is a placeholder
	// with only a namespace and a name.
	cluster *v1alpha1.TalosCluster
	exists  bool
	// pausedBy is why all work on the machines is stopped: the cluster is paused or deleted, or its bundle is unusable. Normally it is nil.
	pausedBy *v1alpha1.Blocker
	// bundle has the CAs and keys of the cluster. It is nil if there is a bundleProblem.
	bundle        *secrets.Bundle
	bundleHash    string
	bundleProblem *v1alpha1.Blocker
	// sourceHash changes when a user edits the cluster's part of the machines' configurations. It is empty unless a change is in progress
	// or unverified (see rollout.go).
	sourceHash string

	// members are all machines of the cluster, sorted by name.
	members []*member
	// newcomers has the names of the namespace's machines without a configuration, by the address at which discovery found them.
	newcomers map[string]string
	// kubernetes is the client of the cluster, for the calls. It is nil if there is a nodesProblem.
	kubernetes   kubernetes.Interface
	nodesProblem string

	// hostNodes are the Nodes of the host cluster.
	hostNodes []*corev1.Node
	// servers are the pods of fieldplane's server.
	servers []corev1.Pod
	// activeUnits are the active Units of all namespaces.
	activeUnits []types.NamespacedName
	// settledOutage shows that no Unit can start unnoticed. Before an operation stops a machine, it stores an outage in the cluster's lock,
	// which makes the server refuse START for the affected Units. settledOutage is that outage, once all earlier commands have taken effect
	// and show in activeUnits and member.usage. Until then it is nil.
	settledOutage *v1alpha1.Outage

	// results has the calls of earlier plans.
	results map[callKey]result
}

// member is a machine with its observed state.
type member struct {
	// TalosMachine is the copy whose status the plan changes, and stored is the version that was read.
	*v1alpha1.TalosMachine
	stored *v1alpha1.TalosMachine

	observation
	nodeState
	desired desiredConfig
	// hostNodeNames are the Nodes of the host cluster with the machine's UUID.
	hostNodeNames []string
	// usage has the Units and pods that need the machine's Node. It is empty unless the machine may be drained.
	usage evacuation.Usage

	// The plan sets the following fields.

	change change
	events []event
}

// title returns the name of the machine for messages.
func (m *member) title() string { return machinename.Of(m.TalosMachine) }

// titleOf returns the title of the machine with a UUID, or the UUID if the machine is gone.
func (s *observedState) titleOf(uuid string) string {
	if m := s.first(func(m *member) bool { return m.Name == uuid }); m != nil {
		return m.title()
	}
	return uuid
}

// desiredConfig is the rendered configuration of a machine.
type desiredConfig struct {
	config []byte
	// hash is empty if the configuration cannot be rendered. problem explains why.
	hash    string
	problem string
	summary render.Summary
	// sourceHash identifies the values from which the configuration was rendered.
	sourceHash string
}

// managed reports whether a machine is approved and has got its first configuration. On any other machine, the controller only finishes or
// cancels an operation that already exists.
func (m *member) managed() bool {
	return machines.Approved(m.TalosMachine) && v1alpha1.IsConfigured(m.TalosMachine)
}

// hasRun reports whether the installation of a machine has succeeded at some time, even if the machine is down now. The phase Running shows
// that, because it stays during an outage. A machine that was wiped later has the phase Failed, and counts if it has run Kubernetes.
func (m *member) hasRun() bool {
	// Require seen components in addition to a Node, because the Node may be left from a previous installation.
	ranKubernetes := m.Status.NodeName != "" && m.Status.Components != nil
	failedAsNode := m.Status.Phase == v1alpha1.MachineFailed && ranKubernetes
	return m.Status.Phase == v1alpha1.MachineRunning || failedAsNode
}

func (m *member) controlPlane() bool { return m.Spec.Role == v1alpha1.RoleControlPlane }

func (m *member) operation() *v1alpha1.MachineOperation { return m.Status.Operation }

// responds reports whether the machine has proved its identity.
func (m *member) responds() bool { return m.contactProblem == nil }

// isUp reports whether the machine can take a request. That includes the stage booting, in which a control plane waits for etcd.
func (m *member) isUp() bool { return m.reported.IsUp() }

// reportsReady reports whether Talos calls the machine ready.
func (m *member) reportsReady() bool {
	return m.reported.Stage == machine.StageRunning && m.reported.Ready
}

func (m *member) nodeReady() bool { return m.node != nil && machines.NodeReady(m.node) }

// version returns the Talos version that the machine reports, or else the one that it reported last.
func (m *member) version() string { return cmp.Or(m.reported.TalosVersion, m.Status.TalosVersion) }

// needsTalos reports whether a machine needs an upgrade to the Talos version target. It is false if either version is empty.
func (m *member) needsTalos(target string) bool {
	return m.managed() && knownToDiffer(m.version(), target)
}

func (s *observedState) bootstrapped() bool { return machines.Bootstrapped(s.cluster) }

// where returns the members that match.
func (s *observedState) where(matches func(*member) bool) []*member {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *member) bool { return !matches(m) })
}

// first returns the first member that matches, or nil.
func (s *observedState) first(matches func(*member) bool) *member {
	if i := slices.IndexFunc(s.members, matches); i >= 0 {
		return s.members[i]
	}
	return nil
}

func (s *observedState) managed() []*member { return s.where((*member).managed) }

// controlPlanes returns the managed control planes that have run. Each should be an etcd member.
func (s *observedState) controlPlanes() []*member {
	return slices.DeleteFunc(s.managed(), func(m *member) bool { return !m.controlPlane() || !m.hasRun() })
}

// holder returns the machine whose operation has the lock and is underway, or nil.
func (s *observedState) holder() *member {
	lock := s.cluster.Status.Lock
	if lock == nil {
		return nil
	}
	return s.first(func(m *member) bool {
		ownsLock := isUnderway(m) && m.operation().ID == lock.OperationID
		return m.Name == lock.MachineName && ownsLock
	})
}

func objectsOf(members []*member) []*v1alpha1.TalosMachine {
	return xslices.Map(members, func(m *member) *v1alpha1.TalosMachine { return m.TalosMachine })
}

// explain returns the text of an error of the managed cluster's Kubernetes API.
func (s *observedState) explain(err error) string { return notice.Redacted(err.Error(), s.bundle) }

// command returns a command of the plugin that a user can copy.
func (s *observedState) command(arguments string) string {
	return prose.PluginCommand(s.cluster.Namespace, arguments)
}

func (s *observedState) howToResume() string {
	return machinestate.HowToResume(s.cluster.Namespace, s.cluster.Name)
}

func (s *observedState) howToResolveDrift(m *member) string {
	return "Add the difference to configPatches. To overwrite it instead, copy status.drift to spec.acceptedDrift, or run: " +
		s.command("machine revert "+m.title())
}

// newBlocker returns a blocker that no consent overrides. object may be nil.
func newBlocker(reason string, object *v1alpha1.BlockerObject, message string) v1alpha1.Blocker {
	return v1alpha1.Blocker{Reason: reason, Object: object, Message: notice.Bounded(message)}
}

// problem returns a blocker that has no other object as its cause.
func problem(reason, message string) *v1alpha1.Blocker { return new(newBlocker(reason, nil, message)) }
