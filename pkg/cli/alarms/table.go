// Package alarms has the commands that list, acknowledge and shelve alarms, and the report of their statistics.
package alarms

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/gen/xslices"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// Select returns the alarms of a Unit, the most urgent first. With an empty unit, it returns those of all sources. It includes an
// alarm of another source, such as a device, if that alarm suppresses one of the Unit's as its consequence. It leaves out Normal
// alarms, which have ended and need no acknowledgement.
func Select(all []v1alpha1.Alarm, unit string) []v1alpha1.Alarm {
	selected := slices.DeleteFunc(slices.Clone(all), func(alarm v1alpha1.Alarm) bool {
		ofUnit := slices.ContainsFunc(frontend.AlarmSources(&alarm), func(source v1alpha1.AlarmSpec) bool {
			return source.Kind == isa18.KindUnit && source.Name == unit
		})
		unrelated := unit != "" && !ofUnit
		return isa18.Normal(&alarm) || unrelated
	})
	slices.SortFunc(selected, func(a, b v1alpha1.Alarm) int { return compare(&a, &b) })
	return selected
}

// compare orders alarms by urgency. Active alarms come first, then those that have ended (Returned), and then shelved ones. Within
// each group, the priority decides. With equal priority, unacknowledged alarms come first, then the rank decides, and then the age.
func compare(a, b *v1alpha1.Alarm) int {
	// sortLast sorts the alarms in a state after the others.
	sortLast := func(state v1alpha1.AlarmState) int {
		switch {
		case a.Status.State == b.Status.State:
			return 0
		case a.Status.State == state:
			return 1
		case b.Status.State == state:
			return -1
		default:
			return 0
		}
	}
	return cmp.Or(
		sortLast(v1alpha1.AlarmShelved),
		sortLast(v1alpha1.AlarmReturned),
		cmp.Compare(a.Status.Priority.Rank(), b.Status.Priority.Rank()),
		sortLast(v1alpha1.AlarmAcknowledged),
		cmp.Compare(frontend.AlarmRank(a), frontend.AlarmRank(b)),
		raisedAt(b).Compare(raisedAt(a)),
		cmp.Compare(a.Namespace, b.Namespace),
		cmp.Compare(a.Name, b.Name),
	)
}

func raisedAt(alarm *v1alpha1.Alarm) time.Time {
	return ptr.Deref(alarm.Status.RaisedAt, metav1.Time{}).Time
}

// Shelved reports whether an alarm is shelved.
func Shelved(alarm v1alpha1.Alarm) bool { return alarm.Status.State == v1alpha1.AlarmShelved }

// Table returns the table of alarms.
func Table(alarms []v1alpha1.Alarm, namespaces, wide bool, now time.Time) *terminal.Table {
	table := &terminal.Table{Wide: wide}
	if namespaces {
		table.Header = terminal.Columns("NAMESPACE")
	}
	table.Header = append(table.Header, terminal.Columns("ALARM", "PRIORITY", "STATE", "SINCE")...)
	table.Header = append(table.Header, terminal.Column{Name: "COUNT", Wide: true}, terminal.SentenceColumn("SUMMARY AND INSTRUCTION"))
	for i := range alarms {
		alarm := &alarms[i]
		var cells []terminal.Span
		if namespaces {
			cells = terminal.Cells(alarm.Namespace)
		}
		state := terminal.Span{Text: string(alarm.Status.State)}
		if isa18.Normal(alarm) {
			state.Text = "Normal"
		}
		if alarm.AwaitsAcknowledgement() {
			state.Severity = terminal.Heading
		}
		cells = append(cells, terminal.Span{Text: alarm.Name},
			terminal.Span{Text: string(alarm.Status.Priority), Severity: Severity(alarm)}, state,
			terminal.Span{Text: terminal.Since(now, alarm.Status.RaisedAt)}, terminal.Span{Text: fmt.Sprint(alarm.Status.Count)})
		table.Add(append(cells, terminal.Span{Text: describe(alarm, wide, now)})...)
	}
	return table
}

// Severity returns how urgent an alarm is.
func Severity(alarm *v1alpha1.Alarm) terminal.Severity {
	switch {
	case !alarm.Active() || Shelved(*alarm):
		return terminal.Plain
	case alarm.Status.Priority == v1alpha1.AlarmHigh:
		return terminal.Alarm
	case alarm.Status.Priority == v1alpha1.AlarmMedium:
		return terminal.Warning
	default:
		return terminal.Plain
	}
}

// describe returns what is wrong, what to do, and who has seen it. With wide, it also returns the details and the consequences.
func describe(alarm *v1alpha1.Alarm, wide bool, now time.Time) string {
	status := &alarm.Status
	text := status.Summary
	add := func(sentence string) { text = strings.TrimSuffix(text, ".") + ". " + sentence }
	if !alarm.Active() {
		add("Ended " + terminal.Since(now, status.ReturnedAt) + " ago.")
	} else if status.Instruction != "" {
		add(status.Instruction)
	}
	if wide && status.Details != "" {
		add(status.Details)
	}
	if status.ConsequenceCount > 0 {
		add(describeConsequences(status, wide))
	}
	switch seen := status.Acknowledgement; {
	case status.Shelf != nil:
		until := status.Shelf.Until.In(now.Location()).Format(frontend.RecordTimeFormat)
		add(fmt.Sprintf("Shelved by %s until %s: %s", status.Shelf.Actor, until, status.Shelf.Reason))
	case seen != nil && seen.Reason != "":
		add("Acknowledged by " + seen.Actor + ": " + seen.Reason)
	case seen != nil:
		add("Acknowledged by " + seen.Actor + ".")
	}
	return text
}

func describeConsequences(status *v1alpha1.AlarmStatus, wide bool) string {
	if !wide {
		return fmt.Sprintf("Suppressed alarms: %d.", status.ConsequenceCount)
	}
	summaries := xslices.Map(status.Consequences, func(consequence v1alpha1.AlarmConsequence) string { return consequence.Summary })
	return "Suppressed: " + shortlist.AndMore(strings.Join(summaries, "; "), int(status.ConsequenceCount)-len(summaries)) + "."
}
