package alarm

import (
	"fmt"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// addAmount adds the alarms of a batch whose amount is too high or uncertain. With spec.completeWhen, a run can end when a counter, such as
// a flow meter, has counted a certain amount, or after a time. Two things can go wrong:
//   - Exceeded: the amount ends more than a quarter above the limit, or has passed it unobserved or because of a late stop.
//   - Uncertain: the counted amount may be too high or too low, for example because the counter has fallen.
//
// The alarms end with RESET.
func (e *evaluation) addAmount(unit *v1alpha1.Unit) {
	run := unit.Status.Run
	hasCount := run != nil && run.Count != nil
	if !hasCount || stateOf(unit) == isa88.Resetting {
		return
	}
	counted := fmt.Sprintf("%s has counted %s", run.Count.Tag, runtimeapi.FormatAmount(run.Count))
	if run.Count.Timed {
		counted = "The run has lasted " + runtimeapi.FormatAmount(run.Count)
	}
	if run.Count.Exceeded {
		e.raise(ofUnit(unit, isa18.ReasonAmountExceeded), finding{
			priority: v1alpha1.AlarmMedium, summary: summarize(title(unit), "NAME has counted too much"),
			instruction: "Check the batch before you use it.", details: counted + ", which is more than the limit.",
		})
	}
	// A batch that is stopped or aborted is abandoned, so an uncertain amount needs no alarm. HoldOf also maps Stopping to Stopped, and
	// Aborting to Aborted.
	finalState := isa88.HoldOf(stateOf(unit))
	abandoned := finalState == isa88.Stopped || finalState == isa88.Aborted
	if run.Count.Uncertain && !abandoned {
		e.raise(ofUnit(unit, isa18.ReasonAmountUncertain), finding{
			priority: v1alpha1.AlarmMedium, summary: summarize(title(unit), "The amount of NAME is uncertain"),
			instruction: "Measure the batch before you use it.", details: counted + ", which may be too high or too low.",
			// While the Unit has the Held alarm, this alarm counts as its consequence.
			causes: []v1alpha1.AlarmSpec{ofUnit(unit, isa18.ReasonHeld)},
		})
	}
}
