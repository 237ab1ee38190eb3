package checker

import (
	"net/http"

	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// These rules check what follows a stop that has failed.

// failedEquipmentStaysOff finds a pump that its watchdog has cut, and that starts again while the Unit holds.
func failedEquipmentStaysOff(s site, report suspect) {
	isStarved := func(sample equipment.Sample) bool { return sample.Starved }
	if s.unit.phase != holding || !s.Driven || s.outOfService() {
		return
	}
	cut := s.endOfLast(isStarved, step)
	if !cut.After(s.unit.phaseBegan) || !s.recent(cut) {
		return
	}
	// A watchdog also stands still while the runtime or the PLC is lost.
	span := s.since(s.unit.phaseBegan.Add(-aftermath))
	missed := happened(s.Faults, span, func(f history.Fault) bool { return f.Point == history.AllPoints })
	if !missed && !s.disturbed(span, history.Probe, history.Runtime) {
		report(0, "the Unit holds, but its watchdog starts the pump again")
	}
}

// unsafeUnitsStay checks the deletions of editors. They delete only while the Unit says that it is not safe.
func unsafeUnitsStay(m *moment, report suspect) {
	for _, edit := range m.Edits {
		if edit.Event.User == history.Editor && edit.Event.Method == http.MethodDelete && edit.Err == nil && m.recent(edit.From) {
			if !m.Process.Trace[m.sampleAt(edit.From)].Safe {
				report(0, "the equipment is not safe, but the server accepts this: %s", edit.Event)
			}
		}
	}
}
