package decision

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

// This file keeps status.run.
//
// A run that is marked ManualOnly refuses an automatic RESTART.

// beginsRun reports whether a command begins or continues a run.
func beginsRun(c v1alpha1.UnitCommandName) bool {
	return c == v1alpha1.CommandStart || c == v1alpha1.CommandRestart
}

// nextRun returns the run after a START or RESTART. Call it before the state changes.
func (b *statusBuilder) nextRun(c *v1alpha1.UnitCommandRecord) *v1alpha1.UnitRun {
	run := b.status.Run.DeepCopy()
	// RESTART continues the run, unless there is no unfinished run, as after a hold in Resetting.
	if c.Command == v1alpha1.CommandStart || records.OpenRun(b.Unit) == "" {
		run = &v1alpha1.UnitRun{ID: b.newRunID(), BatchID: c.BatchID, StartedAt: b.Now}
	}
	run.Parameters = plantconfig.RunParameters(b.Unit, c)
	// The permissive has the values that the runtime has read for this command.
	if permissive := b.permissive(); permissive != nil && permissive.Count != nil {
		b.storeCount(run, runtimeapi.Count{RunCount: *permissive.Count})
	}
	run.Manual = nil
	if c.ManualFor != nil {
		// Round up to a whole second. The store would round down, and so shorten the operator's time.
		until := b.Now.Add(c.ManualFor.Duration + time.Second - 1).Truncate(time.Second)
		run.Manual = &v1alpha1.ManualRun{CommandID: c.ID, Until: metav1.NewTime(until), Tolerated: b.toleratedBy(c)}
		if c.Command == v1alpha1.CommandStart || b.heldInReset() {
			// This run has never executed the start sequence, so an automatic RESTART would have nothing to continue.
			run.ManualOnly = true
		}
	}
	return run
}

// newRunID returns an id such as 20261227-201200-7f3a9c01b2e4. The hash of the resourceVersion distinguishes runs that begin in the same
// second, because each stored version of a Unit begins at most one run. The suffix identifies the Unit.
func (b *statusBuilder) newRunID() string {
	sum := sha256.Sum256([]byte(string(b.Unit.UID) + b.Unit.ResourceVersion))
	return fmt.Sprintf("%s-%x%s", b.Now.UTC().Format("20060102-150405"), sum[:3], records.RunSuffix(b.Unit.UID))
}

// finishRun sets the condition RunFinished, with the final state as its reason. It does so only once for a run, so that a later STOP or
// ABORT does not change the recorded result.
func (b *statusBuilder) finishRun() {
	if records.OpenRun(b.Unit) != "" {
		b.setCondition(v1alpha1.ConditionRunFinished, metav1.ConditionTrue, string(b.status.State), "run "+b.status.Run.ID+" has ended")
	}
}

// keepManualAfterCompleting allows only a manual RESTART after a hold in Completing. The restart sequence would continue a finished batch,
// for example by filling a tank again.
func (b *statusBuilder) keepManualAfterCompleting() {
	held := isa88.HoldOf(b.state()) == isa88.Held && b.status.Hold != nil
	if !held || b.status.Run == nil {
		return
	}
	// Also check the runtime's local decision, because it begins to complete a run before the server has stored Completing.
	localDecision := ptr.Deref(b.Runtime.localDecision(b.Unit), runtimeapi.LocalDecision{})
	completedByRuntime := localDecision.InCompleting || localDecision.Completion != ""
	if completedByRuntime || b.status.Hold.PreviousState == v1alpha1.UnitCompleting {
		b.status.Run.ManualOnly = true
	}
}

func (b *statusBuilder) heldInReset() bool {
	return b.status.Hold != nil && b.status.Hold.PreviousState == v1alpha1.UnitResetting
}

// runBlockers returns why an automatic RESTART cannot continue the run.
func (b *statusBuilder) runBlockers() []v1alpha1.UnitBlocker {
	var message string
	switch {
	case b.heldInReset():
		message = "the Unit was held while Resetting, so it has no run to continue"
	case b.status.Run != nil && b.status.Run.ManualOnly:
		message = "the run began manual or was held while Completing, so it stays manual"
	default:
		return b.unwrittenBlockers()
	}
	return []v1alpha1.UnitBlocker{{Reason: v1alpha1.ReasonNoRunToContinue, Message: message}}
}
