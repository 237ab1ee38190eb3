package modbus

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// A SunSpec device divides its registers into groups, called models. Model 1, the common model, has the vendor, product and serial number.
// An inverter also lists the models of a meter that is wired to it, so one Modbus unit can have several common models.

// noCommonModel is the result of commonIndex for a device without SunSpec channels.
const noCommonModel = -1

// commonIndex returns which common model identifies the declared channels, such as 0 for an inverter and 1 for its meter. If the channels
// belong to several devices, it returns the lowest index, so that the order of the channels does not change the identity.
func (d *device) commonIndex(ctx context.Context) (int, error) {
	var indexes []int
	var missing error
	for _, c := range d.parse(headChannels(d.channels.channels)) {
		r, err := d.locate(ctx, c.request, d.timeout)
		switch {
		case err == nil && r.position != nil:
			indexes = append(indexes, max(0, r.position.device-1))
		case isMissingModel(err):
			// If no model is found at all, fail instead of identifying the first device of the chain. Otherwise the IOModule of a missing
			// meter would get the identity of its inverter, and the meter would seem to have been replaced.
			missing = &driver.Error{Reason: driver.ReasonConfigurationError, Responded: true, Err: errors.Unwrap(err)}
		case err != nil:
			return 0, err
		}
	}
	if len(indexes) == 0 {
		return noCommonModel, missing
	}
	return slices.Min(indexes), nil
}

// identifySunSpec returns the identity in a common model, or an empty one. Only a scan asks devices without a SunSpec channel,
// because some devices stop working when they are asked for a missing register.
func (d *device) identifySunSpec(ctx context.Context, index int) (driver.Identity, error) {
	if index == noCommonModel && !d.scan {
		return driver.Identity{}, nil
	}
	common := fmt.Sprintf("sunspec:1[%d]", max(0, index))
	// These registers have the manufacturer, the product, the serial number and the version.
	samples, err := d.readAll(ctx, []driver.Channel{
		{Address: common + ":2", DataType: driver.String, Count: 16, WordOrder: string(ABCD)},
		{Address: common + ":18", DataType: driver.String, Count: 16, WordOrder: string(ABCD)},
		{Address: common + ":50", DataType: driver.String, Count: 16, WordOrder: string(ABCD)},
		{Address: common + ":42", DataType: driver.String, Count: 8, WordOrder: string(ABCD)},
	})
	if err != nil {
		return driver.Identity{}, err
	}
	text := func(i int) string {
		s, _ := samples[i].Value.(string)
		return driver.Printable([]byte(s), maxNameplate)
	}
	return driver.Identity{Vendor: text(0), Product: text(1), Serial: text(2), Revision: text(3)}, nil
}
