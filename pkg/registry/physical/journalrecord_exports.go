package physical

import (
	"context"
	"maps"
	"sync"
	"time"

	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

const (
	// exportPeriod is the time in which all reads of one user in one namespace share one record. Otherwise clients that poll or watch
	// would fill the journal.
	exportPeriod = time.Hour
)

// exports records who reads the journal.
type exports struct {
	journal Journal
	clock   clock.PassiveClock

	mu sync.Mutex
	// covered has the end of the time that the last record of each reader covers.
	covered map[journalReader]time.Time
}

type journalReader struct{ user, namespace string }

func newExports(source Journal, clock clock.PassiveClock) *exports {
	return &exports{journal: source, clock: clock, covered: map[journalReader]time.Time{}}
}

// record writes a journal record that the user has read the journal, at most once in exportPeriod. Call it for later pages of a list too:
// otherwise a user could read without a record by making up a continue token.
func (e *exports) record(ctx context.Context) {
	key := journalReader{namespace: request.NamespaceValue(ctx), user: object.UserName(ctx)}
	// Skip namespaces that do not exist. They have no records to read, and a user could fill the journal by making up names.
	unknownNamespace := key.namespace != "" && !e.journal.HasNamespace(key.namespace)
	if unknownNamespace || !e.beginPeriod(key) {
		return
	}
	record := &physical.JournalRecord{Type: physical.RecordExport, Action: physical.ActionRead, Actor: key.user}
	record.Namespace = key.namespace
	if key.namespace == "" {
		record.Message = "all namespaces"
	}
	e.journal.Record(record)
}

// beginPeriod begins a new exportPeriod for a reader and returns true. It returns false if the last period has not ended yet.
func (e *exports) beginPeriod(key journalReader) bool {
	now := e.clock.Now()
	e.mu.Lock()
	defer e.mu.Unlock()
	if now.Before(e.covered[key]) {
		return false
	}
	maps.DeleteFunc(e.covered, func(_ journalReader, until time.Time) bool { return !now.Before(until) })
	e.covered[key] = now.Add(exportPeriod)
	return true
}
