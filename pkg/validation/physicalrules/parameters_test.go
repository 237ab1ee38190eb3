package physicalrules

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: E-10
func TestParameterNeedsDefaultInsideItsRange(t *testing.T) {
	type parameter = physical.UnitParameter
	for _, tc := range []struct {
		parameter parameter
		want      string
	}{
		{parameter{Default: new(10.), Range: between(10, 80), EngineeringUnit: "°C"}, ""},
		{parameter{Default: new(80.), Range: between(10, 80)}, ""},
		{parameter{Default: new(9.9), Range: between(10, 80)}, "p[0].default: Invalid"},
		{parameter{Default: new(80.1), Range: between(10, 80)}, "p[0].default: Invalid"},
		{parameter{Default: new(math.NaN()), Range: between(10, 80)}, "p[0].default: Invalid"},
		{parameter{Range: between(10, 80)}, "p[0].default: Required"},
		{parameter{Default: new(10.)}, "p[0].range: Required"},
		{parameter{Default: new(10.), Range: &physical.ValueRange{Low: new(1.)}}, "p[0].range: Required"},
		{parameter{Default: new(10.), Range: &physical.ValueRange{High: new(80.)}}, "p[0].range: Required"},
		{parameter{Default: new(10.), Range: between(80, 10)}, "p[0].range.low: Invalid"},
		{parameter{Default: new(10.), Range: between(10, math.Inf(1))}, "p[0].range.high: Invalid"},
		{parameter{Default: new(10.), Range: between(10, 80), EngineeringUnit: "\x1b[2J"}, "p[0].engineeringUnit: Invalid"},
		{parameter{Default: new(10.), Range: between(10, 80), Description: "\x1b[2J"}, "p[0].description: Invalid"},
	} {
		assertOnlyError(t, tc.want, validateParameters([]parameter{tc.parameter}, field.NewPath("p")))
	}
}

// Req: E-08, E-10
func TestOnlyRunsUseDeclaredParameters(t *testing.T) {
	refusedFields := func(name string) []string {
		condition := physical.TagCondition{
			Tag: "a/b", AboveParameter: name, And: []physical.TagComparison{{Tag: "a/c", BelowParameter: name}},
		}
		s := []physical.Step{
			{Write: &physical.WriteStep{Tag: "a/b", ValueParameter: name}},
			{Until: &physical.UntilStep{TagCondition: condition, Timeout: lasting(time.Second)}},
		}
		var fields []string
		for _, err := range validateLogic(&physical.UnitSpec{
			Parameters:   []physical.UnitParameter{{Name: "size", Default: new(1.), Range: between(1, 2)}},
			Interlocks:   []physical.Interlock{{TagCondition: condition}},
			CompleteWhen: &physical.CompleteWhen{TagCondition: condition},
			SafeWhen:     []physical.TagCondition{{Tag: "a/b", BelowParameter: name}},
			Sequences:    &physical.Sequences{Start: s, Hold: s, Restart: s, Stop: s, Abort: s, Complete: s, ResetSteps: s},
		}, nil) {
			fields = append(fields, err.Field)
		}
		return fields
	}
	inSequences := func(names ...string) (fields []string) {
		for _, name := range names {
			for _, use := range []string{"[0].write.valueParameter", "[1].until.aboveParameter", "[1].until.and[0].belowParameter"} {
				fields = append(fields, "sequences."+name+use)
			}
		}
		return fields
	}
	want := append(inSequences("hold", "stop", "abort"), "safeWhen[0].belowParameter")
	assert.ElementsMatch(t, want, refusedFields("size"))

	want = append(want, inSequences("start", "restart", "complete", "reset")...)
	for _, place := range []string{"interlocks[0]", "completeWhen"} {
		want = append(want, place+".aboveParameter", place+".and[0].belowParameter")
	}
	assert.ElementsMatch(t, want, refusedFields("sise"))

	both := &physical.Step{Write: &physical.WriteStep{Tag: "a/b", Value: "1", ValueParameter: "size"}}
	inRun := scope{parameters: []physical.UnitParameter{{Name: "size"}}}
	assertOnlyError(t, "write.valueParameter: Forbidden", inRun.validateStep(both, nil))
}
