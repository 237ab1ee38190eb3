package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// run is one reconcile.
type run struct {
	*observedState
	// started is the start of the controller.
	started time.Time
}

func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	if cached := c.Clusters.ByKey(key); cached == nil || !c.needsWork(cached, machines.Of(key, c.Machines)) {
		return work.Again{}, nil
	}
	cluster, err := c.LiveCluster(ctx, key.Namespace, key.Name)
	if cluster == nil || cluster.DeletionTimestamp != nil {
		return work.Again{}, err
	}
	if paused := cluster.PauseBlocker(); paused != nil {
		return work.Again{}, c.reportPause(ctx, cluster, *paused)
	}
	s, err := c.observeCluster(ctx, cluster)
	if problem, ok := errors.AsType[bundleError](err); ok {
		blocker := newBlocker(problem.reason, cluster.BlockerObject(), problem.message)
		return work.After(waitingInterval), c.reportStandstill(ctx, cluster, v1alpha1.UpgradeWaiting, blocker)
	}
	if err != nil {
		return work.Again{}, err
	}

	r := run{observedState: s, started: c.started}
	var failures []error
	for _, phase := range []func(context.Context, *member) error{r.tidy, r.advance, r.begin} {
		for _, m := range r.members {
			failures = append(failures, phase(ctx, m))
		}
	}
	failures = append(failures, r.report(ctx))
	if slices.ContainsFunc(r.members, func(m *member) bool { return m.Status.Operation.Underway() && !m.blocked }) {
		return work.After(activeInterval), errors.Join(failures...)
	}
	return work.After(waitingInterval), errors.Join(failures...)
}

// reportPause shows the pause of a cluster in its upgrade, and in the operations that have not begun. It asks no machine.
func (c *Controller) reportPause(ctx context.Context, cluster *v1alpha1.TalosCluster, paused v1alpha1.Blocker) error {
	r := run{observedState: &observedState{Options: c.Options, cluster: cluster}}
	failures := []error{c.reportStandstill(ctx, cluster, v1alpha1.UpgradePaused, paused)}
	for _, stored := range machines.Of(work.Key(cluster), c.Machines) {
		if op := stored.Status.Operation; op != nil && op.Step == v1alpha1.StepWaiting {
			failures = append(failures, r.wait(ctx, &member{TalosMachine: stored}, op.DeepCopy(), paused))
		}
	}
	return errors.Join(failures...)
}

// needsWork reports whether a cluster has an operation, a Node with the label of one, or an upgrade that is not reported as complete.
func (c *Controller) needsWork(cluster *v1alpha1.TalosCluster, members []*v1alpha1.TalosMachine) bool {
	target := cluster.Spec.Upgrade.TalosVersion
	progress := ptr.Deref(progressOf(cluster), v1alpha1.UpgradeProgress{Phase: v1alpha1.UpgradeComplete})
	if progress.Version != target || progress.Phase != v1alpha1.UpgradeComplete {
		return true
	}
	return slices.ContainsFunc(members, func(stored *v1alpha1.TalosMachine) bool {
		m := &member{TalosMachine: stored}
		// The label outlasts an operation that has skipped the drain, or that a restored store does not have.
		node := c.HostNodes.Get("", m.Status.NodeName)
		labelled := m.managed() && node != nil && node.Labels[v1alpha1.MaintenanceLabel] != ""
		return m.Status.Operation != nil || labelled || awaitsRestart(stored) || m.needs(target)
	})
}

// needs reports whether a machine is known to run another version than target.
func (m *member) needs(target string) bool {
	return target != "" && m.managed() && m.version() != "" && m.version() != target
}

// tidy ends an operation that is no longer needed, and plans one that no user requests.
func (r run) tidy(ctx context.Context, m *member) error {
	if op := m.Status.Operation; op != nil && r.isObsolete(m, op) {
		if err := r.end(ctx, m, ""); err != nil {
			return err
		}
	}
	op := m.Status.Operation
	// A machine that has failed gets no pods until it is ready again.
	if !op.Underway() && r.unready(m) == "" {
		if err := r.release(ctx, m); err != nil {
			return err
		}
	}
	planned := &v1alpha1.MachineOperation{Step: v1alpha1.StepWaiting, CreatedAt: r.now()}
	switch target := r.cluster.Spec.Upgrade.TalosVersion; {
	case op != nil:
		return nil
	case m.needs(target):
		planned.Type = v1alpha1.OperationUpgrade
		planned.Upgrade = &v1alpha1.MachineUpgrade{TalosVersion: target}
	case awaitsRestart(m.TalosMachine):
		planned.Type = v1alpha1.OperationRestartAPIServer
	default:
		return nil
	}
	planned.ID = r.NewID()
	return r.store(ctx, m, planned)
}

func (r run) isObsolete(m *member, op *v1alpha1.MachineOperation) bool {
	policy := r.cluster.Spec.Upgrade
	switch {
	case !v1alpha1.IsConfigured(m.TalosMachine) || (op.Removes() && op.CreatedAt.Before(m.Status.Configuration.AppliedAt)):
		return true // The machine was installed again.
	case leavesCluster(op):
		// The server withdraws the approval last. Before that, a user does it to stop the removal.
		return !m.managed() && !r.hasLeft(m)
	case !m.managed():
		return true
	case op.Removes():
		return false
	case op.Type == v1alpha1.OperationReboot && op.Step == v1alpha1.StepFailed:
		return r.unready(m) == ""
	case op.Type == v1alpha1.OperationReboot:
		return op.Step != v1alpha1.StepRebooting && !m.RebootRequested()
	case op.Type == v1alpha1.OperationRestartAPIServer:
		return !op.Underway() && !awaitsRestart(m.TalosMachine)
	case op.Upgrade == nil:
		return true
	case op.Step == v1alpha1.StepRebooting:
		return false
	case op.Upgrade.TalosVersion != policy.TalosVersion:
		return true
	case op.Step == v1alpha1.StepFailed:
		return op.Upgrade.Attempt != policy.Attempt
	}
	return op.Step == v1alpha1.StepWaiting && !m.needs(policy.TalosVersion)
}

// advance continues an operation that has begun.
func (r run) advance(ctx context.Context, m *member) error {
	op := m.Status.Operation.DeepCopy()
	switch {
	case !op.Underway() || r.isObsolete(m, op):
		return nil
	case op.Step == v1alpha1.StepInstalling && op.Type == v1alpha1.OperationUpgrade:
		return r.install(ctx, m, op)
	case op.Step == v1alpha1.StepDraining:
		return r.drain(ctx, m, op)
	case op.Step == v1alpha1.StepRebooting && op.Type == v1alpha1.OperationUpgrade:
		return r.verifyUpgrade(ctx, m, op)
	case op.Step == v1alpha1.StepRebooting && op.Type == v1alpha1.OperationReboot:
		return r.verifyReboot(ctx, m, op)
	case op.Step == v1alpha1.StepRebooting && op.Type == v1alpha1.OperationRestartAPIServer:
		return r.verifyRestart(ctx, m, op)
	case leavesCluster(op) && op.Removes():
		return r.remove(ctx, m, op)
	}
	return r.fail(ctx, m, op, fmt.Sprintf("an operation %s has no step %s", op.Type, op.Step))
}

// end releases the Node of a machine and removes its operation. A result, if any, is the text of an Event.
func (r run) end(ctx context.Context, m *member, result string) error {
	op := m.Status.Operation.DeepCopy()
	mayStayCordoned := m.nodeProblem != "" && op.StepStartedAt != nil
	switch {
	case !mayStayCordoned || skipsDrain(op):
	case op.Underway() && r.stepLasts(op, returnTime):
		// A failed operation frees the lock, so that a user can repair the Kubernetes API with another configuration.
		return r.fail(ctx, m, op, "the server cannot uncordon the Node: "+m.nodeProblem)
	default:
		return r.wait(ctx, m, op, requestFailed("waits to uncordon the Node: "+m.nodeProblem))
	}
	if err := r.release(ctx, m); err != nil {
		return err
	}
	if err := r.store(ctx, m, nil); err != nil {
		return err
	}
	if mayStayCordoned {
		r.event(m, corev1.EventTypeWarning, v1alpha1.ReasonOperationStep,
			"The Node may still be cordoned. If it has the label "+v1alpha1.MaintenanceLabel+", remove that and uncordon it")
	}
	switch {
	case result != "":
		r.event(m, corev1.EventTypeNormal, v1alpha1.ReasonOperationCompleted, result)
	case op.Upgrade != nil && op.BootID != "" && op.Step != v1alpha1.StepFailed && m.version() != op.Upgrade.TalosVersion:
		r.event(m, corev1.EventTypeWarning, v1alpha1.ReasonOperationFailed, fmt.Sprintf(
			"The upgrade was cancelled, but the machine may start Talos %s at its next boot", op.Upgrade.TalosVersion))
	}
	return nil
}

func skipsDrain(op *v1alpha1.MachineOperation) bool { return op.Consent != nil && op.Consent.SkipDrain }

// step stores the next step of an operation.
func (r run) step(ctx context.Context, m *member, op *v1alpha1.MachineOperation, step v1alpha1.OperationStep, message string) error {
	op.Step = step
	op.StepStartedAt = new(r.now())
	if err := r.show(ctx, m, op, message); err != nil {
		return err
	}
	eventType, reason := corev1.EventTypeNormal, v1alpha1.ReasonOperationStep
	if step == v1alpha1.StepFailed {
		eventType, reason = corev1.EventTypeWarning, v1alpha1.ReasonOperationFailed
	}
	r.event(m, eventType, reason, fmt.Sprintf("%s: %s", op.Type, op.Message))
	return nil
}

// fail stops an operation, and adds how to continue.
func (r run) fail(ctx context.Context, m *member, op *v1alpha1.MachineOperation, problem string) error {
	switch op.Type {
	case v1alpha1.OperationUpgrade:
		problem += ". To try again: " + r.command("upgrade resume cluster "+r.cluster.Name)
	case v1alpha1.OperationReset:
		problem += ". To try again: " + r.command("reset machine "+m.Name)
	default:
	}
	return r.step(ctx, m, op, v1alpha1.StepFailed, problem)
}

// wait stores what an operation waits for. Its overridable blockers stay, so that a user can give consent early.
func (r run) wait(ctx context.Context, m *member, op *v1alpha1.MachineOperation, blockers ...v1alpha1.Blocker) error {
	for i := range blockers {
		blockers[i].Message = notice.Redacted(blockers[i].Message, r.bundle)
	}
	op.Blockers = slices.Concat(blockers, op.OverridableBlockers())
	return r.showBlockers(ctx, m, op)
}

// showBlockers stores an operation that has blockers.
func (r run) showBlockers(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	m.blocked = true
	changed := !slices.EqualFunc(m.Status.Operation.Blockers, op.Blockers, sameCause)
	op.Message = notice.Redacted(r.summarize(m, op), r.bundle)
	if err := r.store(ctx, m, op); err != nil {
		return err
	}
	if changed && needsUser(op) {
		r.event(m, corev1.EventTypeNormal, v1alpha1.ReasonOperationWaiting, fmt.Sprintf("%s: %s", op.Type, op.Message))
	}
	return nil
}

// show stores an operation that nothing blocks, with a message.
func (r run) show(ctx context.Context, m *member, op *v1alpha1.MachineOperation, message string) error {
	op.Blockers = nil
	op.Message = notice.Redacted(message, r.bundle)
	return r.store(ctx, m, op)
}

// store replaces the operation of a machine. It fails if the operation or the machine's spec has changed since the observation, for example
// because a user has withdrawn consent or approval.
func (r run) store(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	return r.storeStatus(ctx, m, func(status *v1alpha1.TalosMachineStatus) { status.Operation = op.DeepCopy() })
}

func (r run) storeStatus(ctx context.Context, m *member, change func(*v1alpha1.TalosMachineStatus)) error {
	var stored *v1alpha1.TalosMachine
	conflict := apierrors.NewConflict(v1alpha1.Resource("talosmachines"), m.Name, errors.New("it changed since it was read"))
	replaced, err := machines.UpdateStatus(ctx, r.Client.TalosV1alpha1().TalosMachines(m.Namespace), fieldManager, m.TalosMachine,
		func(latest *v1alpha1.TalosMachine) (bool, error) {
			if !m.matches(latest) {
				return false, conflict
			}
			change(&latest.Status)
			stored = latest
			return true, nil
		})
	switch {
	case err != nil:
		return err
	case replaced == nil && !equality.Semantic.DeepEqual(stored.Status.Operation, m.Status.Operation):
		return conflict // The machine was deleted.
	}
	m.TalosMachine = stored
	return nil
}

// matches reports whether another version of a machine has the same spec and operation.
func (m *member) matches(other *v1alpha1.TalosMachine) bool {
	return other.UID == m.UID && other.Generation == m.Generation &&
		equality.Semantic.DeepEqual(other.Status.Operation, m.Status.Operation)
}

// isCurrent reports whether no user has changed the cluster, the machine or its consent since the observation, which can take minutes.
func (r run) isCurrent(ctx context.Context, m *member) (bool, error) {
	cluster, err := r.LiveCluster(ctx, r.cluster.Namespace, r.cluster.Name)
	if cluster == nil || cluster.Generation != r.cluster.Generation {
		return false, err
	}
	latest, err := r.LiveMachine(ctx, m.Namespace, m.Name)
	return latest != nil && m.matches(latest), err
}

func (r run) event(m *member, eventType, reason, message string) {
	r.Recorder.Event(machines.Reference("TalosMachine", m), eventType, reason, message)
}

// now returns the time as the API stores it.
func (r run) now() metav1.Time { return metav1.NewTime(r.Clock.Now()).Rfc3339Copy() }

// stepLasts reports whether this controller has observed the current step of an operation for some time.
func (r run) stepLasts(op *v1alpha1.MachineOperation, limit time.Duration) bool {
	return r.Clock.Since(r.started) >= limit && r.Clock.Since(ptr.Deref(op.StepStartedAt, op.CreatedAt).Time) >= limit
}
