package conditions

import (
	"fmt"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Step is the condition of a step that waits.
type Step struct {
	monitor *Monitor
	watch   watch
	met     chan struct{}
}

// BeginStep follows a condition from now on, instead of that of the previous step.
func (m *Monitor) BeginStep(condition *v1alpha1.TagCondition) *Step {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.step = &Step{monitor: m, watch: newPolledWatch(condition, m.clock.Now()), met: make(chan struct{})}
	return m.step
}

// Met returns a channel that is closed when the condition is true.
func (s *Step) Met() <-chan struct{} { return s.met }

// Missed records that the tag could not be read.
func (s *Step) Missed() {
	s.monitor.mu.Lock()
	defer s.monitor.mu.Unlock()
	s.watch.interrupt()
}

// Observed describes the last value, such as "it is 3.5 l/min".
func (s *Step) Observed() string {
	s.monitor.mu.Lock()
	defer s.monitor.mu.Unlock()
	if problem := s.monitor.problem(&s.watch); problem != "" {
		return fmt.Sprintf("it has no good value (%s)", problem)
	}
	return "it is " + s.monitor.display(&s.watch)
}

// End stops following the condition.
func (s *Step) End() {
	s.monitor.mu.Lock()
	defer s.monitor.mu.Unlock()
	if s.monitor.step == s {
		s.monitor.step = nil
	}
}
