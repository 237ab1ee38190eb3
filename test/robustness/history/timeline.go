package history

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
)

// maxRepeats is how often a timeline shows the same line between two actions of the test.
const maxRepeats = 5

// KindOf returns the kind of an object.
func KindOf(object Object) string { return reflect.TypeOf(object).Elem().Name() }

// NameOf returns the kind, namespace and name of an object.
func NameOf(object Object) string {
	return fmt.Sprintf("%s %s/%s", KindOf(object), object.GetNamespace(), object.GetName())
}

type line struct {
	at           time.Time
	source, text string
}

// Timeline returns the history up to a time as text.
func (h *History) Timeline(until time.Time) string {
	lines := slices.Concat(
		requestLines(h.Commands), requestLines(h.Writes), requestLines(h.Edits), requestLines(h.Overrides),
		spanLines(h.Faults), spanLines(h.Disturbances), spanLines(h.Incidents), h.statusLines(), h.deviceLines(), h.processLines(),
		h.journalLines(), h.taskLines(),
	)
	slices.SortStableFunc(lines, func(a, b line) int { return a.at.Compare(b.at) })
	var text strings.Builder
	repeats := map[string]int{}
	for _, l := range lines {
		if l.source == "test" {
			clear(repeats)
		}
		repeats[l.source+l.text]++
		if !l.at.Before(h.From) && !l.at.After(until) && repeats[l.source+l.text] <= maxRepeats {
			fmt.Fprintf(&text, "%8.3f  %-8s %.240s\n", l.at.Sub(h.From).Seconds(), l.source, l.text)
		}
	}
	return text.String()
}

// Record returns all that the devices, the API and the journal have shown, without the omissions of Timeline.
func (h *History) Record() string {
	lines := slices.Concat(h.statusLines(), h.journalLines())
	for i, device := range h.Devices {
		for _, entry := range device.Record {
			lines = append(lines, line{entry.At, fmt.Sprint("device", i), entry.String()})
		}
	}
	slices.SortStableFunc(lines, func(a, b line) int { return a.at.Compare(b.at) })
	var text strings.Builder
	for _, l := range lines {
		fmt.Fprintf(&text, "%v %s %s\n", l.at.Sub(h.From), l.source, l.text)
	}
	return text.String()
}

func requestLines[E any](requests []Request[E]) (lines []line) {
	for _, request := range requests {
		text := fmt.Sprint(request.Event)
		if request.Err != nil {
			text += ": " + request.Err.Error()
		}
		lines = append(lines, line{request.From, "test", text})
	}
	return lines
}

func spanLines[E any](spans []During[E]) (lines []line) {
	for _, span := range spans {
		lines = append(lines, line{span.From, "test", fmt.Sprint(span.Event)}, line{span.To, "test", fmt.Sprint("end of: ", span.Event)})
	}
	return lines
}

func (h *History) deviceLines() (lines []line) {
	for i, device := range h.Devices {
		source := fmt.Sprint("device", i)
		watchdogs := device.Watchdogs
		if h.Process != nil {
			watchdogs = []int{equipment.Watchdog}
		}
		for _, entry := range device.Record {
			if !slices.Contains(watchdogs, entry.Point) {
				lines = append(lines, line{entry.At, source, entry.String()})
			}
		}
		for _, point := range watchdogs {
			lines = append(lines, watchdogLines(source, device.Record, point)...)
		}
	}
	return lines
}

// processLines returns the changes of the equipment.
func (h *History) processLines() (lines []line) {
	if h.Process == nil {
		return nil
	}
	var shown string
	for _, sample := range h.Process.Trace {
		if text := sample.String(); text != shown {
			shown = text
			lines = append(lines, line{sample.At, "process", fmt.Sprintf("%s, meter %.0f", text, sample.Meter)})
		}
	}
	return lines
}

// watchdogLines returns the beginning and end of each time in which a watchdog is fed.
func watchdogLines(source string, record []devices.Entry, point int) (lines []line) {
	const gap = 2 * time.Second
	fed := slices.DeleteFunc(slices.Clone(record), func(e devices.Entry) bool { return e.Point != point })
	for i, entry := range fed {
		if i == 0 || entry.At.Sub(fed[i-1].At) > gap {
			lines = append(lines, line{entry.At, source, "the watchdog is fed"})
		}
		if i == len(fed)-1 || fed[i+1].At.Sub(entry.At) > gap {
			lines = append(lines, line{entry.At, source, "the watchdog gets its last value"})
		}
	}
	return lines
}

// journalLines returns the records about the equipment, at the times that they name.
func (h *History) journalLines() (lines []line) {
	others := []v1alpha1.RecordType{v1alpha1.RecordCommand, v1alpha1.RecordState, v1alpha1.RecordWrite, v1alpha1.RecordEdit}
	for _, r := range h.Journal {
		text := Describe(r)
		if r.Until != nil {
			text += fmt.Sprintf(" until %.3f", r.Until.Sub(h.From).Seconds())
		}
		at := r.OccurredAt.Time
		if at.Before(h.From) && r.Type == v1alpha1.RecordGap {
			at = h.From
		}
		if !slices.Contains(others, r.Type) {
			lines = append(lines, line{at, "journal", text + ": " + r.Message})
		}
	}
	return lines
}

// Describe returns the fields of a record that identify its event, without its time.
func Describe(r v1alpha1.JournalRecord) string {
	var text strings.Builder
	text.WriteString(fmt.Sprintf("%s %s/%s %s %s", r.Unit, r.Type, r.Action, r.Subject, r.Outcome))
	for _, change := range r.Changes {
		text.WriteString(" " + change.To)
	}
	if r.Count > 0 {
		text.WriteString(fmt.Sprintf(" %d times", r.Count))
	}
	return strings.Join(strings.Fields(text.String()), " ")
}

func (h *History) statusLines() (lines []line) {
	shown := map[string]string{}
	for _, version := range h.Versions {
		name := NameOf(version.Object)
		if status := statusOf(version.Object); status != shown[name] {
			shown[name] = status
			lines = append(lines, line{version.At, "API", name + ": " + status})
		}
	}
	return lines
}

func statusOf(object Object) string {
	switch object := object.(type) {
	case *v1alpha1.IOModule:
		return fmt.Sprint(object.Status.State, " ", object.Status.Reason, overridesOf(object.Status.TimedOverrides))
	case *v1alpha1.Alarm:
		return fmt.Sprint(object.Status.State, " ", object.Status.Summary)
	case *v1alpha1.Unit:
		status := object.Status
		var text strings.Builder
		text.WriteString(string(status.State) + overridesOf(status.TimedOverrides))
		if status.Hold != nil {
			text.WriteString(fmt.Sprintf(" (%s)", status.Hold.Cause()))
		}
		if status.Hold != nil && status.State == v1alpha1.UnitHolding && len(status.Hold.Causes) > 0 {
			text.WriteString(" " + status.Hold.Causes[0].Message)
		}
		if status.Sequence != nil {
			text.WriteString(fmt.Sprintf(", %s %s %d", status.Sequence.Name, status.Sequence.Phase, status.Sequence.Step))
		}
		for _, tripped := range status.Interlocks {
			text.WriteString(", tripped: " + tripped.Name)
		}
		if status.FailedStop.Latched() {
			text.WriteString(", LATCHED")
		}
		if ready := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionRuntimeReady); ready != nil {
			text.WriteString(fmt.Sprintf(", runtime %.8s %s", status.RuntimePodUID, ready.Reason))
		}
		if safe := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionSafeState); safe != nil {
			text.WriteString(fmt.Sprintf(", safe %s, %s: %s", safe.Status, safe.Reason, safe.Message))
		}
		return text.String()
	}
	return ""
}

func overridesOf(overrides []v1alpha1.TimedOverride) (text string) {
	for _, o := range overrides {
		text += fmt.Sprintf(" [%s %s]", o.Type, o.Subject)
	}
	return text
}
