package conditions

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// Step follows the condition for which a step of a sequence waits, such as "until the valve is open".
type Step struct {
	monitor *Monitor
	watch   watch
	met     chan struct{}
}

// BeginStep follows a condition from now on, until End.
func (m *Monitor) BeginStep(condition *v1alpha1.TagCondition) *Step {
	m.mu.Lock()
	defer m.mu.Unlock()
	step := &Step{monitor: m, watch: newPolledWatch(condition, m.clock.Now()), met: make(chan struct{})}
	m.steps = append(m.steps, step)
	return step
}

// recordSteps ends the steps whose conditions the readings meet.
func (m *Monitor) recordSteps(readings []values.Reading) {
	var waiting []*Step
	for _, step := range m.steps {
		if !step.watch.confirms(readings) {
			waiting = append(waiting, step)
			continue
		}
		if m.counter != nil {
			m.counter.recordStep(step.watch.condition)
		}
		close(step.met)
	}
	m.steps = waiting
}

// Met returns a channel that is closed when the condition is true.
func (s *Step) Met() <-chan struct{} { return s.met }

// DelayEnd returns the time from which a reading can meet the condition. It is zero unless the comparisons are true.
func (s *Step) DelayEnd() time.Time {
	s.monitor.mu.Lock()
	defer s.monitor.mu.Unlock()
	if !s.watch.isTrue() {
		return time.Time{}
	}
	return s.watch.trueSince.Add(s.watch.condition.Delay())
}

// Missed records that a tag could not be read.
func (s *Step) Missed() {
	s.monitor.mu.Lock()
	defer s.monitor.mu.Unlock()
	s.watch.interrupt()
}

// Tags returns the tags of the condition.
func (s *Step) Tags() []runtimeapi.TagKey {
	s.monitor.mu.Lock()
	defer s.monitor.mu.Unlock()
	return s.watch.keys()
}

// Observed describes the last values, such as "it was 3.5 l/min".
func (s *Step) Observed() string {
	s.monitor.mu.Lock()
	defer s.monitor.mu.Unlock()
	subject := func(key runtimeapi.TagKey) string {
		if len(s.watch.inputs) == 1 {
			return "it"
		}
		return key.Path()
	}
	if key, problem := s.monitor.problem(&s.watch); problem != "" {
		return fmt.Sprintf("%s had no good value (%s)", subject(key), s.monitor.withReading(key, problem))
	}
	var texts []string
	for _, in := range s.watch.inputs {
		texts = append(texts, subject(in.key)+" was "+s.monitor.display(in.key, in.value.Rounded()))
	}
	return strings.Join(texts, ", ")
}

// End stops following the condition.
func (s *Step) End() {
	s.monitor.mu.Lock()
	defer s.monitor.mu.Unlock()
	s.monitor.steps = slices.DeleteFunc(s.monitor.steps, func(other *Step) bool { return other == s })
}
