package unit

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/lint"
)

// This file finds the errors in a Unit's configuration that refuse START, RESTART and RESET. The search is expensive, so it runs only in
// states that allow one of these commands, and its result is cached.

// needsConfigErrors reports whether a decision needs the errors in the configuration. It does if the state allows START, RESTART or RESET,
// or is about to lead to such a state. For example, Holding leads to Held as soon as the runtime has done its work (applied).
func (f facts) needsConfigErrors() bool {
	if f.stopPending() {
		return false
	}
	state := stateOf(f.unit)
	next, _ := isa88.Completed(state)
	aboutToAllowCommand := nextCommand(next) != "" && f.runtime.applied(f.unit)
	return nextCommand(state) != "" || aboutToAllowCommand
}

// stopPending reports whether this decision gets a HOLD, STOP or ABORT. Such a decision spends no time on blockers.
func (f facts) stopPending() bool {
	c := pendingCommand(&f.unit.Status)
	return c != nil && c.Command.Stops()
}

// findConfigErrors returns a blocker for each tag, condition and step of a Unit that cannot work, or is unsafe.
// members are the Unit's ControlModules.
func (c *Controller) findConfigErrors(
	unit *v1alpha1.Unit, members []*v1alpha1.ControlModule, specOf plantconfig.SpecLookup,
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
		// Two tags that write the same output block both Units. Ask the index, because only the newer tag's ControlModule shows the
		// conflict in its status.
		for _, conflict := range c.Index.Conflicts(member) {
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
	tooOld := b.runtimeReports() && !b.runtime.reported.ChecksPlausibility
	return slices.DeleteFunc(slices.Clone(b.invalid), func(blocker v1alpha1.UnitBlocker) bool {
		return blocker.Reason == v1alpha1.ReasonLogicUnsafe && blocker.Object == v1alpha1.ObjectRuntime && !tooOld
	})
}

// configErrorCache has the result of findConfigErrors for each Unit until an edit concerns it. The search reads all tags, so a
// fault of a device must not repeat it for a thousand Units.
type configErrorCache struct {
	mu      sync.Mutex
	results map[types.NamespacedName]*configErrorResult
}

type configErrorResult struct {
	uid        types.UID
	generation int64
	// find searches on its first call, and returns the same result on later calls.
	find func() []v1alpha1.UnitBlocker
}

// isFor reports whether the result belongs to this version of the Unit's spec.
func (r *configErrorResult) isFor(unit *v1alpha1.Unit) bool {
	return r.uid == unit.UID && r.generation == unit.Generation
}

// get returns the cached result for a Unit, or calls find. It stores the entry before find runs, so that a forget during the search
// removes the result, which may be stale.
func (c *configErrorCache) get(unit *v1alpha1.Unit, find func() []v1alpha1.UnitBlocker) []v1alpha1.UnitBlocker {
	c.mu.Lock()
	result := c.results[work.Key(unit)]
	if result == nil || !result.isFor(unit) {
		result = &configErrorResult{uid: unit.UID, generation: unit.Generation, find: sync.OnceValue(find)}
		c.results[work.Key(unit)] = result
	}
	c.mu.Unlock()
	return result.find()
}

func (c *configErrorCache) forget(unit types.NamespacedName) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.results, unit)
}
