package plantconfig

import (
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Descriptions returns a function that returns the description of a ControlModule's tag, or else that of its channel, or "". It also
// knows the tags of tagsFrom. The function must not be called concurrently.
func Descriptions(controlModule *v1alpha1.ControlModule, specOf SpecLookup) func(tag string) string {
	listed := make(map[string]*v1alpha1.Tag, len(controlModule.Spec.Tags))
	for i := range controlModule.Spec.Tags {
		listed[controlModule.Spec.Tags[i].Name] = &controlModule.Spec.Tags[i]
	}
	sources := SourcesOf(controlModule)
	channelsOf := specOf.Channels()
	ofChannel := func(tag Tag) string {
		// Ignore the error, because Resolve finds the channel even if another setting of the tag is invalid.
		if r, _ := channelsOf(tag.IOModule).Resolve(&tag); r.Declared != nil {
			return r.Declared.Description
		}
		return ""
	}
	return func(name string) string {
		switch tag := listed[name]; {
		case tag != nil && tag.Description != "":
			return tag.Description
		case tag != nil:
			return ofChannel(tagOf(controlModule.Name, tag))
		}
		key := runtimeapi.TagKey{ControlModule: controlModule.Name, Name: name}
		for _, source := range sources {
			if tag, found := channelsOf(source.IOModule).tagFrom(source, key); found {
				return ofChannel(tag)
			}
		}
		return ""
	}
}

// DescribeAlarms gives the tags with an alarm their descriptions. The runtime needs them for its summaries.
func (c Config) DescribeAlarms(controlModules []*v1alpha1.ControlModule, specOf SpecLookup) {
	byKey := map[runtimeapi.TagKey]string{}
	for _, controlModule := range controlModules {
		describe := Descriptions(controlModule, specOf)
		for i := range controlModule.Spec.Tags {
			// A tag for a part of a channel, such as "status.5", does not inherit the description, which is about the whole channel.
			tag := &controlModule.Spec.Tags[i]
			descriptionFits := tag.Description != "" || !strings.Contains(tag.Channel, ".")
			if tag.Alarm != nil && descriptionFits {
				byKey[runtimeapi.TagKey{ControlModule: controlModule.Name, Name: tag.Name}] = describe(tag.Name)
			}
		}
	}
	for i := range c.Tags {
		c.Tags[i].Description = byKey[c.Tags[i].TagKey]
	}
}

// AlarmWithoutTexts returns a copy of an alarm, which may be nil, without its summaries and instructions. It omits the entries of perLimit
// that have only texts.
func AlarmWithoutTexts(alarm *v1alpha1.TagAlarm) *v1alpha1.TagAlarm {
	if alarm == nil {
		return nil
	}
	stripped := *alarm
	stripped.Summary = ""
	stripped.Instruction = ""
	stripped.PerLimit = nil
	for _, entry := range alarm.PerLimit {
		entry.Summary = ""
		entry.Instruction = ""
		if entry != (v1alpha1.AlarmLimitSettings{Limit: entry.Limit}) {
			stripped.PerLimit = append(stripped.PerLimit, entry)
		}
	}
	return &stripped
}
