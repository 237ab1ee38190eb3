package modbus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"github.com/goburrow/modbus"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/backoff"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/plans"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

// Objects and categories of function code (FC) 43/14, "read device identification".
const (
	objectVendorName  = 0x00
	objectProductCode = 0x01
	objectRevision    = 0x02
	objectProductName = 0x04
	objectModelName   = 0x05

	identifyBasic   = 0x01
	identifyRegular = 0x02
)

// maxFollows limits the "more follows" loop of FC 43/14. Valid devices need fewer rounds, and broken ones may never stop.
const maxFollows = 8

// device implements driver.Device for one IOModule. It talks to one unit ID behind an endpoint (a host and port). Other IOModules may share
// the endpoint and the unit. This file has the check, which shows whether the device is alive, the identification, and single reads.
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
	// declared is true if probe reads a channel that the user has declared, and false if it reads holding register 0 as a default.
	declared bool
	channels channelList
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

// Check implements driver.Device. It reads the first declared channel, or holding register 0.
func (d *device) Check(ctx context.Context) (driver.Answer, error) { return d.tracker.Check(ctx) }

// checkRequest returns the usual check if n is 0, and otherwise the read of another declared channel. The tracker raises n after unanswered
// checks, because a working device may ignore single addresses.
func (d *device) checkRequest(n int) request {
	if n == 0 {
		return d.probe
	}
	var others []request
	for _, c := range d.channels.parsed() {
		if c.readableDirectly() && rangeOf(c.request) != rangeOf(d.probe) {
			others = append(others, c.request)
		}
	}
	// After all other channels, the alternatives begin again with the usual check.
	n %= len(others) + 1
	if n == 0 {
		return d.probe
	}
	// Addresses that a device ignores are often neighbours. So go backwards from the end and from the middle in turn: with six channels,
	// the order is 5, 2, 4, 1, 3, 0.
	attempt := n - 1
	start := len(others) - 1
	if attempt%2 == 1 {
		start = len(others)/2 - 1
	}
	return others[start-attempt/2]
}

// check sends the read that checkRequest(n) returns. It implements backoff.Tracker.Ask. If trial is not zero, the device may ignore the
// read, and trial is the time to wait for it.
func (d *device) check(ctx context.Context, n int, trial time.Duration) (driver.Answer, error) {
	started := time.Now()
	r := d.checkRequest(n)
	var err error
	if _, ok := address.ModelOf(r.Table); ok {
		err = d.checkModel(ctx)
	} else {
		_, err = d.fetchAgainIfBusy(ctx, r, purpose{trial: trial})
	}
	if driver.ReasonOf(err) == driver.ReasonNotMeasured && d.endpoint.keepsMissing(d, err) {
		// The check has no result, for example because it had to wait for late replies. But the unit has missed its last requests, so
		// report it as silent. Otherwise such waits could hide its fault for ever.
		err = d.endpoint.silenceOf(d.unit)
	}
	if rangeOf(r) == rangeOf(d.probe) {
		// Measure the warm-up time after a connect only with the usual check, because the device may treat other addresses differently.
		d.evidence.recordCheck(d.endpoint.currentLiveness().connectedAt, started, err)
	}
	if err == nil {
		return d.describeLoad(driver.Answer{Health: driver.HealthNormal}), nil
	}
	failure, ok := errors.AsType[*driver.Error](err)
	if !ok || !failure.Answered {
		return driver.Answer{}, err
	}
	if !d.declared && failure.Reason != driver.ReasonDeviceFailure {
		// Without declared channels, the check reads holding register 0. The device need not have it, so a refusal is no problem.
		return d.describeLoad(driver.Answer{Health: driver.HealthNormal}), nil
	}
	// A refusal shows that the device is alive. So the check succeeds, and only its message reports the refused channel.
	answer := driver.Answer{
		Reason:  failure.Reason,
		Message: fmt.Sprintf("the device responds, but refuses to read %s: %v", r, failure.Err),
		Health:  driver.HealthNormal,
	}
	if isMissingModel(err) {
		answer.Message = failure.Err.Error()
	}
	return answer, nil
}

// Identify implements driver.Device with FC 43/14, which has no serial number, or with SunSpec model 1.
func (d *device) Identify(ctx context.Context) (driver.Identity, error) {
	// A SunSpec unit can describe several devices, each in its own model 1 (the common model). index selects the one with our channels.
	index, err := d.commonIndex(ctx)
	if err != nil {
		return driver.Identity{}, err
	}
	if index > 0 {
		// The channels belong to a device behind another one, such as a meter behind an inverter. FC 43/14 would identify the inverter.
		return d.identifySunSpec(ctx, index)
	}
	objects := map[byte]string{}
	conformity, err := d.identify(ctx, identifyBasic, objects)
	if err != nil {
		if alwaysRefused(err) {
			if id, err := d.identifySunSpec(ctx, index); err == nil && id != (driver.Identity{}) {
				return id, nil
			}
		}
		return driver.Identity{}, err
	}
	id := driver.Identity{Vendor: objects[objectVendorName], Revision: objects[objectRevision]}
	// The low bits of the conformity level are the highest category that the device supports.
	if conformity&0x0F >= identifyRegular {
		if _, err := d.identify(ctx, identifyRegular, objects); err != nil && !alwaysRefused(err) {
			// The request for the product name has failed only this time. Leave the product empty instead of falling back to the product
			// code, because a different text would look as if the device had been exchanged.
			return id, nil
		}
	}
	id.Product = cmp.Or(id.Product, objects[objectProductName], objects[objectModelName], objects[objectProductCode])
	return id, nil
}

// alwaysRefused reports whether the device does not know a request. After other errors, the next request may succeed.
func alwaysRefused(err error) bool {
	return driver.IsRefusal(err, driver.ReasonNotSupported, driver.ReasonConfigurationError)
}

// identify reads the objects of one category.
func (d *device) identify(ctx context.Context, category byte, objects map[byte]string) (conformity byte, err error) {
	defer func() { d.identifies[category].Store(answered(err)) }()
	var next byte
	for range maxFollows {
		var reply identification
		err := d.endpoint.exchange(ctx, d, query{
			function: functionEncapsulated,
			do: func(handler modbus.ClientHandler) (err error) {
				reply, err = readIdentification(handler, category, next)
				return err
			},
			purpose: purpose{optional: true, proven: d.identifies[category].Load()},
		})
		if err != nil {
			return 0, err
		}
		conformity = reply.conformity
		maps.Copy(objects, reply.objects)
		// Stop if the object ID does not increase, because the next request would be the same.
		if !reply.more || reply.next <= next {
			break
		}
		next = reply.next
	}
	return conformity, nil
}

// readIdentification sends FC 43/14, which the client of goburrow does not have.
func readIdentification(handler modbus.ClientHandler, category, firstObject byte) (identification, error) {
	data := []byte{meiDeviceIdentification, category, firstObject}
	request, err := handler.Encode(&modbus.ProtocolDataUnit{FunctionCode: functionEncapsulated, Data: data})
	if err != nil {
		return identification{}, err
	}
	reply, err := handler.Send(request)
	if err != nil {
		return identification{}, err
	}
	pdu, err := handler.Decode(reply)
	if err != nil {
		return identification{}, err
	}
	return parseIdentification(pdu.Data)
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

// fetch sends a read and returns the raw data.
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
