package plantconfig

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

func TestTagHasDescriptionOfItsChannel(t *testing.T) {
	own := modbusAt("tcp://192.0.2.1")
	own.Channels = []v1alpha1.Channel{{Name: "level", Address: "input:0", Description: "of the module"}}
	spec := SpecWithProfile(&own, &v1alpha1.DeviceProfileSpec{Protocol: own.Protocol, Channels: []v1alpha1.Channel{
		{Name: "zones", Address: "input:10", Count: new(int32(2)), Description: "of the profile"},
	}})
	c := &v1alpha1.ControlModule{Spec: v1alpha1.ControlModuleSpec{
		Tags: []v1alpha1.Tag{
			{Name: "described", Channel: "level", Description: "of the tag"}, {Name: "named", Channel: "level"},
			{Name: "addressed", Address: "input:0"}, {Name: "undeclared", Address: "input:5"}, {Name: "orphan", Channel: "level"},
		},
		TagsFrom: []v1alpha1.TagSource{{Channels: []string{"zones"}, Prefix: "oven-"}},
	}}
	c.Spec.Tags[4].IOModuleRef.Name = "missing"
	descriptionOf := Descriptions(c, func(module string) *v1alpha1.IOModuleSpec {
		return map[string]*v1alpha1.IOModuleSpec{"": spec}[module]
	})
	for tag, want := range map[string]string{
		"described": "of the tag", "named": "of the module", "addressed": "of the module", "oven-zones[1]": "of the profile",
		"undeclared": "", "orphan": "", "oven-level": "", "unknown": "",
	} {
		assert.Equal(t, want, descriptionOf(tag), tag)
	}
}
