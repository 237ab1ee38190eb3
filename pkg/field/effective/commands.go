package effective

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// commandCheck checks that a Unit can stop what its sequences start, and can see that it has stopped.
type commandCheck struct {
	config     Config
	references []Reference
	tags       map[runtimeapi.TagKey]*Tag
	channelsOf func(module string) Channels
	specOf     SpecLookup
	// commands are the steps that write a tag without a hold value to start or stop. stopCommands are those of hold, stop and abort.
	commands, stopCommands []Reference
}

func stopSequences() []v1alpha1.SequenceName {
	return []v1alpha1.SequenceName{v1alpha1.SequenceHold, v1alpha1.SequenceStop, v1alpha1.SequenceAbort}
}

// checkCommands returns no errors while the tag of a write is missing or must not be written, because that has its own error.
func (c Config) checkCommands(
	references []Reference, tags map[runtimeapi.TagKey]*Tag, channelsOf func(module string) Channels, specOf SpecLookup,
) field.ErrorList {
	check := commandCheck{config: c, references: references, tags: tags, channelsOf: channelsOf, specOf: specOf}
	for _, r := range references {
		switch tag := tags[r.Tag]; {
		case r.Write == nil || r.Sequence == v1alpha1.SequenceComplete || r.Sequence == v1alpha1.SequenceReset:
		case tag == nil || !tag.writes() || tag.Role != "":
			return nil
		case tag.HoldValue == nil:
			check.commands = append(check.commands, r)
			if slices.Contains(stopSequences(), r.Sequence) {
				check.stopCommands = append(check.stopCommands, r)
			}
		}
	}
	if len(check.stopCommands) == 0 {
		return check.unstoppableStarts()
	}
	return append(check.missingStopCommands(), check.missingFeedback()...)
}

// unstoppableStarts checks the start and the restart of a Unit that has no stop commands.
func (c commandCheck) unstoppableStarts() field.ErrorList {
	var errs field.ErrorList
	for i, r := range c.commands {
		sameTag := func(later Reference) bool { return later.Sequence == r.Sequence && later.Tag == r.Tag }
		starts := r.Sequence == v1alpha1.SequenceStart || r.Sequence == v1alpha1.SequenceRestart
		if !starts || slices.ContainsFunc(c.commands[i+1:], sameTag) {
			continue
		}
		const fix = ". Give the tag a holdValue, or add stop commands to hold, stop and abort"
		switch tag := c.tags[r.Tag]; {
		case c.isBool(r) && !EndsPulse(r.Write.Value):
			errs = append(errs, field.Invalid(r.Path, tag.Path(), "stays on, and nothing switches it off"+fix))
		case !c.hasHoldValueAt(tag.IOModule):
			errs = append(errs, field.Invalid(r.Path, tag.Path(), "is a command, and nothing stops IOModule "+tag.IOModule+fix))
		}
	}
	return errs
}

func (c commandCheck) missingStopCommands() field.ErrorList {
	var errs field.ErrorList
	for _, name := range stopSequences() {
		if !slices.ContainsFunc(c.stopCommands, func(r Reference) bool { return r.Sequence == name }) {
			errs = append(errs, field.Required(field.NewPath("spec", "sequences", string(name)), fmt.Sprintf(
				"hold, stop and abort must each write a stop command. Add one, or give tag %s a holdValue", c.stopCommands[0].Tag.Path())))
		}
	}
	return errs
}

// missingFeedback requires a condition in safeWhen that shows the effect of the stop commands. A relay may be its own feedback, because
// it often has no other.
func (c commandCheck) missingFeedback() field.ErrorList {
	path := field.NewPath("spec", "safeWhen")
	conditions := slices.DeleteFunc(slices.Clone(c.references), func(r Reference) bool { return !r.inSafeWhen })
	if len(conditions) == 0 {
		return field.ErrorList{field.Required(path, fmt.Sprintf(
			"tag %s gets a stop command. Add a condition that shows that the equipment has stopped, or give the tag a holdValue",
			c.stopCommands[0].Tag.Path()))}
	}
	if slices.ContainsFunc(conditions, func(r Reference) bool { return !c.onlyReadsBack(r) }) {
		return nil
	}
	pulsed := PulsedTags(c.commands)
	for _, command := range c.stopCommands {
		readsIt := func(r Reference) bool { return c.sameOutput(c.tags[r.Tag], c.tags[command.Tag]) }
		if !c.isBool(command) || pulsed[command.Tag] || !slices.ContainsFunc(conditions, readsIt) {
			return field.ErrorList{field.Forbidden(path, fmt.Sprintf(
				"only reads back what the Unit writes. Add a tag that shows the effect of command %s, such as a state or a speed",
				command.Tag.Path()))}
		}
	}
	return nil
}

// onlyReadsBack reports whether a hold value or a stop command makes a condition true as soon as the device has stored it.
func (c commandCheck) onlyReadsBack(r Reference) bool {
	read := c.tags[r.Tag]
	if read == nil {
		return false
	}
	for _, command := range c.stopCommands {
		if accepts(r.Condition, command.Write.Value) && c.sameOutput(read, c.tags[command.Tag]) {
			return true
		}
	}
	return slices.ContainsFunc(c.config.Tags, func(tag Tag) bool {
		return tag.HoldValue != nil && accepts(r.Condition, *tag.HoldValue) && c.sameOutput(read, &tag)
	})
}

// sameOutput reports whether two tags are the same, or have the same place in one device.
func (c commandCheck) sameOutput(a, b *Tag) bool {
	if a.TagKey == b.TagKey {
		return true
	}
	if c.channelsOf(a.IOModule).module == nil || c.channelsOf(b.IOModule).module == nil || !c.sameDevice(a.IOModule, b.IOModule) {
		return false
	}
	outputs := outputsAt(a, c.channelsOf(a.IOModule))
	return len(outputs) > 0 && slices.Equal(outputs, outputsAt(b, c.channelsOf(b.IOModule)))
}

func (c commandCheck) hasHoldValueAt(module string) bool {
	return slices.ContainsFunc(c.config.Tags, func(tag Tag) bool { return tag.HoldValue != nil && c.sameDevice(tag.IOModule, module) })
}

func (c commandCheck) sameDevice(a, b string) bool {
	device := func(name string) string {
		if spec := c.specOf(name); spec != nil {
			return deviceOf(&v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: *spec})
		}
		return name
	}
	return a == b || device(a) == device(b)
}

// isBool reports whether a step writes a bool. If only the device knows the type, the value of the step decides.
func (c commandCheck) isBool(r Reference) bool {
	tag := c.tags[r.Tag]
	resolved, _ := c.channelsOf(tag.IOModule).Resolve(tag)
	looksBool := resolved.DataType == "" && (r.Write.Value == "true" || r.Write.Value == "false")
	return resolved.DataType == v1alpha1.DataTypeBool || looksBool
}

// PulsedTags returns the tags that a sequence writes and later sets back.
func PulsedTags(references []Reference) map[runtimeapi.TagKey]bool {
	type write struct {
		sequence v1alpha1.SequenceName
		tag      runtimeapi.TagKey
	}
	begun := map[write]bool{}
	pulsed := map[runtimeapi.TagKey]bool{}
	for _, r := range references {
		switch {
		case r.Write == nil:
		case !EndsPulse(r.Write.Value):
			begun[write{r.Sequence, r.Tag}] = true
		case begun[write{r.Sequence, r.Tag}]:
			pulsed[r.Tag] = true
		}
	}
	return pulsed
}

// accepts reports whether a condition becomes true if its tag keeps a value.
func accepts(condition *v1alpha1.TagCondition, value string) bool {
	number, isNumber := numberOf(value)
	switch {
	case condition.Above != nil:
		return isNumber && number > *condition.Above
	case condition.Below != nil:
		return isNumber && number < *condition.Below
	}
	return slices.ContainsFunc(condition.In, func(text string) bool { return SameValue(text, value) })
}

// SameValue reports whether two texts are the same value of a tag, such as "0" and "0.0", or "1" and "true".
func SameValue(a, b string) bool {
	x, aIsNumber := numberOf(a)
	y, bIsNumber := numberOf(b)
	return a == b || (aIsNumber && bIsNumber && x == y)
}

// EndsPulse reports whether the value of a step sets a command back: it is 0 or false.
func EndsPulse(value string) bool { return SameValue(value, "0") }

// numberOf parses a number, or a bool as 0 or 1.
func numberOf(text string) (float64, bool) {
	switch text = strings.ToLower(strings.TrimSpace(text)); text {
	case "false":
		return 0, true
	case "true":
		return 1, true
	}
	number, err := strconv.ParseFloat(text, 64)
	return number, err == nil
}
