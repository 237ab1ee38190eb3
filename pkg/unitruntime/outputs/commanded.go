package outputs

import (
	"iter"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

// To notice that a device has dropped a value, or that someone has switched equipment on at its panel, the runtime must know which value to
// expect at each Output and Setpoint. A write of this runtime sets this commanded value (point.go). This file sets
// the commanded values that have another source:
//   - After a failover, the commanded value is the last value that a previous runtime has written. The server lists these in the desired
//     state.
//   - An Output that the current run has not written is called unwritten. Its commanded value is its safe value, such as "off".
//
// All callers hold the lock.

// followCommandedValues updates the commanded values after a change of the desired state, the config or the runtime's role.
func (t transition) followCommandedValues() {
	m := t.after
	switch {
	case !m.Operates():
		return
	case t.tookOver():
		m.forgetOwnWrites()
		m.inheritWrites(t.now)
	case t.reconfigured():
		// The new config may have new tags. The list of tags that the previous runtime has refreshed applies only to the previous config.
		m.refreshed = nil
		m.inheritWrites(t.now)
	case t.writesChanged():
		m.inheritWrites(t.now)
	}
	for w, p := range m.points() {
		switch {
		case !p.isOutput() || !p.tag.Writable():
			// Only writable Outputs are expected at their safe values.
		case w.simulates() && p.commanded == nil:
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

// forgetOwnWrites drops the commanded values from this process's time as a standby runtime, in which it may have written safe values. The
// active runtime may have written newer values since. The commanded values stay if the safe values are still enforced.
func (m *mode) forgetOwnWrites() {
	if m.enforced {
		return
	}
	for _, p := range m.points() {
		p.commanded = nil
		p.written = false
	}
}

// inheritWrites expects the values that previous runtimes have written, as far as the server knows them.
func (m *mode) inheritWrites(now time.Time) {
	written := map[runtimeapi.TagKey]runtimeapi.WrittenValue{}
	for _, write := range m.Desired.Written {
		written[write.TagKey] = write
	}
	for w, p := range m.points() {
		if !m.inherits(p) {
			continue
		}
		last, listed := written[p.tag.TagKey]
		// An Uncertain write got no response. If the tag is not read back either, nothing can show whether the value has arrived.
		unverifiable := last.Uncertain && !p.compared()
		switch {
		case !listed || unverifiable:
			// The last written value is unknown, so expect none. An unwritten Output must still have its safe value.
			if !p.unwritten() {
				p.commanded = nil
			}
		case p.commanded == nil || p.commanded.value != last.Value:
			m.inheritWrite(w, p, last, now)
		}
	}
}

// inheritWrite sets the commanded value of a tag to the last value that a previous runtime has written.
func (m *mode) inheritWrite(w *writer, p *point, last runtimeapi.WrittenValue, now time.Time) {
	p.expect(last.Value, now)
	p.commanded.uncertain = last.Uncertain
	// The write may be very recent, so give the device delivery.SettleDelay to show the value.
	p.commanded.changes = changes{{last.Value, now.Add(delivery.SettleDelay)}}
	// If a refreshed tag is not read back, the device may have fallen back unnoticed while no runtime refreshed it. Mark
	// the commanded value as lost, which ends the refreshes, because the next one could restart the equipment.
	if p.openLoop() && !m.continuesRefresh(w, p) {
		p.lose("its refresh was interrupted by an edit or a new runtime", now)
	}
}

// inherits reports whether to take the commanded value of a tag from the server's list. A write of this runtime takes precedence over the
// list. The value of an Output applies only while the run goes on (the state is Holdable), and that of a Setpoint in every state.
func (m *mode) inherits(p *point) bool {
	switch {
	case p.written || !p.tag.Writable():
		return false
	case p.isOutput():
		return isa88.Holdable(m.Desired.State)
	default:
		return p.tag.RetainsValue()
	}
}

// continuesRefresh reports whether the refreshes of a tag have had no gap: the previous runtime has handed the Unit over in a planned move,
// and was refreshing the same tag at the same address until then.
func (m *mode) continuesRefresh(w *writer, p *point) bool {
	return m.switchedOver && slices.Contains(m.refreshed, p.checksum(w.device))
}

// endRun makes an Output unwritten in Idle, so that its safe value is expected. If the safe value has already been written successfully,
// the commanded value is kept, because it records how much time the device still has to show that write.
func (p *point) endRun(now time.Time) {
	if !p.atSafeValue() || !p.commanded.reliable() {
		p.expect(*p.tag.SafeValue, now)
	}
	p.commanded.unwritten = true
}

// superviseOutput expects the safe value at an Output that the run has not written.
func (t transition) superviseOutput(p *point) {
	if p.commanded != nil && !p.unwritten() {
		return
	}
	newlyExpected := !p.atSafeValue()
	if newlyExpected {
		p.expect(*p.tag.SafeValue, t.now)
		p.commanded.unwritten = true
	}
	switch {
	case !t.after.mayDiffer(p):
		// From now on, another value is a fault.
		p.commanded.uncertain = false
	case newlyExpected || t.leftIdle():
		// An uncertain commanded value tolerates other values until a reading shows the safe value. Set the flag only when the supervision
		// begins, so that a later call does not undo the effect of such a reading.
		p.commanded.uncertain = true
	}
}

// mayDiffer reports whether an unwritten Output can have another value for a good reason. It is then supervised from the first reading
// that shows its safe value.
func (m *mode) mayDiffer(p *point) bool {
	switch {
	case m.Desired.Manual() != nil:
		// The operator takes the equipment over as it is.
		return true
	case m.Desired.WrittenIncomplete:
		// The server's list of writes has gaps, so a previous runtime may have written the Output.
		return true
	default:
		return m.goal == v1alpha1.SequenceStart && m.fallsBackUntilStart(p)
	}
}

// fallsBackUntilStart reports whether an Output needs refreshes, and a step of the start sequence writes it. Outputs are not refreshed in
// Idle, so the device shows its own fallback value until that step.
func (m *mode) fallsBackUntilStart(p *point) bool {
	return p.tag.RefreshPeriod > 0 && plantconfig.WritesTag(m.config.Logic.Sequences.Steps(v1alpha1.SequenceStart), p.tag.Path())
}
