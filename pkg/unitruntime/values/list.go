package values

import (
	"cmp"
	"fmt"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// List returns tags of the current config with their quality.
func (s *Store) List(tags []*config.Tag) []runtimeapi.TagValue {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	out := make([]runtimeapi.TagValue, 0, len(tags))
	for _, t := range tags {
		if c := s.cellOf(t); c != nil {
			out = append(out, s.tagValue(c, c.quality(now)))
		}
	}
	return out
}

func (s *Store) tagValue(c *cell, q quality) runtimeapi.TagValue {
	t := runtimeapi.TagValue{
		ControlModule: c.tag.ControlModule, Name: c.tag.Name, IOModule: c.tag.IOModule, Address: c.tag.Address,
		Access: string(c.tag.Access), Unit: c.unit(), Status: q.status, SourceTime: c.sourceTime,
		Message: q.message(c.tag.Period),
	}
	if q.status == driver.StatusBadNoCommunication {
		t.Reason = c.source.down.reason
	}
	if c.value.Exists() {
		text := c.value.Text()
		t.Value = &text
		t.Text = c.tag.TextFor(text)
	}
	if !q.status.Bad() && c.tag.Implausible(c.value) {
		t.Implausible = true
		// The message has no value, because a watch sends a new number without the other fields.
		declared := c.tag.Plausibility.Declared
		t.Message = cmp.Or(t.Message, fmt.Sprintf("far outside the range, %s: check the sensor and its wiring", declared))
	}
	return t
}

// Count returns the number of tags that are read, by quality.
func (s *Store) Count() (good, uncertain, bad int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	for _, c := range s.cells {
		if c.tag.Access == driver.AccessWrite {
			continue
		}
		switch status := c.quality(now).status; {
		case status.Good():
			good++
		case status.Uncertain():
			uncertain++
		default:
			bad++
		}
	}
	return good, uncertain, bad
}
