package taloscluster

import (
	"context"
	"encoding/json"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// An edit of a TalosCluster changes the configuration of many machines. The server rolls the change out to one machine at a time. A bad
// change must break at most the first machine.
//
// The failed operation of that machine is not enough to stop the rollout, because the operation disappears if a user resets or replaces the
// machine. So the cluster has its own record, status.unverifiedChange. The record is set when a machine gets a change. It is removed when
// that machine is healthy again, when a user edits the cluster's configuration, or by the command "cluster resume".
//
// In the functions below, target is the machine that would get the change next.

// observeSources sets s.sourceHash, by which trackChange notices that a user has edited the cluster's configuration or a Secret with a
// patch. The hash is computed only while a change is in progress or unverified, because nothing else uses it.
func (o Options) observeSources(ctx context.Context, s *observedState) error {
	changeInProgress := s.first(func(m *member) bool { return m.operation().Is(v1alpha1.OperationConfigure) || m.hasOpenChange() }) != nil
	if !changeInProgress && s.cluster.Status.UnverifiedChange == nil {
		return nil
	}
	// The hash must not depend on which machines exist, so compute it for a blank machine that gets every patch.
	unselective := s.cluster.DeepCopy()
	for i := range unselective.Spec.ConfigPatches {
		unselective.Spec.ConfigPatches[i].Role = ""
		unselective.Spec.ConfigPatches[i].MachineSelector = nil
	}
	blank := &v1alpha1.TalosMachine{
		Spec: v1alpha1.TalosMachineSpec{ClusterRef: v1alpha1.ClusterReference{Name: s.cluster.Name}, Role: v1alpha1.RoleControlPlane},
	}
	secrets, err := o.Bundles.Patches(ctx, unselective, blank)
	if err != nil {
		return err
	}
	values := render.SourceHash(render.Input{Cluster: unselective, Machine: blank, Bundle: s.bundle, Secrets: secrets})
	// Add the original patches to the hash, so that an edit of the roles and selectors that were removed above also changes it.
	withSelectors, err := json.Marshal([]any{values, s.cluster.Spec.ConfigPatches})
	s.sourceHash = render.HashOf(withSelectors)
	return err
}

// trackChange updates status.unverifiedChange. It first removes a record that is no longer needed. If there is no record then, it records
// the first machine whose change may be harmful.
func (d *decision) trackChange() {
	status := &d.cluster.Status
	if previous := status.UnverifiedChange; previous != nil {
		edited := previous.SourceHash != d.sourceHash
		if edited || d.hasRecovered(previous) {
			status.UnverifiedChange = nil
		}
	}
	if status.UnverifiedChange == nil {
		status.UnverifiedChange = d.firstUnverifiedChange()
	}
	if status.UnverifiedChange != nil {
		status.UnverifiedChange.RolledBack = d.first(hasRolledBack) != nil
	}
}

// firstUnverifiedChange returns the record for the first machine whose change may be harmful, or nil.
func (d *decision) firstUnverifiedChange() *v1alpha1.UnverifiedChange {
	for _, m := range d.managed() {
		if sentAt, unverified := d.unverifiedSince(m); unverified {
			return &v1alpha1.UnverifiedChange{MachineName: m.Name, SourceHash: d.sourceHash, SentAt: sentAt}
		}
	}
	return nil
}

// unverifiedSince returns when a machine got a change that may be harmful. It returns false if there is no such change, or if a user has
// corrected it or resumed the rollout.
func (d *decision) unverifiedSince(m *member) (metav1.Time, bool) {
	switch trial := m.Status.Trial; {
	case trial != nil && trial.RolledBackAt == nil:
		// Stop counting a trial when it has timed out and a user has corrected the configuration. Otherwise the trial of a dead machine,
		// which stays in its status, would block the rollout forever.
		corrected := m.desired.hash != "" && m.desired.sourceHash != trial.SourceHash
		return trial.StartedAt, d.inTrial(m) || !corrected
	case m.mayRunUnprovenChange() && !hasRolledBack(m):
		// This change has no running trial. It counts until a user corrects the configuration.
		stillWanted := m.operation().ConfigHash() == m.desired.hash

		return stepStart(m.operation()), stillWanted
	}
	// A change that was rolled back counts too. status.rollback has no time, so use the present one.
	return d.stamp(), hasRolledBack(m)
}

// hasOpenChange reports whether a machine has a change on trial, or a rollback to which no user has reacted yet.
func (m *member) hasOpenChange() bool { return m.Status.Trial != nil || m.Status.Rollback != nil }

// mayRunUnprovenChange reports whether a machine may be running a change that has not proved harmless: the change is being applied, or
// it has failed and the machine was not seen to run another configuration.
func (m *member) mayRunUnprovenChange() bool {
	op := m.operation()
	failedWithIt := op.In(v1alpha1.StepFailed) && !m.runsOtherConfig()
	mayRunIt := op.In(v1alpha1.StepApplying) || failedWithIt
	return op.Is(v1alpha1.OperationConfigure) && mayRunIt
}

// hasRecovered reports whether the machine that got an unverified change is healthy with a configuration from the server. A machine that a
// user has reinstalled or repaired manually does not count, because its health does not show that the change is harmless.
func (s *observedState) hasRecovered(change *v1alpha1.UnverifiedChange) bool {
	m := s.first(func(m *member) bool { return m.Name == change.MachineName })
	if m == nil || !m.managed() {
		return false
	}
	if reinstalled := change.SentAt.Before(m.Status.Configuration.AppliedAt); reinstalled {
		return false
	}
	runsAsSent := m.running.hash != "" && m.Status.Drift == ""
	if !runsAsSent || m.hasOpenChange() {
		return false
	}
	busy := m.mayRunUnprovenChange() || m.operation().Requested()
	return !busy && s.fault(m) == ""
}

// failedChangeBlocker stops the rollout after a change has broken a machine. A broken worker does not block the repair of a control plane.
func (s *observedState) failedChangeBlocker(target *member) *v1alpha1.Blocker {
	repairsControlPlane := target.controlPlane() && s.needsRepair(target)
	broken := s.first(func(m *member) bool {
		blocksTarget := m.controlPlane() || !repairsControlPlane
		return blocksTarget && m.showsHarmTo(target)
	})
	if broken == nil {
		return nil
	}
	return new(newBlocker(v1alpha1.ReasonWaitingForHealth, broken.BlockerObject(),
		"the rollout has stopped, because a change has failed: "+broken.operation().Message))
}

// showsHarmTo reports whether a machine has failed with a change in a way that could break the target too.
func (m *member) showsHarmTo(target *member) bool {
	op := m.operation()
	failed := op.Is(v1alpha1.OperationConfigure) && op.Step == v1alpha1.StepFailed
	taken := m.hasTakenChange() || m.isTrialOf(op.ConfigHash())
	if !failed || !taken {
		return false
	}
	if !op.Change.Repair {
		return true
	}
	// The failed change was a repair, so the machine was broken before, and the change is not necessarily the cause. Block only one risk:
	// the machine's API server has crashed, and the target has an API server to lose.
	targetHasAPIServer := target.controlPlane() && !target.hasCrashedAPIServer()
	return m.hasCrashedAPIServer() && targetHasAPIServer
}

// unverifiedChangeBlocker makes target wait if another machine has an unverified change, and the operation of that change is gone, for
// example after a reset. The machine with the unverified change is not blocked itself, so that it can get a correction.
func (s *observedState) unverifiedChangeBlocker(target *member) *v1alpha1.Blocker {
	change := s.cluster.Status.UnverifiedChange
	if change == nil || change.MachineName == target.Name {
		return nil
	}
	// While the change still has its operation, the cluster's lock and failedChangeBlocker decide whether other machines wait.
	if s.first(func(m *member) bool { return m.Name == change.MachineName && m.mayRunUnprovenChange() }) != nil {
		return nil
	}
	return new(newBlocker(v1alpha1.ReasonChangeUnverified, s.cluster.BlockerObject(),
		"the rollout has stopped, because TalosMachine "+s.titleOf(change.MachineName)+" was not healthy with the change. "+
			"Correct the configuration of the cluster. To continue instead, "+s.howToResume()))
}
