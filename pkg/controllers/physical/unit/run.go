package unit

import (
	"crypto/sha256"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/journal/records"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file keeps status.run. A run lasts from START until Complete, Stopped or Aborted. After a hold, RESTART continues it.
//
// A START or RESTART with ManualFor is "manual": the operator moves the equipment by hand for that time (see manualrun.go). Otherwise it
// is "automatic", and executes a sequence. A run that is marked ManualOnly refuses an automatic RESTART.

// beginsRun reports whether a command begins or continues a run.
func beginsRun(c v1alpha1.UnitCommandName) bool {
	return c == v1alpha1.CommandStart || c == v1alpha1.CommandRestart
}

// nextRun returns the run after a START or RESTART. Call it before the state changes.
func (d *draft) nextRun(c *v1alpha1.UnitCommandRecord) *v1alpha1.UnitRun {
	run := d.status.Run.DeepCopy()
	// RESTART continues the run, unless there is no unfinished run, as after a hold in Resetting.
	if c.Command == v1alpha1.CommandStart || records.OpenRun(d.unit) == "" {
		run = &v1alpha1.UnitRun{ID: d.newRunID(), BatchID: c.BatchID, StartedAt: d.now}
	}
	run.Parameters = plantconfig.RunParameters(d.unit, c)
	// The permissive has the values that the runtime has read for this command.
	if permissive := d.permissive(); permissive != nil && permissive.Count != nil {
		d.storeCount(run, runtimeapi.Count{RunCount: *permissive.Count})
	}
	run.Manual = nil
	if c.ManualFor != nil {
		// Round up to a whole second. The store would round down, and so shorten the operator's time.
		until := d.now.Add(c.ManualFor.Duration + time.Second - 1).Truncate(time.Second)
		run.Manual = &v1alpha1.ManualRun{CommandID: c.ID, Until: metav1.NewTime(until), Tolerated: d.toleratedBy(c)}
		if c.Command == v1alpha1.CommandStart || d.heldInReset() {
			// This run has never executed the start sequence, so an automatic RESTART would have nothing to continue.
			run.ManualOnly = true
		}
	}
	return run
}

// newRunID returns an id such as 20261227-201200-7f3a9c01b2e4. The hash of the resourceVersion distinguishes runs that begin in the same
// second, because each stored version of a Unit begins at most one run. The suffix identifies the Unit.
func (d *draft) newRunID() string {
	sum := sha256.Sum256([]byte(string(d.unit.UID) + d.unit.ResourceVersion))
	return fmt.Sprintf("%s-%x%s", d.now.UTC().Format("20060102-150405"), sum[:3], records.RunSuffix(d.unit.UID))
}

// finishRun sets the condition RunFinished, with the final state as its reason. It does so only once for a run, so that a later STOP or
// ABORT does not change the recorded result.
func (d *draft) finishRun() {
	if records.OpenRun(d.unit) != "" {
		d.setCondition(v1alpha1.ConditionRunFinished, metav1.ConditionTrue, string(d.status.State), "run "+d.status.Run.ID+" has ended")
	}
}

// keepManualAfterCompleting allows only a manual RESTART after a hold in Completing. The restart sequence would continue a finished batch,
// for example by filling a tank again.
func (d *draft) keepManualAfterCompleting() {
	held := isa88.HoldOf(d.state()) == isa88.Held && d.status.Hold != nil
	if !held || d.status.Run == nil {
		return
	}
	// Also check the runtime's own decision (its latch), because it begins to complete a run before the server has stored Completing.
	latch := ptr.Deref(d.runtime.latch(d.unit), runtimeapi.LocalDecision{})
	completedByRuntime := latch.InCompleting || latch.Completion != ""
	if completedByRuntime || d.status.Hold.PreviousState == v1alpha1.UnitCompleting {
		d.status.Run.ManualOnly = true
	}
}

func (d *draft) heldInReset() bool {
	return d.status.Hold != nil && d.status.Hold.PreviousState == v1alpha1.UnitResetting
}

// runBlockers returns why an automatic RESTART cannot continue the run.
func (d *draft) runBlockers() []v1alpha1.UnitBlocker {
	var message string
	switch {
	case d.heldInReset():
		message = "the Unit was held while Resetting, so it has no run to continue"
	case d.status.Run != nil && d.status.Run.ManualOnly:
		message = "the run began manual or was held while Completing, so it stays manual"
	default:
		return d.unwrittenBlockers()
	}
	return []v1alpha1.UnitBlocker{{Reason: v1alpha1.ReasonNoRunToContinue, Message: message}}
}
