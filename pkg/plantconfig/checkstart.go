package plantconfig

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// This file compares the start sequence with the stop sequences, with restart and with safeWhen.

// checkRepeatedStarts refuses a stop command that a start sends too. The runtime repeats stop commands, so a toggle would start the
// equipment again.
func (p commandPlan) checkRepeatedStarts() (errs field.ErrorList) {
	for _, name := range stopSequences {
		for _, stop := range p.writes[name] {
			if !stop.tag.isCommand() || SameValue(stop.Write.Value, "0") || p.named.Has(stop.tag.Path()) {
				continue
			}
			i := slices.IndexFunc(startSequences, func(start v1alpha1.SequenceName) bool {
				return p.repeated(stop, start) && !p.differInCode(start, stop)
			})
			if i >= 0 {
				errs = append(errs, field.Invalid(stop.Path, stop.tag.Path(), fmt.Sprintf(
					"%s writes the same value. If it is a toggle, a repeated stop starts the equipment: use a stop button. "+
						"If it only stops, name it in the stoppedBy of the start Command. %s", startSequences[i], orTrigger)))
			}
		}
	}
	return errs
}

// differInCode reports whether a start and the sequence of a stop command both write a code, and the start writes a value that the stop
// does not. A code is a Command without a pulse in the same ControlModule, or the stop command's tag if it names itself in stoppedBy.
func (p commandPlan) differInCode(start v1alpha1.SequenceName, stop tagWrite) bool {
	namesItself := slices.Contains(stop.tag.stoppedBy, stop.tag.Path())
	return p.anyWrite(func(w tagWrite) bool {
		isWord := w.tag.isCommand() && w.tag.Pulse == nil && w.tag.ControlModule == stop.tag.ControlModule
		isCode := isWord || (namesItself && w.tag == stop.tag && w.sends())
		return isCode && p.sent(w.tag, stop.Sequence) && !p.repeated(w, stop.Sequence)
	}, start)
}

// checkRestart checks that restart resumes each Output and Command of start. A missing restart sequence has its own error.
func (p commandPlan) checkRestart() (errs field.ErrorList) {
	const restart = v1alpha1.SequenceRestart
	if len(p.Logic.Sequences.Declared(restart)) == 0 || p.incomplete.Has(restart) {
		return nil
	}
	path := field.NewPath("spec", "sequences", string(restart))
	for _, output := range p.leftOn() {
		if !p.sent(output, restart) {
			errs = append(errs, field.Required(path, fmt.Sprintf(
				"start leaves Output %s on, and a hold switches it off. Write it in restart too. To leave it off, write its safeValue",
				output.Path())))
		}
	}
	var checked []*Tag
	for _, w := range p.writes[v1alpha1.SequenceStart] {
		if !w.tag.isCommand() || !w.sends() || !p.needsStop(w.tag) || slices.Contains(checked, w.tag) {
			continue
		}
		checked = append(checked, w.tag)
		if !p.resumes(w.tag) && !slices.ContainsFunc(w.tag.stoppedBy, p.mayComeLater) {
			errs = append(errs, field.Required(path, fmt.Sprintf(
				"start sends Command %s, and a hold stops its equipment. Send it in restart too. To leave the equipment off, send its stop",
				w.tag.Path())))
		}
	}
	return errs
}

// resumes reports whether restart sends a Command, one of its stops, or another Command with one of these stops.
func (p commandPlan) resumes(command *Tag) bool {
	stops := p.stopsOf(command)
	isStop := func(tag *Tag) bool { return tag == command || slices.Contains(stops, tag) }
	return p.anyWrite(func(w tagWrite) bool {
		sharesStop := w.tag.isCommand() && p.needsStop(w.tag) && slices.ContainsFunc(p.stopsOf(w.tag), isStop)
		return w.sends() && !w.switchesOn() && (isStop(w.tag) || sharesStop)
	}, v1alpha1.SequenceRestart)
}

// leftOn returns the Outputs whose last write in start is not their safe value.
func (p commandPlan) leftOn() []*Tag {
	var outputs []*Tag
	for _, w := range p.writes[v1alpha1.SequenceStart] {
		outputs = slices.DeleteFunc(outputs, func(tag *Tag) bool { return tag == w.tag })
		if w.switchesOn() {
			outputs = append(outputs, w.tag)
		}
	}
	return outputs
}

// checkSensor requires safeWhen if start acts, but no Output shows it. A Unit with a Command has its own error.
func (p commandPlan) checkSensor() field.ErrorList {
	writes := p.writes[v1alpha1.SequenceStart]
	i := slices.IndexFunc(writes, func(w tagWrite) bool { return w.tag.SafeValue != nil || w.tag.trigger })
	shown := len(p.Logic.SafeWhen) > 0 || len(p.leftOn()) > 0
	if i < 0 || shown || len(p.commands) > 0 || p.incomplete.Has(v1alpha1.SequenceStart) {
		return nil
	}
	return field.ErrorList{field.Required(field.NewPath("spec", "safeWhen"), fmt.Sprintf(
		`start writes %s, but leaves no Output on. For a start button, set "role: Command, pulse: 300ms". `+
			"For a timed dose, use completeWhen. Otherwise add a sensor that shows the stop", writes[i].tag.Path()))}
}
