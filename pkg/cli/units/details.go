package units

import (
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// Detail is a named fact about a Unit.
type Detail struct {
	Name string
	terminal.Span
}

func newDetail(name, text string, severity terminal.Severity) Detail {
	return Detail{Name: frontend.Clean(name), Span: terminal.Span{Text: frontend.Clean(text), Severity: severity}}
}

// Details returns a Unit's description and run, the first cause of its hold, its safe state, and the state of its sequence and conditions.
func Details(unit *v1alpha1.Unit, now time.Time) []Detail {
	parameters := frontend.Parameters(unit)
	unit = frontend.WithParameters(unit, parameters)
	all := manualDetails(unit, now)
	add := func(name, text string, severity terminal.Severity) {
		all = append(all, newDetail(name, text, severity))
	}
	if unit.Spec.Description != "" {
		add("Description", unit.Spec.Description, terminal.Plain)
	}
	if run := unit.Status.Run; run != nil {
		add("Run", run.ID+", started "+terminal.Age(now, run.StartedAt)+" ago", terminal.Plain)
		if run.BatchID != "" {
			add("Batch", run.BatchID, terminal.Plain)
		}
	}
	for i, declared := range unit.Spec.Parameters {
		text := fmt.Sprintf("%s (%s)", plantconfig.DescribeParameter(declared, parameters[i].Value), plantconfig.DescribeRange(declared))
		add("Parameter "+declared.Name, text, terminal.Plain)
	}
	// The later lines do not repeat the first cause.
	cause := firstCause(unit)
	isCause := func(kind v1alpha1.HoldCause, name string) bool { return cause.Cause == kind && cause.Object == name }
	if cause.Message != "" {
		add("First cause", cause.Message, terminal.Plain)
	}
	if unit.Status.FailedStop.Latched() {
		add("Safe state", "NOT SAFE", terminal.Alarm) // The line "Failed stop" has the reason.
	} else if frontend.SafeState(unit) != nil {
		severity := terminal.Plain
		if frontend.Unsafe(unit) != nil {
			severity = terminal.Alarm
		}
		add("Safe state", describeSafeState(unit), severity)
	}
	for _, text := range frontend.DescribePendingStops(unit) {
		add("Pending stop", text, terminal.Warning)
	}
	switch text := frontend.DescribeFailedStop(unit); {
	case unit.Status.FailedStop.Latched():
		add("Failed stop", text, terminal.Alarm)
	case text != "":
		add("Stop", text, terminal.Warning)
	}
	if running := frontend.RunningSequence(unit); running != nil {
		add("Sequence", running.Describe(), terminal.Plain)
	}
	if failed := plantconfig.FailedSequence(unit); failed != nil && !isCause(v1alpha1.HoldCauseSequence, string(failed.Name)) {
		add("Sequence", failed.Describe(), terminal.Alarm)
	}
	if unresolved := frontend.UnresolvedReferences(unit); unresolved != nil {
		add("References", unresolved.Message, terminal.Warning)
	}
	for _, interlock := range frontend.Interlocks(unit, now) {
		severity := terminal.Plain
		if interlock.Urgent() {
			severity = terminal.Alarm
		}
		// A trip by a missing value does not explain a later trip by the condition, and vice versa.
		sameKindOfTrip := cause.ByDevice() == (interlock.State == frontend.InterlockBadQuality)
		explained := isCause(v1alpha1.HoldCauseInterlock, interlock.Name) && sameKindOfTrip
		add("Interlock "+interlock.Name, describeInterlock(interlock, explained, now), severity)
	}
	for _, override := range frontend.ActiveOverrides(unit.Status.TimedOverrides, now) {
		add(string(override.Type), frontend.DescribeOverride("", override, now), terminal.Warning)
	}
	if unit.Spec.CompleteWhen != nil {
		add("Completes when", frontend.DescribeCompletion(unit), terminal.Plain)
	}
	for _, when := range unit.Spec.SafeWhen {
		add("Safe when", when.Describe(), terminal.Plain)
	}
	return all
}

// firstCause returns the first cause of a hold, or the zero value.
func firstCause(unit *v1alpha1.Unit) v1alpha1.UnitHoldCause {
	if hold := unit.Status.Hold; hold != nil && len(hold.Causes) > 0 {
		return hold.Causes[0]
	}
	return v1alpha1.UnitHoldCause{}
}
