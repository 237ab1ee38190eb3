package plantconfig

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// A device can wait for its pending stop for weeks, so only the edits that can keep this stop from it are locked meanwhile. They change a
// write of the stop, or how the device is reached (effects_access.go).

// deviceWrite is a write that the stop of a device can contain.
type deviceWrite struct {
	tag, module string
	// always is true for a safe value and the end of a pulse. Other writes count only if the stop or abort sequence has them.
	always bool
}

// ChangedPendingStops returns the tags whose write in a pending stop the edit removes, adds or changes.
func (e *Effects) ChangedPendingStops(unit *v1alpha1.Unit) []string {
	pending := unit.Status.PendingStops()
	steps := stopWrites(&unit.Spec)
	tags := sets.New[string]()
	for _, w := range e.changedWrites {
		inSteps := slices.ContainsFunc(steps, func(step v1alpha1.WriteStep) bool { return step.Tag == w.tag })
		if slices.Contains(pending, w.module) && (w.always || inSteps) {
			tags.Insert(w.tag)
		}
	}
	return sets.List(tags)
}

// compareWrites adds the writes that only one of two versions has.
func (e *Effects) compareWrites(before, after map[string]deviceWrite) {
	for key := range sets.KeySet(before).SymmetricDifference(sets.KeySet(after)) {
		e.changedWrites = append(e.changedWrites, cmp.Or(before[key], after[key]))
	}
}

// stopCommands returns the writes of the stop and abort sequences. A key has the position among the writes to the same device.
func (x *Index) stopCommands(unit *v1alpha1.Unit) map[string]deviceWrite {
	moduleOf := map[string]string{}
	for _, member := range x.membersOf(keyOf(unit)) {
		for _, tag := range member.Spec.Tags {
			moduleOf[member.Name+"/"+tag.Name] = tag.IOModuleRef.Name
		}
	}
	writes := map[string]deviceWrite{}
	for _, sequence := range []v1alpha1.SequenceName{v1alpha1.SequenceStop, v1alpha1.SequenceAbort} {
		position := map[string]int{}
		for _, step := range unit.Spec.Sequences.StopSteps(sequence) {
			if step.Write != nil {
				w := deviceWrite{tag: step.Write.Tag, module: moduleOf[step.Write.Tag], always: true}
				position[w.module]++
				writes[fmt.Sprintln(sequence, position[w.module], *step.Write)] = w
			}
		}
	}
	return writes
}
