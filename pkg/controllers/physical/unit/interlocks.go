package unit

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// The runtime decides whether an interlock is tripped. The server stores that, and refuses commands.

const (
	// maxReportedText limits the texts of a runtime about interlocks and steps.
	maxReportedText = 320
	// maxReportedName limits the names and short details in a report of a runtime.
	maxReportedName = 256
)

// tripped returns the declared interlocks that the runtime reports as tripped now, including bypassed ones.
func (d *draft) tripped() []v1alpha1.TrippedInterlock {
	if !d.runtimeReports() {
		return nil
	}
	var all []v1alpha1.TrippedInterlock
	for _, trip := range d.runtime.reported.Interlocks {
		if d.interlock(trip.Name) != nil && indexOfTrip(all, trip.Name) < 0 {
			all = append(all, storableTrip(trip))
		}
	}
	return all
}

// storableTrip returns a reported trip in a form that a status can store. The runtime may be compromised.
func storableTrip(trip v1alpha1.TrippedInterlock) v1alpha1.TrippedInterlock {
	trip.Name = notice.Printable(trip.Name, maxReportedName)
	trip.BlindTag = notice.Printable(trip.BlindTag, maxReportedName)
	trip.IdleActivity = ""
	trip.Message = notice.Printable(trip.Message, maxReportedText)
	if trip.TrippedAt != nil {
		trip.TrippedAt = reportedTime(trip.TrippedAt.Time)
	}
	return trip
}

func indexOfTrip(trips []v1alpha1.TrippedInterlock, name string) int {
	return slices.IndexFunc(trips, func(trip v1alpha1.TrippedInterlock) bool { return trip.Name == name })
}

// interlock returns an interlock of the spec, or nil.
func (d *draft) interlock(name string) *v1alpha1.Interlock {
	all := d.unit.Spec.Interlocks
	if i := slices.IndexFunc(all, func(i v1alpha1.Interlock) bool { return i.Name == name }); i >= 0 {
		return &all[i]
	}
	return nil
}

// inEffect reports whether an interlock is declared and not bypassed.
func (d *draft) inEffect(name string) bool {
	return d.interlock(name) != nil && d.unit.BypassAt(name, d.now.Time) == nil
}

// interlockCauses returns a cause for each tripped interlock that is in effect.
func (d *draft) interlockCauses() []v1alpha1.UnitHoldCause {
	var causes []v1alpha1.UnitHoldCause
	trips := d.tripped()
	if manual := d.manual(); manual != nil {
		trips = d.withoutExcused(trips, manual.Tolerated)
	}
	for _, trip := range trips {
		if d.inEffect(trip.Name) {
			causes = append(causes, causeOfTrip(trip))
		}
	}
	return causes
}

func causeOfTrip(trip v1alpha1.TrippedInterlock) v1alpha1.UnitHoldCause {
	return holdCause(runtimeapi.CauseOfTrip(trip), trip.TrippedAt)
}

// permissiveRequestOf returns the request for a permissive, or nil if the pending command needs none. A permissive is the runtime's fresh
// reading of the Unit's conditions and written values, just before START or RESTART.
func permissiveRequestOf(unit *v1alpha1.Unit) *runtimeapi.Check {
	c := pendingCommand(&unit.Status)
	if c == nil || !beginsRun(c.Command) {
		return nil
	}
	if !plantconfig.LogicOf(&unit.Spec).HasConditions() && len(unit.Status.Writes) == 0 {
		return nil
	}
	return &runtimeapi.Check{
		ID: c.ID, Command: c.Command, Manual: c.ManualFor != nil, Parameters: plantconfig.RunParameters(unit, c),
	}
}

// permissive returns what the runtime has read for the pending command, or nil.
func (d *draft) permissive() *runtimeapi.Permissive {
	check := permissiveRequestOf(d.unit)
	if check == nil {
		return nil
	}
	if result := d.runtime.reported.Permissive; result != nil && result.Check == check.ID {
		return result
	}
	return nil
}

// awaitsPermissive reports whether the runtime still has to read tags for the pending command. A runtime that is not ready is a blocker,
// which an override ignores only if the Unit has no conditions.
func (d *draft) awaitsPermissive() bool {
	unanswered := permissiveRequestOf(d.unit) != nil && d.permissive() == nil
	return unanswered && d.runtimeReports()
}

// setInterlocks sets status.interlocks. While the runtime is silent, the entries stay.
func (d *draft) setInterlocks() {
	current := d.tripped()
	var next []v1alpha1.TrippedInterlock
	for _, stored := range d.status.Interlocks {
		index := indexOfTrip(current, stored.Name)
		stillTripped := index >= 0
		trippedByValue := stillTripped && current[index].BlindTag == ""
		switch {
		case d.interlock(stored.Name) == nil:
		// The spec no longer has the interlock.
		case trippedByValue && stored.BlindTag != "":
			// Replace the stored trip: it blames a tag without a good value, but now the value itself trips the interlock.
			next = append(next, current[index])
		case stillTripped || !d.runtime.inContact:
			next = append(next, stored)
		case d.inOffDelay(stored):
			next = append(next, stored)
		}
	}
	for _, trip := range current {
		if indexOfTrip(next, trip.Name) < 0 {
			next = append(next, trip)
		}
	}
	d.status.Interlocks = next
	d.addIdleActivity(current)
}

// addIdleActivity marks the current trips if the equipment runs in Idle. The mark stays as long as its trip, so its alarm does not chatter.
func (d *draft) addIdleActivity(current []v1alpha1.TrippedInterlock) {
	if d.state() != isa88.Idle {
		return
	}
	for _, trip := range current {
		stored := &d.status.Interlocks[indexOfTrip(d.status.Interlocks, trip.Name)]
		if trip.BlindTag == "" && stored.IdleActivity == "" {
			stored.IdleActivity = notice.Printable(d.runtime.reported.IdleActivity, maxReportedText)
		}
	}
}

// inOffDelay reports whether a trip that has ended stays in the status. A value that hovers at its limit must neither repeat the alarm
// nor flood the store.
func (d *draft) inOffDelay(trip v1alpha1.TrippedInterlock) bool {
	runBegins := d.stateChanged && d.holdable()
	manual := d.manual()
	tolerated := manual != nil && slices.Contains(manual.Tolerated, trip.Name)
	if runBegins && !tolerated {
		return false
	}
	return trip.BlindTag == "" && slices.Contains(d.runtime.reported.RecentlyTrue, trip.Name)
}

// expireOverrides removes the timed overrides that have ended, and asks for another decision when the next one ends.
func (d *draft) expireOverrides() {
	d.status.TimedOverrides = slices.DeleteFunc(d.status.TimedOverrides, func(o v1alpha1.TimedOverride) bool {
		return !o.ActiveAt(d.now.Time)
	})
	for _, o := range d.status.TimedOverrides {
		d.recheckIn(o.Until.Sub(d.now.Time))
	}
}

// bypassesOf returns the end of each bypass. The server ends them too, because the runtime's clock may be slow.
func bypassesOf(unit *v1alpha1.Unit, now time.Time) map[string]time.Time {
	ends := map[string]time.Time{}
	for _, subject := range unit.BypassedAt(now) {
		ends[subject] = unit.BypassAt(subject, now).Until.UTC()
	}
	if len(ends) == 0 {
		return nil
	}
	return ends
}
