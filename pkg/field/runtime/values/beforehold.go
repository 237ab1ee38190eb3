package values

import (
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// write is a raw value that a device has accepted.
type write struct {
	raw any
	at  moment
}

// RememberBeforeHold stores the last value of each tag that is about to get its hold value. A tag that still has the hold value of an
// earlier hold keeps the value from before that one.
func (s *Store) RememberBeforeHold() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.cells {
		if last := c.last(); c.tag.HoldValue != nil && last != nil && !c.atHoldValue() {
			s.valuesBeforeHold[c.tag.TagKey] = c.tag.Display(last)
			s.announce(c, s.now(), detailsChanged)
		}
	}
	s.deliver()
}

// RecordWritten records a raw value that a device has confirmed.
func (s *Store) RecordWritten(key runtimeapi.TagKey, raw any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.find(key); c != nil {
		held := s.beforeHold(c) != nil
		now := s.now()
		c.editExtras().written = &write{raw, now.moment}
		if held != (s.beforeHold(c) != nil) {
			s.announce(c, now, detailsChanged)
			s.deliver()
		}
	}
}

// ForgetBeforeHold removes the value from before the hold, because a user has written to the tag.
func (s *Store) ForgetBeforeHold(key runtimeapi.TagKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, remembered := s.valuesBeforeHold[key]
	delete(s.valuesBeforeHold, key)
	if c := s.find(key); c != nil && remembered {
		s.announce(c, s.now(), detailsChanged)
		s.deliver()
	}
}

// SetBeforeHold replaces the stored values with those from a state file.
func (s *Store) SetBeforeHold(stored []runtimeapi.TagWrite) {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.valuesBeforeHold)
	for _, w := range stored {
		s.valuesBeforeHold[w.TagKey] = w.Value
	}
}

// StoredBeforeHold returns the stored values for the state file.
func (s *Store) StoredBeforeHold() []runtimeapi.TagWrite {
	s.mu.Lock()
	defer s.mu.Unlock()
	var stored []runtimeapi.TagWrite
	for _, c := range s.cells {
		if value, ok := s.valuesBeforeHold[c.tag.TagKey]; ok {
			stored = append(stored, runtimeapi.TagWrite{TagKey: c.tag.TagKey, Value: value})
		}
	}
	return stored
}

// beforeHold returns the value from before the hold while the tag has its hold value, and otherwise nil. A tag that a step writes
// has none: restoring it would ignore the order of the steps.
func (s *Store) beforeHold(c *cell) *string {
	value, ok := s.valuesBeforeHold[c.tag.TagKey]
	if !ok || c.tag.WrittenByStep || !c.atHoldValue() {
		return nil
	}
	return ptr.To(value)
}

// Last returns the value that was last read or written, in engineering units. It is empty if there is none.
func (s *Store) Last(key runtimeapi.TagKey) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.find(key)
	if c == nil || c.last() == nil {
		return ""
	}
	return c.tag.Display(c.last())
}

// last returns the raw value that was last read or written, or nil.
func (c *cell) last() any {
	if w := c.unreadWrite(); w != nil {
		return w.raw
	}
	return c.raw
}

// unreadWrite returns the last write if no value was requested after it, and otherwise nil.
func (c *cell) unreadWrite() *write {
	if w := c.extras().written; w != nil && c.valueAt <= w.at {
		return w
	}
	return nil
}

// atHoldValue reports whether the last value is the tag's hold value.
func (c *cell) atHoldValue() bool { return c.tag.IsHoldValue(c.last()) }
