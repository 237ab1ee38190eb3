package lint

import (
	"slices"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// warnAboutToggles warns if a stop presses a button of start or restart, because the runtime repeats stop commands. It skips a start that
// also sends its own code, such as the one before a shared strobe.
func (c *check) warnAboutToggles(references []plantconfig.Reference, tags map[runtimeapi.TagKey]*plantconfig.Tag) {
	writes := xslices.Filter(references, func(r plantconfig.Reference) bool { return r.Write != nil && tags[r.Tag] != nil })
	for _, stop := range writes {
		toggles := func(start v1alpha1.SequenceName) bool {
			return repeats(writes, start, stop) && !hasOwnCode(writes, tags, start, stop)
		}
		presses := tags[stop.Tag].Role == v1alpha1.TagRoleCommand && !plantconfig.SameValue(stop.Write.Value, "0")
		if stop.Sequence.Stops() && presses && (toggles(v1alpha1.SequenceStart) || toggles(v1alpha1.SequenceRestart)) {
			c.warn(stop.Path, stop.Write.Tag,
				"is also written to start. If it is a toggle, a repeated stop starts the equipment: use a stop button")
		}
	}
}

// hasOwnCode reports whether a start sends a code to the equipment of a stop's button, and that stop does not send the same code. A code
// is a Command, or a number for a tag that the stop writes too.
func hasOwnCode(
	writes []plantconfig.Reference, tags map[runtimeapi.TagKey]*plantconfig.Tag, start v1alpha1.SequenceName, stop plantconfig.Reference,
) bool {
	return slices.ContainsFunc(writes, func(r plantconfig.Reference) bool {
		tag := tags[r.Tag]
		isNumber := r.Write.Value != "true" && r.Write.Value != "false"
		inStop := slices.ContainsFunc(writes, func(w plantconfig.Reference) bool { return w.Sequence == stop.Sequence && w.Tag == r.Tag })
		isCode := tag.Role == v1alpha1.TagRoleCommand || (isNumber && inStop)
		// A pulsed button of another ControlModule starts other equipment.
		related := r.Tag.ControlModule == stop.Tag.ControlModule || (tag.IOModule == tags[stop.Tag].IOModule && tag.Pulse == nil)
		return r.Sequence == start && isCode && related && !repeats(writes, stop.Sequence, r)
	})
}

// repeats reports whether a sequence writes the same value to the same tag as a step.
func repeats(writes []plantconfig.Reference, sequence v1alpha1.SequenceName, step plantconfig.Reference) bool {
	return slices.ContainsFunc(writes, func(r plantconfig.Reference) bool {
		return r.Sequence == sequence && r.Tag == step.Tag && plantconfig.SameValue(r.Write.Value, step.Write.Value)
	})
}
