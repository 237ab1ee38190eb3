package decision

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// The runtime evaluates the interlocks. This file copies their trips into the status, and turns them into causes of a hold.

const (
	// maxReportedText limits the strings of a runtime about interlocks and steps.
	maxReportedText = 320
	// maxReportedName limits the names and short details in a report of a runtime.
	maxReportedName = 256
)

// tripped returns the declared interlocks that the runtime reports as tripped now, including bypassed ones.
func (b *statusBuilder) tripped() []v1alpha1.TrippedInterlock {
	if !b.runtimeReports() {
		return nil
	}
	var all []v1alpha1.TrippedInterlock
	for _, trip := range b.Runtime.Reported.Interlocks {
		if b.interlock(trip.Name) != nil && indexOfTrip(all, trip.Name) < 0 {
			all = append(all, storableTrip(trip))
		}
	}
	return all
}

// storableTrip returns a reported trip in a form that a status can store. The runtime may be compromised.
func storableTrip(trip v1alpha1.TrippedInterlock) v1alpha1.TrippedInterlock {
	trip.Name = notice.Printable(trip.Name, maxReportedName)
	trip.BadQualityTag = notice.Printable(trip.BadQualityTag, maxReportedName)
	// Only the server sets this field, in addIdleActivity.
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
func (b *statusBuilder) interlock(name string) *v1alpha1.Interlock {
	all := b.Unit.Spec.Interlocks
	if i := slices.IndexFunc(all, func(i v1alpha1.Interlock) bool { return i.Name == name }); i >= 0 {
		return &all[i]
	}
	return nil
}

// inEffect reports whether an interlock is declared and not bypassed.
func (b *statusBuilder) inEffect(name string) bool {
	return b.interlock(name) != nil && b.Unit.BypassAt(name, b.Now.Time) == nil
}

// interlockCauses returns a cause for each tripped interlock that is in effect.
func (b *statusBuilder) interlockCauses() []v1alpha1.UnitHoldCause {
	var causes []v1alpha1.UnitHoldCause
	trips := b.tripped()
	if manual := b.manual(); manual != nil {
		trips = b.withoutExcused(trips, manual.Tolerated)
	}
	for _, trip := range trips {
		if b.inEffect(trip.Name) {
			causes = append(causes, causeOfTrip(trip))
		}
	}
	return causes
}

func causeOfTrip(trip v1alpha1.TrippedInterlock) v1alpha1.UnitHoldCause {
	return holdCause(runtimeapi.CauseOfTrip(trip), trip.TrippedAt)
}

// setInterlocks sets status.interlocks. It first decides which stored trips stay, and then appends the new trips.
func (b *statusBuilder) setInterlocks() {
	current := b.tripped()
	var next []v1alpha1.TrippedInterlock
	for _, stored := range b.status.Interlocks {
		if trip, stays := b.updatedTrip(stored, current); stays {
			next = append(next, trip)
		}
	}
	for _, trip := range current {
		if indexOfTrip(next, trip.Name) < 0 {
			next = append(next, trip)
		}
	}
	b.status.Interlocks = next
	b.addIdleActivity(current)
}

// updatedTrip returns the next version of a stored trip, and whether it stays in the status. current has the trips of the last report.
func (b *statusBuilder) updatedTrip(
	stored v1alpha1.TrippedInterlock, current []v1alpha1.TrippedInterlock) (v1alpha1.TrippedInterlock, bool,
) {
	if b.interlock(stored.Name) == nil {
		return stored, false // The spec no longer has the interlock.
	}
	i := indexOfTrip(current, stored.Name)
	if i < 0 {
		// The trip is not reported. If the runtime is unresponsive, that does not show that the trip has ended.
		return stored, !b.Runtime.InContact || b.inOffDelay(stored)
	}
	if stored.BadQualityTag != "" && current[i].BadQualityTag == "" {
		// The stored trip blames a tag without a good value, but now the value itself trips the interlock.
		return current[i], true
	}
	// Keep the stored entry, so that a changing value causes no writes.
	return stored, true
}

// addIdleActivity notes in each trip by a measured value that equipment runs although the Unit is Idle. A trip in Idle raises an alarm only
// with this note. The note stays until the trip ends, so that the alarm does not come and go with the equipment.
func (b *statusBuilder) addIdleActivity(current []v1alpha1.TrippedInterlock) {
	if b.state() != isa88.Idle {
		return
	}
	for _, trip := range current {
		stored := &b.status.Interlocks[indexOfTrip(b.status.Interlocks, trip.Name)]
		if trip.BadQualityTag == "" && stored.IdleActivity == "" {
			stored.IdleActivity = notice.Printable(b.Runtime.Reported.IdleActivity, maxReportedText)
		}
	}
}

// inOffDelay reports whether a trip that has ended stays in the status for a few more seconds. Otherwise a value that hovers at its limit
// would repeat the alarm and flood the store.
func (b *statusBuilder) inOffDelay(trip v1alpha1.TrippedInterlock) bool {
	runBegins := b.stateChanged && b.canBeHeldByFault()
	manual := b.manual()
	tolerated := manual != nil && slices.Contains(manual.Tolerated, trip.Name)
	if runBegins && !tolerated {
		// Drop the ended trip at once, because a trip in the status of a running Unit raises an alarm.
		return false
	}
	// The runtime measures the delay: it lists the interlock in RecentlyTrue until the delay is over.
	return trip.BadQualityTag == "" && slices.Contains(b.Runtime.Reported.RecentlyTrue, trip.Name)
}

// expireTimedOverrides removes the entries of status.timedOverrides, such as bypasses, whose time is over. It asks for another decision
// when the next entry ends.
func (b *statusBuilder) expireTimedOverrides() {
	b.status.TimedOverrides = slices.DeleteFunc(b.status.TimedOverrides, func(o v1alpha1.TimedOverride) bool {
		return !o.ActiveAt(b.Now.Time)
	})
	for _, o := range b.status.TimedOverrides {
		b.recheckIn(o.Until.Sub(b.Now.Time))
	}
}

// bypassesOf returns the end time of each bypass for the desired state. It leaves out the bypasses that have ended by the server's clock,
// so that a runtime with a slow clock cannot extend them.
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
