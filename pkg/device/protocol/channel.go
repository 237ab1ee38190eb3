package protocol

import (
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// DriverChannel converts a channel for the drivers.
func DriverChannel(c *v1alpha1.Channel) driver.Channel {
	return driver.Channel{
		Name: c.Name, Address: c.Address, DataType: driver.DataType(c.DataType), Count: int(ptr.Deref(c.Count, 0)),
		Access: driver.Access(c.Access), WordOrder: string(c.WordOrder),
	}
}

// CheckEncoding returns an error if neither a channel nor its device defines what the bytes of the value mean. path may be nil.
func CheckEncoding(spec *v1alpha1.IOModuleSpec, channel *v1alpha1.Channel, path *field.Path) *field.Error {
	if memory := Of(spec).Memory; memory != nil {
		return memory.CheckEncoding(spec, DriverChannel(channel), path)
	}
	return nil
}

func declaredChannels(spec *v1alpha1.IOModuleSpec) []driver.Channel {
	channels := make([]driver.Channel, len(spec.Channels))
	for i := range channels {
		channels[i] = DriverChannel(&spec.Channels[i])
	}
	return channels
}

// addressValidator returns ValidateAddress for a driver's check.
func addressValidator(check func(driver.Channel) error) func(*v1alpha1.IOModuleSpec, driver.Channel, *field.Path) field.ErrorList {
	return func(_ *v1alpha1.IOModuleSpec, channel driver.Channel, path *field.Path) field.ErrorList {
		if err := check(channel); err != nil {
			return field.ErrorList{field.Invalid(path.Child("address"), channel.Address, err.Error())}
		}
		return nil
	}
}

// appendPart implements Protocol.PartAddress for protocols in which a part, such as "[3]" or ".5", simply follows the address.
func appendPart(_ *v1alpha1.IOModuleSpec, channel driver.Channel, part string) (address, rule string) {
	return channel.Address + part, ""
}
