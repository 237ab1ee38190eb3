package values

import (
	"context"
	"errors"
	"slices"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// beside is the state of the reads that run beside those of conditions, one at a time. Their failure does not show that the device is
// lost: it may ignore one address. So it affects only their own tags, and a check decides.
type beside struct {
	todo, done chan *groupRead
	// busy is true from the start of a read until its result is recorded.
	busy bool
	// failed is true from a failure of the link to the next check.
	failed bool
}

// nextBeside returns the group that readBeside reads next, or nil if it cannot begin a read now.
func (r *reader) nextBeside() *group {
	if r.beside.busy || r.beside.failed || r.State().Failing || r.Exchanged() != nil {
		return nil
	}
	_, others := r.lanes()
	return firstDue(others)
}

// startBeside passes a group that is due to readBeside.
func (r *reader) startBeside() {
	now := r.now()
	if g := r.nextBeside(); g != nil && !g.due.After(now) {
		g.take(now)
		r.beside.busy = true
		read := newGroupRead(g)
		read.long = true
		r.beside.todo <- read
	}
}

// readBeside executes the reads of startBeside until ctx ends.
func (r *reader) readBeside(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case read := <-r.beside.todo:
			r.read(ctx, read, r.CallBeside)
			if ctx.Err() != nil {
				return
			}
			r.RecordBeside(read.err)
			r.beside.done <- read
		}
	}
}

// endBeside records the result of a read of readBeside.
func (r *reader) endBeside(read *groupRead) {
	defer driver.Recycle(r.Driver, read.samples)
	r.beside.busy = false
	if r.State().Failing {
		// The result is older than the failure, or has the same cause. All groups are read again when the device is back.
		return
	}
	if read.err != nil && driver.ReasonOf(read.err) != driver.ReasonNotMeasured {
		r.beside.failed = true
		failure, typed := errors.AsType[*driver.Error](read.err)
		if !typed {
			failure = &driver.Error{Reason: driver.ReasonOf(read.err), Err: read.err}
		}
		read.ofTags = slices.Repeat([]driver.Sample{{Status: driver.StatusBadNoCommunication, Err: failure}}, len(read.tags))
		r.options.Store.record(r.source, read.tags, read.ofTags, read.started)
	}
	r.recordRead(read)
	if read.err == nil && deviceAnswered(read.samples) {
		r.recordExchange(read.ended, nil)
	}
}
