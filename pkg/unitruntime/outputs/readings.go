package outputs

import (
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// This file compares new readings with what the runtime has written. During a run, the tag should show its commanded value. After the run,
// an Output should show its safe value.

// observe compares new readings with the safe values and the commanded values. The caller holds the lock.
func (w *writer) observe(readings []values.Reading) {
	goals := w.goals()
	inRun := w.current.supervisesOutputs()
	for _, r := range readings {
		p := w.byKey[r.Tag.TagKey]
		if p == nil || !p.Tag.SameOutput(r.Tag) {
			continue
		}
		if goals.Enforces(p) {
			w.observeSafeValue(p, r)
		}
		// Ignore readings during a write, because they may show the old or the new value.
		if r.Good && !w.isWriting(p) {
			// A Setpoint can lose its commanded value in any state of the Unit, but an Output only during a run.
			p.Observe(r.At, r.Raw, inRun || !p.IsOutput())
		}
		// If this very reading has shown the value to be lost, wake the supervision, which may have to hold the Unit.
		if p.Commanded != nil && p.Commanded.LostAt.Equal(r.At) {
			w.options.Conditions.Changes.Notify()
			w.options.Changes.Notify()
		}
	}
}

// isWriting reports whether a new value is on its way to a tag.
func (w *writer) isWriting(p *schedule.Point) bool {
	if w.sending == nil {
		return false
	}
	return w.sending.tag.TagKey == p.Tag.TagKey && w.sending.kind != kindRefresh
}

// observeSafeValue records a reading of an Output whose safe value is enforced. p.Hold decides when to write again. p.Evidence decides
// whether the equipment has failed to stop, and outlasts a new stop attempt.
func (w *writer) observeSafeValue(p *schedule.Point, r values.Reading) {
	switch {
	case r.Raw == nil:
		p.Hold.RecordReading(r.At, safevalue.NoReading, "")
	case p.Tag.IsSafeValue(r.Raw):
		p.Hold.RecordReading(r.At, safevalue.SafeValue, "")
		p.Evidence = stopstate.Evidence{WasSafe: true}
		if p.Hold.Readback == safevalue.SafeValue {
			w.unit.recordReadback(p.Tag.TagKey, r.At)
		}
	default:
		difference := schedule.DescribeDifference(p.Tag, *p.Tag.SafeValue, r.Raw, p.Hold.Wrote())
		p.Hold.RecordReading(r.At, safevalue.OtherValue, difference)
		w.recordContradiction(p, r, difference)
	}
}

// recordContradiction records a reading that differs from the safe value as evidence that the equipment has not stopped.
func (w *writer) recordContradiction(p *schedule.Point, r values.Reading, difference string) {
	first := p.Evidence.Contradiction == nil
	afterWrite := p.Hold.Responded() && !r.At.Before(p.Hold.WroteAt)
	switch {
	case !r.Good || p.WriteOnce():
		// The reading is unreliable, or the tag's onDifference setting allows another value.
		return
	case w.device == nil:
		// The device has been closed since the reading.
		return
	case r.At.Before(p.Hold.ReadAt):
		// A newer reading is already recorded.
		return
	case p.Evidence == stopstate.Evidence{} && !afterWrite:
		// Ignore a reading from before the safe value was written, because it may still show the value of the run.
		return
	}
	problem := " was not safe: "
	if p.Hold.Wrote() {
		problem = " did not keep its safe value: "
	}
	p.Evidence.Contradiction = &stopstate.Contradiction{
		Tag: p.Tag.TagKey, Message: p.Tag.Path() + problem + difference, ReadAt: r.At,
		Delivered: true, NeverSafe: !p.Evidence.WasSafe,
	}
	// The Output had its safe value, and has just left it.
	if first && p.Evidence.WasSafe {
		p.Evidence.LeftAt = r.At
		// Wake the supervision now, because a write may correct the Output before the next tick.
		w.options.Conditions.Changes.Notify()
	}
}
