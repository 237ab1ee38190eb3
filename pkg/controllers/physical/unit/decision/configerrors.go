package decision

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/lint"
)

// This file finds the errors in a Unit's configuration that refuse START, RESTART and RESET. The search is expensive, so it runs only in
// states that allow one of these commands, and the controller caches its result.

// NeedsConfigErrors reports whether a decision needs the errors in the configuration. It does if the state allows START, RESTART or RESET,
// or is about to lead to such a state. For example, Holding leads to Held as soon as the runtime has done its work (applied).
func (f Facts) NeedsConfigErrors() bool {
	if f.stopPending() {
		return false
	}
	state := StateOf(f.Unit)
	next, _ := isa88.Completed(state)
	aboutToAllowCommand := NextCommand(next) != "" && f.Runtime.applied(f.Unit)
	return NextCommand(state) != "" || aboutToAllowCommand
}

// stopPending reports whether this decision gets a HOLD, STOP or ABORT. Such a decision spends no time on blockers.
func (f Facts) stopPending() bool {
	c := PendingCommand(&f.Unit.Status)
	return c != nil && c.Command.Stops()
}

// ConfigErrors returns a blocker for each tag, condition and step of a Unit that cannot work, or is unsafe.
// members are the Unit's ControlModules, and conflictsOf returns the outputs that one of them shares with other tags.
func ConfigErrors(
	unit *v1alpha1.Unit, members []*v1alpha1.ControlModule, specOf plantconfig.SpecLookup,
	conflictsOf func(metav1.Object) []plantconfig.Conflict,
) []v1alpha1.UnitBlocker {
	// Sort the ControlModules, so that those from the cache and those from the store give the same result.
	members = slices.SortedFunc(slices.Values(members), func(a, b *v1alpha1.ControlModule) int { return strings.Compare(a.Name, b.Name) })
	var all []v1alpha1.UnitBlocker
	channelsOf := specOf.Channels()
	seen := map[plantconfig.Conflict]bool{}
	for _, member := range members {
		if plantconfig.IsMonitorOnly(unit, member) {
			continue
		}
		for _, err := range lint.UncheckedAlarms(member, channelsOf) {
			message := fmt.Sprintf("ControlModule %s: %s: %s", member.Name, err.Field, lint.Problem(err))
			all = append(all, v1alpha1.UnitBlocker{Reason: v1alpha1.ReasonLogicUnsafe, Message: message})
		}
		resolved := meta.FindStatusCondition(member.Status.Conditions, v1alpha1.ConditionReferencesResolved)
		if resolved != nil && resolved.Reason == v1alpha1.ReasonTagInvalid {
			// Refuse the start, because an invalid safe value would keep the Unit in Holding or Stopping.
			all = append(all, v1alpha1.UnitBlocker{
				Reason: v1alpha1.ReasonTagInvalid, Object: member.Name, Overridable: true,
				Message: fmt.Sprintf("ControlModule %s: %s", member.Name, resolved.Message),
			})
		}
		// Two tags that write the same output block both Units. The status is not enough, because only the newer tag's ControlModule
		// shows the conflict.
		for _, conflict := range conflictsOf(member) {
			if !seen[conflict] {
				seen[conflict] = true
				all = append(all, v1alpha1.UnitBlocker{
					Reason: v1alpha1.ReasonWrittenByOtherTag, Object: member.Name, Overridable: true, Message: conflict.String(),
				})
			}
		}
	}
	config := plantconfig.Of(plantconfig.Objects{Unit: unit, ControlModules: members})
	errs := config.CheckReferences(config.Logic.References(), specOf)
	if len(errs) == 0 {
		errs = config.CheckRanges(specOf)
	}
	unsafe := lint.Unsafe(config, specOf)
	for _, err := range errs {
		if err.Origin == plantconfig.OriginRangeEnd {
			unsafe = append(unsafe, err)
			continue
		}
		all = append(all, v1alpha1.UnitBlocker{Reason: v1alpha1.ReasonLogicInvalid, Message: err.Error()})
	}
	for _, err := range unsafe {
		all = append(all, v1alpha1.UnitBlocker{Reason: v1alpha1.ReasonLogicUnsafe, Message: err.Field + ": " + lint.Problem(err)})
	}
	if tag := config.ReliesOnPlausibility(channelsOf); tag != "" {
		all = append(all, v1alpha1.UnitBlocker{
			Reason: v1alpha1.ReasonLogicUnsafe, Object: v1alpha1.ObjectRuntime,
			Message: "the runtime is too old to notice a wire break at " + tag + ". Wait for its new pod",
		})
	}
	return all
}

// configBlockers returns the errors in the configuration. The one about the runtime applies only if that checks no plausibility.
func (b *statusBuilder) configBlockers() []v1alpha1.UnitBlocker {
	tooOld := b.runtimeReports() && !b.Runtime.Reported.ChecksPlausibility
	return slices.DeleteFunc(slices.Clone(b.Invalid), func(blocker v1alpha1.UnitBlocker) bool {
		return blocker.Reason == v1alpha1.ReasonLogicUnsafe && blocker.Object == v1alpha1.ObjectRuntime && !tooOld
	})
}
