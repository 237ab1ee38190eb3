package values

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// tagsAtOnce is the maximum number of changes in one call of a subscriber. A sweep also releases the lock after that many tags.
const tagsAtOnce = 1024

// changeKind is how much of a tag has changed. Each kind includes the smaller ones, so max combines two kinds.
type changeKind uint8

const (
	unchanged changeKind = iota
	// valueChanged means a new value with the same quality.
	valueChanged
	// detailsChanged means that the quality, its message or the unit has changed, and perhaps also the value.
	detailsChanged
)

// Change is the state of a tag after a change. A read with the same result as the last one is no change.
type Change struct {
	// Index is the position of the tag in the argument of Subscribe.
	Index int
	// Value is the last usable value in engineering units. It may not exist.
	Value reading.Value
	// SourceTime is the device's time of Value. It is zero if the device has none, or if Status is not the one that the device has sent.
	// At is the time at which the store noticed the change.
	SourceTime, At time.Time
	// Status is the quality, including the effect of age.
	Status driver.StatusCode
	// Unit is the engineering unit. It can come from the device.
	Unit string
	// OnlyValue is true if only Value and SourceTime have changed.
	OnlyValue bool
}

// Subscription passes the changes of some tags to a function, for example to publish them by MQTT.
//
// Changes travel in two steps, both under the store's lock. announce queues the change of one cell. deliver then passes the queue to the
// function, so that a read of many tags needs few calls.
type Subscription struct {
	store  *Store
	tags   []*config.Tag
	handle func([]Change)
	// ended is closed when the subscription has ended. There are no calls after that.
	ended chan struct{}
	// positions maps Tag.Index to the tag's position in tags, counted from 1. It has 0 for a tag that is not subscribed.
	positions []int32
	// pending are the changes that are announced, but not yet delivered.
	pending []Change
}

// Subscribe calls handle with the state of each tag before it returns, and then with every change, in order. The store is locked during
// the calls, so handle must neither block nor use the store. It must not keep the slice.
//
// The subscription ends with the next config. It has already ended if the tags are not from the current one.
func (s *Store) Subscribe(tags []*config.Tag, handle func([]Change)) *Subscription {
	sub := &Subscription{store: s, tags: tags, handle: handle, ended: make(chan struct{})}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.areCurrent(tags) {
		close(sub.ended)
		return sub
	}
	sub.positions = make([]int32, len(s.cells))
	now := s.now()
	for i, t := range tags {
		c := s.cells[t.Index]
		// All subscribers share c.announced, the quality that they last got. Before overwriting it, inform the existing subscribers if the
		// value has aged since then.
		s.announce(c, now, unchanged)
		c.announced = c.quality(now).status
		sub.positions[t.Index] = int32(i + 1)
		sub.add(c, now, detailsChanged)
	}
	s.subscriptions = append(s.subscriptions, sub)
	// Let the next Sweep find out when the values of the new tags become too old.
	s.sweepAt = now.moment
	s.deliver()
	return sub
}

func (sub *Subscription) includes(c *cell) bool { return sub.positions[c.tag.Index] != 0 }

// Cancel ends the subscription.
func (sub *Subscription) Cancel() {
	s := sub.store
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.subscriptions, sub); i >= 0 {
		s.subscriptions = slices.Delete(s.subscriptions, i, i+1)
		close(sub.ended)
	}
}

// Sweep informs the subscribers of values that have become Uncertain or Bad by age. No read announces that, because the cause is a missing
// read. Call Sweep regularly. It does nothing before sweepAt, the first time at which a value can become too old.
func (s *Store) Sweep() {
	s.mu.Lock()
	now := s.now()
	var due []*Subscription
	if now.moment >= s.sweepAt {
		due = slices.Clone(s.subscriptions)
		// Begin with a distant time. sweep lowers it to the earliest time that any tag needs.
		s.sweepAt = now.moment + time.Hour
	}
	s.mu.Unlock()
	for _, sub := range due {
		for tags := range slices.Chunk(sub.tags, tagsAtOnce) {
			s.sweep(tags)
		}
	}
}

func (s *Store) sweep(tags []*config.Tag) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.areCurrent(tags) {
		return
	}
	now := s.now()
	for _, t := range tags {
		c := s.cells[t.Index]
		s.announce(c, now, unchanged)
		s.sweepAt = c.agesAt(now.moment, s.sweepAt)
	}
	s.deliver()
}

// announce queues a change of a cell for its subscribers. It also detects a new quality, even if kind is unchanged. The caller holds the
// lock, and calls deliver afterwards.
func (s *Store) announce(c *cell, now instant, kind changeKind) {
	// The quality is computed once, and only for a cell with a subscriber.
	checked := false
	for _, sub := range s.subscriptions {
		if !sub.includes(c) {
			continue
		}
		if !checked {
			checked = true
			if status := c.quality(now).status; status != c.announced {
				c.announced = status
				kind = detailsChanged
			}
		}
		if kind != unchanged {
			sub.add(c, now, kind)
		}
	}
	if checked && kind == detailsChanged {
		// With its new quality, the value may become too old before the planned sweep.
		s.sweepAt = c.agesAt(now.moment, s.sweepAt)
	}
}

// add queues the current state of a cell. It leaves out the device's timestamp if the runtime has lowered the quality, for example by age,
// because the timestamp does not show when that happened.
func (sub *Subscription) add(c *cell, now instant, kind changeKind) {
	var sourceTime time.Time
	if c.hasDeviceTime && c.announced == c.status {
		sourceTime = c.sourceTime
	}
	sub.push(c, Change{Value: c.value, SourceTime: sourceTime, At: now.time, OnlyValue: kind == valueChanged})
}

// push completes a change of a cell, and adds it to the pending ones.
func (sub *Subscription) push(c *cell, change Change) {
	change.Index = int(sub.positions[c.tag.Index] - 1)
	change.Status = c.announced
	change.Unit = c.unit()
	sub.pending = append(sub.pending, change)
	if len(sub.pending) == tagsAtOnce {
		sub.deliver()
	}
}

// deliver passes the announced changes to the subscribers. The caller holds the lock.
func (s *Store) deliver() {
	for _, sub := range s.subscriptions {
		sub.deliver()
	}
}

func (sub *Subscription) deliver() {
	if len(sub.pending) > 0 {
		sub.handle(sub.pending)
		sub.pending = sub.pending[:0]
	}
}

// endSubscriptions ends all subscriptions. The caller holds the lock.
func (s *Store) endSubscriptions() {
	for _, sub := range s.subscriptions {
		close(sub.ended)
	}
	s.subscriptions = nil
}
