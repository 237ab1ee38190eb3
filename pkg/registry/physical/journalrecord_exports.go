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
	// exportPeriod is the time for which one record covers all readings of a user in a namespace. So consoles and followers do not fill
	// the journal.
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

// record records the reading of a request, unless a recent record covers it. Further pages count too, because users can make up tokens.
func (e *exports) record(ctx context.Context) {
	key := journalReader{namespace: request.NamespaceValue(ctx), user: object.UserName(ctx)}
	// Users can make up names of namespaces. Such a list shows no records of a namespace, and must not fill the journal.
	invented := key.namespace != "" && !e.journal.HasNamespace(key.namespace)
	if invented || !e.beginPeriod(key) {
		return
	}
	record := &physical.JournalRecord{Type: physical.RecordExport, Action: physical.ActionRead, Actor: key.user}
	record.Namespace = key.namespace
	if key.namespace == "" {
		record.Message = "all namespaces"
	}
	e.journal.Record(record)
}

// beginPeriod reports whether a reader needs a new record.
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
