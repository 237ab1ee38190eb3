package unit

import (
	"fmt"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// A user takes a device out of service to work on it. If the device has not accepted its hold values and stop commands by then,
// the stop is "owed": the runtime must still deliver it. The runtime reports owed stops. The server stores them, and refuses commands
// that would start equipment at such a device.

// setOutOfService sets status.outOfService. Call it before the state changes.
func (d *draft) setOutOfService() {
	known := d.status.OutOfService
	reported := d.activeRuntimeReports()
	if reported {
		known = d.runtime.reported.OutOfService
	}
	// Without a report, assume that an unconfirmed stop is owed: a command with override can end the hold before any runtime has seen it.
	unconfirmed := isa88.Holds(d.state()) && plantconfig.StopOf(d.unit).State != v1alpha1.StopConfirmed
	var all []v1alpha1.DeviceOutOfService
	for _, m := range d.modules {
		entry, listed := findDevice(known, m.name)
		switch {
		case entry.OwedStop == v1alpha1.OwedStopOverdue:
			// Keep the entry as it is.
		case entry.OwedStop != "":
			// Store no unknown value, because the runtime may be compromised.
			entry.OwedStop = v1alpha1.OwedStopPending
		case !d.outOfService(m):
			continue
		case listed:
			// The device is out of service, and is owed no stop.
		case unconfirmed && !reported:
			entry.OwedStop = v1alpha1.OwedStopPending
		default:
			continue
		}
		all = append(all, entry)
	}
	d.status.OutOfService = all
}

func findDevice(devices []v1alpha1.DeviceOutOfService, name string) (entry v1alpha1.DeviceOutOfService, listed bool) {
	for _, device := range devices {
		if device.Name == name {
			return device, true
		}
	}
	return v1alpha1.DeviceOutOfService{Name: name}, false
}

// awaitsService reports whether the runtime does not know yet that a device is back in service. It would refuse to write there.
func (d *draft) awaitsService() bool {
	return d.runtimeReports() && slices.ContainsFunc(d.modules, func(m module) bool {
		entry, listed := findDevice(d.runtime.reported.OutOfService, m.name)
		released := listed && entry.OwedStop == ""
		return released && !d.outOfService(m)
	})
}

// serviceBlockers returns a blocker for each device at which the steps of a command must start nothing.
func (d *draft) serviceBlockers(c *v1alpha1.UnitCommandRecord) []v1alpha1.UnitBlocker {
	owed := d.status.OwedStops()
	var all []v1alpha1.UnitBlocker
	for _, m := range d.modules {
		var reason, problem string
		switch {
		case d.outOfService(m):
			reason = v1alpha1.ReasonModuleOutOfService
			problem = "is out of service"
		case slices.Contains(owed, m.name):
			reason = v1alpha1.ReasonStopOwed
			problem = "has not taken the stop that it missed"
		default:
			continue
		}
		for _, sequence := range sequencesOf(c) {
			if tag := d.startedBy(sequence, m.name); tag != "" {
				message := fmt.Sprintf("%s %s, and the %s sequence writes %s", m.name, problem, sequence, tag)
				all = append(all, v1alpha1.UnitBlocker{Reason: reason, Object: m.name, Message: message})
				break
			}
		}
	}
	return all
}

// sequencesOf returns the sequences that follow from START, RESTART or RESET, and that can start equipment.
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

// startedBy returns the first tag of a device with which a sequence can start equipment, or "".
func (d *draft) startedBy(sequence v1alpha1.SequenceName, module string) string {
	for _, step := range d.unit.Spec.Sequences.Declared(sequence) {
		if step.Write == nil || d.tagOf(step.Write.Tag).IOModuleRef.Name != module {
			continue
		}
		// In the complete sequence, a write that stops equipment does not count. In the other sequences, each write counts.
		if sequence != v1alpha1.SequenceComplete || !d.stops(step.Write) {
			return step.Write.Tag
		}
	}
	return ""
}

// stops reports whether a write is a hold value, or a step of the stop sequence too.
func (d *draft) stops(write *v1alpha1.WriteStep) bool {
	if holdValue := d.tagOf(write.Tag).HoldValue; holdValue != nil {
		return plantconfig.SameValue(write.Value, *holdValue)
	}
	return slices.ContainsFunc(d.unit.Spec.Sequences.Declared(v1alpha1.SequenceStop), func(step v1alpha1.Step) bool {
		return step.Write != nil && *step.Write == *write
	})
}
