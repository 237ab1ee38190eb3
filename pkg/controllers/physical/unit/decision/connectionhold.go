package decision

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
)

// This file decides whether a failed connection of the runtime to a device holds the Unit. It does not if a user has taken the device out
// of service, or has overridden the failure when starting the Unit.

// lostDevices returns a cause for each device that is lost, unreadable, halted or replaced.
func (b *statusBuilder) lostDevices() []v1alpha1.UnitHoldCause {
	var causes []v1alpha1.UnitHoldCause
	for _, m := range b.Modules {
		if b.connectionCausesHold(m) {
			causes = append(causes, v1alpha1.UnitHoldCause{
				Cause: v1alpha1.HoldCauseDevice, Object: m.Name, Message: notice.Bounded(m.connection.describe(m.Name)),
			})
		}
	}
	return causes
}

// connectionCausesHold reports whether the runtime's connection to a device is a hold cause.
func (b *statusBuilder) connectionCausesHold(m Module) bool {
	if !m.connection.failed() || b.outOfService(m) {
		return false
	}
	if b.lossOverridden(m) && !m.connection.replaced() {
		return false
	}
	// An IOModule in Fault or Offline is a cause because of that state, so do not list it twice.
	if HoldsAtOnce(m.state) {
		return false
	}
	// Some problems only refuse a start, and do not hold a Unit that already runs.
	return m.connection.problem.Holds() || m.connection.unreachable()
}

// lossOverridden reports whether a user has started the Unit with an override that covers the failed connection to the device.
func (b *statusBuilder) lossOverridden(m Module) bool {
	return slices.ContainsFunc(b.status.Overridden, func(o v1alpha1.OverriddenObject) bool {
		if o.Name != m.Name || !overrideApplies(o, m) {
			return false
		}
		// A user who has overridden a state such as Fault has accepted that the device does not work. An Online IOModule may have been
		// overridden only because its measurement was outdated. A later loss of that device must still hold the Unit.
		return o.State != v1alpha1.ModuleOnline || isForFailedConnection(o)
	})
}
