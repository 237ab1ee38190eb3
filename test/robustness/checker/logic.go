package checker

import (
	"math"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// logic has the interlocks, completeWhen and sequences of a plan. In a plan that is not plain, conditions and tags may be nil.
type logic struct {
	interlocks []interlock
	completion *condition
	sequences  map[v1alpha1.SequenceName][]action
}

func (l logic) hasLogic() bool {
	return len(l.interlocks) > 0 || l.completion != nil || len(l.sequences) > 0
}

type interlock struct {
	*condition
	spec     *v1alpha1.Interlock
	bypasses overrides
}

func (i interlock) whileRunning() bool { return i.spec.Armed == v1alpha1.ArmedRunning }

// action is a step of a sequence.
type action struct {
	v1alpha1.Step
	// tag and value belong to a write. value is raw.
	tag   *tag
	value float64
	until *condition
}

func (a action) writes(at devicePoint, value float64) bool {
	return a.tag != nil && a.tag.devicePoint == at && (a.value == value || math.IsNaN(a.value))
}

// condition is a condition with what its device has recorded.
type condition struct {
	tag   *tag
	delay time.Duration
	// stretches are the times in which the comparison is true.
	stretches []history.Span
	// gap is the longest time between two stretches that the runtime can miss.
	gap time.Duration
}

// certain reports whether the comparison was true during a whole span.
func (c *condition) certain(span history.Span) bool {
	return slices.ContainsFunc(c.stretches, func(s history.Span) bool { return !s.From.After(span.From) && !s.To.Before(span.To) })
}

// possible reports whether the runtime can have found the condition true during a span.
func (c *condition) possible(span history.Span) bool {
	var began time.Time
	for i, s := range c.stretches {
		if i == 0 || s.From.Sub(c.stretches[i-1].To) >= c.gap {
			began = s.From
		}
		met := history.Span{From: began.Add(c.delay - readingTime), To: s.To.Add(readingTime)}
		if !met.From.After(met.To) && met.Overlaps(span) {
			return true
		}
	}
	return false
}

// addLogic adds the logic of a Unit to a plan that has all its tags.
func (m *moment) addLogic(p *plan, u *v1alpha1.Unit) {
	spec := &u.Spec
	for i := range spec.Interlocks {
		declared := &spec.Interlocks[i]
		bypasses := m.overridesOf(u, v1alpha1.OverrideBypass, declared.Name)
		p.interlocks = append(p.interlocks, interlock{m.conditionOf(p, &declared.TagCondition), declared, bypasses})
	}
	if spec.CompleteWhen != nil {
		p.completion = m.conditionOf(p, &spec.CompleteWhen.TagCondition)
		p.plain = p.plain && spec.CompleteWhen.Counter == "" && spec.CompleteWhen.AfterHold != v1alpha1.AfterHoldContinue
	}
	p.sequences = map[v1alpha1.SequenceName][]action{}
	for _, name := range v1alpha1.SequenceNames() {
		for _, declared := range spec.Sequences.Steps(name) {
			p.sequences[name] = append(p.sequences[name], m.actionOf(p, declared))
			p.plain = p.plain && (declared.Write == nil || !name.Stops())
		}
	}
}

func (m *moment) actionOf(p *plan, declared v1alpha1.Step) action {
	a := action{Step: declared}
	if declared.Until != nil {
		a.until = m.conditionOf(p, &declared.Until.TagCondition)
	}
	if declared.Write == nil {
		return a
	}
	if a.tag = p.tagNamed(declared.Write.Tag); a.tag != nil {
		a.value = a.tag.raw(declared.Write.Value)
	}
	stepMayWrite := a.tag != nil && a.tag.spec.Access != v1alpha1.AccessRead
	p.plain = p.plain && stepMayWrite && isStepValue(a.value)
	return a
}

func isStepValue(value float64) bool {
	return value >= history.FirstStepValue && value < history.LocalValue
}

func (p *plan) hasStepFor(t *tag) bool {
	for _, actions := range p.sequences {
		if slices.ContainsFunc(actions, func(a action) bool { return a.tag == t }) {
			return true
		}
	}
	return false
}

func (p *plan) tagNamed(name string) *tag {
	return find(p.tags, func(t *tag) bool { return t.name == name })
}

// conditionOf returns nil for a condition that may not work. Then the plan is not plain.
func (m *moment) conditionOf(p *plan, declared *v1alpha1.TagCondition) *condition {
	t := p.tagNamed(declared.Tag)
	if t == nil || !t.plain || !t.readable() || !t.fits(declared) {
		p.plain = false
		return nil
	}
	// A Unit with such a condition cannot start.
	p.plain = p.plain && !t.monitorOnly
	c := &condition{tag: t, delay: declared.Delay(), gap: t.spec.Period.Duration + m.slack}
	for _, stretch := range m.comparisons(t, declared) {
		if stretch.Event {
			c.stretches = append(c.stretches, stretch.Span)
		}
	}
	return c
}

// comparisons returns the result of a comparison at all times, by the record of the device.
func (m *moment) comparisons(t *tag, declared *v1alpha1.TagCondition) []history.During[bool] {
	results := follow(nil, t.matches(declared, 0), m.From.Add(-time.Hour))
	for _, entry := range m.Devices[t.device].Record {
		if entry.Point == t.point {
			results = follow(results, t.matches(declared, entry.Value), entry.At)
		}
	}
	results[len(results)-1].To = m.To.Add(time.Hour)
	return results
}

func (t *tag) fits(c *v1alpha1.TagCondition) bool {
	if !hasOnly(*c, "Tag", "In", "Above", "Below", "For") {
		return false
	}
	if len(c.In) == 0 {
		return t.spec.DataType != v1alpha1.DataTypeBool
	}
	return !slices.ContainsFunc(c.In, func(text string) bool { return math.IsNaN(t.raw(text)) })
}

func (t *tag) matches(c *v1alpha1.TagCondition, value float64) bool {
	switch {
	case c.Above != nil:
		return value > *c.Above
	case c.Below != nil:
		return value < *c.Below
	default:
		return slices.ContainsFunc(c.In, func(text string) bool { return t.raw(text) == value })
	}
}
