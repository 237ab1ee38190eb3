package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// DefaultQueueBytes is enough for about 3 minutes of 100 records a second.
const DefaultQueueBytes = 16 << 20

// Options are the dependencies and settings of a Journal.
type Options struct {
	// Store is the database. The caller closes the database after Stop.
	Store Store
	// Marks keeps the marks, which reveal a crashed process (see Journal). Marks must be available whenever the server acknowledges a
	// request, also while the database is down.
	Marks Marks
	// NamespaceUID returns the UID of a namespace, or "" if it is not known. It must not block. If a namespace stays unknown for 10 s,
	// only lists of all namespaces show its records.
	NamespaceUID func(name string) types.UID
	// Server names this process in the messages of gaps, for example by its host name.
	Server string
	// Exclusive is true if no other process can use Marks at the same time. Any other mark then belongs to an ended process, so a crash is
	// detected at the next start. Without Exclusive, a crash is detected when a mark has not been renewed for about 25 s.
	Exclusive bool
	// QueueBytes limits the memory of records that wait for the database. The default is DefaultQueueBytes.
	QueueBytes int
	// Metrics gets the metrics, unless it is nil.
	Metrics prometheus.Registerer
	// Now is time.Now by default.
	Now func() time.Time
}

// Journal keeps the history of a plant, such as commands, alarms and edits, in a database. Each API server process has one Journal.
// Requests must not wait for the database, so Record only puts records into a queue in memory, and a goroutine stores them later.
//
// Records can therefore be lost, for example in a crash. The Journal makes each loss visible with three things:
//
//	gap    a record of a period in which other records may be missing
//	mark   a note outside the database, which shows until when the records of a process are stored (marks.go)
//	head   the highest record number in the database; if the head falls, the database has lost records
//
// Start writes the mark of this process, a goroutine renews the mark regularly, and Stop writes a final mark. If the process crashes
// instead, another process finds the abandoned mark and records a gap.
type Journal struct {
	options Options
	// id identifies the mark of this process.
	id string
	// queue has the records that are not stored yet.
	queue *queue
	// tail caches the newest stored records for clients that watch the journal.
	tail    *tail
	metrics *metrics
	// Each of these channels wakes one goroutine:
	//	recorded    a record was queued; wakes keepWriting, which stores the record
	//	appended    a batch was stored; wakes keepTail, which updates the cache
	//	lossFound   the database has lost records; wakes keepVerifying, which checks the whole database
	recorded, appended, lossFound chan struct{}
	// storing is a lock for the method Store, which bypasses the queue. Only one such call runs at a time, so that the database has time
	// left for the queued records.
	storing chan struct{}

	cancel  context.CancelFunc
	running sync.WaitGroup

	// The fields of this group are for writing marks. They need no lock, because Start, keepMark and Stop use them one after the other.
	//
	// processStart is when this Journal was created. A crash of this process cannot lose events from before that time.
	processStart time.Time
	// markWrites counts the attempts to write the mark. The rising count shows other processes that this process is alive.
	markWrites int64
	// otherMarks tracks, by ID, for how many readings the mark of each other process has stayed unchanged.
	otherMarks map[string]observation
	// storedMark is the mark that this process has written last. It is empty if that write has failed.
	storedMark Mark
	// headRoseAt is when a renewal of the mark last noticed new records. An idle, exclusive process renews its mark less often.
	headRoseAt time.Time

	// mu guards the fields below.
	mu sync.Mutex
	// knownHead is the highest record number that this process has seen, in the database or in the mark of another process.
	knownHead int64
	// historyStart is when the very first process started this journal. Processes pass the time on in their marks. If the whole database is
	// lost, the gap begins at historyStart.
	historyStart time.Time
	health       Health
}

var _ Recorder = (*Journal)(nil)

// New returns a Journal that queues records until Start is called.
func New(options Options) *Journal {
	if options.Now == nil {
		options.Now = time.Now
	}
	j := &Journal{
		options:      options,
		id:           string(uuid.NewUUID()),
		queue:        newQueue(cmp.Or(options.QueueBytes, DefaultQueueBytes), options.NamespaceUID),
		tail:         newTail(),
		recorded:     make(chan struct{}, 1),
		appended:     make(chan struct{}, 1),
		storing:      make(chan struct{}, 1),
		lossFound:    make(chan struct{}, 1),
		processStart: options.Now(),
		historyStart: options.Now(),
	}
	j.metrics = newMetrics(j)
	return j
}

// Start writes the mark of this process, and starts the goroutines that Stop ends. Call it before the server acknowledges a request.
// It does not wait for the database, and fails only if it cannot read the marks. The end of ctx does not stop the Journal.
func (j *Journal) Start(ctx context.Context) error {
	if err := j.renewMark(ctx); err != nil {
		return fmt.Errorf("start the journal: %w", err)
	}
	ctx, j.cancel = context.WithCancel(context.WithoutCancel(ctx))
	j.running.Go(func() { j.keepWriting(ctx) })
	j.running.Go(func() { j.keepMark(ctx) })
	j.running.Go(func() { j.keepTail(ctx) })
	j.running.Go(func() { j.keepVerifying(ctx) })
	return nil
}

// Stop stores the queued records, for up to 5 s. If some remain, the next process records a gap. Call it once, after the last Record
// and while Marks still works. Call it also if Start has failed.
func (j *Journal) Stop() error {
	if j.cancel != nil {
		j.cancel()
	}
	j.running.Wait()
	flushErr := j.flush()
	j.queue.close()

	state := MarkStopped
	if j.queue.length() > 0 {
		state = MarkIncomplete
	}
	ctx, cancel := context.WithTimeout(context.Background(), markTimeout)
	defer cancel()
	if err := errors.Join(flushErr, j.putMark(ctx, state)); err != nil {
		return fmt.Errorf("the journal will have a gap: %w", err)
	}
	return nil
}

// Record implements Recorder. A record with a UID is safe to repeat, because a namespace stores each UID only once.
//
// Each record counts against a user's budget of database space, so that one user cannot push out the history (budget.go).
func (j *Journal) Record(records ...*v1alpha1.JournalRecord) {
	usage := j.Health().Usage
	var user string
	for _, record := range records {
		if record != nil {
			// The records of one call describe one change: for example, a user's START, followed by the Unit's new state, which has no
			// actor. So a record without an actor counts against the budget of the preceding record's user.
			user = cmp.Or(record.Actor, user)
			j.metrics.dropped.Add(float64(j.queue.add(sanitize(record, j.options.Now()), user, usage)))
		}
	}
	wakeup.Send(j.recorded)
}

// Health is the state of the journal as one process sees it.
type Health struct {
	// FailingSince is zero if the last write has succeeded. Otherwise Err is the error of that write.
	FailingSince time.Time
	Err          error
	// Unreadable is true if writes succeed, but checks of the whole database keep failing.
	Unreadable bool
	// Usage is zero until the database has responded.
	Usage
}

// Health returns at once. The Journal checks the database every 5 s, also without new records.
func (j *Journal) Health() Health {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.health
}

// reportHealth updates Health after a round of writes, and logs the beginning and the end of an outage of the database.
func (j *Journal) reportHealth(ctx context.Context, usage Usage, err error) {
	if err != nil {
		j.metrics.failures.Inc()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	previous := j.health
	health := Health{Err: err, Unreadable: previous.Unreadable, Usage: usage}
	// The usage is empty if the database did not respond, so keep the last known one.
	if usage.LimitBytes == 0 {
		health.Usage = previous.Usage
	}
	// LostAt is when the database last noticed that it had lost records. Check the whole database after each new loss. If there was no
	// loss, LostAt is 1970 or the zero time, so lostAt is not positive.
	lostAt := health.LostAt.UnixMicro()
	if lostAt > 0 && lostAt > previous.LostAt.UnixMicro() {
		wakeup.Send(j.lossFound)
	}
	switch {
	case err != nil && previous.Err == nil:
		health.FailingSince = j.options.Now()
		klog.FromContext(ctx).Error(err, "The journal cannot write to its database. Records wait in memory")
	case err != nil:
		health.FailingSince = previous.FailingSince
	case previous.Err != nil:
		klog.FromContext(ctx).Info("The journal writes to its database again")
	}
	j.health = health
}

// noteHead remembers the highest record number seen. A database that later has a lower one has lost records.
func (j *Journal) noteHead(head int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.knownHead = max(j.knownHead, head)
}
