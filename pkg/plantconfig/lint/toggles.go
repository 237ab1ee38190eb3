package lint

import (
	"fmt"
	"slices"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// findToggles returns the steps of stop sequences that press the same button as start or restart. The runtime repeats stop commands, so a
// toggle would start the equipment again.
//
// No field distinguishes a toggle from a button such as "close the gate", which both sequences may need. So a step is only suspected if
// something else starts the equipment, and safeWhen reads nothing of the button's ControlModule.
func findToggles(
	config plantconfig.Config, references []plantconfig.Reference, tags map[runtimeapi.TagKey]*plantconfig.Tag,
) (refused, suspected field.ErrorList) {
	writes := xslices.Filter(references, func(r plantconfig.Reference) bool { return r.Write != nil })
	if slices.ContainsFunc(writes, func(r plantconfig.Reference) bool { return tags[r.Tag] == nil }) {
		return nil, nil // The missing tag may be the code that the button executes.
	}
	feedback := plantconfig.Logic{SafeWhen: config.Logic.SafeWhen}.References()
	for _, stop := range writes {
		toggles := func(start v1alpha1.SequenceName) bool {
			return writesSame(writes, start, stop) && !startDiffers(writes, tags, start, stop)
		}
		onlyButton := func(start v1alpha1.SequenceName) bool {
			return !slices.ContainsFunc(writes, func(r plantconfig.Reference) bool {
				tag := tags[r.Tag]
				switches := r.Sequence == start && r.Tag != stop.Tag && tag.Role != v1alpha1.TagRoleSetpoint
				return switches && !plantconfig.StartsNothing(v1alpha1.TagWrite{Tag: r.Write.Tag, Value: r.Write.Value}, tag.SafeValue,
					config.Logic.Sequences)
			})
		}
		presses := tags[stop.Tag].Role == v1alpha1.TagRoleCommand && !plantconfig.SameValue(stop.Write.Value, "0")
		starts := xslices.Filter([]v1alpha1.SequenceName{v1alpha1.SequenceStart, v1alpha1.SequenceRestart}, toggles)
		if !stop.Sequence.Stops() || !presses || len(starts) == 0 {
			continue
		}
		alone := xslices.Filter(starts, onlyButton)
		named := slices.Concat(alone, starts)[0]
		err := field.Invalid(stop.Path, stop.Write.Tag,
			fmt.Sprintf("%s writes the same value. If it is a toggle, a repeated stop starts the equipment: use a stop button", named))
		switch {
		case len(alone) > 0:
			err.Detail += ". If it only closes or stops something, remove it from " + string(named)
			refused = append(refused, err)
		case slices.ContainsFunc(feedback, func(r plantconfig.Reference) bool { return r.Tag.ControlModule == stop.Tag.ControlModule }):
			err.Detail += ". If it only closes or stops something, move its tag to a new ControlModule"
			refused = append(refused, err)
		default:
			suspected = append(suspected, err)
		}
	}
	return refused, suspected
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
