package conditions

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestStepWaitsForUnbrokenCondition(t *testing.T) {
	const until = `"above":50,"for":"2s"`
	for name, c := range map[string]struct {
		levels      []float64
		met, isTrue bool
		observed    string
	}{
		"not read":         {nil, false, false, "it had no good value (not read yet)"},
		"false":            {[]float64{40}, false, false, "it was 40"},
		"within the delay": {[]float64{60}, false, true, "it was 60"},
		"after the delay":  {[]float64{60, 60, 60, 60}, true, true, "it was 60"},
		"interrupted":      {[]float64{60, 60, badValue, 60}, false, true, "it was 60"},
	} {
		withRig(t, name, `"sequences":{"start":[{"until":{"tag":"m/level",`+until+`}}]}`, func(t *testing.T, r *rig) {
			step := r.BeginStep(parseCondition(t, until))
			defer step.End()
			r.feed("level", c.levels...)
			select {
			case <-step.Ended():
				assert.True(t, c.met, "the step has ended")
			default:
				assert.False(t, c.met, "the step still waits")
			}
			assert.Equal(t, c.observed, step.Observed())
			assert.Equal(t, c.isTrue, !step.DelayEnd().IsZero())
			step.Missed()
			assert.Zero(t, step.DelayEnd())
		})
	}
}
