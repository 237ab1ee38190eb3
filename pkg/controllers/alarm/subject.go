package alarm

import (
	"slices"
	"sync"
	"time"

	"k8s.io/utils/clock"
)

// maxBacklog is the number of observations that wait. Beyond it, the oldest are merged: several occurrences then count as one.
const maxBacklog = 8

// subject is an object, or the tags of a Unit. It has the observations whose Alarms are not stored yet.
type subject struct {
	mu sync.Mutex
	// observe applies the rules to the latest version. It returns nil if nothing is known now.
	observe func(now time.Time) *observation
	// backlog has the oldest observation first. The last one stays.
	backlog []*observation
	closed  bool

	// Only the worker uses the other fields. written is the last write, and announced the time of the last observation with an Event.
	written   write
	announced time.Time
}

// write is a write of an Alarm that had a resourceVersion, or that did not exist.
type write struct {
	name, previousVersion string
	at                    time.Time
}

// follow replaces the function that observes the subject, and calls it. It returns false if the subject is closed.
func (s *subject) follow(observe func(now time.Time) *observation, c clock.PassiveClock) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.observe = observe
		s.add(observe(c.Now()))
	}
	return !s.closed
}

// add appends an observation, which may be nil. The caller holds mu.
func (s *subject) add(o *observation) {
	last := len(s.backlog) - 1
	switch {
	case o == nil:
	case last >= 0 && o.sameSources(s.backlog[last]):
		o.at = s.backlog[last].at
		s.backlog[last] = o
	case len(s.backlog) == maxBacklog:
		// The worker may be storing the first one.
		s.backlog[2] = merged(s.backlog[1], s.backlog[2])
		s.backlog = append(slices.Delete(s.backlog, 1, 2), o)
	default:
		s.backlog = append(s.backlog, o)
	}
}

// refresh observes the subject again if its result depends on the time. It returns the oldest and the latest observation.
func (s *subject) refresh(c clock.PassiveClock) (oldest, latest *observation) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.backlog) == 0 || s.backlog[len(s.backlog)-1].recheck > 0 {
		s.add(s.observe(c.Now()))
	}
	if len(s.backlog) == 0 {
		unknown := &observation{at: c.Now(), incomplete: true}
		return unknown, unknown
	}
	return s.backlog[0], s.backlog[len(s.backlog)-1]
}

// mergeNewSources merges all observations into the oldest if a later one has an alarm that it lacks, and reports whether it did.
// The latest observation also stays as it is.
func (s *subject) mergeNewSources() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.backlog) < 2 {
		return false
	}
	all := s.backlog[0]
	for _, o := range s.backlog[1:] {
		all = merged(all, o)
	}
	if len(all.findings) <= len(s.backlog[0].findings) {
		return false
	}
	s.backlog = []*observation{all, s.backlog[len(s.backlog)-1]}
	return true
}

// advance removes the oldest observation after its Alarms are stored, unless it is the last one.
func (s *subject) advance(stored *observation) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.backlog) > 1 && s.backlog[0] == stored {
		s.backlog = slices.Delete(s.backlog, 0, 1)
	}
}

// close closes the subject if all that is left is the deletion of its object, and reports whether it did.
func (s *subject) close() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = len(s.backlog) == 1 && s.backlog[0].deleted
	return s.closed
}
