package frontend

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
)

// Req: E-12
func TestCompletionExplainsTheValueOfTheCounter(t *testing.T) {
	when := physical.CompleteWhen{TagCondition: physical.TagCondition{Tag: "a/b", Above: new(60.)}, Counter: physical.CounterTotal}
	for want, count := range map[string]physical.RunCount{
		"":                                      {Phase: physical.CountCounting, Amount: 6},
		"; the amount is its value minus 41000": {Phase: physical.CountCounting, Base: 41000},
		"; the amount is its value plus 36":     {Phase: physical.CountCounting, Base: -36},
		"; counted: 67.2":                       {Phase: physical.CountFinal, Amount: 67.2},
	} {
		unit := physical.Unit{Spec: physical.UnitSpec{CompleteWhen: &when}}
		unit.Status.Run = &physical.UnitRun{Count: &count}
		assert.Equal(t, "a/b has counted at least 60 (Total)"+want, DescribeCompletion(&unit))
	}
}

// Req: E-12
func TestCompletionShowsTheTimeOfTheDose(t *testing.T) {
	pumps := physical.TagCondition{Tag: "a/b", In: []string{"true"}, For: &scalar.Duration{Duration: 2 * time.Minute}}
	when := physical.CompleteWhen{TagCondition: pumps, AfterHold: physical.AfterHoldContinue}
	for phase, want := range map[physical.CountPhase]string{physical.CountCounting: "at least 1m12.5s", physical.CountPaused: "1m12.5s"} {
		unit := physical.Unit{Spec: physical.UnitSpec{CompleteWhen: &when}}
		unit.Status.Run = &physical.UnitRun{Count: &physical.RunCount{Phase: phase, Amount: 72.512, Timed: true}}
		assert.Equal(t, "a/b is true for 2m0s in total; so far: "+want, DescribeCompletion(&unit))
	}
}
