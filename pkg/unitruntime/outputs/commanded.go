package outputs

import (
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// To notice that a device has dropped a value, or that someone has switched equipment on at its panel, the runtime must know which value to
// expect at each Output and Setpoint. A write of this runtime sets this commanded value (Point.RecordWrite). This file sets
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
		case !p.IsOutput() || !p.Tag.Writable():
			// Only writable Outputs are expected at their safe values.
		case w.simulates() && p.Commanded == nil:
			// Expect no value, because a simulated tag follows a curve until it is written.
		case m.phase() == schedule.PhaseIdle:
			p.EndRun(t.now)
		case m.supervisesOutputs():
			t.superviseOutput(p)
		}
	}
}

func (w *writer) simulates() bool {
	return w.device != nil && w.device.Module().Spec.Protocol == v1alpha1.ProtocolSimulation
}

// forgetOwnWrites drops the commanded values from this process's time as a standby runtime, in which it may have written safe values. The
// active runtime may have written newer values since. The commanded values stay if the safe values are still enforced.
func (m *mode) forgetOwnWrites() {
	if m.enforced {
		return
	}
	for _, p := range m.points() {
		p.Commanded = nil
		p.Written = false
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
		last, listed := written[p.Tag.TagKey]
		// An Uncertain write got no response. If the tag is not read back either, nothing can show whether the value has arrived.
		unverifiable := last.Uncertain && !p.Compared()
		switch {
		case !listed || unverifiable:
			// The last written value is unknown, so expect none. An unwritten Output must still have its safe value.
			if !p.Unwritten() {
				p.Commanded = nil
			}
		case p.Commanded == nil || p.Commanded.Value != last.Value:
			m.inheritWrite(w, p, last, now)
		}
	}
}

// inheritWrite sets the commanded value of a tag to the last value that a previous runtime has written.
func (m *mode) inheritWrite(w *writer, p *schedule.Point, last runtimeapi.WrittenValue, now time.Time) {
	p.Inherit(last, now)
	// If a refreshed tag is not read back, the device may have fallen back unnoticed while no runtime refreshed it. Mark
	// the commanded value as lost, which ends the refreshes, because the next one could restart the equipment.
	if p.OpenLoop() && !m.continuesRefresh(w, p) {
		p.Lose("its refresh was interrupted by an edit or a new runtime", now)
	}
}

// inherits reports whether to take the commanded value of a tag from the server's list. A write of this runtime takes precedence over the
// list. The value of an Output applies only while the run goes on (the state is Holdable), and that of a Setpoint in every state.
func (m *mode) inherits(p *schedule.Point) bool {
	switch {
	case p.Written || !p.Tag.Writable():
		return false
	case p.IsOutput():
		return isa88.Holdable(m.Desired.State)
	default:
		return p.Tag.RetainsValue()
	}
}

// continuesRefresh reports whether the refreshes of a tag have had no gap: the previous runtime has handed the Unit over in a planned move,
// and was refreshing the same tag at the same address until then.
func (m *mode) continuesRefresh(w *writer, p *schedule.Point) bool {
	return m.switchedOver && slices.Contains(m.refreshed, checksum(p, w.device))
}

// superviseOutput expects the safe value at an Output that the run has not written.
func (t transition) superviseOutput(p *schedule.Point) {
	if p.Commanded != nil && !p.Unwritten() {
		return
	}
	newlyExpected := !p.AtSafeValue()
	if newlyExpected {
		p.Expect(*p.Tag.SafeValue, t.now)
		p.Commanded.Unwritten = true
	}
	switch {
	case !t.after.mayDiffer(p):
		// From now on, another value is a fault.
		p.Commanded.Uncertain = false
	case newlyExpected || t.leftIdle():
		// An uncertain commanded value tolerates other values until a reading shows the safe value. Set the flag only when the supervision
		// begins, so that a later call does not undo the effect of such a reading.
		p.Commanded.Uncertain = true
	}
}

// mayDiffer reports whether an unwritten Output can have another value for a good reason. It is then supervised from the first reading
// that shows its safe value.
func (m *mode) mayDiffer(p *schedule.Point) bool {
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
func (m *mode) fallsBackUntilStart(p *schedule.Point) bool {
	return p.Tag.RefreshPeriod > 0 && plantconfig.WritesTag(m.config.Logic.Sequences.Steps(v1alpha1.SequenceStart), p.Tag.Path())
}

// checksum identifies a tag with its address, scaling and device. A runtime that takes over continues a refresh without readback only if
// the previous runtime has reported the same checksum, which shows that no edit came in between.
func checksum(p *schedule.Point, d *values.Device) uint32 {
	if d == nil {
		return 0
	}
	module := d.Module()
	return crc32.ChecksumIEEE(fmt.Appendln(nil, p.Tag.TagKey, p.Tag.Channel, p.Tag.Scaling, module.UID, probeapi.DeviceOf(&module.Spec)))
}
