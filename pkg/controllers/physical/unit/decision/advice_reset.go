package decision

import (
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// These rules of status.advice decide whether the next run needs the reset sequence, which may clear a counter or the fault of a drive.
// Only RESET executes that sequence, so the rules advise a new run: STOP, RESET and START.

// skipResetSequence advises a manual RESET, which executes no steps. It applies if the reset sequence has failed, or if the Unit was
// stopped from Idle and has nothing to reset.
func (a advisor) skipResetSequence() *v1alpha1.UnitAdvice {
	manualReset := manualStep(v1alpha1.CommandReset)
	stoppedFromIdle := a.heldIn(v1alpha1.UnitIdle)
	switch {
	case !plantconfig.HasSteps(a.Unit, isa88.Resetting):
		return nil
	case a.state() != isa88.Held && !a.acceptsManual(v1alpha1.CommandReset):
		// Do not advise a command that would be refused. In Held that is not known yet, because STOP must come first.
		return nil
	case a.resetFailed():
		return a.newRun(manualReset, checkStep(string(v1alpha1.SequenceReset), "Find out why RESET has failed, and do its work manually."))
	case len(a.blockingInterlocks()) > 0:
		return nil // an interlock would refuse the START that follows, so it needs advice first
	case stoppedFromIdle && !a.needsResetSequence():
		return a.newRun(manualReset)
	default:
		return nil
	}
}

// resetFailed reports whether the Unit was held during RESET, and another RESET would probably fail too. One failure of the sequence
// itself is enough. An interlock or an output may hold the Unit by chance, as with an open door, so these causes count only after two
// RESETs in a row.
func (a advisor) resetFailed() bool {
	if !a.heldInReset() {
		return false
	}
	switch a.nonDeviceCause().Cause {
	case v1alpha1.HoldCauseSequence:
		return true
	case v1alpha1.HoldCauseInterlock, v1alpha1.HoldCauseOutput:
		// The last command was the RESET that is held now. Look for an attempt before it.
		_, previous := a.lastStartsOrResets()
		return previous.Command == v1alpha1.CommandReset
	default:
		return false
	}
}

// needsResetSequence reports whether the last readings (the outlook) show something that the reset sequence must clear before START.
func (a advisor) needsResetSequence() bool {
	return a.outlook().AlreadyComplete || a.interlockToReset(a.outlook().TrueInterlocks) != nil
}

// interlockToReset returns the first of the named interlocks that only the reset sequence clears (needsReset) and that is not bypassed. It
// returns nil if there is none.
func (a advisor) interlockToReset(names []string) *v1alpha1.Interlock {
	for _, name := range names {
		if a.inEffect(name) && a.interlock(name).NeedsReset {
			return a.interlock(name)
		}
	}
	return nil
}

// clearTripByReset advises a new run if an interlock is true that only the reset sequence clears, because START or RESTART would fail. If
// the runtime has not read such an interlock yet, the advice is to wait.
func (a advisor) clearTripByReset() *v1alpha1.UnitAdvice {
	if a.command == v1alpha1.CommandReset {
		return nil // RESET comes next anyway
	}
	if interlock := a.interlockToReset(a.outlook().TrueInterlocks); interlock != nil {
		advice := a.newRun(a.resetStep(), checkStep(interlock.Name, a.instructionOf(interlock)))
		advice.Fallback = a.bypassFallback(interlock.Name)
		return advice
	}
	if unread := a.interlockToReset(a.outlook().UnreadInterlocks); unread != nil && len(a.blocked) == 0 {
		return adviseWait("Wait for the next reading of " + unread.Tag + ".")
	}
	return nil
}

// clearCompletion applies if START is refused because the condition that ends a run (completeWhen) is met, such as a full counter.
// It advises a new run, because the reset sequence usually clears that condition. If that sequence lacks a good value or does not exist, it
// advises a repair.
func (a advisor) clearCompletion() *v1alpha1.UnitAdvice {
	switch badQuality := a.badTagOfSteps(v1alpha1.SequenceReset); {
	case !a.blockedBy(v1alpha1.ReasonAlreadyComplete):
		return nil
	case badQuality != "":
		return a.adviseOnSensor(badQuality, a.manualFallback())
	case !plantconfig.HasSteps(a.Unit, isa88.Resetting):
		return adviseRepair(v1alpha1.ObjectCompleteWhen, a.startRequirement()+" Correct that at the equipment.", a.manualFallback())
	}
	check := checkStep(v1alpha1.ObjectCompleteWhen, a.startRequirement()+" Check that this is so after RESET.")
	advice := a.newRun(a.resetStep(), check)
	advice.Fallback = a.manualFallback()
	return advice
}

// startRequirement returns a sentence with what START requires of the tag of completeWhen.
func (a advisor) startRequirement() string {
	switch when := a.Unit.Spec.CompleteWhen; {
	case when == nil:
		// The runtime's report is older than the spec.
		return "Before START, the condition that ends a run must be false."
	case when.Counter != "":
		return "Before START, the counter " + when.Tag + " must be near 0."
	case len(when.And) > 0:
		return "Before START, this must no longer be true: " + when.Describe() + "."
	default:
		return "Before START, " + when.Tag + " must no longer be " + when.Comparison() + "."
	}
}
