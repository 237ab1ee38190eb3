package opcua

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// This file keeps the OPC UA subscription of a session alive. A subscription has one monitored item for each value that readers (the
// callers of Read) need. The client sends a Publish request, and the server responds with the changes of these values, or with an empty
// keep-alive message if nothing has changed.
//
// Small controllers may refuse a subscription, or even close the connection. The worker then pauses, and readers fall back to plain Read
// requests. Each pass of worker.run is the life of one subscription: delete the previous one, subscribe, and record why it has ended.

const (
	// maintainPeriod is the time after which the worker looks again for items to create or delete.
	maintainPeriod = 3 * time.Second
	// minPublishPause is the shortest time between two Publish requests. A server that responds at once could use up a core.
	minPublishPause = 10 * time.Millisecond
	// createTimeouts is the number of request timeouts that the server gets to create a subscription or items.
	createTimeouts = 3
	// The pause before the next subscription doubles with each failure, from firstPause to maxPause.
	firstPause = 5 * time.Second
	maxPause   = 5 * time.Minute
	// itemPause is the time until an item that the server has refused is requested again.
	itemPause = time.Minute
	// stableAfter is how long a subscription must work until earlier failures no longer count.
	stableAfter = time.Minute
)

var (
	errObsolete         = errors.New("the subscription has no items, or publishes too slowly for a new reader")
	errMissingKeepAlive = errors.New("its keep-alive is missing")
	errMissingMessage   = errors.New("a message is missing")
)

// failures decides when to subscribe again after a failure. It is kept across sessions, because a server may close the connection instead
// of refusing. Without a pause, we would then break each new session in the same way.
type failures struct {
	// count is the number of failures since the last subscription that has lasted for stableAfter.
	count int
	// pause is the length of the last pause, and notBefore is its end.
	pause     time.Duration
	notBefore time.Time
}

func (f *failures) paused(now time.Time) bool { return now.Before(f.notBefore) }

// record records a failure. After the first failure, the next attempt follows at once. Later failures and all refusals cause a pause.
func (f *failures) record(now time.Time, refused bool) {
	f.count++
	if refused || f.count > 1 {
		f.pause = min(max(2*f.pause, firstPause), maxPause)
		f.notBefore = now.Add(f.pause)
	}
}

// worker is the goroutine that keeps the subscription of a monitor in one session. It creates and deletes the monitored items that the
// readers need, and receives their notifications. A session has at most one subscription, because small controllers allow few.
type worker struct {
	*monitor
	session *session
	// interval is the publishing interval that was requested.
	interval time.Duration
	// batch is how many items one request may create or delete.
	batch batch
	// began is when the subscription was created, or zero.
	began time.Time
}

// run subscribes while there are items, until ctx or the session ends. afterFailure is true if an earlier subscription has failed.
func (w *worker) run(ctx context.Context, afterFailure bool) {
	if afterFailure {
		// Wait briefly, so that the call that has opened the session can finish. Subscribing may make the server close the connection
		// again.
		wakeup.Sleep(ctx, quick)
	}
	for w.usable(ctx) {
		w.unsubscribe(ctx)
		if w.sweepAndFindWork() {
			cause := w.subscribe(ctx)
			w.end(ctx, cause)
		} else {
			w.wait(ctx)
		}
	}
}

func (w *worker) usable(ctx context.Context) bool {
	return ctx.Err() == nil && w.session.failure() == nil
}

// wait waits for the next round, or until a reader has added an item.
func (w *worker) wait(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-w.session.done:
	case <-w.wake:
	case <-time.After(maintainPeriod):
	}
}

// unsubscribe deletes the previous subscription, which may be from before the session was resumed.
func (w *worker) unsubscribe(ctx context.Context) {
	if id := w.subscription.Load(); id != nil {
		w.session.deleteSubscription(ctx, *id, w.timeout)
	}
	if w.usable(ctx) {
		// Forget the ID only if the session still works. Otherwise the deletion may be lost, and a resumed session must repeat it.
		w.subscription.Store(nil)
	}
}

// sweepAndFindWork removes the items that are no longer read, and reports whether an item should be created now.
func (w *worker) sweepAndFindWork() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.sweep(now)
	return !w.failures.paused(now) && slices.ContainsFunc(w.items, func(it *item) bool { return it.due(now) })
}

// subscribe creates a subscription and keeps it. It returns why the subscription has ended.
func (w *worker) subscribe(ctx context.Context) error {
	w.mu.Lock()
	w.interval = w.publishing()
	w.began = time.Time{}
	w.mu.Unlock()
	requestedAt := time.Now()
	id, revised, err := w.session.createSubscription(ctx, w.interval, createTimeouts*w.timeout)
	if err != nil {
		return err
	}
	w.mu.Lock()
	w.subscription.Store(&id)
	w.timing = revised
	w.began = requestedAt
	w.completeAt = requestedAt
	// The items that waited for deletion belonged to the previous subscription.
	w.obsolete = nil
	w.mu.Unlock()
	if w.batch, err = w.session.itemsPerCall(ctx, w.timeout); err != nil {
		return err
	}

	// Receive notifications in the background, and maintain the items here. The first error of either ends both.
	ctx, cancel := context.WithCancelCause(ctx)
	var receiving sync.WaitGroup
	receiving.Go(func() { cancel(w.receive(ctx, id)) })
	for w.usable(ctx) {
		if err := w.maintain(ctx, id); err != nil {
			cancel(err)
		}
		w.wait(ctx)
	}
	receiving.Wait()
	return context.Cause(ctx)
}

// end cleans up after a subscription has ended, or could not be created. It marks all items as absent from the server. If the subscription
// itself was at fault, it also counts a failure, which may start a pause.
func (w *worker) end(ctx context.Context, cause error) {
	status, fromServer := errors.AsType[ua.StatusCode](cause)
	// Some statuses mean that the session is gone. Close its connection, so that the next call opens a new one.
	if fromServer && meaningOf(status).reason == driver.ReasonConnectionLost {
		w.session.fail(cause)
	}
	w.mu.Lock()
	now := time.Now()
	// The subscription has worked if the server has created it, it has delivered a message, and it has lasted longer than settleWait.
	begun := !w.began.IsZero()
	delivered := begun && w.completeAt.After(w.began)
	worked := delivered && now.Sub(w.began) > settleWait
	if begun && now.Sub(w.began) > stableAfter {
		w.failures = failures{}
	}
	creationRefused := fromServer && !begun
	// A status that has ended the whole session is no refusal of the subscription.
	refused := creationRefused && w.usable(ctx)
	for _, it := range w.byHandle {
		w.forget(it, now)
	}
	w.mu.Unlock()

	// Count no failure if we have ended the subscription ourselves, or if the whole link has failed.
	if errors.Is(cause, errObsolete) || !w.causedBySubscription(ctx, fromServer, worked) {
		return
	}
	w.countFailure(cause, refused)
}

// countFailure counts a failed subscription, which may start a pause. refused is true if the server has refused to create it.
func (w *worker) countFailure(cause error, refused bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.failures.record(now, refused)
	if w.failures.paused(now) {
		// There is no subscription during the pause, so readers must use plain reads instead of waiting.
		w.evidence.recordRefusal(cause)
		for _, it := range w.items {
			it.fallBack(now)
		}
	}
}

// causedBySubscription reports whether the server has a problem with subscriptions. It returns false for a failure of the network, after
// which we should subscribe again without a pause. fromServer is true if the server has returned an error status. worked is true if the
// subscription has delivered messages for a while.
func (w *worker) causedBySubscription(ctx context.Context, fromServer, worked bool) bool {
	// Test the session before ctx. If the server has closed the connection, a new session may already have stopped this worker and canceled
	// ctx, and the failure must still count.
	if closed := w.session.failure(); closed != nil {
		// Blame the subscription if it has never worked, because a server may close the connection at a request that it does not support.
		// But a connection that was closed after a timeout points to the network.
		return !worked && driver.ReasonOf(linkError(closed, noHost, noStep)) != driver.ReasonTimeout
	}
	if ctx.Err() != nil {
		return false
	}
	if fromServer {
		return true
	}
	// If the server responds to another request, the link works.
	_, err := w.session.readState(ctx, w.timeout)
	return err == nil || isStatus(err)
}

// receive sends Publish requests and applies their responses. It sends one request at a time, because every server accepts that. Each
// request acknowledges the previous message, if the server keeps it. receive returns why the subscription has ended.
func (w *worker) receive(ctx context.Context, id uint32) error {
	var numbers sequence
	var received receipts
	var acknowledgements []*ua.SubscriptionAcknowledgement
	for lastReceivedAt := time.Now(); ctx.Err() == nil; {
		w.mu.Lock()
		// A working server sends at least a keep-alive within keepAlive + timeout. Give up after twice that time without a message.
		limit := 2 * (w.timing.keepAlive + w.timeout)
		w.mu.Unlock()
		requestedAt := time.Now()
		m, err := w.session.publish(ctx, acknowledgements, time.Until(lastReceivedAt.Add(limit)))
		acknowledgements = nil
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			return errMissingKeepAlive
		case errors.Is(err, ua.StatusBadTimeout), errors.Is(err, ua.StatusBadTooManyPublishRequests):
			// The request has failed, but the subscription has not.
		case err != nil:
			return err
		case m.subscription != id:
			// The message is from an earlier subscription whose deletion has failed.
			w.session.deleteSubscription(ctx, m.subscription, w.timeout)
		case m.ended != nil:
			return m.ended
		case !numbers.accept(m):
			// The sequence numbers show that changes may have been lost. A new subscription delivers all current values again.
			return errMissingMessage
		default:
			lastReceivedAt = time.Now()
			if err := w.apply(m, requestedAt); err != nil {
				return err
			}
			acknowledgements = received.acknowledge(m)
		}
		time.Sleep(time.Until(requestedAt.Add(minPublishPause)))
	}
	return ctx.Err()
}

// apply passes the notifications of a message to the monitor, and advances completeAt, the time up to which all notifications have arrived.
// The network may have delayed the message for any time. So completeAt is based on when we sent the Publish request, and not on when the
// message arrived.
func (w *worker) apply(m message, requestedAt time.Time) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	for _, changes := range m.changes {
		if err := eachChange(changes, func(handle uint32, value []byte) { w.notify(handle, value, now) }); err != nil {
			return err
		}
	}
	// Subtract the time that the message has spent in the server's queue. If more notifications are waiting, nothing is complete yet.
	if completeAt := requestedAt.Add(-m.waited); !m.more && completeAt.After(w.completeAt) {
		w.completeAt = completeAt
	}
	return nil
}
