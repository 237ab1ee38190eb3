package outputs

import (
	"iter"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file decides which value the runtime expects at each Output and Setpoint: the last one that any runtime has written.
// An Output that the run has not written must have its hold value. All callers hold the lock.
// This expected value is called the level of the tag.

// followLevels applies the events of a transition to the expected values.
func (t transition) followLevels() {
	m := t.after
	switch {
	case !m.operates():
		return
	case t.tookOver():
		m.forgetOwnWrites()
		m.inheritWrites(t.now)
	case t.reconfigured():
		m.refreshed = nil
		m.inheritWrites(t.now)
	case t.writesChanged():
		m.inheritWrites(t.now)
	}
	for w, p := range m.points() {
		switch {
		case !p.isOutput() || !p.tag.Writable():
		case w.simulates() && p.level == nil:
			// Expect no value, because a simulated tag follows a curve until it is written.
		case m.phase() == phaseIdle:
			p.endRun(t.now)
		case m.supervisesOutputs():
			t.superviseOutput(p)
		}
	}
}

func (w *writer) simulates() bool {
	return w.device != nil && w.device.Module().Spec.Protocol == v1alpha1.ProtocolSimulation
}

// points yields each written tag with its writer.
func (p *plan) points() iter.Seq2[*writer, *point] {
	return func(yield func(*writer, *point) bool) {
		for _, w := range p.sortedWriters {
			for _, point := range w.points {
				if !yield(w, point) {
					return
				}
			}
		}
	}
}

// forgetOwnWrites forgets the hold values that this program wrote as a standby runtime, unless that hold still lasts.
func (m *mode) forgetOwnWrites() {
	if m.enforced {
		return
	}
	for _, p := range m.points() {
		p.level = nil
		p.written = false
	}
}

// inheritWrites expects the values that previous runtimes have written, as far as the server knows them.
func (m *mode) inheritWrites(now time.Time) {
	written := map[runtimeapi.TagKey]runtimeapi.WrittenValue{}
	for _, write := range m.desired.Written {
		written[write.TagKey] = write
	}
	for w, p := range m.points() {
		if !m.inherits(p) {
			continue
		}
		last, listed := written[p.tag.TagKey]
		unverifiable := last.Uncertain && !p.compared()
		switch {
		case !listed || unverifiable:
			// The last written value is unknown, so expect none. An unwritten Output must still have its hold value.
			if !p.unwritten() {
				p.level = nil
			}
		case p.level == nil || p.level.value != last.Value:
			p.expect(last.Value, now)
			p.level.uncertain = last.Uncertain
			p.level.changes = changes{{last.Value, now.Add(settleTime)}}
			// The tag is not read back, so the device may have dropped the value unnoticed. A refresh could then restart the equipment.
			if p.blind() && !m.continuesRefresh(w, p) {
				p.lose("its refresh was interrupted by an edit or a new runtime", now)
			}
		}
	}
}

// inherits reports whether the server's last value of a tag counts.
func (m *mode) inherits(p *point) bool {
	switch {
	case p.written || !p.tag.Writable():
		return false
	case p.isOutput():
		return isa88.Holdable(m.desired.State)
	default:
		return p.tag.IsLevel()
	}
}

// continuesRefresh reports whether the previous runtime has refreshed the same tag until a planned move.
func (m *mode) continuesRefresh(w *writer, p *point) bool {
	return m.switchedOver && slices.Contains(m.refreshed, p.checksum(w.device))
}

// endRun expects the hold value in Idle. If the last step has just written it, the device keeps its time to show it.
func (p *point) endRun(now time.Time) {
	if !p.atHoldValue() || !p.level.reliable() {
		p.expect(*p.tag.HoldValue, now)
	}
	p.level.unwritten = true
}

// superviseOutput expects the hold value at an Output that the run has not written.
func (t transition) superviseOutput(p *point) {
	if p.level != nil && !p.unwritten() {
		return
	}
	isNew := !p.atHoldValue()
	if isNew {
		p.expect(*p.tag.HoldValue, t.now)
		p.level.unwritten = true
	}
	switch {
	case !t.after.mayDiffer(p):
		p.level.uncertain = false
	case isNew || t.leftIdle():
		p.level.uncertain = true
	}
}

// mayDiffer reports whether an unwritten Output can have another value for a good reason. It is then supervised from the first reading
// that shows its hold value.
func (m *mode) mayDiffer(p *point) bool {
	switch {
	case m.desired.Manual() != nil:
		// The operator takes the equipment over as it is.
		return true
	case m.desired.WrittenIncomplete:
		// The server's list of writes has gaps, so a previous runtime may have written the Output.
		return true
	default:
		return m.goal == v1alpha1.SequenceStart && m.fallsBackUntilStart(p)
	}
}

// fallsBackUntilStart reports whether a start step writes a refreshed Output. Nothing refreshes it in Idle, so its device falls back.
func (m *mode) fallsBackUntilStart(p *point) bool {
	return p.tag.RefreshPeriod > 0 && plantconfig.WritesTag(m.config.Logic.Sequences.Steps(v1alpha1.SequenceStart), p.tag.Path())
}
