package apiserver

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

// journalAlarmDelay is how long writes to the journal may fail without an alarm. Records wait in memory for longer than that.
const journalAlarmDelay = 30 * time.Second

// NamespaceUID returns the UID of a namespace from the cache, or "".
func (s *Server) NamespaceUID(name string) types.UID {
	namespace, err := s.namespaces.Get(name)
	if err != nil {
		return ""
	}
	return namespace.UID
}

// journalProblems returns the alarms of the journal. They lack the error, because it changes and names the database.
func journalProblems(health journal.Health, now time.Time) []isa18.Problem {
	problem := isa18.Problem{Reason: isa18.ReasonJournalFailed, Priority: v1alpha1.AlarmMedium}
	switch {
	case health.Err != nil && now.Sub(health.FailingSince) >= journalAlarmDelay:
		problem.Summary = "The journal cannot store records"
		problem.Instruction = "Check its database and the server's log."
	case health.NearlyFull():
		problem.Summary = "The journal is nearly full and deletes records early"
		problem.Instruction = "Free its disk, raise --journal-max-bytes, or lower --journal-max-age."
	default:
		return nil
	}
	return []isa18.Problem{problem}
}
