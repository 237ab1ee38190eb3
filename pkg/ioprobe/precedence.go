package ioprobe

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// precedence gives a supervisor's checks priority over clients that read its device. Otherwise, each reader of an unresponsive device could
// occupy its connection for a whole timeout, and the device would become Fault too late. The rules are:
//   - the readers of a queue run one at a time, and none starts while a check waits or runs;
//   - readers of conditions, such as interlocks, have their own queue. A check blocks that queue last (see beginCheck);
//   - if a reader gets no response, a check follows at once, and the other readers wait for its result;
//   - if that check gets no response either, the waiting readers fail. New readers wait for the next check, as the device may have
//     recovered;
//   - once the device is lost, readers fail at once.
//
// A device is lost once its checks have failed for its whole fault time. For a new reader:
//
//	device                 awaitsCheck   readerError   the reader
//	responds               false         nil           starts when it is its turn
//	timed out, not lost    true          nil           waits for the next check, and fails if that gets no response
//	timed out and lost     any           set           fails at once
//
// Writes and the calls of a hold do not wait here: a safe value is always sent.
type precedence struct {
	// checkNow has one element if the next check should start at once.
	checkNow chan struct{}

	mu                   sync.Mutex
	ordinary, conditions readers
	// awaitsCheck is true if the last reader or check got no response.
	awaitsCheck bool
	// readerError is the error with which all waiting readers fail, or nil. It comes from a check that got no response.
	readerError error
}

// readers is a queue of readers that run one at a time.
type readers struct {
	// waiting is sorted by age. Each receives nil when it may start, or an error.
	waiting []chan error
	// done is closed when the current reader has finished. It is nil without one.
	done chan struct{}
	// blocked is true while a check keeps the readers waiting.
	blocked bool
}

func newPrecedence() *precedence { return &precedence{checkNow: make(chan struct{}, 1)} }

func (p *precedence) readersOf(ctx context.Context) *readers {
	if driver.OptionsOf(ctx).Condition {
		return &p.conditions
	}
	return &p.ordinary
}

// update calls change, then starts the next readers if they may start, or fails all readers if the device is unresponsive.
func (p *precedence) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	for _, r := range []*readers{&p.conditions, &p.ordinary} {
		checkComesFirst := r.blocked || p.awaitsCheck
		switch {
		case p.readerError != nil:
			r.failAll(p.readerError)
		case !checkComesFirst:
			r.startNext()
		}
	}
}

// failAll returns an error to all waiting readers.
func (r *readers) failAll(err error) {
	for _, reader := range r.waiting {
		reader <- err
	}
	r.waiting = nil
}

// startNext starts the oldest waiting reader, unless a reader is running.
func (r *readers) startNext() {
	if r.done != nil || len(r.waiting) == 0 {
		return
	}
	r.done = make(chan struct{})
	r.waiting[0] <- nil
	r.waiting = slices.Delete(r.waiting, 0, 1)
}

// beginCheck blocks new readers, and waits at most maxWait for the current ones. After that the check starts anyway: a large read from a
// healthy device can take long, and the driver can run the check between its requests.
func (p *precedence) beginCheck(ctx context.Context, c clock.Clock, maxWait time.Duration) {
	// This check satisfies a pending request for one.
	select {
	case <-p.checkNow:
	default:
	}
	deadline := c.Now().Add(maxWait)
	// Block the readers of conditions last, so that they keep running while the check waits for an ordinary reader.
	for _, r := range []*readers{&p.ordinary, &p.conditions} {
		var done chan struct{}
		p.update(func() {
			r.blocked = true
			done = r.done
		})
		if done == nil {
			continue
		}
		timer := c.NewTimer(deadline.Sub(c.Now()))
		select {
		case <-done:
		case <-timer.C():
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// endCheck unblocks the queues after a check with the result err. If the check got no response, the waiting readers fail with err. lost is
// true if the device is lost, so that later readers must fail too.
func (p *precedence) endCheck(err error, lost bool) {
	p.update(func() {
		p.ordinary.blocked = false
		p.conditions.blocked = false
		p.awaitsCheck = driver.IsNoResponse(err)
		// A check that could not be made shows nothing about the device, so it leaves the previous error in place.
		measured := err == nil || driver.ReasonOf(err) != driver.ReasonNotMeasured
		switch {
		case p.awaitsCheck:
			p.readerError = err
		case measured:
			p.readerError = nil
		}
	})
	// The update above has failed the waiting readers if the check got no response. Unless the device is lost, clear the error again, so
	// that new readers wait for the next check.
	if !lost {
		p.update(func() { p.readerError = nil })
	}
}

// beginRead waits until a reader may start. It returns the device's error if the device is known to be unresponsive.
func (p *precedence) beginRead(ctx context.Context) error {
	r := p.readersOf(ctx)
	admitted := make(chan error, 1)
	p.update(func() { r.waiting = append(r.waiting, admitted) })
	select {
	case err := <-admitted:
		return err
	case <-ctx.Done():
	}
	p.cancelRead(ctx, r, admitted)
	return &driver.Error{Reason: driver.ReasonNotMeasured, Err: errors.New("not read: other readers took all the time")}
}

// cancelRead takes a reader whose time is up out of its queue.
func (p *precedence) cancelRead(ctx context.Context, r *readers, admitted chan error) {
	stillQueued := false
	p.update(func() {
		i := slices.Index(r.waiting, admitted)
		stillQueued = i >= 0
		if stillQueued {
			r.waiting = slices.Delete(r.waiting, i, i+1)
		}
	})
	if stillQueued {
		return
	}
	// update has just sent the reader a result.
	if err := <-admitted; err == nil {
		// The reader got its turn just as its time ran out. End that turn, so that the next reader can start.
		p.endRead(ctx, nil)
	}
}

// endRead starts the next reader. If this one got no response, a check comes first.
func (p *precedence) endRead(ctx context.Context, err error) {
	r := p.readersOf(ctx)
	unresponsive := driver.IsNoResponse(err)
	p.update(func() {
		close(r.done)
		r.done = nil
		p.awaitsCheck = p.awaitsCheck || unresponsive
	})
	if unresponsive {
		wakeup.Send(p.checkNow)
	}
}
