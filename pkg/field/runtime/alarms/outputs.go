package alarms

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// compareTime is the time in which a new runtime reaches or loses its devices, and compares their outputs with the written values.
const compareTime = 15 * time.Second

// Outputs raise the alarms of outputs, as *outputs.Outputs does.
type Outputs interface {
	ReportedState() runtimeapi.ReportedState
	Alarms() []runtimeapi.Alarm
}

// undecidedBy returns a function that reports whether the outputs cannot know yet if an alarm of the previous runtime lasts. elapsed is the
// time since the failover or switchover.
func undecidedBy(outputs runtimeapi.ReportedState, elapsed time.Duration) func(runtimeapi.AlarmID) bool {
	holds := outputs.Latch != nil || (outputs.Desired != nil && isa88.Holds(outputs.Desired.State))
	outstanding := map[runtimeapi.TagKey]bool{}
	for _, w := range outputs.Outstanding {
		outstanding[runtimeapi.TagKey{ControlModule: w.ControlModule, Name: w.Name}] = !w.Unreachable
	}
	return func(id runtimeapi.AlarmID) bool {
		switch {
		case id.Reason == v1alpha1.ReasonNotSafe:
			return outputs.Equipment != nil && outputs.Equipment.State == runtimeapi.EquipmentPending
		case id.Reason == v1alpha1.ReasonHoldValueMissing:
			return holds && (outputs.BeforeHoldValues || outstanding[id.TagKey])
		default:
			return elapsed < compareTime
		}
	}
}
