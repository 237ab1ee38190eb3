package conditions

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// This file builds the conditions of a Monitor from a config. An edit must not restart the delays of the conditions that it leaves alone.

// Apply sets the conditions of a new config. A condition keeps its history if it compares the same value in the same way.
func (m *Monitor) Apply(set *values.Set) {
	defer m.Changes.Notify()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.apply(set)
}

// apply builds the conditions from a config and the parameters of the run, and reuses those that are unchanged. The caller holds the lock.
func (m *Monitor) apply(set *values.Set) {
	now := m.clock.Now()

	logic := set.Config.Logic.With(m.run.Parameters)
	interlocks := make([]*interlock, len(logic.Interlocks))
	for n := range logic.Interlocks {
		declared := &logic.Interlocks[n]
		interlocks[n] = m.renewed(set, declared.Name, &declared.TagCondition, now)
		interlocks[n].whileRunning = declared.Armed == v1alpha1.ArmedRunning
		interlocks[n].ignoredInManual = declared.Manual == v1alpha1.ManualIgnore
		interlocks[n].hasAllows = len(declared.Allows) > 0
	}
	var completion *interlock
	if logic.CompleteWhen != nil {
		completion = m.renewed(set, v1alpha1.ObjectCompleteWhen, &logic.CompleteWhen.TagCondition, now)
	}
	safeWhen := make([]*watch, len(logic.SafeWhen))
	for n := range logic.SafeWhen {
		safeWhen[n] = new(newPolledWatch(&logic.SafeWhen[n], now))
		if n < len(m.safeWhen) && m.unchanged(set, m.safeWhen[n], &logic.SafeWhen[n]) {
			safeWhen[n] = m.safeWhen[n]
		}
	}
	if c := m.counter; c != nil && c.hasOpenCount() && m.replacesMeter(set, runtimeapi.ParseTagKey(c.count.Tag)) {
		c.forgetBase()
	}
	m.completion = completion
	m.safeWhen = safeWhen
	m.interlocks = interlocks
	m.logic = logic
	m.set = set
	m.applyCounter()
	// Forget the events of removed interlocks. An empty hash means that there is no config, so it is unknown which interlocks exist.
	maps.DeleteFunc(m.recorded, func(name string, _ recordedTrip) bool {
		return set.Config.Hash != "" && !slices.ContainsFunc(m.holdConditions(), func(i *interlock) bool { return i.name == name })
	})
}

// renewed returns the existing interlock with a name if a new config leaves it unchanged, and otherwise a new interlock.
func (m *Monitor) renewed(set *values.Set, name string, condition *v1alpha1.TagCondition, now time.Time) *interlock {
	i := newInterlock(name, condition, now)
	for _, previous := range m.holdConditions() {
		if previous.name != name {
			continue
		}
		if m.unchanged(set, &previous.watch, condition) {
			return previous
		}
		// Keep the timers of the edited condition. Otherwise frequent edits would hide that a tag has no value.
		i.badSince = previous.badSince
		i.tolerated = previous.tolerated
		i.clearsAt = previous.clearsAt
	}
	return i
}

// unchanged reports whether the readings of a watch are valid for a condition of a new config: the conditions are equal, and each tag
// still has the same meaning and the same device.
func (m *Monitor) unchanged(set *values.Set, w *watch, condition *v1alpha1.TagCondition) bool {
	if !reflect.DeepEqual(w.condition, condition) {
		return false
	}
	for _, key := range w.keys() {
		before := m.set.Config.Tag(key)
		after := set.Config.Tag(key)
		if before == nil || after == nil {
			return false
		}
		if !before.SameValue(after) || !m.set.Devices[before.IOModule].SameSource(set.Devices[after.IOModule]) {
			return false
		}
	}
	return true
}
