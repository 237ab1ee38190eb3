package physicalrules

import (
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// ValidateDeviceProfile checks a new DeviceProfile. Its channels have the same rules as those of an IOModule.
func ValidateDeviceProfile(profile *physical.DeviceProfile) field.ErrorList {
	spec := &profile.Spec
	path := field.NewPath("spec")
	errs := validateName(&profile.ObjectMeta)
	if spec.Protocol == physical.ProtocolSimulation {
		rule := "must be " + prose.Or(protocol.NetworkNames()) + ": a simulation declares its own channels"
		errs = append(errs, field.Invalid(path.Child("protocol"), spec.Protocol, rule))
	}
	// Refuse the settings of protocols other than spec.protocol.
	for _, candidate := range protocol.All() {
		if candidate.Network == nil || candidate.Network.Profile == nil {
			continue
		}
		if candidate.Name != spec.Protocol && candidate.Network.Profile.HasSettings(spec) {
			errs = append(errs,
				field.Forbidden(path.Child(string(candidate.Name)), `must be absent: spec.protocol is "`+string(spec.Protocol)+`"`))
		}
	}
	// The rules for settings and channels need an IOModule, so build one that has only the settings of the profile.
	module := protocol.SpecFor(&physical.FoundDevice{Protocol: spec.Protocol})
	protocol.ApplyProfile(&module, spec)
	if network := protocol.NetworkOf(&module); network != nil && network.Profile != nil {
		errs = append(errs, network.Profile.Validate(&module, path.Child(string(spec.Protocol)))...)
	}
	for i, device := range spec.Devices {
		errs = append(errs, validateProfileDevice(device, path.Child("devices").Index(i))...)
	}
	for i := range spec.Channels {
		errs = append(errs, validateDeclaredChannel(&spec.Channels[i], &module, path.Child("channels").Index(i))...)
	}
	return append(errs, validateChannelNames(spec.Channels, false, path.Child("channels"))...)
}

// validateProfileDevice checks the patterns by which a profile recognizes a device.
func validateProfileDevice(device physical.DeviceIdentity, path *field.Path) field.ErrorList {
	if device == (physical.DeviceIdentity{}) {
		return field.ErrorList{field.Required(path, "set vendor or product")}
	}
	var errs field.ErrorList
	for _, part := range []struct{ name, pattern string }{
		{"vendor", device.Vendor}, {"product", device.Product}, {"serial", device.Serial}, {"revision", device.Revision},
	} {
		if part.pattern != "" {
			errs = append(errs, validatePattern(path.Child(part.name), part.pattern)...)
		}
	}
	return errs
}

// ValidateDeviceProfileUpdate refuses changes of the spec, because each change would affect all IOModules of the profile at once.
func ValidateDeviceProfileUpdate(profile, stored *physical.DeviceProfile) field.ErrorList {
	if equality.Semantic.DeepEqual(profile.Spec, stored.Spec) {
		return nil
	}
	return field.ErrorList{field.Forbidden(field.NewPath("spec"),
		"is immutable: create a DeviceProfile with another name, such as "+profile.Name+"-v2, and change spec.profileRef of each IOModule")}
}
