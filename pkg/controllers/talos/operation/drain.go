package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/evacuation"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/shortlist"
)

const (
	// drainTime is the usual time of a drain. A longer drain counts as waiting, and does not outlast its maintenance window.
	drainTime = 5 * time.Minute
	// moveTime is the time for which Units may move before those that cannot move are held.
	moveTime = time.Minute
	// evictionTimeout bounds one request for an eviction.
	evictionTimeout = 3 * time.Second

	draining = "the server drains the Node"
)

// drain empties the Node of a machine. It has no time limit, because it never overrides a Unit or a PodDisruptionBudget.
func (r run) drain(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	if op.Type == v1alpha1.OperationUpgrade && m.observed.TalosVersion == op.Upgrade.TalosVersion {
		return r.step(ctx, m, op, v1alpha1.StepRebooting, "the machine has rebooted without the server")
	}
	if why := r.suspension(m, op); why != "" {
		if err := r.release(ctx, m); err != nil {
			return err
		}
		return r.step(ctx, m, op, v1alpha1.StepWaiting, why)
	}
	usage := r.usageOf(m)
	op.Impact = new(r.impactOf(m, op.Type, usage))
	if o := r.obstacleOf(m, op); o.message != "" {
		return r.wait(ctx, m, op, o)
	}
	pending, err := r.empty(ctx, m, op, usage)
	switch {
	case err != nil:
		return r.wait(ctx, m, op, obstacle{message: err.Error()})
	case pending != "" && r.stepLasts(op, drainTime):
		return r.wait(ctx, m, op, obstacle{pending, true})
	case pending != "":
		return r.show(ctx, m, op, pending)
	}
	return r.leaveService(ctx, m, op)
}

// suspension returns why a drain is undone and waits again, or "".
func (r run) suspension(m *member, op *v1alpha1.MachineOperation) string {
	// The last leader may have ended between its claim and the check.
	if slices.ContainsFunc(r.members, func(other *member) bool { return m.competesWith(other.TalosMachine) }) {
		return waitsForTurn
	}
	phase, message := r.cluster.Spec.Upgrade.Obstacle(r.Clock.Now())
	lasts := op.StepStartedAt == nil || r.Clock.Since(op.StepStartedAt.Time) >= drainTime
	switch {
	case m.nodeProblem != "":
		return "" // The server cannot uncordon the Node.
	case op.Type == v1alpha1.OperationUpgrade && (phase == v1alpha1.UpgradePaused || phase != "" && lasts):
		return message
	case lasts && !op.Removes():
		// Another machine may need the turn for its repair.
		return r.unhealthy(m, op.Type)
	}
	return ""
}

// empty does the next part of a drain, and returns what has not left the Node yet, or "". Units move first. Those that cannot move are
// held last, so that the process stops only when nothing else delays the reboot.
func (r run) empty(ctx context.Context, m *member, op *v1alpha1.MachineOperation, usage evacuation.Usage) (pending string, err error) {
	if err := r.cordon(ctx, m); err != nil {
		return "", err
	}
	if moving := op.Impact.MovingUnits; len(moving) > 0 {
		pending = "Units move to other nodes: " + shortlist.Join(moving, maxNamed)
		// A shared probe may move only after a Unit that needs it is held.
		if len(op.Impact.BlockingUnits) == 0 || !r.stepLasts(op, moveTime) {
			return pending, nil
		}
	}
	keep := slices.Clone(usage.Pods)
	if r.hasOnlyServer(m) {
		// Without the server, no program would reboot the machine.
		for i := range r.servers {
			keep = append(keep, work.Key(&r.servers[i]))
		}
	}
	pods, err := r.evict(ctx, m, keep)
	if err != nil || len(pods) > 0 {
		return "pods leave the Node: " + shortlist.Join(pods, maxNamed), err
	}
	unsafe, err := r.holdUnits(ctx, m, op, usage.Units)
	return cmp.Or(unsafe, pending), err
}

// holdUnits holds the Units that cannot move. It returns those that do not have their hold values yet, or "".
func (r run) holdUnits(ctx context.Context, m *member, op *v1alpha1.MachineOperation, units []evacuation.Unit) (string, error) {
	var unsafe []string
	var failures []error
	for _, unit := range units {
		if unit.Safe || unit.Obstacle == "" {
			continue
		}
		// The operation has no obstacle, so its consent covers all these Units.
		reason := fmt.Sprintf("node %s reboots, with the consent of %s", m.hostNode, op.Consent.User)
		if err := r.Plant.Hold(ctx, unit.NamespacedName, reason); err != nil {
			failures = append(failures, fmt.Errorf("cannot hold Unit %s: %w", unit.NamespacedName, err))
		}
		unsafe = append(unsafe, unit.String())
	}
	if len(unsafe) == 0 {
		return "", nil
	}
	return "Units get their hold values: " + shortlist.Join(unsafe, maxNamed), errors.Join(failures...)
}

// leaveService begins the step that stops a drained machine.
func (r run) leaveService(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	// The survey can take minutes, and its pause must be as new as the stored step.
	cluster, err := r.LiveCluster(ctx, r.cluster.Namespace, r.cluster.Name)
	if cluster == nil || cluster.Generation != r.cluster.Generation {
		return err
	}
	if r.hasOnlyServer(m) && m.node != nil {
		// The server's pod must find its Node after the reboot. The label still keeps runtimes and probes away.
		if m.node.Spec.Unschedulable && m.node.Labels[v1alpha1.MaintenanceLabel] == markOnly {
			return r.wait(
				ctx,
				m,
				op,
				obstacle{"the server would not start again on its cordoned Node: kubectl uncordon " + m.node.Name, true},
			)
		}
		if err := r.mark(ctx, m, markOnly); err != nil {
			return err
		}
	}
	r.handOverLeadership(ctx, m)
	if op.Type == v1alpha1.OperationReboot {
		return r.step(ctx, m, op, v1alpha1.StepRebooting, "the machine reboots into its new configuration")
	}
	if op.BootID, err = r.bootID(ctx, m); err != nil {
		return r.wait(ctx, m, m.Status.Operation.DeepCopy(), obstacle{message: err.Error()})
	}
	if op.Type == v1alpha1.OperationUpgrade {
		return r.rebootForUpgrade(ctx, m, op)
	}
	return r.step(ctx, m, op, v1alpha1.StepRemoving, removing)
}
