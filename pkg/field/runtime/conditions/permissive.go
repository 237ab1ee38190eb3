package conditions

import (
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// PermissiveTags returns the tags that Blockers needs. bypassed reports whether an interlock is bypassed.
func (m *Monitor) PermissiveTags(bypassed func(interlock string) bool) []runtimeapi.TagKey {
	m.mu.Lock()
	defer m.mu.Unlock()
	var tags []runtimeapi.TagKey
	for _, i := range m.holding() {
		if !bypassed(i.name) {
			tags = append(tags, i.key)
		}
	}
	for _, w := range m.safeWhen {
		tags = append(tags, w.key)
	}
	return tags
}

// Blockers returns why the Unit must not start or restart. Only values that were requested since a time count.
func (m *Monitor) Blockers(since time.Time, bypassed func(interlock string) bool) []runtimeapi.PermissiveBlocker {
	m.mu.Lock()
	defer m.mu.Unlock()
	var blockers []runtimeapi.PermissiveBlocker
	add := func(kind, condition, problem string) {
		if problem != "" {
			blockers = append(blockers, runtimeapi.PermissiveBlocker{Condition: condition, Message: kind + condition + ": " + problem})
		}
	}
	for _, i := range m.interlocks {
		if !bypassed(i.name) {
			add("interlock ", i.name, m.interlockBlocker(i, since))
		}
	}
	if m.completion != nil {
		add("", v1alpha1.ObjectCompleteWhen, m.completionBlocker(since))
	}
	for _, w := range m.safeWhen {
		add("", "safeWhen", m.unmeasured(w, since))
	}
	return blockers
}

func (m *Monitor) interlockBlocker(i *interlock, since time.Time) string {
	switch unmeasured := m.unmeasured(&i.watch, since); {
	case unmeasured != "" || i.whileRunning:
		return unmeasured
	case i.met():
		return m.describe(&i.watch)
	case i.condition.UnchangedFor == nil && !i.since.IsZero():
		return m.describeNow(&i.watch)
	default:
		return ""
	}
}

func (m *Monitor) completionBlocker(since time.Time) string {
	w := &m.completion.watch
	newRun := m.state == isa88.Idle || m.state == isa88.Starting
	if unmeasured := m.unmeasured(w, since); unmeasured != "" {
		return unmeasured
	}
	if newRun && w.condition.Delay() == 0 && w.met() {
		return m.describe(w) + ", so the run would end at once. Clear it, or send STOP and RESET to run the reset sequence"
	}
	return ""
}

// describeNow describes a comparison that is true, without its delay.
func (m *Monitor) describeNow(w *watch) string {
	condition := *w.condition
	condition.For = nil
	now := *w
	now.condition = &condition
	return m.describe(&now)
}

// unmeasured returns why a watch has no good value that was requested since a time, or "".
func (m *Monitor) unmeasured(w *watch, since time.Time) string {
	switch problem := m.problem(w); {
	case !w.unusable && !w.readAt.Before(since):
		return ""
	case problem == "":
		return w.condition.Tag + " cannot be read now"
	default:
		return fmt.Sprintf("%s has no good value (%s)", w.condition.Tag, problem)
	}
}
