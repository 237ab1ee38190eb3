package devicescan

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// inventory finds the profile and the existing IOModule for each device that a scan has found in a namespace.
type inventory struct {
	profiles protocol.ProfileMatcher
	// modules has the name of the first IOModule at each device.
	modules map[string]string
}

func newInventory(profiles []*v1alpha1.DeviceProfile, modules []*v1alpha1.IOModule) inventory {
	inv := inventory{profiles: protocol.NewProfileMatcher(profiles), modules: map[string]string{}}
	for _, module := range modules {
		key := protocol.DeviceKey(&module.Spec)
		if name, ok := inv.modules[key]; !ok || module.Name < name {
			inv.modules[key] = module.Name
		}
	}
	return inv
}

// describe returns found devices with the profiles that fit and the IOModules that exist now.
func (inv inventory) describe(devices []v1alpha1.FoundDevice) []v1alpha1.FoundDevice {
	described := slices.Clone(devices)
	for i := range described {
		device := &described[i]
		device.Profile = inv.profiles.Match(device)
		module := protocol.SpecFor(device)
		device.IOModule = inv.modules[protocol.DeviceKey(&module)]
	}
	return described
}

// reported returns the devices that a pod reports. Users who can edit the namespace control the pod, so all strings are limited.
func reported(result *probeapi.Scan) []v1alpha1.FoundDevice {
	devices := slices.Clone(result.Devices[:min(len(result.Devices), probeapi.MaxFound)])
	for i := range devices {
		device := &devices[i]
		device.Endpoint = notice.Printable(device.Endpoint, maxText)
		if device.Identity != nil {
			device.Identity = notice.Nameplate(*device.Identity)
		}
		device.SunSpecModels = device.SunSpecModels[:min(len(device.SunSpecModels), protocol.MaxSunSpecModels)]
		device.Security = slices.Clone(device.Security[:min(len(device.Security), maxSecurity)])
		for j, text := range device.Security {
			device.Security[j] = notice.Printable(text, maxText)
		}
	}
	return devices
}

const (
	// maxSecurity is the highest number of OPC UA security settings that io-probe reports for a server.
	maxSecurity = 16
	// maxText limits the length of each reported text.
	maxText = 128
)
