package modbus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"

	"github.com/goburrow/modbus"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/bcd"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

// coilOn is the value for true in function code (FC) 5.
const coilOn = 0xFF00

// Write implements driver.Device. By default, it uses FC 5 for a coil, FC 22 for a part of a register, FC 6 for one register and FC 16 for
// more. A whole register with type bool is set to 1 or 0, unless it has other bits.
// The request is never sent twice, because a lost reply does not show whether it was executed.
func (d *device) Write(ctx context.Context, channel driver.Channel, value any) error {
	d.endpoint.recordUse(d)
	r, err := d.request(channel)
	if err != nil {
		return err
	}
	if channel.Access == driver.AccessRead {
		return driver.ChannelError(channel, driver.ConfigurationError("it is declared as %s", channel.Access))
	}
	// Apply the rules for writable channels, even if this one declares no access.
	written := channel
	written.Access = driver.AccessWrite
	if err := address.Check(written, d.addressing); err != nil {
		return driver.ChannelError(channel, err)
	}
	if r.Count > 1 {
		return channel.Array()
	}
	if c := d.partlyOverwritten(r); c != nil {
		return driver.ChannelError(channel, driver.ConfigurationError(
			"it is only a part of channel %q, a %s at %s: writing it would corrupt that value. Use the dataType of the channel",
			c.Name, c.request.DataType, c.request))
	}
	rewrite := d.writes.RewriteOf(r.Value)
	if rewrite != nil {
		if rule := rewrite.Check(r.Value, channel.Access, d.writeOnly()); rule != "" {
			return driver.ChannelError(channel, errors.New(rule))
		}
	}
	data, err := d.encode(ctx, channel, r, value)
	switch {
	case err != nil:
		return err
	case rewrite != nil:
		return d.rewriter.write(ctx, rewrite, r, data)
	case r.Table.Bits() && d.writes.CoilFunction == modbus.FuncCodeWriteMultipleCoils:
		return withAdvice(d.write(ctx, modbus.FuncCodeWriteMultipleCoils, r, []byte{data[0] & 1}), needs("coilWriteFunction: 5"))
	case r.Table.Bits():
		return withAdvice(d.write(ctx, modbus.FuncCodeWriteSingleCoil, r, data), needs("coilWriteFunction: 15"))
	case r.Mask != 0:
		return withAdvice(d.write(ctx, modbus.FuncCodeMaskWriteRegister, r, data),
			"A device without function 22 needs modbus.bitWrite: ReadModifyWrite")
	case r.quantity == 1:
		return d.writeRegister(ctx, r, data)
	}
	err = d.write(ctx, modbus.FuncCodeWriteMultipleRegisters, r, data)
	if isUnknownFunction(err) {
		return withAdvice(err, "A device without function 16 needs one tag for each register")
	}
	return withAdvice(err, "Some devices need modbus.writeBlocks")
}

// writeRegister writes one whole register.
func (d *device) writeRegister(ctx context.Context, r request, data []byte) error {
	if d.writes.RegisterFunction == modbus.FuncCodeWriteMultipleRegisters {
		return withAdvice(d.write(ctx, modbus.FuncCodeWriteMultipleRegisters, r, data), needs("registerWriteFunction: 6"))
	}
	err := d.write(ctx, modbus.FuncCodeWriteSingleRegister, r, data)
	if d.writes.RegisterFunction == 0 && isUnknownFunction(err) {
		// The user has not chosen a function, so try FC 16. That is safe: the refused write had no effect, and both change the same
		// register.
		return withAdvice(d.write(ctx, modbus.FuncCodeWriteMultipleRegisters, r, data), "Some devices need modbus.writeBlocks")
	}
	return withAdvice(err, needs("registerWriteFunction: 16"))
}

func needs(setting string) string {
	return "Some devices need modbus." + setting + " or modbus.writeBlocks"
}

// withAdvice adds advice to the error of a write that the device has refused or ignored.
func withAdvice(err error, advice string) error {
	e, ok := errors.AsType[*driver.Error](err)
	if !ok || e.Reason == driver.ReasonDeviceBusy {
		return err
	}
	if !e.Answered && !driver.IsSilence(err) {
		return err
	}
	advised := *e
	advised.Err = fmt.Errorf("%w. %s", e.Err, advice)
	return &advised
}

// writeOnly returns the declared channels that cannot be read.
func (d *device) writeOnly() []address.Value {
	var values []address.Value
	for _, c := range d.channels.parsed() {
		if c.Access == driver.AccessWrite {
			values = append(values, c.request.Value)
		}
	}
	return values
}

func isUnknownFunction(err error) bool {
	return driver.IsRefusal(err, driver.ReasonNotSupported)
}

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

// checkFlag rejects a bool for a register with other bits, which would be overwritten. It does not check write-only registers, because a
// read may return something else there.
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
	// A hold writes the safe values of a Unit, which is urgent. It skips this check if the read must wait or gets no response.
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

// partlyOverwritten returns a declared channel that a write would change only partly, or nil.
func (d *device) partlyOverwritten(r request) *declaredChannel {
	channels := d.channels.parsed()
	values := make([]address.Value, len(channels))
	for i, c := range channels {
		values[i] = c.request.Value
	}
	if i := r.PartlyOverwrites(values); i >= 0 {
		return &channels[i]
	}
	return nil
}

// write sends one write. The client checks that the device confirms exactly this write.
func (d *device) write(ctx context.Context, function byte, r request, payload []byte) error {
	mayEcho := d.endpoint.serial != nil && !d.endpoint.knowsEcho()
	if mayEcho && confirmsByCopy([]byte{function}) {
		// Some serial lines return each request (an echo), and the device confirms this function with an exact copy too. So an echo could
		// be mistaken for the confirmation. Send a read first, from which the endpoint learns whether the line echoes. Its result does not
		// matter.
		_, _ = d.fetch(ctx, d.probe, purpose{more: true, optional: true, precaution: true})
	}
	err := d.endpoint.exchange(ctx, d, query{
		function: function,
		writes:   true,
		do: func(handler modbus.ClientHandler) (err error) {
			client := modbus.NewClient(handler)
			switch function {
			case modbus.FuncCodeWriteMultipleCoils:
				_, err = client.WriteMultipleCoils(r.Offset, r.quantity, payload)
			case modbus.FuncCodeWriteSingleCoil:
				_, err = client.WriteSingleCoil(r.Offset, binary.BigEndian.Uint16(payload))
			case modbus.FuncCodeWriteSingleRegister:
				_, err = client.WriteSingleRegister(r.Offset, binary.BigEndian.Uint16(payload))
			case modbus.FuncCodeMaskWriteRegister:
				_, err = client.MaskWriteRegister(r.Offset, binary.BigEndian.Uint16(payload), binary.BigEndian.Uint16(payload[2:]))
			default:
				_, err = client.WriteMultipleRegisters(r.Offset, r.quantity, payload)
			}
			return err
		},
	})
	if e, ok := errors.AsType[*driver.Error](err); ok && driver.IsUnusable(e) {
		return &driver.Error{Reason: e.Reason, Err: fmt.Errorf("%s may or may not have been written: %w", r.Value, e.Err)}
	}
	return err
}

func bigEndian(n uint16) []byte { return binary.BigEndian.AppendUint16(nil, n) }
