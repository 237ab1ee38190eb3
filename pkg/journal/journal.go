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
	// Store is the database. The caller closes it after Stop.
	Store Store
	// Marks must be in a store that is available whenever the server acknowledges a request.
	Marks Marks
	// NamespaceUID returns the UID of a namespace, or "" if it is not known. It must not block. If a namespace stays unknown for 10 s,
	// only lists of all namespaces show its records.
	NamespaceUID func(name string) types.UID
	// Server names this process in the messages of gaps, for example by its host name.
	Server string
	// Exclusive is true if no other process can use Marks at the same time. The gap of a killed process is then recorded at the next
	// start. Otherwise it takes about 25 s.
	Exclusive bool
	// QueueBytes limits the memory of records that wait for the database. The default is DefaultQueueBytes.
	QueueBytes int
	// Metrics gets the metrics, unless it is nil.
	Metrics prometheus.Registerer
	// Now is time.Now by default.
	Now func() time.Time
}

// Journal is the journal of one process. It queues and stores records, records gaps, applies the retention, and serves readers.
// A gap is a record that marks missing records. A mark shows other processes how far the records of this one are stored: see marks.go.
type Journal struct {
	options Options
	id      string
	queue   *queue
	tail    *tail
	metrics *metrics
	// recorded wakes the writer, appended wakes the reader of the tail, and lost begins a check of the database.
	recorded, appended, lost chan struct{}
	// storing is a lock that admits one call of Store at a time, so that many callers cannot keep the queue from the database.
	storing chan struct{}

	cancel  context.CancelFunc
	running sync.WaitGroup

	// Only Start, the goroutine that renews the mark, and Stop use these fields, one after the other.
	started time.Time
	renewal int64
	others  map[string]observation
	// written is the last stored mark. lastRecords is when a renewal last found new records in the database.
	written     Mark
	lastRecords time.Time

	mu        sync.Mutex
	knownHead int64
	began     time.Time
	health    Health
}

var _ Recorder = (*Journal)(nil)

// New returns a Journal that queues records until Start is called.
func New(options Options) *Journal {
	if options.Now == nil {
		options.Now = time.Now
	}
	j := &Journal{
		options:  options,
		id:       string(uuid.NewUUID()),
		queue:    newQueue(cmp.Or(options.QueueBytes, DefaultQueueBytes), options.NamespaceUID),
		tail:     newTail(),
		recorded: make(chan struct{}, 1),
		appended: make(chan struct{}, 1),
		storing:  make(chan struct{}, 1),
		lost:     make(chan struct{}, 1),
		started:  options.Now(),
		began:    options.Now(),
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

// Record implements Recorder. If a record has a UID, its namespace stores only the first record with that UID.
func (j *Journal) Record(records ...*v1alpha1.JournalRecord) {
	usage := j.Health().Usage
	var user string
	for _, record := range records {
		if record != nil {
			// Charge a record without an actor to the user of the preceding record, because that user's change has caused it.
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
	// Usage is zero until the database has answered.
	Usage
}

// Health returns at once. The Journal checks the database every 5 s, also without new records.
func (j *Journal) Health() Health {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.health
}

func (j *Journal) reportHealth(ctx context.Context, usage Usage, err error) {
	if err != nil {
		j.metrics.failures.Inc()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	previous := j.health
	health := Health{Err: err, Unreadable: previous.Unreadable, Usage: usage}
	// The usage is empty if the database did not answer, so keep the last known one.
	if usage.LimitBytes == 0 {
		health.Usage = previous.Usage
	}
	// Check the whole database after each new loss. Without a loss, LostAt is 1970 or the zero time.
	lostAt := health.LostAt.UnixMicro()
	if lostAt > 0 && lostAt > previous.LostAt.UnixMicro() {
		wakeup.Send(j.lost)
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

// wait waits for a time or for a signal, which may be nil. It reports whether ctx is still active.
func wait(ctx context.Context, duration time.Duration, signal <-chan struct{}) bool {
	select {
	case <-ctx.Done():
	case <-signal:
	case <-time.After(duration):
	}
	return ctx.Err() == nil
}
