package fast

import (
	"flag"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

var allLosses = flag.Bool("all-losses", false, "try each loss of the runtime at each moment of a sequence")

// Req: E-02
func TestLostRuntimeRepeatsNoStep(t *testing.T) {
	for n, i := range scenario.Interruptions() {
		// Each moment of a sequence has four losses. So every third scenario still has all moments.
		if n%3 != 0 && !*allLosses {
			continue
		}
		t.Run(i.Name, func(t *testing.T) {
			t.Parallel()
			h, failures := run(t, i.Scenario)
			for _, failure := range failures {
				t.Errorf("at %s: %s", failure.Violation.At.Sub(h.From), failure.Violation)
			}
			checkDevice(t, i, h.Devices[0])
			checkStatus(t, i, h)
			if t.Failed() {
				t.Logf("\n%s%s", i.Plant, h.Timeline(h.To))
			}
		})
	}
}

func checkDevice(t *testing.T, i scenario.Interruption, device history.Device) {
	output := i.Plant.Units[0].Tags[0].Point
	arrived := []float64{}
	var value float64
	for _, entry := range device.Record {
		if slices.Contains(i.Values, entry.Requested) {
			arrived = append(arrived, entry.Requested)
		}
		if entry.Point == output {
			value = entry.Value
		}
	}
	assert.Equal(t, i.Values[:i.Arrived], arrived, "the steps at the device")
	assert.EqualValues(t, output, value, "the hold value")
}

func checkStatus(t *testing.T, i scenario.Interruption, h *history.History) {
	var status v1alpha1.UnitStatus
	var result v1alpha1.SequencePhase
	for _, version := range h.Versions {
		if unit, ok := version.Object.(*v1alpha1.Unit); ok {
			status = unit.Status
			if status.Sequence != nil && status.Sequence.Name == i.Sequence {
				result = status.Sequence.Phase
			}
			if status.Hold != nil && status.Hold.Cause == v1alpha1.HoldCauseSequenceFailed {
				result = v1alpha1.SequenceFailed
			}
		}
	}
	state := v1alpha1.UnitHeld
	switch i.Sequence {
	case v1alpha1.SequenceStop:
		state = v1alpha1.UnitStopped
	case v1alpha1.SequenceAbort:
		state = v1alpha1.UnitAborted
	case v1alpha1.SequenceComplete:
		state = v1alpha1.UnitComplete
	}
	assert.Equal(t, state, status.State)
	assert.Equal(t, v1alpha1.SequenceFailed, result)
	assert.True(t, meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionHoldValuesWritten), "HoldValuesWritten")
}
