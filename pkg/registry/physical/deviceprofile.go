package physical

import (
	"strings"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// InstallDeviceProfiles adds the resource deviceprofiles to a group.
func InstallDeviceProfiles(group object.Group) error {
	return object.Install(group, object.Kind{
		Resource:   physical.Resource("deviceprofiles"),
		ShortNames: []string{"dp"},
		Empty:      &physical.DeviceProfile{},
		EmptyList:  &physical.DeviceProfileList{},
		Attributes: object.Attributes(object.NoFields[*physical.DeviceProfile]),
		Table: object.Table[*physical.DeviceProfile]{Clock: group.Clock, Columns: []object.Column[*physical.DeviceProfile]{
			{
				Name:        "Protocol",
				Description: "Protocol of the devices.",
				Cell:        func(p *physical.DeviceProfile) any { return string(p.Spec.Protocol) },
			},
			{
				Name:        "Channels",
				Description: "Number of channels.",
				Type:        "integer",
				Cell:        func(p *physical.DeviceProfile) any { return int64(len(p.Spec.Channels)) },
			},
			{
				Name:        "Models",
				Description: "Devices that the profile matches, by vendor and product.",
				Wide:        true,
				Cell: func(p *physical.DeviceProfile) any {
					var devices []string
					for _, device := range p.Spec.Devices {
						devices = append(devices, strings.TrimSpace(device.Vendor+" "+device.Product))
					}
					return strings.Join(devices, ", ")
				},
			},
		}},
	}, object.SpecStatus[*physical.DeviceProfile, physical.DeviceProfileSpec, struct{}]{
		Spec:           func(profile *physical.DeviceProfile) *physical.DeviceProfileSpec { return &profile.Spec },
		Status:         func(*physical.DeviceProfile) *struct{} { return &struct{}{} },
		ValidateUpdate: physicalrules.ValidateDeviceProfileUpdate,
	})
}
