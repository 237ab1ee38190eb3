// Package values reads the tags of a Unit from their devices. It has the last value and the quality of each tag, and decides whether each
// device is lost, unreadable, halted or replaced (requirements P-15, S-15, S-19).
//
// A lost device does not respond. An unreadable one responds without values. A halted one does not run its program. A replaced one has
// another identity than the expected one.
package values

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// Store has the last value of every tag. The goroutines that read the devices put their results here, and the rest of the runtime gets them
// in three ways:
//   - Current returns the state of one tag on request.
//   - Observers, such as interlocks and alarms, get the result of each read, even if the value is the same as before.
//   - Subscribers, such as MQTT, get a message only when a value or its quality changes. To announce a tag is to queue that message.
//
// The quality of a value is Good, Uncertain or Bad, as in OPC UA. It gets worse as the value ages (quality.go).
//
// A driver can have its own subscription at an OPC UA server, which is unrelated to the store's subscribers. A read then returns the value
// from the driver's memory. It also returns the intermediate values, which the tag had since the previous read (driver.Sample.Changes).
//
// The lock is only held for short copies, so that neither devices nor clients delay each other.
type Store struct {
	clock clock.PassiveClock
	// epoch is the origin of the type moment, a compact form of time.
	epoch time.Time
	// observers get the result of each read. changeObservers get the intermediate values.
	observers, changeObservers []func([]Reading)

	mu sync.Mutex
	// cells are in the order of the config's tags.
	cells         []*cell
	subscriptions []*Subscription
	// sweepAt is the first time at which age may change the quality of a subscribed tag.
	sweepAt moment
}

// cell is a tag and its last value. A cell begins empty. Each result of a read sets its status, but only a result with a usable value
// replaces the value. So after a failed read, the cell has a Bad status and the last usable value.
//
// A cell has 128 bytes. Fields that most tags do not need belong in extras.
type cell struct {
	tag    *config.Tag
	source *source

	// value is the last usable value, in engineering units.
	value reading.Value
	// raw is the same value as the device has sent it, before scaling.
	raw any
	// sourceTime is the device's timestamp of the value, or else the time of the request.
	sourceTime time.Time
	// status is that of the last result. Unlike the quality, it ignores the age of the value and the state of the device.
	status driver.StatusCode
	// announced is the quality that the subscribers know.
	announced driver.StatusCode
	// sampled is true after the first result of a read.
	sampled bool
	// unanswered is true if the last read got no response.
	unanswered bool
	// observed is true if Observe asked for the readings of the tag.
	observed bool
	// hasDeviceTime is true if sourceTime comes from the device.
	hasDeviceTime bool
	// resultAt is the time for which the last result is valid, normally the start of its read. It orders the results of overlapping reads.
	// valueAt is when the last usable value was requested. The age of the value counts from then.
	resultAt, valueAt moment
	// optional is nil until the tag has extras.
	optional *extras
}

// extras are the parts of a cell that are empty for most tags.
type extras struct {
	// unit is the one that the device reports. message explains the status.
	unit, message string
	// written is the last write, or nil.
	written *write
}

func (c *cell) extras() extras {
	if c.optional == nil {
		return extras{}
	}
	return *c.optional
}

// editExtras returns the extras for writing, and allocates them if necessary.
func (c *cell) editExtras() *extras {
	if c.optional == nil {
		c.optional = &extras{}
	}
	return c.optional
}

// requestedAt returns when the last result was requested, whether or not it had a value. valueAt is the later time if the tag was requested
// in the middle of a long read.
func (c *cell) requestedAt() moment { return max(c.resultAt, c.valueAt) }

// unit returns the engineering unit: the declared one, or else the one that the device reports.
func (c *cell) unit() string {
	if c.optional == nil || c.tag.Unit != "" {
		return c.tag.Unit
	}
	return c.optional.unit
}

// source is the state that all tags of a device share. When an edit points an IOModule at another device, the IOModule gets a new source.
// So comparing the pointers shows whether a value is from the right device. Store.mu guards the fields.
type source struct {
	// problem is set if the IOModule does not exist or cannot be used.
	problem string
	// down is why the device delivers no values now. It is empty while it does.
	down outage
	// halt is why the device is halted, or empty. A stopped program keeps its last values, so they are Uncertain.
	halt string
}

// outage is why a device delivers no values.
type outage struct{ reason, message string }

// Reading is the result of one read of a tag.
type Reading struct {
	Tag *config.Tag
	// At is when the read started. The value is at least that fresh if the tag is Supervised, which means that a decision depends on it.
	// Other tags can have an older value from the driver's subscription.
	//
	// The exact time of an intermediate value is unknown. At is then the earliest time at which the tag can have taken that value.
	At time.Time
	// Raw is the device's raw value, or nil if the read failed.
	Raw any
	// Value is in engineering units. It does not exist if the quality is Bad.
	Value reading.Value
	// Good is true if the value exists and its quality is Good.
	Good bool
	// sourceTime is the device's timestamp of an intermediate value, or zero.
	sourceTime time.Time
}

// Current is the state of a tag now.
type Current struct {
	Status driver.StatusCode
	// Waiting is true before the first attempt to read the tag has ended.
	Waiting bool
	// Unresponsive is true if the status is Bad because the device does not respond. A status that the device reports does not count.
	Unresponsive bool
	// UncertainReason explains a status that is Uncertain because of the device. It is empty for a value that is only old.
	UncertainReason string
	// SensorFailure explains the status Bad_SensorFailure, for example with the reading that is outside validRange.
	SensorFailure string
	// Implausible has the reading and the range if Value is far outside the range of the tag. It is otherwise empty.
	Implausible string
	// Raw is the last usable raw value, or nil.
	Raw any
	// Value is in engineering units. It does not exist if the quality is Bad.
	Value reading.Value
	Unit  string
}

// NewStore returns a store without tags.
func NewStore(c clock.PassiveClock) *Store {
	return &Store{clock: c, epoch: c.Now().Add(-epochAge)}
}

// AddObserver adds a function that gets the readings of tags that are Supervised, or were passed to Observe.
// Call it before the first read. The function must not block.
func (s *Store) AddObserver(observer func([]Reading)) { s.observers = append(s.observers, observer) }

// Observe sets whether the observers get the readings of a tag that is not Supervised. The setting is lost when an edit gives the tag
// another meaning or another device.
func (s *Store) Observe(key runtimeapi.TagKey, on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.find(key); c != nil {
		c.observed = on
	}
}

// Observed reports whether Observe is in effect for a tag.
func (s *Store) Observed(key runtimeapi.TagKey) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.find(key)
	return c != nil && c.observed
}

// Current returns the state of a tag. An unknown tag waits for its first value.
func (s *Store) Current(key runtimeapi.TagKey) Current {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.find(key)
	if c == nil {
		return Current{Status: driver.StatusBadWaitingForInitialData, Waiting: true}
	}
	now := s.now()
	quality := c.quality(now)
	status := quality.status
	current := Current{Status: status, Waiting: !c.sampled && status == driver.StatusBadWaitingForInitialData, Raw: c.raw, Unit: c.unit()}
	// quality.periods is set only if the value is too old. Without it, the device has caused the Uncertain quality.
	if status.Uncertain() && quality.periods == 0 {
		current.UncertainReason = cmp.Or(c.source.halt, status.String())
	}
	if status == driver.StatusBadSensorFailure {
		current.SensorFailure = quality.reason
	}
	if status.Bad() {
		current.Unresponsive = c.isUnresponsive(now)
	} else {
		current.Value = c.value
	}
	if c.tag.Implausible(current.Value) {
		declared := c.tag.Plausibility.Declared
		current.Implausible = fmt.Sprintf("the reading %s is far outside its range, %s", c.value.Rounded().Text(), declared)
	}
	return current
}

// isUnresponsive reports whether the device cannot be used, or has not responded to the recent reads of this tag.
func (c *cell) isUnresponsive(now instant) bool {
	if c.source.problem != "" || c.source.down != (outage{}) {
		return true
	}
	overdue := c.sampled && now.moment-c.requestedAt() > badAfter*c.tag.Period
	return c.unanswered || overdue
}

// apply sets the tags of a new config, and the sources by IOModule. A tag keeps its value if it has the same meaning and the same source.
func (s *Store) apply(tags []*config.Tag, sources map[string]*source) {
	s.mu.Lock()
	defer s.mu.Unlock()
	cells := make([]*cell, len(tags))
	for i, t := range tags {
		c := s.cellOf(t)
		sameMeaning := c != nil && c.tag.SameValue(t)
		if !sameMeaning || c.source != sources[t.IOModule] {
			c = &cell{source: sources[t.IOModule]}
		}
		c.tag = t
		cells[i] = c
	}
	s.cells = cells
	s.endSubscriptions()
}

// setDown records why a device delivers no values, which makes all its tags Bad. An empty cause means that the device works again.
func (s *Store) setDown(from *source, cause outage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if from.down == cause {
		return
	}
	from.down = cause
	s.announceAll(from)
}

// announceAll announces the new quality of the tags of a device. The caller holds the lock.
func (s *Store) announceAll(from *source) {
	now := s.now()
	for _, c := range s.cells {
		if c.source == from {
			s.announce(c, now, detailsChanged)
		}
	}
	s.deliver()
}

// setHalt records why the program of a device does not run. An empty cause means that the program runs.
func (s *Store) setHalt(from *source, cause string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if from.halt != cause {
		from.halt = cause
		s.announceAll(from)
	}
}

// find returns the cell with a key, or nil. The caller holds the lock.
func (s *Store) find(key runtimeapi.TagKey) *cell {
	i, exists := slices.BinarySearchFunc(s.cells, key, func(c *cell, key runtimeapi.TagKey) int { return c.tag.Compare(key) })
	if !exists {
		return nil
	}
	return s.cells[i]
}

// cellOf returns the cell of a tag, or nil. It is faster than find for a tag of the current config. The caller holds the lock.
func (s *Store) cellOf(t *config.Tag) *cell {
	if s.isCurrent(t) {
		return s.cells[t.Index]
	}
	return s.find(t.TagKey)
}

// isCurrent reports whether a tag is from the current config. The caller holds the lock.
func (s *Store) isCurrent(t *config.Tag) bool {
	return int(t.Index) < len(s.cells) && s.cells[t.Index].tag == t
}

// areCurrent reports whether all tags are from the current config. A previous config can share some of them. The caller holds the lock.
func (s *Store) areCurrent(tags []*config.Tag) bool {
	return !slices.ContainsFunc(tags, func(t *config.Tag) bool { return !s.isCurrent(t) })
}

// setUnits stores the engineering units that a device reports, for the tags that declare no unit.
func (s *Store) setUnits(tags []*config.Tag, samples []driver.Sample) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, t := range tags {
		c := s.find(t.TagKey)
		if c == nil || !c.tag.SameValue(t) {
			continue
		}
		if c.tag.InheritsUnit() && c.extras().unit != samples[i].Unit {
			c.editExtras().unit = samples[i].Unit
			s.announce(c, s.now(), detailsChanged)
		}
	}
	s.deliver()
}

// quality returns the current quality.
func (c *cell) quality(now instant) quality {
	s := qualityInput{
		problem: cmp.Or(c.tag.Problem, c.source.problem), writeOnly: !c.tag.Readable(),
		down: c.source.down != outage{}, cause: c.source.down.message, halt: c.source.halt,
		sampled: c.sampled, status: c.status, message: c.extras().message, hasValue: c.value.Exists(), period: c.tag.Period,
	}
	if c.sampled {
		s.responseAge = now.moment - c.requestedAt()
	}
	if s.hasValue {
		s.valueAge = now.moment - c.valueAt
	}
	return qualityOf(&s)
}
