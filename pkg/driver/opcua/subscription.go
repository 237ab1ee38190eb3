package opcua

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

const (
	// maintainPeriod is the time between two rounds of the worker.
	maintainPeriod = 3 * time.Second
	// minPublishPause is the shortest time between two Publish requests. A server that responds at once could use up a core.
	minPublishPause = 10 * time.Millisecond
	// createTimeouts is the number of request timeouts that the server gets to create a subscription or items.
	createTimeouts = 3
	// The pause after a refusal doubles from firstPause to maxPause. Single items are requested again after itemPause.
	firstPause = 5 * time.Second
	maxPause   = 5 * time.Minute
	itemPause  = time.Minute
	// stableAfter is how long a subscription must work until earlier failures no longer count.
	stableAfter = time.Minute
)

var (
	errObsolete         = errors.New("the subscription has no items, or publishes too slowly for a new reader")
	errMissingKeepAlive = errors.New("its keep-alive is missing")
	errMissingMessage   = errors.New("a message is missing")
)

// failures decides when to subscribe after a failure. It outlasts sessions, because a server may close the connection instead of refusing.
type failures struct {
	count     int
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
	batch    batch
	// began is when the subscription was created, or zero.
	began time.Time
}

// run subscribes while there are items, until ctx or the session ends.
func (w *worker) run(ctx context.Context, afterFailure bool) {
	if afterFailure {
		// Wait briefly, so that the call that has opened the session can finish. Subscribing may make the server close the connection
		// again.
		select {
		case <-ctx.Done():
		case <-time.After(quick):
		}
	}
	for w.usable(ctx) {
		w.unsubscribe(ctx)
		if w.hasWork() {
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

func (w *worker) hasWork() bool {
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
	w.obsolete = nil
	w.mu.Unlock()
	if w.batch, err = w.session.itemsPerCall(ctx, w.timeout); err != nil {
		return err
	}

	// Receive notifications in the background, and maintain the items here. The first error of either ends both.
	ctx, cancel := context.WithCancelCause(ctx)
	var receiving sync.WaitGroup
	receiving.Go(func() { cancel(w.receive(ctx, id)) })
	for ; w.usable(ctx); w.wait(ctx) {
		if err := w.maintain(ctx, id); err != nil {
			cancel(err)
		}
	}
	receiving.Wait()
	return context.Cause(ctx)
}

// end records why a subscription has ended, or has not begun.
func (w *worker) end(ctx context.Context, cause error) {
	status, fromServer := errors.AsType[ua.StatusCode](cause)
	if fromServer && meaningOf(status).reason == driver.ReasonConnectionLost {
		w.session.fail(cause)
	}
	w.mu.Lock()
	now := time.Now()
	// The subscription has worked if the server has created it, it has delivered a message, and it has lasted longer than settleTime.
	begun := !w.began.IsZero()
	delivered := begun && w.completeAt.After(w.began)
	worked := delivered && now.Sub(w.began) > settleTime
	if begun && now.Sub(w.began) > stableAfter {
		w.failures = failures{}
	}
	creationRefused := fromServer && !begun
	refused := creationRefused && w.usable(ctx)
	for _, it := range w.byHandle {
		w.forget(it, now)
	}
	w.mu.Unlock()

	// Count no failure if we have ended the subscription ourselves, or if the whole link has failed.
	if errors.Is(cause, errObsolete) || !w.causedBySubscription(ctx, fromServer, worked) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	now = time.Now()
	w.failures.record(now, refused)
	if w.failures.paused(now) {
		// There is no subscription during the pause, so readers must use plain reads instead of waiting.
		w.evidence.recordRefusal(cause)
		for _, it := range w.items {
			it.fallBack(now)
		}
	}
}

// causedBySubscription reports whether a failure concerns subscriptions, and not the link.
func (w *worker) causedBySubscription(ctx context.Context, fromServer, worked bool) bool {
	// This comes first, because the next session may already have ended ctx.
	if closed := w.session.failure(); closed != nil {
		// Blame the subscription if it has never worked, because a server may close the connection at a request that it does not support.
		return !worked && driver.ReasonOf(linkError(closed, "", "")) != driver.ReasonTimeout
	}
	if ctx.Err() != nil {
		return false
	}
	if fromServer {
		return true
	}
	// If the server answers another request, the link works.
	_, err := w.session.readState(ctx, w.timeout)
	return err == nil || isStatus(err)
}

// receive keeps one Publish request at the server, which every server accepts. It returns why the subscription has ended.
func (w *worker) receive(ctx context.Context, id uint32) error {
	var numbers sequence
	var received []*ua.SubscriptionAcknowledgement
	for heardAt := time.Now(); ctx.Err() == nil; {
		w.mu.Lock()
		limit := 2 * (w.timing.keepAlive + w.timeout)
		w.mu.Unlock()
		requestedAt := time.Now()
		m, err := w.session.publish(ctx, received, time.Until(heardAt.Add(limit)))
		received = nil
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
			return errMissingMessage
		default:
			heardAt = time.Now()
			if err := w.apply(m, requestedAt); err != nil {
				return err
			}
			if !m.keepAlive {
				received = append(received, &ua.SubscriptionAcknowledgement{SubscriptionID: id, SequenceNumber: m.sequence})
			}
		}
		time.Sleep(time.Until(requestedAt.Add(minPublishPause)))
	}
	return ctx.Err()
}

// apply records a message. It may have been on its way for any time, so it only shows the state at the time of its request.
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

// maintain makes the server's items match the readers.
func (w *worker) maintain(ctx context.Context, id uint32) error {
	w.mu.Lock()
	w.sweep(time.Now())
	obsolete := w.obsolete
	w.obsolete = nil
	tooSlow := w.publishing() < w.interval
	w.mu.Unlock()

	if tooSlow {
		return errObsolete
	}
	for items := range slices.Chunk(obsolete, w.batch.size) {
		if err := w.session.deleteItems(ctx, id, items, createTimeouts*w.timeout); err != nil {
			return err
		}
	}
	for items, requests := w.takeDue(); len(items) > 0; items, requests = w.takeDue() {
		if err := w.create(ctx, id, items, requests); err != nil {
			return err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.byHandle) == 0 {
		return errObsolete
	}
	return nil
}

// takeDue gives handles to the next items to create. The server may not accept all items, so those with the shortest sampling interval go
// first. These include the values of conditions, such as interlocks.
func (w *worker) takeDue() (items []*item, requests []itemRequest) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	for _, it := range w.items {
		if it.due(now) {
			items = append(items, it)
		}
	}
	slices.SortStableFunc(items, func(a, b *item) int { return cmp.Compare(a.wanted, b.wanted) })
	items = items[:min(len(items), w.batch.size)]
	for _, it := range items {
		// Skip 0 after an overflow.
		w.lastHandle = max(w.lastHandle+1, 1)
		it.state = itemRequested
		it.handle = w.lastHandle
		it.asked = it.wanted
		w.byHandle[it.handle] = it
		requests = append(requests, itemRequest{it.attribute, it.handle, it.asked})
	}
	return items, requests
}

// create creates items. If the server refuses an item, its value is fetched with plain reads until the next attempt.
func (w *worker) create(ctx context.Context, id uint32, items []*item, requests []itemRequest) error {
	started := time.Now()
	results, err := w.session.createItems(ctx, id, requests, createTimeouts*w.timeout)
	status, fromServer := errors.AsType[ua.StatusCode](err)
	concernsItems := meaningOf(status).answered && status != ua.StatusBadSubscriptionIDInvalid
	refused := fromServer && concernsItems
	if err != nil && !refused {
		return err
	}
	// Subtract the latency, so that only a slow server shrinks the batch, and not a slow link.
	w.batch.adjust(time.Since(started) - w.session.latency)
	repeat := false
	if refused && tooLarge(err) {
		repeat = w.batch.shrink(len(items))
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if !slices.ContainsFunc(w.items, func(it *item) bool { return it.state == itemAbsent && !it.due(now) }) {
		// No refused item waits for a retry, so the last refusal no longer applies.
		w.evidence.refusal = ""
	}
	for i, it := range items {
		if !refused {
			// The request has succeeded, so each item has its own status. Otherwise the status of the request applies to all.
			status = results[i].status
		}
		if !driver.StatusCode(status).Bad() {
			it.begin(results[i], now)
			continue
		}
		w.forget(it, now)
		if !repeat {
			it.deadline = now.Add(itemPause)
			// Use plain reads only after settleTime. By then, the other items have shown whether the server refreshes values only for
			// subscribers.
			it.fallBack(now.Add(settleTime))
			w.evidence.recordRefusal(status)
		}
	}
	return nil
}
