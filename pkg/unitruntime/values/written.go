package values

import "github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"

// write is a raw value that a device has accepted.
type write struct {
	raw any
	at  moment
}

// RecordWritten records a raw value that a device has confirmed.
func (s *Store) RecordWritten(key runtimeapi.TagKey, raw any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.find(key); c != nil {
		c.editExtras().written = &write{raw, s.now().moment}
	}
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
	if w := c.extras().written; w != nil && c.valueAt <= w.at {
		return w.raw
	}
	return c.raw
}
