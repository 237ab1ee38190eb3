package ioprobe

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

const (
	// maxDiscoveries limits concurrent discoveries. Each may keep a device busy and needs memory for two copies of its list.
	maxDiscoveries = 2
	// discoveryTime is how long one discovery may take after it got a slot.
	discoveryTime = time.Minute
	// firstRetry is the delay after the first failed discovery. It doubles up to maxRetry.
	firstRetry = 10 * time.Second
	maxRetry   = 5 * time.Minute
)

// discovery asks one device for its channel list. That can take a minute, so it runs in its own goroutine, and never delays the checks of
// the device. Only the supervisor's goroutine changes the fields:
//
//	request           sets due, for example when the device has become Online
//	discoverIfDue     clears due, sets cancel, and starts the goroutine
//	recordDiscovery   takes the result and clears cancel; after a failure, it sets due and notBefore for a retry
type discovery struct {
	// slots limits the discoveries of the whole probe.
	slots     chan struct{}
	catalogue *catalogue

	// due is true if a discovery should start, but not before notBefore.
	due       bool
	notBefore time.Time
	// retry is the delay that follows the next failure.
	retry time.Duration
	// cancel is set from the start of a discovery until its result is received. Each discovery sends one result, even if it is cancelled.
	cancel  context.CancelFunc
	results chan discoveryResult
}

// discoveryResult is the result of one discovery.
type discoveryResult struct {
	list      driver.ChannelList
	err       error
	cancelled bool
}

// request starts a new discovery as soon as possible.
func (d *discovery) request() {
	d.abandon()
	d.due = true
	d.notBefore = time.Time{}
	d.retry = firstRetry
}

// abandon cancels the running discovery, and withdraws the request for the next discovery.
func (d *discovery) abandon() {
	d.due = false
	if d.cancel != nil {
		d.cancel()
	}
}

// discoverIfDue starts a discovery if one is due and none is running.
func (s *supervisor) discoverIfDue(ctx context.Context, now time.Time) {
	d := &s.discovery
	due := d.due && !now.Before(d.notBefore)
	running := d.cancel != nil
	if !due || running {
		return
	}
	d.due = false
	ctx, cancel := context.WithCancel(ctx)
	d.cancel = cancel
	go func() {
		list, err := s.discover(ctx)
		d.results <- discoveryResult{list: list, err: err, cancelled: err != nil && ctx.Err() != nil}
	}()
}

// discover waits for a slot and reads the channels from the device.
func (s *supervisor) discover(ctx context.Context) (list driver.ChannelList, err error) {
	select {
	case s.discovery.slots <- struct{}{}:
	case <-ctx.Done():
		return list, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, discoveryTime)
	defer cancel()
	// Release the slot after the timeout and not when the driver returns: a driver that hangs must not block other IOModules.
	context.AfterFunc(ctx, func() { <-s.discovery.slots })
	list, err = s.listChannels(ctx)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = &driver.Error{
			Reason: driver.ReasonTimeout, Err: fmt.Errorf("channel discovery did not finish within %s", discoveryTime),
		}
	}
	return list, err
}

// listChannels asks the driver for the channels. It returns a panic of the driver as an error.
func (s *supervisor) listChannels(ctx context.Context) (_ driver.ChannelList, err error) {
	defer s.Recover(&err)
	return s.device.Channels(ctx, driver.MaxChannels)
}

// end cancels the current discovery and waits for it.
func (d *discovery) end() {
	if d.cancel != nil {
		d.cancel()
		<-d.results
		d.cancel = nil
	}
}

// recordDiscovery records the result of a discovery. It ignores cancelled ones.
func (s *supervisor) recordDiscovery(now time.Time, result discoveryResult) {
	d := &s.discovery
	d.cancel()
	d.cancel = nil
	switch {
	case result.cancelled:
		return
	case result.err != nil:
		reason := driver.ReasonOf(result.err)
		s.state.Channels.Reason = string(reason)
		s.state.Channels.Message = printable(driver.CauseOf(result.err))
		s.log.Info("Channel discovery failed", "module", s.module.Name, "reason", reason, "message", s.state.Channels.Message)
		// Retry later, unless the device cannot list its channels at all.
		if reason != driver.ReasonNotSupported {
			d.scheduleRetry(now)
		}
	default:
		s.state.Channels = d.catalogue.put(s.module, s.generation.Load(), result.list, now)
	}
	s.metrics.discovered(result.err)
	s.publish()
}

// scheduleRetry plans the next discovery after a failure. It does not delay a discovery that was requested meanwhile.
func (d *discovery) scheduleRetry(now time.Time) {
	if d.due {
		return
	}
	d.due = true
	d.notBefore = now.Add(d.retry)
	d.retry = min(2*d.retry, maxRetry)
}

// channelPage returns a page of the channels of an IOModule, by UID or name, without values.
func (p *Probe) channelPage(module string, query probeapi.ChannelQuery) (*probeapi.ChannelPage, *wire.Error) {
	state, ok := p.states.find(module)
	if !ok {
		return nil, &wire.Error{
			Code: http.StatusNotFound, Reason: wire.ErrorNotFound, Message: fmt.Sprintf("this probe has no IOModule %q", module),
		}
	}
	page, failure := p.catalogue.page(state.Name, query)
	if failure != nil && failure.Reason == wire.ErrorNotDiscovered {
		failure.Message = "the channels were not discovered yet: " + missingChannelsReason(state)
	}
	return page, failure
}

// missingChannelsReason returns why the channels of an IOModule are not known.
func missingChannelsReason(state probeapi.ModuleState) string {
	switch {
	case state.Channels.Reason != "":
		return state.Channels.Reason + ": " + state.Channels.Message
	case state.Found && state.Connected:
		return "the discovery is running"
	default:
		return fmt.Sprintf("the device must be Online, but it is not (%s)", state.Reason)
	}
}
