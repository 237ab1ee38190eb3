package frontend

import (
	"testing"

	"github.com/stretchr/testify/assert"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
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
