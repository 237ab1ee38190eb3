package alarm

import (
	"cmp"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// alarmCondition follows one fault across evaluations. It measures the delays that keep short glitches, and the aftermath of a repair, away
// from the operator.
//
// Lifecycle:
//   - An evaluation finds the fault, which sets foundAt.
//   - After finding.wait, the fault is more than a glitch: waitOver becomes true.
//   - While the Alarm of a cause suppresses the fault, each evaluation moves suppressedAt forward.
//   - due becomes true when waitOver is true and the last suppression, if any, is settleDelay ago. The condition then gets its own Alarm.
//   - handled becomes true as soon as a stored Alarm shows the fault, whether its own Alarm or the Alarm of the cause.
//   - When the fault ends, the condition is deleted. If the operator should have seen it and has not, the condition stays until it is
//     handled.
type alarmCondition struct {
	finding
	source v1alpha1.AlarmSpec
	// stored is the Alarm of the source, or nil.
	stored *v1alpha1.Alarm
	// foundAt is the time of the first evaluation with the occurrence.
	foundAt time.Time
	// waitOver is true once the fault has lasted for finding.wait.
	waitOver bool
	// suppressedBy is the source whose Alarm lists this condition as a consequence, or the zero value. markHandled sets it after an
	// evaluation. The next evaluation converts it to suppressedAt and clears it, so it is set again only if the suppression continues.
	suppressedBy v1alpha1.AlarmSpec
	// suppressedAt is the last time at which the condition was suppressed.
	suppressedAt time.Time
	// due is true if all delays have passed, so that the condition needs an Alarm unless it is suppressed.
	due bool
	// handled is true once the operator can see the occurrence: in its own Alarm, or as a consequence in the Alarm of its cause.
	handled bool
	// announced is true once the Kubernetes Event for the occurrence has been sent.
	announced bool
}

// alarmConditions are the alarm conditions of a namespace.
type alarmConditions map[v1alpha1.AlarmSpec]*alarmCondition

func (cond *alarmCondition) beganAt() time.Time { return cmp.Or(cond.since, cond.foundAt) }

// hasActiveAlarm reports whether the source has an active Alarm.
func (cond *alarmCondition) hasActiveAlarm() bool { return cond.stored != nil && cond.stored.Active() }

// shelved reports whether an operator has shelved the Alarm of the source.
func (cond *alarmCondition) shelved() bool {
	return cond.stored != nil && cond.stored.Status.Shelf != nil
}

// add gives the condition of a source its newest finding. A new occurrence gets a new condition, so that its delays begin again.
func (all alarmConditions) add(source v1alpha1.AlarmSpec, f finding, now time.Time) {
	if cond := all[source]; cond == nil || f.isNewOccurrence(cond.id, cond.since) {
		all[source] = &alarmCondition{source: source, foundAt: now, waitOver: f.wait == 0}
	}
	all[source].finding = f
}

// update begins, continues and deletes conditions according to an evaluation, and then advances their delays. startedAt is when the
// controller started.
func (all alarmConditions) update(e *evaluation, stored map[v1alpha1.AlarmSpec]*v1alpha1.Alarm, startedAt time.Time) {
	undetermined := func(source v1alpha1.AlarmSpec) bool {
		return e.isUndetermined(source) || e.awaitsReports(source, startedAt)
	}
	for source, f := range e.findings {
		all.add(source, f, e.now)
	}
	all.resumeStored(stored, undetermined, e.now)
	// Link each condition to its Alarm, and end the conditions whose fault this evaluation has not found.
	for source, cond := range all {
		cond.stored = stored[source]
		if _, found := e.findings[source]; found {
			continue
		}
		if cond.waitOver && undetermined(source) {
			continue // missing information must not end an alarm
		}
		all.deleteOrMarkEnded(cond, e.now)
	}
	for _, cond := range all {
		all.recordSuppression(cond, e.now)
		cond.setDue(e, startedAt)
	}
}

// deleteOrMarkEnded deletes the condition of a fault that has ended. But if the operator should have seen the fault and has not, the
// condition is only marked as ended, so that its Alarm is still written.
func (all alarmConditions) deleteOrMarkEnded(cond *alarmCondition, now time.Time) {
	deservesAlarm := cond.waitOver && !cond.symptomOnly
	if deservesAlarm && !cond.handled {
		cond.until = cmp.Or(cond.until, now)
		return
	}
	delete(all, cond.source)
}

// resumeStored rebuilds conditions from the active Alarms whose sources the rules cannot evaluate yet. Conditions exist only in memory, and
// an Alarm without a condition is ended. So a new leader would otherwise end these Alarms, and raise them again a moment later.
func (all alarmConditions) resumeStored(
	stored map[v1alpha1.AlarmSpec]*v1alpha1.Alarm, undetermined func(v1alpha1.AlarmSpec) bool, now time.Time,
) {
	resume := func(source v1alpha1.AlarmSpec, f finding) {
		if all[source] == nil && undetermined(source) {
			all.add(source, f, now)
		}
	}
	for source, alarm := range stored {
		if !alarm.Active() {
			continue
		}
		resume(source, storedFinding(&alarm.Status))
		for _, c := range alarm.Status.Consequences {
			// Also resume suppressed devices. Otherwise the Units that they hold would get their own Alarms until the devices report
			// again.
			hasAlarm := stored[c.Source] != nil && stored[c.Source].Active()
			if c.Source.Kind == isa18.KindIOModule && !hasAlarm {
				causes := []v1alpha1.AlarmSpec{source}
				resume(c.Source, finding{priority: c.Priority, summary: c.Summary, causes: causes, symptomOnly: true})
			}
		}
	}
}

// recordSuppression sets suppressedAt if an Alarm has suppressed the condition since the last evaluation.
func (all alarmConditions) recordSuppression(cond *alarmCondition, now time.Time) {
	if cond.suppressedBy.Kind == "" {
		return
	}
	cond.suppressedAt = now
	if cause := all[cond.suppressedBy]; cause != nil && cause.shelved() {
		// The operator no longer sees the cause, so the consequence appears without a delay.
		cond.suppressedAt = time.Time{}
	}
	cond.suppressedBy = v1alpha1.AlarmSpec{}
}

// setDue sets waitOver and due, and asks for another evaluation when the next delay ends. There are two delays:
//   - The wait filters out glitches. It begins when the fault is found, and its end sets waitOver.
//   - The recovery delay begins with the last suppression. It keeps a repair from raising alarms: when a device returns, its tags need a
//     moment to get values again.
func (cond *alarmCondition) setDue(e *evaluation, startedAt time.Time) {
	if cond.ended() || cond.hasActiveAlarm() {
		// There is nothing to wait for: the fault cannot last any longer, or the operator already sees it.
		cond.waitOver = true
		cond.due = true
		return
	}
	waitEndsAt := cond.foundAt.Add(cond.wait)
	// If the condition was never suppressed, suppressedAt is zero, so recoveryEndsAt is long past.
	recoveryEndsAt := cond.suppressedAt.Add(settleDelay)
	// An unresponsive node or pod gets the time for a whole start, both after the start of the controller and after the end of its cause.
	if cond.mayBeStarting {
		waitEndsAt = times.Later(waitEndsAt, startedAt.Add(startGrace))
		recoveryEndsAt = cond.suppressedAt.Add(startGrace)
	}
	cond.waitOver = !e.now.Before(waitEndsAt)
	cond.due = cond.waitOver && !e.now.Before(recoveryEndsAt)
	switch {
	case !cond.waitOver:
		e.recheckIn(waitEndsAt.Sub(e.now))
	case !cond.due:
		e.recheckIn(recoveryEndsAt.Sub(e.now))
	}
}

// awaitsReports reports whether the controller has started too recently to conclude that the fault of a source has ended. Some faults
// are in no stored status, so a new leader learns of them only when a runtime or a periodic check reports them again.
func (e *evaluation) awaitsReports(source v1alpha1.AlarmSpec, startedAt time.Time) bool {
	var gracePeriod time.Duration // stays 0 for the kinds whose stored status shows the fault
	switch source.Kind {
	case isa18.KindIOModule:
		// The failure of a device may be known only to a runtime, to which this server must connect first.
		gracePeriod = settleDelay
	case isa18.KindServer, isa18.KindNamespace:
		// These alarms come from periodic checks, which need time for their first result.
		gracePeriod = startGrace / 2
	}
	left := startedAt.Sub(e.now) + gracePeriod
	if left > 0 {
		e.recheckIn(left)
	}
	return left > 0
}

// storedFinding returns a finding with the content of a stored Alarm, so that the Alarm stays active.
func storedFinding(status *v1alpha1.AlarmStatus) finding {
	return finding{
		priority: status.Priority, summary: status.Summary, instruction: status.Instruction, details: status.Details,
		since: timeOf(status.RaisedAt), fromStore: true,
	}
}
