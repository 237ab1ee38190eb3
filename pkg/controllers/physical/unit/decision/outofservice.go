package decision

import (
	"fmt"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// A user takes a device out of service to work on it, or overrides the Unit's stop. If the device has not accepted its safe values and stop
// commands by then, the stop is pending: the runtime must still deliver it. The runtime reports pending stops. The server stores them, and
// refuses commands that would start equipment at such a device.
//
// An entry of status.outOfService has one of three values in PendingStop:
//
//	""       the device is out of service, and has missed no stop
//	Pending  the device has missed a stop
//	Overdue  the device responds, but does not accept the missed stop, which raises an alarm
//
// An entry with a pending stop stays until the stop is delivered, even if the device is in service.

// setOutOfService sets status.outOfService from the runtime's list, or from the stored list while no runtime reports. Call it before the
// state changes, because it must still see that the Unit is held or stopped if a command in this decision ends that state.
func (b *statusBuilder) setOutOfService() {
	latest := b.status.OutOfService
	// A report from before the end of a stop would erase the entries of keepOwedStops.
	applied := b.Runtime.Reported.Desired
	outdated := applied != nil && isa88.Holds(applied.State) && !isa88.Holds(b.state())
	if b.activeRuntimeReports() && !outdated {
		latest = b.Runtime.Reported.OutOfService
	}
	var all []v1alpha1.DeviceOutOfService
	for _, m := range b.Modules {
		if entry, needed := b.outOfServiceEntry(m, latest); needed {
			all = append(all, entry)
		}
	}
	b.status.OutOfService = all
}

// outOfServiceEntry returns the entry of a device in status.outOfService, and whether the device needs one.
// latest is the runtime's list, or else the stored list.
func (b *statusBuilder) outOfServiceEntry(m Module, latest []v1alpha1.DeviceOutOfService) (v1alpha1.DeviceOutOfService, bool) {
	entry, inLatest := v1alpha1.FindDevice(latest, m.Name)
	if entry.PendingStop != "" {
		// Store only valid values, because a compromised runtime could report anything.
		if entry.PendingStop != v1alpha1.PendingStopOverdue {
			entry.PendingStop = v1alpha1.PendingStopPending
		}
		return entry, true
	}
	// No stop is known to be pending, so only a device that is out of service can need an entry.
	if !b.outOfService(m) {
		return entry, false
	}
	if inLatest {
		return entry, true
	}
	if b.stopIsUnconfirmed() && !b.activeRuntimeReports() {
		// No runtime can report whether the device got its stop, so assume that it did not.
		entry.PendingStop = v1alpha1.PendingStopPending
		return entry, true
	}
	// The runtime has not listed the device, for example because it has no outputs.
	return entry, false
}

// stopIsUnconfirmed reports whether the equipment must be stopped now, and no runtime has confirmed that it is.
func (b *statusBuilder) stopIsUnconfirmed() bool {
	return isa88.Holds(b.state()) && plantconfig.StopOf(b.Unit).State != v1alpha1.StopConfirmed
}

// keepOwedStops gives each unreachable device a pending stop, because an override is about to end the Unit's unconfirmed stop. The runtime
// drops the entry of a device that has taken that stop. Without a runtime, no device is reachable.
func (b *statusBuilder) keepOwedStops() {
	for _, m := range b.Modules {
		entry, listed := v1alpha1.FindDevice(b.status.OutOfService, m.Name)
		reachable := m.connection.responds && !m.connection.replaced()
		// A pending stop would write the outputs that belong to another tag.
		sharesOutput := slices.ContainsFunc(b.Runtime.Skipped, func(tag runtimeapi.TagKey) bool {
			return b.TagOf(tag.Path()).IOModuleRef.Name == m.Name
		})
		if !listed && !reachable && !sharesOutput {
			entry.PendingStop = v1alpha1.PendingStopPending
			b.status.OutOfService = append(b.status.OutOfService, entry)
		}
	}
}

// awaitsReturnToService reports whether a device is back in service, but the runtime still lists it as out of service. A command must wait
// then, because the runtime would refuse to write to the device.
func (b *statusBuilder) awaitsReturnToService() bool {
	return b.runtimeReports() && slices.ContainsFunc(b.Modules, func(m Module) bool {
		entry, listed := v1alpha1.FindDevice(b.Runtime.Reported.OutOfService, m.Name)
		listedAsOutOfService := listed && entry.PendingStop == ""
		return listedAsOutOfService && !b.outOfService(m)
	})
}

// refusesStop reports whether a device in service responds, but keeps a pending stop during the Unit's own stop. The runtime lists such a
// device only while it withholds the watchdog until the device accepts its stop command.
func (b *statusBuilder) refusesStop(m Module) bool {
	return isa88.Holds(b.state()) && !b.outOfService(m) && m.connection.responds && slices.Contains(b.status.PendingStops(), m.Name)
}

// serviceBlockers returns a blocker for each device that the sequences of a command could start, although the device is out of service or
// has a pending stop. A device that refuses its stop blocks each RESTART.
func (b *statusBuilder) serviceBlockers(c *v1alpha1.UnitCommandRecord) []v1alpha1.UnitBlocker {
	pendingStops := b.status.PendingStops()
	var all []v1alpha1.UnitBlocker
	for _, m := range b.Modules {
		var reason, problem, wayOut string
		switch {
		case b.outOfService(m):
			reason = v1alpha1.ReasonModuleOutOfService
			problem = "is out of service"
		case c.Command == v1alpha1.CommandRestart && b.refusesStop(m):
			message := m.Name + " must accept its stop command before its watchdog runs again. If it cannot, send CLEAR"
			all = append(all, v1alpha1.UnitBlocker{Reason: v1alpha1.ReasonStopPending, Object: m.Name, Message: message})
			continue
		case slices.Contains(pendingStops, m.Name):
			reason = v1alpha1.ReasonStopPending
			problem = "has a pending stop"
			wayOut = " (if it responds but refuses that stop, send STOP and then CLEAR)"
		default:
			continue
		}
		for _, sequence := range sequencesOf(c) {
			if tag := b.tagThatStartsEquipment(sequence, m.Name); tag != "" {
				message := fmt.Sprintf("%s %s, and the %s sequence writes %s%s", m.Name, problem, sequence, tag, wayOut)
				all = append(all, v1alpha1.UnitBlocker{Reason: reason, Object: m.Name, Message: message})
				break
			}
		}
	}
	return all
}

// sequencesOf returns the sequences that START, RESTART or RESET leads to. The complete sequence counts for START and RESTART, because it
// follows at the end of the run without another command.
func sequencesOf(c *v1alpha1.UnitCommandRecord) []v1alpha1.SequenceName {
	switch {
	case c.Manual:
		return nil
	case c.Command == v1alpha1.CommandStart:
		return []v1alpha1.SequenceName{v1alpha1.SequenceStart, v1alpha1.SequenceComplete}
	case c.Command == v1alpha1.CommandRestart:
		return []v1alpha1.SequenceName{v1alpha1.SequenceRestart, v1alpha1.SequenceComplete}
	default:
		return []v1alpha1.SequenceName{v1alpha1.SequenceReset}
	}
}

// tagThatStartsEquipment returns the first tag of a device with which a sequence can start equipment, or "".
func (b *statusBuilder) tagThatStartsEquipment(sequence v1alpha1.SequenceName, module string) string {
	for _, step := range b.Unit.Spec.Sequences.Declared(sequence) {
		if step.Write == nil || b.TagOf(step.Write.Tag).IOModuleRef.Name != module {
			continue
		}
		// In the complete sequence, a write that stops equipment does not count. In the other sequences, each write counts.
		if sequence != v1alpha1.SequenceComplete || !b.stops(step.Write) {
			return step.Write.Tag
		}
	}
	return ""
}

// stops reports whether a write is known to stop equipment. For a tag with a safe value, the write must have that value. For another tag,
// the stop sequence must contain the same write.
func (b *statusBuilder) stops(write *v1alpha1.WriteStep) bool {
	if safeValue := b.TagOf(write.Tag).SafeValue; safeValue != nil {
		return plantconfig.SameValue(write.Value, *safeValue)
	}
	return slices.ContainsFunc(b.Unit.Spec.Sequences.Declared(v1alpha1.SequenceStop), func(step v1alpha1.Step) bool {
		return step.Write != nil && *step.Write == *write
	})
}
