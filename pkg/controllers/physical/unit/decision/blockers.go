package decision

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// This file finds the blockers of START, RESTART and RESET. A command with override ignores those that are overridable.
// The same code checks a pending command and fills status.blockers, so the status predicts the outcome of a command.

// These constants name the values of the parameter "manual bool", as in predictedBlockers. The manual form of a command executes no
// sequence.
const (
	automaticForm = false
	manualForm    = true
)

// NextCommand returns START, RESTART or RESET if the state allows it, and otherwise "".
func NextCommand(state isa88.State) v1alpha1.UnitCommandName {
	for _, command := range []isa88.Command{isa88.Start, isa88.Restart, isa88.Reset} {
		if _, allowed := isa88.Next(state, command); allowed {
			return v1alpha1.UnitCommandName(command)
		}
	}
	return ""
}

// blockers returns the problems that refuse START, RESTART or RESET, with the overridable problems last. fromReadings has the blockers that
// come from readings of the equipment. The caller supplies them, because a real command uses fresh readings, and a prediction uses the last
// known readings.
func (b *statusBuilder) blockers(c *v1alpha1.UnitCommandRecord, fromReadings []v1alpha1.UnitBlocker) []v1alpha1.UnitBlocker {
	all := b.failedStopBlockers()
	// RESET and a manual START can leave a state in which the runtime keeps the equipment stopped, so they need the safe state. A latched
	// failed stop already has its own blocker for that.
	endsStop := c.Command != v1alpha1.CommandRestart && isa88.Holds(b.state())
	switch {
	case c.Command == v1alpha1.CommandRestart && c.ManualFor == nil:
		// An automatic RESTART needs a run that it can continue.
		all = append(all, b.runBlockers()...)
	case endsStop && !b.status.FailedStop.Latched():
		all = append(all, b.safeStateBlockers()...)
	}
	if SetsInMotion(b.Unit, c) {
		devices := append(b.serviceBlockers(c), b.moduleBlockersOf(c)...)
		// b.Outages has the blockers for operations of machines.
		all = slices.Concat(all, b.unitBlockers(), b.Outages, devices, b.runtimeBlockers(), b.configBlockers(), fromReadings)
	}
	if c.Command != v1alpha1.CommandStart || c.ManualFor != nil {
		// Operators must be able to finish a run, and to empty the equipment, before an engineer corrects the manifests.
		all = slices.DeleteFunc(all, func(blocker v1alpha1.UnitBlocker) bool { return blocker.Reason == v1alpha1.ReasonLogicUnsafe })
	}
	return overridableLast(all)
}

// overridableLast moves the overridable blockers to the end. If they are too many for an override, it adds a blocker that reports this.
func overridableLast(all []v1alpha1.UnitBlocker) []v1alpha1.UnitBlocker {
	var notOverridable, overridable []v1alpha1.UnitBlocker
	for _, blocker := range all {
		if blocker.Overridable {
			overridable = append(overridable, blocker)
		} else {
			notOverridable = append(notOverridable, blocker)
		}
	}
	if len(overridable) > maxOverridden {
		notOverridable = append(notOverridable, v1alpha1.UnitBlocker{
			Reason:  v1alpha1.ReasonTooManyBlockers,
			Message: fmt.Sprintf("an override can ignore up to %d problems, but the Unit has %d", maxOverridden, len(overridable)),
		})
	}
	return append(notOverridable, overridable...)
}

// commandBlockers returns the blockers of the pending command, according to the newest readings.
func (b *statusBuilder) commandBlockers(c *v1alpha1.UnitCommandRecord) []v1alpha1.UnitBlocker {
	return b.blockers(c, append(b.blockersFromReadings(c), b.unconfirmedModules()...))
}

// blockersFromReadings returns the blockers of the pending command that come from readings of the equipment.
func (b *statusBuilder) blockersFromReadings(c *v1alpha1.UnitCommandRecord) []v1alpha1.UnitBlocker {
	trips := b.tripped()
	if c.ManualFor != nil {
		trips = b.withoutExcused(trips, b.toleratedBy(c))
	}
	byTrips := b.interlockBlockers(trips)
	// Prefer the permissive, because it has fresh readings. It is not needed if a trip already refuses the command.
	if permissive := b.permissive(); permissive != nil && len(byTrips) == 0 {
		return reportedBlockers(permissive.Blockers)
	}
	// If an automatic command asks for no permissive, use the last readings instead.
	if permissiveRequestOf(b.Unit) == nil && c.ManualFor == nil {
		return append(byTrips, b.unexpectedValueBlockers()...)
	}
	return byTrips
}

// predictedBlockers returns the blockers that a command would get now, according to the last readings.
func (b *statusBuilder) predictedBlockers(command v1alpha1.UnitCommandName, manual bool) []v1alpha1.UnitBlocker {
	c := &v1alpha1.UnitCommandRecord{Command: command, Manual: manual}
	if manual && beginsRun(command) {
		c.ManualFor = &metav1.Duration{Duration: v1alpha1.DefaultManualFor}
	}
	// Take the trips from the status, where their messages are stable. In the runtime's report, a message can change with each reading, and
	// each change would cause a write. But the status keeps a trip for a moment after its end, so leave out the trips that the runtime no
	// longer reports.
	current := b.tripped()
	trips := slices.DeleteFunc(slices.Clone(b.status.Interlocks), func(trip v1alpha1.TrippedInterlock) bool {
		excused := manual && b.excusedInManual(trip.Name)
		return excused || indexOfTrip(current, trip.Name) < 0
	})
	fromReadings := b.interlockBlockers(trips)
	if beginsRun(command) {
		fromReadings = append(fromReadings, b.expectedPermissive(manual)...)
	}
	if !manual {
		fromReadings = append(fromReadings, b.unexpectedValueBlockers()...)
	}
	return b.blockers(c, fromReadings)
}

// excusedInManual reports whether a manual run can begin despite the trip of an interlock, according to the last readings.
func (b *statusBuilder) excusedInManual(name string) bool {
	interlock := b.interlock(name)
	return plantconfig.ExcusedInManual(interlock, b.badTagOfInterlock(interlock) != "")
}

// setBlockers sets status.blockers and status.advice. Call it last, because both depend on the rest of the new status.
func (b *statusBuilder) setBlockers() {
	// Keep the stored blockers while an IOModule or the first report of the runtime is missing, and while a stop command must be stored
	// quickly. After a state change they cannot stay, because they belong to a command of the previous state.
	incomplete := b.moduleNotCached || b.keepsUntilReported(v1alpha1.ConditionRuntimeReady)
	deferred := incomplete || b.stopPending()
	if deferred && !b.stateChanged {
		return // a later decision updates the blockers
	}
	blockers, advice := b.advise()
	listed, count := storableBlockers(blockers)
	sameBlockers := count == b.status.BlockerCount && slices.Equal(listed, b.status.Blockers)
	if sameBlockers && equality.Semantic.DeepEqual(advice, b.status.Advice) {
		return
	}
	// If nothing else in the status changes, delay the write by BlockersPausedFor.
	if b.BlockersPausedFor > 0 && equality.Semantic.DeepEqual(b.status, b.Unit.Status) {
		b.recheckIn(b.BlockersPausedFor)
		return
	}
	b.status.Blockers = listed
	b.status.BlockerCount = count
	b.status.Advice = advice
}

// storableBlockers returns the first MaxBlockers blockers, and the total number. It limits the characters and the length of their strings,
// because parts of them come from the runtime, which may be compromised.
func storableBlockers(all []v1alpha1.UnitBlocker) (listed []v1alpha1.UnitBlocker, count int32) {
	for _, blocker := range all[:min(len(all), v1alpha1.MaxBlockers)] {
		blocker.Object = notice.Printable(blocker.Object, maxReportedText)
		blocker.Message = notice.Bounded(notice.Printable(blocker.Message, notice.Max))
		listed = append(listed, blocker)
	}
	return listed, int32(len(all))
}

// describeBlockers joins the messages of the first blockers.
func describeBlockers(blockers []v1alpha1.UnitBlocker) string {
	messages := xslices.Map(blockers, func(blocker v1alpha1.UnitBlocker) string { return blocker.Message })
	return notice.Printable(joinSome(messages), notice.Max)
}

// safeStateBlockers returns a blocker unless the equipment has reached its safe state. RESET and a manual START must wait for that,
// because afterwards the runtime no longer tries to stop the equipment.
func (b *statusBuilder) safeStateBlockers() []v1alpha1.UnitBlocker {
	// AtGoal means that the equipment has stopped, apart from parts that the Unit ignores, such as a device that is out of service. The
	// hold plan is empty if the Unit has no safe values and no logic.
	hasCurrentReport := b.Runtime.InContact && b.reportsOnStop()
	atGoal := hasCurrentReport && b.Runtime.Reported.AtGoal()
	nothingToStop := b.HoldPlan == ""
	if atGoal || nothingToStop {
		return nil
	}
	status, _, message := b.safeState()
	blocker := v1alpha1.UnitBlocker{
		Reason: v1alpha1.ReasonSafeStateUnknown, Overridable: true, Message: texts.ShortenBytes(message, notice.Max/2),
	}
	if status == metav1.ConditionFalse {
		blocker.Reason = v1alpha1.ReasonNotSafe
	}
	return []v1alpha1.UnitBlocker{blocker}
}

// unitBlockers returns the blockers in the state of the Unit itself. No override ignores them.
func (b *statusBuilder) unitBlockers() []v1alpha1.UnitBlocker {
	var all []v1alpha1.UnitBlocker
	add := func(reason, message string) {
		all = append(all, v1alpha1.UnitBlocker{Reason: reason, Message: message})
	}
	if b.Unsupervised != "" {
		// Refuse the command, because the server sends no desired state for a running Unit that it cannot supervise.
		add(v1alpha1.ConditionReconcileFailed, b.Unsupervised)
	}
	if b.Unit.DeletionTimestamp != nil {
		add(v1alpha1.ReasonUnitDeleted, "the Unit is being deleted")
	}
	if localDecision := b.Runtime.localDecision(b.Unit); localDecision != nil {
		messages := xslices.Map(localDecisionCauses(localDecision), func(c v1alpha1.UnitHoldCause) string { return c.Message })
		cause := cmp.Or(joinSome(messages), "the runtime has completed the run")
		add(v1alpha1.ReasonRuntimeHolds, cause)
	}
	return all
}

// runtimeBlockers returns the blockers that concern the Unit's runtime.
func (b *statusBuilder) runtimeBlockers() []v1alpha1.UnitBlocker {
	var all []v1alpha1.UnitBlocker
	reason, message := b.Runtime.problem(b.Unit)
	if reason == "" {
		reason, message = b.planProblem()
	}
	if reason != "" {
		// Allow an override only for a Unit without conditions and sequences, because these need a runtime with the current configuration.
		withoutLogic := !plantconfig.LogicOf(&b.Unit.Spec).HasConditions() && b.Unit.Spec.Sequences == nil
		all = append(all, v1alpha1.UnitBlocker{Reason: reason, Object: b.Runtime.pod, Overridable: withoutLogic, Message: message})
	}
	if b.Runtime.reportsOn(b.Unit) {
		for _, write := range b.Runtime.Reported.OutOfRange {
			all = append(all, outOfRangeBlocker(write))
		}
	}
	return all
}

// outOfRangeBlocker returns the blocker for a safe value or step that is outside the range of its device.
func outOfRangeBlocker(write runtimeapi.HoldWrite) v1alpha1.UnitBlocker {
	subject := "safe value of"
	if write.Reason == runtimeapi.ReasonStepOutOfRange {
		subject = "a step for"
	}
	tag := write.ControlModule + "/" + write.Name
	return v1alpha1.UnitBlocker{
		Reason: v1alpha1.ReasonTagInvalid, Object: tag, Overridable: true,
		Message: fmt.Sprintf("%s %s: %s", subject, tag, write.Message),
	}
}

// interlockBlockers returns a blocker for each trip of an interlock that is in effect.
func (b *statusBuilder) interlockBlockers(trips []v1alpha1.TrippedInterlock) []v1alpha1.UnitBlocker {
	var all []v1alpha1.UnitBlocker
	for _, trip := range trips {
		if !b.inEffect(trip.Name) {
			continue
		}
		message := "interlock " + trip.Name + " is tripped: " + trip.Message
		if trip.BadQualityTag != "" {
			message = causeOfTrip(trip).Message
		}
		all = append(all, v1alpha1.UnitBlocker{Reason: v1alpha1.ReasonInterlockTripped, Object: trip.Name, Message: message})
	}
	return all
}

// unexpectedValueBlockers returns the blockers of an automatic START or RESTART for wrong values in the runtime's last readings: a Setpoint
// that has lost its value, an Output with an unexpected value, or a completeWhen that is already true.
func (b *statusBuilder) unexpectedValueBlockers() []v1alpha1.UnitBlocker {
	if !beginsRun(NextCommand(b.state())) || !b.runtimeReports() {
		return nil
	}
	return reportedBlockers(b.Runtime.Reported.Blockers)
}

// reportedBlockers returns a safe copy of the blockers that a runtime has reported. The runtime may be compromised, so none of them is
// overridable, and an unknown reason is replaced by a general reason.
func reportedBlockers(reported []v1alpha1.UnitBlocker) []v1alpha1.UnitBlocker {
	all := slices.Clone(reported)
	for i := range all {
		blocker := &all[i]
		blocker.Overridable = false
		known := []string{
			v1alpha1.ReasonValueLost,
			v1alpha1.ReasonOutputDiffers,
			v1alpha1.ReasonAlreadyComplete,
			v1alpha1.ReasonLogicUnsafe,
		}
		if !slices.Contains(known, blocker.Reason) {
			blocker.Reason = v1alpha1.ReasonPermissiveNotMet
		}
	}
	return all
}
