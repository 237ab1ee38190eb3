package alarm

import (
	"cmp"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// This file builds the summary and details of the Held alarm.

func describeCauses(causes []v1alpha1.UnitHoldCause) string {
	var messages []string
	for _, cause := range causes {
		if cause.Simultaneous {
			cause.Message += " (at the same time as the first)"
		}
		messages = append(messages, cause.Message)
	}
	return shortlist.JoinWith(messages, maxJoinedMessages, "; ")
}

// describeTrips returns the details of an alarm for one or more trips.
func describeTrips(trips []v1alpha1.TrippedInterlock) string {
	var causes []v1alpha1.UnitHoldCause
	for _, trip := range trips {
		causes = append(causes, v1alpha1.UnitHoldCause{Message: runtimeapi.CauseOfTrip(trip).Message, Simultaneous: trip.Simultaneous})
	}
	details := describeCauses(causes)
	if activity := trips[0].IdleActivity; activity != "" {
		details += ". The equipment ran in Idle: " + activity
	}
	return details
}

// summarizeTrip describes a trip while the Unit has no automatic hold.
func summarizeTrip(unit *v1alpha1.Unit, trip v1alpha1.TrippedInterlock) string {
	switch {
	case trip.IdleActivity != "":
		return summarize(title(unit), "NAME ran in Idle: "+trip.Name+" has tripped", "NAME ran in Idle")
	case trip.BadQualityTag != "":
		return summarize(title(unit), "NAME has no value for "+trip.BadQualityTag, "An interlock of NAME has no value")
	default:
		return summarize(title(unit), "The "+trip.Name+" interlock of NAME has tripped", "An interlock of NAME has tripped")
	}
}

// summarizeHold returns a text such as "Line1 is held: overfill and overheat, then door". It names the first cause, the trips that belong
// to it, and later: an interlock that has tripped during the hold, or "". It never names an interlock that only lacked a value.
func summarizeHold(unit *v1alpha1.Unit, later string) string {
	first := unit.Status.Hold.Causes[0]
	var others strings.Builder
	for _, other := range unit.Status.Hold.Causes[1:] {
		byValue := other.Cause == v1alpha1.HoldCauseInterlock && other.BadQualityTag == "" && other.Object != v1alpha1.ObjectCompleteWhen
		switch {
		case !byValue:
		case first.ByDevice():
			// A missing value must not hide a real trip.
			later = cmp.Or(later, other.Object)
		case first.Cause == v1alpha1.HoldCauseInterlock && other.Simultaneous:
			others.WriteString(" and " + other.Object)
		}
	}
	const held = "NAME is held"
	why := summarizeCause(first) + others.String()
	switch {
	case later != "" && later != why:
		return summarize(title(unit), held+": "+why+", then "+later, held+": also "+later, held)
	case first.BadQualityTag != "":
		tagName := runtimeapi.ParseTagKey(first.BadQualityTag).Name
		return summarize(title(unit), held+": "+why, held+": "+tagName+" had no value", held+": a tag had no value")
	default:
		return summarize(title(unit), held+": "+why, held)
	}
}

// summarizeCause returns the cause of a hold in a few words, which stay true after a repair.
func summarizeCause(cause v1alpha1.UnitHoldCause) string {
	switch {
	case cause.BadQualityTag != "":
		return cause.BadQualityTag + " had no value"
	case cause.Cause == v1alpha1.HoldCauseManual:
		return "its manual run has ended"
	case cause.Cause == v1alpha1.HoldCauseDevice:
		return cause.Object + " has failed"
	case cause.Cause == v1alpha1.HoldCauseSequence:
		return "its " + cause.Object + " sequence has failed"
	case cause.Cause == v1alpha1.HoldCauseOutput:
		return cause.Object + " has lost its value"
	case cause.Cause == v1alpha1.HoldCauseSystem, cause.Object == v1alpha1.ObjectCompleteWhen:
		messages := map[string]string{
			v1alpha1.ObjectRuntime: "its runtime was lost", v1alpha1.ObjectSupervision: "it was not supervised",
			v1alpha1.ObjectOutputs: "its last stop is uncertain", v1alpha1.ObjectHoldPlan: "an edit removes outputs",
			v1alpha1.ObjectStore: "a backup was restored", v1alpha1.ObjectCompleteWhen: "the end of its run is unknown",
		}
		return cmp.Or(messages[cause.Object], cause.Object)
	default:
		return cause.Object
	}
}
