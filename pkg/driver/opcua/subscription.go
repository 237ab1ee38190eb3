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
	maintainPeriod = time.Second
	// Each notified value is also read once in compareRounds, because some servers stop notifying single items.
	compareRounds = 30
	// All items are examined once in examineRounds, and when a reader has added one.
	examineRounds = 3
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
	errUnused           = errors.New("the subscription has no items")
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

// record records a failure. Only the first one is followed by a new attempt at once, unless it is a refusal.
func (f *failures) record(now time.Time, refused bool) {
	f.count++
	if refused || f.count > 1 {
		f.pause = min(max(2*f.pause, firstPause), maxPause)
		f.notBefore = now.Add(f.pause)
	}
}

// worker keeps the subscription of a monitor in one session. A session has at most one, because small controllers allow few.
type worker struct {
	*monitor
	session *session
	// interval is the publishing interval that was requested.
	interval time.Duration
	batch    batch
	// latency is the duration of a small request. A slow link is no reason for small batches.
	latency time.Duration
	// began is when the subscription was created, or zero. delivered is true after its first message. The monitor's lock guards both.
	began     time.Time
	delivered bool
}

// run subscribes while there are items, until ctx or the session ends.
func (w *worker) run(ctx context.Context) {
	w.yieldAfterFailure(ctx)
	for w.usable(ctx) {
		w.unsubscribe(ctx)
		if !w.hasWork() {
			w.wait(ctx)
			continue
		}
		w.end(ctx, w.subscribe(ctx))
	}
}

// yieldAfterFailure lets the call that has opened the session go first, because the server may close the connection again.
func (w *worker) yieldAfterFailure(ctx context.Context) {
	w.mu.Lock()
	failed := w.failures.count > 0
	w.mu.Unlock()
	if failed {
		select {
		case <-ctx.Done():
		case <-time.After(quick):
		}
	}
}

func (w *worker) usable(ctx context.Context) bool {
	return ctx.Err() == nil && w.session.failure() == nil
}

// wait waits for the next round. It reports whether a reader has added an item.
func (w *worker) wait(ctx context.Context) (woken bool) {
	select {
	case <-ctx.Done():
	case <-w.session.done:
	case <-w.wake:
		return true
	case <-time.After(maintainPeriod):
	}
	return false
}

// unsubscribe deletes the previous subscription, which may be from before the session was resumed.
func (w *worker) unsubscribe(ctx context.Context) {
	w.mu.Lock()
	id := w.subscription
	subscribed := w.subscribed
	w.mu.Unlock()
	if !subscribed {
		return
	}
	w.session.deleteSubscription(ctx, id, w.timeout)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.subscribed = !w.usable(ctx)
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
	w.delivered = false
	w.mu.Unlock()
	requestedAt := time.Now()
	id, revised, err := w.session.createSubscription(ctx, w.interval, createTimeouts*w.timeout)
	if err != nil {
		return err
	}
	w.mu.Lock()
	w.subscription = id
	w.subscribed = true
	w.timing = revised
	w.began = requestedAt
	w.completeAt = requestedAt
	w.obsolete = nil
	w.mu.Unlock()
	started := time.Now()
	if w.batch, err = w.session.itemsPerCall(ctx, w.timeout); err != nil {
		return err
	}
	w.latency = time.Since(started)

	ctx, cancel := context.WithCancelCause(ctx)
	var receiving sync.WaitGroup
	receiving.Go(func() { cancel(w.receive(ctx, id)) })
	for round, woken := 0, true; w.usable(ctx); woken = w.wait(ctx) {
		if !woken {
			w.compare(ctx, round)
			round++
		}
		if woken || round%examineRounds == 0 {
			if err := w.maintain(ctx, id); err != nil {
				cancel(err)
			}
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
	begun := !w.began.IsZero()
	worked := w.delivered && now.Sub(w.began) > settleTime
	if begun && now.Sub(w.began) > stableAfter {
		w.failures = failures{}
	}
	broken := w.usable(ctx) && !errors.Is(cause, errUnused)
	for _, it := range w.items {
		wasLive := it.live(now)
		if it.handle != 0 {
			w.forget(it, now)
		}
		if wasLive && broken {
			it.lost = true
			it.readableAt = time.Time{}
		}
	}
	w.mu.Unlock()

	if errors.Is(cause, errUnused) || !w.causedBySubscription(ctx, fromServer, worked) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	now = time.Now()
	w.failures.record(now, fromServer && !begun && broken)
	if w.failures.paused(now) {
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
		// A server may close the connection because of a request that it does not support.
		return !worked && driver.ReasonOf(linkError(closed, "", "")) != driver.ReasonTimeout
	}
	if ctx.Err() != nil {
		return false
	}
	if fromServer {
		return true
	}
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
	w.delivered = true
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
	interval := w.publishing()
	w.mu.Unlock()

	if err := w.delete(ctx, id, obsolete); err != nil {
		return err
	}
	if err := w.quicken(ctx, id, interval); err != nil {
		return err
	}
	for items, requests := w.takeDue(); len(items) > 0; items, requests = w.takeDue() {
		if err := w.create(ctx, id, items, requests); err != nil {
			return err
		}
	}
	w.mu.Lock()
	unused := len(w.byHandle) == 0
	w.mu.Unlock()
	if unused {
		return errUnused
	}
	return nil
}

// delete deletes items by the server's IDs.
func (w *worker) delete(ctx context.Context, id uint32, items []uint32) error {
	for len(items) > 0 {
		n := min(len(items), w.batch.size)
		switch err := w.session.deleteItems(ctx, id, items[:n], createTimeouts*w.timeout); {
		case err == nil:
			items = items[n:]
		case !tooLarge(err) || !w.batch.shrink(n):
			return err
		}
	}
	return nil
}

// quicken asks for a shorter publishing interval. If the server refuses, fast readers read.
func (w *worker) quicken(ctx context.Context, id uint32, interval time.Duration) error {
	if interval >= w.interval {
		return nil
	}
	w.interval = interval
	revised, err := w.session.modifySubscription(ctx, id, interval, w.timeout)
	if isStatus(err) {
		return nil
	}
	if err == nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.timing = revised
	}
	return err
}

// takeDue gives handles to the next items to create. Those of conditions are first, because the server may not accept all.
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
		w.lastHandle = max(w.lastHandle+1, 1)
		it.handle = w.lastHandle
		it.asked = it.wanted
		w.byHandle[it.handle] = it
		requests = append(requests, itemRequest{it.attribute, it.handle, it.asked})
	}
	return items, requests
}

// create creates items. Those that the server refuses are read.
func (w *worker) create(ctx context.Context, id uint32, items []*item, requests []itemRequest) error {
	started := time.Now()
	results, err := w.session.createItems(ctx, id, requests, createTimeouts*w.timeout)
	status, refused := errors.AsType[ua.StatusCode](err)
	refused = refused && meaningOf(status).answered && status != ua.StatusBadSubscriptionIDInvalid
	if err != nil && !refused {
		return err
	}
	w.batch.succeeded(time.Since(started) - w.latency)
	repeat := refused && tooLarge(err) && w.batch.shrink(len(items))

	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if !slices.ContainsFunc(w.items, func(it *item) bool { return now.Before(it.retryAt) }) {
		w.evidence.refusal = ""
	}
	for i, it := range items {
		if !refused {
			status = results[i].status
		}
		if !driver.StatusCode(status).Bad() {
			it.begin(results[i], now)
			continue
		}
		w.forget(it, now)
		if !repeat {
			it.retryAt = now.Add(itemPause)
			// The other items show meanwhile whether the server refreshes values only for subscribers.
			it.fallBack(now.Add(settleTime))
			w.evidence.recordRefusal(status)
		}
	}
	return nil
}

// compare reads the share of the notified values that belongs to a round. An error does not show that they are wrong.
func (w *worker) compare(ctx context.Context, round int) {
	var due []*item
	w.mu.Lock()
	now := time.Now()
	for i := compareRounds - 1 - round%compareRounds; i < len(w.items); i += compareRounds {
		if w.items[i].live(now) {
			due = append(due, w.items[i])
		}
	}
	w.mu.Unlock()
	if len(due) == 0 || w.session.learnReads(ctx, len(due), w.timeout) != nil {
		return
	}
	for items := range slices.Chunk(due, min(w.session.reads.size(), firstRead)) {
		attributes := make([]attribute, len(items))
		for i, it := range items {
			attributes[i] = it.attribute
		}
		requestedAt := time.Now()
		samples, err := w.session.read(ctx, attributes, w.timeout)
		w.session.reads.recordResult(len(items), time.Since(requestedAt), err)
		if err != nil {
			return
		}
		w.mu.Lock()
		for i, it := range items {
			it.compare(samples[i], requestedAt, time.Now())
		}
		w.mu.Unlock()
	}
}
