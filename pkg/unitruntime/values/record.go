package values

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// This file puts the result of a read into the Store, which has one cell for each tag. The result goes on to two kinds of receivers:
//   - Observers, such as interlocks and alarms, get the result of each read.
//   - Subscribers, such as MQTT, get only changes. announce queues a change for them, and deliver sends the queue.

// record stores the result of a read, which has one sample for each tag. It calls the observers after the lock is released, because they
// use the store. The intermediate values go first, because they precede the result.
func (s *Store) record(from *source, tags []*config.Tag, samples []driver.Sample, readStarted time.Time) {
	readings, intermediates := s.update(from, tags, samples, readStarted)
	callObservers(s.changeObservers, intermediates)
	callObservers(s.observers, readings)
}

func callObservers(observers []func([]Reading), readings []Reading) {
	if len(readings) > 0 {
		for _, observer := range observers {
			observer(readings)
		}
	}
}

// update stores the samples of a read, and informs the subscribers. It returns the results and intermediate values for the observers.
//
// A value is rarely from the exact start of the read. The sample gives the distance:
//
//	value from the driver's subscription    start of the read    request for this tag    now
//	                |<------ sample.Age ------>|<---- sample.Delay ---->|
func (s *Store) update(
	from *source, tags []*config.Tag, samples []driver.Sample, readStarted time.Time,
) (readings, intermediates []Reading) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	started := s.instantOf(readStarted)
	for i, t := range tags {
		c := s.cellOf(t)
		if c == nil || !c.acceptsValueOf(t, from) {
			// An edit has removed or changed the tag during the read.
			continue
		}
		sample := &samples[i] //nolint:gosec // There is one sample for each tag.
		// First pass on the intermediate values, unless the device's program is halted. Interlocks and alarms get all of them. Subscribers
		// get only a selection, such as the peaks, called transients.
		//
		// minChange becomes valueChanged after a transient. That announces the current value even if it is the same as before, because the
		// subscribers would otherwise keep the transient.
		minChange := unchanged
		if sample.Changes != nil && from.halt == "" {
			ofThisTag := c.convertChanges(sample, readStarted)
			minChange = s.announceTransients(c, c.transientsOf(ofThisTag, sample), now)
			if c.tag.Compared() {
				intermediates = append(intermediates, ofThisTag...)
			}
		}
		// Then store the current value. It was last known to be current at currentAt.
		currentAt := instant{started.time, started.moment - sample.Age}
		if currentAt.moment < c.resultAt || sample.Pending() {
			// Keep the cell as it is: an overlapping read has stored a newer result, or the driver's subscription has no value yet.
			s.announce(c, now, minChange)
			continue
		}
		c.resultAt = currentAt.moment
		// Count the age of the value from this tag's own request, so that the last tags of a long read do not look older than they are.
		// Limit the delay, because the request cannot be later than now.
		delay := min(sample.Delay, now.moment-started.moment)
		value, kind := c.setSample(sample, instant{currentAt.time.Add(delay), currentAt.moment + delay})
		s.announce(c, now, max(kind, minChange))
		if c.observed || c.tag.Supervised() {
			readings = append(readings, c.readingOf(sample, value, readStarted))
		}
	}
	s.deliver()
	return readings, intermediates
}

// readingOf returns what the observers get for a sample that the cell has just stored. value is the sample in engineering units.
func (c *cell) readingOf(sample *driver.Sample, value reading.Value, readStarted time.Time) Reading {
	good := c.status.Good() && c.source.halt == ""
	r := Reading{Tag: c.tag, At: readStarted, Value: value, Good: good && value.Exists()}
	if succeeded(*sample) {
		r.Raw = sample.Value
	}
	return r
}

// acceptsValueOf reports whether the cell still stands for the tag and the device of a read. An edit during the read can change either.
func (c *cell) acceptsValueOf(t *config.Tag, from *source) bool {
	sameTag := c.tag == t || c.tag.SameValue(t)
	return sameTag && c.source == from
}

// setSample stores the result of one read. It returns the sample's value, and how much has changed for the subscribers. A new timestamp
// with the same value does not count as a change.
func (c *cell) setSample(sample *driver.Sample, at instant) (reading.Value, changeKind) {
	if c.repeats(sample) {
		c.valueAt = at.moment
		return c.value, unchanged
	}
	value, status, message := c.tag.Convert(*sample)
	change := unchanged
	if !c.sampled || status != c.status {
		change = detailsChanged
	}
	if message != c.extras().message {
		change = detailsChanged
		c.editExtras().message = message
	}
	c.sampled = true
	// A gateway can itself respond with BadNoCommunication, so the status is not enough to show that the read got no response.
	linkFailed := sample.Err != nil && !sample.Err.Responded
	c.unanswered = status == driver.StatusBadNoCommunication && linkFailed
	c.status = status
	if !value.Exists() {
		// The cell keeps its last usable value.
		return value, change
	}
	// A halted device repeats its last value, which keeps its time.
	frozen := c.source.halt != "" && value == c.value
	if value != c.value {
		change = max(change, valueChanged)
	}
	if c.tag.Implausible(value) != c.tag.Implausible(c.value) {
		change = detailsChanged
	}
	c.value = value
	c.raw = sample.Value
	c.valueAt = at.moment
	if frozen {
		return value, change
	}
	c.sourceTime = sample.SourceTime
	c.hasDeviceTime = !c.sourceTime.IsZero()
	if !c.hasDeviceTime {
		c.sourceTime = at.time
	}
	return value, change
}

// repeats reports whether the driver's subscription has returned the Good value that the cell already has. That is the most common case, so
// setSample skips the conversion for it. Only samples from a subscription have an Age.
func (c *cell) repeats(sample *driver.Sample) bool {
	isGoodNotification := sample.Age != 0 && sample.Status == driver.StatusGood
	hasGoodValue := c.status == driver.StatusGood && c.raw != nil
	if !isGoodNotification || !hasGoodValue {
		return false
	}
	sameTime := sample.SourceTime.IsZero() || sample.SourceTime.Equal(c.sourceTime)
	return sample.Value == c.raw && sameTime
}
