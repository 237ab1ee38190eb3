package physicalrules

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

func TestDescriptionsArePrintable(t *testing.T) {
	refused := func(text string) []string {
		channels := []physical.Channel{{Name: "level", Description: text}}
		var fields []string
		for _, errs := range []field.ErrorList{
			ValidateUnit(&physical.Unit{Spec: physical.UnitSpec{Description: text, Area: text}}),
			ValidateControlModule(&physical.ControlModule{Spec: physical.ControlModuleSpec{
				Description: text, Tags: []physical.Tag{{Description: text}},
			}}),
			ValidateIOModule(&physical.IOModule{Spec: physical.IOModuleSpec{
				Protocol: physical.ProtocolSimulation, Description: text, Channels: channels,
			}}),
		} {
			for _, err := range errs {
				if err.Detail == "must contain only printable characters and spaces" {
					fields = append(fields, err.Field)
				}
			}
		}
		return fields
	}
	assert.Empty(t, refused("Füllstand in Tank 1 (°C)"))
	for _, text := range []string{"two\nlines", "\x1b[2J", "\u202eright to left"} {
		assert.ElementsMatch(t, []string{
			"spec.description", "spec.description", "spec.description", "spec.tags[0].description", "spec.channels[0].description",
			"spec.area",
		}, refused(text), "%q", text)
	}
}
