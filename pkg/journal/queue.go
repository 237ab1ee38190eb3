package journal

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

const (
	// A batch is the records of one transaction, and ends at one of these limits. The size limit of SQLite's write-ahead log assumes that
	// batches are no larger.
	batchRecords = 128
	batchBytes   = 256 << 10
	// recordOverhead is about the memory that a record needs besides its strings.
	recordOverhead = 700
	// namespaceWait is how long a record waits until its namespace is known. A new namespace reaches caches with a delay.
	namespaceWait = 10 * time.Second
)

// queue keeps records in memory until the database has stored them, so that no request waits for a slow or failed database.
//
//	add ─▶ waiting ──────────────────▶ batch ─▶ confirm
//	          │ the queue is full        ▲
//	          └─▶ losses ─▶ gaps ────────┘
//
// A full queue drops the newest records of the largest sender in the largest namespace, so that a flood hurts its own source first.
type queue struct {
	limitBytes   int
	namespaceUID func(name string) types.UID

	mu sync.Mutex
	// waiting has the records in the order of their arrival, and bytes is their memory.
	waiting []*waitingEntry
	bytes   int
	// accounts tracks each sender's share of the queue, and its budget of database space (budget.go). A sender with waiting records always
	// has an account.
	accounts map[sender]*account
	// losses sums up the dropped records of each namespace, until the method next turns each sum into a gap.
	losses map[owner]*loss
	// gaps are stored before the waiting records. Losses and gaps are small, so limitBytes does not apply to them.
	gaps []Entry
	// batch has the records that are being stored. After a failed write, the same batch is tried again.
	batch  []Entry
	closed bool
}

type waitingEntry struct {
	Entry
	sender sender
	bytes  int
	// series is set only if this record collects similar records that follow, by raising its Count (repeats.go).
	series series
	// added is when the record was queued. A collecting record stays in the queue until due. For all other records, due is zero.
	added, due time.Time
}

// owner identifies a namespace. The UID distinguishes a namespace from a deleted one with the same name.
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
	return &queue{limitBytes: limitBytes, namespaceUID: namespaceUID, accounts: map[sender]*account{}, losses: map[owner]*loss{}}
}

// add adds a record that a user or the server has caused, and returns how many records it had to drop.
func (q *queue) add(record *v1alpha1.JournalRecord, user string, usage Usage) (dropped int) {
	entry := &waitingEntry{Entry: Entry{JournalRecord: record}, bytes: record.Size() + recordOverhead, added: time.Now()}
	entry.sender = sender{record.Namespace, user}
	q.fillNamespaceUID(&entry.Entry)

	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return 1
	}
	a := q.accountOf(entry.sender)
	key := a.seriesOf(entry)
	// If a queued record already counts the repeats of this one, add to its count. Do so even if the sender's budget has capacity again,
	// because a separate record would be stored before the earlier repeats.
	if open := a.counting[key]; open != nil {
		countInto(open.JournalRecord, record)
		return 0
	}
	// Records of failed requests, and records beyond the sender's budget, get a rate limit: frequent repeats are merged. All other records
	// are stored one by one, and use up budget.
	if failed(record) || a.overdrawn() > 0 {
		a.limitRate(entry, key)
	} else {
		a.charge(entry.bytes, usage.spaceOf(record.Namespace))
	}
	q.waiting = append(q.waiting, entry)
	q.bytes += entry.bytes
	a.queuedBytes += entry.bytes
	for q.bytes > q.limitBytes {
		q.dropNewest(q.largestSender())
		dropped++
	}
	return dropped
}

// accountOf returns the account of a sender, which may be new. The caller holds the lock.
func (q *queue) accountOf(from sender) *account {
	if q.accounts[from] == nil {
		q.accounts[from] = &account{bucketFullAt: map[series]time.Time{}, counting: map[series]*waitingEntry{}}
	}
	return q.accounts[from]
}

// fillNamespaceUID sets the UID of an entry's namespace, if it is known by now.
func (q *queue) fillNamespaceUID(entry *Entry) {
	if entry.lacksNamespaceUID() {
		entry.NamespaceUID = q.namespaceUID(entry.Namespace)
	}
}

func (e Entry) lacksNamespaceUID() bool {
	return e.Namespace != "" && e.NamespaceUID == ""
}

// release updates the accounting for an entry that leaves q.waiting. The entry then collects no further repeats.
func (q *queue) release(entry *waitingEntry) {
	a := q.accounts[entry.sender]
	q.bytes -= entry.bytes
	a.queuedBytes -= entry.bytes
	delete(a.counting, entry.series)
}

// largestSender returns the sender with the most queued bytes in the namespace with the most queued bytes.
func (q *queue) largestSender() sender {
	namespaces := map[string]int{}
	for s, a := range q.accounts {
		namespaces[s.namespace] += a.queuedBytes
	}
	return slices.MaxFunc(slices.Collect(maps.Keys(q.accounts)), func(a, b sender) int {
		return cmp.Or(namespaces[a.namespace]-namespaces[b.namespace], q.accounts[a].queuedBytes-q.accounts[b].queuedBytes)
	})
}

func (q *queue) dropNewest(from sender) {
	for i, entry := range slices.Backward(q.waiting) {
		if entry.sender == from {
			q.waiting = slices.Delete(q.waiting, i, i+1)
			q.release(entry)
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
	sum.count += int(max(entry.Count, 1))
}

// addGap queues a gap that concerns all namespaces, unless q.gaps already has a gap with the same UID.
func (q *queue) addGap(gap *v1alpha1.JournalRecord) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !slices.ContainsFunc(q.gaps, func(other Entry) bool { return other.UID == gap.UID }) {
		q.gaps = append(q.gaps, Entry{JournalRecord: gap})
	}
}

// next returns the batch to store. It returns the same batch until confirm is called. With takeAll, it also takes the records that still
// wait for repeats or for the UID of their namespace.
func (q *queue) next(takeAll bool) []Entry {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.batch) > 0 {
		return q.batch
	}
	q.turnLossesIntoGaps()
	count := min(len(q.gaps), batchRecords)
	q.batch = slices.Clone(q.gaps[:count])
	q.gaps = slices.Delete(q.gaps, 0, count)
	q.moveWaitingToBatch(takeAll)
	q.forgetBalanced()
	return q.batch
}

// turnLossesIntoGaps queues one gap for each namespace that has lost records. The caller holds the lock.
func (q *queue) turnLossesIntoGaps() {
	for key, sum := range q.losses {
		message := fmt.Sprintf("The database did not take records in time. Records dropped: %d.", sum.count)
		gap := Entry{JournalRecord: NewGap(v1alpha1.ActionDropped, sum.from, sum.until, message), NamespaceUID: key.uid}
		gap.Namespace = key.namespace
		q.fillNamespaceUID(&gap)
		q.gaps = append(q.gaps, gap)
	}
	clear(q.losses)
}

// moveWaitingToBatch fills the rest of the batch with the waiting records that are ready to be stored. The caller holds the lock.
func (q *queue) moveWaitingToBatch(takeAll bool) {
	bytes := 0
	// unknown has the namespaces in which a record still waits for the namespace's UID. The later records of such a namespace wait too, so
	// that they keep their order.
	unknown := map[string]bool{}
	// Move records from waiting into the batch. The function returns true for each record that it has moved.
	q.waiting = slices.DeleteFunc(q.waiting, func(entry *waitingEntry) bool {
		batchFull := len(q.batch) == batchRecords || bytes >= batchBytes
		if batchFull || unknown[entry.Namespace] {
			return false
		}
		if !takeAll && time.Now().Before(entry.due) {
			return false
		}
		canWait := !takeAll && time.Since(entry.added) < namespaceWait
		q.fillNamespaceUID(&entry.Entry)
		if entry.lacksNamespaceUID() && canWait {
			unknown[entry.Namespace] = true
			return false
		}
		q.batch = append(q.batch, entry.Entry)
		bytes += entry.bytes
		q.release(entry)
		return true
	})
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
	// Record the loss, unless the rejected record is itself a gap. The database would reject the new gap too, endlessly.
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
