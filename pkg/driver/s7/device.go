package s7

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/backoff"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/address"
)

// device is one IOModule on an endpoint.
type device struct {
	driver   *Driver
	endpoint *endpoint
	release  func()
	module   line.Module
	maxGap   int
	declared []driver.Channel
	// checked has the bytes that a check may read: the first byte of each readable channel.
	checked []address.Position
	// These trackers keep a request that the CPU ignores from delaying the others. One is for memory, and one for system status lists.
	reads, lists backoff.Tracker
	refused      refusedValues
	// responses numbers the responses to reads.
	responses atomic.Uint32
}

// resolve returns the memory of a channel.
func resolve(channel driver.Channel) (address.Value, *driver.Error) {
	v, err := address.Resolve(channel)
	switch {
	case err != nil:
		return v, driver.ChannelError(channel, fmt.Errorf("address %q %w", channel.Address, err))
	case channel.WordOrder != "":
		return v, driver.ChannelError(channel, errors.New("S7 has no word order"))
	}
	return v, nil
}

// resolveSingle is resolve for reads and writes, which do not accept arrays.
func resolveSingle(channel driver.Channel) (address.Value, *driver.Error) {
	v, err := resolve(channel)
	if err == nil && v.Count > 1 {
		return v, channel.Array()
	}
	return v, err
}

// checkedPositions validates declared channels, and returns the bytes that a check may read.
func checkedPositions(channels []driver.Channel) (positions []address.Position, _ error) {
	for _, channel := range channels {
		v, err := resolve(channel)
		if err != nil {
			return nil, err
		}
		if channel.Access != driver.AccessWrite {
			positions = append(positions, v.Position)
		}
	}
	return positions, nil
}

// Check implements driver.Device. It reads a declared byte, and then the operating mode.
func (d *device) Check(ctx context.Context) (driver.CheckResult, error) { return d.reads.Check(ctx) }

// The alternatives of a check, in the order in which they are tried if the CPU does not respond.
const (
	checkFirstChannel = iota
	checkOnlyMode
	checkLastChannel
	checkMiddleChannel
	checkCount
)

// checkedPosition returns the byte that an alternative of the check reads.
func (d *device) checkedPosition(alternative int) address.Position {
	last := len(d.checked) - 1
	switch {
	case last < 0:
		// Without channels, read the first byte of the flag memory (MB0), which shows whether the CPU permits reads.
		return address.Position{Area: address.Flags}
	case alternative == checkLastChannel:
		return d.checked[last]
	case alternative == checkMiddleChannel:
		return d.checked[last/2]
	default:
		return d.checked[0]
	}
}

// check sends the n-th alternative of the check. It implements backoff.Tracker.Ask. If the CPU may be unable to report its mode,
// checkFirstChannel replaces checkOnlyMode.
// trial is noTrial, or the timeout of a request that the CPU may ignore.
func (d *device) check(ctx context.Context, n int, trial time.Duration) (driver.CheckResult, error) {
	alternative := n % checkCount
	if alternative == checkOnlyMode && !d.endpoint.lists.uncertain(listMode) {
		return d.checkMode(ctx, trial)
	}
	return d.checkByteAndMode(ctx, d.checkedPosition(alternative), trial)
}

// checkMode reads only the operating mode. A refusal also shows that the CPU responds.
func (d *device) checkMode(ctx context.Context, trial time.Duration) (driver.CheckResult, error) {
	records, err := d.readList(ctx, listMode, trial)
	if err != nil && driver.RefusalOf(err) == nil {
		return driver.CheckResult{}, err
	}
	return checkResultOf(records), nil
}

// checkByteAndMode reads one byte, and then the operating mode. If the CPU refuses the read, the check succeeds with a message.
func (d *device) checkByteAndMode(ctx context.Context, position address.Position, trial time.Duration) (driver.CheckResult, error) {
	items, err := d.fetch(ctx, []block{{span: span{position, 1}}}, trial)
	refused := driver.RefusalOf(err)
	if err != nil && refused == nil {
		return driver.CheckResult{}, err
	}
	// Report a refused address only if the user has declared it.
	if err == nil && len(d.checked) > 0 {
		refused = items[0].refused
	}
	// The CPU has responded, so the check succeeds also without the mode.
	records, _ := d.readOptionalList(ctx, listMode)
	result := checkResultOf(records)
	if refused != nil && result.Reason == "" {
		result.Reason = refused.Reason
		result.Message = fmt.Sprintf("%s cannot be read: %v", position, refused.Err)
	}
	return result, nil
}

// Write implements driver.Device. It changes only the bytes of the value, or its bit, with one request.
func (d *device) Write(ctx context.Context, channel driver.Channel, value any) error {
	v, invalid := resolveSingle(channel)
	if invalid != nil {
		return invalid
	}
	request, err := writeRequest(v, value)
	if err != nil {
		return driver.ChannelError(channel, err)
	}
	if v.DataType == driver.String {
		// A hold must write its safe value even if the CPU ignores this read. WritesUnread detects that case.
		if err := d.checkText(ctx, &v); err != nil && !d.reads.WritesUnread(ctx, err) {
			return err
		}
	}
	size := jobHeader + len(request.parameters) + len(request.data)
	return d.endpoint.run(ctx, &d.module, exchange{size: size, writes: true, do: func(ask func(pdu) (pdu, error)) error {
		response, err := ask(request)
		if err != nil {
			return err
		}
		return parseWrite(response, v.Position)
	}})
}

// checkText returns an error unless the CPU has a STRING of the channel's length at its address.
func (d *device) checkText(ctx context.Context, v *address.Value) error {
	// The first byte of a STRING is its declared length.
	header, err := d.fetchSpan(ctx, span{v.Position, 1}, noTrial)
	if err != nil {
		return err
	}
	if wrong := checkDeclaredLength(v, header[0]); wrong != nil {
		return wrong
	}
	return nil
}

// Channels implements driver.Device. It returns the declared channels, because the protocol has no names or types.
func (d *device) Channels(_ context.Context, limit int) (driver.ChannelList, error) {
	if limit <= 0 || limit > driver.MaxChannels {
		limit = driver.MaxChannels
	}
	list := driver.ChannelList{Items: make([]driver.ChannelInfo, min(limit, len(d.declared))), Truncated: len(d.declared) > limit}
	for i := range list.Items {
		c := d.declared[i]
		// Open has validated the channel.
		v, _ := address.Resolve(c)
		list.Items[i] = driver.ChannelInfo{
			Name: c.Name, Address: c.Address, DataType: v.DataType, Count: v.Count, Access: cmp.Or(c.Access, driver.AccessReadWrite),
			Declared: true,
		}
	}
	return list, nil
}

// Disconnect implements driver.Disconnecter.
func (d *device) Disconnect() { d.endpoint.Shutdown() }

// Close implements driver.Device.
func (d *device) Close() error {
	d.module.Closed.Store(true)
	d.release()
	return nil
}
