package taloscluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// A reconcile begins with an observation, which has two parts. readObjects reads the TalosCluster, its TalosMachines and its secrets
// bundle. query then contacts the machines and their Kubernetes API, and finds the Units of the plant that depend on them.

const (
	// observers is the number of machines that an observation queries at the same time.
	observers = 32
	// bundleAttempts is the number of failed reads in a row after which a bundle counts as unreadable.
	bundleAttempts = 2
	// serverSelector selects the pods of fieldplane's server.
	serverSelector = "app.kubernetes.io/name=fieldplane-apiserver"
)

// observe reads a cluster, and queries its machines unless all work is paused. last is the previous observation, or nil.
func (o Options) observe(ctx context.Context, key types.NamespacedName, last *observedState) (*observedState, error) {
	s, err := o.readObjects(ctx, key, last)
	if err != nil {
		return nil, err
	}
	if s.pausedBy = pauseOf(s); s.pausedBy == nil {
		err = o.query(ctx, s, last)
	}
	s.now = o.Clock.Now()
	// Fail if the context has ended, because interrupted requests would make the machines look unreachable.
	return s, cmp.Or(ctx.Err(), err)
}

// readObjects reads the cluster first, and its machines afterwards. The order matters: a reconcile stores a machine's operation before it
// stores the cluster's lock for that operation. So if the cluster shows a new lock, the machines that are read afterwards show its
// operation. A lock without its operation would look abandoned.
func (o Options) readObjects(ctx context.Context, key types.NamespacedName, last *observedState) (*observedState, error) {
	cluster, err := o.LiveCluster(ctx, key.Namespace, key.Name)
	if err != nil {
		return nil, err
	}
	// newID is for the operations that the plan may create. It is made here, so that the plan stays a pure function.
	s := &observedState{cluster: cluster, exists: cluster != nil, newID: o.NewID(), newcomers: map[string]string{}}
	if s.exists {
		o.readBundle(ctx, s, last)
	} else {
		s.cluster = &v1alpha1.TalosCluster{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name}}
	}

	list, err := o.Client.TalosV1alpha1().TalosMachines(key.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("machines of TalosCluster %s: %w", key, err)
	}
	for i := range list.Items {
		stored := &list.Items[i]
		// Remember the addresses of unconfigured machines, because such a machine may have taken over the address of a member.
		if stored.Status.Configuration == nil {
			s.newcomers[stored.Status.ObservedEndpoint] = machinename.Of(stored)
		}
		if clusterOf(stored) == key {
			s.members = append(s.members, &member{TalosMachine: stored, stored: stored, observation: notQueried()})
		}
	}
	slices.SortFunc(s.members, func(a, b *member) int { return strings.Compare(a.Name, b.Name) })

	// Match the host's Nodes against the machines of all clusters, because a match can depend on the UUIDs of the other machines.
	others := slices.DeleteFunc(o.Machines.All(), func(m *v1alpha1.TalosMachine) bool { return clusterOf(m) == key })
	s.hostNodes = o.HostNodes.All()
	names := machines.HostNodeNames(slices.Concat(others, objectsOf(s.members)), s.hostNodes)
	for _, m := range s.members {
		m.hostNodeNames = names[work.Key(m)]
	}
	return s, nil
}

// readBundle sets s.bundle, or else s.bundleProblem. It repeats a failed read.
func (o Options) readBundle(ctx context.Context, s, last *observedState) {
	var err error
	for range bundleAttempts {
		if err = o.loadBundle(ctx, s, last); err == nil {
			return
		}
	}
	klog.FromContext(ctx).Error(err, "Cannot read the secrets bundle")
	// Show only the kind of the error. Its text differs each time, which would change the status in every reconcile.
	kind := cmp.Or(string(apierrors.ReasonForError(err)), "the host cluster does not respond")
	s.bundleProblem = problem(v1alpha1.ReasonBundleUnreadable,
		fmt.Sprintf("the server cannot read Secret %s in its namespace: %s", s.cluster.Spec.SecretsRef.Name, kind))
}

func (o Options) loadBundle(ctx context.Context, s, last *observedState) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	loaded, bundleProblem, err := o.Bundles.Load(ctx, s.cluster)
	if err != nil {
		return err
	}
	if bundleProblem != nil {
		s.bundleProblem = problem(bundleProblem.Reason, bundleProblem.Message)
		return nil
	}
	// Compute the hash only if the store has returned another bundle than in the previous observation.
	if last != nil && last.bundle == loaded {
		s.bundleHash = last.bundleHash
	} else if s.bundleHash, err = bundle.HashOf(loaded); err != nil {
		return err
	}
	s.bundle = loaded
	return nil
}

// pauseOf returns the problem that stops all work on a cluster's machines, or nil.
func pauseOf(s *observedState) *v1alpha1.Blocker {
	switch {
	case !s.exists:
		return problem(v1alpha1.ReasonClusterNotFound, "TalosCluster "+s.cluster.Name+" does not exist in this namespace")
	case s.cluster.DeletionTimestamp != nil:
		return problem(v1alpha1.ReasonClusterNotFound, "TalosCluster "+s.cluster.Name+" is being deleted")
	}
	return cmp.Or(s.cluster.PauseBlocker(), s.bundleProblem)
}

// query contacts the machines, their Kubernetes API and the plant. The plant comes last, so that the states of Units are as fresh as
// possible.
func (o Options) query(ctx context.Context, s, last *observedState) error {
	hostCtx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	patches, err := o.Bundles.Patches(hostCtx, s.cluster, objectsOf(s.managed())...)
	if err != nil {
		return err
	}
	// Compute the hash by which the plan notices that a user has edited the configuration.
	if err := o.observeSources(hostCtx, s); err != nil {
		return err
	}
	var asking panics.Group
	slots := make(chan struct{}, observers)
	for _, m := range s.where(func(m *member) bool { return m.managed() || m.operation() != nil }) {
		previous := previousOf(m, last, s)
		asking.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			m.observation = previous.observation
			if !s.mayReuse(m, o.Clock.Since(previous.observedAt)) {
				m.observation = o.observeMachine(ctx, s, m, previous.observation)
			}
			m.desired = o.render(render.Input{Cluster: s.cluster, Machine: m.TalosMachine, Bundle: s.bundle, Secrets: patches}, previous)
		})
	}
	asking.Wait()
	o.observeNodes(ctx, s)
	return o.observePlant(ctx, s)
}

// previousOf returns what the previous observation has seen of a machine. last is that observation, or nil. The result is empty if the
// machine was installed again since, or if the secrets bundle has changed.
func previousOf(m *member, last, current *observedState) *member {
	sameBundle := last != nil && last.bundleHash == current.bundleHash
	if !sameBundle || !v1alpha1.IsConfigured(m.TalosMachine) {
		return &member{}
	}
	sameInstallation := last.first(func(previous *member) bool {
		if previous.UID != m.UID || !v1alpha1.IsConfigured(previous.TalosMachine) {
			return false
		}
		return previous.Status.Configuration.AppliedAt.Equal(m.Status.Configuration.AppliedAt)
	})
	return cmp.Or(sameInstallation, &member{})
}

// render renders the configuration of a machine, unless its sources are those of the previous observation.
func (o Options) render(in render.Input, previous *member) desiredConfig {
	sourceHash := render.SourceHash(in)
	if sourceHash != "" && sourceHash == previous.desired.sourceHash {
		return previous.desired
	}
	config, err := o.Render(in)
	if err != nil {
		return desiredConfig{problem: notice.Redacted(err.Error(), in.Bundle)}
	}
	return desiredConfig{config: config, hash: render.HashOf(config), summary: render.Summarize(config), sourceHash: sourceHash}
}

// observePlant reads where fieldplane's server runs, which Units are active, and which of them need a machine that may be drained.
func (o Options) observePlant(ctx context.Context, s *observedState) error {
	// Units and the server run in the host cluster. If none of these machines is a Node of it, they cannot affect the plant.
	if s.first(func(m *member) bool { return m.hostNode != "" }) == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	servers, err := o.Host.CoreV1().Pods(o.Namespace).List(ctx, metav1.ListOptions{LabelSelector: serverSelector})
	if err != nil {
		return fmt.Errorf("pods of the server: %w", err)
	}
	s.servers = servers.Items
	if err := o.observeSettledOutage(ctx, s); err != nil {
		return err
	}
	s.activeUnits = o.Plant.Active()
	for _, m := range s.members {
		drains := m.operation() != nil && !m.operation().Is(v1alpha1.OperationConfigure)
		if drains || m.needsTalos(s.cluster.Spec.Upgrade.TalosVersion) {
			o.observeUsage(m)
		}
	}
	return nil
}

// observeSettledOutage sets s.settledOutage. Before an operation interrupts its machine, it stores an outage in the cluster's lock, which
// makes the server refuse new START commands. But an earlier command may still be on its way. The outage is settled when the caches show
// the effect of all such commands. Only a list of active Units that is read afterwards can be trusted (see runLastCheck).
func (o Options) observeSettledOutage(ctx context.Context, s *observedState) error {
	// holder is the machine whose operation has the lock. Once it is being interrupted, its last check is over.
	holder := s.holder()
	if holder == nil || stopsMachine(holder.operation()) {
		return nil
	}
	if s.cluster.Outage() == nil {
		return nil
	}
	settled, err := o.Plant.Settled(ctx)
	if err != nil {
		return err
	}
	if settled {
		s.settledOutage = s.cluster.Outage()
	}
	return nil
}

// observeUsage reads which Units and pods need a machine. If the server does not see its Node, none of these Units can move.
func (o Options) observeUsage(m *member) {
	if m.hostNode == "" {
		return
	}
	m.usage = o.Plant.On(m.hostNode)
	if m.node == nil {
		for i := range m.usage.Units {
			m.usage.Units[i].Blocker = "the Node cannot be drained"
		}
	}
}

// inspect observes a cluster for a request of a user, also while it is paused. It works on every replica. spec replaces the
// stored one, unless it is nil.
func (o Options) inspect(ctx context.Context, key types.NamespacedName, spec *v1alpha1.TalosClusterSpec) (*observedState, error) {
	if !o.Plant.Synced() || !o.HostNodes.HasSynced() {
		return nil, errors.New("the server has not read all Units and Nodes yet")
	}
	var noPrevious *observedState
	s, err := o.readObjects(ctx, key, noPrevious)
	switch {
	case err != nil:
		return nil, err
	case !s.exists:
		return nil, apierrors.NewNotFound(v1alpha1.Resource("talosclusters"), key.Name)
	case s.bundleProblem != nil:
		return nil, errors.New(s.bundleProblem.Message)
	}
	if spec != nil {
		s.cluster.Spec = *spec
	}
	err = o.query(ctx, s, noPrevious)
	s.now = o.Clock.Now()
	return s, cmp.Or(ctx.Err(), err)
}
