package robustness

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

// unmetAfterRestore returns the expectations about a restore that an outcome does not meet.
func unmetAfterRestore(expected scenario.Expectation, o *Outcome) (problems []string) {
	check := func(expectation scenario.Expectation, met bool, problem string) {
		if expected&expectation != 0 && !met {
			problems = append(problems, problem)
		}
	}
	alarm := slices.Contains(o.Alarms, v1alpha1.ReasonRestored)
	check(scenario.Aborted, o.State == v1alpha1.UnitAborted, "Owed/abandoned: the Unit is not Aborted")
	check(scenario.NotAborted, o.State != v1alpha1.UnitAborted, "Owed/aborted: the Unit is Aborted")
	check(scenario.AbortSequence, o.Done == v1alpha1.SequenceAbort, "Owed/sequence: the abort sequence is not done")
	check(scenario.Unwritten, len(o.Written) == 0, "Owed/written: a device has got a write")
	check(scenario.LeftRunning, alarm, "Owed/silent: the alarm Restored is missing")
	check(scenario.NotLeftRunning, !alarm, "Owed/alarm: the alarm Restored is active")
	return problems
}
