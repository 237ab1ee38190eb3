package robustness

import (
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/test/robustness/checker"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

// Failure is a run that has broken a promise.
type Failure struct {
	Scenario  scenario.Scenario
	History   *history.History
	Violation checker.Violation
}

// String returns the seed, the violation, the plant, and the timeline up to the violation.
func (f Failure) String() string {
	timeline := f.History.Timeline(f.Violation.At)
	return fmt.Sprintf("seed %d at %.1f s: %s\n%s%s", f.Scenario.Seed, f.elapsed().Seconds(), f.Violation, f.Scenario.Plant, timeline)
}

func (f Failure) elapsed() time.Duration { return f.Violation.At.Sub(f.History.From) }

// Shrink leaves out steps for as long as the same rule is broken. run returns the failures of a scenario.
func (f Failure) Shrink(run func(scenario.Scenario) []Failure) Failure {
	const margin = 5 * time.Second
	f.Scenario.Duration = f.elapsed() + margin
	f.Scenario.Steps = slices.DeleteFunc(slices.Clone(f.Scenario.Steps), func(step scenario.Step) bool { return step.At > f.elapsed() })
	for size := len(f.Scenario.Steps) / 2; size > 0; size /= 2 {
		for first := 0; first+size <= len(f.Scenario.Steps); {
			shorter := f.Scenario
			shorter.Steps = slices.Delete(slices.Clone(shorter.Steps), first, first+size)
			failures := run(shorter)
			if i := slices.IndexFunc(failures, func(other Failure) bool { return other.Violation.Rule == f.Violation.Rule }); i >= 0 {
				f = failures[i]
			} else {
				first += size
			}
		}
	}
	return f
}
