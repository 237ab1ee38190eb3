package values

import (
	"context"
	"errors"
	"slices"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// concurrentReads is the state of a reader's second goroutine. That goroutine reads the ordinary tags, one group at a time, so that a long
// read does not delay urgent tags such as those of interlocks.
//
// The failure of such a read does not show that the device is lost, because a device may ignore one address. So it affects only the tags
// of that read, and the reader then checks the device.
type concurrentReads struct {
	// todo passes a read to the second goroutine, and done passes it back with its result.
	todo, done chan *groupRead
	// busy is true from the start of a read until its result is recorded.
	busy bool
	// failed is true from a read without a response until the next check of the device.
	failed bool
}

// nextConcurrent returns the group that readConcurrently reads next, or nil if it cannot begin a read now.
func (r *reader) nextConcurrent() *group {
	if r.concurrent.busy || r.readsSuspended() {
		return nil
	}
	_, others := r.splitByGoroutine()
	return firstDue(others)
}

// startConcurrent records a read that has ended, and passes a group that is due to readConcurrently.
func (r *reader) startConcurrent() {
	// The previous read may have ended during a round. On a busy line, the next read must not wait for another round.
	if len(r.concurrent.done) > 0 {
		r.endConcurrent(<-r.concurrent.done)
	}
	now := r.now()
	if g := r.nextConcurrent(); g != nil && !g.due.After(now) {
		g.advanceDue(now)
		r.concurrent.busy = true
		read := r.newGroupRead(g)
		// Allow the largest time limit, because no urgent read waits for this goroutine.
		read.long = true
		r.concurrent.todo <- read
	}
}

// readConcurrently executes the reads of startConcurrent until ctx ends.
func (r *reader) readConcurrently(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case read := <-r.concurrent.todo:
			r.read(ctx, read, r.CallConcurrently)
			if ctx.Err() != nil {
				return
			}
			r.RecordConcurrent(read.err)
			r.concurrent.done <- read
		}
	}
}

// endConcurrent records the result of a read of readConcurrently.
func (r *reader) endConcurrent(read *groupRead) {
	defer driver.Recycle(r.Driver, read.samples)
	r.concurrent.busy = false
	if r.State().Failing {
		// Discard the result: it is older than the device's failure, or has the same cause. All groups are read again when the device has
		// recovered.
		return
	}
	// Make the tags of a failed read Bad, and ask for a check. ReasonNotMeasured, as for a canceled read, is no fault of the device.
	if read.err != nil && driver.ReasonOf(read.err) != driver.ReasonNotMeasured {
		r.concurrent.failed = true
		failure, typed := errors.AsType[*driver.Error](read.err)
		if !typed {
			failure = &driver.Error{Reason: driver.ReasonOf(read.err), Err: read.err}
		}
		read.ofTags = slices.Repeat([]driver.Sample{{Status: driver.StatusBadNoCommunication, Err: failure}}, len(read.tags))
		r.options.Store.record(r.source, read.tags, read.ofTags, read.started)
	}
	r.recordRead(read)
	// Only a success counts for the state of the connection. After a failure, the check decides.
	if read.err == nil && deviceResponded(read.samples) {
		r.recordExchange(read.ended, nil)
	}
}
