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
