package plantconfig

import (
	"cmp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// A runtime applies an edit at once, even while its Unit controls equipment. So admission first asks what the edit would do to each Unit,
// and refuses a risky edit unless the user has unlocked the Unit or may override the protection.
//
// The risk depends on the state of the Unit. While the Unit is active, as in Running, almost every change matters. In Stopped, Aborted and
// Complete, the Unit is at rest, but its runtime still writes safe values, watches spec.safeWhen, and can repeat stop commands. Changes of
// these things therefore matter at rest too.
//
// Effects has the results for all states, and admission selects those for the current state.

// CauseUnitLocked is in the details of a refused edit, once for each Unit that needs an unlock. Its message is the name of the Unit.
const CauseUnitLocked metav1.CauseType = "UnitLocked"

// Effects are the effects of an edit on one Unit.
type Effects struct {
	// Active has a message for each change that matters while the Unit is active.
	Active []string
	// AtRest has a message for each change that concerns an output which the runtime still writes at rest.
	AtRest []string
	// Watchdogs are the watchdog tags that are new or have a new location.
	Watchdogs []string
	// Owners describes the new entries in metadata.ownerReferences of the Unit.
	Owners []string
	// Leaving are the tags whose previous output no longer gets a safe value.
	Leaving []string
	// Growth is the change of the number of tags.
	Growth int

	// logicChanges describes the changes of the Unit's own spec that matter at rest: those of safeWhen, and of the steps that can run then.
	logicChanges []string
	// tagChangeLookups are functions that take a tag, and describe how the edit changes that tag. They return nil for a tag that is not
	// affected. The lookup is deferred because only OnLogicAtRest gets the Unit's spec, and so knows which tags to ask for.
	tagChangeLookups []func(runtimeapi.TagKey) []string
	// These two lists have the tags whose written value or address the edit changes. Rewrites combines them.
	//	rewritten          tags that the runtime writes automatically at rest, for example with a safe value
	//	rewrittenInSteps   other writable tags, which matter only if the stop or abort sequence writes them
	rewritten, rewrittenInSteps []string
	// changedWrites are the writes that the edit removes, adds or changes.
	changedWrites []deviceWrite
	// changedAccess has the edited fields that decide how a device is reached, by the name of its IOModule or by allDevices.
	changedAccess map[string][]string
}

// Rewrites returns the tags for which the edit would make the runtime write another value, or write to another address, although no user
// has sent a command. An example is a changed safe value in a Stopped Unit. For an Idle Unit, see ChangedPendingStops.
func (e *Effects) Rewrites(unit *v1alpha1.Unit) []string {
	if unit.Status.State == v1alpha1.UnitIdle {
		return nil
	}
	tags := sets.New(e.rewritten...)
	for _, write := range stopWrites(&unit.Spec) {
		if slices.Contains(e.rewrittenInSteps, write.Tag) {
			tags.Insert(write.Tag)
		}
	}
	return sets.List(tags)
}

// stopWrites returns the writes that the runtime may repeat in Stopped, Aborted and Complete.
func stopWrites(spec *v1alpha1.UnitSpec) []v1alpha1.WriteStep {
	var writes []v1alpha1.WriteStep
	for _, step := range slices.Concat(spec.Sequences.StopSteps(v1alpha1.SequenceStop), spec.Sequences.StopSteps(v1alpha1.SequenceAbort)) {
		if step.Write != nil {
			writes = append(writes, *step.Write)
		}
	}
	return writes
}

// OnLogicAtRest describes the changes that concern what the runtime watches or sends in Stopped, Aborted and Complete.
func (e *Effects) OnLogicAtRest(spec *v1alpha1.UnitSpec) []string {
	found := slices.Clone(e.logicChanges)
	for _, tag := range usedAtRest(spec) {
		for _, changesOf := range e.tagChangeLookups {
			for _, text := range changesOf(tag) {
				if !slices.Contains(found, text) {
					found = append(found, text)
				}
			}
		}
	}
	return found
}

// usedAtRest returns the tags of safeWhen, and of the sequences that can run while the Unit is at rest: stop, abort and reset.
func usedAtRest(spec *v1alpha1.UnitSpec) []runtimeapi.TagKey {
	sequences := []v1alpha1.SequenceName{v1alpha1.SequenceStop, v1alpha1.SequenceAbort, v1alpha1.SequenceReset}
	var tags []runtimeapi.TagKey
	for _, r := range LogicOf(spec).References() {
		if r.inSafeWhen || slices.Contains(sequences, r.Sequence) {
			tags = append(tags, r.Tag)
		}
	}
	return tags
}

// AddConflicts adds conflicts, in which two tags write the same output, to the effects on the Units of both tags. A conflict matters to
// both Units because the writes of either may be skipped or undone.
func AddConflicts(effects map[string]*Effects, conflicts []Conflict) {
	for _, conflict := range conflicts {
		for _, writer := range []Writer{conflict.Newer, conflict.Older} {
			if effects[writer.Unit] == nil {
				effects[writer.Unit] = &Effects{}
			}
			e := effects[writer.Unit]
			e.Active = append(e.Active, conflict.String())
			e.tagChangeLookups = append(e.tagChangeLookups, func(key runtimeapi.TagKey) []string {
				if key != writer.TagKey {
					return nil
				}
				return []string{conflict.String()}
			})
		}
	}
}

// EffectsOf returns the effects of an edit by the name of the Unit. before is nil for a creation, after for a deletion.
func (x *Index) EffectsOf(before, after metav1.Object) map[string]*Effects {
	switch cmp.Or(after, before).(type) {
	case *v1alpha1.Unit:
		return x.unitEffects(before, after)
	case *v1alpha1.ControlModule:
		effects := map[string]*Effects{}
		// An edit can move the ControlModule to another Unit. The old Unit then sees a deletion, and the new one a creation.
		for _, version := range []metav1.Object{before, after} {
			if c, ok := version.(*v1alpha1.ControlModule); ok && effects[unitOf(c).Name] == nil {
				effects[unitOf(c).Name] = x.controlModuleEffects(inUnitOf(c, before), inUnitOf(c, after))
			}
		}
		return effects
	default:
		return x.deviceEffects(before, after)
	}
}

// writtenAtRest reports whether the runtime can write a tag in Stopped without a command. That includes a tag with a pulse, because a
// restarted runtime writes 0 or false to end a pulse that may have been interrupted.
func writtenAtRest(tag v1alpha1.Tag) bool {
	periodic := tag.Role == v1alpha1.TagRoleWatchdog || tag.RefreshPeriod != nil
	hasSafeValueOrPulse := tag.SafeValue != nil || tag.Pulse != nil
	return periodic || hasSafeValueOrPulse
}

// inUnitOf returns version, the old or new version of a ControlModule, if it belongs to the same Unit as c. Otherwise, or if version is
// nil, it returns a ControlModule without tags. A creation, deletion or move can then be compared like any other edit.
func inUnitOf(c *v1alpha1.ControlModule, version metav1.Object) *v1alpha1.ControlModule {
	if other, ok := version.(*v1alpha1.ControlModule); ok && unitOf(other) == unitOf(c) {
		return other
	}
	return &v1alpha1.ControlModule{ObjectMeta: c.ObjectMeta, Spec: v1alpha1.ControlModuleSpec{UnitRef: c.Spec.UnitRef}}
}
