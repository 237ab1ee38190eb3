package fast

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

// The probe, the runtime and an interlock with bad quality race to hold the Unit. The first device has its outputs, and the second
// its sensors.
//
// Req: R-07
//
//test:extended
func TestHeldAppearsOnlyAfterTheRepair(t *testing.T) {
	t.Parallel()
	const failsAt, outage = 10 * time.Second, 20 * time.Second
	plant := scenario.Moves()[0].Plant
	for _, fault := range []history.Fault{
		{Kind: history.Unresponsive}, {Kind: history.Unresponsive, Device: 1},
		{Kind: history.PowerOff, Device: 1}, {Kind: history.FailsReads, Device: 1},
	} {
		fault.Point = history.AllPoints
		h, failures := run(t, scenario.Scenario{Plant: plant, Duration: failsAt + 2*outage, Steps: []scenario.Step{
			{Event: history.Command{Unit: plant.Units[0].Name, Name: v1alpha1.CommandStart}},
			{At: failsAt, For: outage, Event: fault},
		}})
		for _, failure := range failures {
			t.Error(failure)
		}
		var raisedAfter time.Duration
		for _, version := range h.Versions {
			if alarm, ok := version.Object.(*v1alpha1.Alarm); ok && alarm.Spec.Reason == isa18.ReasonHeld {
				raisedAfter = version.At.Sub(h.From)
				break
			}
		}
		assert.Greater(t, raisedAfter, failsAt+outage, fault.String())
	}
}
