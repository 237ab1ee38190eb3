package values

import (
	"math"
	"time"

	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// With an OPC UA subscription, one read returns the current value of a tag, and also the changes since the previous read. The store keeps
// only the current value. This file passes the changes on, so that a short spike still reaches interlocks, alarms and MQTT.

// AddChangeObserver adds a function that gets the Good values that a subscription has reported between two reads, for tags that have an
// alarm or are in a condition. They may be older than the last reading. Call it before the first read. The function must not block.
func (s *Store) AddChangeObserver(observer func([]Reading)) {
	s.changeObservers = append(s.changeObservers, observer)
}

// convertChanges returns the Good changes that came with a sample, in engineering units.
func (c *cell) convertChanges(sample *driver.Sample, requestedAt time.Time) (changes []Reading) {
	if c.tag.HasRelated() {
		// Ignore the changes: the value is computed from several channels, and the others are not known for the time of a change.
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

// announceTransients sends transients to the store's subscribers, without storing them. Transients are the changes that transientsOf has
// selected. If the result is valueChanged, the caller must announce the current value again, even if that value is unchanged. Otherwise the
// subscribers would keep the last transient.
func (s *Store) announceTransients(c *cell, transients []Reading, now instant) changeKind {
	if len(transients) == 0 || !c.announced.Good() {
		return unchanged
	}
	for _, sub := range s.subscriptions {
		if !sub.includes(c) {
			continue
		}
		for i, transient := range transients {
			// Historians keep one value for each millisecond, so each transient gets its own, just before now.
			at := now.time.Add(time.Duration(i-len(transients)) * time.Millisecond)
			sub.push(c, Change{Value: transient.Value, SourceTime: transient.sourceTime, At: at, OnlyValue: true})
		}
	}
	return valueChanged
}

// transientsOf returns the changes that a subscriber would miss if it got only the result of each read. For a bool or a string, these are
// all changes before the current value. For a number, they are only the peaks, so that noise does not multiply the messages.
func (c *cell) transientsOf(changes []Reading, sample *driver.Sample) []Reading {
	if len(changes) == 0 {
		return nil
	}
	present, _, _ := c.tag.Convert(*sample)
	if kind, _, _ := changes[0].Value.Parts(); kind == reading.KindBool || kind == reading.KindString {
		if last := len(changes) - 1; changes[last].Value == present {
			return changes[:last]
		}
		return changes
	}
	// A peak must lie outside three values: the subscription's value before the changes, the stored value, and the current value. The first
	// two differ if a read outside the schedule has updated the store in between.
	before, _, _ := c.tag.Convert(sample.Changes.Before)
	return peaksOutside(changes, before, c.value, present)
}

// peaksOutside returns the lowest and the highest change in their original order, if they are outside the range of the known values.
// For example, with the known values 10 and 12, the changes 11, 15, 14, 8 give the peaks 15, 8.
func peaksOutside(changes []Reading, known ...reading.Value) (peaks []Reading) {
	low := math.Inf(1)
	high := math.Inf(-1)
	for _, value := range known {
		if n, ok := value.Number(); ok {
			low = min(low, n)
			high = max(high, n)
		}
	}
	lowestIndex := -1
	highestIndex := -1
	for i, change := range changes {
		if n, _ := change.Value.Number(); n < low {
			low = n
			lowestIndex = i
		} else if n > high {
			high = n
			highestIndex = i
		}
	}
	for i, change := range changes {
		if i == lowestIndex || i == highestIndex {
			peaks = append(peaks, change)
		}
	}
	return peaks
}
