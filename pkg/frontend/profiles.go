package frontend

import (
	"cmp"
	"io/fs"
	"slices"
	"strings"
	"sync"

	"sigs.k8s.io/yaml"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/artifacts/profiles"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

// WithIncludedProfiles returns a copy of the devices that a scan has found. A device for which the scan has found no DeviceProfile in the
// namespace gets the matching included profile, if one exists. Included profiles are those that are embedded in this binary.
func WithIncludedProfiles(found []physical.FoundDevice) []physical.FoundDevice {
	devices := slices.Clone(found)
	for i := range devices {
		devices[i].Profile = cmp.Or(devices[i].Profile, includedMatcher().Match(&devices[i]))
	}
	return devices
}

// includedMatcher is made once, because the console needs it for each update.
var includedMatcher = sync.OnceValue(func() protocol.ProfileMatcher { return protocol.NewProfileMatcher(IncludedProfiles()) })

// IncludedProfile returns a new copy of an included profile.
func IncludedProfile(name string) (*physical.DeviceProfile, error) {
	manifest, err := profiles.Files.ReadFile(name + ".yaml")
	if err != nil {
		return nil, err
	}
	profile := &physical.DeviceProfile{}
	return profile, yaml.UnmarshalStrict(manifest, profile)
}

// IncludedProfiles returns all included profiles. A test checks that each one can be read.
func IncludedProfiles() []*physical.DeviceProfile {
	var all []*physical.DeviceProfile
	files, _ := fs.Glob(profiles.Files, "*.yaml")
	for _, file := range files {
		if profile, err := IncludedProfile(strings.TrimSuffix(file, ".yaml")); err == nil {
			all = append(all, profile)
		}
	}
	return all
}
