package plantconfig

import (
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/difference"
)

// This file computes the Effects of an edit of the Unit itself, from which admission decides whether to allow the edit.
//
// Fewer changes matter while a Unit is at rest, but the runtime can still write some tags, such as those with a safe value.

// unitEffects returns the effects of the creation, edit or deletion of a Unit on that Unit.
func (x *Index) unitEffects(before, after metav1.Object) map[string]*Effects {
	if before == nil {
		// A new Unit is Idle, so its spec disturbs nothing. Only its owners matter, because they can cause its deletion later.
		owners := newOwners(&v1alpha1.Unit{}, after)
		return map[string]*Effects{after.GetName(): {Active: owners, Owners: owners}}
	}
	if after == nil {
		return map[string]*Effects{before.GetName(): {Active: []string{"its runtime stops the equipment and ends"}}}
	}
	const effect = "when and from where the Unit is held, or what it shows"
	e := &Effects{Active: describe("spec", objectChanges(before, after), effect), Owners: newOwners(before, after)}
	previous := &before.(*v1alpha1.Unit).Spec
	updated := &after.(*v1alpha1.Unit).Spec
	// The runtime may repeat the stop and abort sequences at rest, so their edited writes can reach a device without a command.
	if writes := stopWrites(updated); !slices.Equal(stopWrites(previous), writes) {
		for _, write := range writes {
			e.rewritten = append(e.rewritten, write.Tag)
		}
	}
	e.compareWrites(x.stopCommands(before.(*v1alpha1.Unit)), x.stopCommands(after.(*v1alpha1.Unit)))
	if !maps.Equal(previous.NodeSelector, updated.NodeSelector) {
		// The runtime may move to a node that does not reach the devices.
		e.changedAccess = map[string][]string{allDevices: {"nodeSelector"}}
	}
	atRest := describe("spec", objectChanges(before, after, harmlessAtRest(updated)...), effect)
	// These changes concern outputs only if the Unit has a tag that the runtime writes at rest.
	for _, m := range x.membersOf(keyOf(before)) {
		if slices.ContainsFunc(m.Spec.Tags, writtenAtRest) {
			e.AtRest = atRest
			break
		}
	}
	e.logicChanges = slices.Concat(
		describe("spec", difference.Describe(safeStateOf(previous), safeStateOf(updated)), "when the equipment counts as safe"),
		describe("spec.sequences", difference.Describe(sequencesOf(previous), sequencesOf(updated)), "what commands write"))
	// The changes that matter at rest also concern the logic, if the logic watches or writes any tag at rest.
	if len(usedAtRest(updated)) > 0 {
		e.logicChanges = append(e.logicChanges, atRest...)
	}
	return map[string]*Effects{before.GetName(): e}
}

// harmlessAtRest returns the fields of a Unit whose changes are left out of Effects.AtRest.
func harmlessAtRest(spec *v1alpha1.UnitSpec) []string {
	fields := []string{
		// At rest, no fault holds the Unit, and users write no Outputs.
		"unknownHoldAfter", "interlocks", "completeWhen", "metrics",
		// unitEffects reports changes of these fields separately, in Effects.logicChanges.
		"sequences", "safeWhen", "safeWithin",
	}
	// The reset sequence needs no START, so a parameter that this sequence writes to a device matters at rest.
	if !resetWritesParameter(spec) {
		fields = append(fields, "parameters")
	}
	return fields
}

func resetWritesParameter(spec *v1alpha1.UnitSpec) bool {
	return slices.ContainsFunc(spec.Sequences.Steps(v1alpha1.SequenceReset), func(step v1alpha1.Step) bool {
		return step.Write != nil && step.Write.ValueParameter != ""
	})
}

func safeStateOf(spec *v1alpha1.UnitSpec) Logic {
	return Logic{SafeWhen: spec.SafeWhen, SafeWithin: spec.SafeWithin}
}

func sequencesOf(spec *v1alpha1.UnitSpec) v1alpha1.Sequences {
	return ptr.Deref(spec.Sequences, v1alpha1.Sequences{})
}
