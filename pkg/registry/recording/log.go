package recording

import (
	"k8s.io/klog/v2"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

// maxLoggedChanges is the number of changes in a log line.
const maxLoggedChanges = 8

// Logged is a journal.Recorder that also logs each record. So the log still has the records that are lost while the database is down.
// docs/howto/monitor.md describes the lines.
type Logged struct {
	Logger klog.Logger
	// Journal, if set, gets the records.
	Journal journal.Recorder
}

// Record implements journal.Recorder.
func (l Logged) Record(records ...*physical.JournalRecord) {
	for _, r := range records {
		l.Logger.Info("Record", keysOf(r)...)
	}
	if l.Journal != nil {
		l.Journal.Record(records...)
	}
}

// keysOf returns the fields of a record that have a value.
func keysOf(r *physical.JournalRecord) []any {
	keys := []any{"type", r.Type}
	add := func(key, value string) {
		if value != "" {
			keys = append(keys, key, value)
		}
	}
	add("action", r.Action)
	if r.Object != nil {
		keys = append(keys, "kind", r.Object.Kind, "object", klog.KRef(r.Namespace, r.Object.Name))
	}
	if r.Unit != "" {
		keys = append(keys, "unit", klog.KRef(r.Namespace, r.Unit))
	}
	add("subject", r.Subject)
	add("run", r.RunID)
	add("user", r.Actor)
	add("reason", r.Reason)
	if r.Override {
		keys = append(keys, "override", true)
	}
	add("outcome", r.Outcome)
	add("message", r.Message)
	add("id", r.CorrelationID)
	if len(r.Changes) > 0 && r.Action != physical.ActionCreated {
		keys = append(keys, "changes", r.Changes[:min(len(r.Changes), maxLoggedChanges)])
	}
	return keys
}
