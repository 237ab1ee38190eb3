package modbus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/goburrow/modbus"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/backoff"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/plans"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

// device implements driver.Device for one IOModule. It talks to one unit ID behind an endpoint (a host and port). Other IOModules may share
// the endpoint and the unit. A check is the periodic read that shows whether the device is alive.
type device struct {
	endpoint       *endpoint
	unit           *unit
	timeout        time.Duration
	wordOrder      WordOrder
	addressing     Addressing
	closeAfterPoll bool
	connectDelay   time.Duration
	requestDelay   time.Duration
	limits         readLimits
	// evidence collects the deviations from the protocol that "device doctor" reports.
	evidence evidence
	// identifies is true for each category of FC 43/14 that the device has answered last time.
	identifies [identifyRegular + 1]atomic.Bool
	// otherFraming reports whether older IOModules use another framing at the same address.
	otherFraming func() bool
	// cost is the measured time of one request, and period the desired time between two checks. endpoint.mu guards both, and usedAt.
	cost, period time.Duration
	// usedAt is when tags were last read or written. On an overloaded line, the checks of unused devices are slowed down first.
	usedAt time.Time
	// probe is the read that Check usually sends.
	probe request
	// probeDeclared is true if probe reads a declared channel, and false if it reads holding register 0 as a default.
	probeDeclared bool
	channels      channelList
	// verify and scan are Config.Verify and Config.Scan.
	verify bool
	scan   bool
	// joins remembers which neighbouring addresses the device has refused to return in one request.
	joins joins
	// tracker remembers the requests that the device ignores, and decides when to try them again.
	tracker *backoff.Tracker
	// plans caches the address ranges of a list of channels, so that a repeated read need not parse the addresses again.
	plans *plans.Cache[layout, []span]
	// release gives up this device's share of the endpoint and of the channel list.
	release func()
	closed  atomic.Bool
	// recycled has slices of samples that callers have handed back. Reads reuse them to save allocations.
	recycled *driver.SamplePool

	// responses numbers the responses to reads of tags. Samples with the same number come from the same response.
	responses atomic.Uint32

	writes   address.WriteSettings
	rewriter *rewriter
}

// request is a read that is ready to send.
type request struct {
	// Value is the value of the channel. quantity registers or bits are read, starting at its offset.
	address.Value
	function byte
	quantity uint16
	// bytes is the length of the data in the reply.
	bytes int
	order WordOrder
	// position is set for a register of a SunSpec model.
	position *position
}

// Disconnect implements driver.Disconnecter.
func (d *device) Disconnect() { d.endpoint.Shutdown() }

// Close implements driver.Device.
func (d *device) Close() error {
	d.closed.Store(true)
	d.release()
	return nil
}

// request returns the read of a channel, or of the first element of an array.
func (d *device) request(channel driver.Channel) (request, error) {
	order, err := checkWordOrder(cmp.Or(WordOrder(channel.WordOrder), d.wordOrder))
	if err != nil {
		return request{}, driver.ChannelError(channel, err)
	}
	channel.WordOrder = string(order)
	value, err := address.Resolve(channel, d.addressing)
	if err != nil {
		return request{}, driver.ChannelError(channel, err)
	}
	return readOf(value, value.Size, order), nil
}

// readRequest returns the read of a channel. Unlike request, which writes also use, it refuses a bit that no read can reach.
func (d *device) readRequest(channel driver.Channel) (request, error) {
	r, err := d.request(channel)
	if err != nil {
		return r, err
	}
	if d.limits.startsAtZero(r.Table) && int(r.Offset)+int(r.quantity) > d.limits.bits {
		return r, driver.ChannelError(channel, fmt.Errorf("with readBitsFromZero, the address must be below %d", d.limits.bits))
	}
	return r, nil
}

// readOf returns a read of n registers or bits, starting at the value.
func readOf(value address.Value, n int, order WordOrder) request {
	r := request{Value: value, function: functions[value.Table], quantity: uint16(n), bytes: 2 * n, order: order}
	if value.Table.Bits() {
		r.bytes = (n + 7) / 8
	}
	return r
}

// functions are the function codes to read the tables.
var functions = map[address.Table]byte{
	address.Coil:     modbus.FuncCodeReadCoils,
	address.Discrete: modbus.FuncCodeReadDiscreteInputs,
	address.Input:    modbus.FuncCodeReadInputRegisters,
	address.Holding:  modbus.FuncCodeReadHoldingRegisters,
}

// fetch sends a read and returns the raw data. It first translates a SunSpec address to a holding register. If the device cannot serve the
// read as it is, a helper calls fetch again with reads that the device accepts.
func (d *device) fetch(ctx context.Context, r request, p purpose) ([]byte, error) {
	r, err := d.locate(ctx, r, p.trial)
	if err != nil {
		return nil, err
	}
	if d.limits.splits(r) {
		return d.fetchLongText(ctx, r, p)
	}
	if d.limits.startsAtZero(r.Table) && r.Offset > 0 {
		return d.fetchBitsFromZero(ctx, r, p)
	}
	var raw []byte
	err = d.endpoint.exchange(ctx, d, query{
		function: r.function,
		size:     r.bytes,
		do: func(handler modbus.ClientHandler) (err error) {
			raw, err = r.send(modbus.NewClient(handler))
			return err
		},
		purpose: p,
	})
	if size, ok := errors.AsType[*sizeError](err); ok {
		d.evidence.recordSize(r, size)
	}
	return raw, err
}

// send returns the raw data of the read. The client does not check that the reply has the requested size.
func (r request) send(client modbus.Client) ([]byte, error) {
	read := client.ReadHoldingRegisters
	switch r.function {
	case modbus.FuncCodeReadCoils:
		read = client.ReadCoils
	case modbus.FuncCodeReadDiscreteInputs:
		read = client.ReadDiscreteInputs
	case modbus.FuncCodeReadInputRegisters:
		read = client.ReadInputRegisters
	}
	raw, err := read(r.Offset, r.quantity)
	if err == nil && len(raw) != r.bytes {
		return nil, errMalformedReply
	}
	return raw, err
}
