package fast

import (
	"flag"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

var allLosses = flag.Bool("all-losses", false, "try each loss of the runtime at each moment of a sequence, and each end of an override")

// Req: E-02, E-05
//
//test:extended
func TestLostRuntimeStartsNothingTwice(t *testing.T) {
	for n, i := range scenario.Interruptions() {
		// Each moment of a sequence has four losses. So every third scenario still has all moments.
		if n%testkit.Cases(9, 3) != 0 && !*allLosses {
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

// Req: E-02, S-11
//
//test:extended
func TestMovingRuntimeEndsItsSequence(t *testing.T) {
	for _, move := range scenario.Moves() {
		t.Run(move.Name, func(t *testing.T) {
			t.Parallel()
			h, failures := run(t, move.Scenario)
			for _, failure := range failures {
				t.Errorf("at %s: %s", failure.Violation.At.Sub(h.From), failure.Violation)
			}
			expected := slices.Clone(move.Values)
			if move.Sequence.Stops() {
				expected = append(expected, move.Values...)
			}
			assert.Equal(t, expected, stepsAt(h.Devices[0], move), "the steps at the device")
			var status v1alpha1.UnitStatus
			for _, version := range h.Versions {
				if unit, ok := version.Object.(*v1alpha1.Unit); ok {
					status = unit.Status
					if sequence := status.Sequence; sequence != nil {
						assert.NotEqual(t, v1alpha1.SequenceFailed, sequence.Phase, sequence.Describe())
					}
				}
			}
			end, _ := isa88.Completed(stateWith(move.Sequence))
			assert.EqualValues(t, end, status.State)
			assert.Equal(t, podspec.StandbyName(move.Plant.Units[0].Name, firstRuntime(h)), status.RuntimePodName)
			if t.Failed() {
				t.Logf("\n%s%s", move.Plant, h.Timeline(h.To))
			}
		})
	}
}

// stateWith returns the state that begins with a sequence.
func stateWith(name v1alpha1.SequenceName) isa88.State {
	states := isa88.States()
	return states[slices.IndexFunc(states, func(s isa88.State) bool { return v1alpha1.UnitState(s).Sequence() == name })]
}

// firstRuntime returns the first pod that a Unit names as its runtime.
func firstRuntime(h *history.History) types.UID {
	for _, version := range h.Versions {
		if unit, ok := version.Object.(*v1alpha1.Unit); ok && unit.Status.RuntimePodUID != "" {
			return unit.Status.RuntimePodUID
		}
	}
	return ""
}

// stepsAt returns the values of the sequence that have reached a device.
func stepsAt(device history.Device, i scenario.Interruption) []float64 {
	arrived := []float64{}
	for _, entry := range device.Record {
		if slices.Contains(i.Values, entry.Requested) {
			arrived = append(arrived, entry.Requested)
		}
	}
	return arrived
}

func checkDevice(t *testing.T, i scenario.Interruption, device history.Device) {
	output := i.Plant.Units[0].Tags[0].Point
	var value float64
	for _, entry := range device.Record {
		if entry.Point == output && entry.Kind == devices.Write {
			value = entry.Value
		}
	}
	expected := slices.Clone(i.Values[:i.Arrived])
	if i.Sequence.Stops() {
		// The new runtime makes one repetition.
		expected = append(expected, i.Values...)
	}
	assert.Equal(t, expected, stepsAt(device, i), "the steps at the device")
	assert.EqualValues(t, output, value, "the safe value")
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
			if status.Hold != nil && status.Hold.Cause() == v1alpha1.HoldCauseSequence {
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
	assert.True(t, meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionSafeState), "SafeState")
	if i.Forgotten && i.Sequence == v1alpha1.SequenceComplete && status.State == v1alpha1.UnitHeld {
		// The next runtime has held the Unit before it read completeWhen.
		assert.Equal(t, v1alpha1.ObjectSupervision, status.Hold.Causes[0].Object)
		return
	}
	assert.Equal(t, state, status.State)
	assert.Equal(t, v1alpha1.SequenceFailed, result)
}
