package fast

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

// Req: S-05
//
//test:extended
func TestRecreatedUnitStopsLikeDeletedUnit(t *testing.T) {
	for n := range testkit.Cases(1, 5) {
		for _, r := range scenario.Recreations(time.Duration(n) * 230 * time.Millisecond) {
			t.Run(r.Name, func(t *testing.T) {
				t.Parallel()
				plain, _ := run(t, r.Plain)
				recreated, failures := run(t, r.Recreated)
				for _, failure := range failures {
					t.Errorf("at %s: %s", failure.Violation.At.Sub(recreated.From), failure.Violation)
				}
				wantValues, wantTimes := writesAfter(plain, plain.Edits[0].From)
				values, times := writesAfter(recreated, recreated.Edits[0].From)
				if assert.Equal(t, wantValues, values, "the writes at the device") {
					assert.InDeltaSlice(t, wantTimes, times, slack.Seconds(), "the seconds after the deletion")
				}
				output := r.Plain.Plant.Units[0].Tags[0].Point
				var last float64
				for _, entry := range recreated.Devices[0].Record {
					if entry.Point == output {
						last = entry.Value
					}
				}
				// The safe value of a generated Output is the number of its point.
				assert.EqualValues(t, output, last, "the safe value")
				if t.Failed() {
					t.Logf("\n%s%s", r.Recreated.Plant, recreated.Timeline(recreated.To))
				}
			})
		}
	}
}

// Req: S-05
//
//test:extended
func TestNewUnitStopsWhileDeletedUnitAborts(t *testing.T) {
	// bound is the time to start a pod, and to execute the first step.
	const bound = 3 * time.Second
	for _, after := range []time.Duration{500 * time.Millisecond, 8 * time.Second} {
		t.Run(fmt.Sprint(after), func(t *testing.T) {
			t.Parallel()
			s := scenario.StopAfterRecreation(after)
			h, _ := run(t, s)
			stop := h.Commands[len(h.Commands)-1]
			require.NoError(t, stop.Err)
			values, times := writesAfter(h, stop.From)
			stopCommand := s.Plant.Units[0].Sequences[v1alpha1.SequenceStop][0].Write.Value
			for i, value := range values {
				if fmt.Sprint(value) == stopCommand {
					assert.Less(t, times[i], bound.Seconds(), h.Timeline(h.To))
					return
				}
			}
			t.Errorf("the device has not got the stop command:\n%s", h.Timeline(h.To))
		})
	}
}

// writesAfter returns the values that the first device has got after a time, and the seconds from that time to each of them.
func writesAfter(h *history.History, from time.Time) (values, seconds []float64) {
	for _, entry := range h.Devices[0].Record {
		if entry.Kind == devices.Write && entry.At.After(from) {
			values = append(values, entry.Requested)
			seconds = append(seconds, entry.At.Sub(from).Seconds())
		}
	}
	return values, seconds
}
