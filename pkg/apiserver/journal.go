package apiserver

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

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

// journalProblem returns the text of the journal's alarm, or "". It has no details, because they change and name the database.
func journalProblem(health journal.Health, now time.Time) string {
	switch {
	case health.Err != nil && now.Sub(health.FailingSince) >= journalAlarmDelay:
		return "the journal cannot store records: check its database and the server's log"
	case health.NearlyFull():
		return "the journal is nearly full and deletes records early: free its disk, raise --journal-max-bytes, or lower --journal-max-age"
	}
	return ""
}
