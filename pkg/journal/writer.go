package journal

import (
	"cmp"
	"context"
	"errors"
	"time"

	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/util/panics"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	writeTimeout = 10 * time.Second
	flushTimeout = 5 * time.Second
	// gatherTime is how long new records wait for others. It also keeps the record of a fault from competing for the disk with the more
	// urgent write that holds the Unit.
	gatherTime = 50 * time.Millisecond
	// writePause leaves the disk and the lock of the database to others.
	writePause    = 20 * time.Millisecond
	retryDelay    = 500 * time.Millisecond
	checkInterval = 5 * time.Second
	// ageDelay is how long a process deletes no records because of their age. After a boot, the clock may be years ahead.
	ageDelay = time.Hour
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

// keepWriting alternates between appending and trimming, so that neither waits long for the other.
func (j *Journal) keepWriting(ctx context.Context) {
	began := time.Now()
	for {
		count, appendErr := j.appendNext(ctx, onlyDueRecords)
		usage, trimErr := j.trim(ctx, time.Since(began) >= ageDelay)
		if ctx.Err() != nil {
			return
		}
		err := cmp.Or(appendErr, trimErr)
		j.reportHealth(ctx, usage, err)
		switch {
		case usage.Unfinished:
			wait(ctx, writePause, nil)
		case appendErr != nil:
			wait(ctx, retryDelay, nil)
		case count == batchRecords:
			// More records are probably waiting.
		case j.queue.length() > 0:
			wait(ctx, gatherTime, nil)
		default:
			wait(ctx, checkInterval, j.recorded)
			wait(ctx, gatherTime, nil)
		}
	}
}

// appendNext stores one batch, and returns its length. An empty batch checks that the database works and has lost nothing.
func (j *Journal) appendNext(ctx context.Context, hurry bool) (int, error) {
	entries := j.queue.next(hurry)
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
	// Confirm only after append has noted the new head. Otherwise the Mark of this process could show the batch as stored, but lack
	// the number that reveals its loss.
	j.queue.confirm()
	return len(entries), nil
}

// append stores entries in one transaction, and remembers the head.
func (j *Journal) append(ctx context.Context, entries []Entry) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	var head int64
	err := panics.Catch(func() (err error) {
		head, err = j.options.Store.Append(ctx, j.batchOf(entries))
		return err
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
	return Batch{Entries: entries, Now: j.options.Now(), KnownHead: j.knownHead, Began: j.began}
}

// keepVerifying checks the whole database from time to time, to find damage in parts that no query reads.
func (j *Journal) keepVerifying(ctx context.Context) {
	failures := 0
	for pause := time.Duration(0); wait(ctx, pause, j.lost); {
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
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	err = panics.Catch(func() (err error) {
		era, err = j.options.Store.Verify(ctx, j.batchOf(nil))
		return err
	})
	return era, err
}

func (j *Journal) trim(ctx context.Context, byAge bool) (usage Usage, err error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	err = panics.Catch(func() (err error) {
		usage, err = j.options.Store.Trim(ctx, j.options.Now(), byAge)
		return err
	})
	return usage, err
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
		usage, _ := j.trim(ctx, false)
		if !usage.Unfinished && !wait(ctx, retryDelay, nil) {
			return err
		}
	}
	return nil
}
