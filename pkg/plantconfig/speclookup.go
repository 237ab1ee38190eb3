package plantconfig

import (
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// SpecLookup returns the specification of an IOModule with its profile, or nil. Its result for an IOModule must not change.
type SpecLookup func(module string) *v1alpha1.IOModuleSpec

// NewSpecLookup returns the lookup for IOModules and their profiles. Both functions return nil for an object that does not exist.
// They may read a cache that changes, so the lookup keeps its first result for each IOModule. It must not be called concurrently.
func NewSpecLookup(
	moduleOf func(name string) *v1alpha1.IOModule, profileOf func(namespace, name string) *v1alpha1.DeviceProfile,
) SpecLookup {
	specs := map[string]*v1alpha1.IOModuleSpec{}
	return func(name string) *v1alpha1.IOModuleSpec {
		spec, known := specs[name]
		if known {
			return spec
		}
		if module := moduleOf(name); module != nil {
			spec = &WithProfile(module, profileOf(module.Namespace, ProfileName(&module.Spec))).Spec
		}
		specs[name] = spec
		return spec
	}
}

// Channels returns a function that looks up the channels of an IOModule. IOModules with the same channels, as from one profile, share one
// cached result. The result is the zero value if the IOModule or its profile is missing. A missing profile shows as a remaining ProfileRef,
// because merging a profile clears that field.
func (specOf SpecLookup) Channels() func(module string) Channels {
	byModule := map[string]Channels{}
	distinct := map[ChannelsKey]Channels{}
	return func(module string) Channels {
		channels, known := byModule[module]
		if known {
			return channels
		}
		if spec := specOf(module); spec != nil && spec.ProfileRef == nil {
			if channels, known = distinct[ChannelsKeyOf(spec)]; !known {
				channels = ChannelsOf(spec)
				distinct[ChannelsKeyOf(spec)] = channels
			}
		}
		byModule[module] = channels
		return channels
	}
}
