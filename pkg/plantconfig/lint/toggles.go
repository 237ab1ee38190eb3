package lint

import (
	"slices"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// warnAboutToggles warns if a stop sequence presses the same button as start or restart. The runtime repeats stop commands, so a toggle
// would start the equipment again.
func (c *check) warnAboutToggles(references []plantconfig.Reference, tags map[runtimeapi.TagKey]*plantconfig.Tag) {
	writes := xslices.Filter(references, func(r plantconfig.Reference) bool { return r.Write != nil && tags[r.Tag] != nil })
	for _, stop := range writes {
		toggles := func(start v1alpha1.SequenceName) bool {
			return writesSame(writes, start, stop) && !startDiffers(writes, tags, start, stop)
		}
		presses := tags[stop.Tag].Role == v1alpha1.TagRoleCommand && !plantconfig.SameValue(stop.Write.Value, "0")
		if stop.Sequence.Stops() && presses && (toggles(v1alpha1.SequenceStart) || toggles(v1alpha1.SequenceRestart)) {
			c.warn(stop.Path, stop.Write.Tag,
				"start or restart writes the same value. If it is a toggle, a repeated stop starts the equipment: use a stop button")
		}
	}
}

// startDiffers reports whether a start also sends the equipment a code that the stop does not send. The shared button then only means
// "execute". A code is a write to a Command, or a number for a tag that the stop writes too.
func startDiffers(
	writes []plantconfig.Reference, tags map[runtimeapi.TagKey]*plantconfig.Tag, start v1alpha1.SequenceName, stop plantconfig.Reference,
) bool {
	return slices.ContainsFunc(writes, func(r plantconfig.Reference) bool {
		tag := tags[r.Tag]
		isNumber := r.Write.Value != "true" && r.Write.Value != "false"
		inStop := slices.ContainsFunc(writes, func(w plantconfig.Reference) bool { return w.Sequence == stop.Sequence && w.Tag == r.Tag })
		isCode := tag.Role == v1alpha1.TagRoleCommand || (isNumber && inStop)
		// A pulsed button of another ControlModule starts other equipment.
		related := r.Tag.ControlModule == stop.Tag.ControlModule || (tag.IOModule == tags[stop.Tag].IOModule && tag.Pulse == nil)
		return r.Sequence == start && isCode && related && !writesSame(writes, stop.Sequence, r)
	})
}

// writesSame reports whether a sequence writes the same value to the same tag as a step.
func writesSame(writes []plantconfig.Reference, sequence v1alpha1.SequenceName, step plantconfig.Reference) bool {
	return slices.ContainsFunc(writes, func(r plantconfig.Reference) bool {
		return r.Sequence == sequence && r.Tag == step.Tag && plantconfig.SameValue(r.Write.Value, step.Write.Value)
	})
}
