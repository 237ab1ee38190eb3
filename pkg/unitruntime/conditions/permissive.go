package conditions

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Start is a START or RESTART whose permissive is checked. Fresh readings must show that no interlock is true, and the tags of completeWhen
// and safeWhen can be read.
type Start struct {
	runtimeapi.Check
	// Since is the time from which readings count.
	Since    time.Time
	Bypassed func(subject string) bool
}

// checks reports whether the permissive includes an interlock.
func (s Start) checks(i *interlock) bool {
	ignored := s.Manual && i.ignoredInManual
	return !s.Bypassed(i.name) && !ignored
}

// PermissiveTags returns the tags that Permissive needs.
func (m *Monitor) PermissiveTags(start Start) []runtimeapi.TagKey {
	m.mu.Lock()
	defer m.mu.Unlock()
	var tags []runtimeapi.TagKey
	for _, i := range m.holdConditions() {
		if start.checks(i) {
			tags = append(tags, i.keys()...)
		}
	}
	for _, w := range m.safeWhenInEffect(start) {
		tags = append(tags, w.keys()...)
	}
	return tags
}

// Permissive returns the conditions that forbid a start. It ignores their delays, so an interlock that is true now refuses the start.
//
// In a manual run, an operator switches the equipment, often to remove the cause of a trip, such as a full tank. So the result also lists
// the true conditions that the run tolerates. They neither hold nor end the run until they have cleared once.
func (m *Monitor) Permissive(start Start) runtimeapi.Permissive {
	m.mu.Lock()
	defer m.mu.Unlock()
	result := runtimeapi.Permissive{Check: start.ID, Count: m.countAfter(start), StillTrue: m.stillTrue(start)}
	tolerates := func(i *interlock) bool { return start.Manual && i.recentlyTrue(m.clock.Now()) }
	block := func(kind, name, problem string) {
		result.Blockers = append(result.Blockers, v1alpha1.UnitBlocker{
			Reason: v1alpha1.ReasonPermissiveNotMet, Object: name, Message: kind + name + ": " + problem,
		})
	}
	for n, i := range m.interlocks {
		declared := &m.logic.Interlocks[n]
		missingReading := m.missingReading(&i.watch, start)
		reading := plantconfig.InterlockReading{BadQuality: missingReading != "", True: i.isTrue() && !i.unusable()}
		switch {
		case !start.checks(i):
			// A user has bypassed the interlock, or it does not apply to manual runs.
		case plantconfig.RefusesStart(declared, reading, start.Manual):
			block("interlock ", i.name, m.describeRefusal(i, missingReading))
		case len(declared.Allows) > 0 && tolerates(i):
			// Allows names the tags with which the operator can clear the interlock, such as a drain valve.
			result.Tolerated = append(result.Tolerated, i.name)
		}
	}
	if c := m.completion; c != nil {
		switch missingReading := m.missingReading(&c.watch, start); {
		case missingReading != "" && !start.Manual:
			// Without a value of completeWhen, an automatic run would miss its end.
			block("", c.name, missingReading)
		case tolerates(c):
			result.Tolerated = append(result.Tolerated, c.name)
		case start.Manual:
			// The operator ends a manual run, so completeWhen never refuses it.
		case m.counter != nil && result.Count == nil:
			// The run ends by a metered amount, and has no confirmed value to count from.
			block("", c.name, "two readings of "+m.counter.tag+" do not agree")
		case start.Command == v1alpha1.CommandStart:
			// Refuse a new run that would be complete at once. A RESTART is accepted in that case, and completes the run.
			result.Blockers = append(result.Blockers, m.startBlockers()...)
		}
	}
	// The sensors of safeWhen must work, because they will have to prove that the equipment has stopped.
	for _, w := range m.safeWhenInEffect(start) {
		if missingReading := m.missingReading(w, start); missingReading != "" {
			block("", "safeWhen", missingReading)
		}
	}
	return result
}

// stillTrue describes the values of the bypassed interlocks whose condition is true. It uses the last readings, because a start must not
// wait for a broken sensor.
func (m *Monitor) stillTrue(start Start) map[string]string {
	described := map[string]string{}
	for _, i := range m.interlocks {
		if start.Bypassed(i.name) && i.isTrue() && !i.unusable() {
			described[i.name] = m.describeValues(&i.watch)
		}
	}
	return described
}

// describeRefusal returns why an interlock refuses a start. It names the delay only if that has passed.
func (m *Monitor) describeRefusal(i *interlock, missingReading string) string {
	switch {
	case missingReading != "":
		return missingReading
	case i.met():
		return m.describe(&i.watch)
	default:
		return m.describeValues(&i.watch)
	}
}

// safeWhenInEffect returns the conditions of safeWhen that are neither bypassed nor at a device that is out of service.
func (m *Monitor) safeWhenInEffect(start Start) []*watch {
	return slices.DeleteFunc(slices.Clone(m.safeWhen), func(w *watch) bool {
		_, d := m.source(w.inputs[0].key)
		outOfService := d != nil && d.OutOfService()
		return outOfService || start.Bypassed(w.condition.Tag)
	})
}

// missingReading returns why a watch lacks good values that were requested for a start, or "".
func (m *Monitor) missingReading(w *watch, start Start) string {
	lacksValue := func(in input) bool { return in.unusable || in.readAt.Before(start.Since) }
	switch key, problem := m.problem(w); {
	case !slices.ContainsFunc(w.inputs, lacksValue):
		return m.unexplainedAtStart(w, start)
	case problem == "":
		return key.Path() + " cannot be read now"
	default:
		return describeProblem(key, m.withReading(key, problem))
	}
}
