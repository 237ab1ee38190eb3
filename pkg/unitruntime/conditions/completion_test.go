package conditions

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// batchOf100 returns a logic that completes a run when m/meter has counted 100.
func batchOf100(kind string) string {
	return `"completeWhen":{"tag":"m/meter","above":100,"counter":"` + kind + `"}`
}

func TestCounterMeasuresTheRun(t *testing.T) {
	const full = "m/meter had counted 100 of 100"
	for name, c := range map[string]struct {
		readings            []float64
		stopLate            bool
		amount              float64
		completion, problem string
		uncertain, exceeded bool
	}{
		"partial":       {readings: []float64{1030, 1060.1}, amount: 60.1},
		"full":          {readings: []float64{1050, 1100}, amount: 100, completion: full},
		"backflow":      {readings: []float64{1050, 1049}, amount: 50},
		"reset":         {readings: []float64{1050, 0}, amount: 50, problem: "m/meter fell from 1050 to 0", uncertain: true},
		"jump":          {readings: []float64{1050, 9000}, amount: 50, problem: "m/meter jumped from 1050 to 9000", uncertain: true},
		"out of range":  {readings: []float64{1050, 20000}, amount: 50, uncertain: true},
		"usual overrun": {readings: []float64{1100, 1110}, amount: 110, completion: full},
		"late stop":     {readings: []float64{1100, 1110}, stopLate: true, amount: 110, completion: full, exceeded: true},
	} {
		withRig(t, name, batchOf100("Total"), func(t *testing.T, r *rig) {
			r.feed("meter", 1000, 1000)
			r.unit.StopLate = c.stopLate
			r.command(v1alpha1.CommandStart, isa88.Running)
			r.feed("meter", c.readings...)
			r.wait(3 * time.Second)
			assert.Equal(t, c.completion, r.verdict.Completion)
			assert.Equal(t, c.problem, r.verdict.CounterProblem)
			count := r.FinishCount()
			require.NotNil(t, count)
			assert.Equal(t, v1alpha1.CountFinal, count.Phase)
			assert.Equal(t, c.amount, count.Amount)
			assert.Equal(t, c.uncertain, count.Uncertain, "uncertain")
			assert.Equal(t, c.exceeded, count.Exceeded, "exceeded")
		})
	}
}

func TestCountFollowsTheLifecycleOfRun(t *testing.T) {
	withRig(t, "START needs two equal readings", batchOf100("Total"), func(t *testing.T, r *rig) {
		r.feed("meter", 1000)
		start := startCheck(v1alpha1.CommandStart, false, "")
		assert.True(t, r.CounterUncertain(start.Since))
		assert.Len(t, r.Permissive(start).Blockers, 1)
		r.feed("meter", 1000)
		assert.False(t, r.CounterUncertain(start.Since))
		assert.Empty(t, r.Permissive(start).Blockers)
	})
	withRig(t, "RESTART continues after a reset", batchOf100("Total"), func(t *testing.T, r *rig) {
		r.command(v1alpha1.CommandStart, isa88.Running)
		r.feed("meter", 60, 0)
		r.setState(isa88.Held)
		r.feed("meter", 5, 5)
		r.command(v1alpha1.CommandRestart, isa88.Running)
		r.feed("meter", 25)
		assert.Empty(t, r.verdict.CounterProblem)
		assert.Equal(t, 80.0, r.verdict.Count.Amount)
	})
	clearing := batchOf100("Batch") + `,"sequences":{"start":[{"until":{"tag":"m/meter","below":1}}]}`
	withRig(t, "a step clears the meter", clearing, func(t *testing.T, r *rig) {
		r.feed("meter", 70, 70)
		r.command(v1alpha1.CommandStart, isa88.Starting)
		assert.Equal(t, v1alpha1.CountPaused, r.unit.Count.Phase)
		defer r.BeginStep(&v1alpha1.TagCondition{Tag: "m/meter", Below: new(1.0)}).End()
		r.feed("meter", 0.5, 30)
		assert.Empty(t, r.verdict.CounterProblem)
		assert.Equal(t, 30.0, r.verdict.Count.Amount)
	})
	withRig(t, "flow continues after the result", batchOf100("Total"), func(t *testing.T, r *rig) {
		r.command(v1alpha1.CommandStart, isa88.Running)
		since := time.Now()
		r.feed("meter", 50, 100)
		r.setState(isa88.Complete)
		assert.False(t, r.AmountIsSteady(since))
		assert.False(t, r.FinishCount().Exceeded)
		r.feed("meter", 130, 130)
		assert.True(t, r.verdict.Count.Exceeded)
		assert.Equal(t, 130.0, r.verdict.Count.Amount)
	})
}
