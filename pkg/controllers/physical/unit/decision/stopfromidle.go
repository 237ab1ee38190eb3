package decision

import (
	"encoding/json"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// An operator can send STOP or ABORT to an Idle Unit, for example because a pump was left running. The runtime then writes the safe values.
//
// By mistake, a tag of this Unit may have the same address as another tag, perhaps of a Unit that is running. START is refused in that
// case, but a stop should still work, and must not disturb the other Unit. So the runtime skips each tag whose output belongs to another
// tag. An output belongs to the other tag if that tag is older, or if its Unit was started.

// maxSkippedBytes limits runtimeapi.DesiredState.Skipped to a quarter of a desired state.
const maxSkippedBytes = 256 << 10

// stopFromIdle executes STOP or ABORT in Idle. It creates status.hold with the previous state Idle, by which plantconfig.StoppedFromIdle
// later recognizes such a stop.
func (b *statusBuilder) stopFromIdle(c *v1alpha1.UnitCommandRecord, next isa88.State) {
	// Refuse the command if the skipped tags do not fit into a desired state. Encoding strings never fails.
	if text, _ := json.Marshal(b.Runtime.Skipped); len(text) > maxSkippedBytes {
		b.refuseCommand(c, "too many outputs belong to other tags. Correct the ControlModules that have the condition OutputConflict")
		return
	}
	why := describeCommand(string(c.Command), c)
	b.addCause(v1alpha1.UnitHoldCause{
		Cause: v1alpha1.HoldCauseOperator, DetectedAt: storedTime(c.RequestedAt), Object: c.Actor, Message: why,
	})
	b.status.Hold.PreviousState = v1alpha1.UnitIdle
	b.changeState(next, why)
	b.finishCommand(v1alpha1.CommandDone, "%s", transition(isa88.Idle, next))
}
