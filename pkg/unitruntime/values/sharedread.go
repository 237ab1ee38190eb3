package values

import (
	"context"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// This file reads a shared device, which has too few connections for all its clients. Normally the read goes through the device's probe.
// While the probe is unavailable, the runtimes take turns with their own connections (turns.go), so each read must be short.

const (
	// firstPortion is the number of channels with which a read on the direct connection begins. Each may need its own request.
	firstPortion = 16
	// subscribePeriod is how often a scheduled read of conditions, such as interlocks, may create a subscription on the direct connection.
	subscribePeriod = 20 * time.Second
)

// Read implements driver.Device. On the direct connection it reads in portions, so that other runtimes get their turns in between.
func (s sharedDriver) Read(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	var samples []driver.Sample
	portion := firstPortion
	began := time.Now()
	for len(samples) < len(channels) {
		rest := channels[len(samples):]
		delay := time.Since(began)
		var next []driver.Sample
		err := s.do(ctx, readCall, func(path driver.Device, own bool) (err error) {
			if !own {
				next, err = readAll(ctx, path, rest)
				return err
			}
			started := time.Now()
			next, err = s.readPortion(ctx, path, rest, portion)
			if time.Since(started) < minTurn/2 {
				// The device is fast enough to read twice as many channels in one turn.
				portion *= 2
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		samples = appendPortion(samples, next, delay)
	}
	return samples, nil
}

// appendPortion appends the samples of the next portion, which began delay after the whole read. Samples with the same Request number count
// as parts of one response, and each portion numbers its requests separately. So the numbers are shifted past those in use. 0 means no
// number, and stays.
func appendPortion(samples, next []driver.Sample, delay time.Duration) []driver.Sample {
	if samples == nil {
		return next
	}
	var highest uint32
	for i := range samples {
		highest = max(highest, samples[i].Request)
	}
	for i := range next {
		next[i].Delay += delay
		if next[i].Request != 0 {
			next[i].Request += highest
		}
	}
	return append(samples, next...)
}

// readPortion reads at most portion channels on the direct connection. In two cases it reads all channels: for a hold, which must not wait
// for further turns, and if the read creates a subscription, which is slow to set up.
func (p *sharedPath) readPortion(ctx context.Context, own driver.Device, channels []driver.Channel, portion int) ([]driver.Sample, error) {
	options := driver.OptionsOf(ctx)
	schedule := driver.ReadOptionsOf(ctx).Schedule
	// A schedule announces further reads on the same connection, but this connection lasts only for one turn.
	ctx = driver.WithoutSchedule(ctx)
	if !p.claimSubscription(options, schedule) {
		if !options.Hold {
			channels = channels[:min(portion, len(channels))]
		}
		ctx = driver.WithRead(ctx, driver.ReadOptions{WithoutSubscription: true})
	}
	started := time.Now()
	samples, err := readAll(ctx, own, channels)
	if options.Hold && p.device.HeartbeatUncertain() {
		// It is unclear whether the device's program runs. Deciding that needs many readings of its heartbeat without a gap, and the end of
		// the turn would cause a gap. So keep the connection until the next read, which comes later the slower the reads are.
		p.turns.extend(2 * max(minTurn, time.Since(started)))
	}
	return samples, err
}

// claimSubscription decides whether a read on the direct connection creates an OPC UA subscription, which takes about a second of the turn.
// Some servers refresh only subscribed values, and checks do not always detect that. So a read of conditions may claim one subscription
// in each subscribePeriod.
func (p *sharedPath) claimSubscription(read driver.Options, schedule driver.Schedule) bool {
	switch d := p.device; {
	case !d.Subscribes():
		return false
	case d.needsSubscription.Load(), d.HeartbeatUncertain():
		// The server is known to refresh only subscribed values, or that may be why its heartbeat seems frozen.
		return true
	case !read.Condition, schedule == driver.Schedule{}:
		// Only the scheduled reads of conditions, such as interlocks, are worth the time.
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// Subscribe once in each subscribePeriod. The first read only starts that period.
	latest, known := p.subscribedAt[schedule.Reader]
	due := known && time.Since(latest) >= subscribePeriod
	if due || !known {
		p.subscribedAt[schedule.Reader] = time.Now()
	}
	return due
}
