package modbus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

const (
	// maxBits and maxRegisters are the maximum sizes of one read.
	maxBits      = 2000
	maxRegisters = 125
	// maxWaits is how often a read of the verification is tried if the line stays busy.
	maxWaits = 3
	// maxTimeouts is how many reads in a row may time out. A device may ignore one unknown channel. After several, the link is the cause.
	maxTimeouts = 3
	// verifyTimeout limits the verification, which also takes at most half of the time that the context has left. The remaining channels
	// are listed without verification.
	verifyTimeout = 30 * time.Second
)

// declaredChannel is a declared channel with the request for its first element, or the problem that prevents it.
type declaredChannel struct {
	driver.Channel
	request request
	problem error
}

// parse returns declared channels with their requests.
func (d *device) parse(channels []driver.Channel) []declaredChannel {
	parsed := make([]declaredChannel, len(channels))
	for i, channel := range channels {
		r, err := d.readRequest(channel)
		parsed[i] = declaredChannel{channel, r, err}
	}
	return parsed
}

// readable reports whether the channel can be verified.
func (c *declaredChannel) readable() bool { return c.problem == nil && c.Access != driver.AccessWrite }

// readableDirectly reports whether the channel can be read without a search for its SunSpec model.
func (c *declaredChannel) readableDirectly() bool {
	_, inModel := address.ModelOf(c.request.Table)
	return c.readable() && !inModel
}

// Channels implements driver.Device. It returns the declared channels in their order. It never scans the address space, because some
// devices stop working when they are asked for a missing register.
//
// With Config.Verify, it reads each channel once, and reports those that the device refuses or ignores.
func (d *device) Channels(ctx context.Context, limit int) (driver.ChannelList, error) {
	if limit <= 0 || limit > driver.MaxChannels {
		limit = driver.MaxChannels
	}
	declared := d.channels.parsed()
	truncated := len(declared) > limit
	declared = declared[:min(limit, len(declared))]
	list := driver.ChannelList{Items: make([]driver.ChannelInfo, 0, len(declared)), Truncated: truncated}
	for _, c := range declared {
		list.Items = append(list.Items, c.info())
	}
	// seen collects hints at wrong settings, such as the word order, for the command "device doctor".
	seen := &verification{plausible: map[WordOrder]int{}}
	defer d.evidence.recordVerification(seen, d.wordOrder)
	if !d.verify {
		return list, nil
	}
	defer d.endpoint.disconnectAfterPoll(d)
	if err := d.verifyAll(ctx, declared, list.Items, seen); err != nil {
		return driver.ChannelList{}, err
	}
	return list, nil
}

// verifyAll reads the channels, and describes a problem of declared[i] in infos[i]. It fails only if the link fails.
func (d *device) verifyAll(ctx context.Context, declared []declaredChannel, infos []driver.ChannelInfo, seen *verification) error {
	until := verificationDeadline(ctx)
	// The verification has two passes. The first reads neighbouring channels together, which is quick. The loop below then reads the
	// remaining channels one by one, to find out which of them have a problem.
	verified := make([]bool, len(declared))
	d.verifyNeighbours(ctx, declared, verified, seen, until)
	var problems channelProblems
	for i, c := range declared {
		// After a timeout, read even a verified channel: its response shows that the link still works.
		if verified[i] && problems.timeouts == 0 {
			continue
		}
		// The time limit does not apply to the first channel, so that at least one is verified.
		hasTime := i == 0 || time.Now().Before(until)
		if !c.readable() || !hasTime {
			continue
		}
		readErr := d.verifyChannel(ctx, c, seen)
		if err := problems.record(ctx, &infos[i], readErr); err != nil {
			return err
		}
	}
	if problems.timeouts > 0 && problems.timeouts == len(infos) {
		// Every channel has timed out, so the link is the cause, although there are fewer channels than maxTimeouts.
		return &driver.Error{
			Reason: driver.ReasonTimeout,
			Err:    fmt.Errorf("unit %d at %s does not respond for any of its channels", d.unit.id, d.endpoint.address),
		}
	}
	return nil
}

// verificationDeadline returns when the verification stops reading: after verifyTimeout, or after half of the time that ctx has left.
func verificationDeadline(ctx context.Context) time.Time {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline)/2 < verifyTimeout {
		return time.Now().Add(time.Until(deadline) / 2)
	}
	return time.Now().Add(verifyTimeout)
}

// channelProblems distinguishes the problems of single channels from a failure of the whole link.
type channelProblems struct {
	// timeouts counts the channels in a row whose read has timed out.
	timeouts int
}

// record takes the result of reading one channel. If err concerns only that channel, record describes the problem in info and returns nil.
// If the link has failed, it returns err.
func (p *channelProblems) record(ctx context.Context, info *driver.ChannelInfo, err error) error {
	failure, ok := errors.AsType[*driver.Error](err)
	unresponsive := driver.ReasonOf(err) == driver.ReasonTimeout && ctx.Err() == nil
	switch {
	case err == nil:
		p.timeouts = 0
	case ok && failure.Responded:
		p.timeouts = 0
		info.Problem = failure.Reason
		info.Message = fmt.Sprintf("the device refuses the read: %v", failure.Err)
	case isMissingModel(err):
		info.Problem = failure.Reason
		info.Message = failure.Err.Error()
	case unresponsive && p.timeouts+1 < maxTimeouts:
		p.timeouts++
		info.Problem = failure.Reason
		info.Message = "the device does not respond to the read"
	default:
		return err
	}
	return nil
}

// info describes the channel by its specification.
func (c declaredChannel) info() driver.ChannelInfo {
	info := driver.ChannelInfo{
		Name: c.Name, Address: c.Address, DataType: c.request.DataType, Count: c.request.Count, Access: c.Access, Declared: true,
	}
	if info.Count > 1 {
		// Only single elements can be read, so show the address of the first element.
		info.Address += "[0]"
	}
	writable := c.request.Table.Writable()
	switch {
	case c.problem != nil:
		info.DataType = c.DataType
		info.Problem = driver.ReasonConfigurationError
		info.Message = errors.Unwrap(c.problem).Error()
	case info.Access == "" && writable:
		info.Access = driver.AccessReadWrite
	case info.Access == "":
		info.Access = driver.AccessRead
	case info.Access != driver.AccessRead && !writable:
		info.Problem = driver.ReasonConfigurationError
		info.Message = fmt.Sprintf("it is declared as %s, but the %s table cannot be written", info.Access, c.request.Table)
	}
	return info
}

// verifyNeighbours reads channels without a gap between them in one request, and marks those that the device returns. The caller verifies
// the others one by one, so a failure here says nothing about a channel.
func (d *device) verifyNeighbours(ctx context.Context, channels []declaredChannel, verified []bool, seen *verification, until time.Time) {
	var all []span
	for i, c := range channels {
		r := c.request
		if c.readableDirectly() && r.Count == 1 {
			all = append(all, spanOf(r, channelRead{i, r}))
		}
	}
	slices.SortFunc(all, compareSpans)
	const noGap = 0
	for _, block := range d.blocks(all, noGap, time.Now()) {
		if len(block) == 1 || !time.Now().Before(until) {
			continue
		}
		raw, err := d.fetchPaced(ctx, blockRequest(block))
		if !responded(err) {
			// Give up on blocks, because the device may ignore all long reads, and each would cost a timeout.
			return
		}
		if err != nil {
			continue
		}
		for _, s := range block {
			i := s.channels[0].index
			verified[i] = true
			seen.recordRead(channels[i], spanData(raw, s, block[0].first), nil)
		}
	}
}

// verifyChannel reads a whole channel once. The result does not affect whether the device counts as connected.
func (d *device) verifyChannel(ctx context.Context, c declaredChannel, seen *verification) error {
	value := c.request.Value
	remaining := value.Size * value.Count
	for remaining > 0 {
		// Read as many whole elements as the limit allows, and at least one.
		n := min(remaining, max(1, d.limits.of(value.Table)/value.Size)*value.Size)
		raw, err := d.fetchPaced(ctx, readOf(value, n, c.request.order))
		seen.recordRead(c, raw, err)
		if err != nil {
			return err
		}
		value.Offset += uint16(n)
		remaining -= n
	}
	return nil
}

// fetchPaced sends a read of the verification. It then leaves as much time for others as the read took, because a serial bus behind a
// gateway may be busy.
func (d *device) fetchPaced(ctx context.Context, r request) (raw []byte, err error) {
	for range maxWaits {
		started := time.Now()
		raw, err = d.fetch(ctx, r, purpose{more: true, optional: true})
		if err == nil {
			return raw, sleep(ctx, time.Since(started))
		}
		// Try again only if the request had no chance to reach the device, for example because the line stayed busy.
		if driver.ReasonOf(err) != driver.ReasonNotMeasured {
			break
		}
	}
	return nil, err
}
