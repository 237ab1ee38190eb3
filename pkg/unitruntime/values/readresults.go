package values

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// This file draws conclusions from the result of an exchange with a device. There are three separate questions:
//
//	recordRead       Does this group deliver values, and is the line fast enough for it?
//	recordHealth     Does the device deliver any values?
//	recordExchange   Does the device respond at all? If it does not, it is failing.

// recordRead records the result of a read in its group, and in the health of the device.
func (r *reader) recordRead(read *groupRead) {
	g := read.group
	if pendingError(read.samples) != nil {
		// The subscription has no values yet, which is neither a success nor a failure. Record nothing, and read again soon.
		// Pause at least as long as the read took, so that these retries use at most half of the line's time.
		r.schedule.retry([]*group{g}, read.ended.Add(max(pendingRetry, read.ended.Sub(read.started))))
		return
	}
	err := read.err
	r.recordSpeed(read)
	// err is set if the read has failed as a whole. failure is also set if the read has returned samples, but none with a current value.
	failure := readError(read.samples, err)
	firstTimeout := g.failedAt.IsZero() && driver.ReasonOf(failure) == driver.ReasonTimeout
	g.failedAt = time.Time{}
	if failure != nil {
		g.failedAt = read.started
		r.repeatFailed(g, read.started)
	}
	affected := onlyItsTags
	if concernsAllTags(err) || r.schedule.allFailed() {
		affected = allTags
	} else if firstTimeout {
		affected = maybeAllTags
	}
	r.recordHealth(read.started, failure, affected)
	if read.ofTags != nil {
		g.failedTags.record(read.tags, read.ofTags, read.started)
	}
	if err == nil {
		// First record how old the previous values have become. Then restart the age for the new values.
		g.ageing.observe(g.period, read.ended)
		g.ageing.readAt = read.started
	}
}

// recordSpeed records whether a read was slow. A slow group gets the largest time limit for its next read.
func (r *reader) recordSpeed(read *groupRead) {
	g := read.group
	failed := read.err != nil
	took := read.ended.Sub(read.started)
	// Slow reports whether a read has come close to the time limit for a number of channels. MaxChannels gives the largest limit, so
	// unfinished means that even that limit was too short.
	g.unfinished = failed && r.Slow(driver.MaxChannels, took)
	if r.Slow(len(read.batch.Channels), took) {
		g.slow = true
	} else if !failed {
		// Only a quick success counts, because a quick failure shows nothing about the speed of the line.
		g.slow = false
	}
}

// concernsAllTags reports whether the error of one read applies to the whole device. A timeout or a malformed response may concern only
// the addresses of that read.
func concernsAllTags(err error) bool {
	if err == nil {
		return false
	}
	reason := driver.ReasonOf(err)
	return reason != driver.ReasonTimeout && reason != driver.ReasonProtocolError
}

// repeatFailed makes a failed group due again after the interval of checks, even if its period is longer. From the second failure in a row,
// it makes all groups due, because only their results show whether the whole device has failed.
func (r *reader) repeatFailed(g *group, started time.Time) {
	groups := []*group{g}
	// failures does not include the present failure yet.
	if r.currentHealth().failures > 0 {
		groups = r.schedule.groups
	}
	r.schedule.retry(groups, started.Add(r.Interval()))
}

// deviceResponded reports whether samples prove that the device itself responded.
func deviceResponded(samples []driver.Sample) bool {
	for _, s := range samples {
		refused := s.Err != nil && s.Err.Responded
		// A sample with an age comes from a subscription's memory, and so does not prove that the device responds now.
		fromDevice := !s.Status.Bad() && s.Age == 0
		if fromDevice || refused {
			return true
		}
	}
	return false
}

// recordHealth updates whether the device delivers values. A device can respond, and yet refuse every read.
// An error with ReasonNotMeasured is ignored, because it shows nothing about the device.
func (r *reader) recordHealth(started time.Time, err error, affected scope) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		r.health.recordSuccess()
	case driver.ReasonOf(err) != driver.ReasonNotMeasured:
		h := &r.health
		h.recordFailure(device.Failure{Started: started, Ended: r.now(), Err: err}, r.Tolerance(), affected)
		// The device is unreadable if it has delivered no value for its fault time (gap.Exceeded). If it still responds, each group must
		// also have failed after that time, because a single group may have only tags that are always Bad.
		allTried := r.State().Failing || r.schedule.allFailedSince(h.gap.Since.Add(r.Tolerance().FaultTime))
		if h.gap.Exceeded && allTried {
			h.unreadable = true
		}
	}
}

// recordExchange updates whether the device responds, and postpones the next check, because this exchange has served as one. It makes all
// tags Bad while the device is failing or has the wrong identity.
func (r *reader) recordExchange(started time.Time, err error) {
	change := r.Record(started, err)
	if !change.Measured {
		// The result shows nothing about the device, for example because the request was not sent.
		return
	}
	r.CheckAfter(started)
	var down outage
	if state := r.State(); state.Failing {
		down = outage{state.Reason, state.Reason + ": " + state.Message}
	} else if err := r.Replaced(); err != nil {
		down = outage{string(driver.ReasonOf(err)), err.Error()}
	}
	r.options.Store.setDown(r.source, down)
	if change.Returned {
		// The device responds again. Wake the goroutines that read its values and its ranges.
		r.wake.Notify()
	}
}
