package recording

import (
	"fmt"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal/records"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// The server writes a Gap record if it does not know whether the store has applied a write, for example after a timeout.

// serverGap is the length of the gap after an unconfirmed write of the server. It is long, so that one record also covers the server's
// retries and its writes of other objects in the namespace.
const serverGap = 30 * time.Second

// gaps has the last gap for the server's writes in each namespace.
type gaps struct {
	mu   sync.Mutex
	last map[string]span
}

type span struct{ from, until time.Time }

// open returns a new gap that covers the missing span. It returns false if the last gap of the namespace already covers it.
//
// For example, an unconfirmed write at 12:00:00 opens a gap until 12:00:30. Another one at 12:00:10 then needs no record.
func (g *gaps) open(namespace string, missing span) (span, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	last := g.last[namespace]
	exceedsLastGap := missing.from.Before(last.from) || missing.until.After(last.until)
	if !exceedsLastGap {
		return span{}, false
	}
	if g.last == nil {
		g.last = map[string]span{}
	}
	g.last[namespace] = span{missing.from, missing.until.Add(serverGap)}
	return g.last[namespace], true
}

// recordGap writes a gap instead of the missing records of a change. Those records would be false if the change was not stored, and
// duplicates if the client repeats it.
func (s *Stores) recordGap(change records.Change, missing []*physical.JournalRecord, why string) {
	common := records.For(change.Object())
	// The gap reaches from the oldest missing record to the time of the write. A record can describe an event before the write.
	gap := span{change.Time, change.Time}
	var names []string
	for _, r := range missing {
		names = append(names, fmt.Sprintf("%s %s", r.Type, r.Action))
		if r.OccurredAt.Time.Before(gap.from) {
			gap.from = r.OccurredAt.Time
		}
	}
	message := fmt.Sprintf("a change of %s %s is not recorded: %s", common.Object.Kind, common.Object.Name, why)
	if len(names) > 0 {
		message += " (" + shortlist.Join(names, 5) + ")"
	}
	// Clear the Unit and the run, so that the gap appears in the journal of every Unit. It also covers other objects, and one change can
	// affect several Units.
	common.Unit = ""
	common.RunID = ""
	// Each write of a user gets its own gap. The server's writes share one for the time serverGap.
	if byServer := change.Actor == ""; byServer {
		var opened bool
		if gap, opened = s.gaps.open(common.Namespace, gap); !opened {
			return
		}
	}
	s.Journal.Record(records.Complete(common, gap.from, &physical.JournalRecord{
		Type: physical.RecordGap, Action: physical.ActionUnconfirmed, Actor: change.Actor, Message: message,
		Until: &metav1.MicroTime{Time: gap.until},
	})...)
}
