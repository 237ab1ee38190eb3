package frontend

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/digits"
)

// RecordTimeFormat is the format of local times. It includes the date, because a night shift spans two days.
const RecordTimeFormat = time.DateTime

// dash comes before a message, which can have a colon of its own.
const dash = " – "

// DescribeRecord returns one line for a record of the journal, without its time, Unit and user, and without control characters. The line
// has this form, in which empty parts are left out:
//
//	EVENT 3 times until TIME with override: RESULT – MESSAGE. Reason: REASON
//
// TIME is in the given zone. docs/reference/journal.md lists the types of records and their actions.
func DescribeRecord(record *physical.JournalRecord, zone *time.Location) string {
	event, result, message := describeEvent(record)
	finishedStep := record.Type == physical.RecordStep && record.Until != nil
	if finishedStep && record.Count <= 1 {
		// For a finished step of a sequence, show the duration instead of the end.
		took := record.Until.Sub(record.OccurredAt.Time).Round(100 * time.Millisecond)
		return Clean(join(dash, event+" took "+took.String(), message))
	}
	text := event + describeCount(record)
	if record.Until != nil {
		text += " until " + record.Until.In(zone).Format(RecordTimeFormat)
	}
	if record.Override {
		text += " with override"
	}
	text = join(dash, join(": ", text, result), message)
	if record.Reason != "" {
		text = strings.TrimSuffix(text, ".") + ". Reason: " + record.Reason
	}
	return Clean(text)
}

// describeCount returns how many events a record stands for, or "" for a single one.
func describeCount(record *physical.JournalRecord) string {
	switch {
	case record.Count <= 1:
		return ""
	case record.Type == physical.RecordWrite:
		// The record combines several writes, and lacks the values in between. "3 times" would suggest that they were all equal.
		return fmt.Sprintf(" in %d writes", record.Count)
	default:
		return fmt.Sprintf(" %d times", record.Count)
	}
}

// describeEvent returns the parts EVENT, RESULT and MESSAGE of the line of DescribeRecord.
func describeEvent(record *physical.JournalRecord) (event, result, message string) {
	verb := strings.ToLower(record.Action)
	// Mention the outcome in the event only if it is not the normal one, Done.
	outcome := ""
	if record.Outcome != string(physical.CommandDone) {
		outcome = parentheses(strings.ToLower(record.Outcome))
	}
	switch {
	case record.Type == physical.RecordAlarm:
		return describeAlarm(record), RecordChanges(record), ""
	case record.Type == physical.RecordInterlock && record.Outcome == "BadQuality":
		return "A missing value tripped " + record.Subject, "", record.Message
	case record.Type == physical.RecordInterlock:
		return join(" ", record.Subject, verb, outcome), "", record.Message
	case record.Type == physical.RecordStep:
		return join(" ", "Step of the", record.Action, "sequence", outcome), "", record.Message
	case record.Action == physical.ActionSafeValues && outcome != "":
		return "Safe values refused by " + record.Subject, RecordChanges(record), record.Message
	case record.Type == physical.RecordStop && record.Action == physical.ActionEnded:
		return record.Subject + " has taken its pending stop", "", ""
	case record.Type == physical.RecordStop && record.Action != physical.ActionCommand:
		return "Safe values written", RecordChanges(record), ""
	case record.Type == physical.RecordStop:
		return "Stop command " + cmp.Or(outcome, "sent"), "", cmp.Or(record.Message, RecordChanges(record))
	case record.Type == physical.RecordHold:
		event, message = describeHold(record)
		return event, "", message
	case record.Action == physical.ActionResult:
		return join(" ", "Result is", record.Outcome, parentheses(RecordChanges(record))), "", record.Message
	default:
		return describeServerEvent(record), record.Outcome, record.Message
	}
}

// describeServerEvent returns the event of a record that the server has made, such as a command, an edit or a change of state.
func describeServerEvent(record *physical.JournalRecord) string {
	aboutMachine := record.Object != nil && record.Object.Kind == "TalosMachine"
	if aboutMachine && record.Subject != "" {
		// A TalosMachine is named by its UUID. Show its readable name instead, which is the first word of the subject.
		record = record.DeepCopy()
		record.Object.Name, record.Subject, _ = strings.Cut(record.Subject, " ")
	}
	verb := strings.ToLower(record.Action)
	changes := ""
	if !ListsValues(record) {
		changes = RecordChanges(record)
	}
	switch record.Type {
	case physical.RecordCommand:
		return join(" ", record.Action, strings.ToLower(record.Subject), parentheses(changes))
	case physical.RecordState, physical.RecordDevice:
		if record.Subject != "" {
			return "The runtime sees IOModule " + record.Subject + " as " + record.Action
		}
		return join(" ", describeObject(record), describeTransition(record))
	case physical.RecordRun:
		return describeRun(record, changes)
	case physical.RecordWrite:
		return describeWrite(record)
	case physical.RecordEdit:
		return join(": ", join(" ", cmp.Or(describeObject(record), "Unit"), verb), changes)
	case physical.RecordOverride:
		return describeOverride(record)
	case physical.RecordExport:
		return "Read the journal"
	case physical.RecordGap:
		return join(" ", "RECORDS MAY BE MISSING", parentheses(describeObject(record)))
	default:
		if record.Type == physical.RecordMachine && changesOnlyState(record) {
			return join(": ", describeObject(record), join(" ", record.Subject, describeTransition(record)))
		}
		action := cmp.Or(join(" ", record.Subject, record.Action), string(record.Type))
		return join(": ", describeObject(record), join(" ", action, parentheses(changes)))
	}
}

// changesOnlyState reports whether the only change of a record leads to the phase or step that its action already names.
func changesOnlyState(record *physical.JournalRecord) bool {
	return len(record.Changes) == 1 && cmp.Or(record.Changes[0].To, physical.ActionEnded) == record.Action
}

// ListsValues reports whether a record has all values of an object or a run. They are too many for its sentence.
func ListsValues(record *physical.JournalRecord) bool {
	return record.Action == physical.ActionCreated || record.Action == physical.ActionRules
}

// AlarmRaised reports whether a record is the beginning of an alarm that is not suppressed.
func AlarmRaised(record *physical.JournalRecord) bool {
	began := record.Type == physical.RecordAlarm && record.Action == physical.ActionBegan
	return began && record.Outcome != physical.ActionSuppressed
}

// alarmSource returns the source of the alarm that a record is about. It leaves out the Unit.
func alarmSource(record *physical.JournalRecord) string {
	return join(" ", describeObject(record), record.Subject)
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

// describeObject returns kind and name of a record's object, or "" if the object is the record's Unit.
func describeObject(record *physical.JournalRecord) string {
	if record.Object == nil {
		return ""
	}
	if record.Object.Kind == "Unit" && record.Object.Name == record.Unit {
		return ""
	}
	return record.Object.Kind + " " + record.Object.Name
}

// describeTransition returns the previous and the new state.
func describeTransition(record *physical.JournalRecord) string {
	if len(record.Changes) == 0 {
		return record.Action
	}
	return join(" → ", record.Changes[0].From, record.Action)
}

// describeWrite rounds the previous value, which a device has reported. The new value stays as the user has entered it.
func describeWrite(record *physical.JournalRecord) string {
	record = record.DeepCopy()
	for i, change := range record.Changes {
		record.Changes[i].From = digits.Shorten(change.From)
	}
	return "Write " + cmp.Or(RecordChanges(record), record.Subject)
}

func describeRun(record *physical.JournalRecord, changes string) string {
	switch {
	case record.Action == physical.ActionRules:
		return "Recorded the rules of the run"
	case record.Action == physical.ActionParameters && record.Subject == physical.ReasonManual:
		return join(" ", "MANUAL run", parentheses(changes))
	case record.Action == physical.ActionParameters:
		return join(": ", "Parameters", changes)
	case record.Action == physical.ActionBegan:
		// Subject is the batch. If it is empty, join leaves out " for batch " too.
		return join(" for batch ", "Run "+record.RunID+" began", record.Subject)
	default:
		return join(" ", "Run", record.RunID, strings.ToLower(record.Action), parentheses(record.Subject))
	}
}

func describeHold(record *physical.JournalRecord) (event, message string) {
	held := "Held"
	switch record.Action {
	case physical.ReasonStopFailed:
		return "STOP FAILED, needs CLEAR", record.Message
	case physical.ActionEnded:
		return join(" ", "Failed stop ended", parentheses(record.Subject)), record.Message
	case physical.ActionCauseAdded:
		held = "Also held"
	}
	// Write "Held by MESSAGE" for an interlock, because its message already begins with its name.
	if record.Message == "" || strings.HasPrefix(record.Subject, string(physical.HoldCauseInterlock)) {
		return held + " by " + cmp.Or(record.Message, record.Subject), ""
	}
	return held, record.Message
}

// describeAlarm quotes the summary, because it can be any text of a user.
func describeAlarm(record *physical.JournalRecord) string {
	alarm := "Alarm"
	if record.Outcome == physical.ActionSuppressed {
		alarm = "Suppressed alarm"
	}
	verb := strings.ToLower(record.Action)
	switch record.Action {
	case physical.ActionEnded:
		verb = "returned to normal"
	case physical.ActionActive:
		verb = "was already active"
	}
	text := fmt.Sprintf(`%s "%s" %s`, alarm, cmp.Or(record.Message, alarmSource(record)), verb)
	if record.Action == physical.ActionBegan {
		return join(" ", text, parentheses(string(record.Priority)))
	}
	return text
}

// describeOverride describes a record with a subject such as "Bypass overfill". It splits only at the first space, because the rest can be
// a user name with spaces.
func describeOverride(record *physical.JournalRecord) string {
	kind, subject, _ := strings.Cut(record.Subject, " ")
	module := ""
	if describeObject(record) != "" {
		module = record.Object.Name
	}
	return OverrideEffect(module, physical.OverrideType(kind), subject, record.Action == physical.ActionEnded)
}

func parentheses(text string) string {
	if text == "" {
		return ""
	}
	return "(" + text + ")"
}
