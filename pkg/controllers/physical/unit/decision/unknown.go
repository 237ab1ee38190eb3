package decision

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// An IOModule is Unknown while no probe measures its device. That holds a Unit after spec.unknownHoldAfter, unless the Unit's runtime
// still reads the device.

// wasProbed reports whether a probe has ever measured the real device of an IOModule. Only then may the readings of a runtime stand in for
// the probe. The probe records the identity of the device, and without that record the runtime cannot notice that the device was replaced.
// A simulated IOModule never counts, because it has no device about which the runtime's readings could prove anything.
func wasProbed(m *v1alpha1.IOModule) bool {
	// The time of the last transition equals the creation time until the IOModule leaves Unknown for the first time.
	return m.Spec.Protocol != v1alpha1.ProtocolSimulation && m.CreationTimestamp.Before(m.Status.LastTransitionTime)
}

// measuredByRuntime reports whether the IOModule is Unknown, but the Unit's runtime reads its device.
func (m Module) measuredByRuntime() bool {
	lostProbe := m.state == v1alpha1.ModuleUnknown && m.probed
	reached := m.connection.state != connectionUnknown && !m.connection.unreachable()
	return lostProbe && reached
}

// Unknown reports whether neither a probe nor the Unit's runtime measures the device.
func (m Module) Unknown() bool { return m.state == v1alpha1.ModuleUnknown && !m.measuredByRuntime() }

// unknownTooLong reports whether a device has been unknown for so long that it holds the Unit.
func (b *statusBuilder) unknownTooLong(m Module) bool {
	limit := b.unknownHoldAfter()
	return limit > 0 && b.elapsed(limit, m.UnknownFor, b.unknownSince(m))
}

// unknownSince returns the stored time since which neither a probe nor the runtime has measured a device, or nil if no stored time shows
// that. The IOModule's own time can be too early, because the runtime may have read the device for longer than the probe. So the time of
// the Unit's condition EquipmentHealthy counts if it is later.
func (b *statusBuilder) unknownSince(m Module) *metav1.Time {
	healthy := meta.FindStatusCondition(b.Unit.Status.Conditions, v1alpha1.ConditionEquipmentHealthy)
	switch {
	case !m.probed:
		// The runtime cannot have stood in for the probe, so the time of the IOModule is right.
		return m.since
	case healthy == nil || healthy.Reason != v1alpha1.ReasonModuleUnknown:
		// The condition is not about an unknown device, so its time means something else.
		return nil
	case len(b.Unit.Status.Overridden) > 0:
		// Do not use the time of the condition, because an overridden device may have caused it.
		return nil
	case m.since.Before(&healthy.LastTransitionTime):
		return &healthy.LastTransitionTime
	default:
		return m.since
	}
}
