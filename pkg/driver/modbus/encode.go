package modbus

import (
	"context"
	"encoding/binary"
	"errors"
	"math/bits"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/bcd"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

// coilOn is the value for true in function code (FC) 5.
const coilOn = 0xFF00

// encode returns the data for a value: registers, the state of a coil, or the AND and OR masks of FC 22.
// With FC 22, the device keeps the bits that are set in the AND mask, and takes the others from the OR mask. To set bit 2, the masks are
// 0xFFFB and 0x0004.
func (d *device) encode(ctx context.Context, channel driver.Channel, r request, value any) ([]byte, error) {
	refuse := func(format string, args ...any) ([]byte, error) {
		return nil, driver.ChannelError(channel, driver.ConfigurationError(format, args...))
	}
	switch r.DataType {
	case driver.String:
		text, ok := value.(string)
		if !ok {
			return refuse("a %s cannot hold %T", r.DataType, value)
		}
		if rule := address.CheckText(text, r.Size); rule != "" {
			return refuse("the text %s", rule)
		}
		padded := make([]byte, 2*r.Size)
		copy(padded, text)
		return swapBytes(padded, r.order), nil
	case driver.Bool:
		on, ok := value.(bool)
		switch {
		case !ok:
			return refuse("a %s cannot hold %T", r.DataType, value)
		case r.Table.Bits() && on:
			return bigEndian(coilOn), nil
		case r.Table.Bits():
			return bigEndian(0), nil
		case r.Mask != 0 && on:
			return append(bigEndian(^r.Mask), bigEndian(r.Mask)...), nil
		case r.Mask != 0:
			return append(bigEndian(^r.Mask), bigEndian(0)...), nil
		}
		// The bool occupies a whole register. Continue below with the number 0 or 1.
		if err := d.checkFlag(ctx, channel, r); err != nil {
			return nil, err
		}
		r.DataType = driver.Uint16
		value = 0
		if on {
			value = 1
		}
	}
	number, ok := driver.ToBits(r.DataType, value)
	if !ok {
		return refuse("a %s cannot hold %v", r.DataType, value)
	}
	switch {
	case r.FieldMax() != 0 && number > uint64(r.FieldMax()):
		return refuse("the bit field cannot hold %v: its range is 0 to %d", value, r.FieldMax())
	case r.Mask != 0:
		// Move the number to the position of its bit field. r.Mask is in the device's byte order, so convert the mask to find the position,
		// and convert the result back.
		shifted := uint16(number) << bits.TrailingZeros16(r.ordered(r.Mask))
		return append(bigEndian(^r.Mask), bigEndian(r.ordered(shifted)&r.Mask)...), nil
	case r.DataType.BCD():
		number = bcd.Encode(number)
	}
	return registersOf(number, r.Size, r.order), nil
}

// checkFlag reads a register before a bool replaces all of it. It returns an error if the register is neither 0 nor 1, because its other
// bits are then in use and would be overwritten. A write-only register is not checked, because a read may return something else there.
func (d *device) checkFlag(ctx context.Context, channel driver.Channel, r request) error {
	if channel.Access == driver.AccessWrite {
		return nil
	}
	r.DataType = driver.Uint16
	raw, err := d.fetch(ctx, r, purpose{precaution: true})
	if refused := driver.RefusalOf(err); refused != nil && refused.Reason != driver.ReasonDeviceBusy {
		// The register cannot be read, so it is write-only too.
		return nil
	}
	// A hold is urgent. It skips this check if the read must wait or gets no response.
	awaitsLostReply := driver.OptionsOf(ctx).Hold && errors.Is(err, errMustWait)
	if awaitsLostReply || d.tracker.WritesUnread(ctx, err) {
		return nil
	}
	if err != nil {
		return err
	}
	if number, _ := r.sample(raw).Value.(uint16); number > 1 {
		return driver.ChannelError(channel, driver.ConfigurationError(
			"%s has the value %d, and a bool would overwrite its other bits: declare it as uint16, or write one of its bits, such as %s.0",
			r, number, r))
	}
	return nil
}

func bigEndian(n uint16) []byte { return binary.BigEndian.AppendUint16(nil, n) }
