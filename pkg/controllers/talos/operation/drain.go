package operation

import (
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

// remainder is what a drain waits for. The zero value means that the Node is empty.
type remainder struct {
	message string
	// advice is what a user can do if the drain takes too long.
	advice string
}

// drain empties the Node of a machine. It has no time limit, because it never overrides a Unit or a PodDisruptionBudget.
func (r run) drain(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	if op.Type == v1alpha1.OperationUpgrade && m.observed.TalosVersion == op.Upgrade.TalosVersion {
		return r.step(ctx, m, op, v1alpha1.StepRebooting, "the machine has rebooted without the server")
	}
	if blocker := r.suspension(m, op); blocker != nil {
		if err := r.release(ctx, m); err != nil {
			return err
		}
		return r.step(ctx, m, op, v1alpha1.StepWaiting, blocker.Message)
	}
	usage := r.usageOf(m)
	op.Assessment = r.assess(m, op.Type, usage, op.Consent)
	if len(op.Blockers) > 0 {
		return r.showBlockers(ctx, m, op)
	}
	pending, err := r.empty(ctx, m, op, usage)
	switch {
	case err != nil:
		return r.wait(ctx, m, op, requestFailed(err.Error()))
	case pending.message == "":
		return r.leaveService(ctx, m, op)
	case !r.stepLasts(op, drainTime):
		return r.show(ctx, m, op, pending.message)
	}
	stop := "unapprove machine " + m.Name
	if op.Type == v1alpha1.OperationUpgrade {
		stop = "upgrade pause cluster " + r.cluster.Name
	}
	message := fmt.Sprintf("%s. %s. To end the drain: %s", pending.message, pending.advice, r.command(stop))
	return r.wait(ctx, m, op, newBlocker(v1alpha1.ReasonWaitingForDrain, nil, message))
}

// suspension returns why a drain is undone and waits again, or nil.
func (r run) suspension(m *member, op *v1alpha1.MachineOperation) *v1alpha1.Blocker {
	// The last leader may have ended between its claim and the check.
	if slices.ContainsFunc(r.members, func(other *member) bool { return m.competesWith(other.TalosMachine) }) {
		return new(waitsForLock())
	}
	lasts := op.StepStartedAt == nil || r.Clock.Since(op.StepStartedAt.Time) >= drainTime
	if blocker := r.cluster.UpgradeBlocker(r.Clock.Now()); blocker != nil && op.Type == v1alpha1.OperationUpgrade {
		if lasts || blocker.Reason == v1alpha1.ReasonUpgradePaused {
			return blocker
		}
	}
	if lasts && !op.Removes() {
		// Another machine may need the lock for its repair.
		return r.healthBlocker(m, op.Type)
	}
	return nil
}

// empty does the next part of a drain. Units move first. Those that cannot move are held last, so that the process stops only when nothing
// else delays the reboot.
func (r run) empty(ctx context.Context, m *member, op *v1alpha1.MachineOperation, usage evacuation.Usage) (remainder, error) {
	if err := r.cordon(ctx, m); err != nil {
		return remainder{}, err
	}
	var moving remainder
	movable, pinned := splitUnits(usage)
	if len(movable) > 0 {
		moving = remainder{"Units move to other nodes: " + nameUnits(movable), "Check these Units, or bring them to rest"}
		// A shared probe may move only after a Unit that needs it is held.
		if len(pinned) == 0 || !r.stepLasts(op, moveTime) {
			return moving, nil
		}
	}
	keep := slices.Clone(usage.Pods)
	if r.hasOnlyServer(m) {
		// Without the server, no program would reboot the machine.
		for i := range r.servers {
			keep = append(keep, work.Key(&r.servers[i]))
		}
	}
	pods, err := r.evict(ctx, m, op.StepStartedAt, keep)
	if err != nil || len(pods) > 0 {
		return remainder{"pods leave the Node: " + shortlist.Join(pods, maxNamed), "Delete these pods, or change their budgets"}, err
	}
	unsafe := slices.DeleteFunc(pinned, func(unit evacuation.Unit) bool { return unit.Safe })
	if len(unsafe) == 0 {
		return moving, nil
	}
	holding := remainder{"Units get their hold values: " + nameUnits(unsafe), "Check their devices, or bring them to rest"}
	return holding, r.hold(ctx, m, op, unsafe)
}

func nameUnits(units []evacuation.Unit) string {
	var names []string
	for _, unit := range units {
		names = append(names, unit.String())
	}
	return shortlist.Join(names, maxNamed)
}

// hold holds Units that cannot move. The operation has no blocker, so its consent covers them.
func (r run) hold(ctx context.Context, m *member, op *v1alpha1.MachineOperation, units []evacuation.Unit) error {
	if current, err := r.isCurrent(ctx, m); !current {
		return err
	}
	reason := fmt.Sprintf("node %s reboots, with the consent of %s", m.hostNode, op.Consent.User)
	var failures []error
	for _, unit := range units {
		failures = append(failures, r.Plant.Hold(ctx, unit.NamespacedName, reason))
	}
	return errors.Join(failures...)
}

// leaveService begins the step that stops a drained machine.
func (r run) leaveService(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	current, err := r.isCurrent(ctx, m)
	if !current {
		return err
	}
	if r.hasOnlyServer(m) {
		// The server's pod must find its Node after the reboot. The label still keeps runtimes and probes away.
		if err := r.mark(ctx, m, markOnly); err != nil {
			return err
		}
	}
	r.handOverLeadership(ctx, m)
	if op.Type == v1alpha1.OperationReboot {
		return r.step(ctx, m, op, v1alpha1.StepRebooting, rebooting)
	}
	if op.BootID, err = r.bootID(ctx, m); err != nil {
		return r.wait(ctx, m, m.Status.Operation.DeepCopy(), requestFailed(err.Error()))
	}
	if op.Type == v1alpha1.OperationUpgrade {
		return r.rebootForUpgrade(ctx, m, op)
	}
	return r.step(ctx, m, op, v1alpha1.StepRemoving, removing)
}
