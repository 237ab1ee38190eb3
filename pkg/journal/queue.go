package journal

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

const (
	// A batch ends at one of these limits. The bound of SQLite's write-ahead log depends on them.
	batchRecords = 128
	batchBytes   = 256 << 10
	// recordOverhead is about the memory that a record needs besides its texts.
	recordOverhead = 700
	// namespaceWait is how long a record waits until its namespace is known. A new namespace reaches caches with a delay.
	namespaceWait = 10 * time.Second
)

// queue holds the records that are not stored yet. If it is full, it drops the newest records of the namespace that uses most of it.
type queue struct {
	limitBytes   int
	namespaceUID func(name string) types.UID

	mu      sync.Mutex
	waiting []*waitingEntry
	bytes   int
	// usage has the bytes of each namespace that has waiting records.
	usage map[string]int
	// losses and gaps are small, and are never dropped.
	losses map[owner]*loss
	gaps   []Entry
	// batch is repeated until the database confirms it.
	batch  []Entry
	closed bool
}

type waitingEntry struct {
	Entry
	bytes int
	added time.Time
}

type owner struct {
	namespace string
	uid       types.UID
}

// loss sums up the dropped records of a namespace.
type loss struct {
	from, until time.Time
	count       int
}

func newQueue(limitBytes int, namespaceUID func(string) types.UID) *queue {
	return &queue{limitBytes: limitBytes, namespaceUID: namespaceUID, usage: map[string]int{}, losses: map[owner]*loss{}}
}

// add adds a record, and returns how many records it had to drop.
func (q *queue) add(record *v1alpha1.JournalRecord) (dropped int) {
	entry := &waitingEntry{Entry: Entry{JournalRecord: record}, bytes: record.Size() + recordOverhead, added: time.Now()}
	q.resolve(&entry.Entry)

	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return 1
	}
	q.waiting = append(q.waiting, entry)
	q.account(entry.Namespace, entry.bytes)
	for q.bytes > q.limitBytes {
		q.dropNewest(q.largestNamespace())
		dropped++
	}
	return dropped
}

// resolve looks for the UID of an entry's namespace, and reports whether the entry is complete.
func (q *queue) resolve(entry *Entry) bool {
	if entry.Namespace != "" && entry.NamespaceUID == "" {
		entry.NamespaceUID = q.namespaceUID(entry.Namespace)
		return entry.NamespaceUID != ""
	}
	return true
}

func (q *queue) account(namespace string, bytes int) {
	q.bytes += bytes
	q.usage[namespace] += bytes
	if q.usage[namespace] == 0 {
		delete(q.usage, namespace)
	}
}

func (q *queue) largestNamespace() (largest string) {
	most := 0
	for namespace, bytes := range q.usage {
		if bytes > most {
			largest, most = namespace, bytes
		}
	}
	return largest
}

func (q *queue) dropNewest(namespace string) {
	for i, entry := range slices.Backward(q.waiting) {
		if entry.Namespace == namespace {
			q.waiting = slices.Delete(q.waiting, i, i+1)
			q.account(namespace, -entry.bytes)
			q.noteLoss(entry.Entry)
			return
		}
	}
}

func (q *queue) noteLoss(entry Entry) {
	key := owner{entry.Namespace, entry.NamespaceUID}
	sum := q.losses[key]
	if sum == nil {
		sum = &loss{from: entry.OccurredAt.Time}
		q.losses[key] = sum
	}
	sum.from = times.Earlier(sum.from, entry.OccurredAt.Time)
	sum.until = times.Later(sum.until, End(entry.JournalRecord))
	sum.count++
}

// addGap adds a gap without a namespace, unless it already waits.
func (q *queue) addGap(gap *v1alpha1.JournalRecord) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !slices.ContainsFunc(q.gaps, func(other Entry) bool { return other.UID == gap.UID }) {
		q.gaps = append(q.gaps, Entry{JournalRecord: gap})
	}
}

// next returns the batch to store. It returns the same batch until confirm is called. With hurry, no record waits for its namespace.
func (q *queue) next(hurry bool) []Entry {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.batch) > 0 {
		return q.batch
	}
	for key, sum := range q.losses {
		message := fmt.Sprintf("The database did not take records in time. Records dropped: %d.", sum.count)
		gap := Entry{JournalRecord: NewGap(v1alpha1.ActionDropped, sum.from, sum.until, message), NamespaceUID: key.uid}
		gap.Namespace = key.namespace
		q.resolve(&gap)
		q.gaps = append(q.gaps, gap)
	}
	clear(q.losses)
	count := min(len(q.gaps), batchRecords)
	q.batch = slices.Clone(q.gaps[:count])
	q.gaps = slices.Delete(q.gaps, 0, count)

	bytes := 0
	// Later records of a namespace wait with the first one, so that they keep their order.
	unknown := map[string]bool{}
	q.waiting = slices.DeleteFunc(q.waiting, func(entry *waitingEntry) bool {
		if len(q.batch) == batchRecords || bytes >= batchBytes || unknown[entry.Namespace] {
			return false
		}
		if !q.resolve(&entry.Entry) && !hurry && time.Since(entry.added) < namespaceWait {
			unknown[entry.Namespace] = true
			return false
		}
		q.batch = append(q.batch, entry.Entry)
		bytes += entry.bytes
		q.account(entry.Namespace, -entry.bytes)
		return true
	})
	return q.batch
}

// confirm forgets the batch, because it is stored.
func (q *queue) confirm() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.batch = nil
}

// reject drops one record of the batch.
func (q *queue) reject(index int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	// A gap for a rejected gap would be rejected too.
	if entry := q.batch[index]; entry.Type != v1alpha1.RecordGap {
		q.noteLoss(entry)
	}
	q.batch = slices.Delete(q.batch, index, index+1)
}

// length returns the number of records that are not stored yet.
func (q *queue) length() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting) + len(q.losses) + len(q.gaps) + len(q.batch)
}

// oldest returns the earliest time of a record that is not stored yet, if that is before limit. Otherwise it returns limit.
func (q *queue) oldest(limit time.Time) time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, entry := range q.waiting {
		limit = times.Earlier(limit, entry.OccurredAt.Time)
	}
	for _, entry := range slices.Concat(q.gaps, q.batch) {
		limit = times.Earlier(limit, entry.OccurredAt.Time)
	}
	for _, sum := range q.losses {
		limit = times.Earlier(limit, sum.from)
	}
	return limit
}

// close refuses further records.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
}
