package modbus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/goburrow/modbus"
	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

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
	// Some devices accept a value only together with its neighbours (read-modify-write). rewrite is nil if that is not necessary.
	rewrite := d.writes.RewriteOf(r.Value)
	if rewrite != nil {
		if rule := rewrite.Check(r.Value, channel.Access, d.writeOnly()); rule != "" {
			return driver.ChannelError(channel, errors.New(rule))
		}
	}
	data, err := d.encode(ctx, channel, r, value)
	if err != nil {
		return err
	}
	if rewrite != nil {
		return d.rewriter.write(ctx, rewrite, r, data)
	}
	return d.writeDirectly(ctx, r, data)
}

// writeDirectly writes a value without its neighbours. If the device refuses or ignores the write, the error names a setting that may help.
func (d *device) writeDirectly(ctx context.Context, r request, data []byte) error {
	switch {
	case r.Table.Bits() && d.writes.CoilFunction == modbus.FuncCodeWriteMultipleCoils:
		// data is 0xFF00 or 0, as for FC 5. FC 15 needs a single bit instead.
		return withAdvice(d.write(ctx, modbus.FuncCodeWriteMultipleCoils, r, []byte{data[0] & 1}), needs("coilWriteFunction: 5"))
	case r.Table.Bits():
		return withAdvice(d.write(ctx, modbus.FuncCodeWriteSingleCoil, r, data), needs("coilWriteFunction: 15"))
	case r.Mask != 0:
		return withAdvice(d.write(ctx, modbus.FuncCodeMaskWriteRegister, r, data),
			"A device without function 22 needs modbus.bitWrite: ReadModifyWrite")
	case r.quantity == 1:
		return d.writeRegister(ctx, r, data)
	}
	err := d.write(ctx, modbus.FuncCodeWriteMultipleRegisters, r, data)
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
	refusedOrIgnored := e.Responded || driver.IsNoResponse(err)
	if !refusedOrIgnored {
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

// partlyOverwritten returns a declared channel that a write would change only partly, or nil.
func (d *device) partlyOverwritten(r request) *declaredChannel {
	channels := d.channels.parsed()
	values := xslices.Map(channels, func(c declaredChannel) address.Value { return c.request.Value })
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
