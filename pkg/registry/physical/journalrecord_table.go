package physical

import (
	"fmt"
	"strings"
	"time"

	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
)

func journalTable(clock clock.PassiveClock) object.Table[*physical.JournalRecord] {
	type record = *physical.JournalRecord
	return object.Table[record]{Clock: clock, Columns: []object.Column[record]{
		{
			Name:        "Time",
			Wide:        true,
			Description: "When it happened.",
			Cell:        func(r record) any { return r.OccurredAt.UTC().Format(time.RFC3339) },
		},
		{Name: "Type", Description: "Record type.", Cell: func(r record) any { return string(r.Type) }},
		{Name: "Action", Description: "What happened.", Cell: func(r record) any { return r.Action }},
		{Name: "Object", Description: "Affected object.", Cell: objectOf},
		{Name: "Unit", Wide: true, Description: "Affected Unit.", Cell: func(r record) any { return r.Unit }},
		{Name: "User", Description: "User who performed the action.", Cell: func(r record) any { return r.Actor }},
		{Name: "Outcome", Description: "Result of a request.", Cell: func(r record) any { return r.Outcome }},
		{Name: "Count", Wide: true, Description: "Number of repeats.", Cell: func(r record) any { return int64(max(r.Count, 1)) }},
		{Name: "Run", Wide: true, Description: "ID of the Unit's run.", Cell: func(r record) any { return r.RunID }},
	}, Texts: []object.Column[record]{
		{Name: "Subject", Description: "Part of the object.", Cell: func(r record) any { return r.Subject }},
		{Name: "Changes", Wide: true, Description: "The first change, and the number of the others.", Cell: changesOf},
		{Name: "Reason", Wide: true, Description: "Reason that the user gave.", Cell: func(r record) any { return r.Reason }},
		{Name: "Message", Wide: true, Description: "Details.", Cell: func(r record) any { return r.Message }},
	}}
}

func objectOf(record *physical.JournalRecord) any {
	if record.Object == nil {
		return nil
	}
	name := record.Object.Name
	if machinename.IsUUID(name) {
		// The UUID of one machine would widen all rows, so show only its last part.
		name = "…" + name[strings.LastIndex(name, "-")+1:]
	}
	return strings.ToLower(record.Object.Kind) + "/" + name
}

func changesOf(record *physical.JournalRecord) any {
	if len(record.Changes) == 0 {
		return nil
	}
	first := record.Changes[0]
	text := fmt.Sprintf("%s: %q → %q", first.Field, first.From, first.To)
	if others := len(record.Changes) - 1; others > 0 {
		text += fmt.Sprintf(" and %d more", others)
	}
	return text
}
