package plantconfig

import (
	"encoding/json"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// usingEverywhere returns a logic that has a comparison and a write in each place that can use a parameter.
func usingEverywhere(c v1alpha1.TagComparison, write v1alpha1.WriteStep) Logic {
	condition := func() v1alpha1.TagCondition {
		return v1alpha1.TagCondition{
			Tag: c.Tag, Above: c.Above, Below: c.Below, AboveParameter: c.AboveParameter, BelowParameter: c.BelowParameter,
			And: []v1alpha1.TagComparison{c},
		}
	}
	steps := func() []v1alpha1.Step {
		return []v1alpha1.Step{{Write: new(write)}, {Until: &v1alpha1.UntilStep{TagCondition: condition()}}}
	}
	return Logic{
		Parameters:   []v1alpha1.UnitParameter{{Name: "size", Default: new(60.)}, {Name: "speed", Default: new(0.5)}},
		Interlocks:   []v1alpha1.Interlock{{TagCondition: condition()}},
		CompleteWhen: &v1alpha1.CompleteWhen{TagCondition: condition()},
		Sequences:    &v1alpha1.Sequences{Start: steps(), Restart: steps(), Complete: steps(), ResetSteps: steps()},
	}
}

// Req: E-10
func TestWithReplacesEveryUseInACopy(t *testing.T) {
	type comparison = v1alpha1.TagComparison
	set := []v1alpha1.ParameterValue{{Name: "size", Value: 40}, {Name: "unknown", Value: 1}}
	for _, tc := range []struct{ declared, want comparison }{
		{comparison{AboveParameter: "size"}, comparison{Above: new(40.)}},
		{comparison{BelowParameter: "size"}, comparison{Below: new(40.)}},
		{comparison{BelowParameter: "speed"}, comparison{Below: new(0.5)}},
		{comparison{Above: new(7.)}, comparison{Above: new(7.)}},
	} {
		logic := usingEverywhere(tc.declared, v1alpha1.WriteStep{ValueParameter: "size"})
		before, err := json.Marshal(logic)
		require.NoError(t, err)
		assert.Equal(t, usingEverywhere(tc.want, v1alpha1.WriteStep{Value: "40"}), logic.With(set))
		after, err := json.Marshal(logic)
		require.NoError(t, err)
		assert.JSONEq(t, string(before), string(after))
	}
	onlyParameters := Logic{Parameters: []v1alpha1.UnitParameter{{Name: "size"}}}
	assert.Equal(t, onlyParameters, onlyParameters.With(set))
}

// The test compares the rule with the check of a run for each whole number in the range.
//
// Req: E-10
func TestParameterMustFitInItsWholeRange(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	write := &v1alpha1.WriteStep{Tag: "tank/out", ValueParameter: "size"}
	results := map[bool]int{}
	for range 200 {
		low := float64(random.IntN(12) - 2)
		high := low + float64(random.IntN(8))
		use := []v1alpha1.UnitSpec{
			interlocked(v1alpha1.TagCondition{Tag: "tank/out", AboveParameter: "size"}),
			interlocked(v1alpha1.TagCondition{Tag: "tank/out", BelowParameter: "size"}),
			{Sequences: &v1alpha1.Sequences{Complete: []v1alpha1.Step{{Write: write}}}},
		}[random.IntN(3)]
		use.Parameters = []v1alpha1.UnitParameter{{Name: "size", Default: &low, Range: &v1alpha1.ValueRange{Low: &low, High: &high}}}
		v := newVessel(use)
		v.tank.Spec.Tags[0].Address = "holding:1.0-3"
		v.tank.Spec.Tags[0].DataType = ""
		v.tank.Spec.Tags[0].Range = &v1alpha1.ValueRange{High: new(12.)}
		config := v.config()
		fits := true
		for value := low; value <= high; value++ {
			run := config.Logic.With([]v1alpha1.ParameterValue{{Name: "size", Value: value}})
			fits = fits && len(config.CheckReferences(run.References(), v.specOf)) == 0
		}
		errs := config.CheckReferences(config.Logic.References(), v.specOf)
		require.Equal(t, fits, len(errs) == 0, "%v to %v: %v", low, high, errs)
		if !fits {
			assert.Contains(t, errs[0].Field, "Parameter")
		}
		results[fits]++
	}
	assert.Len(t, results, 2)
}
