package journal

import (
	"cmp"
	"context"
	"errors"
	"time"

	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/util/panics"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	writeTimeout = 10 * time.Second
	flushTimeout = 5 * time.Second
	// gatherDelay is how long a new record waits, so that further records can share its transaction. The delay also helps when a device
	// fails: the server's urgent write that puts the Unit on hold does not compete for the disk with the record of the fault.
	gatherDelay = 50 * time.Millisecond
	// writePause is a pause between transactions, in which other writers can use the disk and the lock of the database.
	writePause    = 20 * time.Millisecond
	retryDelay    = 500 * time.Millisecond
	checkInterval = 5 * time.Second
	// trimByAgeDelay is how long after its start a process deletes no records because of their age. Just after a boot, the clock may be
	// years ahead, and all records would look too old.
	trimByAgeDelay = time.Hour
	// The pause after a check of the whole database is verifyFactor times as long as the check, and at least verifyInterval.
	verifyFactor   = 200
	verifyInterval = 30 * time.Second
	verifyTimeout  = 20 * time.Minute
)

// Arguments of appendNext: whether it also takes records that still wait for repeats or for their namespace.
const (
	onlyDueRecords = false
	allRecords     = true
)

// keepWriting moves records from the queue in memory to the database, until ctx ends. Each round appends one batch of new records, and
// trims (deletes) one batch of old records, so that neither task waits long for the other.
func (j *Journal) keepWriting(ctx context.Context) {
	began := time.Now()
	for {
		count, appendErr := j.appendNext(ctx, onlyDueRecords)
		usage, trimErr := j.trim(ctx, time.Since(began) >= trimByAgeDelay)
		if ctx.Err() != nil {
			return
		}
		err := cmp.Or(appendErr, trimErr)
		j.reportHealth(ctx, usage, err)
		switch {
		case usage.Unfinished:
			// More old records must be deleted. Continue soon even if the append has failed, because the database may just be full.
			wakeup.Sleep(ctx, writePause)
		case appendErr != nil:
			wakeup.Sleep(ctx, retryDelay)
		case count == batchRecords:
			// More records are probably waiting.
		case j.queue.length() > 0:
			wakeup.Sleep(ctx, gatherDelay)
		default:
			// The queue is empty. Sleep until a record arrives, or until the next check that the database still works.
			wakeup.Wait(ctx, clock.RealClock{}, checkInterval, j.recorded)
			wakeup.Sleep(ctx, gatherDelay)
		}
	}
}

// appendNext stores one batch, and returns its length. An empty batch checks that the database works and has lost nothing.
func (j *Journal) appendNext(ctx context.Context, takeAll bool) (int, error) {
	entries := j.queue.next(takeAll)
	err := j.append(ctx, entries)
	if rejected, ok := errors.AsType[*RejectedError](err); ok {
		klog.FromContext(ctx).Error(err, "The journal drops a record")
		j.queue.reject(rejected.Index)
		j.metrics.dropped.Inc()
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	// The order matters: first append notes the head, and only then the batch leaves the queue. Another goroutine regularly saves both
	// facts in a Mark (marks.go). If it saw the queue without the batch but still the old head, a later loss of this batch would go
	// unnoticed.
	j.queue.confirm()
	return len(entries), nil
}

// append stores entries in one transaction, and remembers the head.
func (j *Journal) append(ctx context.Context, entries []Entry) error {
	head, err := callStore(ctx, writeTimeout, func(ctx context.Context) (int64, error) {
		return j.options.Store.Append(ctx, j.batchOf(entries))
	})
	if err == nil {
		j.noteHead(head)
		j.metrics.appended.Add(float64(len(entries)))
		wakeup.Send(j.appended)
	}
	return err
}

func (j *Journal) batchOf(entries []Entry) Batch {
	j.mu.Lock()
	defer j.mu.Unlock()
	return Batch{Entries: entries, Now: j.options.Now(), KnownHead: j.knownHead, Began: j.historyStart}
}

// keepVerifying checks the whole database from time to time, to find damage in parts that no query reads.
func (j *Journal) keepVerifying(ctx context.Context) {
	failures := 0
	for pause := time.Duration(0); wakeup.Wait(ctx, clock.RealClock{}, pause, j.lossFound); {
		began := time.Now()
		_, err := j.Verify(ctx)
		pause = max(verifyInterval, verifyFactor*time.Since(began))
		if err != nil && ctx.Err() == nil {
			klog.FromContext(ctx).Error(err, "Cannot check the database of the journal")
			pause = verifyInterval
		}
		failures++
		j.mu.Lock()
		// Count only the failures while writes succeed. Health.Err already reports a complete outage.
		if err == nil || j.health.Err != nil {
			failures = 0
		}
		// Wait for a second failure, because a single one may be a brief outage between two writes.
		j.health.Unreadable = failures > 1
		j.mu.Unlock()
	}
}

// Verify checks the whole database now. It returns a number that changes with each loss and each restore.
func (j *Journal) Verify(ctx context.Context) (era int64, err error) {
	return callStore(ctx, verifyTimeout, func(ctx context.Context) (int64, error) { return j.options.Store.Verify(ctx, j.batchOf(nil)) })
}

func (j *Journal) trim(ctx context.Context, byAge bool) (Usage, error) {
	return callStore(ctx, writeTimeout, func(ctx context.Context) (Usage, error) {
		return j.options.Store.Trim(ctx, j.options.Now(), byAge)
	})
}

// callStore makes one call to the database with a time limit. It returns a panic as an error.
func callStore[T any](ctx context.Context, timeout time.Duration, call func(context.Context) (T, error)) (result T, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = panics.Catch(func() (err error) {
		result, err = call(ctx)
		return err
	})
	return result, err
}

// flush stores the whole queue, unless the time runs out.
func (j *Journal) flush() error {
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	for j.queue.length() > 0 {
		_, err := j.appendNext(ctx, allRecords)
		if err == nil {
			continue
		}
		// Delete old records before the next try, because the database may be full.
		const byAge = false
		usage, _ := j.trim(ctx, byAge)
		// Try again at once while trimming makes progress. Otherwise pause, and give up if the time is over.
		if !usage.Unfinished && !wakeup.Sleep(ctx, retryDelay) {
			return err
		}
	}
	return nil
}
