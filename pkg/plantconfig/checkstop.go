package plantconfig

import (
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// This file checks that a Unit can stop everything that it starts. How it stops depends on the role of the written tag:
//
//	Output     has a safe value, such as "closed" for a valve, which the runtime writes automatically
//	Command    is an event, such as a start button; the sequences hold, stop and abort must send its stop (see commands.go)
//	Trigger    is an event that needs no stop, such as a fault reset
//	Setpoint   is a setting, such as a speed, which these sequences must not write
//
// The conditions in spec.safeWhen then confirm that the equipment has really stopped.

// CheckStop checks that the stop sequences start nothing, that they send a Command if one needs it, and that safeWhen shows the effect.
// It also checks that the reset sequence leaves nothing on. A tag that does not exist breaks none of these rules.
func (c Config) CheckStop(specOf SpecLookup) field.ErrorList {
	references := c.Logic.References()
	channelsOf := specOf.Channels()
	return c.checkStop(references, c.FindTags(references, channelsOf), channelsOf, specOf)
}

func (c Config) checkStop(
	references []Reference, tags map[runtimeapi.TagKey]*Tag, channelsOf func(module string) Channels, specOf SpecLookup,
) field.ErrorList {
	plan := c.commandPlan(references)
	var errs field.ErrorList
	for _, name := range stopSequences {
		errs = append(errs, plan.checkStopSequence(name)...)
	}
	noCommand, _ := plan.checkStops()
	errs = slices.Concat(errs, noCommand, checkReset(references, tags))
	readsBack := func(key runtimeapi.TagKey) bool {
		return tags[key] != nil && c.readsBack(tags[key], channelsOf, specOf)
	}
	return append(errs, c.checkSafeWhen(references, plan.commands, readsBack)...)
}

// checkSafeWhen checks that safeWhen can confirm a stop.
func (c Config) checkSafeWhen(references []Reference, commands []*Tag, readsBack func(runtimeapi.TagKey) bool) field.ErrorList {
	path := field.NewPath("spec", "safeWhen")
	if len(c.Logic.SafeWhen) == 0 {
		if len(commands) == 0 {
			return nil
		}
		return field.ErrorList{field.Required(path, fmt.Sprintf(
			`tag %s is a Command. Add a condition that shows the stop, such as {tag: pump/running, in: ["false"]}`, commands[0].Path()))}
	}
	// safeWhen needs a tag that the Unit does not write itself, because reading back an output does not prove that the equipment stopped.
	for _, r := range references {
		if r.inSafeWhen && !readsBack(r.Tag) {
			return nil
		}
	}
	return field.ErrorList{field.Forbidden(path,
		"only reads back what the Unit writes. Add a tag that shows the effect, such as a state, a speed or a flow")}
}

// checkStopSequence checks that hold, stop or abort switches nothing on, and that it ends in time.
func (p commandPlan) checkStopSequence(name v1alpha1.SequenceName) field.ErrorList {
	var (
		errs      field.ErrorList
		pulseTime time.Duration
	)
	for _, w := range p.writes[name] {
		switch tag := w.tag; {
		case tag.SafeValue != nil && !SameValue(w.Write.Value, *tag.SafeValue):
			errs = append(errs, field.Invalid(w.Parent.Child("value"), physicalrules.Cut(w.Write.Value), fmt.Sprintf(
				`must be %q: %s must not switch Output %s on. For a button, replace its safeValue by "role: Command, pulse: 300ms"`,
				physicalrules.Cut(*tag.SafeValue), name, tag.Path())))
		case tag.Role == v1alpha1.TagRoleSetpoint:
			errs = append(errs, field.Invalid(w.Path, tag.Path(), fmt.Sprintf(
				`is a Setpoint, which %s must not write. If it stops the equipment, give it a safeValue or "role: Command"`, name)))
		case tag.Pulse != nil:
			pulseTime += tag.Pulse.Duration
		}
	}
	// Check the time limit of the sequence again with its pulses. The validation of the Unit sees only the waits, because pulses are set
	// in ControlModules.
	if sequences := p.Logic.Sequences; pulseTime > 0 {
		path := field.NewPath("spec", "sequences", string(name))
		errs = append(errs, physicalrules.ValidateStopTime(sequences, name, sequences.TotalWait(name)+pulseTime, path)...)
	}
	return errs
}

// checkReset checks that the last write of each Output in the reset sequence is its safe value. Nothing supervises an Output in Idle.
func checkReset(references []Reference, tags map[runtimeapi.TagKey]*Tag) field.ErrorList {
	var errs field.ErrorList
	writtenLater := map[runtimeapi.TagKey]bool{}
	for _, r := range slices.Backward(references) {
		if r.Sequence != v1alpha1.SequenceReset || r.Write == nil {
			continue
		}
		switch tag := tags[r.Tag]; {
		case tag == nil || tag.SafeValue == nil: // Not an Output.
		case writtenLater[r.Tag]: // The loop runs backwards, so it has already checked the last write.
		case r.Write.ValueParameter != "" || !SameValue(r.Write.Value, *tag.SafeValue):
			errs = append(errs, field.Invalid(r.Path, tag.Path(), fmt.Sprintf(
				"would stay on in Idle: reset must leave each Output at its safe value. Add a step that writes %q",
				physicalrules.Cut(*tag.SafeValue))))
		}
		writtenLater[r.Tag] = true
	}
	return errs
}

// readsBack reports whether the Unit writes a tag, or another one at the same address in the same device.
func (c Config) readsBack(read *Tag, channelsOf func(module string) Channels, specOf SpecLookup) bool {
	outputsOf := func(tag *Tag) (device string, outputs []driver.Output) {
		if channels := channelsOf(tag.IOModule); channels.module != nil {
			module := &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: tag.IOModule}, Spec: *specOf(tag.IOModule)}
			return deviceOf(module), outputsAt(tag, channels)
		}
		return "", nil
	}
	device, outputs := outputsOf(read)
	writesThere := func(tag Tag) bool {
		if !tag.writes() {
			return false
		}
		writtenDevice, written := outputsOf(&tag)
		return writtenDevice == device && overlap(outputs, written)
	}
	if read.writes() {
		return true
	}
	return len(outputs) > 0 && slices.ContainsFunc(c.Tags, writesThere)
}
