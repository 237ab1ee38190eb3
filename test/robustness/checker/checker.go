// Package checker checks the promises about outputs, alarms and the journal in a history. It uses the API's types, and no logic from
// the product.
//
// It replays the history in small steps. At each step, every rule names what is wrong at that moment, and how long that may last.
// Afterwards an audit compares the journal with the records of the devices.
package checker

import (
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// step is the time between two moments.
const step = 100 * time.Millisecond

// Violation is a broken promise.
type Violation struct {
	At time.Time
	// Rule is PROMISE/NAME.
	Rule    string
	Message string
}

func (v Violation) String() string { return v.Rule + ": " + v.Message }

// suspect reports a problem that breaks a promise if it lasts for the bound. Its text must stay the same while it lasts.
type suspect func(bound time.Duration, format string, args ...any)

type rule struct {
	name  string
	check func(*moment, suspect)
}

// commonRules returns the rules for all plants.
func commonRules() []rule {
	return []rule{
		{"True/latched", eachUnit(latchesLastUntilClear)},
		{"True/wrote", eachUnit(claimedWritesWereAccepted)},
		{"Complete/obeyed", eachUnit(stopCommandsAreObeyed)},
		{"Complete/runtime", eachUnit(unitsGetRuntimes)},
		{"Complete/alarmed", eachUnit(unsafeUnitsHaveAlarms)},
		{"Complete/published", eachUnit(absentBrokersHaveAlarms)},
		{"Awake/output", eachUnit(lostOutputsHold)},
		{"Awake/unproven", eachUnit(startsWaitAfterClear)},
		{"Quiet/started", eachUnit(startsNeedCommands)},
		{"Quiet/latched", eachUnit(latchesNeedCauses)},
		{"Quiet/published", eachUnit(publishingAlarmsNeedFailures)},
		{"Quiet/tolerated", eachUnit(toleratedEventsHoldNothing)},
		{"Guarded/edited", eachUnit(lockedUnitsKeepTheirPlans)},
	}
}

// rules returns the rules for plants without a process. Guarded is also part of the other promises: their rules use
// unit.promised, which no user without an unlock can change.
func rules() []rule {
	return []rule{
		{"True/reached", eachUnit(successNeedsSafeValues)},
		{"True/exit", eachUnit(exitCodeNeedsSafeValues)},
		{"True/kept", eachUnit(successEndsWithDifference)},
		{"True/done", eachUnit(doneNeedsSteps)},
		{"True/lapsed", eachRefreshed(successEndsWithFallback)},
		{"Complete/written", eachUnit(safeValuesAreWritten)},
		{"Complete/ordered", eachUnit(safeValuesAreOrdered)},
		{"Complete/rewritten", eachUnit(differencesAreRewritten)},
		{"Complete/retried", eachUnit(refusedSafeValuesAreRetried)},
		{"Complete/limited", eachUnit(rewritesAreLimited)},
		{"Complete/confirmed", eachUnit(holdsAreConfirmed)},
		{"Complete/removed", eachUnit(removedOutputsAreHeld)},
		{"Complete/executed", eachUnit(sequencesAreExecuted)},
		{"Complete/steps", eachUnit(stepsComeInOrder)},
		{"Complete/refreshed", eachRefreshed(safeValuesAreRefreshed)},
		{"Complete/kept", eachRefreshed(lastValuesAreRefreshed)},
		{"Awake/lapsed", eachRefreshed(lapsedValuesHold)},
		{"Awake/lost", eachUnit(lostDevicesHold)},
		{"Awake/serverless", eachUnit(runtimesHoldWithoutServer)},
		{"Awake/unreadable", eachUnit(unreadableDevicesHold)},
		{"Awake/replaced", eachUnit(replacedDevicesHold)},
		{"Awake/condition", eachUnit(conditionsEndRuns)},
		{"Awake/autonomous", eachUnit(conditionsEndRunsWithoutServer)},
		{"Awake/refused", eachUnit(interlocksRefuseStarts)},
		{"Quiet/resumed", eachUnit(powerCutsEndRuns)},
		{"Quiet/held", eachUnit(holdsNeedCauses)},
		{"Quiet/completed", eachUnit(completionsNeedConditions)},
		{"Quiet/repeated", eachUnit(stepsComeOnce)},
		{"Quiet/paced", eachRefreshed(refreshesKeepTheirPeriod)},
		{"Quiet/overtaken", eachUnit(nothingFollowsTheEnd)},
		{"Quiet/written", writesNeedCauses},
		{"Quiet/misdirected", otherMachinesGetNoWrites},
		{"Guarded/written", stoppedUnitsKeepTheirWrites},
	}
}

func eachUnit(check func(*moment, *unit, suspect)) func(*moment, suspect) {
	return func(m *moment, report suspect) {
		for _, u := range m.units {
			check(m, u, report)
		}
	}
}

// Check returns the first violation of each rule. slack is how late the form may show or do something.
func Check(h *history.History, slack time.Duration) []Violation {
	m := newMoment(h, slack)
	violations := m.replay()
	if m.hasVessel() {
		return append(violations, m.auditBatches()...)
	}
	return append(violations, m.audit()...)
}

func (m *moment) hasVessel() bool { return m.Process != nil && m.Process.Design.Vessel != nil }

func (m *moment) applicableRules() []rule {
	switch {
	case m.hasVessel():
		return vesselRules()
	case m.Process != nil:
		return append(processRules(), commonRules()...)
	default:
		return append(rules(), commonRules()...)
	}
}

// replay advances to the end of the history, and returns the violations of the rules for moments, oldest first.
func (m *moment) replay() []Violation {
	type problem struct{ rule, text string }
	type suspicion struct {
		since time.Time
		// bound is the longest one since then.
		bound time.Duration
	}
	var violations []Violation
	var before map[problem]suspicion
	broken := map[string]bool{}
	all := m.applicableRules()
	for m.advance() {
		current := map[problem]suspicion{}
		for _, r := range all {
			r.check(m, func(bound time.Duration, format string, args ...any) {
				p := problem{r.name, fmt.Sprintf(format, args...)}
				s, known := before[p]
				if !known {
					s.since = m.now
				}
				s.bound = max(s.bound, bound)
				current[p] = s
				if m.now.Sub(s.since) >= s.bound+m.slack && !broken[r.name] {
					broken[r.name] = true
					violations = append(violations, Violation{
						At: m.now, Rule: r.name, Message: fmt.Sprintf("%s (bound: %s)", p.text, s.bound),
					})
				}
			})
		}
		before = current
	}
	return violations
}
