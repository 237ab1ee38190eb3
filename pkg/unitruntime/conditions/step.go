package conditions

import (
	"errors"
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
	// ended is closed when the condition is met, or when the step has failed. failure is empty unless it has failed.
	ended   chan struct{}
	failure string
	// implausible has the tags whose last reading was implausible.
	implausible map[runtimeapi.TagKey]bool
}

// BeginStep follows a condition from now on, until End.
func (m *Monitor) BeginStep(condition *v1alpha1.TagCondition) *Step {
	m.mu.Lock()
	defer m.mu.Unlock()
	step := &Step{monitor: m, watch: newPolledWatch(condition, m.clock.Now()), ended: make(chan struct{})}
	step.implausible = map[runtimeapi.TagKey]bool{}
	m.steps = append(m.steps, step)
	return step
}

// recordSteps ends the steps whose conditions the readings meet, and those that fail.
func (m *Monitor) recordSteps(readings []values.Reading) {
	var waiting []*Step
	for _, step := range m.steps {
		met := step.watch.confirms(readings)
		if !met && !step.fails(readings) {
			waiting = append(waiting, step)
			continue
		}
		if met && m.counter != nil {
			m.counter.recordStep(step.watch.condition)
		}
		close(step.ended)
	}
	m.steps = waiting
}

// fails reports whether a tag has its second implausible reading in a row. Waiting for the timeout would delay the rest of a stop.
func (s *Step) fails(readings []values.Reading) bool {
	for _, r := range readings {
		key := r.Tag.TagKey
		// Skip the readings that the watch has not stored.
		if in := s.watch.input(key); in == nil || !in.readAt.Equal(r.At) {
			continue
		}
		repeated := s.implausible[key]
		s.implausible[key] = s.monitor.implausibleInStep(&s.watch, key)
		if repeated && s.implausible[key] {
			s.failure = describeProblem(key, s.monitor.withReading(key, implausibleProblem))
			return true
		}
	}
	return false
}

// Ended returns a channel that is closed when the condition is true, or when the step has failed.
func (s *Step) Ended() <-chan struct{} { return s.ended }

// Err returns why a step has failed, or nil. Call it after Ended is closed.
func (s *Step) Err() error {
	if s.failure == "" {
		return nil
	}
	return errors.New(s.failure)
}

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
