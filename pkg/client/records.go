package client

import (
	"cmp"
	"strings"
	"time"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// RecordTimeFormat is the format of local times. It has the date, because a night shift has two.
const RecordTimeFormat = time.DateTime

// DescribeRecord returns what a record reports, with its values, result and reason. It leaves out the time, the Unit and the user. The zone
// applies to the field until. The text has no control characters.
func DescribeRecord(record *physical.JournalRecord, zone *time.Location) string {
	text := recordEvent(record)
	if record.Until != nil {
		text += " until " + record.Until.In(zone).Format(RecordTimeFormat)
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
	return Clean(text)
}

// recordEvent returns the beginning of a record's sentence.
func recordEvent(record *physical.JournalRecord) string {
	verb := strings.ToLower(record.Action)
	changes := RecordChanges(record)
	switch record.Type {
	case physical.RecordCommand:
		return join(" ", record.Action, strings.ToLower(record.Subject), parentheses(changes))
	case physical.RecordState, physical.RecordDevice:
		return join(" ", recordObject(record), recordTransition(record))
	case physical.RecordHold:
		return recordHold(record)
	case physical.RecordRun:
		if record.Subject == physical.ReasonManual {
			return join(" ", "MANUAL run", parentheses(changes))
		}
		if record.Action == physical.ActionParameters {
			return join(": ", "Parameters", changes)
		}
		return join(" ", "Run", record.RunID, verb)
	case physical.RecordWrite:
		return "Write " + cmp.Or(changes, record.Subject)
	case physical.RecordEdit:
		return join(": ", join(" ", cmp.Or(recordObject(record), "Unit"), verb), changes)
	case physical.RecordBypass:
		return recordBypass(record)
	case physical.RecordAlarm:
		return join(" ", "Alarm", AlarmSource(record), parentheses(recordPriority(record)), verb)
	case physical.RecordExport:
		return "Read the journal"
	case physical.RecordGap:
		return join(" ", "RECORDS MAY BE MISSING", parentheses(recordObject(record)))
	default:
		action := cmp.Or(join(" ", record.Subject, record.Action), string(record.Type))
		return join(": ", recordObject(record), join(" ", action, parentheses(changes)))
	}
}

// AlarmSource returns the source of the alarm that a record is about. It leaves out the Unit.
func AlarmSource(record *physical.JournalRecord) string {
	return join(" ", recordObject(record), record.Subject)
}

// RecordChanges returns the previous and new values of a record, such as "alarm.high 60 → 99, description = Tank".
func RecordChanges(record *physical.JournalRecord) string {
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

// recordObject returns kind and name of a record's object, or "" if the object is the record's Unit.
func recordObject(record *physical.JournalRecord) string {
	if record.Object == nil || (record.Object.Kind == "Unit" && record.Object.Name == record.Unit) {
		return ""
	}
	return record.Object.Kind + " " + record.Object.Name
}

// recordTransition returns the previous and the new state.
func recordTransition(record *physical.JournalRecord) string {
	if len(record.Changes) == 0 {
		return record.Action
	}
	return join(" → ", record.Changes[0].From, record.Action)
}

func recordHold(record *physical.JournalRecord) string {
	switch record.Action {
	case physical.ActionCauseAdded:
		return "Also held by " + record.Subject
	case physical.ReasonStopFailed:
		return "STOP FAILED, needs CLEAR"
	case physical.ActionEnded:
		return join(" ", "Failed stop ended", parentheses(record.Subject))
	default:
		return "Held by " + record.Subject
	}
}

func recordBypass(record *physical.JournalRecord) string {
	ended := record.Action == physical.ActionEnded
	switch {
	case record.Subject == "" && ended:
		return recordObject(record) + " is in service again"
	case record.Subject == "":
		return recordObject(record) + " is out of service"
	case ended:
		return "Interlock " + record.Subject + " is in effect again"
	default:
		return "Interlock " + record.Subject + " is bypassed"
	}
}

func recordPriority(record *physical.JournalRecord) string {
	if record.Priority == "" {
		return ""
	}
	return "priority " + string(record.Priority)
}

func parentheses(text string) string {
	if text == "" {
		return ""
	}
	return "(" + text + ")"
}
