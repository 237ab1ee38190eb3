package fast

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

// Req: P-16, S-12
//
//test:extended
func TestPowerCutHoldsUntilRestart(t *testing.T) {
	const (
		first  = 2 * time.Second
		second = 8 * time.Second
		third  = 14 * time.Second
	)
	for seed, tc := range []struct {
		order  string
		outage scenario.Outage
		// unnoticed is true if no component can have missed a device.
		unnoticed bool
	}{
		{"devices, nodes, server", scenario.Outage{Devices: first, Nodes: second, Server: third}, true},
		{"devices, server, nodes", scenario.Outage{Devices: first, Server: second, Nodes: third}, true},
		{"server, devices, nodes", scenario.Outage{Server: first, Devices: second, Nodes: third}, true},
		{"server, nodes, devices", scenario.Outage{Server: first, Nodes: second, Devices: third}, false},
		{"nodes, devices, server", scenario.Outage{Nodes: first, Devices: second, Server: third}, false},
		{"nodes, server, devices", scenario.Outage{Nodes: first, Server: second, Devices: third}, false},
		{"the server twice", scenario.Outage{Devices: first, Server: first, Crash: time.Second, Nodes: third}, true},
		{"the server keeps its power", scenario.Outage{Devices: first, Nodes: scenario.BeyondTolerance}, false},
	} {
		t.Run(tc.order, func(t *testing.T) {
			t.Parallel()
			s := scenario.PowerCut(uint64(seed), tc.outage)
			h, failures := run(t, s)
			for _, failure := range failures {
				t.Errorf("at %s: %s", failure.Violation.At.Sub(h.From), failure.Violation)
			}
			var states []v1alpha1.UnitState
			var causes []string
			var steps bool
			for _, version := range h.Versions {
				unit, ok := version.Object.(*v1alpha1.Unit)
				if !ok {
					continue
				}
				if state := unit.Status.State; state == v1alpha1.UnitRunning || state == v1alpha1.UnitHeld {
					states = append(states, state)
				}
				if sequence := unit.Status.Sequence; sequence != nil && sequence.Name == v1alpha1.SequenceHold {
					steps = steps || sequence.Step > 0
				}
				if hold := unit.Status.Hold; hold != nil {
					causes = append(causes, hold.Causes[0].Object)
				}
			}
			expected := []v1alpha1.UnitState{v1alpha1.UnitRunning, v1alpha1.UnitHeld}
			// In a long cut, the watchdog aborts the machine. Then RESTART fails.
			if tc.outage.Nodes < scenario.BeyondTolerance {
				expected = append(expected, v1alpha1.UnitRunning)
			}
			assert.Equal(t, expected, slices.Compact(states))
			if tc.unnoticed {
				assert.False(t, steps, "the hold sequence was executed")
				assert.Equal(t, []string{v1alpha1.ObjectSupervision}, slices.Compact(causes))
			}
			if t.Failed() {
				t.Logf("\n%s%s", s.Plant, h.Timeline(h.To))
			}
		})
	}
}
