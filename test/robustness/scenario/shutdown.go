package scenario

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// ShutdownAt is the time of SIGTERM in a Shutdown.
const ShutdownAt = 20 * time.Second

// Shutdown returns a scenario in which the runtime of a running Unit gets SIGTERM. Its hold sequence switches the pump off, waits, and
// switches the mixer off. Unless holdBefore is 0, an operator sends HOLD that long before the signal.
func Shutdown(wait, holdBefore time.Duration) Scenario {
	plant := withOutputMixer.build()
	unit := plant.Units[0]
	unit.Sequences[v1alpha1.SequenceHold] = []v1alpha1.Step{
		write(unit.path(unit.Tags[0]), false), {Wait: duration(wait)}, write(unit.path(unit.Tags[1]), false),
	}
	steps := []Step{
		{Event: LocalChange{Point: equipment.Valve, Value: 100}}, {Event: Start{Unit: storyUnit}},
		{At: ShutdownAt, For: 25 * time.Second, Event: runtimeEvent(history.Deleted)},
	}
	if holdBefore > 0 {
		steps = append(steps, Step{At: ShutdownAt - holdBefore, Event: history.Command{Unit: storyUnit, Name: v1alpha1.CommandHold}})
	}
	return Scenario{Plant: plant, Steps: sorted(steps), Duration: ShutdownAt + time.Minute}
}
