package s7

import (
	"slices"
	"sync"
	"time"
)

const (
	// After maxListFailures requests without a usable response, the CPU is not asked for listPause.
	maxListFailures = 4
	listPause       = time.Hour
)

// listSupport finds out by trying whether a CPU has system status lists, which report its identity and mode. A Siemens LOGO! has none, and
// closes the connection when it is asked. The IOModule's settings cannot decide this: the same ones can reach an S7-1500, which must be
// asked so that its STOP mode is noticed.
//
// A list that the CPU has answered once is always requested. For all other lists, the number of failures decides:
//
//	0          the list is requested as usual
//	1 to 3     uncertain: it is requested, but a failure does not count for other IOModules
//	4 or more  lacks: it is not requested until listPause after the last failure
type listSupport struct {
	mu        sync.Mutex
	responded []uint16
	// failures counts the failed requests for all other lists. failedAt is the time of the last one.
	failures int
	failedAt time.Time
}

func (s *listSupport) recordResponse(id uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.responded, id) {
		s.responded = append(s.responded, id)
		s.failures = 0
	}
}

func (s *listSupport) recordFailure(id uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.responded, id) {
		s.failures++
		s.failedAt = time.Now()
	}
}

// recordOutage ends the pause, because the CPU may be replaced during an outage. Support for the lists stays uncertain.
func (s *listSupport) recordOutage() {
	s.mu.Lock()
	defer s.mu.Unlock()
	// One failure is too few for lacks, but enough for uncertain.
	s.failures = min(s.failures, 1)
}

// hasResponded reports whether the CPU has responded to a request for a list.
func (s *listSupport) hasResponded(id uint16) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.responded, id)
}

// uncertain reports whether a request for a list may fail although the CPU works.
func (s *listSupport) uncertain(id uint16) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failures > 0 && !slices.Contains(s.responded, id)
}

// lacks reports whether the CPU must not be asked for a list now.
func (s *listSupport) lacks(id uint16) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	paused := s.failures >= maxListFailures && time.Since(s.failedAt) < listPause
	return paused && !slices.Contains(s.responded, id)
}
