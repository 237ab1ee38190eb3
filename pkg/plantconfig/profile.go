package plantconfig

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

// SpecWithProfile returns the effective specification of an IOModule.
// The IOModule's own settings override those of its profile, and its channels replace the profile's channels with the same names.
// The result shares memory with both, and has no profileRef. Without a profile, or with one of another protocol, it is the IOModule's own
// specification, whose profileRef shows that the profile is missing.
func SpecWithProfile(module *v1alpha1.IOModuleSpec, profile *v1alpha1.DeviceProfileSpec) *v1alpha1.IOModuleSpec {
	if profile == nil || profile.Protocol != module.Protocol {
		return module
	}
	merged := *module
	merged.ProfileRef = nil
	protocol.ApplyProfile(&merged, profile)
	merged.Channels = mergeChannels(module.Channels, profile.Channels)
	return &merged
}

// mergeChannels returns the profile's channels, in their order, and then the IOModule's other channels.
func mergeChannels(overrides, shared []v1alpha1.Channel) []v1alpha1.Channel {
	if len(overrides) == 0 {
		return shared
	}
	merged := slices.Clone(shared)
	positions := make(map[string]int, len(shared))
	for i := range shared {
		positions[shared[i].Name] = i
	}
	for _, channel := range overrides {
		if i, replaces := positions[channel.Name]; replaces {
			merged[i] = channel
		} else {
			merged = append(merged, channel)
		}
	}
	return merged
}

// ProfileName returns the name of an IOModule's profile, or "".
func ProfileName(module *v1alpha1.IOModuleSpec) string {
	if module.ProfileRef == nil {
		return ""
	}
	return module.ProfileRef.Name
}

// WithProfile returns an IOModule with its effective specification. If profile is nil, it returns the IOModule unchanged.
func WithProfile(module *v1alpha1.IOModule, profile *v1alpha1.DeviceProfile) *v1alpha1.IOModule {
	if module == nil || profile == nil {
		return module
	}
	merged := *module
	merged.Spec = *SpecWithProfile(&module.Spec, &profile.Spec)
	return &merged
}
