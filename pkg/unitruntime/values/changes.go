package values

import (
	"math"
	"time"

	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// AddChangeObserver adds a function that gets the Good values that a subscription has reported between two reads, for tags that have an
// alarm or are in a condition. They may be older than the last reading. Call it before the first read. The function must not block.
func (s *Store) AddChangeObserver(observer func([]Reading)) {
	s.changeObservers = append(s.changeObservers, observer)
}

// convertChanges returns the Good changes of a sample.
func (c *cell) convertChanges(sample *driver.Sample, requestedAt time.Time) (changes []Reading) {
	if c.tag.HasRelated() {
		// The value of the related channel at the time of a change is not known.
		return nil
	}
	for _, change := range sample.Changes.Samples {
		if value, status, _ := c.tag.Convert(change); status.Good() {
			changes = append(changes, Reading{
				Tag: c.tag, At: requestedAt.Add(-change.Age), Raw: change.Value, Value: value, Good: true, sourceTime: change.SourceTime,
			})
		}
	}
	return changes
}

// announcePulses passes values to the subscribers that the cell never gets. It returns what the caller must announce after them.
func (s *Store) announcePulses(c *cell, pulses []Reading, now instant) changeKind {
	if len(pulses) == 0 || !c.announced.Good() {
		return unchanged
	}
	for _, sub := range s.subscriptions {
		if sub.places[c.tag.Index] == 0 {
			continue
		}
		for i, pulse := range pulses {
			// Historians keep one value for each millisecond.
			at := now.time.Add(time.Duration(i-len(pulses)) * time.Millisecond)
			sub.push(c, Change{Value: pulse.Value, SourceTime: pulse.sourceTime, At: at, OnlyValue: true})
		}
	}
	return valueChanged
}

// pulsesOf returns the changes before a sample that the values around them do not show. For a number these are at most the lowest and the
// highest, so that noise does not multiply the messages.
func (c *cell) pulsesOf(changes []Reading, sample *driver.Sample) (pulses []Reading) {
	if len(changes) == 0 {
		return nil
	}
	// The cell may have a value that was requested after some of the changes.
	before, _, _ := c.tag.Convert(sample.Changes.Before)
	next, _, _ := c.tag.Convert(*sample)
	if kind, _, _ := changes[0].Value.Parts(); kind == reading.KindBool || kind == reading.KindString {
		if last := len(changes) - 1; changes[last].Value == next {
			return changes[:last]
		}
		return changes
	}
	low := math.Inf(1)
	high := math.Inf(-1)
	for _, known := range []reading.Value{before, c.value, next} {
		if n, ok := known.Number(); ok {
			low = min(low, n)
			high = max(high, n)
		}
	}
	lowest := -1
	highest := -1
	for i, change := range changes {
		if n, _ := change.Value.Number(); n < low {
			low = n
			lowest = i
		} else if n > high {
			high = n
			highest = i
		}
	}
	for i, change := range changes {
		if i == lowest || i == highest {
			pulses = append(pulses, change)
		}
	}
	return pulses
}
