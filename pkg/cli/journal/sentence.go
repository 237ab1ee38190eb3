// Package journal reads the journal, and shows its records as text.
package journal

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// TimeFormat is the format of local times. It has the date, because a night shift has two.
const TimeFormat = time.DateTime

// Sentence returns what a record reports, with its values, result and reason. It leaves out the time, the Unit and the user. The zone
// applies to the field until. The text has no control characters.
func Sentence(record *v1alpha1.JournalRecord, zone *time.Location) string {
	text := event(record)
	if record.Until != nil {
		text += " until " + record.Until.In(zone).Format(TimeFormat)
	}
	if record.Override {
		text += " with override"
	}
	if record.Outcome != "" {
		text += ": " + record.Outcome
	}
	if record.Message != "" {
		text += ": " + record.Message
	}
	if record.Reason != "" {
		text = strings.TrimSuffix(text, ".") + ". Reason: " + record.Reason
	}
	return terminal.Clean(text)
}

// event returns the beginning of a record's sentence.
func event(record *v1alpha1.JournalRecord) string {
	verb := strings.ToLower(record.Action)
	changes := Changes(record)
	switch record.Type {
	case v1alpha1.RecordCommand:
		return record.Action
	case v1alpha1.RecordState, v1alpha1.RecordDevice:
		return join(" ", object(record), transition(record))
	case v1alpha1.RecordHold:
		if record.Action == v1alpha1.ActionCauseAdded {
			return "Also held by " + record.Subject
		}
		return "Held by " + record.Subject
	case v1alpha1.RecordRun:
		if record.Action == v1alpha1.ActionParameters {
			return join(": ", "Parameters", changes)
		}
		return join(" ", "Run", record.RunID, verb)
	case v1alpha1.RecordWrite:
		return "Write " + cmp.Or(changes, record.Subject)
	case v1alpha1.RecordEdit:
		return join(": ", join(" ", cmp.Or(object(record), "Unit"), verb), changes)
	case v1alpha1.RecordBypass:
		return bypass(record)
	case v1alpha1.RecordAlarm:
		return join(" ", "Alarm", AlarmSource(record), parentheses(priority(record)), verb)
	case v1alpha1.RecordExport:
		return "Read the journal"
	case v1alpha1.RecordGap:
		return join(" ", "RECORDS MAY BE MISSING", parentheses(object(record)))
	default:
		action := cmp.Or(join(" ", record.Subject, record.Action), string(record.Type))
		return join(": ", object(record), join(" ", action, parentheses(changes)))
	}
}

// AlarmSource returns the source of the alarm that a record is about. It leaves out the Unit.
func AlarmSource(record *v1alpha1.JournalRecord) string {
	return join(" ", object(record), record.Subject)
}

// Changes returns the former and new values of a record, such as "alarm.high 60 → 99, description = Tank".
func Changes(record *v1alpha1.JournalRecord) string {
	var texts []string
	for _, change := range record.Changes {
		if change.From == "" {
			texts = append(texts, change.Field+" = "+cmp.Or(change.To, "(none)"))
		} else {
			texts = append(texts, change.Field+" "+change.From+" → "+cmp.Or(change.To, "(none)"))
		}
	}
	return strings.Join(texts, ", ")
}

// object returns kind and name of a record's object, or "" if the object is the record's Unit.
func object(record *v1alpha1.JournalRecord) string {
	if record.Object == nil || (record.Object.Kind == "Unit" && record.Object.Name == record.Unit) {
		return ""
	}
	return record.Object.Kind + " " + record.Object.Name
}

// transition returns the former and the new state.
func transition(record *v1alpha1.JournalRecord) string {
	if len(record.Changes) == 0 {
		return record.Action
	}
	return join(" → ", record.Changes[0].From, record.Action)
}

func bypass(record *v1alpha1.JournalRecord) string {
	ended := record.Action == v1alpha1.ActionEnded
	switch {
	case record.Subject == "" && ended:
		return object(record) + " is in service again"
	case record.Subject == "":
		return object(record) + " is out of service"
	case ended:
		return "Interlock " + record.Subject + " is in effect again"
	default:
		return "Interlock " + record.Subject + " is bypassed"
	}
}

func priority(record *v1alpha1.JournalRecord) string {
	if record.Priority == "" {
		return ""
	}
	return "priority " + string(record.Priority)
}

// Tone returns how urgent a record is.
func Tone(record *v1alpha1.JournalRecord) terminal.Tone {
	alarmBegan := record.Type == v1alpha1.RecordAlarm && record.Action == v1alpha1.ActionBegan
	failed := record.Outcome != "" && record.Outcome != string(v1alpha1.CommandDone)
	switch {
	case record.Type == v1alpha1.RecordGap, record.Type == v1alpha1.RecordHold, alarmBegan && record.Priority == v1alpha1.AlarmHigh:
		return terminal.Alarm
	case alarmBegan, failed, record.Override, record.Type == v1alpha1.RecordBypass && record.Action == v1alpha1.ActionBegan:
		return terminal.Warning
	default:
		return terminal.Plain
	}
}

// join joins the texts that are not empty.
func join(separator string, texts ...string) string {
	return strings.Join(slices.DeleteFunc(texts, func(text string) bool { return text == "" }), separator)
}

func parentheses(text string) string {
	if text == "" {
		return ""
	}
	return "(" + text + ")"
}
