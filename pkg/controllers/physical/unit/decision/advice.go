package decision

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// status.advice shows the operator the next steps towards a running Unit, and a fallback for the case that they are impossible.
// This file chooses the rule that gives the advice. The rules are in the files advice_*.go.

// adviceRule returns the steps and the fallback for one situation, or nil if the Unit is in another.
type adviceRule func(advisor) *v1alpha1.UnitAdvice

// adviceRules returns the rules for a Unit. The first one that applies decides. testdata/scenarios/advice.txt shows each of them.
func (a advisor) adviceRules() []adviceRule {
	// Equipment that has not stopped comes first.
	stopRules := []adviceRule{
		advisor.awaitRuntime,
		advisor.stopIdleEquipment,
		advisor.restoreFeedback,
		advisor.clearStop,
		advisor.repeatStop,
		advisor.awaitSafeState,
		advisor.endRefusal,
	}
	switch {
	case a.manual() != nil:
		// The operator is moving the equipment manually in a manual run.
		return []adviceRule{advisor.clearTolerated, advisor.endManualRun}
	case a.command == "" && a.stopOverdue():
		return stopRules
	case a.command == "":
		// The Unit runs or is changing its state, and needs nothing from the operator.
		return nil
	}
	return append(stopRules,
		advisor.skipResetSequence,
		advisor.repairDevice,
		advisor.finishByHand,
		advisor.clearTripByReset,
		advisor.endFailedRun,
		advisor.clearByHand,
		advisor.repairSensor,
		advisor.clearInterlock,
		advisor.returnToService,
		advisor.clearCompletion,
		advisor.writeSetpoint,
		advisor.removeOtherBlocker,
		advisor.reviewFailedRestart,
		advisor.proceed,
	)
}

// advisor has the input of the rules. The rules do not change the status.
type advisor struct {
	*statusBuilder
	// command is the next command towards a running Unit: START, RESTART or RESET, or "" if the state allows none of them. Its automatic
	// form executes the Unit's sequence, and its manual form does not.
	command v1alpha1.UnitCommandName
	// blocked has the blockers of the automatic form.
	blocked []v1alpha1.UnitBlocker
	// available has the commands that the server would accept now.
	available []v1alpha1.AvailableCommand
}

// advise returns the blockers of the next command, and the advice.
func (b *statusBuilder) advise() ([]v1alpha1.UnitBlocker, *v1alpha1.UnitAdvice) {
	a := advisor{statusBuilder: b, command: NextCommand(b.state())}
	if a.command != "" {
		a.blocked = b.predictedBlockers(a.command, automaticForm)
		a.offer(a.command, automaticForm, a.blocked)
		a.offer(a.command, manualForm, b.predictedBlockers(a.command, manualForm))
	}
	// A state that allows RESET also allows a manual START.
	if a.command == v1alpha1.CommandReset {
		a.offer(v1alpha1.CommandStart, manualForm, b.predictedBlockers(v1alpha1.CommandStart, manualForm))
	}
	// Give no advice to a Unit that is not meant to start: it only monitors its equipment, or is being deleted.
	monitoring := b.MonitorOnly && b.state() == isa88.Idle
	if monitoring || b.Unit.DeletionTimestamp != nil {
		return a.blocked, nil
	}
	for _, rule := range a.adviceRules() {
		if advice := rule(a); advice != nil {
			advice.Commands = a.available
			advice.Steps = a.withReturnToService(advice.Steps)
			// These steps come before the rule's own: reminders to end bypasses, and the request to make the equipment safe locally.
			advice.Steps = append(a.checkOfBypasses(), advice.Steps...)
			finishMessages(advice)
			if a.stopOverdue() {
				advice.Steps = slices.Insert(advice.Steps, 0, a.makeSafeLocally(advice.Steps))
			}
			return a.blocked, advice
		}
	}
	return a.blocked, nil
}

// offer adds a command to the available commands if it has no blockers, or if an override would ignore them all.
func (a *advisor) offer(command v1alpha1.UnitCommandName, manual bool, blockers []v1alpha1.UnitBlocker) {
	alwaysRefuses := func(blocker v1alpha1.UnitBlocker) bool { return !blocker.Overridable }
	if !slices.ContainsFunc(blockers, alwaysRefuses) {
		a.available = append(a.available, v1alpha1.AvailableCommand{Command: command, Manual: manual, Override: len(blockers) > 0})
	}
}

// acceptsManual reports whether the manual form of a command has no blocker.
func (a advisor) acceptsManual(command v1alpha1.UnitCommandName) bool {
	return slices.Contains(a.available, v1alpha1.AvailableCommand{Command: command, Manual: true})
}

// findBlocker returns the first blocker with one of the reasons, or nil.
func findBlocker(blockers []v1alpha1.UnitBlocker, reasons ...string) *v1alpha1.UnitBlocker {
	if i := slices.IndexFunc(blockers, func(b v1alpha1.UnitBlocker) bool { return slices.Contains(reasons, b.Reason) }); i >= 0 {
		return &blockers[i]
	}
	return nil
}

func (a advisor) blockedBy(reason string) bool { return findBlocker(a.blocked, reason) != nil }

// stopOverdue reports whether the equipment has failed to stop in time. That is the case if a failed stop waits for CLEAR (is latched), or
// if the stop is unfinished and the condition SafeState has become False.
func (a advisor) stopOverdue() bool {
	if a.status.FailedStop.Latched() {
		return true
	}
	return meta.IsStatusConditionFalse(a.status.Conditions, v1alpha1.ConditionSafeState) && a.stopUnfinished()
}

// stopUnfinished reports whether the state requires stopped equipment, but the equipment does not show its safe state now.
func (a advisor) stopUnfinished() bool {
	return isa88.Holds(a.state()) && len(a.safeStateBlockers()) > 0
}

// lastStartsOrResets returns the last two executed commands among START, RESTART and RESET. A record is empty if the status lacks it.
func (a advisor) lastStartsOrResets() (last, previous v1alpha1.UnitCommandRecord) {
	if a.status.LastCommand == nil {
		return last, previous
	}
	all := append([]v1alpha1.UnitCommandRecord{*a.status.LastCommand}, a.status.RecentCommands...)
	newestFirst := slices.DeleteFunc(all, func(c v1alpha1.UnitCommandRecord) bool {
		startsOrResets := beginsRun(c.Command) || c.Command == v1alpha1.CommandReset
		return !startsOrResets || c.Outcome != v1alpha1.CommandDone
	})
	if len(newestFirst) > 0 {
		last = newestFirst[0]
	}
	if len(newestFirst) > 1 {
		previous = newestFirst[1]
	}
	return last, previous
}
