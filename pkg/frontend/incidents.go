package frontend

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// maxIncidents is the number of different holds, commands or alarms that the head of a report lists.
const maxIncidents = 10

// incident is a hold, a command or an alarm of a run, with its repetitions.
type incident struct {
	first *physical.JournalRecord
	count int
}

// summarizeIncidents returns a line for each incident, in the order of the records. If there are too many, it keeps the most urgent.
func summarizeIncidents(records []physical.JournalRecord, zone *time.Location) []string {
	all := groupIncidents(records)
	byUrgency := slices.SortedStableFunc(slices.Values(all), func(a, b *incident) int { return cmp.Compare(a.rank(), b.rank()) })
	listed := byUrgency[:min(len(all), maxIncidents)]
	var lines []string
	for _, one := range all {
		if !slices.Contains(listed, one) {
			continue
		}
		line := one.first.OccurredAt.In(zone).Format(RecordTimeFormat) + " " + describeIncident(one.first)
		if one.count > 1 {
			line += fmt.Sprintf(", %d times", one.count)
		}
		lines = append(lines, line)
	}
	if omitted := len(all) - len(listed); omitted > 0 {
		lines = append(lines, fmt.Sprintf("and %d more: see the records", omitted))
	}
	return lines
}

// groupIncidents counts repetitions, so that a chattering alarm or interlock hides no other one.
func groupIncidents(records []physical.JournalRecord) []*incident {
	var all []*incident
	byKey := map[string]*incident{}
	for _, record := range records {
		key := describeIncident(&record)
		automaticHold := record.Type == physical.RecordHold && record.Actor == ""
		if automaticHold && record.Subject != "" {
			// The message has the measured value, which differs at each trip.
			key = record.Action + " " + record.Subject
		}
		if byKey[key] == nil {
			byKey[key] = &incident{first: &record}
			all = append(all, byKey[key])
		}
		byKey[key].count += max(1, int(record.Count))
	}
	return all
}

// rank is 1 for the most urgent incidents. A failed stop comes before an automatic hold, and that before the HOLD of a user.
func (i *incident) rank() int {
	switch {
	case i.first.Type == physical.RecordAlarm:
		return i.first.Priority.Rank()
	case i.first.Action == physical.ReasonStopFailed, i.first.Override:
		return 1
	case i.first.Actor == "":
		return 2
	default:
		return 3
	}
}

func describeIncident(record *physical.JournalRecord) string {
	if record.Action == physical.ActionActive {
		return join(" ", describeAlarm(record), parentheses(string(record.Priority)))
	}
	if record.Type == physical.RecordAlarm {
		return join(" ", cmp.Or(record.Message, alarmSource(record)), parentheses(string(record.Priority)))
	}
	if record.Type == physical.RecordCommand {
		return describeCommand(record)
	}
	event, message := describeHold(record)
	return join(dash, event, message)
}

// describeCommand returns a text such as "RESTART (size = 80) with override by ada: the drive is locked".
func describeCommand(record *physical.JournalRecord) string {
	command := describeServerEvent(record)
	if record.Override {
		command += " with override"
	}
	return join(": ", join(" by ", command, record.Actor), record.Reason)
}
