package permit

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// Stops reports whether a write is known to stop equipment: it writes the tag's safe value, or a Command that a step of the given stop
// sequences also writes.
func Stops(c *config.Config, t *config.Tag, value string, sequences ...v1alpha1.SequenceName) bool {
	if t.SafeValue != nil {
		return plantconfig.SameValue(value, *t.SafeValue)
	}
	same := func(step v1alpha1.Step) bool {
		return CommandOf(c, step) == t && plantconfig.SameValue(step.Write.Value, value)
	}
	return slices.ContainsFunc(sequences, func(name v1alpha1.SequenceName) bool {
		return slices.ContainsFunc(c.Logic.Sequences.Declared(name), same)
	})
}

// CommandOf returns the tag of a step that writes a Command, or nil.
func CommandOf(c *config.Config, step v1alpha1.Step) *config.Tag {
	if step.Write == nil {
		return nil
	}
	if t := c.Tag(runtimeapi.ParseTagKey(step.Write.Tag)); t != nil && t.Role == v1alpha1.TagRoleCommand {
		return t
	}
	return nil
}

// Steps is a sequence in which each step knows the device that it commands.
type Steps []Step

// Step is a step with the IOModule of the Command that it writes, if IsCommand is true.
type Step struct {
	*v1alpha1.Step
	IsCommand bool
	Module    string
}

// Commands reports whether the step writes a Command of a device.
func (s Step) Commands(module string) bool { return s.IsCommand && s.Module == module }

// StepsOf adds the devices to a sequence.
func StepsOf(c *config.Config, sequence []v1alpha1.Step) Steps {
	steps := make(Steps, len(sequence))
	for i := range sequence {
		steps[i].Step = &sequence[i]
		if t := CommandOf(c, sequence[i]); t != nil {
			steps[i].IsCommand = true
			steps[i].Module = t.IOModule
		}
	}
	return steps
}

// FirstCommand returns the index of the first step that commands a device, or -1.
func (s Steps) FirstCommand(module string) int {
	return slices.IndexFunc(s, func(step Step) bool { return step.Commands(module) })
}

// LastCommand returns the index of the last step that commands a device, or -1.
func (s Steps) LastCommand(module string) int {
	for i, step := range slices.Backward(s) {
		if step.Commands(module) {
			return i
		}
	}
	return -1
}
